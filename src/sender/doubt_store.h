/* SPDX-License-Identifier: MIT */
/*
 * Node and plain SQL cannot mark a row that they put under a doubted clock.  So the table
 * outbox_doubt passes on to a destination's next relay what this one has seen:
 *
 *     after_seq, upto_seq  The rows in question.  upto_seq is NULL in the present span.
 *     state                The clock's state for them, as an enum clock_state.
 *     boot                 The first BOOT_MARK bytes of the boot id.
 *     from_ms, to_ms       The span, in times since that boot.
 *     start_ms             The time that the gateway's clock gave to that boot.
 *
 * The last four are NULL for a range of rows that can be marked, but not dated.
 */
#ifndef POSTBAG_SRC_SENDER_DOUBT_STORE_H
#define POSTBAG_SRC_SENDER_DOUBT_STORE_H

#include "base/server_clock.h"
#include "sender/context.h"

enum { CLOCK_SPANS = 8, DOUBTED_RANGES = 16 };

/* A period without a step of the clock or a change of its state.  The relay sees a change
 * only at its next step, so two neighbours overlap. */
struct clock_span {
    /* The rows' seqs.  upto is INT64_MAX in the present span. */
    int64_t after, upto;
    int64_t from_ms, to_ms; /* times since boot, likewise */
    int64_t start_ms;
    enum clock_state state;
};

/* Start with all zeros. */
struct doubted_ranges {
    struct seq_range {
        int64_t after, upto;
    } list[DOUBTED_RANGES]; /* in ascending order, with gaps between them */
    int count;
};

/* If the list is full, the oldest gap counts as doubted too. */
void postbag__doubts_add(struct doubted_ranges *d, int64_t after, int64_t upto);
int postbag__doubts_have(const struct doubted_ranges *d, int64_t seq);

struct stored_doubts {
    struct clock_span spans[CLOCK_SPANS]; /* of this boot, the newest first */
    int count;
    struct doubted_ranges ranges;
    int is_open; /* a doubted span of any boot has no end yet */
};

/* Reads the table, and takes what cannot be read as absent.  The doubted spans of other boots
 * become ranges, which end at the seq `newest` at the latest. */
void postbag__doubts_read(const struct sender_context *ctx, int64_t newest,
    struct stored_doubts *out);
/* Replaces the destination's rows.  Call it in a transaction. */
POSTBAG_CHECK int postbag__doubts_write(const struct sender_context *ctx,
    const struct clock_span *spans, int count,
    const struct doubted_ranges *ranges);

/* Returns 1 if Node or plain SQL may have put one of these rows. */
int postbag__doubts_concern(struct db *db, int64_t after, int64_t upto);
/* Returns the seq after which all rows up to the relay's first span may be from this boot.  It
 * looks no further back than the seq `lowest`, and returns that after an error. */
int64_t postbag__doubts_find_boot(const struct sender_context *ctx,
    const struct clock_span *first, int64_t lowest);
/* Returns the last seq that may belong to `old`, a span of this boot that has ended at some
 * time before the relay's first span.  Only a trusted clock can have dated the later rows. */
int64_t postbag__doubts_find_end(struct db *db, const struct clock_span *old,
    const struct clock_span *first);

#endif
