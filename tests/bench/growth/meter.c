/* SPDX-License-Identifier: MIT */
#include "meter.h"

#include <sqlite3.h>

#include "tempdb.h"
#include "unit.h"

enum { CONNECTIONS = 16, OPERATIONS = 16, PAGE_BYTES = 4096 };

struct cost {
    const char *operation;
    long long steps, bytes;
    /* The size of the database, for an operation that may read the whole file once.
     * Its `bytes` may grow about as much as this size does. It is 0 for an
     * operation whose cost must stay constant. */
    long long file_bytes;
    int most_steps;
    char dearest[200];
};

static sqlite3 *connections[CONNECTIONS];
static struct cost now, costs[2 * OPERATIONS];
static int count;

static void replace_connection(const sqlite3 *old, sqlite3 *db)
{
    int i = 0;

    while (i < CONNECTIONS - 1 && connections[i] != old)
        i++;
    assert_ptr_equal(connections[i], old);
    connections[i] = db;
}

static int trace(unsigned event, void *db, void *statement, void *unused)
{
    int steps;
    int pages;
    int highest;

    (void)unused;
    if (event == SQLITE_TRACE_CLOSE) {
        replace_connection(db, NULL);
        return 0;
    }
    steps = sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, 1);
    sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_MISS, &pages, &highest, 1);
    now.steps += steps;
    now.bytes += (long long)pages * PAGE_BYTES;
    if (steps > now.most_steps) {
        now.most_steps = steps;
        (void)snprintf(
            now.dearest, sizeof(now.dearest), "%s", sqlite3_sql(statement));
    }
    return 0;
}

static int watch(sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    (void)error;
    (void)api;
    replace_connection(NULL, db);
    return sqlite3_trace_v2(
        db, SQLITE_TRACE_PROFILE | SQLITE_TRACE_CLOSE, trace, db);
}

void meter_cool(void)
{
    for (int i = 0; i < CONNECTIONS; i++)
        if (connections[i] != NULL)
            sqlite3_db_release_memory(connections[i]);
}

void meter_start(void)
{
    meter_cool();
    memset(&now, 0, sizeof(now));
}

void meter_flat(const char *operation, int repeats)
{
    assert_true(count < 2 * OPERATIONS && now.steps > 0);
    now.operation = operation;
    now.steps /= repeats;
    now.bytes /= repeats;
    costs[count++] = now;
}

void meter_once(const char *operation, sqlite3 *db)
{
    meter_flat(operation, 1);
    costs[count - 1].file_bytes = sql_get(db, "PRAGMA page_count") * PAGE_BYTES;
}

static int holds(const struct cost *small, const struct cost *large)
{
    if (small->file_bytes != 0)
        return large->bytes - small->bytes <=
               (large->file_bytes - small->file_bytes) * 11 / 10;
    return 2 * large->steps <= 3 * small->steps &&
           2 * large->bytes <= 3 * small->bytes;
}

int meter_compare(
    const char *name, void (*run)(const void *mix, int rows), const void *mix)
{
    const char *given = getenv("POSTBAG_ROWS");
    int rows = given != NULL ? (int)strtol(given, NULL, 10) : 1024;
    int missed = 0;

    assert_in_range(rows, 1024, 1000000);
    sqlite3_auto_extension((void (*)(void))watch);
    count = 0;
    run(mix, rows);
    run(mix, 10 * rows);
    for (int i = 0; i < count / 2; i++) {
        const struct cost *small = &costs[i];
        const struct cost *large = &costs[count / 2 + i];
        const char *bound = small->file_bytes != 0 ? "read once" : "flat";
        int is_ok = holds(small, large);

        printf("| %s | %s | %lld | %lld | %lld | %lld | %s%s |\n", name,
            small->operation, small->steps, large->steps, small->bytes,
            large->bytes,
            is_ok ? bound : "GROWS: ", is_ok ? "" : large->dearest);
        missed += !is_ok;
    }
    return missed;
}
