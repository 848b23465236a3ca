/* SPDX-License-Identifier: MIT */
/* Formats and parses RFC 3339 times, for the years 1 to 9999.  It avoids libc's
 * gmtime, which has global state. */
#include "base/rfc3339.h"

#include <string.h>

#include "base/lesser.h"

enum { DAY_S = 86400 };

struct date {
    unsigned year, month, day;
};

/*
 * Converts days since 1970-01-01 to a date of the Gregorian calendar.  The
 * calculation uses eras of 400 years, which have 146,097 days each.  Its years
 * begin in March, so that a leap day is the last day of its year.
 */
static struct date date_of(int64_t days)
{
    uint32_t shifted = (uint32_t)(days + 719468); /* since 0000-03-01 */
    uint32_t era = shifted / 146097;
    uint32_t in_era = shifted - era * 146097;
    uint32_t year =
        (in_era - in_era / 1460 + in_era / 36524 - in_era / 146096) / 365;
    uint32_t in_year = in_era - (365 * year + year / 4 - year / 100);
    uint32_t month = (5 * in_year + 2) / 153; /* 0 = March */
    struct date d;

    d.day = in_year - (153 * month + 2) / 5 + 1;
    d.month = month < 10 ? month + 3 : month - 9;
    d.year = year + era * 400 + (d.month <= 2);
    return d;
}

static int64_t floor_divide(int64_t a, int64_t b)
{
    return a / b - (a % b < 0);
}

/* Writes the digits of n from right to left, starting at `last`.  The field must
 * already be filled with '0'.  snprintf is avoided, because it would take a tenth
 * of the time that the engine spends on a message. */
static void put_number(char *last, unsigned n)
{
    for (; n > 0; n /= 10)
        *last-- = (char)('0' + n % 10);
}

void postbag__rfc3339(int64_t wall_ms, char out[RFC3339_SIZE])
{
    int64_t ms =
        greater(lesser(wall_ms, RFC3339_LATEST_MS), RFC3339_EARLIEST_MS);
    int64_t s;
    int64_t days;
    unsigned clock;
    struct date d;

    s = floor_divide(ms, 1000);
    days = floor_divide(s, DAY_S);
    clock = (unsigned)(s - days * DAY_S);
    d = date_of(days);
    memcpy(out, "0000-00-00T00:00:00.000Z", RFC3339_SIZE);
    put_number(out + 3, d.year);
    put_number(out + 6, d.month);
    put_number(out + 9, d.day);
    put_number(out + 12, clock / 3600);
    put_number(out + 15, clock / 60 % 60);
    put_number(out + 18, clock % 60);
    put_number(out + 22, (unsigned)(ms - s * 1000));
}

/* Returns 1 if `text` starts with `pattern`.  In the pattern, '0' matches any
 * digit, and 'T' matches 'T' or 't'. */
static int starts_like(const char *text, const char *pattern)
{
    for (; *pattern != '\0'; pattern++, text++) {
        int is_digit = *text >= '0' && *text <= '9';
        int is_same = *text == *pattern || (*pattern == 'T' && *text == 't');

        if (*pattern == '0' ? !is_digit : !is_same)
            return 0;
    }
    return 1;
}

static int two_digits(const char *text)
{
    return (text[0] - '0') * 10 + text[1] - '0';
}

static int is_day(int year, int month, int day)
{
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    int is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);

    return month >= 1 && month <= 12 && day >= 1 &&
           day <= days[month - 1] + (month == 2 && is_leap);
}

static int is_date(const char *text)
{
    return is_day(two_digits(text) * 100 + two_digits(text + 2),
        two_digits(text + 5), two_digits(text + 8));
}

static int is_hour_and_minute(const char *text)
{
    return starts_like(text, "00:00") && two_digits(text) < 24 &&
           two_digits(text + 3) < 60;
}

int postbag__rfc3339_is_valid(const char *text)
{
    const char *zone;

    if (!starts_like(text, "0000-00-00T00:00:00") || !is_date(text) ||
        !is_hour_and_minute(text + 11) || two_digits(text + 17) > 60)
        return 0;
    zone = text + 19;
    if (starts_like(zone, ".0"))
        zone += 1 + strspn(zone + 1, "0123456789");
    if (*zone == '+' || *zone == '-')
        return is_hour_and_minute(zone + 1) && zone[6] == '\0';
    return strcmp(zone, "Z") == 0 || strcmp(zone, "z") == 0;
}

/* Skips one character if it is in the set. */
static int skip(const char **at, const char *set)
{
    int is_in = **at != '\0' && strchr(set, **at) != NULL;

    *at += is_in;
    return is_in;
}

/* Reads an optional separator and two digits, and returns 1.  If the digits are
 * missing, returns 0 and does not advance *at. */
static int take_field(const char **at, const char *separators, int *out)
{
    const char *text = *at;

    (void)skip(&text, separators);
    if (!starts_like(text, "00"))
        return 0;
    *out = two_digits(text);
    *at = text + 2;
    return 1;
}

