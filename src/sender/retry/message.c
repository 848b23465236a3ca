/* SPDX-License-Identifier: MIT */
/* Applies the retry rules to one message.  Before a send, they decide whether the
 * message must wait.  After a refusal, they decide whether it is retried, parked or
 * dead. */
#include "sender/retry/retry.h"

#include "base/config.h"
#include "mqtt/verdict.h"
#include "outbox/outbox_store.h"

/* ---- before a send ---- */

/* Ends the lane's sends for this step, and asks for another step.  In that step,
 * the lane starts again at its first row.  Call it after trying to move a row to
 * the held queue.  `err` is the result of that move. */
static int restart_lane(struct retry *r, int err)
{
    postbag__flow_note_more(r->flow);
    return err == POSTBAG_OK ? ATTEMPT_END_LANE : err;
}

/* Keeps a row from overtaking the older held rows of its key.  Normally the row is
 * moved to the held queue, behind them.  In the four cases below, it waits in the
 * log instead, and the result is ATTEMPT_SKIPPED. */
static int keep_key_order(struct retry *r, int lane, struct entry *e)
{
    uint32_t most = r->held->limit.max_per_key;
    uint32_t few = r->cursor->lanes[lane].size;
    int before = postbag__held_before(
        &r->ctx->dest, e->seq, most == UINT32_MAX ? few + 1 : most);
    int is_long = r->held->stats.live > HELD_FEW ||
                  r->probe.rounds[lane].due_ms != INT64_MAX;

    if (before <= 0)
        return before;
    /* The key's last held row has ended, and only its removal is missing. */
    if (postbag__held_queue_await(r->held, lane, e))
        return ATTEMPT_SKIPPED;
    /* The key already has held_max_per_key held rows, so no more may be added. */
    if ((uint32_t)before >= most)
        return ATTEMPT_SKIPPED;
    /* If the key has only a few held rows and none has an error, they will be sent
     * soon.  Moving the row is not worthwhile for such a short wait. */
    if ((uint32_t)before <= few) {
        int is_refused = SQL_FIND(r->ctx->db,
            "SELECT 1 FROM outbox_held h JOIN outbox o ON o.seq = ?2"
            " WHERE h.dest = ?1 AND h.key = o.key AND h.priority = o.priority"
            " AND h.state <> 'dead' AND h.seq < ?2 AND h.error IS NOT NULL",
            SQL_TEXT(r->ctx->dest.name), SQL_INT(e->seq));

        if (is_refused <= 0)
            return is_refused < 0 ? is_refused : ATTEMPT_SKIPPED;
    }
    /* If the held queue is large or the lane waits for a probe, many rows may pile
     * up, and copying them all would be costly.  So leave the row to pass.c, which
     * moves waiting rows only when necessary. */
    if (is_long && most == UINT32_MAX && !e->coalesces &&
        !postbag__flow_isolates(r->flow) && postbag__pass_wait(r, lane, e))
        return ATTEMPT_SKIPPED;
    /* The checks above have counted ended rows too, so repeat them without those. */
    if (r->held->ended_count > 0)
        return restart_lane(r, postbag__held_queue_save(r->held, 0, 1));
    return restart_lane(
        r, postbag__held_queue_add(r->held, lane, e, HOLD_BEHIND, NULL));
}

int postbag__retry_check_entry(struct retry *r, int lane, struct entry *e)
{
    int crashes = postbag__marks_crashes(&r->cursor->marks, lane, e->seq);
    int result = ATTEMPT_PROCEED;

    if (e->key != 0 && r->held->stats.live > 0)
        result = keep_key_order(r, lane, e);
    if (result != ATTEMPT_PROCEED || crashes < CRASHES_SUSPECT)
        return result;
    return restart_lane(
        r, postbag__poison_set_aside(r, lane, e->seq, HELD_CRASH_SUSPECT));
}

/* Leaves the row in the log to wait for a probe of its topic, and returns 1.
 * Returns 0 if the caller must move the row to the held queue instead. */
