/* SPDX-License-Identifier: MIT */
#include "query/loss_store.h"

#include <stdio.h>
#include <string.h>

#include "base/lesser.h"
#include "schema/meta_keys.h"

#define ID(name) POSTBAG_PROBLEM_##name,
const uint8_t postbag__loss_ids[] = {POSTBAG_LOSS_MAP(ID)};

/* The loss counts are stored as a JSON array of numbers, and this enum names
 * the array's indexes.  The first three numbers say when the array was saved.
 * From index PAIRS on, each kind of loss has two numbers: its count, and the
 * age in seconds of its latest loss. */
enum { WALL_MS, MONO_MS, BOOT, PAIRS, NUMBERS = PAIRS + 2 * LOSS_TOTALS };
enum { MAX_AGE_S = 1 << 29 };

/* Reads the destination's JSON array of loss counts into `n`.  If the array is
 * missing or malformed, `n` keeps its zeros. */
static int read_numbers(struct db *db, const char *dest, int64_t n[NUMBERS])
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT value FROM json_each((SELECT value FROM outbox_meta"
        " WHERE key = '" META_LOSSES "' || ?1 AND json_valid(value)))",
        SQL_TEXT(dest));

    for (int i = 0; err == 1 && i < NUMBERS; err = postbag__row(&s))
        n[i++] = postbag__col_i64(&s, 0);
    return postbag__sql_end(&s, err);
}

/* Returns the time that lies age_s seconds before `then`.  The result is in seconds
 * since this boot, modulo 2^32. */
static uint32_t time_of(
    const struct moment *then, uint32_t age_s, const struct moment *now)
{
    int64_t ago_s = postbag__moment_age_ms(then, now) / 1000 + age_s;

    return (uint32_t)(now->mono_ms / 1000 - lesser(ago_s, MAX_AGE_S));
}

int postbag__losses_read(struct db *db, const char *dest,
    const struct moment *now, struct postbag_problem out[LOSS_TOTALS])
{
    struct postbag_problem *drops = &out[LOSS_limit_drops];
    int64_t n[NUMBERS] = {0};
    struct stmt s;
    int err = read_numbers(db, dest, n);
    struct moment then = {.wall_ms = n[WALL_MS], .mono_ms = n[MONO_MS]};

    if (err != POSTBAG_OK)
        return err;
    memcpy(then.boot, &n[BOOT], BOOT_MARK);
    for (int i = 0; i < LOSS_TOTALS; i++) {
        out[i].count = (uint32_t)n[PAIRS + 2 * i];
        out[i].last_s = time_of(&then, (uint32_t)n[PAIRS + 2 * i + 1], now);
    }
    err = SQL_SELECT(db, &s,
        "SELECT total(n), max(at_ms) FROM outbox_lost"
        " WHERE dest = ?1 AND reason IN ('limit', 'dead_overflow', 'detached')",
        SQL_TEXT(dest));
    if (err == 1 && drops->count != (uint32_t)postbag__col_i64(&s, 0)) {
        /* The saved count differs from outbox_lost, so it does not include the
         * latest drops yet.  Take the count from outbox_lost instead, and compute
         * the age of the latest drop from the wall-clock time in that table. */
        then = (struct moment){.wall_ms = postbag__col_i64(&s, 1)};
        drops->count = (uint32_t)postbag__col_i64(&s, 0);
        drops->last_s = time_of(&then, 0, now);
    }
    return postbag__sql_end(&s, err);
}

int postbag__losses_write(struct db *db, const char *dest,
    const struct moment *now, const struct postbag_problem totals[LOSS_TOTALS])
{
    char text[NUMBERS * sizeof("-9223372036854775808")];
    uint32_t now_s = (uint32_t)(now->mono_ms / 1000);
    int64_t boot;

    memcpy(&boot, now->boot, BOOT_MARK);
    (void)snprintf(text, sizeof(text), "[%lld,%lld,%lld",
        (long long)now->wall_ms, (long long)now->mono_ms, (long long)boot);
    for (int i = 0; i < LOSS_TOTALS; i++) {
        int32_t age_s = (int32_t)(now_s - totals[i].last_s);
        size_t len = strlen(text);

        (void)snprintf(text + len, sizeof(text) - len, ",%lu,%ld",
            (unsigned long)totals[i].count, age_s < 0 ? 0 : (long)age_s);
    }
    return SQL_RUN(db,
        "REPLACE INTO outbox_meta VALUES ('" META_LOSSES "' || ?1, ?2 || ']')",
        SQL_TEXT(dest), SQL_TEXT(text));
}
