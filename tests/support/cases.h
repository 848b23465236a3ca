/* SPDX-License-Identifier: MIT */
/*
 * Test cases that register themselves with cmocka.  Each source file has its own
 * list, which run_cases runs in the order of the definitions.
 *
 * A file whose cases share a fixture names it once:
 *
 *     #define CASE(name) CASE_OF(set_up, tear_down, struct window *w, name)
 *
 *     CASE(test_window_starts_empty)
 *     {
 *         assert_int_equal(w->used, 0);
 *     }
 */
#ifndef POSTBAG_TEST_CASES_H
#define POSTBAG_TEST_CASES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

/* This macro of cmocka 2 would replace our functions of the same name. */
#undef stop

/* A case without a fixture. */
#define PLAIN_CASE(name) CASE_WITH(NULL, NULL, name)

/* Defines a test case that runs between set_up and tear_down, either of which
 * may be NULL.  Its body can use cmocka's `void **state`. */
#define CASE_WITH(set_up, tear_down, name) \
    REGISTER_CASE(1, set_up, tear_down, name) \
    static void name(void **state __attribute__((unused)))

/* Like CASE_WITH, but the body gets cmocka's *state through `parameter`, which
 * is a declaration such as `struct window *w`. */
#define CASE_OF(set_up, tear_down, parameter, name) \
    CASE_IF(1, set_up, tear_down, parameter, name)

/* Like CASE_OF, for a test case that takes seconds.  It runs only if the
 * environment has POSTBAG_FULL. */
#define LONG_CASE_OF(set_up, tear_down, parameter, name) \
    CASE_IF(getenv("POSTBAG_FULL") != NULL, set_up, tear_down, parameter, name)

#define CASE_IF(is_wanted, set_up, tear_down, parameter, name) \
    REGISTER_CASE(is_wanted, set_up, tear_down, name) \
    static void body_of_##name(parameter); \
    static void name(void **state) \
    { \
        body_of_##name(*state); \
    } \
    static void body_of_##name(parameter __attribute__((unused)))

#define REGISTER_CASE(is_wanted, set_up, tear_down, name) \
    static void name(void **state); \
    __attribute__((constructor)) static void register_##name(void) \
    { \
        if (is_wanted) \
            add_case(__LINE__, \
                (struct CMUnitTest){#name, name, set_up, tear_down, NULL}); \
    }

enum { CASES_MAX = 128 };

struct case_list {
    struct CMUnitTest tests[CASES_MAX];
    int lines[CASES_MAX];
    size_t count;
};

static inline struct case_list *cases_of_this_file(void)
{
    static struct case_list list;

    return &list;
}

/* Adds a test case to this file's list.  The list is kept sorted by source line,
 * because the constructors that call this may run in any order. */
static inline void add_case(int line, struct CMUnitTest test)
{
    struct case_list *list = cases_of_this_file();
    size_t at = list->count++;

    if (at == CASES_MAX)
        abort();
    for (; at > 0 && list->lines[at - 1] > line; at--) {
        list->tests[at] = list->tests[at - 1];
        list->lines[at] = list->lines[at - 1];
    }
    list->tests[at] = test;
    list->lines[at] = line;
}

/* Runs this file's test cases as a group, with a fixture around the whole group.
 * Returns the number of failures.  A file without test cases counts as one
 * failure. */
static inline int run_case_group(
    const char *name, CMFixtureFunction set_up, CMFixtureFunction tear_down)
{
    const struct case_list *list = cases_of_this_file();

    if (list->count == 0)
        return 1;
    return _cmocka_run_group_tests(
        name, list->tests, list->count, set_up, tear_down);
}

static inline int run_cases(void)
{
    return run_case_group("tests", NULL, NULL);
}

#endif
