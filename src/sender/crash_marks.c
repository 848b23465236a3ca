/* SPDX-License-Identifier: MIT */
#include "sender/crash_marks.h"

#include "outbox/held_state.h"

void postbag__marks_begin(struct crash_marks *m, uint32_t window)
{
    m->is_for_held = m->marks[MARK_HELD].crashes >= CRASHES_ISOLATE;
    for (int i = 0; i < MARKS; i++)
        if (m->marks[i].crashes >= CRASHES_ISOLATE)
            m->left = window;
    m->syncs_cursor = m->did_isolate = postbag__marks_isolate(m);
}

/* Returns 1 if rows must be sent one at a time because of crashes.  The loop checks
 * only the crash marks of the lanes, and skips the mark for held rows (MARK_HELD).
 * Each held row has its own crash count, which decides whether that row is sent
 * alone. */
int postbag__marks_isolate(const struct crash_marks *m)
{
    for (int i = 0; i < MARK_HELD; i++)
        if (m->marks[i].crashes - m->marks[i].is_flying >= CRASHES_ISOLATE)
            return 1;
    return m->left > 0;
}

int postbag__marks_crashes(const struct crash_marks *m, int which, int64_t seq)
{
    const struct crash_mark *mark = &m->marks[which];

    return mark->seq == seq ? mark->crashes - mark->is_flying : 0;
}

/* ---- events ---- */

void postbag__marks_note_send(
    struct crash_marks *m, int which, int64_t seq, int crashes, int counts)
{
    struct crash_mark *mark = &m->marks[which];
    int is_first = mark->is_open && !mark->is_flying && seq <= mark->upto;

    if (mark->is_flying && mark->seq == seq)
        return;
    if (crashes < CRASHES_ISOLATE && postbag__marks_isolate(m))
        crashes = CRASHES_ISOLATE;
    if (crashes < CRASHES_ISOLATE && !is_first)
        return;
    mark->seq = seq;
    mark->crashes = crashes + counts;
    mark->is_flying = counts;
    mark->is_unsaved = 1;
}

static void uncount(struct crash_mark *mark)
{
    if (!mark->is_flying)
        return;
    mark->crashes--;
    mark->is_flying = 0;
    mark->is_unsaved = 1;
}

/* Clears the crash mark in RAM only.  The stored mark may stay, because it is
 * ignored once its row is settled. */
static void forget(struct crash_mark *mark)
{
    *mark = (struct crash_mark){.upto = mark->upto, .is_open = mark->is_open};
}

void postbag__marks_note_alone(struct crash_marks *m, int which, int64_t seq)
{
    for (int i = 0; i < MARKS; i++)
        if (i != which || m->marks[i].seq != seq)
            uncount(&m->marks[i]);
}

void postbag__marks_note_unsent(struct crash_marks *m, int which, int64_t seq)
{
    if (m->marks[which].seq == seq)
        uncount(&m->marks[which]);
}

void postbag__marks_note_answer(struct crash_marks *m, int which, int64_t seq)
{
    m->marks[which].is_open = 0;
    if (m->marks[which].seq == seq)
        forget(&m->marks[which]);
    if (m->left > 0)
        m->left--;
}

void postbag__marks_note_disconnect(struct crash_marks *m)
{
    for (int i = 0; i < MARKS; i++)
        uncount(&m->marks[i]);
}

void postbag__marks_note_cursor(struct crash_marks *m, int lane, int64_t acked)
{
    struct crash_mark *mark = &m->marks[lane];
    int goes_on = m->is_for_held;

    if (acked >= mark->seq)
        forget(mark);
    if (acked >= mark->upto)
        mark->upto = 0;
    for (int i = 0; i < MARK_HELD; i++)
        goes_on |= m->marks[i].upto != 0;
    if (!goes_on)
        m->left = 0;
}

int postbag__marks_are_unsaved(const struct crash_marks *m)
{
    for (int i = 0; i < MARKS; i++)
        if (m->marks[i].is_unsaved)
            return 1;
    return 0;
}

