/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests how Postbag copes when SQLite runs out of memory. The trials make one of
 * SQLite's allocations after another fail. */
#include <sqlite3.h>
#include <stdio.h>

#include "torture.h"

static sqlite3_mem_methods real;

static void *no_malloc(int size)
{
    return injector_check(FAULT_SQLITE_MEMORY, 0) ? NULL : real.xMalloc(size);
}

static void *no_realloc(void *block, int size)
{
    return injector_check(FAULT_SQLITE_MEMORY, 0) ? NULL
                                                  : real.xRealloc(block, size);
}

/* Installs the failing allocator in SQLite, and returns 1 on success. Lookaside
 * is switched off, so that every allocation reaches that allocator. */
static int take_place(void)
{
    sqlite3_mem_methods mine;

    if (sqlite3_config(SQLITE_CONFIG_GETMALLOC, &real) != SQLITE_OK)
        return 0;
    mine = real;
    mine.xMalloc = no_malloc;
    mine.xRealloc = no_realloc;
    return sqlite3_config(SQLITE_CONFIG_MALLOC, &mine) == SQLITE_OK &&
           sqlite3_config(SQLITE_CONFIG_LOOKASIDE, 0, 0) == SQLITE_OK;
}

int main(int argc, char **argv)
{
    static const struct fault_spec fault_specs[] = {{.name = "SQLite's memory",
        .group = FAULT_SQLITE_MEMORY,
        .code = 1,
        .expect = POSTBAG_ENOMEM}};

    if (!take_place()) {
        (void)fprintf(stderr, "SQLite keeps its own memory\n");
        return 1;
    }
    (void)argc;
    return torture_main(argv + 1, "F17_sqlite_memory", fault_specs, 1);
}
