/* SPDX-License-Identifier: MIT */
/*
 * Injects a failure at each call of a scenario in turn.
 *
 * In a scenario, firmware or a tool uses some public functions. It has a setup,
 * an action (the "act") and a check. A "trial" is one run of the act in which
 * the k-th call of a kind fails, either once or from then on (injector.h).
 *
 * After the act, faults are switched off. Every error must be one that the
 * function documents. No lock may be held, and no change may be half done. A
 * failed act must succeed when it is repeated. A relay must then deliver every
 * message, postbag_admin_verify must find nothing, and nothing may have leaked.
 *
 * Each program runs one group of faults over all scenarios.
 */
#ifndef POSTBAG_TORTURE_TORTURE_H
#define POSTBAG_TORTURE_TORTURE_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#include "fake_transport.h"
#include "injector.h"
#include "postbag/admin.h"
#include "postbag/postbag.h"
#include "sim_port.h"
#include "testdb.h"

#define UNKNOWN_COMMIT "the outcome is unknown"

enum { IDS = 4, DELIVERIES = 512 };

/* A frame that was sent. */
struct delivery {
    long long seq;
    char id[40];
    char key[40];
    /* 1 if the scenario sent it, and 0 if the relay of the final check did. */
    int is_in_act;
};

struct torture {
    struct sim_port sim;
    struct sqlite3 *app;      /* the application's connection, or NULL */
    struct sqlite3 *check_db; /* the checks' connection, which gets no faults */
    struct postbag_writer *w;
    struct postbag_admin *a;
    struct postbag *p;
    struct postbag_config config; /* the options of the engine `p` */
    struct fake_transport *out, *in;
    unsigned destroyed; /* number of destroyed transports */
    struct postbag_fault why;
    unsigned log_errors; /* number of log lines that report an error */
    int has_logged_unknown_commit;
    char log[300]; /* the last log line that reported an error */
    enum testdb_base base;
    int in_final_check;
    int is_retry;   /* the scenario is being repeated after a failure */
    int is_disk;    /* the injected fault is an I/O error */
    int is_unknown; /* a COMMIT ended with EIO */
    struct postbag_id ids[IDS];
    int64_t numbers[4]; /* for the scenario's own use */
    unsigned handled;
    const struct scenario *scenario;
    struct delivery sent[DELIVERIES];
    size_t sent_count;
    char wrong[600]; /* the first failed check, or "" */
};

/* A scenario returns this if the failure was in the application's own SQL rather
 * than in a Postbag function. */
enum { APP_FAILED = -1 };

struct scenario {
    const char *name;
    enum testdb_base base;
    /* Runs without injected faults. An error here ends the test. */
    void (*set_up)(struct torture *t);
    /* Calls functions as a user would, including the cleanup after an error.
     * Returns the first error, or POSTBAG_OK. */
    int (*act)(struct torture *t);
    /* Checks the state after act(), which returned err. May be NULL. */
    void (*check)(struct torture *t, int err);
    void (*tear_down)(struct torture *t); /* may be NULL */
    unsigned flags;
    const void *detail; /* the scenario's parameters */
};

enum scenario_flag {
    SCENARIO_NO_FINAL_CHECK =
        1,                  /* skip the final relay and its checks (ending.h) */
    SCENARIO_LOCKS = 2,     /* the scenario may still hold locks after act() */
    SCENARIO_EXCLUSIVE = 4, /* the scenario needs exclusive database access */
    SCENARIO_NO_IDS = 8,    /* the sent frames do not identify their messages */
    /* A short run uses this scenario only for failures of SQL statements. */
    SCENARIO_LONG = 16,
    /* Even in a short run, each of Postbag's allocations is made to fail. */
    SCENARIO_EACH = 32,
    /* A short run skips this scenario for failures of SQL statements, because
     * another scenario runs the same statements. */
    SCENARIO_SAME = 64
};

/* All scenarios. The list ends with NULL. */
extern const struct scenario *const torture_scenarios[];

/* ---- For use in a scenario ---------------------------------------------- */

/* Calls a public function that returns an error code, checks that code, and
 * returns it. */
#define CALL(t, function, ...) \
    torture_end((t), #function, \
        (torture_begin((t), #function), function(__VA_ARGS__)))
/* Calls a public function that returns no error code, and records that the tests
 * have called it. */
#define NOTE(t, function, ...) \
    (torture_begin((t), #function), function(__VA_ARGS__))
/* Like NOTE, for a function without arguments. */
#define NOTE_BARE(t, function) (torture_begin((t), #function), function())

void torture_begin(struct torture *t, const char *function);
int torture_end(struct torture *t, const char *function, int err);

#define PRINTF_OF(text, first) __attribute__((format(printf, text, first)))

/* Records a failed check. Only the first is kept. */
void torture_fail(struct torture *t, const char *format, ...) PRINTF_OF(2, 3);
#define EXPECT(t, holds, ...) \
    do { \
        if (!(holds)) \
            torture_fail((t), __VA_ARGS__); \
    } while (0)

/* ---- The programs ------------------------------------------------------- */

/* Runs the scenarios with each fault in `fault_specs`, and returns the exit
 * code. The caller must first install the wrappers that make calls fail.
 * `names` is a NULL-terminated list of the scenarios to run. An empty list
 * selects all. `row` is the name under which tests/prove reports the result. */
int torture_main(char **names, const char *row,
    const struct fault_spec *fault_specs, size_t count);

/* Hooks that run before and after each public function. busy.c uses them to
 * take locks. */
extern void (*torture_before)(struct torture *t);
extern void (*torture_after)(struct torture *t);

/* Runs a scenario once with the fault `fault_spec`, and returns the number of
 * calls that failed. A failed check is recorded in t->wrong. If `fault_spec` is
 * NULL, nothing fails, and the run records which kinds of calls occur
 * (injector_record). */
uint64_t torture_trial(struct torture *t, const struct scenario *scenario,
    const struct fault_spec *fault_spec, const struct fault_trigger *when);
/* Returns 1 if a scenario has called the function. */
int torture_was_called(const char *function);

#endif