/* The inverse of date_of. */
static int64_t days_of(int year, int month, int day)
{
    /* Add one era of 400 years, so that `y` is never negative. */
    int64_t y = year + 400 - (month <= 2);

    return y * 365 + y / 4 - y / 100 + y / 400 +
           (153 * ((month + 9) % 12) + 2) / 5 + day - 1 - 719468 - 146097;
}

/* Reads a week and a weekday, as in "01-6".  A week belongs to the year of its
 * Thursday. */
static int take_week_date(const char **at, int year, int64_t *days_out)
{
    int64_t fourth = days_of(year, 1, 4); /* is always in week 1 */
    int64_t since_monday = fourth + 3 - 7 * floor_divide(fourth + 3, 7);
    int week = 0;

    if (!take_field(at, "", &week))
        return 0;
    (void)skip(at, "-");
    int64_t monday = fourth - since_monday + INT64_C(7) * (week - 1);

    *days_out = monday + **at - '1';
    return skip(at, "1234567") && week >= 1 &&
           monday + 3 < days_of(year + 1, 1, 1);
}

/* Reads a calendar date, an ordinal date or a week date, as days since 1970. */
static int take_date(const char **at, int64_t *days_out)
{
    int century = 0;
    int year = 0;
    int month = 0;
    int day = 0;

    if (!take_field(at, "", &century) || !take_field(at, "", &year))
        return 0;
    year += century * 100;
    (void)skip(at, "-");
    if (skip(at, "Ww"))
        return take_week_date(at, year, days_out);
    if (starts_like(*at, "000") && !starts_like(*at, "0000")) {
        day = two_digits(*at) * 10 + (*at)[2] - '0';
        *at += 3;
        *days_out = days_of(year, 1, day);
        return day >= 1 && *days_out < days_of(year + 1, 1, 1);
    }
    if (!take_field(at, "", &month) || !take_field(at, "-", &day) ||
        !is_day(year, month, day))
        return 0;
    *days_out = days_of(year, month, day);
    return 1;
}

/* Reads the digits of a decimal fraction of a unit, and returns it in ms. */
static int64_t take_fraction(const char **at, int64_t unit_ms)
{
    enum { BILLION = 1000000000 };
    int64_t billionths = 0;

    for (int64_t place = BILLION / 10; starts_like(*at, "0"); place /= 10)
        billionths += place * (*(*at)++ - '0');
    return billionths * unit_ms / BILLION;
}

/* Reads a time zone as minutes east of UTC.  Returns 1 if `text` is empty, or is a
 * valid zone with nothing after it. */
static int read_zone(const char *text, int *minutes_out)
{
    int hours = 0;
    int minutes = 0;
    int sign = *text == '-' ? -1 : 1;

    if (!skip(&text, "+-"))
        (void)skip(&text, "Zz");
    else if (take_field(&text, "", &hours))
        (void)take_field(&text, ":", &minutes);
    else
        return 0;
    *minutes_out = sign * (hours * 60 + minutes);
    return *text == '\0' && hours < 24 && minutes < 60;
}

/* A time as it was written, which may be ambiguous or impossible. */
struct written {
    int64_t days, clock_ms, wall_ms;
    int hour, has_minute, has_empty_fraction, has_zone;
};

static int read_written(const char *text, struct written *out)
{
    enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };
    int64_t last_unit_ms = HOUR_MS;
    int minute = 0;
    int second = 0;
    int zone = 0;

    *out = (struct written){0};
    if (text == NULL || !take_date(&text, &out->days) || !skip(&text, "Tt ") ||
        !take_field(&text, "", &out->hour))
        return 0;
    out->has_minute = take_field(&text, ":", &minute);
    if (out->has_minute)
        last_unit_ms = take_field(&text, ":", &second) ? 1000 : MINUTE_MS;
    out->clock_ms = ((out->hour * INT64_C(60) + minute) * 60 + second) * 1000;
    if (skip(&text, ".,")) {
        out->has_empty_fraction = !starts_like(text, "0");
        out->clock_ms += take_fraction(&text, last_unit_ms);
    }
    (void)skip(&text, " ");
    out->has_zone = *text != '\0';
    if (!read_zone(text, &zone) || out->hour > 24 || minute > 59 || second > 60)
        return 0;
    out->wall_ms =
        out->days * DAY_S * 1000 + out->clock_ms - (int64_t)zone * MINUTE_MS;
    return 1;
}

int postbag__iso8601_read(const char *text, int64_t *wall_ms_out)
{
    struct written w;

    if (!read_written(text, &w) || !w.has_minute)
        return 0;
    *wall_ms_out = w.wall_ms;
    return 1;
}

int postbag__iso8601_read_zoned(const char *text, int64_t *wall_ms_out)
{
    struct written w;

    if (!read_written(text, &w) || !w.has_zone || w.has_empty_fraction ||
        (w.hour == 24 && w.clock_ms != INT64_C(1000) * DAY_S) ||
        w.days < days_of(1, 1, 1) || w.wall_ms < RFC3339_EARLIEST_MS ||
        w.wall_ms > RFC3339_LATEST_MS)
        return 0;
    *wall_ms_out = w.wall_ms;
    return 1;
}