static int wait_in_log(struct retry *r, int lane, struct entry *e)
{
    if (!postbag__pass_wait(r, lane, e))
        return 0;
    e->state = ENTRY_REFUSED;
    e->reason = (uint32_t)r->probe.reason;
    return 1;
}

int postbag__retry_admit(struct retry *r, int lane, struct entry *e,
    const struct row *row, int *may_batch)
{
    const struct crash_marks *marks = &r->cursor->marks;
    struct held_info against = {0};
    enum admission admission = MAY_SEND;
    char error[HELD_ERROR_MAX + 1];

    if (r->probe.blocked != 0)
        admission = postbag__probe_admit(
            r, lane, e->seq, postbag__outbox_hash(row->topic));
    if (admission == MUST_WAIT && wait_in_log(r, lane, e))
        return ATTEMPT_SKIPPED;
    if (admission == MUST_WAIT) {
        postbag__describe_refusal(error, r->probe.reason, "");
        return restart_lane(
            r, postbag__held_queue_add(r->held, lane, e, HOLD_PARKED, error));
    }
    /* After repeated crashes, rows are sent one at a time to find the row that
     * causes the crashes.  A batch would hide that row among others.  So do not
     * batch the rows up to `upto`, which may have been in flight at the last crash.
     *
     * postbag__flow_isolates also prevents batches, but not for long enough.  With a
     * window of 64, that function covers only the first 64 rows, although 64 whole
     * batches may have been in flight. */
    *may_batch = r->ctx->config->batch_max > 1 && admission == MAY_SEND &&
                 !postbag__flow_isolates(r->flow) &&
                 !(marks->did_isolate && e->seq <= marks->marks[lane].upto);
    against.crashes = postbag__marks_crashes(marks, lane, e->seq);
    return postbag__poison_mark(r, lane, e->seq, &against);
}

/* Decides whether a held row's topic allows the row to be sent now.
 *
 * If the current round of probes has chosen this parked row (`offered`),
 * postbag__probe_admit decides.
 *
 * Any other row may be sent unless its topic is blocked.  If the topic is blocked,
 * the row is parked to wait for a probe.  This happens, for example, when a row
 * becomes due because the older row of its key has left the held queue. */
static int check_topic(struct retry *r, int lane, const struct row *row)
{
    uint32_t topic = postbag__outbox_hash(row->topic);
    char error[HELD_ERROR_MAX + 1];
    int err;

    if (row->seq == r->probe.rounds[lane].offered)
        return postbag__probe_admit(r, lane, row->seq, topic) == MUST_WAIT
                   ? ATTEMPT_SKIPPED
                   : ATTEMPT_PROCEED;
    if (!postbag__probe_is_blocked(r, topic))
        return ATTEMPT_PROCEED;
    postbag__probe_note_waiting(r, lane);
    postbag__describe_refusal(error, r->probe.reason, "");
    err = postbag__held_queue_reschedule(
        r->held, row->seq, &postbag__parked, error, ATTEMPTS_KEEP);
    return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
}

int postbag__retry_admit_held(
    struct retry *r, const struct turn *t, const struct row *row, int *is_alone)
{
    struct held_info against;
    int result = postbag__poison_check_held(r, row->seq, t->now_us, &against);

    if (result != ATTEMPT_PROCEED)
        return result;
    *is_alone = against.is_suspect || against.crashes >= CRASHES_ISOLATE;
    result =
        postbag__flow_admit(r->flow, t, postbag__row_bytes(row), *is_alone);
    if (result == ATTEMPT_PROCEED && (!*is_alone || against.is_parked))
        result = check_topic(r, t->lane, row);
    if (result == ATTEMPT_PROCEED)
        result = postbag__known_good_send(r, t, row, &against);
    if (result != ATTEMPT_PROCEED)
        return result;
    return postbag__poison_mark(r, MARK_HELD, row->seq, &against);
}

/* ---- results ---- */

/* Returns 1 if the broker's reason for the refusal blames the send rate or the
 * connection, rather than the message. */
