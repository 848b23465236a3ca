/* SPDX-License-Identifier: MIT */
/* Simulates another program that uses the database. That program keeps a read or
 * write transaction open for up to 8 s. */
#include <sqlite3.h>
#include <stddef.h>

#include "memdisk.h"
#include "world.h"

void other_program_begin(struct world *w, enum sim_event fault)
{
    const char *sql = fault == LONG_LOCK ? "BEGIN IMMEDIATE"
                                         : "BEGIN; SELECT count(*) FROM outbox";

    if (w->other_program != NULL || w->seen.db == NULL)
        return;
    memdisk_process(w->disk, ++w->next_number);
    if (sqlite3_open_v2(world_db(w), &w->other_program, SQLITE_OPEN_READWRITE,
            NULL) != SQLITE_OK ||
        sqlite3_exec(w->other_program, sql, NULL, NULL, NULL) != SQLITE_OK) {
        other_program_leave(w);
        return;
    }
    w->other_program_until_us =
        w->now_us + rng_between(&w->rng, 1, 8000) * 1000;
    count_event(w, fault);
    trace_line(w, "stranger: %s", sim_event_texts[fault]);
}

void other_program_leave(struct world *w)
{
    (void)sqlite3_close_v2(w->other_program);
    w->other_program = NULL;
}

void other_program_end(struct world *w)
{
    if (w->other_program == NULL ||
        (w->now_us < w->other_program_until_us && !w->is_healed))
        return;
    trace_line(w, "stranger leaves");
    other_program_leave(w);
}
