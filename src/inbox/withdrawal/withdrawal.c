/* SPDX-License-Identifier: MIT */
/* See withdrawal.h.  Each step of the proof returns WITHDRAWAL_DONE if it holds, and
 * otherwise the verdict or an error. */
#include "inbox/withdrawal/withdrawal.h"

#include <string.h>

#include "base/topicfilter.h"
#include "inbox/actions/actions.h"
#include "inbox/consumer_store.h"
#include "inbox/identity/identity.h"
#include "inbox/inbox_errors.h"
#include "inbox/withdrawal/position.h"

/* This bounds the time for which a request holds the write lock. */
enum { MOST_ARRIVALS = 10000 };

#define GIVEN(name) "json_extract(?1, '$." name "')"
/* The column `error` would prove nothing, since a handler can set it.  Release 0.11.0
 * has stored such a row for each consumer too. */
#define IS_WITHDRAWN "(content_hash IS zeroblob(32))"
#define IS_OTHER_DEST "m.key <> '" META_CONSUMERS "' || ?3"

/* The moment that a position names. */
struct since {
    int64_t epoch, arrival;
};

/* Turns the result of a query that must find a row into that of a step. */
static int require(int found, enum withdrawal_verdict otherwise)
{
    return found < 0 ? found : found ? WITHDRAWAL_DONE : (int)otherwise;
}

static int check_absent(struct db *db, const struct withdrawal *w)
{
    /* clang-format off */
    return require(SQL_FIND(db,
        POSTBAG__INBOX_CONSUMERS
        " SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM c CROSS JOIN main.inbox"
        "  ON consumer = name AND source = ?2 AND id = " GIVEN("id")
        "  AND NOT " IS_WITHDRAWN ")",
        SQL_TEXT(w->json), SQL_TEXT(w->source)), WITHDRAWAL_STORED);
    /* clang-format on */
}

/* Refines the verdict WITHDRAWAL_STORED. */
static int check_running(struct db *db, const struct withdrawal *w)
{
    int64_t arrival = 0;
    /* clang-format off */
    int found = SQL_FIND(db,
        "SELECT arrival FROM main.inbox WHERE consumer = '" ACTION_CONSUMER "'"
        " AND source = ?2 AND id = " GIVEN("id"),
        SQL_TEXT(w->json), SQL_TEXT(w->source), SQL_TO(&arrival));
    /* clang-format on */

    if (found == 1)
        found = postbag__action_is_running(db, arrival);
    return found < 0 ? found : found ? WITHDRAWAL_RUNNING : WITHDRAWAL_STORED;
}

static int check_position(
    struct db *db, const struct withdrawal *w, struct since *out)
{
    if (!postbag__has_column(db, "inbox_run", "epoch"))
        return WITHDRAWAL_CHANGED;
    /* clang-format off */
    return require(SQL_FIND(db,
        "SELECT epoch, CAST(substr(" GIVEN("mark") ", ?3 + 1) AS INTEGER)"
        " FROM main.inbox_run WHERE dest = ?2 AND schema_version = " POSITION_SCHEMA
        " AND substr(" GIVEN("mark") ", 1, ?3) = " POSITION_STREAM " || " POSITION_RUN,
        SQL_TEXT(w->json), SQL_TEXT(w->dest), SQL_INT(POSITION_ARRIVAL_OFFSET),
        SQL_TO(&out->epoch), SQL_TO(&out->arrival)), WITHDRAWAL_CHANGED);
    /* clang-format on */
}

static int check_whole(
    struct db *db, const struct withdrawal *w, const struct since *since)
{
    /* clang-format off */
    return require(SQL_FIND(db,
        "SELECT 1 WHERE " POSITION_ARRIVAL " - ?3 BETWEEN 0 AND ?4"
        " AND " POSITION_ARRIVAL " - ?3 = (SELECT count(*) FROM main.inbox"
        "  WHERE arrival > ?3 AND arrival <= ?3 + ?4)"
        " AND NOT EXISTS (SELECT 1 FROM main.inbox_run"
        "  WHERE dest = ?1 AND epoch > ?2 AND arrival < ?3)",
        SQL_TEXT(w->dest), SQL_INT(since->epoch), SQL_INT(since->arrival),
        SQL_INT(MOST_ARRIVALS)), WITHDRAWAL_PRUNED);
    /* clang-format on */
}

/* Tests that each consumer that could have taken the command keeps its id.  *runs_out
 * is the number of runs that had such a consumer. */
static int check_consumers(struct db *db, const struct withdrawal *w,
    const struct since *since, int64_t *runs_out)
{
    struct stmt s;
    int64_t epoch = 0;
    int verdict = WITHDRAWAL_DONE;
    /* clang-format off */
    int found = SQL_SELECT(db, &s,
        "SELECT filter, " GIVEN("topic") ", keeps_ids, epoch"
        " FROM main.inbox_run WHERE dest = ?2 AND epoch >= ?3 ORDER BY epoch",
        SQL_TEXT(w->json), SQL_TEXT(w->dest), SQL_INT(since->epoch));
    /* clang-format on */

    for (; found == 1 && verdict == WITHDRAWAL_DONE; found = postbag__row(&s)) {
        if (!postbag__filter_matches(
                postbag__col_string(&s, 0), postbag__col_string(&s, 1)))
            continue;
        *runs_out += postbag__col_i64(&s, 3) != epoch;
        epoch = postbag__col_i64(&s, 3);
        if (!postbag__col_i64(&s, 2))
            verdict = WITHDRAWAL_UNCERTAIN;
    }
    postbag__finish(&s);
    return found < 0 ? found : verdict;
}

