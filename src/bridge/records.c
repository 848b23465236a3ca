/* SPDX-License-Identifier: MIT */
#include "bridge/records.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/arena.h"
#include "base/hash.h"
#include "outbox/retain_sql.h"
#include "schema/meta_keys.h"

/* Selects the keys of outbox_meta that consist of the prefix ?1 and hex digits. */
#define WITH_PREFIX " WHERE key > ?1 AND key < ?1 || 'g'"
#define CARRIER "CAST(substr(value, 18) AS INTEGER)"
#define IS_IN_INBOX \
    "EXISTS (SELECT 1 FROM inbox WHERE arrival = -" CARRIER \
    " AND state IN ('due', 'dead'))"
/* An SQL expression that builds a key of outbox_meta.  The entry with that key
 * stores the arrival number of a topic's newest inbox row with RETAIN.  ?1 is the
 * hash of the inbox consumer, and ?2 is the hash of the topic. */
#define IN_KEY "printf('" META_RETAIN_IN "%016x%016x', ?1, ?2)"
#define AFTER_ALL_ROWS \
    RETAIN_VALUE( \
        "(SELECT ifnull(max(seq), 0) + 1 FROM outbox)", RETAIN_PRIORITY)
#define UPSERT(key, value) \
    "INSERT INTO outbox_meta VALUES (" key ", " value \
    ") ON CONFLICT DO UPDATE SET value = excluded.value"
#define HASH(text) SQL_INT((int64_t)hash_text(HASH_START, text))

enum {
    HASH_DIGITS = 16,
    TOPIC_AT = sizeof(META_FORWARD_RETAINED) - 1 + HASH_DIGITS,
    RECORDS_MAX = 100000,
    SWEEP_GROUP = 500,
    SWEEP_AFTER_US = 5000000
};

struct key {
    char text[TOPIC_AT + HASH_DIGITS + 1];
};

/* What we know of one broker's retained value on one topic.  It is stored in
 * outbox_meta as text, with these parts in order:
 * - `payload` and `way`, in 8 hex digits each;
 * - `carrier`, in decimal;
 * - `replaced`, in hex, but only if there is an earlier value. */
struct record {
    int exists;
    /* The hash of the payload.  Some records written by release 0.3.0 have 0
     * here, which means that the payload is unknown. */
    uint32_t payload;
    /* A hash of the payload together with the place that we forward it to.  If the
     * broker repeats the value and this hash is unchanged, the value has already
     * been forwarded to the right place.  0 means that the value must be forwarded
     * again. */
    uint32_t way;
    /* The row that forwards the value.  For an outbox row this is LANES * seq +
     * lane.  For an inbox row it is the negated arrival number.  It is 0 if there
     * is no row. */
    int64_t carrier;
    /* The hashes of two earlier payloads on this topic, to recognize an
     * outdated value if the broker sends it again.  replaced[0] is the last
     * payload that is known to have reached the broker.  replaced[1] is the
     * payload that was recorded just before the current one. */
    uint32_t replaced[2];
};

/* What has become of a carrier, which is the outbox or inbox row that forwards a
 * retained value.  The values 0 and 1 match the results of SQL_FIND.  So a search
 * for a waiting carrier returns UNDER_WAY if it finds one, and ARRIVED if it finds
 * none. */
enum carrier_state { ARRIVED = 0, UNDER_WAY = 1, LOST };

/* ---- one record ---- */

/* Returns the key in outbox_meta for this broker's retained value on `topic`.  If
 * `topic` is NULL, returns the prefix that all keys of this broker share. */
static struct key key_of(const struct bridge_context *ctx,
    const struct route *broker, const char *topic)
{
    uint64_t hash = hash_text(hash_text(HASH_START, ctx->store.options.dest),
        broker != NULL ? broker->consumer : NULL);
    struct key key;

    (void)snprintf(key.text, sizeof(key.text),
        META_FORWARD_RETAINED "%016llx%016llx", (unsigned long long)hash,
        (unsigned long long)hash_text(HASH_START, topic));
    if (topic == NULL)
        key.text[TOPIC_AT] = '\0';
    return key;
}

/* Returns a record which says that `broker` retains the payload of `f` on `topic`.
 * The record's field `exists` is set only if a rule forwards this topic from this
 * broker. */
static struct record record_of(const struct bridge_context *ctx,
    const struct route *broker, const char *topic,
    const struct postbag_frame *f)
{
    uint64_t payload = hash_bytes(HASH_START, f->payload, f->payload_len);
    struct record out = {.payload = (uint32_t)(payload >> 32)};

    for (const struct route *r = ctx->routes.first; r != NULL; r = r->next) {
        struct mapping to;

        if ((broker != NULL && r != broker) ||
            routes_map(&ctx->routes, r, side_of(broker), topic, &to) !=
                MATCH_CROSSES)
            continue;
        uint64_t hash = hash_text(payload, r->options.name);
        if (broker != NULL)
            hash ^= ctx->store.remote_broker + r->options.retain;
        out.way += (uint32_t)hash_text(
            hash_bytes(hash, to.prefix, strlen(to.prefix)), to.rest);
        out.exists = 1;
    }
    return out;
}

static struct record parse(const char *text)
{
    char *at;
    uint64_t hash = strtoull(text, &at, 16);
    struct record r = {
        .exists = 1, .payload = (uint32_t)(hash >> 32), .way = (uint32_t)hash};

