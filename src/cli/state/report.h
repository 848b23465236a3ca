/* SPDX-License-Identifier: MIT */
/* Collects the state of the database, and of each destination with its relay,
 * for status, check, top, metrics and doctor. */
#ifndef POSTBAG_CLI_REPORT_H
#define POSTBAG_CLI_REPORT_H

#include "common/cli.h"
#include "common/out.h"
#include "query/finding_rules.h"
#include "state/live.h"

enum { REPORT_LANES = 4 };

/* What the relay's state says about the messages that the database calls
 * "sending".  They are only reserved: some are delivered, and others wait. */
struct reserved {
    int64_t bulk, urgent;         /* messages that the relay's state covers */
    int64_t new_bulk, new_urgent; /* messages put just after it was written */
    int64_t delivered_to[REPORT_LANES]; /* last delivered seq of each lane */
    int64_t oldest_undelivered_ms; /* the put time of that message; 0: none */
};

/* The state of one destination and its relay. */
struct report {
    const struct args *args;
    char dest[65];
    struct postbag_status status;
    int has_status; /* 0: the status could not be read */
    /* Age of the oldest message, less its wait for the bulk window or a batch. */
    int64_t due_age_ms;
    int64_t unconfirmed_due_ms;  /* the same for the oldest unconfirmed one */
    struct postbag_stats losses; /* the stored totals */
    struct live live;
    struct reserved reserved;
    /* Topic and reason of a forward that the local broker refused; "" if none. */
    char local_refusal[200];
    int is_hung; /* the relay runs, but its heartbeat has stopped */
    char live_path[512];
    int relay; /* enum relay_life */
};

enum { SURVEY_DESTS = 16 };

struct survey {
    const struct args *args;
    struct postbag_admin *admin; /* NULL: too damaged to be opened */
    struct postbag_database database;
    int has_database; /* 0: `database` could not be read */
    int may_be_encrypted;
    int is_full;      /* the disk has no room to open it */
    char damage[280]; /* the first damage error; "": all was readable */
    struct report dests[SURVEY_DESTS];
    int count, has_more;
    int has_adopted_boot; /* a boot id was adopted after admin was opened */
    /* The newest command with an error, after survey_take_failed; 0: none. */
    int64_t failed_arrival;
    char failed_consumer[65], failed_error[256];
};

/* Survey the database args->words[0], for args->dest or all destinations.
 * Damage is not a failure: the values that it hides stay unknown.  Returns an
 * exit code.  Call survey_end even after a failure. */
int survey_take(struct survey *s, const struct args *args);
/* Add the newest command that has failed and is not done to the survey.
 * Returns an exit code. */
int survey_take_failed(struct survey *s);
/* Handle the result of another call on s->admin as survey_take does: record
 * damage, and report other errors.  Returns an exit code. */
int survey_note(struct survey *s, int err);
void survey_end(struct survey *s);

/* Read the report of args->dest that report_row_state needs, for commands that
 * show messages.  The report stays empty after an error, or if the output is
 * not for a terminal. */
void report_take(
    struct report *r, struct postbag_admin *a, const struct args *args);
/* The state to show for a row.  A reserved message shows as "delivered" or
 * "pending" if the relay's state proves that. */
const char *report_row_state(
    const struct report *r, const struct postbag_row *row);
/* The attempts to show for a row.  The database counts a reservation as an
 * attempt, but this returns 0 for a reserved message that is still unsent. */
int64_t report_row_attempts(
    const struct report *r, const struct postbag_row *row);

const char *report_run_dir(const struct report *r);
/* Whether the live state is current.  The file of a killed relay is stale. */
int report_link_is_known(const struct report *r);
const char *report_link_name(const struct report *r);
/* Whether a relay runs and says that the window for bulk is closed. */
int report_bulk_waits(const struct report *r);
/* Topic and reason of the relay's latest refusal; NULL: none is known. */
const char *report_refusal(const struct report *r);
/* Whether refused messages wait, as held or as pending ones. */
int report_has_refused(const struct report *r);
/* What the pending messages wait for, such as "receipts"; NULL if unknown. */
const char *report_waiting_for(const struct report *r);
/* Pending messages that are delivered, which the relay has yet to save. */
int64_t report_unsaved(const struct report *r);
/* r->status; on a terminal, report_unsaved counts as delivered. */
struct postbag_status report_shown_status(const struct report *r);
/* Messages in flight, including those too new for the relay's state. */
int64_t report_in_flight(const struct report *r);
/* Whether some messages are not delivered yet, but the relay has sent them all. */
int report_is_all_in_flight(const struct report *r);
/* Messages delivered per 1000 s; -1 if unknown. */
int64_t report_drain_rate(const struct report *r);
/* Time until nothing is pending, at the current put and drain rates; -1 if
 * unknown or never. */
int64_t report_empty_in_ms(const struct report *r);

/* Print a certificate's expiry line; nothing if end_s is 0. */
void certificate_print(FILE *to, const char *whose, int64_t end_s);
/* Like certificate_print, to stdout. */
void certificate_plain(const char *whose, int64_t end_s);

#endif
