/* SPDX-License-Identifier: MIT */
/*
 * The firmware's own state, stored in the same file as the outbox: each sensor's
 * last reading, and the settings that commands change. A reading updates its row
 * and queues its message in one transaction.
 *
 * There is one connection, which belongs to the main thread.
 */
#ifndef DEMO_STATE_H
#define DEMO_STATE_H

#include <sqlite3.h>

#include "postbag/postbag.h"
#include "sensors.h"

struct state {
    sqlite3 *db;
    struct postbag_writer *writer;
    sqlite3_stmt *update;
    sqlite3_stmt *alarm;
    sqlite3_stmt *interval;
};

/* Zero *s before the call, and call state_close even after a failure. `engine` is
 * the engine that created the outbox; each commit wakes it. Pass NULL if another
 * process sends the messages. */
int state_open(struct state *s, const char *path, struct postbag *engine);
void state_close(struct state *s);

/* Returns POSTBAG_OK if the reading and its message are on disk. Retries after
 * EBUSY and EIO, and returns the last attempt's error. If any attempt gave EIO, an
 * error means that the outcome is unknown. Otherwise it means that nothing is
 * stored. */
int state_record(struct state *s, const struct sensor *sensor, double value);

/* Reads the milliseconds between readings, as last set by a command. */
int state_interval_ms(struct state *s, int *out);

#endif
