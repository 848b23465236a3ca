/* SPDX-License-Identifier: MIT */
#include "maintenance/shrinker.h"

#include "db/db.h"
#include "db/write_turn.h"
#include "outbox/pressure_store.h"

enum {
    START_BYTES = 1024 * 1024, /* fewer free pages are soon used again */
    FEW_ROWS = 256,
    BETWEEN_US = 5 * 1000,
    IDLE_US = 4 * 1000 * 1000
};

/* During a drain, it would move pages that are about to be freed. */
static int is_due(struct db *db, int64_t least_pages)
{
    return SQL_FIND(db,
        "SELECT 1 FROM pragma_freelist_count"
        " WHERE freelist_count > ?1 AND " ROWS_WAIT("") " < ?2",
        SQL_INT(least_pages), SQL_INT(FEW_ROWS));
}

int postbag__shrinker_step(
    struct shrinker *s, const struct disk_space *space, int64_t now_us)
{
    const struct room *r = &space->room;
    int was_running = s->is_running;
    int err = 0;

    if (!space->may_shrink || now_us < s->next_us ||
        (!was_running && r->free_page_bytes < START_BYTES))
        return 0;
    if (r->disk_free_bytes > r->min_free_bytes)
        err = is_due(space->db, DB_AHEAD_BYTES / r->page_size);
    if (err < 0)
        return err;
    s->is_running = err;
    s->next_us = now_us + (s->is_running ? BETWEEN_US : IDLE_US);
    if (!s->is_running)
        return was_running;
    err = postbag__turn_begin(space->db, space->shared, DB_NORMAL, 0);
    if (err != POSTBAG_OK)
        return err;
    return postbag__turn_end(space->db, space->shared,
        postbag__exec(space->db, space->level == SPACE_AMPLE
                                     ? "PRAGMA main.incremental_vacuum(256)"
                                     : "PRAGMA main.incremental_vacuum(16)"));
}
