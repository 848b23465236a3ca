/* SPDX-License-Identifier: MIT */
/* Discards the messages of a topic.  This code drops held and dead rows itself.
 *
 * If the broker refuses the topic, its pending rows are discarded too.  This code
 * does not drop those itself.  It stores a discard request
 * (outbox/discard_store.h), and the relay drops the rows when it reaches them. */
#include <string.h>

#include "admin/admin.h"
#include "admin/repair_store.h"
#include "base/error.h"
#include "outbox/discard_store.h"
#include "schema/schema.h"

enum { STEP_ROWS = 64, STEP_BYTES = 256 * 1024 }; /* per transaction */

struct job {
    struct dest dest;
    struct discard_plan plan;
    int64_t after; /* the seq of the last held row that was processed */
    int64_t count;
    /* Set if a dead row could not be dropped, because the saved cursor has not
     * passed it yet. */
    int is_blocked;
};

static int store_requests(struct job *j)
{
    struct db *db = j->dest.db;
    int err = postbag__pin(db);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_find_dest(db, j->dest.name);
    if (err == POSTBAG_OK)
        err = postbag__discard_count(&j->dest, &j->plan);
    postbag__rollback(db);
    if (err != POSTBAG_OK || j->plan.rows == 0)
        return err;
    err = postbag__begin(db, DB_FULL);
    if (err == POSTBAG_OK)
        err = postbag__db_end(db, postbag__discard_request(&j->dest, &j->plan));
    if (err == POSTBAG_OK)
        j->count = j->plan.rows;
    return err;
}

/* Drops the held row with the seq j->after, if the row is dead or matches a stored
 * discard request. */
static int drop_row(struct job *j, int is_dead, int64_t wall_ms)
{
    int is_requested = postbag__discard_is_requested(&j->dest, j->after);
    int err;

    if (is_requested < 0 || (!is_requested && !is_dead))
        return is_requested;
    /* A row can be dropped only after the saved cursor has passed it.  Until then,
     * this call returns EAGAIN. */
    err = postbag__discard(j->dest.db, j->dest.name, j->after, NULL, wall_ms);
    /* A row that matches a discard request needs no bookkeeping here.
     * store_requests has already counted the row.  If the row could not be dropped
     * yet (EAGAIN), the relay will drop it later, when it carries out the
     * request. */
    if (!is_requested) {
        j->count += err == POSTBAG_OK;
        j->is_blocked |= err == POSTBAG_EAGAIN;
    }
    return err == POSTBAG_EAGAIN ? POSTBAG_OK : err;
}

/*
 * Drops one batch of held rows. Returns 1 if more may remain, 0 if not, or an
 * error.
 */
static int drop_some(struct job *j, int64_t wall_ms)
{
    int64_t bytes = 0;

    for (int i = 0; i < STEP_ROWS && bytes < STEP_BYTES; i++) {
        int64_t is_dead = 0;
        int64_t size = 0;
        int err = SQL_FIND(j->dest.db,
            "SELECT seq, state = 'dead', length(payload) FROM outbox_held"
            " WHERE dest = ?1 AND seq > ?2 AND seq <= ?3"
            " AND " TOPIC_IS_WITHIN("?4") " ORDER BY seq",
            SQL_TEXT(j->dest.name), SQL_INT(j->after), SQL_INT(j->plan.upto),
            SQL_TEXT(j->plan.parent), SQL_TO(&j->after), SQL_TO(&is_dead),
            SQL_TO(&size));

        if (err != 1)
            return err;
        err = drop_row(j, is_dead != 0, wall_ms);
        if (err != POSTBAG_OK)
            return err;
        bytes += size;
    }
    return 1;
}

static int drop_held(struct postbag_admin *a, struct job *j)
{
    int more = 1;

    while (more == 1) {
        int64_t committed = j->count;
        int err = postbag__begin(&a->db, DB_FULL);

        if (err != POSTBAG_OK)
            return err;
        more = drop_some(j, a->port->wall_ms(a->port->ctx));
        err = postbag__db_end(&a->db, more < 0 ? more : POSTBAG_OK);
        if (err != POSTBAG_OK) {
            j->count = committed;
            return err;
        }
    }
    return j->is_blocked ? postbag__fail(&a->db.fault, POSTBAG_EAGAIN,
                               "an older message is not settled yet")
                         : POSTBAG_OK;
}

int postbag_admin_discard_topic(struct postbag_admin *a, const char *dest,
    const char *topic, int64_t *count_out)
{
    struct job j = {.dest = {.db = &a->db, .name = postbag__admin_dest(dest)},
        .plan.parent = topic};
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK &&
        (topic == NULL || *topic == '\0' || strpbrk(topic, "+#") != NULL))
        err = postbag__fail(&a->db.fault, POSTBAG_EINVAL,
            "discard: the topic is empty, or contains + or #");
    if (err == POSTBAG_OK)
        err = store_requests(&j);
    if (err == POSTBAG_OK)
        err = drop_held(a, &j);
    if (count_out != NULL)
        *count_out = j.count;
    return err;
}
