/* SPDX-License-Identifier: MIT */
/*
 * Defines the states of a row of outbox_held.  For each state, this table shows
 * what is stored in the columns state, due_boot, due_ms and error.
 *
 *   The row is                state   due_boot, due_ms   error
 *   overtaken at a stop       retry   NULL               NULL
 *   behind a row of its key   behind  ignored            any
 *   refused, to be retried    retry   next attempt       HELD_REFUSED...
 *   parked                    retry   HELD_PARKED, 0     HELD_REFUSED...
 *   a parked suspect          retry   HELD_PARKED, 0     HELD_LINK_SUSPECT...
 *   suspected of disconnects  retry   next attempt       HELD_LINK_SUSPECT...
 *   suspected of crashes      retry   next attempt       HELD_CRASH_SUSPECT
 *   dead                      dead    requeue, or NULL   the reason
 *
 * A row is "overtaken at a stop" if it was unsettled when the relay stopped,
 * although a later row had been delivered.  A "parked" row waits without a due
 * time, because the broker refuses its whole topic.  The due time of a dead row
 * says when it is requeued automatically.  The schema also allows the state
 * 'suspect', but it is never written.
 *
 * Code recognises some states by the error texts that are defined below.  Other
 * releases do so too, so these texts are part of the database format.  Any other
 * error text, such as "malformed: ...", is only for people to read.
 */
#ifndef POSTBAG_SRC_OUTBOX_HELD_STATE_H
#define POSTBAG_SRC_OUTBOX_HELD_STATE_H

#include <string.h>

/* ---- parked rows: held rows whose whole topic the broker refuses ---- */

/* A parked row has no real due time.  It is stored in the state 'retry', with this
 * impossible boot id in due_boot and with due_ms = 0. */
#define HELD_PARKED "x'00000000000000000000000000000000'"
#define HELD_IS_PARKED "due_boot = " HELD_PARKED
/* SQL condition: due_boot is a real boot id, not HELD_PARKED.  It uses > instead
 * of <>, so that SQLite can search the index. */
#define HELD_HAS_REAL_BOOT "due_boot > " HELD_PARKED
/* SQL: the rows of destination ?1 and lane ?2 that are parked, which means held
 * because the broker refuses their topic. */
#define HELD_PARKED_ROWS \
    " FROM outbox_held WHERE dest = ?1 AND state = 'retry' AND priority = ?2" \
    " AND " HELD_IS_PARKED " AND due_ms = 0"

/* SQL condition: the row is a waiting copy that an operator's replay has queued. */
#define HELD_IS_REPLAY_COPY "replay AND revived ISNULL AND state <> 'dead'"

/* ---- refusals ---- */

#define HELD_REFUSED "refused: "
/* The printf format for a refusal's error text.  The arguments are the reason
 * code's name, its value, a separator and the broker's Reason String. */
#define HELD_REFUSED_FORMAT HELD_REFUSED "%s (0x%02x)%s%s"

/* SQL condition: the row's last refusal had a temporary reason, either "quota
 * exceeded" or "packet id in use". */
#define HELD_WAS_TURNED_DOWN "error GLOB '" HELD_REFUSED "*(0x9[17])*'"
/* SQL condition: the broker refused the row for a reason other than "packet too
 * large" or "payload format invalid".  Those two reasons mean that the message
 * itself is invalid. */
#define HELD_WAS_REFUSED_THOUGH_VALID \
    "error GLOB '" HELD_REFUSED "*' AND error NOT GLOB '*(0x9[59])*'"
/* SQL condition for a row in the state 'retry': the broker refused the row, refused
 * its topic, or disconnected while the row was in flight.
 *
 * The test of `attempts` excludes requeued dead letters.  Their error text may
 * still say "refused", but the requeue has reset `attempts` to 0. */
#define HELD_WAITS_AFTER_REFUSAL \
    "(" HELD_IS_PARKED " OR attempts AND error GLOB 'refused*'" \
    " OR error = '" HELD_HANG_UP_SUSPECT "')"

static inline int held_error_is_refusal(const char *error)
{
    return strncmp(error, HELD_REFUSED, strlen(HELD_REFUSED)) == 0;
}

/* ---- suspects ---- */

#define HELD_SUSPECT "suspect:"
#define HELD_LINK_SUSPECT HELD_SUSPECT " the link"

#define HELD_HANG_UP_SUSPECT \
    HELD_LINK_SUSPECT " died 3 times while it alone was in flight"
#define HELD_QUOTA_SUSPECT \
    HELD_LINK_SUSPECT \
    " ended with quota exceeded 3 times while it alone was in flight"
#define HELD_SILENCE_SUSPECT \
    HELD_LINK_SUSPECT " was up and brought no PUBACK for it, 3 times"
/* The error text of a suspect whose failures may be due to outages.  Such a
 * suspect gets more attempts. */
#define HELD_OUTAGE_SUSPECT \
    HELD_LINK_SUSPECT " had outages while it was in flight"
#define HELD_CRASH_SUSPECT \
    HELD_SUSPECT " the relay died 5 times with it in flight, 3 times alone"

#define HELD_IS_LINK_SUSPECT \
    "state = 'retry' AND error LIKE '" HELD_LINK_SUSPECT "%'"
#define HELD_HAS_MET_OUTAGE "error = '" HELD_OUTAGE_SUSPECT "'"

/* Is the row suspected of either disconnects or crashes? */
static inline int held_error_is_suspect(const char *error)
{
    return strncmp(error, HELD_SUSPECT, strlen(HELD_SUSPECT)) == 0;
}

/* ---- dead letters that the broker did not refuse ---- */

#define HELD_HANG_UP_DEAD \
    "the link died while it alone was in flight: 3 times, and again after" \
    " the broker had taken another message"
#define HELD_QUOTA_DEAD \
    "the link ended with quota exceeded while it alone was in flight: 3" \
    " times, and 3 times after the broker had taken other messages"
#define HELD_SILENCE_DEAD \
    "no PUBACK came for it: 3 times, and again while it alone was in" \
    " flight, after the broker had taken another message"
/* The printf format for the error text of a row that became dead because it crashes
 * the relay.  %d is the number of crashes since the row became a suspect. */
#define HELD_CRASH_DEAD_FORMAT \
    "the relay died with it in flight: 5 times, and %d times more while" \
    " all others went well"
#define HELD_NO_RECEIPT "no receipt"

#endif
