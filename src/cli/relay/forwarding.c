/* SPDX-License-Identifier: MIT */
#include "relay/forwarding.h"

#include <string.h>

#include "base/mem.h"
#include "common/error.h"
#include "config/forward_check.h"
#include "config/rules.h"

_Static_assert((int)SECTIONS_MOST <= (int)BRIDGE_SECTIONS_MAX &&
                   (int)SECTION_NAME_MAX == (int)ROUTE_NAME_MAX,
    "the bridge's limits");

/* Returns 0 without memory.  Free *o in either case. */
static int read_options(const struct section *s, struct route_options *o)
{
    const struct forward_keys *k = &s->keys.forward;

    *o = (struct route_options){.digest = config_section_digest(s),
        .state_topic = {postbag__copy(k->state_topic),
            postbag__copy(k->remote_state_topic)},
        .has_prefix = k->prefix != NULL,
        .priority = k->priority,
        .ttl_ms = k->ttl_ms,
        .topic_as_key = k->topic_as_key,
        .retain = k->retain,
        .coalesce = k->coalesce,
        .drop_qos0 = k->drop_qos0,
        .mark_incoming = k->mark_incoming};
    memcpy(o->name, s->name, sizeof(o->name));
    return rules_read(&o->rules, k) == 0 &&
           (o->state_topic[LOCAL] != NULL || k->state_topic == NULL) &&
           (o->state_topic[REMOTE] != NULL || k->remote_state_topic == NULL);
}

static int start(
    struct bridge *b, const struct config *c, const struct section *s)
{
    const char *id = s->keys.forward.mqtt.client_id;
    struct postbag_transport *t;
    char standard[SECTION_NAME_MAX + 32];

    bridge_default_client_id(b, s->name, standard, sizeof(standard));
    id = id != NULL ? id : standard;
    int code = forward_transport(c, s, id, &t);
    if (code == CLI_OK && bridge_start_section(b, s->name, t, id) != POSTBAG_OK)
        return cli_complain(CLI_ERROR, "cannot start a forward's thread");
    return code;
}

int forwarding_configure(struct bridge *b, const struct config *c, int is_once)
{
    struct route_options list[SECTIONS_MOST];
    struct postbag_fault why;
    size_t count = 0;
    int code = CLI_OK;

    for (int i = 0; i < c->section_count; i++) {
        if (c->sections[i].type != SECTION_FORWARD ||
            read_options(&c->sections[i], &list[count++]))
            continue;
        while (count > 0)
            route_options_free(&list[--count]);
        return cli_complain(CLI_ERROR, "out of memory");
    }
    for (size_t i = 0; i < count; i++)
        list[i].keeps_session = list[i].retain && c->mqtt.client_id != NULL;
    if (is_once && count == 0) /* the service's sections are not removed */
        return CLI_OK;
    int err = bridge_configure(b, list, count, &why);
    if (err != POSTBAG_OK)
        return err == POSTBAG_EBUSY ? CLI_LOCKED
                                    : cli_fail(c->engine.db_path, &why);
    for (int i = 0; i < c->section_count && code == CLI_OK && !is_once; i++)
        if (c->sections[i].type == SECTION_FORWARD)
            code = start(b, c, &c->sections[i]);
    return code;
}
