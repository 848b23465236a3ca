/* SPDX-License-Identifier: MIT */
/* See rest.h. */
#include "db/rest.h"

#include <sqlite3.h>

#include "base/error.h"
#include "base/lesser.h"
#include "postbag/port.h"

enum {
    SECOND_US = 1000 * 1000,
    SLOW_US = 5 * 1000,   /* a transaction that takes longer is slow */
    MUCH_US = 150 * 1000, /* slow transactions of this total earn a rest */
    COSTLY_MUCH_US = 400 * 1000, /* the same if a rest is costly */
    FREE_US = 110 * 1000,        /* the lock must be free for this long */
    /* Other loops may already hold the lock or wait for it when a rest begins.  The
     * rest is longer by the time for their transactions, up to a limit. */
    OTHER_TRANSACTIONS = 3,
    OTHERS_MAX_US = 200 * 1000
};

static int64_t now_us(const struct db *db)
{
    return db->guard.port->mono_us(db->guard.port->ctx);
}

void postbag__rest_note_lock(struct db *db)
{
    db->rest.locked_us = db->guard.port == NULL ? 0 : now_us(db);
}

void postbag__rest_note_unlock(struct db *db)
{
    struct db_rest *r = &db->rest;
    int64_t locked_us = r->locked_us;
    int64_t held_us = locked_us == 0 ? 0 : now_us(db) - locked_us;
    int64_t waited_us = r->asked_us == 0 ? 0 : locked_us - r->asked_us;

    r->locked_us = r->asked_us = 0;
    if (held_us <= SLOW_US)
        return;
    /* The wait counts too.  A connection that another loop starves gets the lock when
     * that loop rests, and must then join the rest instead of filling the gap. */
    int64_t second = (locked_us - lesser(waited_us, OTHERS_MAX_US)) / SECOND_US;
    r->slow_us = waited_us + held_us + (second == r->second ? r->slow_us : 0);
    r->second = second;
    if (r->slow_us >= (r->is_costly ? COSTLY_MUCH_US : MUCH_US) &&
        locked_us >= r->until_us) {
        r->from_us = (second + 1) * SECOND_US;
        r->until_us = r->from_us + FREE_US +
                      lesser(OTHER_TRANSACTIONS * held_us, OTHERS_MAX_US);
    }
    /* This transaction may reach into the rest.  It may even have begun in it, if the
     * connection was already waiting for the lock.  The gap must follow it. */
    if (r->from_us != 0 && locked_us < r->from_us + OTHERS_MAX_US)
        r->until_us = greater(r->until_us, locked_us + held_us + FREE_US);
}

int postbag__rest(struct db *db)
{
    struct db_rest *r = &db->rest;
    int64_t at_us = db->guard.port == NULL ? 0 : now_us(db);

    r->asked_us = at_us;
    if (at_us < r->from_us || at_us >= r->until_us)
        return POSTBAG_OK;
    r->asked_us = 0;
    if (r->must_not_sleep)
        return postbag__fail(
            &db->fault, POSTBAG_EBUSY, "it is the turn of other writers");
    (void)sqlite3_sleep((int)((r->until_us - at_us) / 1000) + 1);
    return POSTBAG_OK;
}

void postbag__rest_cancel(struct db *db)
{
    db->rest.from_us = db->rest.until_us = 0;
}
