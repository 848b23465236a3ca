/* SPDX-License-Identifier: MIT */
/* See writer_turn.h. */
#include "outbox/writer_turn.h"

#include <assert.h>

#include "base/error.h"
#include "db/transaction.h"
#include "postbag/port.h"

static _Thread_local struct {
    const struct writer_turn
        *began_on; /* where this thread last called begin */
    int has_failed_begin;
} me;

int postbag__writer_turn_open(struct writer_turn *t,
    const struct open_writer *writer, const struct postbag_port *port)
{
    t->port = port;
    t->writer = writer;
    int err = port->gate_new == NULL ? POSTBAG_OK
                                     : port->gate_new(port->ctx, &t->gate);

    return err == POSTBAG_OK
               ? err
               : postbag__fail(&writer->db->fault, err, "the port has no gate");
}

void postbag__writer_turn_close(struct writer_turn *t)
{
    if (t->gate == NULL)
        return;
    if (t->parked != 0)
        t->port->gate_leave(t->port->ctx, t->gate);
    t->port->gate_free(t->port->ctx, t->gate);
    postbag__fault_keep(&t->writer->db->fault, NULL);
}

static int enter(struct writer_turn *t, int64_t until_us)
{
    return t->port->gate_enter(t->port->ctx, t->gate, until_us) == POSTBAG_OK;
}

/* Fails if the turn was claimed since t->parked had the value `parked`. */
static int unpark(struct writer_turn *t, unsigned parked)
{
    return parked != 0 &&
           atomic_compare_exchange_strong(&t->parked, &parked, 0);
}

int postbag__writer_turn_wait(struct writer_turn *t, int64_t until_us)
{
    unsigned parked = t->parked;
    unsigned owner = t->owner;
    unsigned id = postbag__thread_id();

    me.began_on = t;
    me.has_failed_begin = 0;
    if (t->gate == NULL || (owner == id && unpark(t, parked)))
        return 1;
    /* A parked turn without a transaction means a plain COMMIT.  But SQLite may also
     * have rolled back after an error, and the owner is then about to end its turn.
     * So take over only in programs whose threads have never overlapped, or if the
     * owner has ended. */
    if (parked != 0 &&
        (!t->is_contended || postbag__open_writer_is_orphaned(t->writer)) &&
        !postbag__in_transaction(t->writer->db) && unpark(t, parked)) {
        t->displaced = owner;
        return 1;
    }
    (void)atomic_compare_exchange_strong(&t->displaced, &id, 0);
    if (enter(t, 0))
        return 1;
    t->is_contended = 1;
    return enter(t, until_us);
}

/* Returns 1 if this thread's call concerns its own transaction, which never began or
 * is over.  Such a call must not end the transaction of another thread.  Any other
 * call ends a transaction that was handed to this thread. */
static int is_cleaning_up(struct writer_turn *t, int is_rollback)
{
    if (me.began_on != t)
        return 0;
    return me.has_failed_begin ||
           (is_rollback &&
               (t->is_contended || t->displaced == postbag__thread_id() ||
                   postbag__fault_own(&t->writer->db->fault) !=
                       &t->writer->db->fault));
}

int postbag__writer_turn_claim(struct writer_turn *t, int is_rollback)
{
    if (t->gate == NULL)
        return 1;
    unsigned parked = t->parked;
    int may_unpark =
        t->owner == postbag__thread_id() || !is_cleaning_up(t, is_rollback);

    if (me.began_on == t)
        me.has_failed_begin = 0;
    return (may_unpark && unpark(t, parked)) || enter(t, 0);
}

int postbag__writer_turn_claim_orphan(struct writer_turn *t)
{
    unsigned parked = t->parked;

    return postbag__open_writer_is_orphaned(t->writer) && unpark(t, parked);
}

void postbag__writer_turn_pass(struct writer_turn *t, int stays_open)
{
    assert(t->parked == 0);
    if (t->gate == NULL)
        return;
    if (!stays_open) {
        t->port->gate_leave(t->port->ctx, t->gate);
        return;
    }
    t->owner = postbag__thread_id();
    t->parked = 2 * ++t->parks + 1;
}

void postbag__writer_turn_note_failed_begin(const struct writer_turn *t)
{
    me.began_on = t;
    me.has_failed_begin = 1;
}

int postbag__writer_turn_has_failed_begin(const struct writer_turn *t)
{
    return me.began_on == t && me.has_failed_begin;
}
