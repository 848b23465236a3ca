/* SPDX-License-Identifier: MIT */
/* SQL of the log and its cursors, and nothing else. */
#ifndef POSTBAG_SRC_OUTBOX_STORE_H
#define POSTBAG_SRC_OUTBOX_STORE_H

#include "outbox/dest.h"
#include "outbox/lane.h"
#include "outbox/row.h"

/* A row as the scan sees it. */
struct scanned {
    int64_t seq;
    uint32_t bytes;
    uint32_t key; /* hash of the key, else of coalesce; see struct entry */
    int is_ours;  /* addressed to this destination, or to all */
    int coalesces;
};

/* A running scan of a lane. */
struct scan {
    struct stmt rows;
    int result;      /* of the last step: 1, 0 or an error */
    int has_started; /* postbag__scan_next was called */
};

/* Has an operator paused the destination?  1, 0, or an error. */
POSTBAG_CHECK int postbag__outbox_is_paused(const struct dest *d);
/* Scans up to `limit` rows of a lane after seq `after`, in order.  Call _next
 * while it returns 1 (else 0 or an error), and then _end in every case. */
void postbag__scan_begin(struct scan *s, const struct dest *d, int lane,
    int64_t after, uint32_t limit);
POSTBAG_CHECK int postbag__scan_next(struct scan *s, struct scanned *out);
void postbag__scan_end(struct scan *s);
/* Confirms a jump of the bulk lane's scan from `after` to `seq` by a search from
 * the far side.  ECORRUPT: a page in the wrong place hides rows between. */
POSTBAG_CHECK int postbag__outbox_check_jump(
    const struct dest *d, int64_t after, int64_t seq);
/* The whole row: OK, ENOTFOUND, or an error. */
POSTBAG_CHECK int postbag__outbox_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);
/* Clears RETAIN if a newer retained value of the topic may have overtaken the
 * row: it has another priority, or this is a retry.  Only forwarding records
 * such values, in outbox_meta. */
POSTBAG_CHECK int postbag__outbox_clear_stale_retain(
    const struct dest *d, struct row *row, int is_retry);
/* Reads the four cursors, and restarts each lane from its cursor. */
POSTBAG_CHECK int postbag__outbox_load(
    const struct dest *d, struct lane lanes[POSTBAG__LANES]);
/* Writes one lane's cursor, reservation and counters, in a fenced transaction.
 * Returns EFENCED if the cursor in the database is ahead of ours. */
POSTBAG_CHECK int postbag__outbox_save(
    const struct dest *d, int lane, const struct lane *l, int64_t sent_hi);
/* Lowers the reservation to `begun`, since later rows were not sent. */
POSTBAG_CHECK int postbag__outbox_release(
    const struct dest *d, int lane, int64_t begun);
/* Records when the cursor moved.  This gives kept rows their published_at. */
POSTBAG_CHECK int postbag__outbox_note_ack(
    const struct dest *d, int lane, int64_t upto, const struct moment *now);

/* Hashes a key or a topic; the result is never 0.  A collision only makes two
 * keys wait for each other. */
uint32_t postbag__outbox_hash(const char *key);

#endif
