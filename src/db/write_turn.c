/* SPDX-License-Identifier: MIT */
/* See write_turn.h. */
#include "db/write_turn.h"

#include "base/error.h"
#include "db/rest.h"
#include "db/transaction.h"

void postbag__set_lock_wait(struct db *db, uint32_t ms)
{
    db->busy_ms = ms;
}

/* Frees the gate if the application has ended its transaction with plain SQL. */
static void free_abandoned_gate(struct db *db, struct shared *shared)
{
    unsigned ticket = shared == NULL ? 0 : shared->ticket;
    uint32_t busy_ms = db->busy_ms;

    if (ticket == 0)
        return;
    db->busy_ms = 0;
    if (postbag__begin_now(db) == POSTBAG_OK) {
        postbag__rollback(db);
        postbag__lobby_leave(shared, ticket);
    }
    db->busy_ms = busy_ms;
}

static int take(
    struct db *db, struct shared *shared, uint32_t gate_ms, uint32_t lock_ms)
{
    free_abandoned_gate(db, shared);
    int err = postbag__gate_enter(
        shared, gate_ms > db->long_gate_ms ? gate_ms : db->long_gate_ms);

    if (err != POSTBAG_OK) {
        db->long_gate_ms = 0;
        return postbag__fail(
            &db->fault, err, "timed out waiting for another writer");
    }
    db->has_turn = 1;
    db->shared = shared;
    db->own_busy_ms = db->busy_ms;
    if (lock_ms != 0)
        db->busy_ms = lock_ms;
    return POSTBAG_OK;
}

int postbag__turn_take(
    struct db *db, struct shared *shared, uint32_t gate_ms, uint32_t lock_ms)
{
    int err = postbag__rest(db);

    return err == POSTBAG_OK ? take(db, shared, gate_ms, lock_ms) : err;
}

void postbag__turn_release(struct db *db, struct shared *shared)
{
    postbag__rollback(db);
    db->has_turn = 0;
    db->busy_ms = db->own_busy_ms;
    postbag__gate_leave(shared);
}

static int begin(struct db *db, struct shared *shared, enum db_sync sync)
{
    int err = postbag__begin(db, sync);

    if (err != POSTBAG_OK)
        postbag__turn_release(db, shared);
    return err;
}

int postbag__turn_begin(
    struct db *db, struct shared *shared, enum db_sync sync, uint32_t lock_ms)
{
    int err = postbag__turn_take(db, shared, TURN_GATE_MS, lock_ms);

    return err == POSTBAG_OK ? begin(db, shared, sync) : err;
}

int postbag__turn_begin_quick(struct db *db, struct shared *shared)
{
    int err = take(db, shared, TURN_GATE_MS, 0);

    return err == POSTBAG_OK ? begin(db, shared, DB_NORMAL) : err;
}

static int64_t now_us(const struct shared *shared)
{
    return shared == NULL ? 0 : shared->port->mono_us(shared->port->ctx);
}

int postbag__turn_begin_within(
    struct db *db, struct shared *shared, enum db_sync sync, uint32_t wait_ms)
{
    int err = postbag__rest(db);
    int64_t begun_us = now_us(shared);
    int64_t left_ms;

    if (err == POSTBAG_OK)
        err = take(db, shared, wait_ms, 0);
    if (err != POSTBAG_OK)
        return err;
    left_ms = (int64_t)wait_ms - (now_us(shared) - begun_us) / 1000;
    db->busy_ms = left_ms > 0 ? (uint32_t)left_ms : 0;
    return begin(db, shared, sync);
}

int postbag__turn_end(struct db *db, struct shared *shared, int err)
{
    err = postbag__db_end(db, err);
    postbag__turn_release(db, shared);
    return err;
}
