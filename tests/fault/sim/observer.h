/* SPDX-License-Identifier: MIT */
/*
 * The observer reads the database after each simulation step, so that the
 * invariants can check its contents. It has its own connection and never writes.
 */
#ifndef POSTBAG_SIM_OBSERVER_H
#define POSTBAG_SIM_OBSERVER_H

#include <stddef.h>
#include <stdint.h>

struct sqlite3;
struct sqlite3_stmt;
struct world;

enum {
    QUERY_CURSORS,
    QUERY_DEST,
    QUERY_NEW,
    QUERY_HELD,
    QUERY_LOST,
    QUERY_INBOX,
    QUERY_EFFECTS,
    QUERY_STORY,
    QUERY_LOG,
    QUERY_VERSION,
    QUERY_HELD_ROW,
    QUERY_INTEGRITY,
    QUERY_COUNT
};

struct lane_seen {
    int64_t acked, sent_hi, settled, delivered, dropped, passed, replayed;
    int64_t held_rows, dead_rows;
};

struct observer {
    struct sqlite3 *db;
    struct sqlite3_stmt *statements[QUERY_COUNT];
    int64_t version;
    int is_fresh;  /* the last observer_refresh reread the tables */
    int has_moved; /* there was a commit since the previous observer_refresh */
    int first_txn_to_check; /* index of the first transaction to check */
    /* The device's boot number when the tables were last read. */
    uint8_t boot;
    int64_t newest;
    struct lane_seen lanes[4];
    int64_t epoch, lease_until;
    int has_owner, owner_is_of_boot;
    uint64_t cursor_hash;
    int64_t held, dead;   /* rows of outbox_held */
    int64_t requeued;     /* held rows that an operator has requeued */
    int64_t held_settled; /* held or dead rows that the cursor has passed */
    int64_t lost_ttl, lost_limit, lost_coalesced, lost_other, lost;
    /* The messages in lost_other that were dropped with the reason
     * dead_overflow. */
    int64_t lost_overflow;
    /* `oldest` is the first seq in the outbox. `waiting` counts the rows above
     * their lane's cursor. */
    int64_t oldest, waiting;
    int64_t inbox_open, inbox_done, inbox_dead;
};

/*
 * Updates the observer's copy of the tables, if the database has changed.
 *
 * With `is_full`, it updates the copy even if nothing has changed. It then also
 * clears `seq` in each model message whose transaction was undone.
 */
void observer_refresh(struct world *w, int is_full);
void observer_close(struct world *w);
/* Returns the first letter of the row's state in outbox_held ('r', 'b', 'd' or
 * 's'), or 0 if there is no such row. */
char observer_held_state(
    struct world *w, int64_t seq, int64_t *due_ms, int *is_of_boot);

/* Reads the destination's current epoch. */
int64_t observer_epoch(struct world *w);
/* Runs integrity_check. Returns 1 if it finds damage. */
int observer_integrity(struct world *w, char *out, size_t size);

#endif
