/* SPDX-License-Identifier: MIT */
/*
 * Connection windows: bulk (priority 0) is sent only at the times of option
 * bulk_hours, or while the firmware allows it.  Urgent messages, commands and
 * the health message go at any time, so the connections stay.
 */
#ifndef POSTBAG_BULK_H
#define POSTBAG_BULK_H

#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/**
 * Overrule option bulk_hours for a while, from the engine's next step on; also
 * before postbag_start.  The last call counts.  What is in flight is not called
 * back.  It is of this engine alone, and is not kept in the database.
 * @param p           NULL: nothing happens
 * @param is_allowed  0: bulk waits; else it is sent (but not while paused)
 * @param for_s       seconds, by the time since boot, after which bulk_hours
 *                    holds again: a firmware that forgets strands no message.
 *                    More than a year is a year; 0: it holds again now
 * Thread: any; a signal handler as for postbag_link_hint.  Blocks: no.
 */
POSTBAG_API void postbag_allow_bulk(
    struct postbag *p, int is_allowed, uint32_t for_s);

#ifdef __cplusplus
}
#endif

#endif
