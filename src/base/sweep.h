/* SPDX-License-Identifier: MIT */
/* Paces a job that makes repeated passes through a table.  Each pass must read
 * again the rows that the previous pass left in the table.  The more such rows
 * there are, the longer the pause between the passes.  So the work per second stays
 * the same, whatever the table's size.  This module does no I/O. */
#ifndef POSTBAG_SRC_BASE_SWEEP_H
#define POSTBAG_SRC_BASE_SWEEP_H

#include <stdint.h>

enum { SWEEP_ROWS = 256, SWEEP_PAUSE_US = 500 * 1000, SWEEP_ROW_US = 5 * 1000 };

/* Start with all zeros. */
struct sweep {
    int64_t after; /* the pass continues after this row */
    /* How many rows the next pass has to read again, because this pass did not
     * remove them. */
    int64_t skipped;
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
