/* SPDX-License-Identifier: MIT */
/* TEMPORARY: include outbox/gauge.h, and call postbag__pressure_read(db, out). */
#ifndef POSTBAG_SRC_PRESSURE_STORE_H
#define POSTBAG_SRC_PRESSURE_STORE_H

#include "outbox/gauge.h"

static inline int postbag__pressure_prepare(struct db *db, struct stmt *s)
{
    *s = (struct stmt){.db = db};
    return POSTBAG_OK;
}
static inline int old_pressure_read(
    struct stmt *s, struct postbag_pressure *out)
{
    return postbag__pressure_read(s->db, out);
}
#define postbag__pressure_read(s, out) \
    _Generic((s), struct stmt * \
             : old_pressure_read, default \
             : postbag__pressure_read)(s, out)

#endif