    r.carrier = strtoll(at, &at, 10);
    for (int i = 0; i < 2; i++)
        r.replaced[i] = (uint32_t)strtoul(at, &at, 16);
    return r;
}

static int load(struct bridge_context *ctx, const struct route *broker,
    const char *topic, struct record *out)
{
    const struct key key = key_of(ctx, broker, topic);
    struct stmt row;
    int found = SQL_SELECT(&ctx->store.db, &row,
        "SELECT value FROM outbox_meta WHERE key = ?1", SQL_TEXT(key.text));

    *out =
        found == 1 ? parse(postbag__col_string(&row, 0)) : (struct record){0};
    return postbag__sql_end(&row, found);
}

static int erase(struct store *s, const char *key)
{
    return SQL_RUN(
        &s->db, "DELETE FROM outbox_meta WHERE key = ?1", SQL_TEXT(key));
}

/* Is the payload empty?  Such a message clears the retained value. */
static int is_clear(const struct record *r)
{
    return r->payload == HASH_START >> 32;
}

/* Returns 1 if the row `carrier` is addressed to `broker`, which is NULL for the
 * remote broker.  A positive `carrier` is an outbox row, which goes to the remote
 * broker.  A negative `carrier` is an inbox row, which goes to a local broker. */
static int goes_to(const struct route *broker, int64_t carrier)
{
    return broker != NULL ? carrier < 0 : carrier > 0;
}

/* Returns 1 if a retained value was first published at `broker`, and 0 if we
 * forwarded it there.  `broker` is NULL for the remote broker.
 *
 * `carrier` is the row that forwards the value.  It is positive for an outbox
 * row, so the value came from a local broker.  It is negative for an inbox row,
 * so the value came from the remote broker.  It is 0 if there is no row, and
 * the value then counts as first published at the remote broker. */
static int originates_at(const struct route *broker, int64_t carrier)
{
    return broker != NULL ? carrier > 0 : carrier <= 0;
}

/* Stores the record of a broker's retained value.
 *
 * An empty payload clears a retained value in MQTT, so for such a payload the
 * record is deleted instead.  But if we are forwarding the empty payload to
 * this broker, the record is stored.  records_sweep deletes it once that
 * message has arrived. */
static int save(struct bridge_context *ctx, struct route *broker,
    const char *topic, const struct record *r)
{
    const struct key key = key_of(ctx, broker, topic);
    struct peer *peer = peer_of(ctx, broker);

    if (!r->exists || (is_clear(r) && !goes_to(broker, r->carrier)))
        return erase(&ctx->store, key.text);
    if (is_clear(r)) {
        peer->sweep_us =
            lesser(peer->sweep_us, host_us(&ctx->host) + SWEEP_AFTER_US);
        wake_storage(ctx, broker);
    }
    return SQL_RUN(&ctx->store.db,
        UPSERT("?1", "printf('%08x%08x %d' || iif(?6, ' %08x %08x', ''), ?2, "
                     "?3, ?4, ?5, ?6)"),
        SQL_TEXT(key.text), SQL_INT(r->payload), SQL_INT(r->way),
        SQL_INT(r->carrier), SQL_INT(r->replaced[0]), SQL_INT(r->replaced[1]));
}

/* Finds out what became of `carrier`, the outbox or inbox row that forwards a
 * retained value.  Returns an enum carrier_state, or an error.  To get the state
 * at an earlier time, pass the outbox's cursors from that time in `delivered`.
 * Pass NULL to get the current state. */
static int carrier_state(
    struct store *s, int64_t carrier, const int64_t *delivered)
{
    int64_t seq = carrier / LANES;

    if (carrier <= 0)
        return SQL_FIND(&s->db,
            "SELECT 1 FROM inbox WHERE arrival = -?1"
            " AND state IN ('due', 'dead')",
            SQL_INT(carrier));
    int found = SQL_FIND(&s->db,
        "SELECT 1 FROM outbox_lost WHERE dest = ?1 AND hi >= ?2 AND lo <= ?2"
        " AND reason <> 'coalesced'",
        SQL_TEXT(s->options.dest), SQL_INT(seq));
    if (found != 0)
        return found < 0 ? found : LOST;
    if (delivered != NULL && seq > delivered[carrier % LANES])
        return UNDER_WAY;
    return SQL_FIND(&s->db,
        "SELECT 1 FROM outbox_held WHERE dest = ?1 AND seq = ?2 UNION ALL"
        " SELECT 1 FROM outbox_cursor WHERE dest = ?1 AND lane = ?3"
        " AND acked < ?2",
        SQL_TEXT(s->options.dest), SQL_INT(seq), SQL_INT(carrier % LANES));
}

/* ---- comparing ---- */

/* Loads the record of a broker's retained value into *out.  Returns an enum
 * carrier_state, or an error.
 *
 * If the record's carrier is an outbox row, the result says whether that row had
 * reached the remote broker when we last subscribed there.  If the carrier is an
 * inbox row, or there is none, the result is ARRIVED. */
static int load_with_state(struct bridge_context *ctx,
    const struct route *broker, const char *topic, struct record *out)
{
    int err = load(ctx, broker, topic, out);

    if (err != POSTBAG_OK)
        return err;
    return out->carrier > 0
               ? carrier_state(&ctx->store, out->carrier, ctx->remote.delivered)
               : ARRIVED;
}

static struct route *broker_at(const struct crossing *c, enum side side)
{
    return side == LOCAL ? c->route : NULL;
}

