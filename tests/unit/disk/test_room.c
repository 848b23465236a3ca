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

    /* Grow the file ahead, as the housekeeper would. */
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

CASE(test_room_limit_is_stored_once)
{
    uint32_t before = d->db.commits;

    assert_ok(postbag__room_set(&d->db, 262144)); /* the option's default */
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

CASE(test_room_limit_that_cannot_be_stored_is_an_error)
{
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    assert_int_equal(postbag__room_set(&d->db, 5), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    assert_ok(postbag__room_set(&d->db, 5));
}

CASE(test_room_at_the_limit_is_full)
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

CASE(test_room_is_measured_every_10_ms_while_ample)
{
    assert_ok(postbag__room_set(&d->db, 1000));
    for (int i = 0; i < 1000; i++) {
        assert_ok(check(d));
        sim_pass_ms(&d->sim, 1);
    }
    assert_int_equal(d->sim.calls[SIM_ROOM], 100);
}

CASE(test_room_is_measured_for_each_put_while_short)
{
    assert_ok(postbag__room_set(&d->db, 1000));
    d->sim.room.free_bytes = 1 << 20;
    assert_ok(check(d));
    d->sim.room.free_bytes = 1000;
    assert_int_equal(check(d), POSTBAG_EFULL);
}

/* The check applies without min_free_bytes too. */
CASE(test_room_must_hold_the_message_twice)
{
    assert_ok(postbag__room_set(&d->db, 0));
    d->sim.room.free_bytes = 1500000;
    assert_ok(postbag__room_check(&room, d->sim.mono_us, 400000, 0));
    assert_int_equal(
        postbag__room_check(&room, d->sim.mono_us, 1000000, 0), POSTBAG_EFULL);
    assert_has(d->db.fault.text, "a message of 1000000 bytes needs room");
}

CASE(test_room_in_free_pages_of_the_database_counts)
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

CASE(test_room_excludes_free_pages_with_copy_on_write)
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

/* The file never shrinks, so it must stop growing before min_free_bytes.
 * Otherwise a purge could not end the refusal. */
CASE(test_room_returns_with_a_purge_with_copy_on_write)
{
    use_copy_on_write(d);
    sql_run(d->t.app, "CREATE TABLE big AS SELECT zeroblob(2000000)");
    d->sim.room.free_bytes = 262144 + 100000;
    assert_int_equal(check(d), POSTBAG_EFULL);
    sql_run(d->t.app, "DROP TABLE big; PRAGMA wal_checkpoint(TRUNCATE)");
    assert_ok(check(d));
}

CASE(test_room_must_hold_the_wal_again_with_copy_on_write)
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

CASE(test_room_that_is_unknown_refuses_nothing)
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

CASE(test_room_fill_is_1000_when_puts_are_refused)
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

CASE(test_room_put_is_refused_and_the_rest_commits)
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
    /* plain SQL passes until a relay installs the trigger */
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

/* A killed relay has left the trigger, and space has come back. */
CASE(test_room_trigger_refuses_no_postbag_put)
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
