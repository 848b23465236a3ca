/* SPDX-License-Identifier: MIT */
/* Opens the handles and transports that the scenarios use, before fault injection
 * begins. Once it has begun, each call to the port or to a transport asks the fault
 * injector (injector.h) whether it should fail. */
#ifndef POSTBAG_TORTURE_FIXTURE_H
#define POSTBAG_TORTURE_FIXTURE_H

#include "torture.h"

/* enum sim_call numbers the port calls that can be made to fail. This adds a number
 * for the port call that starts a thread. */
enum { FUSE_THREAD_START = SIM_CALLS };

/* Setup and teardown of one trial. */
void fixture_set_up(struct torture *t, const struct scenario *scenario);
void fixture_tear_down(struct torture *t);

/* Returns a connection for checking the database, or NULL if there is no
 * database. Close it with fixture_close_check_db before a call that needs exclusive
 * access. */
struct sqlite3 *fixture_check_db(struct torture *t);
void fixture_close_check_db(struct torture *t);
/* Runs a query on the connection that fixture_check_db returns. Returns the
 * query's value, or -1 if there is no row. */
int64_t fixture_get(struct torture *t, const char *sql);

/* Returns a hash of the database's contents. Also closes the connection that
 * fixture_check_db has opened. */
uint64_t fixture_hash(struct torture *t);

/* A scenario's set_up and tear_down use these to open and close its handles. */
void fixture_app(struct torture *t);    /* opens t->app */
void fixture_writer(struct torture *t); /* opens t->w on t->app */
void fixture_admin(struct torture *t);  /* opens t->a, writable */
void fixture_transports(struct torture *t, int with_inbound);
void fixture_engine(
    struct torture *t);                /* opens t->p after fixture_transports */
void fixture_close(struct torture *t); /* closes t->app, t->w, t->a and t->p */

/* Runs SQL as the application, subject to injected faults. Returns POSTBAG_OK
 * or APP_FAILED. */
int fixture_sql(struct torture *t, const char *sql);
/* Steps the engine for ms of virtual time, and returns the first error. */
int fixture_run_ms(struct torture *t, int64_t ms);
void fixture_admin_config(
    const struct torture *t, struct postbag_admin_config *out);
void fixture_writer_config(
    const struct torture *t, struct postbag_writer_config *out);

#endif
