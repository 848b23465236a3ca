/* SPDX-License-Identifier: MIT */
/* Tests how the free space for puts is measured and compared with
 * min_free_bytes. */
#include "disk/room.h"

#include <sqlite3.h>

#include "disk/disk_space.h"
#include "outbox/writer.h"
#include "store_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *d, name)

static struct room room;

static int set_up(void **state)
{
    struct world *w = world_open(state);

    /* Grow the database file in advance, as a running relay would. */
    assert_true(postbag__db_grow_ahead(&w->db, &w->db, 4096, 0, 0) >= 0);
    memset(&room, 0, sizeof(room));
    assert_ok(postbag__room_init(&room, &w->db, &w->sim.port));
    return 0;
}

static int tear_down(void **state)
{
    return world_close(state);
}

static int check(struct world *d)
{
    return postbag__room_check(&room, d->sim.mono_us, 0, 0);
}

CASE(test_min_free_bytes_is_written_only_when_it_changes)
{
    uint32_t before = d->db.commits;

    /* 262144 is the default of min_free_bytes, so nothing is written. */
    assert_ok(postbag__room_set(&d->db, 262144));
    assert_int_equal(d->db.commits, before);
    assert_ok(postbag__room_set(&d->db, 4000000000u));
    assert_ok(postbag__room_set(&d->db, 4000000000u));
    assert_int_equal(d->db.commits, before + 1);
    assert_int_equal(sql_get(d->t.app, "SELECT value FROM outbox_meta"
                                       " WHERE key = 'min_free_bytes'"),
        4000000000);
    sql_run(d->t.app, "DELETE FROM outbox_meta WHERE key = 'min_free_bytes'");
    assert_ok(check(d));
    assert_ok(postbag__room_set(&d->db, 5));
    assert_int_equal(d->db.commits, before + 2);
}

