/* SPDX-License-Identifier: MIT */
/* See kept_limit.h. */
#include "maintenance/kept_limit.h"

#include "base/lesser.h"
#include "outbox/gauge.h"

enum {
    /* What a row takes in the file beyond its topic and payload: at least, and with
     * a key and a type. */
    LEAST_OVERHEAD_BYTES = 40,
    USUAL_OVERHEAD_BYTES = 96,
    /* A purge frees this fraction of the disk more than it must, so that the next
     * message does not cause another one. */
    EXTRA_PARTS = 128
};

/* Estimates the file space that the backlog may still take until it reaches a limit,
 * with messages of `size` bytes.  Returns 0 if it has no limit. */
static int64_t backlog_space(const struct postbag_pressure *p, int64_t size)
{
    int64_t rows = p->max_bytes == 0 ? 0 : (p->max_bytes - p->bytes) / size;

    if (p->max_rows != 0 && (p->max_bytes == 0 || p->max_rows - p->rows < rows))
        rows = p->max_rows - p->rows;
    /* A row of an awkward size leaves half of its page empty. */
    return lesser(greater(rows, 0), UINT32_MAX) *
           greater(size + USUAL_OVERHEAD_BYTES, size * 9 / 4);
}

/* Returns the room that is not set aside for checkpoints.  On a small disk, they get
 * half of all unused space, beginning with the free pages (disk/disk_space.h). */
static int64_t open_room(
    const struct disk_space *space, int64_t free_page_bytes)
{
    const struct room *r = &space->room;
    int64_t room = r->disk_free_bytes + free_page_bytes;
    int64_t half = (room + r->ahead_bytes + r->spare_share - r->wal_bytes) / 2;

    return space->file_bytes == 0
               ? room
               : lesser(room, greater(half, free_page_bytes));
}

int postbag__kept_excess(const struct disk_space *space, int64_t *rows_out)
{
    const struct room *room = &space->room;
    struct postbag_pressure backlog = {0};
    int64_t rows = 0;
    int64_t size = 0; /* the mean of topic and payload */
    int64_t free_pages = 0;
    int64_t pages = 0;
    /* The free pages in *room may be from before the last purge. */
    /* clang-format off */
    int err = SQL_GET(room->db,
        "SELECT " SETTLED("", "settled_rows") " + 1 - (SELECT min(seq) FROM outbox),"
        " (SELECT min(1 << 28, (" SETTLED("", "settled_bytes") " - bytes)"
        "  / (" SETTLED("", "settled_rows") " - seq)) FROM outbox_sum ORDER BY seq),"
        " freelist_count, page_count FROM pragma_freelist_count, pragma_page_count",
        SQL_TO(&rows), SQL_TO(&size), SQL_TO(&free_pages), SQL_TO(&pages));
    /* clang-format on */

    *rows_out = 0;
    if (err == POSTBAG_OK)
        err = postbag__pressure_read(room->db, &backlog);
    if (err != POSTBAG_OK || room->disk_free_bytes < 0 || rows <= 0 ||
        size <= 0)
        return err;
    int64_t disk = room->disk_size_bytes;
    int64_t row_bytes = size + LEAST_OVERHEAD_BYTES;
    int64_t unused = free_pages * room->page_size;
    /* A backlog can also use the space that is preallocated. */
    int64_t for_backlog = room->disk_free_bytes + unused + room->ahead_bytes +
                          room->spare_share - room->bulk_floor;
    int64_t lack = greater(disk / 3 - open_room(space, unused),
        room->databases * backlog_space(&backlog, size) - for_backlog);
    /* Rows that a trigger has deleted count as settled too, but take no pages. */
    int64_t kept = lesser(rows,
        ((pages - free_pages) * room->page_size - backlog.bytes) / row_bytes);
    int64_t over_tenth = kept - disk / 10 / room->databases / row_bytes - 1;

    if (lack > 0 && over_tenth > 0)
        *rows_out =
            lesser(over_tenth, (lack + disk / EXTRA_PARTS) / row_bytes + 1);
    return POSTBAG_OK;
}
