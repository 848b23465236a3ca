/* SPDX-License-Identifier: MIT */
/* Stores the messages of one connection in groups, and then acknowledges them. */
#include "bridge/intake.h"

#include "bridge/frame.h"

enum {
    /* To save flash writes, we wait for more messages and store them as a group.
     * The wait ends at the earlier of two times:
     * - GROUP_US after we began to store the previous group.
     * - GAP_US after the latest message arrived.
     *
     * So the first message after a long quiet time is stored at once. */
    GROUP_US = 15000,
    GAP_US = 3000,
    /* After a large group, both waits are longer.  If that group had n
     * messages, n * GROUP_US_EACH replaces GROUP_US, and n * GAP_US_EACH
     * replaces GAP_US.  The LONGEST_* values are the upper limits.
     *
     * GAP_US_EACH is small, because a broker that has stopped sending may be
     * waiting for our PUBACKs.  We send those only after the group is stored. */
    GROUP_US_EACH = 2000,
    GAP_US_EACH = 250,
    LONGEST_GROUP_US = 100000,
    LONGEST_GAP_US = 15000,
    GROUP_MAX = 256,
    /* When the queued messages reach this size, the transport's callback stores
     * them itself.  It reads nothing meanwhile, so TCP slows the broker down. */
    QUEUE_BYTES = 256 * 1024,
    PUBACK_RETRY_US = 10000
};

int intake_init(struct intake *in, const struct intake_setup *setup)
{
    *in = (struct intake){.setup = *setup, .group_max = GROUP_MAX};
    return lock_open(&in->queue_lock, setup->ctx->host.port);
}

void intake_destroy(struct intake *in)
{
    postbag__free(in->refused);
    lock_close(&in->queue_lock);
}

/* ---- equal messages ---- */

enum { LOOP_RATE = 15, LOOP_SECONDS = 3, SECOND_MS = 1000, FORGET_MS = 2000 };

/* Counts one arrival of the message with this hash.  A loop is suspected if the
 * message has arrived at least LOOP_RATE times a second for LOOP_SECONDS.
 * While that lasts, this returns 1 once a second. */
static int loop_watch_note(struct loop_watch *w, uint64_t hash, int64_t now_ms)
{
    struct loop_slot *s = &w->slots[(hash ^ hash >> 32) % LOOP_SLOTS];
    int64_t age_ms = now_ms - s->since_ms;

    /* Leave the slot alone if it belongs to a different message that keeps
     * arriving.  That message may be in a loop, and resetting its count would hide
     * the loop. */
    if (s->hash != hash && (s->count > 1 || s->seconds > 0) &&
        age_ms < FORGET_MS)
        return 0;
    if (s->hash != hash || age_ms >= FORGET_MS) {
        *s = (struct loop_slot){.hash = hash, .since_ms = now_ms, .count = 1};
        return 0;
    }
    s->count++;
    if (age_ms < SECOND_MS)
        return 0;
    s->seconds = s->count >= LOOP_RATE ? s->seconds + 1 : 0;
    s->since_ms = now_ms;
    s->count = 0;
    return s->seconds >= LOOP_SECONDS;
}

/* Returns 1 if this message is a copy of the previous one.  A broker may send one
 * copy for each subscription that matches.  `filter` identifies the subscription
 * that delivered this message; 0 means unknown. */
static int copy_watch_note(struct copy_watch *w, uint64_t hash, unsigned filter)
{
    int is_copy =
        filter != 0 && w->hash == hash && w->count > 0 && w->count < COPIES_MAX;

    for (unsigned i = 0; i < w->count; i++)
        is_copy &= w->filters[i] != filter;
    if (!is_copy)
        *w = (struct copy_watch){.hash = hash};
    if (filter != 0)
        w->filters[w->count++] = filter;
    return is_copy;
}

/* ---- reports ----------------------------------------------------------- */

static int is_lost(const struct arrival *a)
{
    return a->result < 0 && (a->qos == 0 || error_is_permanent(a->result));
}

