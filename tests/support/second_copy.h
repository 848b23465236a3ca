/* SPDX-License-Identifier: MIT */
/* A second copy of SQLite in the test's process, as a bundled driver brings one.  It is
 * the system's library, loaded again in a namespace of its own. */
#ifndef POSTBAG_TEST_SECOND_COPY_H
#define POSTBAG_TEST_SECOND_COPY_H

#include <dlfcn.h>
#include <sqlite3.h>

#include "unit.h"

static struct {
    int (*open)(const char *, sqlite3 **);
    int (*exec)(sqlite3 *, const char *, void *, void *, char **);
    int (*busy_handler)(sqlite3 *, int (*)(void *, int), void *);
    int (*close)(sqlite3 *);
    sqlite3 *db;
} second;

static inline void second_open(const char *path)
{
    static void *library;

    if (library == NULL)
        library = dlmopen(LM_ID_NEWLM, "libsqlite3.so.0", RTLD_NOW);
    assert_non_null(library);
    *(void **)&second.open = dlsym(library, "sqlite3_open");
    *(void **)&second.exec = dlsym(library, "sqlite3_exec");
    *(void **)&second.busy_handler = dlsym(library, "sqlite3_busy_handler");
    *(void **)&second.close = dlsym(library, "sqlite3_close");
    assert_true(second.open != sqlite3_open);
    assert_ok(second.open(path, &second.db));
}

static inline int second_exec(const char *sql)
{
    return second.exec(second.db, sql, NULL, NULL, NULL);
}

static inline void second_close(void)
{
    if (second.db != NULL)
        assert_ok(second.close(second.db));
    second.db = NULL;
}

#endif