/* Checks whether we are forwarding a retained value to the broker that sent `c`, on
 * the same topic.  Returns 1 if we are, 0 if not, or an error.
 *
 * Normally our record of that broker's value answers this question.  This function
 * is for topics that have no such record, for example because the forwarding rule
 * is new. */
static int has_unrecorded_row(
    struct bridge_context *ctx, const struct crossing *c, int target_state)
{
    if (c->from == REMOTE)
        return target_state == UNDER_WAY;
    return SQL_FIND(&ctx->store.db,
        "SELECT 1 FROM outbox_meta m, inbox i WHERE m.key = " IN_KEY
        " AND arrival = m.value AND state = 'due' AND topic = ?3",
        HASH(c->route->consumer), HASH(c->topic[LOCAL]),
        SQL_TEXT(c->topic[LOCAL]));
}

/* Sets f->target, which says what retained value the other broker has on the
 * message's topic.  `payload` is the hash of the message's payload. */
static int compare_target(struct bridge_context *ctx, const struct crossing *c,
    uint32_t payload, struct retained_facts *f)
{
    enum side to = other_side(c->from);
    struct route *target = broker_at(c, to);
    const struct peer *peer = peer_of(ctx, target);
    struct record r;
    int state = load_with_state(ctx, target, c->topic[to], &r);

    if (state < 0)
        return state;
    if (f->value == VALUE_UNKNOWN) {
        int found = has_unrecorded_row(ctx, c, state);

        if (found < 0)
            return found;
        f->is_awaited = found;
    }
    int has_own_value = r.exists && originates_at(target, r.carrier);
    /* If the option `retain` is off, local values are forwarded without RETAIN, so
     * the two brokers may rightly retain different values.  stays_local protects
     * the local broker's own value in that case.  A replayed remote value may
     * overwrite it only if the remote value has changed. */
    int stays_local = to == LOCAL && !c->route->options.retain;
    int may_conflict = f->value == VALUE_SAME || has_own_value || stays_local;
    if (!may_conflict || !routes_take(&ctx->routes, c->route, to, c->topic[to]))
        return POSTBAG_OK;

    int is_missing_from_replay =
        r.carrier >= 0 &&
        replay_lacks(&peer->replay, hash_text(HASH_START, c->topic[to]));
    int has_missed_our_value = to == REMOTE && state == LOST;
    if (!peer->is_read)
        f->target = TARGET_UNREAD;
    else if (!r.exists || is_missing_from_replay)
        f->target = TARGET_LACKS;
    else if (r.payload == payload && !has_missed_our_value)
        f->target = TARGET_SAME;
    else if (to == LOCAL && has_own_value &&
             (stays_local || state == LOST || f->value == VALUE_SAME))
        f->target = TARGET_NEWER;
    return POSTBAG_OK;
}

/* Sets the fields of `facts` that answer two questions about the message `c`:
 * - Could it be an older retained value than the one recorded in `r`?
 * - Could it be a value of ours that the broker is sending back to us? */
static void compare_earlier(struct bridge_context *ctx,
    const struct crossing *c, const struct record *r, uint32_t payload,
    struct retained_facts *facts)
{
    struct route *broker = broker_at(c, c->from);
    const struct replay *replay = &peer_of(ctx, broker)->replay;
    /* The broker may answer our SUBSCRIBE with an old retained value, which the
     * value that we sent has since replaced.  We normally recognize such an answer
     * by its hash in r->replaced, or by its Subscription Identifier.
     *
     * If we have no hash and the broker sends no identifiers, any message could be
     * that answer, so assume that it is.  Only a message with the DUP flag is ruled
     * out, because it was first sent on an earlier connection. */
    int may_be_replaced = r->replaced[0] == 0 && !replay->has_ids &&
                          !replay->was_marked && !c->frame->dup;
    /* may_be_held is set if the outbox row that forwards the value in `r` may have
     * been held when we subscribed at the remote broker.  In that case, the remote
     * broker did not have the value yet.
     *
     * A cursor moves past held rows, so it cannot show which rows were held.  We
     * saved only the seq of the oldest held row, first_held.  So that row and every
     * newer row count as possibly held. */
    int may_be_held = broker == NULL && r->carrier > 0 &&
                      r->carrier / LANES >= ctx->remote.first_held;

    facts->is_redelivered = c->frame->dup != 0;
    facts->is_replaced = payload == r->replaced[0] ||
                         payload == r->replaced[1] || may_be_replaced;
    facts->has_overflowed = replay->has_overflowed;
    if (may_be_held && facts->value == VALUE_CHANGED &&
        (facts->is_own || facts->is_replaced))
        facts->is_awaited = 1;
    /* The rest of this function decides whether the message may be our own value
     * (may_be_ours).  One case can be ruled out first.  In a new session with a
     * local broker, we subscribe before we publish anything.  So a value that was
     * still in the inbox at that time (is_awaited) cannot be among the retained
     * values that the broker replays. */
    if (broker != NULL && facts->is_awaited && !replay->has_session)
        return;

