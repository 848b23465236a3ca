/* SPDX-License-Identifier: MIT */
/* See ending.h. */
#include "ending.h"

#include <string.h>

#include "fixture.h"
#include "postbag/admin.h"

enum { LONG_ENOUGH_MS = 60000 };

static void relay_all(struct torture *t)
{
    int err;

    fixture_transports(t, 0);
    t->config.receipt_topic = POSTBAG_NO_RECEIPTS;
    fixture_engine(t);
    err = fixture_run_ms(t, LONG_ENOUGH_MS);
    EXPECT(t, err == POSTBAG_OK, "at the end, a step: %s (%s)",
        postbag_error_name(err), t->log);
    err = CALL(t, postbag_stop, t->p, 1000);
    EXPECT(
        t, err == POSTBAG_OK, "at the end, stop: %s", postbag_error_name(err));
    postbag_close(t->p);
    t->p = NULL;
}

static int note(
    void *ctx, const char *check, const char *dest, const char *text)
{
    torture_fail(
        ctx, "verify finds: %s %s: %s", check, dest == NULL ? "" : dest, text);
    return 0;
}

static void look(struct torture *t)
{
    const struct postbag_verify v = {
        .struct_size = sizeof(v), .ctx = t, .finding = note};
    struct postbag_status s = {.struct_size = sizeof(s)};
    int err;

    fixture_admin(t);
    err = CALL(t, postbag_admin_verify, t->a, &v);
    EXPECT(t, err == POSTBAG_OK, "verify: %s", postbag_error_name(err));
    err = CALL(t, postbag_admin_status, t->a, NULL, &s);
    EXPECT(t, err == POSTBAG_OK, "status: %s", postbag_error_name(err));
    EXPECT(t, s.pending == 0 && s.held == 0,
        "at the end %lld messages wait and %lld are held", (long long)s.pending,
        (long long)s.held);
    EXPECT(t, s.ledger_gap == 0, "the ledger has a gap of %lld",
        (long long)s.ledger_gap);
    postbag_admin_close(t->a);
    t->a = NULL;
}

static const struct delivery *find(const struct torture *t, long long seq)
{
    for (size_t i = 0; i < t->sent_count; i++)
        if (t->sent[i].seq == seq)
            return &t->sent[i];
    return NULL;
}

/* Returns 1 for a message that was already delivered or dead in the prefilled
 * database (TESTDB_POPULATED) from which the trial started. */
static int was_settled_before(const struct torture *t, long long seq)
{
    return t->base == TESTDB_POPULATED && seq <= TESTDB_SETTLED &&
           seq != TESTDB_HELD;
}

/*
 * Checks that each message that counts as delivered was really sent.
 *
 * The query skips rows that may have expired or been coalesced while they waited
 * for a resend. Such a row keeps the state 'published' from its earlier delivery,
 * although the resend never happened.
 */
static void compare_rows(struct torture *t)
{
    sqlite3_stmt *s = NULL;

    if (sqlite3_prepare_v2(fixture_check_db(t),
            "SELECT o.seq, lower(hex(o.id)) FROM outbox o JOIN outbox_status s"
            " ON s.seq = o.seq AND s.dest = 'main'"
            " WHERE s.state = 'published' AND NOT EXISTS (SELECT 1"
            "  FROM outbox_lost WHERE NOT exact AND o.seq BETWEEN lo AND hi"
            "  AND reason IN (iif(o.ttl_ms NOT NULL, 'ttl', ''),"
            "   iif(o.coalesce NOT NULL, 'coalesced', '')))",
            -1, &s, NULL) != SQLITE_OK)
        torture_fail(t, "rows: %s", sqlite3_errmsg(t->check_db));
    while (s != NULL && sqlite3_step(s) == SQLITE_ROW) {
        long long seq = sqlite3_column_int64(s, 0);
        const struct delivery *d = find(t, seq);

        if (was_settled_before(t, seq))
            continue;
        EXPECT(t, d != NULL,
            "message %lld counts as delivered, but was never sent", seq);
    }
    (void)sqlite3_finalize(s);
}

/*
 * Checks three rules on the list of sends:
 * - Every send of a message has the same id.
 * - The messages of a key are first sent in seq order.
 * - A message is repeated only if its first send was during the scenario
 *   (is_in_act). So the relay that runs after the scenario must not repeat its own
 *   sends.
 */
static void compare_order(struct torture *t)
{
    for (size_t i = 0; i < t->sent_count; i++) {
        const struct delivery *d = &t->sent[i];
        const struct delivery *first = find(t, d->seq);

        if (first == NULL)
            continue; /* not reached: find returns at least d itself */
        EXPECT(t, strcmp(first->id, d->id) == 0,
            "message %lld was sent with two ids", d->seq);
        EXPECT(t, first == d || first->is_in_act,
            "the final relay sent message %lld twice", d->seq);
        for (size_t j = 0; j < i && first == d && d->key[0] != '\0'; j++)
            EXPECT(t,
                strcmp(t->sent[j].key, d->key) != 0 || t->sent[j].seq < d->seq,
                "message %lld of key %s was sent before %lld", t->sent[j].seq,
                d->key, d->seq);
    }
}

void final_check(struct torture *t)
{
    t->in_final_check = 1;
    relay_all(t);
    look(t);
    if ((t->scenario->flags & SCENARIO_NO_IDS) == 0) {
        compare_rows(t);
        compare_order(t);
    }
    fixture_close_check_db(t);
}
