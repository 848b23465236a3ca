/* SPDX-License-Identifier: MIT */
/*
 * See retained.h.  A record is a row of outbox_meta.  Its key has hashes of the
 * broker and the topic.  Its value is "HASH CARRIER".  The hash covers the
 * payload, and its second half also the destination.  The carrier is
 * 4 * seq + lane, or minus the arrival, or 0.
 *
 * While our own value is on its way to a broker, that broker replays an older
 * one.  It must not cross, or the two sides would swap their values.
 */
#include "forward/retained.h"

#include <stdio.h>

#include "common/hash.h"
#include "forward/frame.h"

#define PREFIX "forward-retained/"
#define WITH_PREFIX " WHERE key > ?1 AND key < ?1 || 'g'"
#define CARRIER "CAST(substr(value, 18) AS INTEGER)"
#define NO_HASH "0000000000000000"

enum { HASH_DIGITS = 16, RECORDS_MAX = 100000 };

struct key {
    char text[sizeof(PREFIX) + 2 * (size_t)HASH_DIGITS];
};

/* Without a topic: the start of the broker's keys. */
static struct key key_of(
    const struct forward_context *ctx, const struct route *r, const char *topic)
{
    uint64_t broker = hash_text(hash_text(HASH_START, ctx->store.options.dest),
        r != NULL ? r->consumer : NULL);
    struct key key;

    (void)snprintf(key.text, sizeof(key.text), PREFIX "%016llx%016llx",
        (unsigned long long)broker,
        (unsigned long long)hash_text(HASH_START, topic));
    if (topic == NULL)
        key.text[strlen(PREFIX) + HASH_DIGITS] = '\0';
    return key;
}

/* So that a value crosses again if its destination changes.  0: it has none. */
static uint64_t hash_of(
    const struct forward_context *ctx, const struct retained *v)
{
    enum side from = v->route != NULL ? LOCAL : REMOTE;
    uint64_t payload =
        hash_bytes(HASH_START, v->frame->payload, v->frame->payload_len);
    uint64_t sum = 0;

    for (const struct route *r = ctx->routes.first; r != NULL; r = r->next) {
        struct mapping to;

        if ((from == LOCAL && r != v->route) ||
            routes_map(&ctx->routes, r, from, v->topic, &to) != MATCH_CROSSES)
            continue;
        uint64_t hash = hash_text(payload, r->name);
        if (from == LOCAL)
            hash ^= ctx->store.options.remote_broker + r->retain;
        sum +=
            hash_text(hash_bytes(hash, to.prefix, strlen(to.prefix)), to.rest);
    }
    return sum != 0 ? (payload >> 32 << 32) | (uint32_t)sum : 0;
}

static int as_error(int result)
{
    return result < 0 ? result : POSTBAG_OK;
}

int retained_note(
    struct forward_context *ctx, const struct retained *v, struct carrier by)
{
    const struct key key = key_of(ctx, v->route, v->topic);
    uint64_t hash = hash_of(ctx, v);
    int is_on_its_way = v->route != NULL ? by.arrival != 0 : by.seq != 0;

    if (hash == 0 || (v->frame->payload_len == 0 && !is_on_its_way))
        return as_error(store_query(&ctx->store, NULL,
            "DELETE FROM outbox_meta WHERE key = ?1", "t", key.text));
    return as_error(store_query(&ctx->store, NULL,
        "INSERT INTO outbox_meta VALUES (?1, printf('%016x %d', ?2, ?3))"
        " ON CONFLICT DO UPDATE SET value = excluded.value",
        "tii", key.text, (int64_t)hash, LANES * by.seq + by.lane - by.arrival));
}

/* Has it expired, or was it dropped for room? */
static int is_lost(struct store *s, int64_t seq)
{
    return store_query(s, NULL,
        "SELECT 1 FROM outbox_lost WHERE dest = ?1 AND hi >= ?2 AND lo <= ?2"
        " AND reason <> 'coalesced'",
        "ti", s->options.dest, seq);
}

static int is_undelivered(
    struct store *s, int64_t carrier, const int64_t delivered[LANES])
{
    int64_t seq = carrier / LANES;

    if (seq > delivered[carrier % LANES])
        return 1;
    int found = store_query(s, NULL,
        "SELECT 1 FROM outbox_held WHERE dest = ?1 AND seq = ?2", "ti",
        s->options.dest, seq);
    return found == 0 ? is_lost(s, seq) : found;
}

/* The record of a topic, compared with a value. */
struct record {
    int is_same, has_same_payload, is_forgotten;
    int64_t carrier;
};

