/* SPDX-License-Identifier: MIT */
/*
 * The state that an engine shares with the writers in its process: the fair
 * gate in front of SQLite's write lock, the wake-up, the newest seq that is
 * known to be on disk, and the metrics.
 */
#ifndef POSTBAG_SRC_SHARED_H
#define POSTBAG_SRC_SHARED_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/meter.h"
#include "postbag/port.h"
#include "postbag/postbag.h"

struct shared {
    const struct postbag_port *port;
    struct postbag_gate *gate;
    struct postbag_wake *wake; /* the engine's */
    /* Low 32 bits of the newest seq known to be on disk because a commit with
       synchronous=FULL returned after it.  32 bits, because some targets have
       no 64-bit atomics; compared modulo 2^32 (see postbag__is_durable). */
    atomic_uint durable;
    atomic_uint is_full;   /* see postbag__note_full */
    atomic_uint neighbors; /* other databases of this relay on the same disk */
    struct meter meter;
    unsigned traits; /* enum db_trait bits that each connection needs */
};

/* Initializes the durable mark.  All rows up to seq are on disk, because the
 * FULL commit that acquired the lease came after them.  This keeps later marks
 * close enough to be compared modulo 2^32. */
void postbag__start_durable(struct shared *s, int64_t seq);
/* A FULL commit that put rows up to seq has returned. */
void postbag__note_durable(struct shared *s, int64_t seq);
/* Is the row known to be on disk?  seq must be within 2^31 of the durable mark,
 * which holds for rows after the cursor. */
int postbag__is_durable(struct shared *s, int64_t seq);

/* A write found no room.  The engine's next step checkpoints, so that the space
 * of the WAL can be used again.  Any thread; s may be NULL. */
void postbag__note_full(struct shared *s);

/* s->traits; none without an engine (NULL). */
unsigned postbag__shared_traits(const struct shared *s);

/* Enters the gate, if there is one.  Returns OK, or EBUSY after wait_ms. */
POSTBAG_CHECK int postbag__gate_enter(struct shared *s, uint32_t wait_ms);
void postbag__gate_leave(struct shared *s);

#endif