static void log_drop(const struct intake *in, struct throttle *t,
    const struct arrival *a, const char *cause)
{
    if (throttle_allows(&in->setup.ctx->host, t, cause))
        host_log(&in->setup.ctx->host, POSTBAG_LOG_WARNING, in->setup.log_name,
            "dropped a message on %.200s: %s", a->frame.topic, cause);
}

static void report_stored(struct intake *in, const struct arrival *a)
{
    struct host *host = &in->setup.ctx->host;

    in->has_stored = 1;
    if (a->result == STORED_AGAIN) {
        host_count(host, POSTBAG_PROBLEM_forward_duplicates, 1);
        if (throttle_allows(host, &in->duplicates, ""))
            host_log(host, POSTBAG_LOG_NOTICE, in->setup.log_name,
                "a lost PUBACK caused a duplicate on %.200s", a->frame.topic);
    }
    if (!loop_watch_note(&in->loops, a->hash, a->at_us / 1000))
        return;
    host_count(host, POSTBAG_PROBLEM_forward_repeats, 1);
    if (throttle_allows(host, &in->repeats, ""))
        host_log(host, POSTBAG_LOG_WARNING, in->setup.log_name,
            "the same message has come on %.200s over %d times a second for %d "
            "s: is there a loop through another bridge or a program?",
            a->frame.topic, LOOP_RATE, LOOP_SECONDS);
}

static void report(struct intake *in, const struct arrival *group)
{
    struct host *host = &in->setup.ctx->host;
    int stored = 0;

    for (const struct arrival *a = group; a != NULL; a = a->next) {
        if (a->result == STORED_NEW || a->result == STORED_AGAIN) {
            stored++;
            report_stored(in, a);
        } else if (a->result == DROPPED_OWN_OUTPUT) {
            host_count(host, POSTBAG_PROBLEM_forward_loops, 1);
            log_drop(in, &in->own_output, a,
                "it came from this relay and would loop");
        } else if (a->result == DROPPED_UNMATCHED) {
            host_count(host, POSTBAG_PROBLEM_unsolicited, 1);
            log_drop(in, &in->drops, a, "no rule matches it");
        } else if (is_lost(a)) {
            host_count(host, POSTBAG_PROBLEM_forward_lost, 1);
        }
    }
    host_count(host,
        in->setup.broker != NULL ? POSTBAG_PROBLEM_forwarded
                                 : POSTBAG_PROBLEM_forwarded_in,
        stored);
}

/* ---- storing a group of messages ---- */

static struct arrival *take_group(struct intake *in)
{
    struct arrival **end;

    lock_take(&in->queue_lock);
    struct arrival *group = in->first;
    end = &group;
    for (size_t n = 0; n < in->group_max && *end != NULL; n++) {
        in->group_size = n + 1;
        in->count--;
        in->bytes -= (*end)->bytes;
        end = &(*end)->next;
    }
    in->first = *end;
    *end = NULL;
    lock_give(&in->queue_lock);
    return group;
}

static void note_failure(struct intake *in, struct arrival *a, int err)
{
    const struct postbag_fault *fault = &in->setup.ctx->store.db.fault;

    a->result = err;
    if (is_lost(a)) {
        log_drop(in, &in->drops, a, fault->text);
    } else if (!in->is_refusing) {
        in->refusal = *fault;
        in->is_refusing = 1;
    }
}

/* Stores one message, and sets a->result to the outcome.  Returns an error only if
 * the failure has ended the transaction. */
static int store_one(struct intake *in, struct arrival *a)
{
    if (a->qos > 0 && in->is_refusing) {
        a->result = POSTBAG_ESTATE;
        return POSTBAG_OK;
    }
    if (!a->needs_storage) {
        a->result = STORED_NOTHING;
        return POSTBAG_OK;
    }
    a->may_repeat = in->may_repeat && a->frame.dup;
    a->result = in->setup.sink(in->setup.sink_arg, a);
    if (a->result == STORED_NEW)
        in->may_repeat = 0;
    if (a->result >= 0)
        return POSTBAG_OK;
    if (!postbag__in_transaction(&in->setup.ctx->store.db))
        return error_is_permanent(a->result) ? POSTBAG_EIO : a->result;
    note_failure(in, a, a->result);
    return POSTBAG_OK;
}