    int sends_unmarked = broker != NULL ? !broker->options.mark_incoming
                                        : ctx->store.options.is_raw;
    /* r->replaced has only two hashes: the last value that reached the broker, and
     * the value before the current one.  If they differ, we may have sent other
     * values between them, and this message may be one of those.  For example, A
     * reached the broker, and we then forwarded B, C and the current value D.
     * r->replaced has A and C, so we would not recognize B. */
    int has_unnamed_values = facts->is_awaited && replay->has_session &&
                             r->replaced[0] != r->replaced[1];
    facts->is_replaced |= sends_unmarked && has_unnamed_values &&
                          facts->origin == ORIGIN_OLD_REPLAY;
    facts->may_be_ours = sends_unmarked && !replay->was_marked &&
                         facts->expects_ours &&
                         (facts->value == VALUE_SAME || has_unnamed_values);
}

/* Compares a retained message with the values that we have recorded for both
 * brokers, and fills in `facts`. */
static int compare(struct bridge_context *ctx, const struct crossing *c,
    struct retained_facts *facts)
{
    struct route *broker = broker_at(c, c->from);
    const struct record now =
        record_of(ctx, broker, c->topic[c->from], c->frame);
    struct record r;
    int state = load_with_state(ctx, broker, c->topic[c->from], &r);

    if (state < 0)
        return state;
    /* We record a value for the remote broker as soon as the value enters the
     * outbox.  So the record may describe a value that the broker never got.  We
     * assume this, and set is_void, if both of these are true:
     * - The outbox has dropped the value's row (LOST).
     * - The record is marked "must be forwarded again" (r.way is 0). */
    int is_void = broker == NULL && state == LOST && r.way == 0;
    /* If is_void is set, r.payload is not what the broker had.  A message with a
     * different payload then proves no change, so treat the value as unchanged. */
    int is_same = r.payload == now.payload || r.payload == 0 || is_void;
    if (r.exists)
        facts->value = is_same ? VALUE_SAME : VALUE_CHANGED;
    facts->expects_ours = r.exists && !originates_at(broker, r.carrier);
    /* is_awaited is set if we forwarded a value to this broker, and the value had
     * not arrived there when we subscribed.
     *
     * A value for a local broker is carried by an inbox row, so r.carrier starts
     * out negative.  Just before each SUBSCRIBE, records_prepare resets the
     * carriers of all delivered values to 0.  So a carrier that is still negative
     * had not been delivered by then. */
    facts->is_awaited =
        broker != NULL ? r.carrier < 0 : state != ARRIVED && !is_void;
    compare_earlier(ctx, c, &r, now.payload, facts);
    facts->has_crossed =
        state != LOST &&
        (facts->value == VALUE_SAME ? r.way == now.way : r.way != 0);
    return compare_target(ctx, c, now.payload, facts);
}

int records_decide(struct bridge_context *ctx, const struct crossing *c,
    struct retained_facts *facts)
{
    assert(facts->origin == ORIGIN_NEW || c->frame->retain);
    int err = facts->origin != ORIGIN_NEW ? compare(ctx, c, facts) : POSTBAG_OK;
    enum retained_action action = retained_decide(facts);

    if (err != POSTBAG_OK)
        return err;
    /* A newly published message is always forwarded. */
    assert(facts->origin != ORIGIN_NEW || action == RETAINED_CROSS);
    if (facts->origin == ORIGIN_UNSURE && !facts->is_own &&
        action != RETAINED_CROSS && action != RETAINED_REPEAT) {
        host_count(&ctx->host, POSTBAG_PROBLEM_forward_guesses, 1);
        if (throttle_allows(&ctx->host, &c->route->guesses, ""))
            host_log(&ctx->host, POSTBAG_LOG_WARNING, c->route->consumer,
                "dropped a retained message on %.200s: it may be an old value",
                c->frame->topic);
    }
    return (int)action;
}

/* FROM and WHERE clauses that select each record whose retained value is still
 * waiting to be sent.  ?1 is the prefix of the records' keys.  If ?3 is true, the
 * query looks for values in the inbox.  Otherwise it looks in the outbox, for
 * destination ?2. */
#define AWAITED \
    " FROM outbox_meta" WITH_PREFIX " AND iif(?3, EXISTS (SELECT 1 FROM inbox" \
    " WHERE arrival = -" CARRIER " AND state = 'due'), " CARRIER \
    " / 4 > (SELECT acked FROM outbox_cursor" \
    " WHERE dest = ?2 AND lane = " CARRIER " % 4))"

int records_are_awaited(struct bridge_context *ctx, const struct route *broker)
{
    const struct key all = key_of(ctx, broker, NULL);

    return SQL_FIND(&ctx->store.db, "SELECT 1" AWAITED, SQL_TEXT(all.text),
        SQL_TEXT(ctx->store.options.dest), SQL_INT(broker != NULL));
}

void records_rule_out_awaited(struct bridge_context *ctx, struct route *broker)
{
    const struct key all = key_of(ctx, broker, NULL);
    struct stmt row;
    int found = SQL_SELECT(&ctx->store.db, &row,
        "SELECT value, substr(key, length(?1) + 1)" AWAITED, SQL_TEXT(all.text),
        SQL_TEXT(ctx->store.options.dest), SQL_INT(broker != NULL));

    for (; found == 1; found = postbag__row(&row))
        if (parse(postbag__col_string(&row, 0)).replaced[0] == 0)
            replay_rule_out(&peer_of(ctx, broker)->replay,
                strtoull(postbag__col_string(&row, 1), NULL, 16));
    postbag__finish(&row);
}

/* ---- recording forwarded values ---- */

