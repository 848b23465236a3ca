/* SPDX-License-Identifier: MIT */
/* See ids.h. */
#include "common/ids.h"

#include <string.h>

#include "common/cli.h"

int ids_read(struct postbag_id *out, const char *text)
{
    if (postbag_id_parse(out, text) == POSTBAG_OK)
        return CLI_OK;
    return cli_complain(CLI_USAGE,
        "\"%s\" is not an id: an id is a UUID, such as"
        " 0193e5a2-7c41-7b3e-9f10-5d2c8a6b4e07",
        text);
}

struct comparison {
    const struct postbag_message *message;
    const char *difference;
};

static int differs(const char *a, const char *b)
{
    return strcmp(a == NULL ? "" : a, b == NULL ? "" : b) != 0;
}

static int compare(void *ctx, const struct postbag_row *row)
{
    struct comparison *c = ctx;
    const struct postbag_message *m = c->message;

    if (differs(row->topic, m->topic))
        c->difference = "topic";
    else if (row->payload_len != m->payload_len ||
             (m->payload_len > 0 &&
                 memcmp(row->payload, m->payload, m->payload_len) != 0))
        c->difference = "payload";
    else if (differs(row->key, m->key) || row->key_version != m->key_version)
        c->difference = "key or key version";
    else if (differs(row->type, m->type) ||
             differs(row->content_type, m->content_type))
        c->difference = "type";
    else if (differs(row->headers, m->headers))
        c->difference = "set of headers";
    else if (row->retain != m->retain)
        c->difference = "retain flag";
    return 0;
}

int ids_check_stored(struct postbag_admin *a, const struct postbag_message *m)
{
    struct comparison c = {.message = m};
    char id[37];

    /* A relay may have delivered and purged it since. */
    if (postbag_admin_show(a, m->dest, 0, m->id, compare, &c) != POSTBAG_OK ||
        c.difference == NULL)
        return CLI_OK;
    postbag_id_format(m->id, id);
    return cli_complain(CLI_ERROR,
        "not queued: the id %s is stored with another content: another %s", id,
        c.difference);
}