/* `runs` is the number of runs that had a consumer for the topic. */
static int check_ids(struct db *db, const struct withdrawal *w,
    const struct since *since, int64_t runs)
{
    /* clang-format off */
    return require(SQL_FIND(db,
        "SELECT 1 FROM main.outbox_dest d WHERE name = ?3"
        " AND ?6 = (SELECT count(DISTINCT epoch) FROM main.inbox_run"
        "  WHERE dest = ?3 AND epoch >= ?4)"
        " AND NOT EXISTS (SELECT 1 FROM main.inbox WHERE arrival > ?5"
        "  AND topic = " GIVEN("topic") " AND NOT " IS_WITHDRAWN
        "  AND (source <> ?2 OR ?6 <> d.epoch - ?4 + 1))",
        SQL_TEXT(w->json), SQL_TEXT(w->source), SQL_TEXT(w->dest),
        SQL_INT(since->epoch), SQL_INT(since->arrival), SQL_INT(runs)),
        WITHDRAWAL_UNCERTAIN);
    /* clang-format on */
}

/* The relay of another destination stores its commands in the same inbox, under rules
 * that no run of ours records.  A destination's entry in outbox_meta appears with its
 * first consumer, and is never deleted. */
static int check_other_relays(
    struct db *db, const struct withdrawal *w, const struct since *since)
{
    /* clang-format off */
    return require(SQL_FIND(db,
        "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM main.outbox_meta m"
        "  WHERE m.key > '" META_CONSUMERS "' AND m.key < '" META_CONSUMERS_END "'"
        "  AND " IS_OTHER_DEST ")"
        " OR NOT EXISTS (SELECT 1 FROM main.inbox WHERE arrival > ?4"
        "  AND consumer <> '" REQUEST_CONSUMER "' AND (topic = " GIVEN("topic")
        "  OR source = ?2 AND consumer IN"
        "   (SELECT j.key" CONSUMER_KINDS " AND " IS_OTHER_DEST ")))",
        SQL_TEXT(w->json), SQL_TEXT(w->source), SQL_TEXT(w->dest),
        SQL_INT(since->arrival)), WITHDRAWAL_UNCERTAIN);
    /* clang-format on */
}

/* Adds the row that the receiver looks for.  The row is done, so it raises no warning
 * and cannot be requeued. */
static int add_row(struct db *db, const struct withdrawal *w)
{
    /* clang-format off */
    return SQL_RUN(db,
        "INSERT INTO main.inbox(consumer, source, id, topic, state, error,"
        " content_hash, received_ms, processed_ms, boot, mono_ms, result, reply)"
        " VALUES ('" REQUEST_CONSUMER "', ?2, " GIVEN("id") ", " GIVEN("topic") ","
        " 'done', '" INBOX_WITHDRAWN "', zeroblob(32), ?3, ?3, ?4, ?5, '',"
        " json_object('headers', '{\"status\":\"expired\"}'))"
        " ON CONFLICT DO NOTHING",
        SQL_TEXT(w->json), SQL_TEXT(w->source), SQL_INT(w->now.wall_ms),
        SQL_BLOB(w->now.boot, sizeof(w->now.boot)), SQL_INT(w->now.mono_ms));
    /* clang-format on */
}

int postbag__withdraw(struct db *db, const struct withdrawal *w)
{
    struct since since = {0};
    int64_t runs = 0;
    int verdict = postbag__begin(db, DB_FULL);

    _Static_assert(WITHDRAWAL_DONE == 0, "OK must mean that a step holds");
    if (verdict != POSTBAG_OK)
        return verdict;
    verdict = check_absent(db, w);
    if (verdict == WITHDRAWAL_STORED)
        verdict = check_running(db, w);
    if (verdict == WITHDRAWAL_DONE)
        verdict = check_position(db, w, &since);
    if (verdict == WITHDRAWAL_DONE)
        verdict = check_whole(db, w, &since);
    if (verdict == WITHDRAWAL_DONE)
        verdict = check_consumers(db, w, &since, &runs);
    if (verdict == WITHDRAWAL_DONE)
        verdict = check_ids(db, w, &since, runs);
    if (verdict == WITHDRAWAL_DONE)
        verdict = check_other_relays(db, w, &since);
    if (verdict == WITHDRAWAL_DONE)
        return postbag__db_end(db, add_row(db, w));
    postbag__rollback(db);
    return verdict;
}

int postbag__withdrawal_find(
    struct db *db, const struct postbag_frame *f, struct inbox_arrival *a)
{
    const char *id = postbag__frame_property(f, "id");

    a->source = postbag__frame_property(f, "source");
    if (id == NULL || a->source == NULL)
        return 0;
    a->consumer = REQUEST_CONSUMER;
    a->id = id;
    a->id_len = strlen(id);
    a->id_is_text = 1;
    return SQL_FIND(db,
        "SELECT 1 FROM main.inbox WHERE consumer = ?1 AND source = ?2"
        " AND id = ?3 AND " IS_WITHDRAWN,
        POSTBAG__INBOX_NAME(a));
}
