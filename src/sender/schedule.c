/* SPDX-License-Identifier: MIT */
/* See schedule.h. */
#include "sender/schedule.h"

#include <string.h>

#include "base/error.h"
#include "postbag/port.h"

enum { DAY = 24 * 60, YEAR_S = 365 * 86400 };
/* We assume that a time server, if there is one, sets the clock within this many
 * minutes after boot. */
enum { CLOCK_WAIT = 5 };
/* schedule.word passes the application's decision about bulk to the engine in one
 * atomic value.  Its low WORD_BITS bits are these flags.  The higher bits say for
 * how many seconds the decision applies. */
enum { WORD_IS_SET = 1, WORD_ALLOWS = 2, WORD_BITS = 2 };

/* ---- the option ---- */

/* Reads H:MM or HH:MM and the blanks around it.  Returns minutes, or -1. */
static int take_time(const char **at)
{
    const char *text = *at + strspn(*at, " ");
    size_t digits = strspn(text, "0123456789");
    const char *mm = text + digits + 1;
    int hours = 0;

    if (digits < 1 || digits > 2 || text[digits] != ':' ||
        strspn(mm, "0123456789") != 2 || mm[0] > '5')
        return -1;
    for (size_t i = 0; i < digits; i++)
        hours = hours * 10 + (text[i] - '0');
    *at = mm + 2 + strspn(mm + 2, " ");
    return hours * 60 + (mm[0] - '0') * 10 + (mm[1] - '0');
}

/* Parses one span, such as 22:00-06:00.  Returns a pointer to the rest of the text,
 * or NULL if the span is invalid. */
static const char *take_span(struct schedule *s, const char *text)
{
    int from = take_time(&text);
    int to;

    if (s->count == SCHEDULE_SPANS || from < 0 || *text++ != '-')
        return NULL;
    to = take_time(&text);
    if (to < 0 || from >= DAY || to > DAY || from == to)
        return NULL;
    s->spans[s->count].from = from;
    s->spans[s->count++].minutes = to > from ? to - from : to + DAY - from;
    return text;
}

int postbag__schedule_read(
    struct schedule *s, const char *hours, struct postbag_fault *why)
{
    const char *rest;

    s->is_always = strcmp(hours, "always") == 0;
    if (s->is_always || strcmp(hours, "never") == 0)
        return POSTBAG_OK;
    rest = take_span(s, hours);
    while (rest != NULL && *rest == ',')
        rest = take_span(s, rest + 1);
    if (rest != NULL && *rest == '\0')
        return POSTBAG_OK;
    return postbag__fail(why, POSTBAG_EINVAL,
        "option bulk_hours must be always, never, or up to 8 times of day,"
        " as 22:00-06:00,12:00-12:15");
}

/* ---- whether bulk may be sent now ---- */

void postbag__schedule_overrule(
    struct schedule *s, int is_allowed, uint32_t for_s)
{
    unsigned word =
        (for_s < YEAR_S ? for_s : YEAR_S) << WORD_BITS | WORD_IS_SET;

    atomic_store(&s->word, is_allowed ? word | WORD_ALLOWS : word);
}

/*
 * Returns 1 if the time is within bulk_hours.
 *
 * If the wall clock is not set, the time of day is unknown.  Bulk should still be
 * sent for part of each day.  So we assume that the first span of bulk_hours begins
 * CLOCK_WAIT minutes after boot.
 */
static int is_in_hours(
    const struct schedule *s, int64_t now_us, int64_t wall_ms)
{
    int64_t minute = wall_ms / 60000;

    if (wall_ms < POSTBAG_CLOCK_IS_SET_MS) {
        minute = now_us / 60000000 - CLOCK_WAIT;
        if (minute < 0)
            return 0;
        minute += s->spans[0].from;
    }
    for (int i = 0; i < s->count; i++)
        if ((minute + DAY - s->spans[i].from) % DAY < s->spans[i].minutes)
            return 1;
    return 0;
}

int postbag__schedule_is_open(
    struct schedule *s, int64_t now_us, int64_t wall_ms)
{
    unsigned word = atomic_exchange(&s->word, 0);

    if (word != 0) {
        s->is_allowed = (word & WORD_ALLOWS) != 0;
        s->until_us = now_us + (int64_t)(word >> WORD_BITS) * 1000000;
    }
    return postbag__schedule_allows(s, now_us, wall_ms);
}

int postbag__schedule_allows(
    const struct schedule *s, int64_t now_us, int64_t wall_ms)
{
    if (now_us < s->until_us)
        return s->is_allowed;
    return s->is_always || is_in_hours(s, now_us, wall_ms);
}
