/* SPDX-License-Identifier: MIT */
/*
 * Runs an engine as firmware does, with a real database file, but with a
 * simulated clock (sim_port.h) and a mock transport (fake_transport.h). No real
 * time passes.
 */
#ifndef POSTBAG_TEST_RELAY_H
#define POSTBAG_TEST_RELAY_H

#include "engine/engine.h"
#include "fake_transport.h"
#include "sim_port.h"
#include "tempdb.h"

/* The database and the simulated port, which all relays of a test share. */
struct world {
    struct tempdb t;
    struct sim_port sim;
};

void world_make(struct world *w);
void world_remove(struct world *w);

struct relay {
    struct world *world;
    struct postbag_config options; /* set these before relay_open */
    struct postbag_config config;  /* options, with the defaults filled in */
    /* If nonzero, overrides the option `window`, even below its minimum. */
    uint32_t window;
    struct consumers consumers; /* the command consumers; none by default */
    struct engine e;
    struct sender *sender; /* the sender inside the engine `e` */
    struct link *link;     /* the outbound connection inside the engine `e` */
    struct fake_transport *out;
    int is_open;
    int64_t next_us; /* the deadline that the last step returned */
    int err;         /* the result of the last step */
    unsigned steps;
    char log[1600];  /* the most recent log lines, newest last */
    unsigned errors; /* the number of log lines of level ERROR */
};

/* Prepares a relay with the default options and run_dir "none". */
void relay_init(struct relay *r, struct world *w);
/* Opens the engine, and asserts success. The engine uses the mock transport
 * r->out. */
void relay_open(struct relay *r);
/*
 * Asserts that opening fails. Returns the error and fills *why. The failure
 * destroys the transport, so r->out is replaced with a new one for the next
 * try.
 */
int relay_cannot_open(struct relay *r, struct postbag_fault *why);
/*
 * Opens the engine and returns the result. After an error, nothing needs
 * closing.
 */
int relay_may_open(struct relay *r);
/* Stops and closes the engine, as in a clean exit of the process. */
void relay_close(struct relay *r);
/*
 * Simulates SIGKILL: closes the engine without saving its pending state. Its
 * file locks are released, as the kernel would release them.
 */
void relay_kill(struct relay *r);

/* Runs one step, as if a commit in this process had woken the engine. */
void relay_step(struct relay *r);
/* Runs one step, as if only a timer had expired. */
void relay_tick(struct relay *r);
/*
 * Steps the engine as its thread would, for ms of simulated time. Time jumps
 * from deadline to deadline. The first step runs at once, as if a commit in
 * this process had woken the engine. Fails the test if the engine busy-loops.
 */
void relay_run_ms(struct relay *r, int64_t ms);
/*
 * Like relay_run_ms, but without the initial wake-up. The first step runs at
 * the deadline that the engine last returned.
 */
void relay_idle_ms(struct relay *r, int64_t ms);

/* The fixture of most tests: a database, a simulated port and one relay. */
struct bench {
    struct world w;
    struct relay r;
};

int bench_set_up(void **state);
int bench_tear_down(void **state);
/* Opens the relay, and runs it until it holds the lease and its link is up. */
struct relay *bench_up(struct bench *b);

/* Inserts `count` messages with plain SQL, on topics "PREFIX1", "PREFIX2" ... */
void relay_put(struct relay *r, const char *prefix, int count);
void relay_put_key(struct relay *r, const char *topic, const char *key);

#endif