/* Finds out whether the row `carrier` has brought its retained value to `broker`.
 * Returns an enum carrier_state, or an error.
 *
 * A replay shows the values that the broker had at our SUBSCRIBE.  So during a
 * replay, the result is the row's state at that SUBSCRIBE.  At other times, it is
 * the row's current state. */
static int state_for_replay(
    struct bridge_context *ctx, struct route *broker, int64_t carrier)
{
    const struct replay *replay = &peer_of(ctx, broker)->replay;

    if (replay->asked_us == 0 || replay_end_us(replay) <= host_us(&ctx->host))
        return carrier_state(&ctx->store, carrier, NULL);
    /* Assume that a row for a local broker was still undelivered when we
     * subscribed. */
    return broker != NULL
               ? UNDER_WAY
               : carrier_state(&ctx->store, carrier, ctx->remote.delivered);
}

/* Records `c` as the retained value of the broker that we forward `c` to.
 * `carrier` is the outbox or inbox row that forwards it. */
static int note_sent(
    struct bridge_context *ctx, const struct crossing *c, int64_t carrier)
{
    enum side to = other_side(c->from);
    struct route *broker = broker_at(c, to);
    struct record r = record_of(ctx, broker, c->topic[to], c->frame);
    struct record old = {0};
    int err = r.exists ? load(ctx, broker, c->topic[to], &old) : POSTBAG_OK;
    int old_state = err == POSTBAG_OK && goes_to(broker, old.carrier)
                        ? state_for_replay(ctx, broker, old.carrier)
                        : ARRIVED;

    if (r.exists && !old.exists)
        replay_rule_out(
            &peer_of(ctx, broker)->replay, hash_text(HASH_START, c->topic[to]));
    if (err != POSTBAG_OK)
        return err;
    if (old_state < 0)
        return old_state;
    /* replaced[0] must be the last payload that reached the broker.  That is
     * normally the previous value, old.payload.  But if the previous value has not
     * arrived, the last one that did is still old.replaced[0]. */
    int has_older_value = old_state != ARRIVED && old.replaced[0] != 0;
    r.carrier = carrier;
    r.replaced[0] = has_older_value ? old.replaced[0] : old.payload;
    r.replaced[1] = old.payload;
    return save(ctx, broker, c->topic[to], &r);
}

/* An order record stores the seq or arrival number of a topic's newest row with
 * RETAIN.  The record is obsolete once that row and all older rows are gone.
 * OUT_ENDED tests this in SQL for the outbox, and IN_ENDED for the inbox. */
#define OUT_ENDED \
    " AND " RETAIN_SEQ " < (SELECT min(seq) FROM outbox)" \
    " AND NOT EXISTS (SELECT 1 FROM outbox_dest d CROSS JOIN outbox_held h" \
    " WHERE h.dest = d.name AND h.seq <= " RETAIN_SEQ ")"
#define IN_ENDED \
    " AND NOT EXISTS (SELECT 1 FROM inbox WHERE consumer = ?3" \
    " AND state IN ('due', 'deferred') AND arrival <= value) AND NOT EXISTS " \
    "(SELECT 1 FROM inbox WHERE consumer = ?3" \
    " AND state = 'dead' AND arrival <= value)"
/* The start of a DELETE that removes a few obsolete order records (see records.h).
 * It runs each time that an order record is written, so the obsolete ones
 * disappear gradually.
 *
 * The DELETE examines only the four keys after `key`.  Keys are hashes, so these
 * four are a random sample.  The caller appends the condition for an obsolete
 * record: OUT_ENDED or IN_ENDED. */
#define DELETE_AFTER(key, end) \
    "DELETE FROM outbox_meta WHERE key IN (SELECT key FROM outbox_meta" \
    " WHERE key > " key " AND key < " end " ORDER BY key LIMIT 4)"

/*
 * The next two functions keep an old retained value from replacing a new one.
 *
 * A topic has one order record for the outbox and one for the inbox.  Each stores
 * the position (seq or arrival number) of the topic's newest row with RETAIN.  A
 * row with a lower position is outdated.  An outdated row is sent without RETAIN if
 * it could arrive after the newer value.
 *
 * note_newest_out stores the position of a new outbox row.  The inbox may have an
 * older value of the same topic, in a row that waits for a retry.  To make that
 * inbox row count as outdated, the function also sets the inbox's order record to a
 * position after all inbox rows.
 *
 * note_newest_in does the same, with outbox and inbox swapped.
 */
static int note_newest_out(
    struct store *s, const struct crossing *c, int64_t seq)
{
    int err = SQL_RUN(&s->db, UPSERT(RETAIN_KEY, RETAIN_VALUE("?2", "?3")),
        HASH(c->topic[REMOTE]), SQL_INT(seq),
        SQL_INT(c->route->options.priority));

    if (err == POSTBAG_OK)
        err = SQL_RUN(&s->db,
            DELETE_AFTER(RETAIN_KEY, "'" META_RETAIN_OUT "g'") OUT_ENDED,
            HASH(c->topic[REMOTE]));
    if (err != POSTBAG_OK)
        return err;
    /* If delivery of this topic's inbox rows may have failed, make them lose
     * RETAIN.  To do so, raise the inbox's order record above all inbox rows.  This
     * happens in any of these cases:
     * - The row that the record names is gone, or is not `due`.
     * - An attempt to deliver that row has failed (`attempts` is not 0).
     * - The local broker is refusing some topic (?3).  This needs its own test,
     *   because such a refusal is normally not counted in `attempts`. */
    return SQL_RUN(&s->db,
        "UPDATE outbox_meta SET value ="
        " (SELECT ifnull(max(arrival), 0) + 1 FROM inbox)"
        " WHERE key = " IN_KEY " AND NOT EXISTS (SELECT 1 FROM inbox"
        " WHERE arrival = value AND state = 'due' AND attempts = 0 AND NOT ?3)",
        HASH(c->route->consumer), HASH(c->topic[LOCAL]),
        SQL_INT(c->route->local.has_blocked_topics));
}