/* Sends the deferred PUBACKs for a group of messages, and frees the group.  The
 * first message that could not be stored is kept in in->refused, to test later
 * whether it fits. */
static void acknowledge(struct intake *in, struct arrival *group)
{
    size_t count = 0;

    while (group != NULL) {
        struct arrival *a = group;
        int is_refused = a->result < 0 && !is_lost(a);

        group = a->next;
        count += a->qos == 1 && !is_refused;
        if (is_refused && in->refused == NULL)
            in->refused = a;
        else
            postbag__free(a);
    }
    if (in->defers_pubacks)
        in->has_unsent_pubacks =
            in->transport->ops->acknowledge(in->transport, count) != POSTBAG_OK;
    if (in->is_refusing || in->has_unsent_pubacks)
        wake_storage(in->setup.ctx, in->setup.broker);
}

/* Stores the messages from `first` up to, but not including, `end` in one
 * transaction. */
static int store_together(
    struct intake *in, struct arrival *first, const struct arrival *end)
{
    struct store *store = &in->setup.ctx->store;
    int may_repeat = in->may_repeat;
    int writes = 0;

    for (const struct arrival *a = first; a != end; a = a->next)
        writes |= a->needs_storage;
    int err = writes ? store_begin(store) : POSTBAG_OK;
    for (struct arrival *a = first; a != end && err == POSTBAG_OK; a = a->next)
        err = store_one(in, a);
    if (writes)
        err = store_end(store, err);
    if (err != POSTBAG_OK)
        in->may_repeat = may_repeat;
    return err;
}

/* Adjusts in->group_max after a commit whose result was `err`.  Returns 1 if the
 * commit should be retried.
 *
 * Only ENOSPC is retried.  On a small disk, that error often just means that the
 * WAL is full, and giving up would cost a reconnect.  Before the retry, this
 * function halves the group size and waits for the engine to checkpoint the
 * WAL. */
static int may_retry(struct intake *in, int err, size_t count)
{
    if (err == POSTBAG_OK) {
        in->full_retries = 0;
        in->group_max += in->group_max < GROUP_MAX;
    } else if (err != POSTBAG_EBUSY) {
        in->group_max = (count + 1) / 2;
    }
    if (err != POSTBAG_ENOSPC || in->full_retries == FULL_RETRIES_MAX)
        return 0;
    in->full_retries++;
    const struct postbag_port *port = in->setup.ctx->host.port;
    (void)port->wait(port->ctx, in->setup.ctx->store.nap,
        host_us(&in->setup.ctx->host) + CHECKPOINT_WAIT_MS * INT64_C(1000));
    return 1;
}

/* Stores up to in->group_max messages from the start of the list.  Returns the
 * messages that remain to be stored. */
static struct arrival *store_part(struct intake *in, struct arrival *group)
{
    struct arrival *last = group;
    size_t count = 1;

    for (; count < in->group_max && last->next != NULL; count++)
        last = last->next;
    struct arrival *rest = last->next;
    int err = store_together(in, group, rest);
    if (may_retry(in, err, count))
        return group;
    last->next = NULL;
    for (struct arrival *a = group; a != NULL && err != POSTBAG_OK; a = a->next)
        if (a->needs_storage || a->qos > 0)
            note_failure(in, a, error_is_permanent(err) ? POSTBAG_EIO : err);
    report(in, group);
    acknowledge(in, group);
    return rest;
}