/* Returns 1 if there is one, 0, or an error. */
static int read_record(struct forward_context *ctx, const struct retained *v,
    uint64_t hash, struct record *out)
{
    const struct key key = key_of(ctx, v->route, v->topic);
    sqlite3_stmt *row;
    int found = store_query(&ctx->store, &row,
        "SELECT substr(value, 1, 16) = printf('%016x', ?2), " CARRIER
        ", substr(value, 1, 16) = '" NO_HASH
        "', substr(value, 1, 8) = printf('%08x', ?2 >> 32 & 0xffffffff)"
        " FROM outbox_meta WHERE key = ?1",
        "ti", key.text, (int64_t)hash);

    if (found != 1)
        return found;
    out->is_same = sqlite3_column_int(row, 0);
    out->carrier = sqlite3_column_int64(row, 1);
    out->is_forgotten = sqlite3_column_int(row, 2);
    out->has_same_payload = sqlite3_column_int(row, 3);
    (void)sqlite3_reset(row);
    return 1;
}

static int must_go_out(
    struct store *s, const struct retained *v, const struct record *r)
{
    /* A replay for an earlier connection is stale, and a new one follows. */
    if (r->carrier < 0 || (r->carrier == 0 && v->frame->dup))
        return 0;
    return r->is_same && r->carrier > 0 ? is_lost(s, r->carrier / LANES)
                                        : !r->is_same;
}

int retained_must_cross(struct forward_context *ctx, const struct retained *v,
    const int64_t delivered[LANES])
{
    struct store *s = &ctx->store;
    uint64_t hash = hash_of(ctx, v);
    struct record r = {0};

    if (hash == 0)
        return 0;
    int found = read_record(ctx, v, hash, &r);
    int is_own = v->route == NULL && frame_is_of_stream(v->frame, s->stream);

    if (found != 1)
        return found == 0 ? !is_own : found;
    if (v->route != NULL)
        return must_go_out(s, v, &r);
    if (r.is_same || (is_own && v->frame->dup))
        return 0;
    found = r.carrier > 0 ? is_undelivered(s, r.carrier, delivered) : 0;
    if (found != 0)
        return as_error(found);
    if (r.is_forgotten || r.has_same_payload)
        return RETAINED_RESTORES;
    /* Ours may also have landed after a remote value, which has no carrier. */
    return is_own && r.carrier > 0 ? RETAINED_REVERTED : 1;
}

int retained_prune(struct store *s, const char *prefix)
{
    int found = store_query(s, NULL,
        "SELECT 1 FROM outbox_meta" WITH_PREFIX " LIMIT 1 OFFSET ?2", "ti",
        prefix, (int64_t)RECORDS_MAX);

    if (found != 1)
        return found;
    int err = store_begin(s);
    if (err == POSTBAG_OK)
        err = store_query(
            s, NULL, "DELETE FROM outbox_meta" WITH_PREFIX, "t", prefix);
    return store_end(s, err);
}

int retained_read_delivered(struct forward_context *ctx, int64_t out[LANES])
{
    const struct key broker = key_of(ctx, NULL, NULL);
    struct store *s = &ctx->store;
    int found = 0;

    for (int64_t lane = 0; lane < LANES; lane++) {
        sqlite3_stmt *row;

        found = store_query(s, &row,
            "SELECT acked FROM outbox_cursor WHERE dest = ?1 AND lane = ?2",
            "ti", s->options.dest, lane);
        out[lane] = found == 1 ? sqlite3_column_int64(row, 0) : 0;
        if (found == 1)
            (void)sqlite3_reset(row);
    }
    return found < 0 ? found : retained_prune(s, broker.text);
}

/* Run `update` if `test` finds a row, so that there is no needless wait for the
 * write lock.  Returns 1 if it did. */
static int update_if(struct store *s, const char *test, const char *update,
    const struct key *broker)
{
    int found = store_query(s, NULL, test, "t", broker->text);

    if (found != 1)
        return found;
    int err = store_begin(s);
    if (err == POSTBAG_OK)
        err = store_query(s, NULL, update, "t", broker->text);
    err = store_end(s, err);
    return err == POSTBAG_OK ? 1 : err;
}

#define HAS_ARRIVED \
    WITH_PREFIX " AND " CARRIER " < 0 AND NOT EXISTS (SELECT 1 FROM inbox" \
                " WHERE arrival = -" CARRIER " AND state IN ('due', 'dead'))"

int retained_prepare_local(struct forward_context *ctx, const struct route *r)
{
    const struct key broker = key_of(ctx, r, NULL);
    int result = update_if(&ctx->store, "SELECT 1 FROM outbox_meta" HAS_ARRIVED,
        "UPDATE outbox_meta SET value = substr(value, 1, 17) || 0" HAS_ARRIVED,
        &broker);

    return result < 0 ? result : retained_prune(&ctx->store, broker.text);
}

#define IS_KNOWN WITH_PREFIX " AND substr(value, 1, 16) <> '" NO_HASH "'"

int retained_forget(struct forward_context *ctx, const struct route *r)
{
    const struct key broker = key_of(ctx, r, NULL);

    return update_if(&ctx->store, "SELECT 1 FROM outbox_meta" IS_KNOWN,
        "UPDATE outbox_meta SET value = '" NO_HASH
        "' || substr(value, 17)" IS_KNOWN,
        &broker);
}
