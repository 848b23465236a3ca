/* SPDX-License-Identifier: MIT */
/*
 * The live state of a relay, which the database does not hold.  It comes from
 * the relay's state file in run_dir, and from the lock that it holds while it
 * runs.
 */
#ifndef POSTBAG_CLI_LIVE_H
#define POSTBAG_CLI_LIVE_H

#include <stddef.h>
#include <stdint.h>

#include "engine/live_values.h"
#include "postbag/port.h"
#include "postbag/stats.h"

enum relay_life { RELAY_UNKNOWN, RELAY_STOPPED, RELAY_RUNS };

/* Relays up to release 0.4.0 write neither asked_ms nor lease_owner. */
#define LIVE_ASKED_UNKNOWN INT64_MIN
/* An initializer of struct live. */
#define LIVE_UNKNOWN .session_expiry_s = -1, .asked_ms = LIVE_ASKED_UNKNOWN

struct live {
    /* The file exists, and the lease owner wrote it during this boot. */
    int is_known;
    char boot[33];        /* boot id, in hex */
    int64_t written_ms;   /* when the file was written */
    int64_t heartbeat_ms; /* longest time between rewrites; 0: unknown */
#define LIVE_NUMBER(name) int64_t name;
#define LIVE_TEXT(name, size) char name[size];
    LIVE_FIRST_VALUES(LIVE_NUMBER, LIVE_NUMBER, LIVE_TEXT)
    LIVE_LAST_VALUES(LIVE_NUMBER, LIVE_NUMBER, LIVE_TEXT)
    int64_t bytes_sent, bytes_received; /* IP bytes; 0: none, or unknown */
    struct postbag_stats stats;
};

/* Read the state file.  If it is missing or unreadable, is_known is 0. */
void live_read(struct live *out, const char *path);

/* Search folder for the state of this lease owner, whatever the file's name and
 * boot id.  Returns 1 and fills path and boot if it is there. */
int live_find(const char *folder, const char *lease_owner, char *path,
    size_t size, char boot[33]);

/* Some containers have a boot id of their own.  From now on, use that of a relay
 * that is known to run.  Returns 1 if it differs from the one used so far. */
int live_adopt_boot(const char *boot);
/* The Linux port, with the adopted boot id. */
const struct postbag_port *live_port(void);

/* Return the enum relay_life of the destination's relay.  This tests the
 * relay's lock without taking it. */
int live_relay(const char *db_path, const char *dest);
/* Like live_relay, for any destination.  It does not open the database. */
int live_any_relay(const char *db_path);

#endif
