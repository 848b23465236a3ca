/* SPDX-License-Identifier: MIT */
#include "inbox/handler_call.h"

#include <assert.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/port_call.h"
#include "base/rejection.h"
#include "base/utf8.h"
#include "inbox/actions/actions.h"
#include "inbox/handler_result.h"
#include "outbox/write_failures.h"
#include "outbox/writer.h"

/* The wait for the write lock after a consumer's `slow` function has run.  It is
 * longer than usual, because a timeout would make that function run again. */
enum { AFTER_SLOW_LOCK_WAIT_MS = 10000 };

static void set_in_handler(const struct handling *h, int is_in_handler)
{
    const struct postbag_port *port = h->config.port;

    if (POSTBAG__PORT_HAS(port, in_handler))
        port->in_handler(port->ctx, is_in_handler);
}

/* Is `err` a storage error or an exceeded size limit?  The handler is not to blame
 * for those, and a later attempt may succeed. */
static int is_storage_error(int err)
{
    return err == POSTBAG_EBUSY || err == POSTBAG_EIO ||
           err == POSTBAG_ENOSPC || err == POSTBAG_ENOMEM ||
           err == POSTBAG_ECORRUPT || err == POSTBAG_EFULL;
}

/* Postbag does not switch foreign keys on by itself, because a handler's REPLACE
 * could then delete rows.  Its own consumer uses none of the application's tables. */
void postbag__handler_check_foreign_keys(
    struct handling *h, const struct consumer *consumer)
{
    struct shared *s = h->config.shared;

    if (s != NULL && consumer->handler != NULL &&
        strcmp(consumer->name, "postbag") != 0 &&
        postbag__open_writer_lacks_foreign_keys(&h->writer->listed) &&
        !atomic_exchange(&s->has_warned_of_foreign_keys, 1))
        postbag__log(&h->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "your connection enforces foreign keys, but that of the handlers "
            "does"
            " not: switch them on for all connections with "
            "sqlite3_auto_extension");
}

/* ---- call the handler -------------------------------------------------- */

/* Returns the error that the handler has run into.
 *
 * Normally that is the writer's error, from a call such as postbag_put.  But the
 * handler can also run its own SQL, and the connection keeps the error of the last
 * statement.  That statement may have hit a storage error.  Or it may have fired a
 * trigger that puts a message, and found the outbox full.  In those cases the
 * connection's error is returned, unless the writer has such an error too. */
static const struct postbag_fault *handler_fault(struct handling *h)
{
    const struct postbag_fault *of_writer = &h->writer->db.fault;

    if (!is_storage_error(of_writer->code) &&
        is_storage_error(postbag__db_last(&h->db)))
        return &h->db.fault;
    return of_writer;
}

static struct outcome call_handler(struct handling *h,
    const struct consumer *consumer, const struct inbox_row *row)
{
    struct outcome o = {.is = POSTBAG_RETRY};
    struct postbag_command command =
        postbag__inbox_command(row, postbag__handling_now(h));
    const struct postbag_fault *fault;

    command.reason = o.reason;
    memset(&h->writer->db.fault, 0, sizeof(h->writer->db.fault));
    postbag__guard_note_write_lock(&h->writer->db);
    postbag__handler_check_foreign_keys(h, consumer);
    postbag__open_writer_hold(
        &h->writer->listed, h->config.port, consumer->name);
    h->in_handler = 1;
    set_in_handler(h, 1);
    o.is = consumer->handler(consumer->ctx, &command, h->writer);
    set_in_handler(h, 0);
    h->in_handler = 0;
    postbag__open_writer_release(&h->writer->listed);
    fault = handler_fault(h);
    if (fault->code == POSTBAG_ECORRUPT)
        postbag__failures_note_damage(h->config.shared);
    if (fault->code == POSTBAG_ENOSPC)
        postbag__note_full(h->config.shared);
    if (!postbag__in_transaction(&h->db)) {
        o.is = POSTBAG_RETRY;
        (void)postbag__fail(&o.why, POSTBAG_ENOTXN,
            "the transaction was rolled back while the handler ran%s%s",
            fault->code == POSTBAG_OK ? "" : ": ", fault->text);
    } else if (o.is == POSTBAG_REJECT && o.reason[0] != '\0') {
        postbag__printable(o.why.text, sizeof(o.why.text), o.reason);
    } else if (o.is != POSTBAG_DONE && fault->code != POSTBAG_OK) {
        o.why = *fault;
    } else if (o.is == POSTBAG_RETRY && postbag__db_last(&h->db) < 0) {
        o.why = h->db.fault;
    } else if (o.is != POSTBAG_DONE) {
        (void)postbag__fail(&o.why, POSTBAG_OK, "%s",
            o.is == POSTBAG_REJECT ? "the handler rejected the command"
                                   : "the handler asked for another try");
    }
    o.is_uncounted = o.is == POSTBAG_RETRY && is_storage_error(fault->code);
    h->uncounted_retries = o.is_uncounted ? h->uncounted_retries + 1 : 0;
    return o;
}

