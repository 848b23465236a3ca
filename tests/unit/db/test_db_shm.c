/* SPDX-License-Identifier: MIT */
/* Tests that Postbag allocates the disk blocks of the -shm file before SQLite
 * writes to that file. */
#include <dirent.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "db/db.h"
#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

enum { REGION = 32768 };

struct world {
    struct tempdb t;
    struct sim_port sim;
    struct db db;
};

static int set_up(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    assert_non_null(w);
    sim_port_init(&w->sim);
    tempdb_make_outbox(&w->t);
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag__db_close(&w->db);
    tempdb_remove(&w->t);
    free(w);
    return 0;
}

static int open_backed(struct world *w, enum db_open_mode mode)
{
    return postbag__db_open_backed(
        &w->db, &w->sim.port, w->t.path, mode, DB_NORMAL, 0);
}

static void close_app(struct world *w)
{
    assert_int_equal(sqlite3_close(w->t.app), SQLITE_OK);
    w->t.app = NULL;
}

static int64_t shm_blocks(const struct world *w)
{
    char path[160];
    struct stat st;

    (void)snprintf(path, sizeof(path), "%s-shm", w->t.path);
    return stat(path, &st) == 0 ? (int64_t)st.st_blocks * 512 : -1;
}

static int open_files(void)
{
    DIR *dir = opendir("/proc/self/fd");
    int n = 0;

    assert_non_null(dir);
    while (readdir(dir) != NULL)
        n++;
    (void)closedir(dir);
    return n;
}

CASE(test_open_allocates_the_disk_blocks_of_the_shm_file)
{
    close_app(w);
    assert_ok(open_backed(w, DB_WRITE));
    assert_int_equal(w->sim.calls[SIM_RESERVE_PAGES], 1);
    assert_true(shm_blocks(w) >= REGION);
}

CASE(test_open_without_space_for_the_shm_fails_and_leaks_no_descriptor)
{
    int before;

    close_app(w);
    before = open_files();
    w->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_ENOSPC;
    assert_int_equal(open_backed(w, DB_WRITE), POSTBAG_ENOSPC);
    assert_non_null(strstr(w->db.fault.text, "storage is full"));
    assert_int_equal(open_backed(w, DB_READ), POSTBAG_ENOSPC);
    assert_int_equal(open_files(), before);
    w->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_OK;
    assert_ok(open_backed(w, DB_WRITE));
}

/* The database is not yet in WAL mode. An open that has no space for the -shm
 * file must not switch it to WAL mode. */
CASE(test_open_without_space_for_the_shm_keeps_the_journal_mode)
{
    (void)sql_text(w->t.app, "PRAGMA journal_mode=DELETE");
    close_app(w);
    w->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_ENOSPC;
    assert_int_equal(open_backed(w, DB_CREATE), POSTBAG_ENOSPC);
    w->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_OK;
    assert_ok(sqlite3_open(w->t.path, &w->t.app));
    assert_string_equal(sql_text(w->t.app, "PRAGMA journal_mode"), "delete");
    close_app(w);
    assert_ok(open_backed(w, DB_CREATE));
    assert_int_equal(w->sim.calls[SIM_RESERVE_PAGES], 2);
}

CASE(test_shm_grows_with_the_wal)
{
    assert_ok(open_backed(w, DB_WRITE));
    assert_ok(postbag__shm_back(&w->db, &w->sim.port, 4061));
    assert_int_equal(w->sim.calls[SIM_RESERVE_PAGES], 2);
    assert_ok(postbag__shm_back(&w->db, &w->sim.port, 9000));
    assert_int_equal(w->sim.calls[SIM_RESERVE_PAGES], 2 + 3);
    assert_true(shm_blocks(w) >= 3 * REGION);
    w->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_ENOSPC;
    assert_int_equal(
        postbag__shm_back(&w->db, &w->sim.port, 9000), POSTBAG_ENOSPC);
    /* The -shm file could not grow, but it keeps the parts that it had. So the
     * database still works. */
    assert_ok(postbag__exec(&w->db, "DELETE FROM outbox_lost"));
    assert_string_equal(sql_text(w->t.app, "PRAGMA integrity_check"), "ok");
}

CASE(test_database_opens_with_an_old_port_that_lacks_reserve_pages)
{
    w->sim.port.struct_size = offsetof(struct postbag_port, reserve_pages);
    assert_ok(open_backed(w, DB_WRITE));
    assert_int_equal(w->sim.calls[SIM_RESERVE_PAGES], 0);
    w->sim.port.struct_size = sizeof(w->sim.port);
    w->sim.port.reserve_pages = NULL;
    assert_ok(postbag__shm_back(&w->db, &w->sim.port, 0));
}

CASE(test_open_ignores_shm_allocation_errors_other_than_a_full_disk)
{
    w->sim.fails[SIM_RESERVE_PAGES] = POSTBAG_EIO;
    assert_ok(open_backed(w, DB_WRITE));
}

CASE(test_open_reports_a_lack_of_inodes)
{
    struct db db;

    w->sim.room.free_files = 0;
    (void)snprintf(w->db.fault.text, sizeof(w->db.fault.text), "%s/none/x.db",
        w->t.folder);
    assert_int_equal(postbag__db_open_backed(&db, &w->sim.port,
                         w->db.fault.text, DB_CREATE, DB_NORMAL, 0),
        POSTBAG_ENOSPC);
    assert_non_null(strstr(db.fault.text, "inode"));
    w->sim.room.free_files = -1;
    assert_int_equal(postbag__db_open_backed(&db, &w->sim.port,
                         w->db.fault.text, DB_CREATE, DB_NORMAL, 0),
        POSTBAG_EIO);
}

int main(void)
{
    return run_cases();
}