static int is_turned_down(const struct settled *result)
{
    return result->err == POSTBAG_EREFUSED &&
           (postbag__verdict(result->reason) == VERDICT_THROTTLE ||
               postbag__verdict(result->reason) == VERDICT_RECONNECT);
}

static int is_answer(const struct settled *result)
{
    return result->err == POSTBAG_OK || result->err == POSTBAG_EREFUSED;
}

void postbag__retry_note_result(struct retry *r, const struct slot *slot,
    const struct settled *result, int64_t now_us)
{
    int is_turned = is_turned_down(result);

    /* Help to find suspects by recording whether the broker answered this send.
     * Ignore the answer to a resend, which repeats a delivered row whose receipt is
     * missing. */
    if (!is_answer(result)) {
        postbag__poison_note_lost(r, slot);
    } else if (!slot->is_resend) {
        postbag__marks_note_answer(&r->cursor->marks,
            slot->is_held ? MARK_HELD : slot->lane, slot->seq);
        if (!is_turned)
            postbag__poison_note_answer(r, slot, result);
    }
    if (result->err == POSTBAG_OK) {
        postbag__probe_note_puback(r, slot);
        postbag__pass_note_puback(r, slot);
    }
    if (is_answer(result))
        postbag__known_good_note_answer(r, slot, result->err == POSTBAG_OK);
    if (is_turned)
        postbag__flow_note_turned_down(r->flow, result->reason, now_us);
}

/* Decides how a refused row is held.  `attempts` includes the refused attempt. */
static enum hold_kind hold_kind_of(struct retry *r, const struct slot *slot,
    int reason, int64_t attempts, int is_new)
{
    if (postbag__verdict(reason) == VERDICT_DEAD)
        return HOLD_DEAD;
    if (postbag__probe_note_refusal(r, slot, reason, is_new))
        return HOLD_PARKED;
    return attempts >= max_attempts_of(r->ctx->config->max_attempts)
               ? HOLD_DEAD_FOR_NOW
               : HOLD_RETRY;
}

/* Call this when the broker refuses the message `e` with a reason that blames the
 * send rate or the connection.  Returns 1 if SUSPICION_FAILURES such refusals have
 * been counted.  The real cause then seems to be the message itself.
 *
 * The first refusal always counts.  A later one counts only if the broker has
 * accepted another message since the previous refusal. */
static int is_the_cause(const struct flow *f, struct entry *e)
{
    if (e->turned_down == 0 || e->delivered_at_refusal != f->delivered)
        e->turned_down++;
    e->delivered_at_refusal = f->delivered;
    return e->turned_down >= SUSPICION_FAILURES;
}

/* Records a failed send of a row of the log.
 *
 * A refused row normally moves to the held queue, together with the broker's Reason
 * String.  Tools can then show the error, and the refusal survives a restart.  If
 * the broker refuses the whole topic, only the first few rows move, and later rows
 * may wait in the log. */
static int record_log_row(
    struct retry *r, const struct slot *slot, const struct settled *result)
{
    struct lane *l = &r->cursor->lanes[slot->lane];
    struct entry *e = postbag__lane_find(l, slot->seq);
    int was_blocked = postbag__probe_is_blocked(r, slot->topic);
    enum hold_kind kind;
    char error[HELD_ERROR_MAX + 1];

    /* `e` is NULL if pass.c sent the row out of turn, as a probe.  Such a row stays
     * in the log, but the refusal of its topic must still be recorded.
     * hold_kind_of does that as a side effect. */
    if (e == NULL && result->err == POSTBAG_EREFUSED && !is_turned_down(result))
        (void)hold_kind_of(r, slot, result->reason, 1, 1);
    if (e == NULL || e->state != ENTRY_FLYING)
        return POSTBAG_OK;
    if (!is_answer(result) ||
        (is_turned_down(result) && !is_the_cause(r->flow, e))) {
        e->state = ENTRY_READY;
        return POSTBAG_OK;
    }
    kind = hold_kind_of(r, slot, result->reason, 1, 1);
    if (kind == HOLD_PARKED &&
        (r->held->stats.live >= HELD_FEW ||
            (was_blocked && e != postbag__lane_at(l, 0))) &&
        wait_in_log(r, slot->lane, e)) {
        e->was_refused |= !was_blocked;
        return POSTBAG_OK;
    }
    e->was_refused = 1;
    postbag__describe_refusal(error, result->reason, result->text);
    return postbag__held_queue_add(r->held, slot->lane, e, kind, error);
}

