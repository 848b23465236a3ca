/* SPDX-License-Identifier: MIT */
/* Measures how an operation's cost grows with the database. It counts SQLite's
 * instructions and reads on every connection of the process. Then it compares the
 * counts for a database of N rows with those for 10 * N rows. */
#ifndef POSTBAG_BENCH_METER_H
#define POSTBAG_BENCH_METER_H

#include <stddef.h>

struct sqlite3;

/* Empties the page caches, so that every page that the next operation uses is
 * counted as a read. */
void meter_cool(void);
void meter_start(void);
/* Ends a measurement of `repeats` runs of an operation. With ten times the rows,
 * the operation's instructions and reads may grow by at most 50 %. */
void meter_flat(const char *operation, int repeats);
/* Ends the measurement of an operation that may read each row once, such as a
 * count. With ten times the rows, the bytes that it reads may grow by about as
 * much as the database file grows. */
void meter_once(const char *operation, struct sqlite3 *db);

/* Calls `run` with N rows and with 10 * N rows, and prints a line for each
 * measurement. Returns the number of measurements that grew more than allowed. N is
 * $POSTBAG_ROWS, or 1024 by default. */
int meter_compare(
    const char *name, void (*run)(const void *mix, int rows), const void *mix);

#endif
