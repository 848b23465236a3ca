/* SPDX-License-Identifier: MIT */
/*
 * What the relay knows of the wall clock's past, so that it can date the rows of a backlog.
 * It is kept only with receipts, and only by the engine's thread.
 *
 * A *start* is the time that a clock gives to the moment of a boot.  The relay notes
 * which rows appeared while the gateway's clock had which start and state.  It stores that
 * (doubt_store.h) once Node or plain SQL has put a row under a doubted clock.  The table
 * outbox_boot has the starts of the last boots by the server's clock:
 *
 *     boot      The first BOOT_MARK bytes of the boot id.
 *     start_ms  The middle of the estimate.
 *     slack_ms  Its slack.
 *     mono_ms   The time since boot at which these two were found.
 *     until_ms  The time since boot at which the clock became synchronized, or NULL.
 */
#ifndef POSTBAG_SRC_SENDER_CLOCK_HISTORY_H
#define POSTBAG_SRC_SENDER_CLOCK_HISTORY_H

#include "base/server_clock.h"
#include "sender/context.h"
#include "sender/doubt_store.h"

struct boot_start {
    int64_t start_ms; /* 0 if it is unknown */
    int64_t slack_ms, mono_ms;
    int64_t until_ms; /* INT64_MAX in place of NULL */
};

/* Start with all zeros. */
struct clock_history {
    const struct sender_context *ctx;     /* NULL until the first step */
    struct clock_span spans[CLOCK_SPANS]; /* the present one comes first */
    int count;
    /* The worst state of the first span and of those that no longer fit. */
    enum clock_state earlier;
    struct clock_span first; /* as it began at this relay's first step */
    /* The newest row and the time at the last step. */
    int64_t seen_seq, seen_ms;

    struct doubted_ranges ranges; /* the doubted rows that no span has */
    int has_changed;              /* outbox_doubt needs a write */
    int is_open;                  /* it has a doubted span without an end */
    int is_present_stored;        /* that is the present span */
    int64_t stored_start_ms;      /* the start of that span */
    int has_looked_back;          /* at the rows from before the first step */
    int new_spans;       /* so many are not stored with their end yet */
    int64_t checked_seq; /* no row up to this one needs a further write */

    struct boot_start saved; /* this boot's row of outbox_boot */
    int is_refreshed;        /* this relay has written that row */
    int64_t retry_ms;        /* no save is tried before this time since boot */
};

/* Looks at the clock.  Call it in each step, after `newest` was read and before any row is
 * sent. */
void postbag__clock_history_step(
    struct clock_history *h, const struct sender_context *ctx, int64_t newest);
/* Stores this boot's start and the doubts if they have changed.  Call it outside a
 * transaction.  A failure is not reported, since it only affects times after a restart. */
void postbag__clock_history_save(struct clock_history *h);

/* Returns the clock's state at the put of a row of this boot.  If plain SQL has put the
 * row, it also fills in the row's boot and mono_ms where it can.  It clears a mono_ms that
 * is not to be believed.  Returns `unknown` for a row of which no relay knows anything. */
enum clock_state postbag__clock_history_place(
    const struct clock_history *h, struct row *row, enum clock_state unknown);
/* Returns the time since boot until which this boot's stored start is sure, or 0. */
int64_t postbag__clock_history_sure_ms(const struct clock_history *h);
/* Reads a boot's stored start.  One that cannot be read is unknown. */
struct boot_start postbag__clock_history_start(
    const struct clock_history *h, const uint8_t boot[BOOT_MARK]);

#endif
