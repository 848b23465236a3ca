/* SPDX-License-Identifier: MIT */
/* Takes the messages that came from the remote broker out of the inbox, and
 * publishes them to a local broker. */
#include "bridge/delivery.h"

#include <stdio.h>

#include "base/backoff.h"
#include "base/hash.h"
#include "base/utf8.h"
#include "bridge/incoming.h"
#include "bridge/refusal.h"
#include "inbox/inbox_errors.h"
#include "mqtt/verdict.h"

enum {
    WINDOW = DELIVERY_SLOTS / 2,
    WINDOW_BYTES = 256 * 1024,
    /* How often to check the inbox for rows that an operator has requeued. */
    POLL_MS = 2000,
    BUFFER_FULL_MS = 10,
    STORAGE_RETRY_MS = 500,
    /* A broker may refuse a message by closing the connection.  So a message
     * counts as refused if it was alone in flight at this many disconnects. */
    BREAKS_MAX = 3,
    /* If a message causes disconnects and its payload is at most this size, the
     * broker probably refuses the topic.  A larger message may just be too
     * large. */
    SMALL_BYTES = 8 * 1024,
    /* If the broker disconnects within this time after a PUBACK that refused a
     * message, that refusal is taken as the cause. */
    HANG_UP_MS = 2000,
    /* The most rows to skip before releasing the database's mutex. */
    SKIP_MAX = 256,
    LEAST_RETRY_MS = 10
};

/* Values of a slot's `result`, in addition to the transport's error codes.
 * BREAKS_LINK means that the row is blamed for a disconnect.  DISPLACED means that
 * the row is to be made dead, to free space in a full inbox. */
enum { IN_FLIGHT = 1, EXPIRED, BREAKS_LINK, DISPLACED };

enum { UNSPECIFIED_ERROR = 0x80, IMPLEMENTATION_ERROR = 0x83, QUOTA = 0x97 };

#define CLOSES "it closes the connection"

static struct delivery_slot *slot_at(struct delivery *d, size_t n)
{
    return &d->slots[(d->first + n) % DELIVERY_SLOTS];
}

static void pop(struct delivery *d)
{
    d->bytes -= slot_at(d, 0)->bytes;
    d->first = (d->first + 1) % DELIVERY_SLOTS;
    d->count--;
}

static size_t count_settled(struct delivery *d)
{
    size_t n = 0;

    while (n < d->count && slot_at(d, n)->result != IN_FLIGHT)
        n++;
    return n;
}

/* Returns 1 if the row seems to have failed because the broker forbids its
 * topic. */
static int is_forbidden(
    const struct delivery *d, const struct delivery_slot *slot)
{
    if (blocked_is_overtaken(&d->blocked, slot->topic, slot->arrival))
        return 0;
    if (slot->result == BREAKS_LINK)
        return !d->ctx->store.options.is_max_attempts_set &&
               (slot->bytes <= SMALL_BYTES ||
                   blocked_has(&d->blocked, slot->topic));
    return slot->result == POSTBAG_EREFUSED && postbag__is_denial(slot->reason);
}

/* Moves the scan of the inbox back, so that it reaches the row `arrival` again.
 * Sending pauses until all rows in flight have their results. */
static void rewind_to(struct delivery *d, int64_t arrival)
{
    d->scanned = lesser(d->scanned, arrival - 1);
    d->must_empty = 1;
    d->next_check_ms = 0;
}

void delivery_settled(struct delivery *d, uint32_t token, int err, int reason)
{
    if (err != POSTBAG_OK)
        d->must_empty = 1;
    d->slots[token].reason = reason;
    d->slots[token].result = err;
}

/* ---- results ----------------------------------------------------------- */

static int record_delivered(struct delivery *d)
{
    struct store *s = &d->ctx->store;
    int64_t kept = d->kept;
    size_t most = d->record_max != 0 && d->record_max < d->count ? d->record_max
                                                                 : d->count;
    size_t n = 0;
    int err = store_begin(s);

    for (; n < most && slot_at(d, n)->result == POSTBAG_OK && err == POSTBAG_OK;
         n++)
        err = incoming_finish(d->ctx, d->route, slot_at(d, n)->arrival, &kept);
    err = store_end(s, err);
    if (err == POSTBAG_OK) {
        d->kept = kept;
        d->record_max += d->record_max == n;
        d->full_retries = 0;
        for (; n > 0; n--) {
            const struct delivery_slot *slot = slot_at(d, 0);
            int64_t oldest =
                blocked_note_accepted(&d->blocked, slot->topic, slot->arrival);

            if (oldest != 0)
                rewind_to(d, oldest);
            pop(d);
        }
    } else if (err != POSTBAG_EBUSY) {
        d->record_max = n > 1 ? n / 2 : 1;
    }
    return err;
}