int postbag__handler_call(struct handling *h, const struct consumer *consumer,
    const struct inbox_row *row)
{
    struct outcome o;
    int64_t first_seq = 0;
    int err = postbag__loops_next_seq(&h->db, &first_seq);

    if (err != POSTBAG_OK)
        return postbag__handler_abandon(h, err);
    assert(h->holds_gate);
    /* The caller has already dead-lettered any damaged row. */
    assert(row->damage.text[0] == '\0');
    inbox_hook(&h->config, "handle.begun");
    o = call_handler(h, consumer, row);
    /* Finishing the SELECT invalidates the strings in row->command.  Only the
     * consumer's name stays valid. */
    postbag__finish(&h->selected);
    if (postbag__reset_all(&h->db) > 0)
        postbag__log(&h->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the handler of consumer %s left a statement open: reset",
            row->command.consumer);
    /* Suppose that the handler has failed on a storage error or a size limit, after
     * the consumer's `slow` function has had an effect outside the database.  If we
     * recorded a failure, the next attempt would call `slow` again and repeat the
     * effect.  So return the error instead.  The result of `slow` then stays in
     * h->unrecorded, and only the handler is called again. */
    if (o.is_uncounted && row->has_acted)
        return postbag__handler_abandon(h, postbag__pass(&h->db.fault, &o.why));
    /* A count of 0 would deny that `slow` has run. */
    if (consumer->slow != NULL && row->attempts == 0)
        o.is_uncounted = 0;
    if (consumer->action != NULL) /* the hardware has moved */
        o.status = "failed";
    if (o.is == POSTBAG_DONE) {
        err = postbag__result_done(h, row, first_seq);
        if (err == POSTBAG_OK)
            return err;
        /* The handler's writes could not commit, for example because they violate
           a deferred constraint.  Treat that as a failed attempt. */
        o.is = POSTBAG_RETRY;
        o.why = h->db.fault;
    }
    return is_storage_error(err) ? postbag__handler_abandon(h, err)
                                 : postbag__result_failed(h, row, &o);
}

/* ---- slow parts: work before the handler, outside a transaction -------- */

static void explain_slow(const struct consumer *consumer, struct outcome *o)
{
    const char *text = consumer->slow_error != NULL
                           ? consumer->slow_error(consumer->ctx)
                           : NULL;

    if (text == NULL && o->is == POSTBAG_REJECT && o->reason[0] != '\0')
        text = o->reason;
    if (text == NULL && consumer->action != NULL)
        text = o->is == POSTBAG_REJECT ? "the action rejected the command"
                                       : "the action has failed";
    if (text == NULL)
        text = o->is == POSTBAG_REJECT ? "the slow part rejected the command"
                                       : "the slow part asked for another try";
    postbag__printable(o->why.text, sizeof(o->why.text), text);
}

/* Reads the row again under the write lock, after the consumer's `slow` function
 * has run.  Calls the handler if that function succeeded, and otherwise records
 * the failure. */
static int record_slow(struct handling *h, const struct consumer *consumer,
    struct inbox_row *row, const struct outcome *o)
{
    int err = postbag__handler_enter_gate(h, AFTER_SLOW_LOCK_WAIT_MS);

    if (err == POSTBAG_OK)
        err = postbag__begin(&h->db, DB_FULL);
    if (err == POSTBAG_OK && consumer->action != NULL)
        err = postbag__action_release(&h->db, row);
    if (err != POSTBAG_OK)
        return postbag__handler_abandon(h, err);
    int found = postbag__inbox_reload(&h->db, &h->selected, row);
    if (found != 1)
        return postbag__handler_abandon(h, found);
    if (o->is == POSTBAG_DONE)
        return postbag__handler_call(h, consumer, row);
    return postbag__result_failed(h, row, o);
}

int postbag__handler_record_effect(struct handling *h)
{
    struct unrecorded *u = &h->unrecorded;
    struct inbox_row row = u->row;

    /* A failed attempt need not delay a stop, since it is counted already. */
    h->db.stores_result = u->outcome.is != POSTBAG_RETRY;
    int err = record_slow(h, u->consumer, &row, &u->outcome);
    h->db.stores_result = 0;
    if (err == POSTBAG_OK)
        u->consumer = NULL;
    return err;
}

int postbag__handler_call_slow(
    struct handling *h, const struct consumer *consumer, struct inbox_row *row)
{
    struct outcome o = {.is = POSTBAG_RETRY};
    struct postbag_command copy =
        postbag__inbox_command(row, postbag__handling_now(h));
    int err =
        postbag__handler_abandon(h, postbag__command_copy(&h->slow, &copy));

    if (err != POSTBAG_OK)
        return postbag__fail(&h->db.fault, err, "no memory for a command");
    copy.reason = o.reason;
    postbag__handler_leave_gate(h);
    assert(!postbag__in_transaction(&h->db));
    assert(row->is_counted);
    /* `slow` may call exit(), and an exit handler may then close this worker.  That
     * must not take the attempt back, or the command would run at every start. */
    h->open_attempt = 0;
    set_in_handler(h, 1);
    o.is = consumer->slow(consumer->ctx, &copy);
    set_in_handler(h, 0);
    if (o.is != POSTBAG_DONE)
        explain_slow(consumer, &o);
    o.was_stopped = o.is == POSTBAG_RETRY && consumer->was_stopped != NULL &&
                    !rejection_is_unstarted(o.reason) &&
                    consumer->was_stopped(consumer->ctx);
    o.is_harmless = rejection_is_unstarted(o.reason) ||
                    (o.is == POSTBAG_REJECT && !rejection_is_failure(o.reason));
    if (!consumer->has_outside_effect) {
        /* A count of 0 would deny that `slow` has run. */
        h->open_attempt = row->attempts > 0 ? row->arrival : 0;
        return record_slow(h, consumer, row, &o);
    }
    row->has_acted = 1;
    h->unrecorded = (struct unrecorded){consumer, *row, o};
    return postbag__handler_record_effect(h);
}
