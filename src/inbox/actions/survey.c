/* SPDX-License-Identifier: MIT */
/* Finds out which claimed commands are running.  A killed program leaves the same rows as
 * a busy one, so the lock decides. */
#include "base/lesser.h"
#include "base/utf8.h"
#include "db/db.h"
#include "db/file_lock.h"
#include "inbox/actions/actions.h"
#include "inbox/statements.h"
#include "outbox/row.h"

#define WITH_RUN \
    " FROM main.inbox i LEFT JOIN main.inbox_action a" \
    " ON a.arrival = i.arrival AND a.mono_ms NOT NULL AND attempts > 0" \
    " WHERE " INBOX_IS_CLAIMED

int postbag__actions_survey(
    struct db *db, const struct moment *now, struct action_survey *out)
{
    struct stmt s;
    int is_alive = -1; /* not yet known */

    *out = (struct action_survey){.waiting_ms = -1};
    if (!has_action_table(db))
        return POSTBAG_OK;
    int found = SQL_SELECT(db, &s,
        "SELECT a.name, a.mono_ms, received_ms, i.boot, i.mono_ms" WITH_RUN);
    for (; found == 1; found = postbag__row(&s)) {
        int has_begun = !postbag__col_is_null(&s, 0);

        if (has_begun && is_alive < 0)
            is_alive = postbag__file_lock_is_held(db, ACTION_LOCK_SUFFIX);
        if (!has_begun || !is_alive) {
            out->waiting_ms =
                greater(out->waiting_ms, postbag__row_age_ms(&s, 2, now));
            continue;
        }
        int64_t run_ms = greater(now->mono_ms - postbag__col_i64(&s, 1), 0);
        out->running++;
        if (run_ms >= out->longest_ms) {
            out->longest_ms = run_ms;
            postbag__printable(
                out->longest, sizeof(out->longest), postbag__col_string(&s, 0));
        }
    }
    return postbag__sql_end(&s, found);
}

int postbag__action_has_row(struct db *db, int64_t arrival)
{
    if (!has_action_table(db))
        return 0;
    return SQL_FIND(db,
        "SELECT 1 FROM main.inbox i WHERE arrival = ?1"
        " AND " ACTION_HAS_ROW("i"),
        SQL_INT(arrival));
}

int postbag__action_is_running(struct db *db, int64_t arrival)
{
    int found =
        !has_action_table(db)
            ? 0
            : SQL_FIND(db,
                  "SELECT 1" WITH_RUN " AND i.arrival = ?1 AND a.name NOT NULL",
                  SQL_INT(arrival));

    return found == 1 ? postbag__file_lock_is_held(db, ACTION_LOCK_SUFFIX)
                      : found;
}
