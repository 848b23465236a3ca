/* SPDX-License-Identifier: MIT */
/* Detects commits of other connections; see watch.h.  Runs on the engine's
 * thread. */
#include "db/watch.h"

#include <string.h>

#include "base/lesser.h"
#include "db/wal.h"
#include "postbag/port.h"

enum { FIRST_STEP_US = 200, LAST_STEP_US = 100 * 1000 };
enum { SEARCH_US = 2 * DB_STALL_MS * 1000 };

void postbag__watch_init(struct watch *w, struct db *db, uint32_t poll_ms)
{
    memset(w, 0, sizeof(*w));
    w->poll_us = (int64_t)poll_ms * 1000;
    w->version = -1;
    w->db = db;
}

/* Schedules the next poll of PRAGMA data_version.  After a write to the -wal file,
 * polls are frequent until the commit becomes visible, but at most until
 * w->until_us.  Set `moved` once the commit is visible, to end the frequent
 * polls. */
static void plan(struct watch *w, int64_t now_us, int moved)
{
    if (moved)
        w->until_us = 0;
    if (now_us < w->until_us) {
        w->next_us = now_us + w->step_us;
        w->step_us = lesser(2 * w->step_us, LAST_STEP_US);
        return;
    }
    w->next_us = now_us + w->poll_us;
}

int postbag__watch_step(
    struct watch *w, int64_t now_us, unsigned reasons, int *changed_out)
{
    int64_t version;
    int err;

    *changed_out = 0;
    if (reasons & POSTBAG_FILE_CHANGED) {
        w->until_us = now_us + SEARCH_US;
        w->step_us = FIRST_STEP_US;
    } else if (!(reasons & POSTBAG_WOKEN) && now_us < w->next_us) {
        return POSTBAG_OK;
    }
    /* Stop the frequent polls if no commit is under way.  Check that before
     * reading data_version.  In the other order, a commit that finished between
     * the two steps would go unnoticed until the next slow poll. */
    if (now_us < w->until_us && postbag__wal_ends_with_commit(w->db))
        w->until_us = 0;
    err = SQL_GET_ROW(w->db, &w->version_pragma, "PRAGMA data_version");
    if (err != POSTBAG_OK)
        return err;
    version = postbag__col_i64(&w->version_pragma, 0);
    *changed_out = version != w->version;
    w->version = version;
    /* A new data_version normally ends the frequent polls.  But keep polling if the
     * port has just reported a write to the -wal file.  That write may belong to a
     * further commit, which is not visible yet. */
    plan(w, now_us, *changed_out && !(reasons & POSTBAG_FILE_CHANGED));
    return POSTBAG_OK;
}

void postbag__watch_let_go(struct watch *w)
{
    postbag__finish(&w->version_pragma);
}

void postbag__watch_forget(struct watch *w, int64_t at_us)
{
    w->version = -1;
    w->next_us = at_us;
}

int64_t postbag__watch_deadline(const struct watch *w)
{
    return w->next_us;
}
