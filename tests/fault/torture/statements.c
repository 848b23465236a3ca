/* SPDX-License-Identifier: MIT */
/* ctest: search */
/*
 * Tests how the library handles a failed SQL statement. Each trial makes one
 * statement fail when it is prepared or run.
 *
 * A statement in a loop would need many similar trials. So only its first
 * occurrence gets a trial. Two occurrences count as the same if they have the same
 * SQL text, the same caller and the same preceding statement.
 *
 * With POSTBAG_PROVE=1, every occurrence gets a trial.
 */
#include <stdlib.h>

#include "base/error.h"
#include "sql_calls.h"
#include "torture.h"

enum { CALLS = 4096 };

/* is_new() uses these to recognize a repeated statement. `called` has a hash for
 * each distinct occurrence so far in this trial. `last` is the hash of the
 * previous statement. */
static uint64_t called[CALLS];
static size_t called_count;
static uint64_t last;

static uint64_t hash_of(const char *sql, const void *caller)
{
    uint64_t hash = (uint64_t)(uintptr_t)caller;

    for (; sql != NULL && *sql != '\0'; sql++)
        hash = (hash ^ (unsigned char)*sql) * 1099511628211u;
    return hash;
}

static int is_new(const char *sql, const void *caller)
{
    uint64_t own = hash_of(sql, caller);
    uint64_t hash;

    if (injector_call_count() == 0)
        called_count = last = 0;
    hash = own + 31 * last;
    last = own;
    for (size_t i = 0; i < called_count; i++)
        if (called[i] == hash)
            return 0;
    if (called_count < CALLS)
        called[called_count++] = hash;
    return 1;
}

static int is_wanted(const char *sql, const void *caller)
{
    return injector_fault() == NULL || getenv("POSTBAG_PROVE") != NULL ||
           is_new(sql, caller);
}

static int sql_call(struct db *db, const char *sql, const void *caller)
{
    int err = 0;

    if (is_wanted(sql, caller))
        err = injector_check(FAULT_STATEMENT, 0);
    return err == POSTBAG_OK
               ? POSTBAG_OK
               : postbag__fail(&db->fault, err, "it fails on purpose");
}

int main(int argc, char **argv)
{
    static const struct fault_spec fault_specs[] = {{.name = "the disk",
        .group = FAULT_STATEMENT,
        .code = POSTBAG_EIO,
        .expect = POSTBAG_EIO}};

    (void)argc;
    return torture_main(argv + 1, "F16_each_statement", fault_specs,
        sizeof(fault_specs) / sizeof(*fault_specs));
}