/* Writes the reason why a row was not delivered to `out`.  Returns 1 if another
 * attempt may succeed. */
static int describe(const struct delivery_slot *slot, char *out, size_t size)
{
    const char *text =
        slot->result == EXPIRED ? INBOX_EXPIRED
        : slot->result == DISPLACED
            ? "the local broker refuses its topic, and the inbox is full"
        : slot->result == BREAKS_LINK
            ? BRIDGE_REFUSED CLOSES
            : "the local broker takes no such message: it is too "
              "large, or retained";

    if (slot->result != POSTBAG_EREFUSED) {
        (void)snprintf(out, size, "%s", text);
        return slot->result == BREAKS_LINK;
    }
    (void)snprintf(
        out, size, BRIDGE_REFUSED "%s", postbag_reason_text(slot->reason, 0));
    return slot->reason == UNSPECIFIED_ERROR ||
           slot->reason == IMPLEMENTATION_ERROR || slot->reason == QUOTA;
}

static int count_attempt(
    struct delivery *d, const struct delivery_slot *slot, int is_blocked)
{
    struct store *s = &d->ctx->store;
    struct postbag_put_off how = s->options.retries;
    char why[160];
    int is_dead = 0;

    how.for_good = !describe(slot, why, sizeof(why));
    how.why = why;
    /* If the broker refuses the row's whole topic, give the row the shortest retry
     * delay.  The scan of the inbox waits at any row that is not due yet, so a long
     * delay would hold up other topics.  The row is still not retried often,
     * because the probes of a refused topic have their own backoff. */
    if (is_blocked) {
        how.for_good = 0;
        how.retry_base_ms = how.retry_cap_ms = LEAST_RETRY_MS;
    }
    int err = store_explain(
        s, postbag_inbox_put_off(s->writer, slot->arrival, &how, &is_dead));
    /* ENOTFOUND is no error here: it means that the row has been discarded. */
    if (err != POSTBAG_OK && err != POSTBAG_ENOTFOUND)
        return err;
    if (is_dead && throttle_allows(&d->ctx->host, &d->failures, why))
        host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->log_name,
            "incoming message %lld is dead: %s; see postbag inbox ls",
            (long long)slot->arrival, why);
    if (!is_dead && !is_blocked)
        rewind_to(d, slot->arrival);
    return POSTBAG_OK;
}

/* Stores the broker's refusal in the row's column `error`.  This is called only for
 * the oldest row of a refused topic.  An existing error is kept, so that repeated
 * probes of the topic cause no more writes. */
static int store_refusal(struct delivery *d, const struct delivery_slot *slot)
{
    struct store *s = &d->ctx->store;
    char why[160];
    int found = SQL_FIND(&s->db,
        "SELECT 1 FROM inbox WHERE arrival = ?1 AND error IS NULL",
        SQL_INT(slot->arrival));

    if (found != 1)
        return found;
    (void)describe(slot, why, sizeof(why));
    int err = store_begin(s);
    if (err == POSTBAG_OK)
        err = SQL_RUN(&s->db,
            "UPDATE inbox SET error = ?2 WHERE arrival = ?1 AND state = 'due'",
            SQL_INT(slot->arrival), SQL_TEXT(why));
    return store_end(s, err);
}

static void log_refusal(struct delivery *d, const struct delivery_slot *slot)
{
    char topic[128];
    struct stmt row;
    int found = SQL_SELECT(&d->ctx->store.db, &row,
        "SELECT topic FROM inbox WHERE arrival = ?1", SQL_INT(slot->arrival));

    postbag__printable(
        topic, sizeof(topic), found == 1 ? postbag__col_string(&row, 0) : "?");
    postbag__finish(&row);
    host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->log_name,
        "the local broker refused incoming message %lld on %s: %s; "
        "the messages of its topic wait; check that broker's ACL",
        (long long)slot->arrival, topic,
        slot->result == BREAKS_LINK ? CLOSES
                                    : postbag_reason_text(slot->reason, 0));
}

