/* SPDX-License-Identifier: MIT */
/*
 * Lets threads share one writer.  Only the thread that has the writer's *turn* uses
 * the writer and its connection.  A turn lasts from postbag_begin to the end of that
 * transaction.
 *
 * A plain mutex cannot serve, because two things are allowed:
 * - Another thread may end the transaction.  It then takes the turn over.
 * - The application may end the transaction with plain SQL, which Postbag does not
 *   see.  The next postbag_begin then takes the turn over.
 *
 * So between these calls the turn is *parked*, and a thread claims it with an atomic
 * exchange.  If the turn has no gate, as for Postbag's own writers, every claim
 * succeeds.
 */
#ifndef POSTBAG_SRC_WRITER_TURN_H
#define POSTBAG_SRC_WRITER_TURN_H

#include <stdatomic.h>

#include "outbox/open_writers.h"

struct writer_turn {
    const struct postbag_port *port;
    const struct open_writer *writer;
    struct postbag_gate *gate; /* is held for the whole turn */
    unsigned parks;            /* counts how often the turn was parked */
    /* While the turn is parked, this is an odd number made from `parks`.  Otherwise
     * it is 0. */
    atomic_uint parked;
    atomic_uint owner; /* the thread that parked the turn */
    /* The thread whose turn was last taken over by another thread's begin. */
    atomic_uint displaced;
    /* Set once a thread has had to wait, which shows that the application has no
     * lock of its own around its transactions. */
    atomic_uint is_contended;
};

/* Gives the turn its gate, unless the port has no gates. */
POSTBAG_CHECK int postbag__writer_turn_open(struct writer_turn *t,
    const struct open_writer *writer, const struct postbag_port *port);
void postbag__writer_turn_close(struct writer_turn *t);

/* Gets the turn in order to begin a transaction.  Returns 0 if another thread still
 * has it at until_us. */
int postbag__writer_turn_wait(struct writer_turn *t, int64_t until_us);
/* Gets the turn in order to end a transaction, without waiting.  Returns 0 if the
 * transaction is another thread's, so that the caller must leave it alone. */
int postbag__writer_turn_claim(struct writer_turn *t, int is_rollback);
/* Gets the turn if the thread that began the transaction has ended. */
int postbag__writer_turn_claim_orphan(struct writer_turn *t);
/* Call this after one of those has returned 1.  It parks the turn if the
 * transaction stays open, and otherwise passes it to the next thread. */
void postbag__writer_turn_pass(struct writer_turn *t, int stays_open);

/* Records whether this thread's begin has failed.  The next call on the turn
 * clears the record. */
void postbag__writer_turn_note_failed_begin(const struct writer_turn *t);
int postbag__writer_turn_has_failed_begin(const struct writer_turn *t);

#endif
