/* SPDX-License-Identifier: MIT */
/*
 * The state of a running relay, which the database does not hold.  It comes from
 * the relay's state file in run_dir, and from the lock that it holds while it
 * runs.
 */
#ifndef POSTBAG_CLI_RELAY_STATE_H
#define POSTBAG_CLI_RELAY_STATE_H

#include <stddef.h>
#include <stdint.h>

#include "engine/state_file_keys.h"
#include "postbag/port.h"
#include "postbag/stats.h"

enum relay_life { RELAY_UNKNOWN, RELAY_STOPPED, RELAY_RUNS };

/* Initializes a struct relay_state for a relay whose state has not been read. */
#define STATE_UNKNOWN .session_expiry_s = -1

struct relay_state {
    /* Set if the state file exists, and a relay that held the lease wrote it
     * during this boot. */
    int is_known;
    char boot[33];      /* boot id, in hex */
    int64_t written_ms; /* when the file was written */
    /* The longest interval between two writes of the file, or 0 if unknown. */
    int64_t heartbeat_ms;
#define STATE_NUMBER(name) int64_t name;
#define STATE_TEXT(name, size) char name[size];
    STATE_FIRST_KEYS(STATE_NUMBER, STATE_NUMBER, STATE_TEXT)
    STATE_LAST_KEYS(STATE_NUMBER, STATE_NUMBER, STATE_TEXT)
    /* Traffic to and from the broker, including TCP/IP headers.  The value 0 can
     * also mean unknown. */
    int64_t bytes_sent, bytes_received;
    struct postbag_stats stats;
};

/* Read the state file.  If it is missing or unreadable, is_known is 0. */
void relay_state_read(struct relay_state *out, const char *path);

/* Search `folder` for the state file of the relay whose id is `lease_owner`.  The
 * file may have any name and any boot id.  If the file is found, store its path in
 * `path` and its boot id in `boot`, and return 1. */
int relay_state_find(const char *folder, const char *lease_owner, char *path,
    size_t size, char boot[33]);

/* Makes this process use `boot` as the id of the current boot.  This is needed
 * because a relay in a container can see a different boot id than this process.
 * `boot` must come from a relay that is known to be running.  Returns 1 if the
 * id has changed. */
int adopt_relay_boot(const char *boot);
/* Return the Linux port.  After adopt_relay_boot, its boot_id function reports
 * the adopted id. */
const struct postbag_port *relay_boot_port(void);

/* Return whether the destination's relay runs, as an enum relay_life.  This
 * tests the relay's lock file without locking it. */
int relay_life_of(const char *db_path, const char *dest);
/* Like relay_life_of, for any destination.  It does not open the database. */
int relay_life_of_any(const char *db_path);

#endif