static int block_topic(struct delivery *d, const struct delivery_slot *slot)
{
    struct host *host = &d->ctx->host;
    struct store *s = &d->ctx->store;

    if (blocked_note_refused(&d->blocked, slot->topic, slot->arrival,
            host_ms(host), slot->result == BREAKS_LINK) != POSTBAG_OK)
        return store_no_memory(s);
    if (throttle_allows(host, &d->refusals, ""))
        log_refusal(d, slot);
    if (s->options.is_max_attempts_set)
        return count_attempt(d, slot, 1);
    /* Store the refusal in the topic's oldest row.  Ignore a failure of this
     * write, so that other topics are still delivered.  The write is tried again
     * when the broker refuses the next probe. */
    if (blocked_is_oldest(&d->blocked, slot->topic, slot->arrival))
        (void)store_refusal(d, slot);
    return POSTBAG_OK;
}

static int record_failure(struct delivery *d, const struct delivery_slot *slot)
{
    int err = POSTBAG_OK;

    if (slot->result == POSTBAG_EREFUSED)
        d->hang_up_until_ms = host_ms(&d->ctx->host) + HANG_UP_MS;
    if (slot->result == POSTBAG_ELINK)
        rewind_to(d, slot->arrival);
    else if (is_forbidden(d, slot))
        err = block_topic(d, slot);
    else
        err = count_attempt(d, slot, 0);
    if (err == POSTBAG_OK)
        pop(d);
    return err;
}

/* Writes the results of the answered rows to the inbox.  A row whose result cannot
 * be written stays in d->slots, so that it is not sent again. */
static int record(struct delivery *d)
{
    struct store *s = &d->ctx->store;
    int err = POSTBAG_OK;

    store_lock(s);
    while (err == POSTBAG_OK && count_settled(d) > 0) {
        const struct delivery_slot *slot = slot_at(d, 0);

        if (slot->result == POSTBAG_OK)
            err = record_delivered(d);
        else
            err = record_failure(d, slot);
    }
    if (err != POSTBAG_OK &&
        throttle_allows(&d->ctx->host, &d->failures, s->db.fault.text))
        host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->log_name,
            "cannot record a delivery: %s", s->db.fault.text);
    store_unlock(s);
    return err;
}

/* ---- sending ----------------------------------------------------------- */

static enum blocked_action action_for(
    const struct delivery *d, const char *topic, int64_t arrival)
{
    return blocked_action(&d->blocked, hash_text(HASH_START, topic), arrival,
        host_ms(&d->ctx->host), d->is_inbox_full);
}

/* Moves the scan of the inbox past rows whose topic the broker refuses, without
 * reading their payloads.  Returns 1 if it stopped after SKIP_MAX rows, 0 if it has
 * finished skipping, or an error. */
static int skip_blocked(struct delivery *d)
{
    struct stmt row;
    int count = 0;
    int found = SQL_SELECT(&d->ctx->store.db, &row,
        "SELECT arrival, topic FROM inbox WHERE consumer = ?1"
        " AND state IN ('due', 'deferred') AND state = 'due' AND arrival > ?2"
        " ORDER BY arrival",
        SQL_TEXT(d->route->consumer), SQL_INT(d->scanned));

    for (; found == 1 && count < SKIP_MAX;
         found = postbag__row(&row), count++) {
        int64_t arrival = postbag__col_i64(&row, 0);

        if (action_for(d, postbag__col_text(&row, 1), arrival) != BLOCKED_WAIT)
            break;
        d->scanned = arrival;
    }
    postbag__finish(&row);
    return found < 0 ? found : count == SKIP_MAX;
}

/* Sends the inbox row `m` if it may be sent now.  Returns how many milliseconds to
 * wait before the next try. */