/* Stores the next group of queued messages.  Returns 0 if the queue was empty. */
static int store_next(struct intake *in)
{
    struct store *store = &in->setup.ctx->store;

    store_lock(store);
    struct arrival *group = take_group(in);
    int has_group = group != NULL;
    if (has_group)
        in->group_us = host_us(&in->setup.ctx->host);
    for (struct arrival *a = group; a != NULL; a = a->next)
        a->needs_storage = in->setup.screen(in->setup.sink_arg, a);
    while (group != NULL)
        group = store_part(in, group);
    store_unlock(store);
    return has_group;
}

static void store_all(struct intake *in)
{
    while (store_next(in))
        continue;
}

/* ---- the transport's thread -------------------------------------------- */

static struct arrival *arrival_new(
    struct intake *in, const struct postbag_frame *f, unsigned qos)
{
    size_t bytes = sizeof(struct arrival) + postbag__frame_bytes(f);
    struct arrival *a = postbag__alloc(bytes);

    if (a == NULL)
        return NULL;
    *a = (struct arrival){.hash = frame_hash(f), .bytes = bytes, .qos = qos};
    (void)postbag__frame_copy(&a->frame, a + 1, f);
    unsigned is_replay;
    unsigned filter =
        in->transport->ops->arrived_filter(in->transport, &is_replay);
    a->hints = in->transport->ops->replay_hints(in->transport, 1);
    a->may_be_copy =
        copy_watch_note(&in->copies, a->hash, is_replay ? 0 : filter) != 0;
    return a;
}

/* Adds the message to the queue.  Returns 1 if the caller must store the queued
 * messages at once. */
static int enqueue(struct intake *in, struct arrival *a)
{
    int can_wait = in->defers_pubacks && a->qos < 2;

    lock_take(&in->queue_lock);
    if (in->is_closing && can_wait && a->qos == 1) {
        /* We are disconnecting and will not acknowledge the message, so the broker
         * will send it again. */
        postbag__free(a);
    } else {
        *(in->first == NULL ? &in->first : &in->last->next) = a;
        in->last = a;
        in->count++;
        in->bytes += a->bytes;
        a->at_us = host_us(&in->setup.ctx->host);
    }
    can_wait &= in->bytes < QUEUE_BYTES;
    if (can_wait && (in->count == 1 || in->count == GROUP_MAX))
        wake_storage(in->setup.ctx, in->setup.broker);
    lock_give(&in->queue_lock);
    return !can_wait;
}

static void fail_without_memory(struct intake *in, unsigned qos)
{
    struct store *store = &in->setup.ctx->store;
    struct arrival a = {.frame.topic = "an unknown topic", .qos = qos};

    store_lock(store);
    note_failure(in, &a, store_no_memory(store));
    report(in, &a);
    store_unlock(store);
    wake_storage(in->setup.ctx, in->setup.broker);
}

int intake_accept(struct intake *in, const struct postbag_frame *f)
{
    struct postbag_transport *t = in->transport;
    unsigned qos = t->ops->arrived_qos(t);

    if (qos == 0 || !in->is_refusing) {
        struct arrival *a = arrival_new(in, f, qos);

        if (a == NULL)
            fail_without_memory(in, qos);
        else if (enqueue(in, a))
            store_all(in);
    }
    if (qos == 0 || !in->is_refusing || (qos == 1 && in->defers_pubacks))
        return POSTBAG_OK;
    return qos == 1 && in->setup.stays_connected && t->ops->withhold_puback(t)
               ? POSTBAG_OK
               : POSTBAG_ESTATE;
}

/* ---- the thread that connects and steps the intake ---- */

void intake_begin(struct intake *in, struct postbag_transport *t, int may_defer)
{
    int defers = t->ops->defer_pubacks(t, may_defer != 0);

    store_lock(&in->setup.ctx->store);
    lock_take(&in->queue_lock);
    postbag__free(in->refused);
    in->refused = NULL;
    in->transport = t;
    in->defers_pubacks = defers;
    in->is_refusing = in->has_stored = in->is_closing = 0;
    in->may_repeat = 1;
    in->copies = (struct copy_watch){0};
    lock_give(&in->queue_lock);
    store_unlock(&in->setup.ctx->store);
}

