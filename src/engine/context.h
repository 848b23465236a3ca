/* SPDX-License-Identifier: MIT */
/* Pointers to the objects that all parts of the engine share.  The pointers are
 * borrowed, and do not change once the engine is open. */
#ifndef POSTBAG_SRC_CONTEXT_H
#define POSTBAG_SRC_CONTEXT_H

#include "base/log.h"
#include "outbox/lease.h"

struct engine_context {
    const struct postbag_config *config;
    const struct postbag_port *port;
    const struct log *log;
    struct shared *shared;
    struct db *db; /* db->fault also holds the text of configuration errors */
    struct lease *lease;
};

static inline int64_t earlier(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Only one thread writes a metric, and no other data depends on its value.  So a
 * relaxed store is enough. */
static inline void set_metric(atomic_uint *metric, uint32_t value)
{
    atomic_store_explicit(metric, value, memory_order_relaxed);
}

#endif
