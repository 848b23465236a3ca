/* SPDX-License-Identifier: MIT */
/*
 * A SQLite that fails in any statement, at random or in the n-th
 * (sql_calls.h).
 */
#ifndef POSTBAG_TESTS_FAILING_SQL_H
#define POSTBAG_TESTS_FAILING_SQL_H

#include <stdlib.h>
#include <time.h>

#include "db.h"
#include "error.h"
#include "proof.h"
#include "unit.h"

static uint64_t luck;
static unsigned one_in;  /* 0: nothing fails */
static unsigned fail_at; /* the n-th call from now on; 0: none */
static int fail_with;
static int fails_after_commit; /* what follows the next commit */
static const char *fails_in;   /* the next whose SQL has this; NULL: none */
static unsigned failures;

static unsigned draw(unsigned bound)
{
    luck ^= luck << 13;
    luck ^= luck >> 7;
    luck ^= luck << 17;
    return (unsigned)(luck >> 33) % bound;
}

static int sql_call(struct db *db, const char *sql, const void *caller)
{
    static const int errors[] = {POSTBAG_EIO, POSTBAG_EIO, POSTBAG_EBUSY,
        POSTBAG_ENOSPC, POSTBAG_ENOMEM};

    (void)caller;
    if (fail_at > 0 && --fail_at == 0) {
        failures++;
        return postbag__fail(&db->fault, fail_with, "it fails on purpose");
    }
    if (fails_in != NULL && strstr(sql, fails_in) != NULL) {
        fails_in = NULL;
        failures++;
        return postbag__fail(&db->fault, fail_with, "it fails on purpose");
    }
    if (fails_after_commit && strcmp(sql, "COMMIT") == 0) {
        fails_after_commit = 0;
        fail_at = 1;
    }
    if (one_in == 0 || draw(one_in) != 0)
        return POSTBAG_OK;
    failures++;
    return postbag__fail(
        &db->fault, errors[draw(COUNT(errors))], "it fails on purpose");
}

#include "seed.h"
#include "sql_calls.h"

static inline int lives(int few)
{
    if (getenv("POSTBAG_SEED") != NULL)
        return 1;
    return getenv("POSTBAG_PROVE") != NULL ? few * 20 : few;
}

/* So many lives, each from a seed that is told, in which something failed. */
static inline void run_lives(
    const char *row, int few, void (*live_once)(uint64_t seed))
{
    uint64_t seed = test_seed();
    int count = lives(few);

    for (int i = 0; i < count; i++) {
        (void)fprintf(stderr, "POSTBAG_SEED=%llu\n",
            (unsigned long long)seed + (unsigned)i);
        live_once(seed + (uint64_t)i);
    }
    assert_true(failures > 0);
    proof_say(row, failures, seed, seed + (uint64_t)count - 1);
}

static inline void begin_life(uint64_t seed)
{
    luck = seed * UINT64_C(0x9e3779b97f4a7c15) | 1;
    (void)draw(2);
}

#endif
