/* SPDX-License-Identifier: MIT */
/*
 * The main loop that all test programs in this folder share. torture.h explains
 * scenarios and trials.
 *
 * For each scenario and each kind of fault, the loop runs a series of trials. The
 * first trial makes call 1 fail, the next one call 2, and so on. The series ends
 * when the scenario makes too few calls to reach the chosen one. A fault has two
 * modes: only the chosen call fails, or all later calls fail too.
 *
 * By default, the run is kept short:
 * - The series skips more and more calls. Faults in SQL statements, and allocation
 *   faults in scenarios with SCENARIO_EACH, skip none.
 * - Each scenario may get only some of the kinds of fault.
 * - Only the program built from statements.c runs the long scenarios.
 *
 * These environment variables make the run longer:
 * - POSTBAG_FULL=1 gives each scenario more kinds of fault.
 * - POSTBAG_PROVE=1 tries every fault in both modes. It tries calls 1 to 16, and
 *   then raises the call's number by about 25 % for each trial.
 * - POSTBAG_EACH=N, together with POSTBAG_PROVE=1, replaces that 16 with N. A large
 *   N takes hours.
 *
 * If scenarios are named on the command line, only those run.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "contract.h"
#include "proof.h"
#include "torture.h"

enum { LIVES = 96, MOST_K = 200000, BOTH_UP_TO = 2 };

static const struct fault_spec *fault_specs;
static size_t fault_count;
static uint64_t trials;
/* The calls numbered 1 to all_up_to are each made to fail in a trial. Later calls
 * are only sampled, in growing steps. */
static uint64_t all_up_to;
static int is_small;
/* To save time, each scenario is tried with only 1/one_in of the kinds of fault. */
static size_t one_in = 1;
static struct torture current;

static void report(const struct scenario *scenario,
    const struct fault_spec *fault_spec, const struct fault_trigger *when)
{
    if (fault_spec == NULL)
        fail_msg("life %s, nothing fails: %s", scenario->name, current.wrong);
    if (when->nth != 0)
        fail_msg("life %s, %s, call %llu%s: %s", scenario->name,
            fault_spec->name, (unsigned long long)when->nth,
            when->for_good ? " for good" : "", current.wrong);
    fail_msg("life %s, %s, POSTBAG_SEED=%llu: %s", scenario->name,
        fault_spec->name, (unsigned long long)when->seed, current.wrong);
}

static uint64_t try_one(const struct scenario *scenario,
    const struct fault_spec *fault_spec, const struct fault_trigger *when)
{
    uint64_t failure_count =
        torture_trial(&current, scenario, fault_spec, when);

    trials += failure_count > 0;
    if (current.wrong[0] != '\0')
        report(scenario, fault_spec, when);
    return failure_count;
}

static int is_each(const struct scenario *scenario)
{
    return fault_specs[0].group == FAULT_STATEMENT ||
           (fault_specs[0].group == FAULT_OWN_MEMORY &&
               (scenario->flags & SCENARIO_EACH) != 0);
}

/*
 * Returns 1 if this trial is skipped to save time. There are two reasons:
 * - The scenario is not tried with this kind of fault at all (see one_in).
 * - The run is short, and the failing call comes after the first BOTH_UP_TO calls.
 *   Such a call is tried in only one mode: either it alone fails, or all later
 *   calls fail too.
 */
static int is_left_out(const struct scenario *scenario, size_t fault_spec,
    const struct fault_trigger *when)
{
    size_t i = 0;

    while (torture_scenarios[i] != scenario)
        i++;
    if ((i + fault_spec) % one_in != 0)
        return 1;
    if (!is_small || when->nth <= BOTH_UP_TO)
        return 0;
    if (is_each(scenario))
        return when->for_good;
    return (i / one_in + fault_spec) % 2 != (size_t)when->for_good;
}

static uint64_t after(const struct scenario *scenario, uint64_t nth)
{
    if (nth < all_up_to || (is_small && is_each(scenario)))
        return nth + 1;
    return is_small ? 3 * nth + 1 : nth + nth / 4 + 1;
}

static void try_all(const struct scenario *scenario, size_t i, int for_good)
{
    struct fault_trigger when = {.nth = 1, .for_good = for_good};

    while (!is_left_out(scenario, i, &when) &&
           try_one(scenario, &fault_specs[i], &when) > 0) {
        when.nth = after(scenario, when.nth);
        assert_true(when.nth < MOST_K);
    }
}

static void test_life(void **state)
{
    const struct scenario *scenario = *state;
    const struct fault_trigger never = {0};

    (void)try_one(scenario, NULL, &never);
    for (size_t i = 0; i < fault_count; i++)
        for (int for_good = 0; for_good < 2; for_good++)
            if (injector_has_recorded(&fault_specs[i]))
                try_all(scenario, i, for_good);
}

static void test_every_public_function_is_called(void **state)
{
    int missing = 0;

    (void)state;
    for (size_t i = 0; i < contract_count(); i++)
        if (!torture_was_called(contract_name(i))) {
            print_error("no life calls %s\n", contract_name(i));
            missing++;
        }
    assert_int_equal(missing, 0);
}

static void choose_size(void)
{
    int is_full = getenv("POSTBAG_FULL") != NULL;
    const char *each = getenv("POSTBAG_EACH");

    is_small = getenv("POSTBAG_PROVE") == NULL;
    all_up_to = is_small ? 2 : each == NULL ? 16 : strtoull(each, NULL, 10);
    if (is_small && fault_specs[0].group == FAULT_DISK)
        one_in = is_full ? 3 : 7;
    else if (is_small && !is_full && fault_count > 4)
        one_in = 4;
}

static int is_chosen(const struct scenario *scenario, char **names)
{
    unsigned leaves_out =
        fault_specs[0].group == FAULT_STATEMENT ? SCENARIO_SAME : SCENARIO_LONG;

    if (*names == NULL)
        return !is_small || (scenario->flags & leaves_out) == 0;
    for (; *names != NULL; names++)
        if (strcmp(*names, scenario->name) == 0)
            return 1;
    return 0;
}

static struct CMUnitTest test_of(const struct scenario *scenario, size_t i)
{
    static char names[LIVES][64];

    (void)snprintf(names[i], sizeof(names[i]), "test_life_%s", scenario->name);
    return (struct CMUnitTest){.name = names[i],
        .test_func = test_life,
        .initial_state = (void *)(uintptr_t)scenario};
}

int torture_main(
    char **names, const char *row, const struct fault_spec *all, size_t count)
{
    static struct CMUnitTest tests[LIVES];
    size_t n = 0;
    int failed;

    fault_specs = all;
    fault_count = count;
    choose_size();
    testdb_set_up();
    for (size_t i = 0; torture_scenarios[i] != NULL && n < LIVES - 1; i++)
        if (is_chosen(torture_scenarios[i], names)) {
            tests[n] = test_of(torture_scenarios[i], n);
            n++;
        }
    if (*names == NULL)
        tests[n] = (struct CMUnitTest)cmocka_unit_test(
            test_every_public_function_is_called);
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    testdb_tear_down();
    if (failed == 0)
        proof_say(row, trials, 0, 0);
    return failed;
}
