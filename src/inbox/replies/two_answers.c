/* SPDX-License-Identifier: MIT */
/* See two_answers.h. */
#include "inbox/replies/two_answers.h"

#include "base/topicfilter.h"
#include "base/utf8.h"
#include "db/db.h"

/* These bound the cost while many commands wait.  The mistake recurs with each such
 * command, so it does not matter if a search misses one. */
enum { PAUSE_US = 1000 * 1000, NEWEST_ROWS = 256 };

/* A command that died without an attempt was not answered by its consumer.  Nor was one
 * whose failure is not reported, as the parameter `is_reported` says. */
#define IS_ANSWERED(row, is_reported) \
    "(" row ".state = 'done' AND " row ".reply NOT NULL OR " row \
    ".state = 'dead' AND " is_reported " AND " row ".attempts > 0 AND " row \
    ".response_topic NOT NULL)"

/* The copies of one command follow each other in the order of the consumers.  Their
 * ids differ if those have different settings of `identity`.  The unary plus keeps
 * SQLite from reading all rows of a consumer.  A failure beside a consumer with an
 * outside effect is withheld (failure.h). */
static int warn_of_pair(
    struct two_answers *t, const struct consumer *a, const struct consumer *b)
{
    char topic[80];
    struct stmt s;
    int found = SQL_SELECT(t->db, &s,
        "SELECT a.topic FROM inbox a CROSS JOIN inbox b"
        " ON b.arrival BETWEEN max(a.arrival + 1, ?3) AND a.arrival + ?4"
        " WHERE a.arrival >="
        "  max(?3, (SELECT max(arrival) FROM inbox) - ?6) - ?4"
        " AND +a.consumer = ?1 AND +b.consumer = ?2 AND +b.topic = a.topic"
        " AND +b.received_ms = a.received_ms"
        " AND " IS_ANSWERED("a", "?5") " AND " IS_ANSWERED("b", "?7"),
        SQL_TEXT(a->name), SQL_TEXT(b->name), SQL_INT(t->from),
        SQL_INT((int64_t)t->consumers->count - 1),
        SQL_INT(t->reply_dead && b->slow == NULL), SQL_INT(NEWEST_ROWS),
        SQL_INT(t->reply_dead && a->slow == NULL));

    if (found == 1) {
        postbag__printable(topic, sizeof(topic), postbag__col_string(&s, 0));
        postbag__log(t->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "consumers %s and %s both answered a command on %s: narrow a "
            "filter,"
            " or let one finish it without a reply",
            a->name, b->name, topic);
    }
    postbag__finish(&s);
    return found == 1;
}

/* Returns the oldest arrival that is unfinished or yet to come, or 0 after an
 * error. */
static int64_t find_unfinished(struct two_answers *t)
{
    int64_t arrival = 0;
    int err = SQL_GET(t->db,
        "SELECT ifnull((SELECT arrival FROM inbox WHERE arrival >= max(?1, n - "
        "?2)"
        " AND +state IN ('due', 'deferred') ORDER BY arrival LIMIT 1), n + 1)"
        " FROM (SELECT ifnull(max(arrival), 0) n FROM inbox)",
        SQL_INT(t->from), SQL_INT(NEWEST_ROWS), SQL_TO(&arrival));

    return err == POSTBAG_OK ? arrival : 0;
}

void postbag__two_answers_step(
    struct two_answers *t, int64_t now_us, int did_change)
{
    const struct consumer *list = t->consumers->list;
    int64_t unfinished = 0;
    unsigned pairs = 0;

    t->has_changed |= did_change;
    if (!t->has_changed || now_us < t->next_us)
        return;
    t->has_changed = 0;
    for (size_t b = 1; b < t->consumers->count; b++) {
        for (size_t a = 0; a < b; a++) {
            if (!postbag__filters_overlap(
                    postbag__filter_topics(list[a].filter),
                    postbag__filter_topics(list[b].filter)))
                continue;
            if (pairs == 0)
                unfinished = find_unfinished(t);
            uint64_t bit = UINT64_C(1) << pairs++ % 64;
            if (t->from != 0 && (t->warned & bit) == 0 &&
                warn_of_pair(t, &list[a], &list[b]))
                t->warned |= bit;
        }
    }
    t->from = unfinished;
    t->next_us = pairs == 0 ? INT64_MAX : now_us + PAUSE_US;
}

int64_t postbag__two_answers_deadline(const struct two_answers *t)
{
    return t->has_changed ? t->next_us : INT64_MAX;
}