static int note_newest_in(
    struct store *s, const struct crossing *c, int64_t arrival)
{
    const char *consumer = c->route->consumer;
    int err = SQL_RUN(&s->db, UPSERT(IN_KEY, "?3"), HASH(consumer),
        HASH(c->topic[LOCAL]), SQL_INT(arrival));

    if (err == POSTBAG_OK)
        err = SQL_RUN(&s->db,
            DELETE_AFTER(IN_KEY, "printf('" META_RETAIN_IN "%016xg', ?1)")
                IN_ENDED,
            HASH(consumer), HASH(c->topic[LOCAL]), SQL_TEXT(consumer));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(&s->db,
        "UPDATE outbox_meta SET value = " AFTER_ALL_ROWS
        " WHERE key = " RETAIN_KEY,
        HASH(c->topic[REMOTE]));
}

int records_note_stored(struct bridge_context *ctx, const struct crossing *c)
{
    struct store *s = &ctx->store;
    int64_t row = 0;

    /* The row and the records of its retained value must commit together. */
    assert(c->frame->retain && postbag__in_transaction(&s->db));
    int err =
        c->from == LOCAL
            ? SQL_GET(&s->db, "SELECT max(seq) FROM outbox", SQL_TO(&row))
            : SQL_GET(&s->db, "SELECT max(arrival) FROM inbox", SQL_TO(&row));

    if (err != POSTBAG_OK)
        return err;
    if (c->from == REMOTE) {
        err = note_sent(ctx, c, -row);
        return err == POSTBAG_OK ? note_newest_in(s, c, row) : err;
    }
    struct record r = record_of(ctx, c->route, c->topic[LOCAL], c->frame);
    r.carrier = LANES * row + c->route->options.priority;
    err = save(ctx, c->route, c->topic[LOCAL], &r);
    if (err != POSTBAG_OK || !c->route->options.retain)
        return err;
    err = note_sent(ctx, c, r.carrier);
    return err == POSTBAG_OK ? note_newest_out(s, c, row) : err;
}

int records_note_seen(struct bridge_context *ctx, struct route *broker,
    const struct postbag_frame *f, int keeps_row)
{
    struct record r = record_of(ctx, broker, f->topic, f);
    struct record old = {0};
    int err = keeps_row ? load(ctx, broker, f->topic, &old) : POSTBAG_OK;

    assert(f->retain);
    r.carrier = old.payload == r.payload ? old.carrier : 0;
    return err == POSTBAG_OK ? save(ctx, broker, f->topic, &r) : err;
}

/* The query reads the topic's order record, `m`.  Its value is the arrival number
 * of the topic's newest inbox row with RETAIN.  Rows are normally published oldest
 * first.  But in two cases, a newer row may have overtaken the row `arrival`:
 * - The row `arrival` is being retried.
 * - The newer row is gone or no longer `due`, so it has had its turn.  For example,
 *   the newer row was published while the row `arrival` was dead, and the dead row
 *   was then requeued. */
int records_is_overtaken(struct store *s, const struct route *r,
    const char *topic, int64_t arrival, int is_retry)
{
    return SQL_FIND(&s->db,
        "SELECT 1 FROM outbox_meta AS m WHERE m.key = " IN_KEY
        " AND m.value > ?3 AND (?4 OR NOT EXISTS"
        " (SELECT 1 FROM inbox WHERE arrival = m.value AND state = 'due'"
        " AND topic = ?5))",
        HASH(r->consumer), HASH(topic), SQL_INT(arrival), SQL_INT(is_retry),
        SQL_TEXT(topic));
}

/* ---- many records ---- */

enum { IN_CALLERS_TRANSACTION = 1, IN_OWN_TRANSACTION };

/* Opens a write transaction if `found` is 1 and none is open yet.  `found` is
 * the result of a search for rows to change.  Returns:
 * - `found`, if it is not 1;
 * - IN_CALLERS_TRANSACTION, if a transaction was open already;
 * - IN_OWN_TRANSACTION or an error, if this call had to open one. */
static int begin_if(struct store *s, int found)
{
    if (found != 1)
        return found;
    if (postbag__in_transaction(&s->db))
        return IN_CALLERS_TRANSACTION;
    int err = store_begin(s);
    return err == POSTBAG_OK ? IN_OWN_TRANSACTION : store_end(s, err);
}

/* Ends the transaction if begin_if opened it.  `how` is what begin_if returned.
 * Returns 1 or an error. */
static int end_change(struct store *s, int how, int err)
{
    if (how == IN_OWN_TRANSACTION)
        err = store_end(s, err);
    return err == POSTBAG_OK ? 1 : err;
}

/* Runs the UPDATE or DELETE `change` on outbox_meta, with the WHERE clause `rows`
 * and with `text` as ?1.  It takes the write lock only if a row matches.  Sets
 * `result` to 1 if a row matched, to 0 if none did, or to an error. */
