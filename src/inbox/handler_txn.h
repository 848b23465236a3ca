/* SPDX-License-Identifier: MIT */
/* The state in which a worker handles commands, and its write transaction.  handling.h
 * gives the overview. */
#ifndef POSTBAG_SRC_HANDLER_TXN_H
#define POSTBAG_SRC_HANDLER_TXN_H

#include "base/arena.h"
#include "db/db.h"
#include "inbox/inbox_config.h"
#include "inbox/inbox_store.h"
#include "inbox/loops/loops.h"

/* The result of one attempt. */
struct outcome {
    enum postbag_outcome is;
    /* The attempt does not count towards max_attempts. */
    int is_uncounted;
    struct postbag_fault why; /* the cause, unless DONE */
    /* The status for the reply if the command is dead; NULL for the default. */
    const char *status;
    /* The `slow` function has refused this attempt before it did anything. */
    int is_harmless;
    int was_stopped; /* a stop has interrupted the consumer's program */
    int is_silent;   /* send no reply, even if the command is dead */
    char reason[POSTBAG_REASON_MAX + 1]; /* see base/rejection.h */
};

/* A consumer's `slow` function may have an effect outside the database.  Its
 * result is then kept here until it is committed, so that a failed commit does not
 * make the function run again. */
struct unrecorded {
    const struct consumer *consumer; /* NULL if no result is waiting */
    /* Identifies the command, so that its row can be read again. */
    struct inbox_row row;
    struct outcome outcome;
};

struct handling {
    struct inbox_config config;
    struct db db;
    /* The statement that selected the current command.  It stays open, because the
     * command's strings point into its row. */
    struct stmt selected;
    struct postbag_writer *writer; /* passed to handlers */
    uint8_t boot[16];
    /* The copy of the command for a consumer's `slow` function. */
    struct arena slow;
    /* Shows whether the current command is an echo: a message that one of our own
     * handlers has put, and that has come back as a command. */
    struct echo echo;
    int has_warned_of_echo;
    /* How long to wait to begin a transaction.  The worker may wait this long twice:
     * first for this process's other writers, then for SQLite's write lock. */
    uint32_t wait_ms;
    int holds_gate;
    /* Set while the handler runs.  SQLite then refuses BEGIN and COMMIT. */
    int in_handler;
    /* The number of consecutive retries that a storage error or a size limit has
       caused.  They do not count as attempts. */
    uint32_t uncounted_retries;
    /* The arrival number of a command whose attempt was counted in advance, or 0.
     * If a storage error interrupts the attempt, this number is used to take the
     * count back.  The field is cleared when the attempt's result is stored.  It is
     * also clear while the consumer's `slow` function runs, and after that has had
     * an effect outside the database, because the attempt must then count. */
    int64_t open_attempt;
    uint32_t max_attempts; /* of the current consumer */
    /* Set if two crashes in a row end a command of the current consumer. */
    int limits_crashes;
    const struct consumer *consumer; /* the current one */
    /* The interrupted runs directly before the current one, or -1 without a limit. */
    int64_t interruptions;
    /* The inbox's progress after this worker's last command, and the time of that.  Only
     * a consumer that acts once sets them. */
    int64_t progress, progress_ms;
    char topic[128]; /* of the current command, sanitised for the log */
    struct unrecorded unrecorded;
    /* Lets a commit use the disk space that is normally kept free for draining the
     * outbox.  The flag is set only for the last try to commit `unrecorded`,
     * because that result is lost if the try fails. */
    int may_use_reserve;
};

struct inbox_now postbag__handling_now(const struct handling *h);

/* The gate orders the writers of this process. */
int postbag__handler_enter_gate(struct handling *h, uint32_t wait_ms);
void postbag__handler_leave_gate(struct handling *h);

/* Releases the selected row and rolls back.  Returns err. */
int postbag__handler_abandon(struct handling *h, int err);

/* Commits the transaction, or rolls it back if `err` is an error.
 *
 * The relay needs some free disk space to drain the outbox.  A transaction that
 * would use up that space is rolled back too.  Even a small update can do so,
 * because SQLite writes a second copy of the whole row.  h->may_use_reserve turns
 * this check off. */
int postbag__handler_end(struct handling *h, int err);

/* Finds out whether this command is an echo, and sets h->echo.  An echo is a
 * message that one of our own handlers has put, and that has come back as a
 * command.  Only the first echo causes a warning, because echoes may be intended. */
int postbag__handler_trace_echo(
    struct handling *h, const struct inbox_row *row);

#endif
