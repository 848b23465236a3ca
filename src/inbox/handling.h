/* SPDX-License-Identifier: MIT */
/*
 * Runs the handler of one command in one write transaction.  Each worker has a
 * struct handling, with a database connection of its own, used by one thread.
 *
 * The command is chosen under the write lock, so two workers never run the same
 * one.  A storage error can end the transaction inside SQLite, after which each
 * statement would commit alone; a commit hook turns those into rollbacks.
 *
 * A handler that crashes cannot record that, so the attempt is counted first,
 * in a FULL commit.  To save syncs, this happens only for retries and until the
 * consumer's handler has returned once.  A storage error undoes the count.
 *
 * A slow part runs on a copy of the command, since an open statement would pin
 * the WAL.  Afterwards the worker checks that the command is still due, but not
 * whether it has expired, since the work is done.  There is no "running" mark,
 * which a crash would leave behind.  A slow part with an outside effect is
 * always counted first, and its result stays in memory until it commits.
 */
#ifndef POSTBAG_SRC_HANDLING_H
#define POSTBAG_SRC_HANDLING_H

#include "base/arena.h"
#include "db/db.h"
#include "inbox/inbox_config.h"
#include "inbox/inbox_store.h"
#include "inbox/loops/loops.h"

/* How long to wait for the write gate, and again for SQLite's lock. */
enum { HANDLING_LOCK_WAIT_MS = 1000 };

/* The result of one attempt. */
struct outcome {
    enum postbag_outcome is;
    /* The attempt does not count towards max_attempts. */
    int is_uncounted;
    struct postbag_fault why; /* the cause, unless DONE */
    /* The status for the reply if the command is dead; NULL for the default. */
    const char *status;
    int is_silent;                       /* no reply, even if dead */
    char reason[POSTBAG_REASON_MAX + 1]; /* from postbag_reject; "": none */
};

/* The result of a slow part that has had its outside effect, kept until it is
 * committed. */
struct unrecorded {
    const struct consumer *consumer; /* NULL: there is none */
    struct inbox_row row;            /* as for postbag__inbox_reload */
    struct outcome outcome;
};

struct handling {
    struct inbox_config config;
    struct db db;
    struct stmt selected; /* holds the strings of the current command */
    struct postbag_writer *writer; /* passed to handlers */
    uint8_t boot[16];
    struct arena slow; /* the copy of the command that a slow part gets */
    struct echo echo;  /* whether our own output caused the current command */
    int has_warned_of_echo;
    int holds_gate;
    int in_handler;             /* SQLite denies BEGIN and COMMIT meanwhile */
    uint32_t uncounted_retries; /* consecutive retries for storage or a limit */
    int64_t open_attempt; /* row whose counted attempt has no result; 0: none */
    uint32_t max_attempts; /* of the current consumer */
    struct unrecorded unrecorded;
    int may_use_reserve; /* commit even without free space for the drain */
};

/* On an error see h->db.fault.  Call close in either case. */
POSTBAG_CHECK int postbag__handling_open(
    struct handling *h, const struct inbox_config *config);
void postbag__handling_close(struct handling *h);

/*
 * Handle the consumer's next command, if one is still due.
 * from       skip earlier arrivals (bookmark.h)
 * is_proven  one flag per consumer, zero at open; set once a first attempt at
 *            one of its commands has returned from the handler
 * did_out    set to 1 if a handler ran or a command was dead-lettered
 * Returns OK.  After EBUSY, EIO, ENOSPC, ENOMEM or ECORRUPT the command is
 * unchanged.
 */
POSTBAG_CHECK int postbag__handling_run(struct handling *h,
    const struct consumer *consumer, int64_t from, unsigned char *is_proven,
    int *did_out);

/* While h->unrecorded.consumer is set, call this instead of run.  After an
 * error it stays set, unless is_last_try is set. */
POSTBAG_CHECK int postbag__handling_record(struct handling *h, int is_last_try);

/* Release a deferred command whose wait for a missing version has timed out. */
POSTBAG_CHECK int postbag__handling_release_overdue(
    struct handling *h, const struct consumer *consumer);

struct inbox_now postbag__handling_now(const struct handling *h);

#endif