#define CHANGE(result, s, change, rows, text) \
    do { \
        (result) = \
            begin_if(s, SQL_FIND(&(s)->db, "SELECT 1 FROM outbox_meta" rows, \
                            SQL_TEXT(text))); \
        if ((result) > 0) \
            (result) = end_change( \
                s, result, SQL_RUN(&(s)->db, change rows, SQL_TEXT(text))); \
    } while (0)

/* If more than RECORDS_MAX keys of outbox_meta have this prefix, deletes all of
 * them.  The harm depends on the kind of record (see records.h):
 * - Without a broker's value records, its retained values are just forwarded again.
 * - Without the order records, we cannot see that a waiting row is outdated.  That
 *   row may then replace a newer retained value. */
static int enforce_limit(struct store *s, const char *prefix)
{
    int found = SQL_FIND(&s->db,
        "SELECT 1 FROM outbox_meta" WITH_PREFIX " LIMIT 1 OFFSET ?2",
        SQL_TEXT(prefix), SQL_INT(RECORDS_MAX));

    if (found == 1)
        CHANGE(found, s, "DELETE FROM outbox_meta", WITH_PREFIX, prefix);
    return found;
}

int records_forget_crossings(
    struct bridge_context *ctx, const struct route *broker)
{
    const struct key all = key_of(ctx, broker, NULL);
    int result;

    CHANGE(result, &ctx->store,
        "UPDATE outbox_meta SET value = substr(value, 1, 8) || '00000000'"
        " || substr(value, 17)",
        WITH_PREFIX " AND substr(value, 9, 8) <> '00000000'", all.text);
    return result;
}

int records_prepare(struct bridge_context *ctx, struct route *broker)
{
    const struct key all = key_of(ctx, broker, NULL);
    struct store *s = &ctx->store;
    int found;

    if (broker != NULL) {
        /* Set `carrier` to 0 in the record of each value that the local broker has
         * already received.  A value counts as received unless its row is still in
         * the inbox with the state `due` or `dead`.  Keep the hashes after the
         * carrier, because the broker may still redeliver a replaced value. */
        CHANGE(found, s,
            "UPDATE outbox_meta SET value = substr(value, 1, 17) || 0"
            " || ltrim(substr(value, 18), '-0123456789')",
            WITH_PREFIX " AND " CARRIER " < 0 AND NOT " IS_IN_INBOX, all.text);
    } else {
        /* Remember how far the outbox has been delivered. */
        found = SQL_FIND(&s->db,
            "SELECT ifnull(min(seq), 1 << 62) FROM outbox_held"
            " WHERE dest = ?1 AND state <> 'dead'",
            SQL_TEXT(s->options.dest), SQL_TO(&ctx->remote.first_held));
        for (int lane = 0; lane < LANES && found >= 0; lane++)
            found = SQL_FIND(&s->db,
                "SELECT acked FROM outbox_cursor WHERE dest = ?1 AND lane = ?2",
                SQL_TEXT(s->options.dest), SQL_INT(lane),
                SQL_TO(&ctx->remote.delivered[lane]));
    }
    return found < 0 ? found : enforce_limit(s, all.text);
}

/* Returns 1 if the record in `row` is obsolete, because the broker has no
 * retained value on its topic any more.  Either the value was cleared, or the
 * broker did not send it after our SUBSCRIBE.  Returns 0 while a value from us
 * may still be on its way to the broker.  Also returns 0 after an error. */
static int is_obsolete(struct bridge_context *ctx, struct route *broker,
    struct stmt *row, int *has_more)
{
    const struct record r = parse(postbag__col_string(row, 0));
    int is_lacking = replay_lacks(&peer_of(ctx, broker)->replay,
        strtoull(postbag__col_string(row, 1), NULL, 16));
    int state;

    if (!goes_to(broker, r.carrier))
        return is_lacking || is_clear(&r);
    if (is_clear(&r)) {
        state = carrier_state(&ctx->store, r.carrier, NULL);
        *has_more |= state == UNDER_WAY;
    } else if (is_lacking && broker == NULL) {
        state = carrier_state(&ctx->store, r.carrier, ctx->remote.delivered);
    } else {
        return 0;
    }
    return state == ARRIVED || (state == LOST && is_lacking);
}

/* Deletes up to SWEEP_GROUP obsolete records of retained values.  Starts after the
 * key *last, and advances *last.  Returns 1 if more records follow, 0 if none do,
 * or an error. */
static int sweep_group(struct bridge_context *ctx, struct route *broker,
    struct key *last, int *has_more)
{
    const struct key first = *last;
    struct store *s = &ctx->store;
    struct key *ended = postbag__alloc(SWEEP_GROUP * sizeof(*ended));
    size_t count = 0;
    struct stmt row;

    if (ended == NULL)
        return store_no_memory(s);
    int found = SQL_SELECT(&s->db, &row,
        "SELECT value, substr(key, ?2 + 1), key FROM outbox_meta"
        " WHERE key > ?1 AND key < substr(?1, 1, ?2) || 'g' ORDER BY key",
        SQL_TEXT(first.text), SQL_INT(TOPIC_AT));
    for (; found == 1 && count < SWEEP_GROUP; found = postbag__row(&row)) {
        int len = snprintf(
            last->text, sizeof(last->text), "%s", postbag__col_string(&row, 2));

        if (len == TOPIC_AT + HASH_DIGITS &&
            is_obsolete(ctx, broker, &row, has_more))
            ended[count++] = *last;
    }
    postbag__finish(&row);
    int err = count > 0 ? store_begin(s) : POSTBAG_OK;
    for (size_t i = 0; i < count && err == POSTBAG_OK; i++)
        err = erase(s, ended[i].text);
    if (count > 0)
        err = store_end(s, err);
    postbag__free(ended);
    return err == POSTBAG_OK ? found : err;
}

