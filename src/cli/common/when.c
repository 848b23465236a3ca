/* SPDX-License-Identifier: MIT */
/* See when.h.  Times are parsed by hand, more strictly than strptime would do it:
 * stray blanks, missing digits and dates such as 31 February are rejected. */
#include "common/when.h"

#include <stddef.h>
#include <sys/timex.h>
#include <time.h>

#include "postbag/linux.h"
#include "postbag/port.h"

/* Read exactly `digits` digits.  Returns their value, or -1 if a digit is
 * missing or the value exceeds `most`. */
static int take_number(const char **at, int digits, int most)
{
    int n = 0;

    for (; digits > 0; digits--, ++*at) {
        if (**at < '0' || **at > '9')
            return -1;
        n = n * 10 + (**at - '0');
    }
    return n > most ? -1 : n;
}

/* Consume the next character if it is `a` or `b`.  Returns 0 for `a`, 1 for `b`,
 * and -1 for any other character. */
static int take_one(const char **at, char a, char b)
{
    if (**at != a && **at != b)
        return -1;
    return *(*at)++ == a ? 0 : 1;
}

/* Read hh:mm.  Returns it in minutes, or -1. */
static int take_clock(const char **at)
{
    int hours = take_number(at, 2, 23);
    int between = hours < 0 ? -1 : take_one(at, ':', ':');
    int minutes = between < 0 ? -1 : take_number(at, 2, 59);

    return minutes < 0 ? -1 : hours * 60 + minutes;
}

static int take_date(const char **at, int64_t *seconds)
{
    struct tm tm = {0};
    int day;

    tm.tm_year = take_number(at, 4, 9999) - 1900;
    if (tm.tm_year < -1900 || take_one(at, '-', '-') < 0)
        return -1;
    tm.tm_mon = take_number(at, 2, 12) - 1;
    if (tm.tm_mon < 0 || take_one(at, '-', '-') < 0)
        return -1;
    day = tm.tm_mday = take_number(at, 2, 31);
    /* timegm turns a date such as 31 February into one in March.  That changes
     * tm_mday, which is how the next line detects an invalid day. */
    *seconds = (int64_t)timegm(&tm);
    return day > 0 && tm.tm_mday == day ? 0 : -1;
}

/* Read the digits after the decimal point, and return them as whole
 * milliseconds.  Returns -1 if there is no digit. */
static int take_fraction(const char **at)
{
    int ms = 0;
    int count = 0;

    for (; **at >= '0' && **at <= '9'; ++*at, count++)
        if (count < 3)
            ms = ms * 10 + (**at - '0');
    if (count == 0)
        return -1;
    for (; count < 3; count++)
        ms *= 10;
    return ms;
}

/* Read hh:mm:ss and an optional fraction.  Second 60 is a leap second. */
static int take_time(const char **at, int64_t *ms)
{
    int minutes = take_clock(at);
    int seconds;
    int fraction = 0;

    if (minutes < 0 || take_one(at, ':', ':') < 0)
        return -1;
    seconds = take_number(at, 2, 60);
    if (**at == '.') {
        ++*at;
        fraction = take_fraction(at);
    }
    *ms += ((int64_t)minutes * 60 + seconds) * 1000 + fraction;
    return seconds < 0 || fraction < 0 ? -1 : 0;
}

/* Read Z or an offset such as +01:00, and convert *ms to UTC. */
static int take_offset(const char **at, int64_t *ms)
{
    int is_behind;
    int minutes;

    if (take_one(at, 'Z', 'z') >= 0)
        return 0;
    is_behind = take_one(at, '+', '-');
    if (is_behind < 0)
        return -1;
    minutes = take_clock(at);
    *ms += (is_behind ? 60000 : -60000) * (int64_t)minutes;
    return minutes < 0 ? -1 : 0;
}

int when_read(const char *text, int64_t *ms)
{
    int64_t seconds;

    if (take_date(&text, &seconds) != 0)
        return -1;
    *ms = seconds * 1000;
    if (*text == '\0')
        return 0;
    /* `date --rfc-3339` writes a space instead of the T. */
    if (*text == ' ')
        ++text;
    else if (take_one(&text, 'T', 't') < 0)
        return -1;
    if (take_time(&text, ms) != 0 || take_offset(&text, ms) != 0)
        return -1;
    return *text == '\0' ? 0 : -1;
}

/* ---- the clocks -------------------------------------------------------- */

int64_t when_wall_ms(void)
{
    const struct postbag_port *port = postbag_linux_port();

    return port->wall_ms(port->ctx);
}

int64_t when_boot_us(void)
{
    const struct postbag_port *port = postbag_linux_port();

    return port->mono_us(port->ctx);
}

int64_t when_boot_ms(void)
{
    return when_boot_us() / 1000;
}

int when_is_set(void)
{
    return when_wall_ms() >= POSTBAG_CLOCK_IS_SET_MS;
}

int when_is_synchronized(void)
{
    const struct postbag_port *port = postbag_linux_port();
    struct timex state = {0};

    /* is_clock_unsynced also returns 0 if it cannot read the kernel's clock
     * state.  So first check with adjtimex that the state is readable. */
    return adjtimex(&state) >= 0 && !port->is_clock_unsynced(port->ctx);
}