void postbag__marks_note_saved(struct crash_marks *m)
{
    for (int i = 0; i < MARKS; i++)
        m->marks[i].is_unsaved = 0;
    m->syncs_cursor = m->syncs_cursor && postbag__marks_isolate(m);
}

/* ---- the database ---- */

int postbag__marks_load(struct crash_marks *m, const struct dest *d,
    const struct lane lanes[POSTBAG__LANES])
{
    int64_t seq = 0;
    int64_t crashes = 0;
    int err;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        if (lanes[i].begun <= lanes[i].acked)
            continue;
        err = SQL_GET(d->db,
            "SELECT tried * (tried > ?3), deaths * (tried > ?3)"
            " FROM outbox_cursor WHERE dest = ?1 AND lane = ?2",
            SQL_TEXT(d->name), SQL_INT(i), SQL_INT(lanes[i].acked),
            SQL_TO(&seq), SQL_TO(&crashes));
        if (err != POSTBAG_OK)
            return err;
        m->marks[i] = (struct crash_mark){.upto = lanes[i].begun,
            .seq = seq,
            .crashes = (int)crashes,
            .is_open = 1};
    }
    err = SQL_GET(d->db,
        "SELECT (SELECT max(seq) FROM outbox_held WHERE dest = ?1),"
        " (SELECT max(deaths) FROM outbox_held WHERE dest = ?1"
        "  AND state = 'retry' AND deaths > 0 AND deaths < ?2)",
        SQL_TEXT(d->name), SQL_INT(CRASHES_SUSPECT), SQL_TO(&seq),
        SQL_TO(&crashes));
    if (err == POSTBAG_OK)
        m->marks[MARK_HELD] = (struct crash_mark){
            .upto = seq, .crashes = (int)crashes, .is_open = 1};
    return err;
}

static int write_held(const struct crash_mark *mark, const struct dest *d,
    const struct due *retry)
{
    int is_suspect = mark->crashes - mark->is_flying >= CRASHES_SUSPECT;

    return SQL_RUN(d->db,
        "UPDATE outbox_held SET deaths = ?3, due_boot = ifnull(?4, due_boot),"
        " due_ms = ifnull(?5, due_ms), error = ifnull(?6, error)"
        " WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(d->name), SQL_INT(mark->seq), SQL_INT(mark->crashes),
        SQL_BLOB_IF(is_suspect, retry->boot, 16),
        SQL_INT_IF(is_suspect, retry->ms),
        SQL_TEXT(is_suspect ? HELD_CRASH_SUSPECT : NULL));
}

int postbag__marks_write(
    const struct crash_marks *m, const struct dest *d, const struct due *retry)
{
    int err = POSTBAG_OK;

    for (int i = 0; i < MARK_HELD && err == POSTBAG_OK; i++)
        if (m->marks[i].is_unsaved)
            err = SQL_RUN(d->db,
                "UPDATE outbox_cursor SET tried = ?3, deaths = ?4"
                " WHERE dest = ?1 AND lane = ?2",
                SQL_TEXT(d->name), SQL_INT(i), SQL_INT(m->marks[i].seq),
                SQL_INT(m->marks[i].crashes));
    if (err == POSTBAG_OK && m->marks[MARK_HELD].is_unsaved)
        err = write_held(&m->marks[MARK_HELD], d, retry);
    return err;
}

int postbag__marks_clear(
    const struct dest *d, const struct lane lanes[POSTBAG__LANES])
{
    int err = POSTBAG_OK;

    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        err = SQL_RUN(d->db,
            "UPDATE outbox_cursor SET sent_hi = max(acked, ?3), tried = 0,"
            " deaths = 0 WHERE dest = ?1 AND lane = ?2",
            SQL_TEXT(d->name), SQL_INT(i), SQL_INT(lanes[i].begun));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(d->db,
        "UPDATE outbox_held SET deaths = 0"
        " WHERE dest = ?1 AND deaths > 0 AND deaths < ?2",
        SQL_TEXT(d->name), SQL_INT(CRASHES_SUSPECT));
}