CASE(test_setting_min_free_bytes_fails_while_the_database_is_locked)
{
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(postbag__room_set(&d->db, 5), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    assert_ok(postbag__room_set(&d->db, 5));
}

CASE(test_put_is_refused_when_free_space_equals_min_free_bytes)
{
    assert_ok(postbag__room_set(&d->db, 1000));
    d->sim.room.free_bytes = 1001;
    assert_ok(check(d));
    d->sim.room.free_bytes = 1000;
    sim_pass_ms(&d->sim, 100);
    assert_int_equal(check(d), POSTBAG_EFULL);
    assert_string_equal(d->db.fault.text,
        "outbox is full: 1000 bytes are free on the file system and in the"
        " database, min_free_bytes is 1000");
    d->sim.room.free_bytes = 1001;
    sim_pass_ms(&d->sim, 100);
    assert_ok(check(d));
}

CASE(test_free_space_is_measured_every_10_ms_while_it_is_ample)
{
    assert_ok(postbag__room_set(&d->db, 1000));
    for (int i = 0; i < 1000; i++) {
        assert_ok(check(d));
        sim_pass_ms(&d->sim, 1);
    }
    assert_int_equal(d->sim.calls[SIM_ROOM], 100);
}

CASE(test_free_space_is_measured_for_each_put_while_the_disk_is_nearly_full)
{
    assert_ok(postbag__room_set(&d->db, 1000));
    d->sim.room.free_bytes = 1 << 20;
    assert_ok(check(d));
    d->sim.room.free_bytes = 1000;
    assert_int_equal(check(d), POSTBAG_EFULL);
}

/* A put needs free space for twice its size, even if min_free_bytes is 0. */
CASE(test_put_needs_free_space_for_twice_the_message_size)
{
    assert_ok(postbag__room_set(&d->db, 0));
    d->sim.room.free_bytes = 1500000;
    assert_ok(postbag__room_check(&room, d->sim.mono_us, 400000, 0));
    assert_int_equal(
        postbag__room_check(&room, d->sim.mono_us, 1000000, 0), POSTBAG_EFULL);
    assert_has(d->db.fault.text, "a message of 1000000 bytes needs room");
}

CASE(test_free_pages_of_the_database_count_as_free_space)
{
    struct postbag_pressure p;

    assert_ok(postbag__room_set(&d->db, 1000));
    d->sim.room.free_bytes = 0;
    sql_run(d->t.app, "CREATE TABLE big(a); INSERT INTO big"
                      " VALUES (zeroblob(5 * 4096)); DROP TABLE big");
    assert_ok(check(d));
    assert_ok(postbag__room_fill(&room, &p));
    assert_int_equal(
        p.free_bytes, 4096 * sql_get(d->t.app, "PRAGMA freelist_count"));
    assert_true(p.free_bytes >= 5 * 4096);
}

static void use_copy_on_write(struct world *d)
{
    d->sim.is_copy_on_write = 1;
    assert_ok(postbag__room_init(&room, &d->db, &d->sim.port));
}

CASE(test_free_pages_do_not_count_as_free_space_on_a_copy_on_write_disk)
{
    struct postbag_pressure p;

    use_copy_on_write(d);
    sql_run(d->t.app,
        "CREATE TABLE big AS SELECT zeroblob(2000000); DROP TABLE big");
    d->sim.room.free_bytes = 100000;
    assert_int_equal(check(d), POSTBAG_EFULL);
    assert_has(d->db.fault.text, "100000 bytes are free");
    assert_ok(postbag__room_fill(&room, &p));
    assert_int_equal(p.free_bytes, 100000);
}

/* On a copy-on-write file system, a purge frees database pages but no disk space.
 * If puts could fill the disk down to min_free_bytes, they would stay refused after
 * a purge. So Postbag requires an extra margin of free disk space there. Each page
 * that a purge frees reduces that margin, which lets puts succeed again. */
CASE(test_copy_on_write_disk_accepts_puts_again_after_a_purge)
{
    use_copy_on_write(d);
    sql_run(d->t.app, "CREATE TABLE big AS SELECT zeroblob(2000000)");
    d->sim.room.free_bytes = 262144 + 100000;
    assert_int_equal(check(d), POSTBAG_EFULL);
    sql_run(d->t.app, "DROP TABLE big; PRAGMA wal_checkpoint(TRUNCATE)");
    assert_ok(check(d));
}

CASE(test_put_on_a_copy_on_write_disk_needs_free_space_for_a_copy_of_the_wal)
{
    use_copy_on_write(d);
    sql_run(d->t.app, "CREATE TABLE big AS SELECT zeroblob(2000000) AS a;"
                      "CREATE TABLE old AS SELECT zeroblob(2000000);"
                      "DROP TABLE old; PRAGMA wal_checkpoint(TRUNCATE)");
    d->sim.room.free_bytes = 1500000;
    assert_ok(check(d));
    sql_run(d->t.app, "UPDATE big SET a = randomblob(2000000)");
    assert_int_equal(check(d), POSTBAG_EFULL);
}

CASE(test_no_put_is_refused_if_the_free_space_is_unknown)
{
    struct postbag_pressure p;

    assert_ok(postbag__room_set(&d->db, 4000000000u));
    d->sim.fails[SIM_ROOM] = POSTBAG_EIO;
    assert_ok(check(d));
    d->sim.fails[SIM_ROOM] = POSTBAG_OK;
    d->sim.port.struct_size = offsetof(struct postbag_port, room);
    sim_pass_ms(&d->sim, 100);
    assert_ok(check(d));
    assert_ok(postbag__room_fill(&room, &p));
    assert_int_equal(p.free_bytes, -1);
    assert_int_equal(p.size_bytes, 0);
    assert_int_equal(p.min_free_bytes, 4000000000);
    assert_int_equal(p.free_fill, 0);
}

CASE(test_puts_are_refused_exactly_when_the_disk_is_reported_as_full)
{
    static const struct {
        int64_t free_bytes, fill;
    } all[] = {{1 << 30, 0}, {4000, 250}, {2000, 500}, {1001, 999},
        {1000, 1000}, {1, 1000}, {0, 1000}};
    struct postbag_pressure p;

    assert_ok(postbag__room_fill(&room, &p));
    assert_int_equal(p.free_fill, 0);
    assert_ok(postbag__room_set(&d->db, 1000));
    for (size_t i = 0; i < COUNT(all); i++) {
        d->sim.room.free_bytes = all[i].free_bytes;
        assert_ok(postbag__room_fill(&room, &p));
        assert_int_equal(p.free_bytes, all[i].free_bytes);
        assert_int_equal(p.size_bytes, INT64_C(1) << 31);
        assert_int_equal(p.free_fill, all[i].fill);
        sim_pass_ms(&d->sim, 100);
        assert_int_equal(check(d) == POSTBAG_EFULL, p.free_fill == 1000);
    }
}

CASE(test_full_disk_refuses_a_put_but_the_transaction_still_commits)
{
    struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = d->t.app, .port = &d->sim.port};
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    struct postbag_writer *w;

    sql_run(d->t.app, "CREATE TABLE app(v)");
    assert_ok(postbag__room_set(&d->db, 1000));
    assert_ok(postbag_writer_open(&w, &c, NULL));
    d->sim.room.free_bytes = 10;
    assert_ok(postbag_begin(w));
    sql_run(d->t.app, "INSERT INTO app VALUES (7)");
    assert_int_equal(postbag_put(w, &m, NULL), POSTBAG_EFULL);
    assert_has(postbag_writer_fault(w)->text, "min_free_bytes");
    /* An INSERT in plain SQL still succeeds, because no relay has installed the
     * trigger that checks the free space. */
    sql_run(d->t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    assert_ok(postbag_commit(w));
    assert_int_equal(sql_get(d->t.app, "SELECT v FROM app"), 7);
    sim_pass_ms(&d->sim, 100);
    d->sim.room.free_bytes = 2000;
    assert_ok(postbag_begin(w));
    assert_ok(postbag_put(w, &m, NULL));
    assert_ok(postbag_commit(w));
    postbag_writer_close(w);
}

static void leave_guard_behind(struct world *d)
{
    struct shared engine = {.port = &d->sim.port};
    struct disk_space space;

    assert_ok(postbag__disk_space_init(&space, &d->db, &engine));
    assert_ok(postbag__disk_space_measure_now(&space, d->sim.mono_us));
    assert_ok(postbag__sql_guard_step(&space, d->sim.mono_us, 1));
}

/* A killed relay has left behind the trigger that refuses inserts on a full disk.
 * Once the disk has space again, postbag_put must succeed. The trigger still
 * refuses an INSERT in plain SQL. */
CASE(test_leftover_full_disk_trigger_does_not_refuse_postbag_put)
{
    struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = d->t.app, .port = &d->sim.port};
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    struct postbag_writer *w;

    d->sim.room.free_bytes = 0;
    leave_guard_behind(d);
    assert_ok(postbag_writer_open(&w, &c, NULL));
    assert_ok(postbag_begin(w));
    assert_int_equal(postbag_put(w, &m, NULL), POSTBAG_EFULL);
    sim_pass_ms(&d->sim, 100);
    d->sim.room.free_bytes = 1 << 20;
    assert_ok(postbag_put(w, &m, NULL));
    assert_ok(postbag_commit(w));
    sql_fails(d->t.app, "min_free_bytes",
        "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
    postbag_writer_close(w);
}

int main(void)
{
    return run_cases();
}