int records_sweep(
    struct bridge_context *ctx, struct route *broker, int *has_more)
{
    assert(!postbag__in_transaction(&ctx->store.db));
    struct key last = key_of(ctx, broker, NULL);
    int result = enforce_limit(&ctx->store, last.text) < 0 ? 0 : 1;

    while (result == 1)
        result = sweep_group(ctx, broker, &last, has_more);
    return result;
}

#define LIST_KEY "'" META_FORWARD_BROKERS "' || ?1"

static int save_list(struct store *s, const char *list)
{
    int differs = SQL_FIND(&s->db,
        "SELECT 1 WHERE ?2 IS NOT"
        " (SELECT value FROM outbox_meta WHERE key = " LIST_KEY ")",
        SQL_TEXT(s->options.dest), SQL_TEXT(list));

    if (differs != 1)
        return differs;
    int err = store_begin(s);
    if (err == POSTBAG_OK)
        err = SQL_RUN(&s->db, UPSERT(LIST_KEY, "?2"), SQL_TEXT(s->options.dest),
            SQL_TEXT(list));
    return store_end(s, err);
}

/* Stores the list of brokers that this relay forwards for.
 * records_sweep_orphans deletes the records of brokers that are on no list.
 * Each destination has its own list, so that one relay does not delete the
 * records of another. */
static int list_brokers(struct bridge_context *ctx)
{
    struct store *s = &ctx->store;
    struct arena list = {0};
    ptrdiff_t at = postbag__arena_add(&list, "", 0);
    const struct key remote = key_of(ctx, NULL, NULL);

    if (routes_count(&ctx->routes, NULL, REMOTE, RULE_ANY, NULL) > 0)
        postbag__arena_append(
            &list, remote.text + strlen(META_FORWARD_RETAINED), HASH_DIGITS);
    for (const struct route *r = ctx->routes.first; r != NULL; r = r->next) {
        const struct key local = key_of(ctx, r, NULL);

        postbag__arena_append(
            &list, local.text + strlen(META_FORWARD_RETAINED), HASH_DIGITS);
    }
    int err = list.err != POSTBAG_OK
                  ? store_no_memory(s)
                  : save_list(s, postbag__arena_at(&list, at));
    postbag__arena_free(&list);
    return err;
}

int records_sweep_orphans(struct bridge_context *ctx)
{
    struct store *s = &ctx->store;

    assert(!postbag__in_transaction(&s->db));
    /* Each relay stores a list of its brokers, and the code below deletes the
     * records of brokers that are on no list.  But the relay of another destination
     * may not have stored its list yet, and would then lose its records.
     *
     * So the deletion runs only in these cases:
     * - Our relay forwards now, or has stored a list before.  It may then have
     *   records of its own to clean up.
     * - Ours is the only destination, so no other relay can lose records. */
    int may_sweep =
        ctx->routes.first != NULL
            ? 1
            : SQL_FIND(&s->db,
                  "SELECT 1 WHERE (SELECT count(*) FROM outbox_dest) = 1 OR"
                  " EXISTS (SELECT 1 FROM outbox_meta WHERE key = " LIST_KEY
                  ")",
                  SQL_TEXT(s->options.dest));

    if (may_sweep != 1)
        return may_sweep;
    int result = list_brokers(ctx);
    /* Delete the records of retained values for brokers that no destination lists
     * any more. */
    if (result >= 0)
        CHANGE(result, s, "DELETE FROM outbox_meta",
            WITH_PREFIX
            " AND NOT instr((SELECT ifnull(group_concat(m.value), '')"
            " FROM outbox_dest d, outbox_meta m"
            " WHERE m.key = '" META_FORWARD_BROKERS "' || d.name),"
            " substr(key, 18, 16))"
            " AND NOT " IS_IN_INBOX,
            META_FORWARD_RETAINED);
    /* An order record stores the position of a topic's newest row with RETAIN, so
     * that older rows can be recognized.  Delete the record once that row and all
     * older rows are gone.  Do this first for the outbox, then for the inbox. */
    if (result >= 0)
        CHANGE(result, s, "DELETE FROM outbox_meta", WITH_PREFIX OUT_ENDED,
            META_RETAIN_OUT);
    if (result >= 0)
        CHANGE(result, s, "DELETE FROM outbox_meta",
            WITH_PREFIX
            " AND value < (SELECT ifnull(min(+arrival), 1e18) FROM inbox"
            " WHERE consumer GLOB 'forward/*' AND state <> 'done')",
            META_RETAIN_IN);
    if (result >= 0)
        result = enforce_limit(s, META_RETAIN_OUT);
    return result < 0 ? result : enforce_limit(s, META_RETAIN_IN);
}

int records_exist(struct db *db)
{
    return SQL_FIND(db,
        "SELECT 1 FROM outbox_meta" WITH_PREFIX " OR key GLOB"
        " '" META_RETAIN_OUT "*' OR key GLOB '" META_RETAIN_IN "*'",
        SQL_TEXT(META_FORWARD_RETAINED));
}
