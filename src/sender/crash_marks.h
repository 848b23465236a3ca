/* SPDX-License-Identifier: MIT */
/*
 * Finds a message that kills the process, by counting each crash against the message
 * that was in flight.
 *
 * A crashed process can record nothing.  So a *crash mark* is committed before the
 * send.  It names the row, and counts one crash in advance.  If the process lives to
 * see the broker's answer or a disconnect, it takes that count back.
 *
 * The relay grows more careful with each crash:
 * - After a clean stop, no row is marked.
 * - After one crash, the first row of each lane and the first held row are marked.
 *   Rows are still sent at full speed.  Sending them one at a time would cost 64
 *   syncs after each power cut, with the default window of 64 rows.
 * - After two to four crashes, rows are marked and sent one at a time.  That lasts
 *   for at most as many rows as the send window holds.
 * - After five crashes, the marked row becomes a suspect (retry/poison.c).
 *
 * A reboot counts as a crash too, because a bad message may make a watchdog reboot
 * the device.  But ordinary power cuts must never make a message dead.  So after the
 * fifth crash, a further crash counts only if the broker had already accepted
 * another message on the same connection.
 *
 * A lane's mark is stored beside its cursor, and a held row's mark is stored in that
 * row.  So marks never have to be deleted separately.
 */
#ifndef POSTBAG_SRC_SENDER_CRASH_MARKS_H
#define POSTBAG_SRC_SENDER_CRASH_MARKS_H

#include "outbox/held_store.h"
#include "outbox/lane.h"

/* There is one crash mark per lane, and one (MARK_HELD) for all held rows.  The
 * parameter `which` of the functions below selects a mark. */
enum { MARK_HELD = POSTBAG__LANES, MARKS };
enum { CRASHES_ISOLATE = 2, CRASHES_SUSPECT = 5 };

struct crash_mark {
    /* Rows up to this seq may have been in flight at the last crash.  It is 0 if no
     * row was in flight. */
    int64_t upto;
    int64_t seq; /* the row that a crash is blamed on; 0 if there is none */
    /* The crash count that this row will have if the process dies now. */
    int crashes;
    /* 1 if `crashes` was raised by one before the current send, in case the process
     * dies during the send.  The number of real crashes is crashes - is_flying. */
    int is_flying;
    int is_unsaved; /* the mark must be committed before the next send */
    /* Set from the restart after a crash until the broker first answers a row of
     * this lane.  Normally a row gets a crash mark only after two crashes.  While
     * this flag is set, one crash is enough for the first row that the lane sends,
     * if that row may have been in flight at the crash (seq <= upto). */
    int is_open;
};

struct crash_marks {
    struct crash_mark marks[MARKS];
    uint32_t left; /* rows still to be sent one at a time */
    /* Set if rows are sent one at a time because a held row has caused crashes. */
    int is_for_held;
    /* Set if this process began by sending rows one at a time.  The rows that were
     * in flight at the crash are then never sent in a batch. */
    int did_isolate;
    /* Set while rows are sent one at a time.  The cursor is then saved and synced
     * after each row's result. */
    int syncs_cursor;
};

/* Decides whether rows must be sent one at a time.  Call it after a crash, once
 * the marks are loaded. */
void postbag__marks_begin(struct crash_marks *m, uint32_t window);
/* Returns 1 if rows must be sent one at a time. */
int postbag__marks_isolate(const struct crash_marks *m);
/* Returns how often the process has crashed with this row in flight. */
int postbag__marks_crashes(const struct crash_marks *m, int which, int64_t seq);

/* Call before sending the row `seq`.  `crashes` is the row's crash count so far.
 * `counts` is 1 if a crash during this send should count against the row, or 0 if
 * such a crash would prove nothing. */
void postbag__marks_note_send(
    struct crash_marks *m, int which, int64_t seq, int crashes, int counts);
/* Call before sending the row `seq` while nothing else is in flight.  A crash
 * during this send cannot be another row's fault.  So this function takes back
 * every crash that was counted in advance against another row. */
void postbag__marks_note_alone(struct crash_marks *m, int which, int64_t seq);
/* Call if the row is not sent after all.  A later save then blames no crash on it. */
void postbag__marks_note_unsent(struct crash_marks *m, int which, int64_t seq);
void postbag__marks_note_answer(struct crash_marks *m, int which, int64_t seq);
void postbag__marks_note_disconnect(struct crash_marks *m);
/* Call after saving a lane's cursor.  Clears the lane's crash mark if the cursor
 * has passed the marked row. */
void postbag__marks_note_cursor(struct crash_marks *m, int lane, int64_t acked);
int postbag__marks_are_unsaved(const struct crash_marks *m);
void postbag__marks_note_saved(struct crash_marks *m);

/* Reads the crash marks from the database.  `lanes` must have just been loaded. */
POSTBAG_CHECK int postbag__marks_load(struct crash_marks *m,
    const struct dest *d, const struct lane lanes[POSTBAG__LANES]);
/* Writes the unsaved marks, in the transaction that saves the cursors.  `retry`
 * is the time at which a suspect may be tried again. */
POSTBAG_CHECK int postbag__marks_write(
    const struct crash_marks *m, const struct dest *d, const struct due *retry);
/* Call at a clean stop, in the transaction that saves the cursors.  Clears the
 * crash counts of all rows except suspects.  Rows that were reserved but never sent
 * stop being reserved. */
POSTBAG_CHECK int postbag__marks_clear(
    const struct dest *d, const struct lane lanes[POSTBAG__LANES]);

#endif
