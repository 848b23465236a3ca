/* SPDX-License-Identifier: MIT */
/* See time_form.h. */
#include "sender/envelope/time_form.h"

#include "base/rfc3339.h"
#include "base/utf8.h"
#include "sender/envelope/json_event.h"

/* Is created_ms in seconds, or in a finer unit than milliseconds?
 *
 * The seconds since 1970 are also what an unset clock shows after about 20 days.  So they
 * count only if this boot's clock is set, and the boot is too young to explain them.  A
 * row with mono_ms has its time from the clock. */
static int has_wrong_unit(const struct row *row, const struct moment *now)
{
    enum { YEAR_2001_S = 1000000000, DAY_S = 86400 };
    int64_t n = row->created_ms;

    return row->mono_ms <= 0 &&
           (n > RFC3339_LATEST_MS ||
               (now->wall_ms >= POSTBAG_CLOCK_IS_SET_MS && n > now->mono_ms &&
                   n >= YEAR_2001_S && n <= now->wall_ms / 1000 + DAY_S));
}

static void warn_once(const struct time_form *f, int *has_warned,
    const struct row *row, const char *text)
{
    char topic[64];

    if (*has_warned || f->log == NULL)
        return;
    *has_warned = 1;
    postbag__printable(topic, sizeof(topic), row->topic);
    postbag__log(f->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "message %lld on %s has no usable time: %s; this is logged only once",
        (long long)row->seq, topic, text);
}

int postbag__time_form_check(struct time_form *f, struct db *db,
    const struct row *row, const struct moment *now)
{
    int own = postbag__own_time_read(db, row->headers, &f->own_ms);

    if (own < 0)
        return own;
    f->own = (enum own_time)own;
    if (own == OWN_TIME_BAD)
        warn_once(f, &f->has_warned_of_header, row,
            "the header time must have " OWN_TIME_FORM);
    if (own == OWN_TIME_NONE && has_wrong_unit(row, now))
        warn_once(f, &f->has_warned_of_column, row,
            "created_ms must be in milliseconds since 1970");
    return POSTBAG_OK;
}

void postbag__time_form_apply(const struct time_form *f, struct attributes *a)
{
    if (f->own == OWN_TIME_GOOD) {
        postbag__rfc3339(f->own_ms, a->when);
        a->time = a->when;
        a->time_quality = NULL;
    } else if (f->own == OWN_TIME_BAD) {
        a->time = NULL;
        a->time_quality = "unset";
    }
}
