/* SPDX-License-Identifier: MIT */
/* What status, check, top, metrics and doctor tell of: the database, and each
 * destination with its relay. */
#ifndef POSTBAG_CLI_REPORT_H
#define POSTBAG_CLI_REPORT_H

#include "common/cli.h"
#include "common/out.h"
#include "state/live.h"

enum { REPORT_LANES = 4 };

/* What the relay's state says about the messages that the database calls
 * "sending".  They are only reserved: some are delivered, and others wait. */
struct reserved {
    int64_t bulk, urgent; /* that the relay had seen when it wrote its state */
    int64_t new_bulk, new_urgent;       /* put in the moment since then */
    int64_t delivered_to[REPORT_LANES]; /* the last seq that is delivered */
    int64_t oldest_ms; /* put time of the first of the others */
};

/* Of one destination. */
struct report {
    const struct args *args;
    char dest[65];
    struct postbag_status status;
    int has_status;              /* else it cannot be read */
    int64_t due_age_ms;          /* of the oldest, less its wait for a window */
    int64_t unconfirmed_due_ms;  /* likewise, of the oldest unconfirmed */
    struct postbag_stats losses; /* the stored totals */
    struct live live;
    struct reserved reserved;
    char local_refusal[200]; /* topic and reason, on the way in; "": none */
    int is_hung;             /* the relay runs, but its heartbeat has stopped */
    char live_path[512];
    int relay; /* enum relay_life */
};

enum { SURVEY_DESTS = 16 };

struct survey {
    const struct args *args;
    struct postbag_admin *admin; /* NULL: too damaged to be opened */
    struct postbag_database database;
    int has_database; /* else it cannot be read */
    int may_be_encrypted;
    int is_full;      /* the disk has no room to open it */
    char damage[280]; /* what was said of it; "": all could be read */
    struct report dests[SURVEY_DESTS];
    int count, has_more;
    int has_adopted_boot; /* after admin was opened; see live_adopt_boot */
    /* The newest command with an error, after survey_take_failed; 0: none. */
    int64_t failed_arrival;
    char failed_consumer[65], failed_error[256];
};

/* Of args->words[0], and of args->dest or all.  What damage hides is unknown,
 * and no failure.  An exit code; survey_end whatever it is. */
int survey_take(struct survey *s, const struct args *args);
/* Add the newest command that has failed and is not done.  An exit code. */
int survey_take_failed(struct survey *s);
/* What a further call of its admin has answered, in the same way. */
int survey_note(struct survey *s, int err);
void survey_end(struct survey *s);

/* For commands that show messages: what report_row_state needs of args->dest.
 * It stays unknown unless the output is for a terminal, and after an error. */
void report_take(
    struct report *r, struct postbag_admin *a, const struct args *args);
/* The state to show.  Reserved messages are "delivered" or "pending" where the
 * relay's state tells. */
const char *report_row_state(
    const struct report *r, const struct postbag_row *row);
/* Without the attempt that the database counts for a reservation alone. */
int64_t report_row_attempts(
    const struct report *r, const struct postbag_row *row);

const char *report_lease_name(int lease);
const char *report_relay_name(int relay);
const char *report_run_dir(const struct report *r);
/* The file of a relay that was killed says what was. */
int report_link_is_known(const struct report *r);
const char *report_link_name(const struct report *r);
/* A relay runs, and says that the window for bulk is closed. */
int report_bulk_waits(const struct report *r);
/* Topic and reason of the relay's latest refusal; NULL: none is known. */
const char *report_refusal(const struct report *r);
/* Do refused messages wait, as held or as pending ones? */
int report_has_refused(const struct report *r);
/* What the pending messages wait for, such as "receipts"; NULL: nothing known. */
const char *report_waiting_for(const struct report *r);
/* Pending messages that are delivered, which the relay has yet to save. */
int64_t report_unsaved(const struct report *r);
/* r->status; on a terminal, report_unsaved counts as delivered. */
struct postbag_status report_shown_status(const struct report *r);
/* Including the messages that are too new for the relay's state. */
int64_t report_in_flight(const struct report *r);
/* Some messages are not delivered yet, but the relay has sent them all. */
int report_is_all_in_flight(const struct report *r);
/* Per 1000 s; -1: not known. */
int64_t report_drain_rate(const struct report *r);
/* Till nothing is pending if both rates stay; -1: not known, or never. */
int64_t report_empty_in_ms(const struct report *r);
/* The fullest of rows, bytes and room, per mille: from 1000 on puts of priority
 * 0 are refused. */
int64_t survey_fill(const struct survey *s);

/* Print a certificate's expiry line; nothing if end_s is 0. */
void certificate_print(FILE *to, const char *whose, int64_t end_s);
/* To stdout. */
void certificate_plain(const char *whose, int64_t end_s);

#endif
