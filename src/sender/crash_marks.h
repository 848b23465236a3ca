/* SPDX-License-Identifier: MIT */
/*
 * Counts crashes against the message that was in flight, to find one that kills
 * the process.  A dead process records nothing, so a mark is committed before
 * the send, with the coming crash already counted.  An answer or a disconnect
 * undoes that count.  A reboot counts too, or a watchdog would hide the message.
 *
 *   After a clean stop   Nothing is marked.
 *   After one crash      The first row of each lane is marked, and the first
 *                        held row.  The whole window is used, because single
 *                        sends would cost 64 syncs after each power cut.
 *   After two to four    Rows are marked and sent one at a time, for at most
 *                        one window.
 *   After five           The row is a suspect (retry/poison.c).
 *
 * When in doubt, nothing is counted: a power cut must never cost a message.  A
 * lane's mark is stored beside its cursor and a held row's in the row, so no
 * mark needs deleting.
 */
#ifndef POSTBAG_SRC_SENDER_CRASH_MARKS_H
#define POSTBAG_SRC_SENDER_CRASH_MARKS_H

#include "outbox/held_store.h"
#include "outbox/lane.h"

/* `which` is a lane, or MARK_HELD for the held rows. */
enum { MARK_HELD = POSTBAG__LANES, MARKS };
enum { CRASHES_ISOLATE = 2, CRASHES_SUSPECT = 5 };

struct crash_mark {
    int64_t upto;   /* rows up to here may have been in flight; 0: none */
    int64_t seq;    /* the marked row; 0: none */
    int crashes;    /* of that row, if the process dies now */
    int is_flying;  /* 1 if that includes the crash that has not happened */
    int is_unsaved; /* it must be committed before the next send */
    int is_open;    /* no row has been answered since the start */
};

struct crash_marks {
    struct crash_mark marks[MARKS];
    uint32_t left;    /* rows still to be sent one at a time */
    int is_for_held;  /* a held row caused the single sends */
    int did_isolate;  /* this process began with single sends */
    int syncs_cursor; /* single sends go on, so each result is synced */
};

/* After a crash, once the marks are loaded. */
void postbag__marks_begin(struct crash_marks *m, uint32_t window);
/* Must rows be sent one at a time? */
int postbag__marks_isolate(const struct crash_marks *m);
/* The crashes that have happened with this row in flight. */
int postbag__marks_crashes(const struct crash_marks *m, int which, int64_t seq);

/* Call before this row is sent.  `counts` is 1 if a crash should count against
 * the row, or 0 if a crash would prove nothing. */
void postbag__marks_note_send(
    struct crash_marks *m, int which, int64_t seq, int crashes, int counts);
/* Nothing else is in flight, so any other marked row was not sent after all. */
void postbag__marks_note_alone(struct crash_marks *m, int which, int64_t seq);
void postbag__marks_note_answer(struct crash_marks *m, int which, int64_t seq);
void postbag__marks_note_disconnect(struct crash_marks *m);
/* A lane's cursor was saved. */
void postbag__marks_note_cursor(struct crash_marks *m, int lane, int64_t acked);
int postbag__marks_are_unsaved(const struct crash_marks *m);
void postbag__marks_note_saved(struct crash_marks *m);

/* Restores the stored marks.  lanes: as just loaded. */
POSTBAG_CHECK int postbag__marks_load(struct crash_marks *m,
    const struct dest *d, const struct lane lanes[POSTBAG__LANES]);
/* Writes the unsaved marks, in the transaction that saves the cursors.  `retry`
 * is the time at which a suspect may be tried again. */
POSTBAG_CHECK int postbag__marks_write(
    const struct crash_marks *m, const struct dest *d, const struct due *retry);
/* Call in that transaction at a clean stop.  Clears the marks except those of
 * suspects, and lowers each lane's reservation to what was sent. */
POSTBAG_CHECK int postbag__marks_clear(
    const struct dest *d, const struct lane lanes[POSTBAG__LANES]);

#endif
