/* SPDX-License-Identifier: MIT */
/* See write_stall.h. */
#include "engine/write_stall.h"

#include "postbag/postbag.h"

enum {
    LOCKED_US = 5 * 1000 * 1000,
    FAILED_US = 1000 * 1000,
    QUIET_US = 10 * 1000 * 1000
};

static enum write_stall_change note_failure(
    struct write_stall *s, int64_t now_us, int err)
{
    int64_t wait_us = err == POSTBAG_EBUSY ? LOCKED_US : FAILED_US;

    if (s->err == POSTBAG_OK)
        s->since_us = now_us;
    s->err = err;
    if (s->is_reported || now_us < s->quiet_us ||
        now_us - s->since_us < wait_us)
        return WRITE_STALL_SAME;
    s->is_reported = 1;
    return WRITE_STALL_BEGAN;
}

enum write_stall_change postbag__write_stall_note(
    struct write_stall *s, int64_t now_us, int err, int wrote)
{
    int was_reported = s->is_reported;

    if (err == POSTBAG_EBUSY || err == POSTBAG_ENOSPC || err == POSTBAG_EIO)
        return note_failure(s, now_us, err);
    if (err != POSTBAG_OK || !wrote || s->err == POSTBAG_OK)
        return WRITE_STALL_SAME;
    s->err = POSTBAG_OK;
    s->is_reported = 0;
    s->quiet_us = was_reported ? now_us + QUIET_US : s->quiet_us;
    return was_reported ? WRITE_STALL_OVER : WRITE_STALL_SAME;
}

const char *postbag__write_stall_name(const struct write_stall *s)
{
    if (!s->is_reported)
        return "";
    if (s->err == POSTBAG_EBUSY)
        return "locked";
    return s->err == POSTBAG_ENOSPC ? "full" : "failing";
}
