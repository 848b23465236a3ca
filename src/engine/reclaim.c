/* SPDX-License-Identifier: MIT */
#include "engine/reclaim.h"

#include "base/lesser.h"
#include "db/db.h"
#include "outbox/gauge.h"
#include "schema/meta_keys.h"

enum {
    /* The pause between two deletions, which lets other writers take the write
     * lock. */
    BETWEEN_US = 2 * 1000,
    PAUSE_US = 1000 * 1000,
    /* The backlog is near its limit when it reaches this many thousandths of
     * max_rows or max_bytes. */
    NEAR_LIMIT = 500,
    LEAST_SHARE_BYTES = 256 * 1024,
    ENOUGH_BYTES = 512 * 1024
};

static int check_limits(struct reclaim *r, int64_t now_us)
{
    struct db *db = r->housekeeper->db;
    struct postbag_pressure p = {0};
    int err = 0;

    if (now_us < r->limit_us)
        return POSTBAG_OK;
    r->limit_us = now_us + PAUSE_US;
    if (postbag__held_queue_has_work(&r->sender->held))
        err = SQL_FIND(db,
            "SELECT 1 FROM outbox_meta"
            " WHERE key IN ('" META_MAX_ROWS "', '" META_MAX_BYTES "') "
            "AND value");
    if (err == 1)
        err = postbag__pressure_read(db, &p);
    r->is_near_limit = greater(p.rows_fill, p.bytes_fill) >= NEAR_LIMIT;
    return err;
}

/* Returns 1 if dropping messages would relieve the shortage of disk space.
 * Dropping is useless if files other than the database have filled the disk.  We
 * assume that other files are the cause if either of these is true:
 * - The free space is far below min_free_bytes.
 * - The database already has many free pages. */
static int would_help(const struct room *room)
{
    return room->bytes + ENOUGH_BYTES > room->min_free_bytes &&
           room->free_page_bytes <
               room_reserve(room) + 2 * room->max_payload + ENOUGH_BYTES;
}

/* Deletes one batch of the least valuable data.  Returns 1 if another call should
 * follow, 0 if not, or an error.  Dead messages and dead commands may each keep an
 * eighth of the database. */
static int free_some(struct reclaim *r)
{
    const struct housekeeper *h = r->housekeeper;
    const struct room *room = &h->space.room;
    int64_t share = greater(room->page_bytes / 8, LEAST_SHARE_BYTES);
    int most = r->has_failed ? 1 : EVICTION_ROWS;
    int result = postbag__evict_expired(&r->outbox, r->sender, most);

    /* Delete unexpired data only if disk space is short and deleting would help.
     * If the WAL is over twice its size limit, delete nothing more: shrinking the
     * WAL will free space without losing any data. */
    if (result != 0 || !h->space.must_yield || !would_help(room) ||
        room->wal_bytes / 2 > h->space.wal_bytes)
        return result;
    result = postbag__yield_result(&r->inbox, &h->inbox);
    if (result == 0)
        result = postbag__evict_dead(r->sender, share, most);
    if (result == 0)
        result = postbag__yield_dead_commands(
            &r->inbox, &h->inbox, share, (most + 3) / 4);
    return result == 0 ? postbag__evict_oldest(&r->outbox, r->sender, most)
                       : result;
}

int postbag__reclaim_step(struct reclaim *r, int64_t now_us, int may_delete)
{
    const struct housekeeper *h = r->housekeeper;
    int result;

    r->is_needed &= may_delete;
    if (!may_delete || (r->is_needed && now_us < r->next_us))
        return POSTBAG_OK;
    result = check_limits(r, now_us);
    if (result == POSTBAG_OK && h->space.must_yield &&
        h->purger.tried_us == now_us && h->purger.purge.deleted > 0)
        /* The purger has just deleted rows.  Measure the free space again before
         * deleting more. */
        result = 1;
    else if (result == POSTBAG_OK && (h->space.must_yield || r->is_near_limit))
        result = free_some(r);
    r->has_failed = result == POSTBAG_ENOSPC || (r->has_failed && result != 0);
    r->is_needed = result != 0;
    r->next_us = now_us + (result == 1 ? BETWEEN_US : PAUSE_US);
    return result < 0 ? result : POSTBAG_OK;
}