static int64_t clamp(int64_t value, int64_t least, int64_t most)
{
    return value < least ? least : value > most ? most : value;
}

/* Returns the time at which to stop waiting for more messages, and to store the
 * queued ones.  The caller holds store_lock and in->queue_lock. */
static int64_t group_end_us(const struct intake *in)
{
    int64_t size = (int64_t)in->group_size;
    int64_t end_us =
        in->group_us + clamp(size * GROUP_US_EACH, GROUP_US, LONGEST_GROUP_US);
    int64_t gap_end_us =
        in->last->at_us + clamp(size * GAP_US_EACH, GAP_US, LONGEST_GAP_US);

    return lesser(gap_end_us, end_us);
}

static int64_t due_us(struct intake *in)
{
    int64_t at_us = INT64_MAX;

    store_lock(&in->setup.ctx->store);
    if (in->has_unsent_pubacks)
        in->has_unsent_pubacks =
            in->transport->ops->acknowledge(in->transport, 0) != POSTBAG_OK;
    if (in->has_unsent_pubacks)
        at_us = host_us(&in->setup.ctx->host) + PUBACK_RETRY_US;
    lock_take(&in->queue_lock);
    if (in->count >= in->group_max)
        at_us = 0;
    else if (in->count > 0)
        at_us = group_end_us(in);
    lock_give(&in->queue_lock);
    store_unlock(&in->setup.ctx->store);
    return at_us;
}

int64_t intake_step(struct intake *in)
{
    int64_t at_us = due_us(in);

    return at_us <= host_us(&in->setup.ctx->host) && store_next(in) ? due_us(in)
                                                                    : at_us;
}

void intake_drain(struct intake *in)
{
    lock_take(&in->queue_lock);
    in->is_closing = 1;
    size_t count = in->count;
    lock_give(&in->queue_lock);
    /* Loop at most once per message that is queued now.  QoS 0 messages may keep
     * arriving, so the queue might never become empty. */
    while (count-- > 0 && store_next(in))
        continue;
    /* Another thread may be storing messages.  It holds this lock until it has
     * acknowledged them, so taking the lock waits for those PUBACKs. */
    store_lock(&in->setup.ctx->store);
    store_unlock(&in->setup.ctx->store);
}

void intake_end(struct intake *in)
{
    store_all(in);
    store_lock(&in->setup.ctx->store);
    in->has_unsent_pubacks = 0;
    store_unlock(&in->setup.ctx->store);
}

int64_t intake_stored_until_us(struct intake *in)
{
    lock_take(&in->queue_lock);
    int64_t at_us =
        in->first != NULL ? in->first->at_us : host_us(&in->setup.ctx->host);
    lock_give(&in->queue_lock);
    return at_us;
}

struct postbag_fault intake_refusal(struct intake *in)
{
    store_lock(&in->setup.ctx->store);
    struct postbag_fault refusal = in->refusal;
    store_unlock(&in->setup.ctx->store);
    return refusal;
}

/* Tests whether there is room for in->refused, the message that could not be stored
 * earlier.  It stores the message and rolls back, so the usual limits and the
 * option `overflow` apply.  But a trial in the outbox omits the payload (see
 * outgoing.c), so the real message may still not fit. */
int intake_has_room(struct intake *in)
{
    struct store *store = &in->setup.ctx->store;
    int result = STORED_NOTHING;

    store_lock(store);
    if (in->refused != NULL) {
        in->refused->is_trial = 1;
        in->refused->may_repeat = 0;
        result = store_begin(store);
        if (result == POSTBAG_OK)
            result = in->setup.sink(in->setup.sink_arg, in->refused);
        if (result < 0)
            in->refusal = store->db.fault;
        (void)store_end(store, POSTBAG_EAGAIN);
    }
    store_unlock(store);
    return result >= 0 || error_is_permanent(result);
}
