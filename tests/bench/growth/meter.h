/* SPDX-License-Identifier: MIT */
/* Counts SQLite's instructions and reads on every connection of the process,
 * and compares them between a store of N rows and one of 10 N. */
#ifndef POSTBAG_BENCH_METER_H
#define POSTBAG_BENCH_METER_H

#include <stddef.h>

struct sqlite3;

/* Empties the page caches, so that the next operation reads all that it uses. */
void meter_cool(void);
void meter_start(void);
/* Ends a measurement of `repeats` runs of an operation. With ten times the rows,
 * the operation's instructions and reads may grow by at most 50 %. */
void meter_flat(const char *operation, int repeats);
/* Ends the measurement of an operation that may read each row once, such as a
 * count. With ten times the rows, the bytes that it reads may grow by about as
 * much as the database file grows. */
void meter_once(const char *operation, struct sqlite3 *db);

/* Calls `run` with N and with 10 N rows, and prints a line for each measurement.
 * Returns how many missed their bound.  N is $POSTBAG_ROWS, or 1024. */
int meter_compare(
    const char *name, void (*run)(const void *mix, int rows), const void *mix);

#endif
