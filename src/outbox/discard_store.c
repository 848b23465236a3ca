/* SPDX-License-Identifier: MIT */
/* Stores an operator's requests to discard the messages of a refused topic.  In
 * every statement, ?1 is the destination. */
#include "outbox/discard_store.h"

#include "outbox/discarded_store.h"
#include "outbox/held_state.h"
#include "schema/ddl.h"
#include "schema/fragments.h"

#define REQUESTS \
    " FROM outbox_discard r WHERE r.dest = ?1 AND stream = " CURRENT_STREAM
/* SQL condition: a discard request covers the held row h. */
#define IS_REQUESTED \
    "EXISTS (SELECT 1" REQUESTS " AND r.topic = h.topic AND upto >= h.seq)"
/* Selects the topics that the broker seems to refuse.  Only topic ?2 and its
 * subtopics are examined.  A topic is selected if it has a held row that is not
 * dead, and one of these is true:
 * - The row is a suspect.
 * - The broker refused the row, and the row has not been requeued since.
 *
 * A requeued row keeps its error text, so that text is not enough to go by.  The
 * query also uses the fact that a requeued row has no attempts and no due time. */
#define REFUSED_TOPICS \
    "SELECT DISTINCT topic FROM outbox_held WHERE dest = ?1" \
    " AND state <> 'dead' AND " TOPIC_IS_WITHIN( \
        "?2") " AND (error GLOB '" HELD_SUSPECT \
              "*' OR error GLOB '" HELD_REFUSED "*'" \
              "  AND (attempts > 0 OR due_boot IS NOT NULL))"

/* ---- for the tool ---- */

int postbag__discard_count(const struct dest *d, struct discard_plan *plan)
{
    return SQL_GET(d->db,
        "WITH refused AS (" REFUSED_TOPICS ") SELECT " POSTBAG__LAST_SEQ ","
        " (SELECT count(*) FROM outbox_held"
        "  WHERE dest = ?1 AND topic IN refused)"
        " + (SELECT count(*) FROM outbox o CROSS JOIN outbox_cursor c"
        "  WHERE o.seq > (SELECT min(acked) FROM outbox_cursor WHERE dest = ?1)"
        "  AND o.topic IN refused AND ifnull(o.dest, ?1) = ?1"
        "  AND c.dest = ?1 AND c.lane = o.priority AND o.seq > c.acked"
        "  AND NOT EXISTS (SELECT 1 FROM outbox_held h"
        "   WHERE h.dest = ?1 AND h.seq = o.seq))",
        SQL_TEXT(d->name), SQL_TEXT(plan->parent), SQL_TO(&plan->upto),
        SQL_TO(&plan->rows));
}

int postbag__discard_request(
    const struct dest *d, const struct discard_plan *plan)
{
    int err = postbag__schema_add_discards(d->db);

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(d->db,
        "REPLACE INTO outbox_discard(dest, topic, upto, stream)"
        " SELECT ?1, topic, ?3, " CURRENT_STREAM " FROM (" REFUSED_TOPICS ")",
        SQL_TEXT(d->name), SQL_TEXT(plan->parent), SQL_INT(plan->upto));
}

int postbag__discard_is_requested(const struct dest *d, int64_t seq)
{
    if (!postbag__has_discards(d->db))
        return 0;
    return SQL_FIND(d->db,
        "SELECT 1 FROM outbox_held h WHERE dest = ?1 AND seq = ?2"
        " AND " IS_REQUESTED,
        SQL_TEXT(d->name), SQL_INT(seq));
}

int postbag__discard_forget(const struct dest *d)
{
    if (!postbag__has_discards(d->db))
        return POSTBAG_OK;
    return SQL_RUN(
        d->db, "DELETE FROM outbox_discard WHERE dest = ?1", SQL_TEXT(d->name));
}

/* ---- for the relay ---- */

int postbag__discard_load(const struct dest *d, struct discard_summary *out)
{
    *out = (struct discard_summary){0};
    if (!postbag__has_discards(d->db))
        return POSTBAG_OK;
    return SQL_GET(d->db, "SELECT max(upto), sum(upto)" REQUESTS,
        SQL_TEXT(d->name), SQL_TO(&out->upto), SQL_TO(&out->sum));
}

int postbag__discard_covers(const struct dest *d, int64_t seq)
{
    return SQL_FIND(d->db,
        "SELECT 1" REQUESTS " AND upto >= ?2 AND r.topic ="
        " (SELECT iif(replay, NULL, topic) FROM outbox_held"
        "  WHERE dest = ?1 AND seq = ?2"
        "  UNION ALL SELECT topic FROM outbox WHERE seq = ?2)",
        SQL_TEXT(d->name), SQL_INT(seq));
}

int postbag__discard_next_held(
    const struct dest *d, int64_t upto, int64_t *seq, int64_t *lane)
{
    return SQL_FIND(d->db,
        "SELECT seq, lane FROM outbox_held h CROSS JOIN outbox_cursor c"
        " WHERE h.dest = ?1 AND seq > ?2 AND seq <= ?3 AND " IS_REQUESTED
        " AND NOT replay AND c.dest = ?1 AND lane = priority AND seq <= acked"
        " ORDER BY seq",
        SQL_TEXT(d->name), SQL_INT(*seq), SQL_INT(upto), SQL_TO(seq),
        SQL_TO(lane));
}

/* Returns 1 if every lane's cursor has passed all of that lane's rows up to the seq
 * `upto`.  Comparing the cursors with `upto` would not work.  A lane without rows
 * does not save its cursor, so that cursor could stay below `upto` for ever.
 * Instead, the query looks for rows between each cursor and `upto`.
 *
 * SQLite needs the literal "priority > 0" in order to use the partial index of
 * urgent rows. */
int postbag__discard_is_passed(const struct dest *d, int64_t upto)
{
    return SQL_FIND(d->db,
        "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM outbox_cursor c"
        " WHERE c.dest = ?1 AND iif(lane = 0,"
        "  EXISTS (SELECT 1 FROM outbox WHERE priority = 0"
        "   AND seq > acked AND seq <= ?2),"
        "  EXISTS (SELECT 1 FROM outbox WHERE priority = lane AND priority > 0"
        "   AND seq > acked AND seq <= ?2)))",
        SQL_TEXT(d->name), SQL_INT(upto));
}

int postbag__discard_finish(
    const struct dest *d, const struct discard_summary *known)
{
    return SQL_RUN(d->db,
        "DELETE FROM outbox_discard WHERE dest = ?1"
        " AND ?2 = (SELECT sum(upto)" REQUESTS ")",
        SQL_TEXT(d->name), SQL_INT(known->sum));
}
