/* SPDX-License-Identifier: MIT */
/*
 * A lane's mark stands beside its cursor and counts for one row; a held row
 * has its own.  So a mark needs no deleting: it is settled with its row.
 */
#include "sender/trial_store.h"

#include "db/db.h"

/* ---- at the start ---- */

static int load_lanes(
    struct trial_store *s, const struct lane *lanes, struct trial *t)
{
    struct stmt read;
    int err = SQL_SELECT(s->db, &read,
        "SELECT lane, tried, deaths FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(s->dest));

    for (; err == 1; err = postbag__row(&read)) {
        int64_t i = postbag__col_i64(&read, 0);
        int64_t tried = postbag__col_i64(&read, 1);
        int deaths = (int)postbag__col_i64(&read, 2);

        if (i < 0 || i >= TRIAL_HELD || lanes[i].begun <= lanes[i].acked)
            continue;
        if (tried <= lanes[i].acked)
            tried = deaths = 0; /* settled since */
        postbag__trial_open(t, (int)i, lanes[i].begun, tried, deaths);
    }
    postbag__finish(&read);
    return err;
}

int postbag__trial_store_load(
    struct trial_store *s, const struct lane lanes[TRIAL_HELD], struct trial *t)
{
    int64_t newest = 0;
    int64_t deaths = 0;
    int err = load_lanes(s, lanes, t);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_FIND(s->db,
        "SELECT (SELECT ifnull(max(seq), 0) FROM outbox_held"
        "  WHERE dest = ?1), (SELECT ifnull(max(deaths), 0)"
        "  FROM outbox_held WHERE dest = ?1 AND state = 'retry'"
        "  AND deaths > 0 AND deaths < ?2)",
        SQL_TEXT(s->dest), SQL_INT(TRIAL_SUSPECT), SQL_TO(&newest),
        SQL_TO(&deaths));
    if (err == 1)
        postbag__trial_open(t, TRIAL_HELD, newest, 0, (int)deaths);
    return err < 0 ? err : POSTBAG_OK;
}

int postbag__trial_store_deaths(struct trial_store *s, int64_t seq)
{
    int64_t deaths = 0;
    int found = SQL_FIND(s->db,
        "SELECT deaths FROM outbox_held WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(s->dest), SQL_INT(seq), SQL_TO(&deaths));

    return found == 1 ? (int)deaths : found;
}

/* ---- writing ---- */

static int mark_lane(
    struct trial_store *s, int lane, const struct trial_mark *m)
{
    return SQL_RUN(s->db,
        "UPDATE outbox_cursor SET tried = ?3, deaths = ?4"
        " WHERE dest = ?1 AND lane = ?2",
        SQL_TEXT(s->dest), SQL_INT(lane), SQL_INT(m->seq), SQL_INT(m->deaths));
}

static int mark_held(
    struct trial_store *s, const struct trial_mark *m, const struct due *later)
{
    /* with the fifth in flight nothing is known yet */
    int is_suspect = postbag__trial_is_suspect(m->deaths - m->is_flying);

    return SQL_RUN(s->db,
        "UPDATE outbox_held SET deaths = ?3, due_boot = ifnull(?4, due_boot),"
        " due_ms = ifnull(?5, due_ms), error = ifnull(?6, error)"
        " WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(s->dest), SQL_INT(m->seq), SQL_INT(m->deaths),
        SQL_BLOB_IF(is_suspect, later->boot, 16),
        SQL_INT_IF(is_suspect, later->ms),
        SQL_TEXT(is_suspect ? HELD_CRASH_SUSPECT : NULL));
}

int postbag__trial_store_save(
    struct trial_store *s, const struct trial *t, const struct due *later)
{
    int err = POSTBAG_OK;

    for (int i = 0; i < TRIAL_MARKS && err == POSTBAG_OK; i++) {
        const struct trial_mark *m = &t->marks[i];

        if (!m->is_owed)
            continue;
        err = i == TRIAL_HELD ? mark_held(s, m, later) : mark_lane(s, i, m);
    }
    return err;
}

int postbag__trial_store_end(
    struct trial_store *s, const struct lane lanes[TRIAL_HELD])
{
    int err = POSTBAG_OK;

    for (int i = 0; i < TRIAL_HELD && err == POSTBAG_OK; i++)
        err = SQL_RUN(s->db,
            "UPDATE outbox_cursor SET sent_hi = max(acked, ?3), tried = 0,"
            " deaths = 0 WHERE dest = ?1 AND lane = ?2",
            SQL_TEXT(s->dest), SQL_INT(i), SQL_INT(lanes[i].begun));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(s->db,
        "UPDATE outbox_held SET deaths = 0"
        " WHERE dest = ?1 AND deaths > 0 AND deaths < ?2",
        SQL_TEXT(s->dest), SQL_INT(TRIAL_SUSPECT));
}
