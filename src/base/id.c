/* SPDX-License-Identifier: MIT */
/* Creates 16-byte ids, and converts them to and from their 36-character form. */
#include <string.h>

#include "base/hex.h"
#include "postbag/port.h"
#include "postbag/postbag.h"

int postbag_id_new(const struct postbag_port *port, struct postbag_id *out)
{
    if (port == NULL || out == NULL)
        return POSTBAG_EINVAL;
    return port->uuid(port->ctx, out->b);
}

/* Bytes in each of the groups that dashes separate. */
static const size_t groups[] = {4, 2, 2, 2, 6};
enum { GROUPS = sizeof(groups) / sizeof(groups[0]) };

void postbag_id_format(const struct postbag_id *id, char out[37])
{
    for (size_t i = 0, at = 0; i < GROUPS; at += groups[i++]) {
        if (i > 0)
            out[2 * at + i - 1] = '-';
        (void)postbag__hex_encode(out + 2 * at + i, id->b + at, groups[i]);
    }
}

int postbag_id_parse(struct postbag_id *out, const char *text)
{
    struct postbag_id id;

    if (out == NULL || text == NULL || strlen(text) != 36)
        return POSTBAG_EINVAL;
    for (size_t i = 0, at = 0; i < GROUPS; at += groups[i++])
        if ((i > 0 && text[2 * at + i - 1] != '-') ||
            !postbag__hex_decode(id.b + at, text + 2 * at + i, groups[i]))
            return POSTBAG_EINVAL;
    *out = id;
    return POSTBAG_OK;
}
