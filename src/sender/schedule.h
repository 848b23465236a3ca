/* SPDX-License-Identifier: MIT */
/*
 * Decides whether bulk may be sent now.  Normally the times of day in option
 * bulk_hours decide.  A call of postbag_allow_bulk overrules them for the duration
 * that it names.  This module does no I/O.  It runs on the engine's thread, except
 * for postbag__schedule_overrule.
 */
#ifndef POSTBAG_SRC_SCHEDULE_H
#define POSTBAG_SRC_SCHEDULE_H

#include <stdatomic.h>

#include "postbag/postbag.h"

enum { SCHEDULE_SPANS = 8 };

struct schedule {
    struct {
        int from, minutes; /* start (minutes after midnight) and length */
    } spans[SCHEDULE_SPANS];
    int count;
    int is_always;
    /* The arguments of a postbag_allow_bulk call that is not applied yet, packed
     * into one word; 0 if there is no such call. */
    atomic_uint word;
    int is_allowed;   /* the last postbag_allow_bulk's decision */
    int64_t until_us; /* when that decision ends */
};

/* Parses `hours` into *s, which must be all zeros.  Returns OK or EINVAL. */
POSTBAG_CHECK int postbag__schedule_read(
    struct schedule *s, const char *hours, struct postbag_fault *why);
/* Implements postbag_allow_bulk.  Any thread may call it. */
void postbag__schedule_overrule(
    struct schedule *s, int is_allowed, uint32_t for_s);
int postbag__schedule_is_open(
    struct schedule *s, int64_t now_us, int64_t wall_ms);
/* Returns whether bulk may be sent at the given time, which may be in the
 * future.  Unlike postbag__schedule_is_open, it ignores a postbag_allow_bulk
 * call that is not applied yet. */
int postbag__schedule_allows(
    const struct schedule *s, int64_t now_us, int64_t wall_ms);

#endif
