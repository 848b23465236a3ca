/* SPDX-License-Identifier: MIT */
/* See alarm.h.  Runs on the engine's thread. */
#include "maintenance/alarm.h"

#include "base/lesser.h"

enum { CHECK_US = 100 * 1000, DISK_US = 1000 * 1000 };
/* A pressure level ends only when the fill has fallen this far below the level's
 * threshold.  The unit is thousandths, so the level of 80 % ends below 75 %. */
enum { HYSTERESIS = 50 };

int postbag__alarm_level(int level, int64_t fill)
{
    static const int marks[] = {100, 95, 80, 50};

    for (unsigned i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        int64_t mark = marks[i] * 10 - (marks[i] <= level ? HYSTERESIS : 0);

        if (fill >= mark)
            return marks[i];
    }
    return 0;
}

int postbag__alarm_init(
    struct alarm *a, struct db *db, const struct postbag_config *config)
{
    a->config = config;
    a->is_due = 1;
    return config->on_pressure == NULL
               ? POSTBAG_OK
               : postbag__gauge_init(&a->gauge, db, config->port);
}

/* Returns 1 if it is time to check the pressure.  A check is due every DISK_US even
 * if the database has not changed, because other programs can fill the disk too. */
static int is_time(const struct alarm *a, int64_t now_us)
{
    if (now_us < a->next_us)
        return 0;
    return a->is_due || now_us >= a->next_us + DISK_US - CHECK_US;
}

int postbag__alarm_step(struct alarm *a, int64_t now_us, int did_change)
{
    struct postbag_pressure p = {.struct_size = sizeof(p)};
    int level;
    int err;

    if (a->config->on_pressure == NULL)
        return POSTBAG_OK;
    a->is_due |= did_change;
    if (!is_time(a, now_us))
        return POSTBAG_OK;
    a->next_us = now_us + CHECK_US;
    err = postbag__gauge_read(&a->gauge, &p);
    if (err != POSTBAG_OK)
        return err;
    a->is_due = 0;
    level = postbag__alarm_level(
        a->level, greater(greater(p.rows_fill, p.bytes_fill), p.free_fill));
    if (level == a->level)
        return POSTBAG_OK;
    a->level = level;
    a->config->on_pressure(a->config->pressure_ctx, level, &p);
    return POSTBAG_OK;
}

int64_t postbag__alarm_deadline(const struct alarm *a)
{
    return a->config->on_pressure != NULL && a->is_due ? a->next_us : INT64_MAX;
}
