/* SPDX-License-Identifier: MIT */
/* The state of one trial of test_damage.c, and the totals of all trials. */
#ifndef POSTBAG_TESTS_DAMAGE_CASE_H
#define POSTBAG_TESTS_DAMAGE_CASE_H

#include "damage.h"
#include "relay.h"
#include "unit.h"

struct damage_totals {
    unsigned trials, salvaged, whole, refused, published, expected;
    /* Counts published messages that differ from what was put, in trials that
     * overwrote a few bytes. SQLite cannot detect such damage inside a row. */
    unsigned in_place;
    unsigned of_kind[DAMAGE_KINDS], lost_of_kind[DAMAGE_KINDS];
};
extern struct damage_totals damage_totals;

struct damage_trial {
    uint64_t seed;
    const struct original *o, *other;
    struct damaged d;
    struct world w;
    char saved[128]; /* path of the salvaged database */
    char put[3][40]; /* ids of the messages put after the damage */
    size_t put_count;
    unsigned findings;
    int is_control;
    unsigned noticed;
};

/* Fails the test. But in a control, where a failure is expected, it only counts the
 * failure in t->noticed. */
#define TRIAL_FAILS(t, ...) \
    do { \
        if ((t)->is_control) { \
            (t)->noticed++; \
            break; \
        } \
        print_message("POSTBAG_SEED=%llu %s\n", (unsigned long long)(t)->seed, \
            damage_name((t)->d.kind)); \
        fail_msg(__VA_ARGS__); \
    } while (0)

/* Checks that a sent message is one that was put. It is an on_send callback of
 * fake_transport. */
void check_sent(void *ctx, const struct fake_sent *s);
/* Salvages the damaged database and checks the result (damage_salvage.c). */
void run_salvage(struct damage_trial *t);

#endif
