/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/* Tests simulated process deaths and power cuts on the in-memory disk. */
#include "memdisk_bench.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

CASE(test_killed_process_can_neither_read_nor_change_a_file)
{
    sqlite3_int64 size;
    char byte;

    fill(b, 0, 'a');
    memdisk_kill(b->disk, 0);
    assert_true(memdisk_is_dead(b->disk, 0));
    assert_int_equal(fill_block(b, 0, 'b'), SQLITE_IOERR);
    assert_int_equal(sync_file(b), SQLITE_IOERR);
    assert_int_equal(resize(b, 1), SQLITE_IOERR);
    assert_int_equal(
        b->file->pMethods->xRead(b->file, &byte, 1, 0), SQLITE_IOERR);
    assert_int_equal(
        b->file->pMethods->xFileSize(b->file, &size), SQLITE_IOERR);
    look(b, b->disk);
    assert_int_equal(sectors(b, 0, 'a'), SECTORS);
    assert_int_equal(memdisk_pending(b->disk), 2);
}

static int can_open(struct bench *b)
{
    sqlite3 *db;
    int rc = sqlite3_open(memdisk_path(b->disk, "b.db"), &db);

    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    return rc == SQLITE_OK;
}

CASE(test_killed_process_cannot_open_a_file_until_it_is_restarted)
{
    memdisk_kill(b->disk, 0);
    assert_int_equal(can_open(b), 0);
    memdisk_process(b->disk, 1);
    assert_int_equal(can_open(b), 1);
    memdisk_process(b->disk, 0);
    assert_int_equal(can_open(b), 0);
    memdisk_revive(b->disk, 0);
    assert_int_equal(can_open(b), 1);
    assert_int_equal(
        sync_file(b), SQLITE_IOERR); /* this file was opened before the kill */
}

static void count_death(void *ctx)
{
    (*(int *)ctx)++;
}

CASE(test_write_has_no_effect_if_the_process_is_killed_during_it)
{
    int deaths = 0;

    memdisk_die_at(b->disk, 1, MEMDISK_WRITE, 1, count_death, &deaths);
    fill(b, 0, 'a');
    assert_int_equal(deaths, 0);
    memdisk_die_at(b->disk, 0, MEMDISK_WRITE, 2, count_death, &deaths);
    fill(b, 0, 'b');
    sync_all(b);
    assert_int_equal(deaths, 0);
    assert_int_equal(fill_block(b, 0, 'c'), SQLITE_IOERR);
    assert_int_equal(deaths, 1);
    assert_int_equal(fill_block(b, 0, 'd'), SQLITE_IOERR);
    assert_int_equal(deaths, 1);
    look(b, b->disk);
    assert_int_equal(sectors(b, 0, 'b'), SECTORS);
}

static void cut_off(void *ctx)
{
    memdisk_cut(ctx, MEMDISK_NOTHING, 0);
}

CASE(test_power_cut_during_a_sync_loses_the_unsynced_writes)
{
    fill(b, 0, 'a');
    sync_all(b);
    memdisk_die_at(b->disk, -1, MEMDISK_SYNC, 1, cut_off, b->disk);
    fill(b, 0, 'b');
    fill(b, 1, 'b');
    assert_int_equal(sync_file(b), SQLITE_IOERR);
    look(b, b->disk);
    assert_int_equal(b->len, BLOCK);
    assert_int_equal(sectors(b, 0, 'a'), SECTORS);
}

CASE(test_writes_of_a_killed_process_remain_but_are_not_durable)
{
    memdisk_die_at(b->disk, 0, MEMDISK_SYNC, 1, NULL, NULL);
    fill(b, 0, 'a');
    assert_int_equal(sync_file(b), SQLITE_IOERR);
    cut(b, MEMDISK_NOTHING, 0);
    assert_int_equal(b->len, -1);
    cut(b, MEMDISK_ALL, 0);
    assert_int_equal(b->len, BLOCK);
}

int main(void)
{
    memdisk_install();
    return run_cases();
}
