/* SPDX-License-Identifier: MIT */
/*
 * The topic filters that a broker's session may hold, since MQTT cannot list
 * them.  One row of outbox_meta per destination and server, with the key
 * "session/DEST/SERVER": a blob of filters, each followed by a NUL.  The row
 * also says that there was a session.
 */
#ifndef POSTBAG_SRC_SESSION_STORE_H
#define POSTBAG_SRC_SESSION_STORE_H

#include "outbox/lease.h"

struct filter_list {
    char *bytes; /* free with postbag__free; NULL: no list */
    size_t len;
};

/* out->bytes is NULL if there is no row, and after an error. */
POSTBAG_CHECK int postbag__session_load(
    const struct lease *lease, uint32_t server, struct filter_list *out);
/* In a transaction of its own. */
POSTBAG_CHECK int postbag__session_save(
    struct lease *lease, uint32_t server, const struct filter_list *list);
/* Queue an urgent message `{}` for the lease's destination.  It replaces one to
 * the same topic that is still waiting. */
POSTBAG_CHECK int postbag__session_put_poll(
    struct lease *lease, const char *topic);

#endif
