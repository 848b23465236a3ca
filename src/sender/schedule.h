/* SPDX-License-Identifier: MIT */
/*
 * Decides whether bulk may be sent now.  A call of postbag_allow_bulk decides
 * for as long as it lasts; otherwise the times of day in option bulk_hours do.
 * Pure.  Engine thread only, except for postbag__schedule_overrule.
 */
#ifndef POSTBAG_SRC_SCHEDULE_H
#define POSTBAG_SRC_SCHEDULE_H

#include <stdatomic.h>

#include "postbag/postbag.h"

enum { SCHEDULE_SPANS = 8 };

struct schedule {
    struct {
        int from, minutes; /* from: minute of the day */
    } spans[SCHEDULE_SPANS];
    int count;
    int is_always;
    atomic_uint word; /* a new postbag_allow_bulk, encoded; 0: none */
    int is_allowed;   /* the last postbag_allow_bulk's decision */
    int64_t until_us; /* when that decision ends */
};

/* Parses `hours` into *s, which must be all zeros.  Returns OK or EINVAL. */
POSTBAG_CHECK int postbag__schedule_read(
    struct schedule *s, const char *hours, struct postbag_fault *why);
/* As postbag_allow_bulk.  Any thread. */
void postbag__schedule_overrule(
    struct schedule *s, int is_allowed, uint32_t for_s);
int postbag__schedule_is_open(
    struct schedule *s, int64_t now_us, int64_t wall_ms);
/* Like _is_open, but for any time, and without applying a new
 * postbag_allow_bulk. */
int postbag__schedule_allows(
    const struct schedule *s, int64_t now_us, int64_t wall_ms);

#endif
