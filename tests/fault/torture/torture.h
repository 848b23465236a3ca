/* SPDX-License-Identifier: MIT */
/*
 * Tests that the public functions survive a failure at any point, such as a failed
 * allocation or an I/O error.
 *
 * A "scenario" calls some public functions as firmware or a tool would. It has a
 * setup, an action (the "act") and a check.
 *
 * A "trial" runs the act with one injected fault (injector.h). For example, the
 * third allocation fails, either alone or with all later ones. The next trial
 * makes a later call fail.
 *
 * After the act, the fault is switched off. The trial passes if:
 * - each function returned only errors that it documents;
 * - no lock is held, and no change is half done;
 * - a failed act succeeds when it is repeated;
 * - a relay then delivers every message;
 * - postbag_admin_verify finds no problem, and nothing has leaked.
 *
 * Each test program in this folder injects one group of faults, such as disk
 * errors, into the scenarios.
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

/* A message that a relay has sent. The final check compares these records with the
 * rows in the outbox. */
struct delivery {
    long long seq;
    char id[40];
    char key[40];
    /* 1 if it was sent during the scenario. 0 if it was sent afterwards, by the
     * relay that the final check runs. */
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
    int is_unknown; /* a commit gave EIO, so it may or may not have happened */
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
    SCENARIO_NO_IDS = 8,    /* the sent messages carry no ids to check */
    /* The scenario is slow. So a short run (the default, see main.c) injects only
     * failures of SQL statements into it. */
    SCENARIO_LONG = 16,
    /* A short run normally makes only a sample of Postbag's allocations fail. In
     * this scenario, each allocation gets a trial. */
    SCENARIO_EACH = 32,
    /* Another scenario runs the same SQL statements. So a short run does not
     * inject failures of SQL statements into this one. */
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
/* Calls a public function that returns no error code. The call is recorded,
 * because a test checks that the scenarios use every public function. */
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
 * calls that were made to fail. A failed check is recorded in t->wrong.
 *
 * If `fault_spec` is NULL, nothing fails. Such a run records which kinds of calls
 * the scenario makes (injector_record), so that faults of other kinds can be
 * skipped. */
uint64_t torture_trial(struct torture *t, const struct scenario *scenario,
    const struct fault_spec *fault_spec, const struct fault_trigger *when);
/* Returns 1 if a scenario has called the function. */
int torture_was_called(const char *function);

#endif
