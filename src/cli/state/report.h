/* SPDX-License-Identifier: MIT */
/* Collects the state of the database, and of each destination with its relay,
 * for status, check, top, metrics and doctor. */
#ifndef POSTBAG_CLI_REPORT_H
#define POSTBAG_CLI_REPORT_H

#include "common/cli.h"
#include "common/out.h"
#include "query/finding_rules.h"
#include "state/relay_state.h"
#include "state/topic_counts.h"

enum { REPORT_LANES = 4 };

/* What is known about the reserved messages, which the database calls "sending".
 * Not all of them are in flight.  Some are already delivered, and some are still
 * unsent.  The relay's state file helps to tell them apart. */
struct reserved {
    /* How many of the reserved messages the relay had seen when it wrote its state
     * file. */
    int64_t bulk, urgent;
    /* How many reserved messages are newer than the state file and were put within
     * the last 3 s.  They may be in flight, although the file does not count
     * them. */
    int64_t new_bulk, new_urgent;
    /* For each lane, the highest seq that is certainly delivered, or 0. */
    int64_t delivered_to[REPORT_LANES];
    /* The put time of the oldest reserved message that may be undelivered, or 0
     * if there is none. */
    int64_t oldest_undelivered_ms;
};

/* The state of one destination and its relay. */
struct report {
    const struct args *args;
    char dest[65];
    struct postbag_status status;
    int has_status; /* 0 if `status` could not be read */
    /* How long the oldest message has been due for sending.  A bulk message is not
     * due while it waits because of the option bulk_hours or batch_wait_ms. */
    int64_t due_age_ms;
    /* The counts of lost messages that the database has recorded. */
    struct postbag_stats losses;
    struct relay_state state;
    struct reserved reserved;
    /* Filled only by survey_take.  It stays empty for `postbag top`. */
    struct refused_topics refused;
    /* The topic and the reason, if the local broker refused a forwarded message.
     * Otherwise "". */
    char local_refusal[200];
    /* The relay runs, but no longer rewrites its state file. */
    int is_hung;
    char state_path[512];
    int relay; /* enum relay_life */
};

enum { SURVEY_DESTS = 16 };

struct survey {
    const struct args *args;
    /* NULL if the database is too damaged to open. */
    struct postbag_admin *admin;
    struct postbag_database database;
    int has_database; /* 0 if `database` could not be read */
    int may_be_encrypted;
    /* The database could not be read because the disk is full. */
    int is_full;
    /* The first error that indicated damage, or "" if everything was readable. */
    char damage[280];
    struct report dests[SURVEY_DESTS];
    int count, has_more;
    /* Set if the survey must be taken again because this process has switched to a
     * relay's boot id (see adopt_relay_boot).  `admin` was opened before the switch,
     * so it still uses the old id. */
    int has_adopted_boot;
    /* The arrival number, consumer and error of the newest failed command.
     * survey_take_failed sets them.  failed_arrival is 0 if no command has
     * failed. */
    int64_t failed_arrival;
    char failed_consumer[65], failed_error[256];
};

/* Fill `s` with the state of the database args->words[0] and of its destinations.
 * If args->dest is set, only that destination is read.  A damaged database is not a
 * failure: the unreadable values are just marked as unknown.  Returns an exit code.
 * Call survey_end even after a failure. */
int survey_take(struct survey *s, const struct args *args);
/* Find the newest inbox command that has failed and is not done, and store it in
 * the failed_* fields of `s`.  Returns an exit code. */
int survey_take_failed(struct survey *s);
/* Handle the result `err` of a library call on s->admin.  An error that means
 * damage is recorded in `s`, and any other error is printed.  Returns an exit
 * code. */
int survey_note(struct survey *s, int err);
void survey_end(struct survey *s);

/* Fill `r` for the destination args->dest, so that a command that lists messages
 * can call report_row_state.  The report stays empty after an error, or if the
 * output is not for a terminal. */
void report_take(
    struct report *r, struct postbag_admin *a, const struct args *args);
/* Return the state to show for a row.  The database calls every reserved message
 * "sending", but the relay's state file can be more exact.  The result is
 * "delivered" if the file shows that the message is delivered, and "pending" if it
 * shows that the message is unsent. */
const char *report_row_state(
    const struct report *r, const struct postbag_row *row);
/* The attempts to show for a row.  The database counts a reservation as an
 * attempt, but this returns 0 for a reserved message that is still unsent. */
int64_t report_row_attempts(
    const struct report *r, const struct postbag_row *row);

const char *report_run_dir(const struct report *r);
/* Whether r->state is current: the state file is valid, and the relay is not
 * known to have stopped.  A killed relay leaves an outdated file behind. */
int report_link_is_known(const struct report *r);
const char *report_link_name(const struct report *r);
/* Whether a running relay reports that it may not send bulk messages now (option
 * bulk_hours or postbag_allow_bulk). */
int report_bulk_waits(const struct report *r);
/* Return the topic and reason of the latest message that the broker refused, or
 * NULL if none is known. */
const char *report_refusal(const struct report *r);
/* Fill `out` with a remark that names the refused message that blocks its key, and
 * says how to drop it.  The remark is "" if there is no such message. */
enum { REPORT_BLOCKER_BYTES = 256 };
const char *report_blocker(
    const struct report *r, char out[REPORT_BLOCKER_BYTES]);
/* Whether any message that the broker has refused is still held or pending. */
int report_has_refused(const struct report *r);
/* What the pending messages wait for, such as "receipts"; NULL if unknown. */
const char *report_waiting_for(const struct report *r);
/* Return how many messages are delivered, but still count as pending because the
 * relay has not saved its cursor yet. */
int64_t report_unsaved(const struct report *r);
/* Return r->status for display.  On a terminal, messages that are delivered but
 * not yet saved count as delivered instead of pending. */
struct postbag_status report_shown_status(const struct report *r);
/* Estimate the number of messages in flight, including those that were put after
 * the relay last wrote its state file. */
int64_t report_in_flight(const struct report *r);
/* Returns 1 if there are undelivered messages and all of them are in flight. */
int report_is_all_in_flight(const struct report *r);
/* Messages delivered per 1000 s; -1 if unknown. */
int64_t report_drain_rate(const struct report *r);
/* Time until nothing is pending, at the current put and drain rates; -1 if
 * unknown or never. */
int64_t report_empty_in_ms(const struct report *r);

/* Print a line that says when a certificate expires.  `whose` names the
 * certificate's owner, such as "the broker's".  Prints nothing if end_s is 0. */
void certificate_print(FILE *to, const char *whose, int64_t end_s);

#endif
