/* SPDX-License-Identifier: MIT */
/*
 * Writes the relay's state file, with the facts that the relay knows and the
 * database does not.  It is a small file of key=value lines, normally on a RAM
 * disk.  base/state_path.h builds its path.
 *
 * The file is written at most once a second, and only if something has changed.  If
 * it is in RAM, where writes cause no wear, it is also rewritten regularly as a
 * heartbeat.  The engine does not wake up just for a heartbeat.  If the engine has
 * a thread, a second thread does the writing, so that a hung file system does not
 * stop delivery.
 *
 * A reader may trust the file only if its key `boot` names the current boot, and
 * the relay's lock file is still locked.
 *
 * state_file_keys.h and stats.h list the values.  A histogram is written as its sum in
 * milliseconds, followed by its buckets.  A problem counter is written as its
 * count, followed by the time when it last occurred (last_s).
 */
#ifndef POSTBAG_SRC_STATE_FILE_H
#define POSTBAG_SRC_STATE_FILE_H

#include <stdatomic.h>

#include "base/log.h"
#include "engine/state_file_keys.h"
#include "postbag/port.h"
#include "postbag/stats.h"

/* The values for the relay's state file, which the engine fills in for each step.
 * A NULL text is written as "". */
struct state_facts {
#define STATE_FACT_NUMBER(name) int64_t name;
#define STATE_FACT_FLAG(name) int is_##name;
#define STATE_FACT_TEXT(name, size) const char *name;
    STATE_FIRST_KEYS(STATE_FACT_NUMBER, STATE_FACT_FLAG, STATE_FACT_TEXT)
    STATE_LAST_KEYS(STATE_FACT_NUMBER, STATE_FACT_FLAG, STATE_FACT_TEXT)
    int is_owner;
    /* These two counters are written with the other values, but a change in them
     * alone causes no write. */
    uint64_t bytes_sent, bytes_received;
    struct postbag_stats stats;
};

/* STATE_FILE_BYTES is large enough for the longest possible content of the state file. */
#define STATE_PROBLEM_LINE(name, kind, severity, meaning) \
#name "=4294967295 4294967295\n"
enum {
    STATE_FILE_BYTES = 3904 + sizeof(POSTBAG_PROBLEM_MAP(STATE_PROBLEM_LINE))
};

struct state_file {
    const struct postbag_port *port;
    const char *db_path; /* borrowed */
    char path[640];
    char last[STATE_FILE_BYTES];
    char boot[33];
    int64_t next_us; /* earliest time for the next write */
    /* The number of delivered messages when the current measurement of the delivery
     * rate began. */
    uint32_t rate_from;
    int64_t rate_us;    /* when the current measurement of the rate began */
    int64_t rate_milli; /* messages per 1000 s; -1 until measured */
    int is_off;
    struct postbag_problem dropped; /* live_dropped, as it stands in the file */
    /* The longest time between two engine steps.  Set this field after
     * postbag__state_file_open.
     *
     * The relay rewrites the state file regularly, as a heartbeat.  It can do so
     * only in a step, so a heartbeat may be late.  To allow for that, this field
     * is added to the interval that is written to the file as heartbeat_ms. */
    uint32_t poll_ms;
    int64_t heartbeat_us; /* when to rewrite the file even if nothing changed */

    /* The state of one write.  The writer thread owns these fields while
       is_writing is set. */
    char file[STATE_FILE_BYTES + 160];
    int has_file, has_heartbeat;
    struct postbag_fault fault; /* the last write's error, until it is logged */
    atomic_int is_writing, must_end;
    /* The writer thread, or NULL if the engine's own thread writes the file. */
    struct postbag_thread *writer;
    struct postbag_wake *wake;
};

/* Prepares the writing of the relay's state file.  If run_dir is "none", no file is
 * written.  Returns POSTBAG_ETOOBIG if the file's path is too long. */
POSTBAG_CHECK int postbag__state_file_open(struct state_file *l,
    const struct postbag_port *port, const char *run_dir, const char *db_path,
    const char *dest);
/* Start and stop the writer thread, if the port has threads.  Stopping waits
 * for a write that is in progress. */
void postbag__state_file_start(struct state_file *l);
void postbag__state_file_stop(struct state_file *l);
/* Writes the state file if a write is due and the facts have changed.  It also
 * measures the delivery rate, and stores it in facts->rate_delivered_milli.
 *
 * An error, such as a read-only /run, must not stop the relay.  So it is only
 * logged, and the next write is tried a minute later. */
void postbag__state_file_step(struct state_file *l, const struct log *log,
    int64_t now_us, struct state_facts *facts);
/* Lets the next postbag__state_file_step write the file without the usual pause. */
void postbag__state_file_hurry(struct state_file *l);
/* Returns when the pause between writes ends, or INT64_MAX if no pause is
 * running. */
int64_t postbag__state_file_deadline(
    const struct state_file *l, int64_t now_us);

#endif