static int64_t send_one(struct delivery *d, const struct incoming *m)
{
    struct delivery_slot *slot = slot_at(d, d->count);
    uint32_t token = (uint32_t)(slot - d->slots);
    enum blocked_action action = action_for(d, m->frame.topic, m->arrival);
    /* A retried row is sent while nothing else is in flight.  This keeps later
     * rows from overtaking it.  And if the retried row causes a disconnect, no
     * other row gets the blame. */
    int is_alone = m->is_retry || action == BLOCKED_SEND_ALONE ||
                   m->arrival <= d->alone_upto;
    int result = m->is_expired                ? EXPIRED
                 : action == BLOCKED_DISPLACE ? DISPLACED
                 : m->frame.topic == NULL     ? POSTBAG_EINVAL
                                              : POSTBAG_OK;

    /* Do not send a probe that is too late.  The row was loaded as a probe for a
     * refused topic, but the probe's time limit has now passed. */
    if (action == BLOCKED_WAIT)
        return 0;
    if (m->wait_ms > 0)
        return m->wait_ms < POLL_MS ? m->wait_ms : POLL_MS;
    d->must_empty |= is_alone;
    if (is_alone && d->count > 0)
        return 0;
    slot->arrival = m->arrival;
    slot->topic = hash_text(HASH_START, m->frame.topic);
    slot->bytes = m->frame.payload_len;
    slot->result = IN_FLIGHT;
    if (result == POSTBAG_OK)
        result = d->transport->ops->send(d->transport, &m->frame, token);
    if (result < 0 && result != POSTBAG_EINVAL)
        return BUFFER_FULL_MS;
    if (result != POSTBAG_OK)
        slot->result = result;
    d->scanned = m->arrival;
    d->count++;
    d->bytes += slot->bytes;
    return 0;
}

/* Sends the next inbox row, or skips rows whose topic the broker refuses.  Returns
 * how many milliseconds to wait before the next call. */
static int64_t send_next(struct delivery *d)
{
    struct store *s = &d->ctx->store;
    struct incoming *m = NULL;

    if (d->count == 0 && d->blocked.count == 0)
        d->scanned = 0; /* scan from the start, to find requeued rows */
    store_lock(s);
    int has_more = d->blocked.count > 0 ? skip_blocked(d) : 0;
    int err = has_more < 0 ? has_more : POSTBAG_OK;
    if (has_more == 0)
        err = incoming_load(d->ctx, d->route, d->scanned, &m);
    if (err != POSTBAG_OK &&
        throttle_allows(&d->ctx->host, &d->failures, s->db.fault.text))
        host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->log_name,
            "cannot read the inbox: %s", s->db.fault.text);
    store_unlock(s);
    if (has_more == 1)
        return 0;
    if (err == POSTBAG_OK && m == NULL) /* the scan found no more rows */
        blocked_end_scan(&d->blocked);
    int64_t wait_ms = m != NULL ? send_one(d, m) : POLL_MS;
    postbag__free(m);
    return wait_ms;
}

/* Returns the pause between two rounds of probes.  It is normally an
 * exponential backoff with jitter.
 *
 * has_hung_up means that the broker refused a message by disconnecting.  Each
 * probe then costs a reconnect, so the pause is longer.  It starts at 16 times
 * retry_base_ms, grows eightfold with each round, and has no jitter. */
static int64_t backoff_ms(struct delivery *d, int has_hung_up)
{
    const struct postbag_port *port = d->ctx->host.port;
    uint32_t bits = UINT32_MAX;
    uint32_t rounds = d->blocked.rounds;

    store_lock(&d->ctx->store);
    const struct postbag_put_off o = d->ctx->store.options.retries;
    store_unlock(&d->ctx->store);
    if (!has_hung_up)
        (void)port->random(port->ctx, &bits, sizeof(bits));
    return postbag__backoff_ms(has_hung_up ? 3 * rounds + 5 : rounds + 1,
        o.retry_base_ms, o.retry_cap_ms, bits);
}

/*
 * Restarts the scan of the inbox when probes for refused topics are due, or when
 * the inbox has become full.
 *
 * A round of probes waits until all rows in flight have their results, because
 * those results may add to the list of refused topics.
 */
static void step_blocked(struct delivery *d)
{
    int64_t now_ms = host_ms(&d->ctx->host);
    int is_inbox_full = d->ctx->remote.is_store_full;

    if (d->blocked.count == 0) {
        d->probe_ms = 0;
        d->round_ms = now_ms;
    } else if (is_inbox_full && !d->is_inbox_full) {
        rewind_to(d, 1);
    }
    d->is_inbox_full = is_inbox_full;
    d->route->local.has_blocked_topics = d->blocked.count > 0;
    if (d->blocked.count == 0 || d->blocked.is_probing)
        return;
    if (d->probe_ms == 0)
        d->probe_ms = now_ms + backoff_ms(d, 0);
    if (now_ms < d->probe_ms)
        return;
    rewind_to(d, 1);
    if (d->count > 0)
        return;
    d->probe_ms = 0;
    d->round_ms = now_ms;
    blocked_begin_probes(&d->blocked);
}

