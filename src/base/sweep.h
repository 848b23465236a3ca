/* SPDX-License-Identifier: MIT */
/* Paces repeated passes over a table, so that they cost the same per second
 * whatever the table's size.  It does no I/O. */
#ifndef POSTBAG_SRC_BASE_SWEEP_H
#define POSTBAG_SRC_BASE_SWEEP_H

#include <stdint.h>

enum { SWEEP_ROWS = 256, SWEEP_PAUSE_US = 500 * 1000, SWEEP_ROW_US = 5 * 1000 };

/* Start with all zeros. */
struct sweep {
    int64_t after;   /* the pass continues after this row */
    int64_t skipped; /* rows that the next pass will read again */
    int64_t next_us; /* earliest time of the next step */
};

/* Ends a pass, and schedules the next one, which starts after the row `after`.  The
 * pause grows with the number of skipped rows. */
static inline void sweep_restart(struct sweep *s, int64_t after, int64_t now_us)
{
    *s = (struct sweep){.after = after,
        .next_us = now_us + SWEEP_PAUSE_US + s->skipped * SWEEP_ROW_US};
}

#endif