static int refuse_held(struct retry *r, const struct slot *slot,
    const struct settled *result, const struct held_info *row)
{
    char error[HELD_ERROR_MAX + 1];
    struct due due = postbag__parked;
    enum hold_kind kind = hold_kind_of(r, slot, result->reason,
        row->attempts + 1, row->attempts <= row->is_parked);

    if (kind == HOLD_PARKED && row->is_parked)
        return POSTBAG_OK;
    postbag__describe_refusal(error, result->reason, result->text);
    if (kind >= HOLD_DEAD)
        return postbag__held_queue_dead_letter(
            r->held, slot->seq, error, kind == HOLD_DEAD_FOR_NOW);
    if (kind == HOLD_RETRY)
        due = postbag__held_queue_backoff(r->held, (int)row->attempts + 1);
    return postbag__held_queue_reschedule(
        r->held, slot->seq, &due, error, ATTEMPTS_COUNT);
}

/* Call this when the broker refuses a held row with a reason that blames the send
 * rate or the connection.  Returns 1 if repeated refusals show that the row itself
 * is the cause, 0 if not, or an error.  The refusals are counted for only one held
 * row at a time, r->watched. */
static int watch(struct retry *r, int64_t seq)
{
    struct held_info other;

    if (r->watched.seq != seq) {
        int found = postbag__held_info(&r->ctx->dest, r->watched.seq, &other);

        if (found < 0 || other.is_live)
            return found < 0 ? found : 0;
        r->watched = (struct entry){.seq = seq};
    }
    return is_the_cause(r->flow, &r->watched);
}

int postbag__retry_record(
    struct retry *r, const struct slot *slot, const struct settled *result)
{
    const struct probe_round *round = &r->probe.rounds[slot->lane];
    struct held_info row;
    int found;
    int err;

    if (!slot->is_held)
        return record_log_row(r, slot, result);
    if (!is_answer(result))
        return POSTBAG_OK;
    found = postbag__held_info(&r->ctx->dest, slot->seq, &row);
    if (found != 1)
        return found; /* `found` is 0 if an operator has removed the row */
    /* Some refusals blame the send rate or the connection.  Such a refusal counts
     * as an attempt only if the broker keeps refusing this row while it accepts
     * others. */
    if (is_turned_down(result) && !row.was_turned_down) {
        int is_cause = watch(r, slot->seq);

        if (is_cause < 0)
            return is_cause;
        if (!is_cause)
            return postbag__held_queue_reschedule(
                r->held, slot->seq, NULL, NULL, ATTEMPTS_KEEP);
    }
    /* The broker has accepted a parked row, whose topic it refused before.  So the
     * broker's rules have changed, and the other parked rows are tried too. */
    if (result->err == POSTBAG_OK && row.is_parked &&
        round->due_ms != INT64_MAX && !round->is_sweep)
        postbag__probe_sweep(r);
    /* A stored count of CRASHES_ISOLATE must outlast the delivery for a while.  After
     * one more crash, it makes the next relay send the rows one at a time. */
    err = result->err == POSTBAG_OK
              ? postbag__held_queue_end(
                    r->held, (struct ended_row){.seq = slot->seq,
                                 .key = slot->key,
                                 .lane = slot->lane,
                                 .has_crashed = row.crashes > CRASHES_ISOLATE})
              : refuse_held(r, slot, result, &row);
    if (err == POSTBAG_OK && r->watched.seq == slot->seq)
        r->watched.seq = 0;
    return err;
}
