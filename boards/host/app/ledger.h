/* SPDX-License-Identifier: MIT */
/*
 * Records the id of each message in the transaction that queues it. The demo's
 * checker compares these ids with the messages that it received. A real firmware
 * needs no such table.
 */
#ifndef DEMO_LEDGER_H
#define DEMO_LEDGER_H

#include <sqlite3.h>

#include "postbag/postbag.h"

#define LEDGER_TABLE \
    "CREATE TABLE IF NOT EXISTS ledger(" \
    " id BLOB NOT NULL, kind TEXT NOT NULL, put_us INTEGER NOT NULL) STRICT;"

/* Call this inside the connection's open transaction. */
int ledger_add(sqlite3 *db, const struct postbag_id *id, const char *kind);

/* Reads the monotonic clock, which the checker uses too. */
int64_t ledger_now_us(void);

#endif