static int may_send(struct delivery *d)
{
    if (d->count == 0)
        d->must_empty = 0;
    return !d->must_empty && d->count < DELIVERY_SLOTS &&
           d->count - count_settled(d) < d->window && d->bytes < WINDOW_BYTES;
}

int64_t delivery_step(struct delivery *d, int has_new_rows)
{
    size_t settled = count_settled(d);

    if (has_new_rows || settled > 0)
        d->next_check_ms = 0;
    if ((settled >= WINDOW || (settled > 0 && settled == d->count)) &&
        record(d) != POSTBAG_OK)
        return host_ms(&d->ctx->host) + (d->full_retries++ < FULL_RETRIES_MAX
                                                ? CHECKPOINT_WAIT_MS
                                                : STORAGE_RETRY_MS);
    step_blocked(d);
    while (host_ms(&d->ctx->host) >= d->next_check_ms && may_send(d)) {
        int64_t wait_ms = send_next(d);

        if (wait_ms > 0)
            d->next_check_ms = host_ms(&d->ctx->host) + wait_ms;
    }
    /* The loop above may have ended a round of probes.  If so, this call schedules
     * the next round. */
    step_blocked(d);
    if (d->count > 0 && count_settled(d) == d->count)
        return 0;
    if (!may_send(d))
        return INT64_MAX;
    return d->probe_ms != 0 ? lesser(d->next_check_ms, d->probe_ms)
                            : d->next_check_ms;
}

/* ---- connections ------------------------------------------------------- */

void delivery_connected(struct delivery *d, struct postbag_transport *t,
    const struct postbag_link *link)
{
    d->transport = t;
    d->window = link->receive_max > 0 && link->receive_max < WINDOW
                    ? link->receive_max
                    : WINDOW;
    d->next_check_ms = d->hang_up_until_ms = 0;
}

/* Returns 1 if the broker disconnected because it refused a message.
 *
 * A disconnect does not say which message was refused, so the unanswered rows are
 * resent one at a time.  A row can be blamed only if it was alone in flight. */
static int note_hang_up(struct delivery *d, int reason)
{
    int has_puback = host_ms(&d->ctx->host) < d->hang_up_until_ms;
    int has_reason =
        postbag__is_denial(reason) || postbag__verdict(reason) == VERDICT_DEAD;
    struct delivery_slot *last = NULL;
    size_t unanswered = 0;

    for (size_t n = 0; n < d->count; n++) {
        struct delivery_slot *slot = slot_at(d, n);

        has_puback |= slot->result == POSTBAG_EREFUSED;
        if (slot->result == POSTBAG_ELINK) {
            last = slot;
            unanswered++;
        }
    }
    if (has_puback || last == NULL)
        return has_puback;
    int was_resent = last->arrival <= d->alone_upto;
    d->alone_upto = greater(d->alone_upto, last->arrival);
    if (unanswered > 1)
        return has_reason;
    d->breaks = last->arrival == d->suspect ? d->breaks + 1 : 1;
    d->suspect = last->arrival;
    /* The row was alone in flight.  Blame it in any of these cases:
     * - Its topic is already blocked, so the row was a probe.
     * - The broker gave a reason when we resent the row.  A reason at the first
     *   send is not enough, because the cause may be an expired login.
     * - The broker gave no reason, but has disconnected BREAKS_MAX times on this
     *   row. */
    if (!blocked_has(&d->blocked, last->topic) &&
        (has_reason ? !was_resent : d->breaks < BREAKS_MAX))
        return has_reason;
    last->reason = reason;
    last->result = has_reason ? POSTBAG_EREFUSED : BREAKS_LINK;
    return 1;
}

int delivery_disconnected(struct delivery *d, int is_broken, int reason)
{
    int has_hung_up =
        is_broken && d->transport != NULL && note_hang_up(d, reason);

    d->transport = NULL;
    (void)record(d);
    if (has_hung_up) {
        d->blocked.is_probing = 0;
        d->probe_ms = d->round_ms + backoff_ms(d, 1);
    }
    return has_hung_up;
}

void delivery_probe_now(struct delivery *d)
{
    blocked_cancel_probes(&d->blocked);
    d->probe_ms = host_ms(&d->ctx->host);
}

void delivery_close(struct delivery *d)
{
    blocked_free(&d->blocked);
}
