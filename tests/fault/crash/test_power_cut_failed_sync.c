/* SPDX-License-Identifier: MIT */
/* Tests that one failed sync does not take later commits with it.  Each case lets a
 * different connection make that sync, while the WAL holds unsynced commits. */
#include <sqlite3.h>

#include "fake_transport.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"
#include "power_cut.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *f, name)

enum { LATER_COMMITS = 20 };

struct fixture {
    struct memdisk *disk, *image;
    char path[64];
    struct sim_port sim;
    struct sqlite3 *app;
    struct postbag *engine;
    struct fake_transport *out;
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    f->disk = memdisk_new(1);
    f->image = memdisk_new(1);
    memdisk_forget(f->disk);
    (void)snprintf(f->path, sizeof(f->path), "%s", power_cut_file(f->disk));
    power_cut_port(&f->sim, 1);
    const struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = f->path, .port = &f->sim.port};
    assert_ok(postbag_admin_init(&c, 0, NULL));
    assert_int_equal(sqlite3_open(f->path, &f->app), SQLITE_OK);
    (void)sqlite3_busy_timeout(f->app, 10);
    sql_run(f->app, "PRAGMA synchronous=FULL; CREATE TABLE state(n);"
                    "CREATE TABLE scratch(v)");
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;

    (void)sqlite3_close(f->app);
    postbag_close(f->engine);
    memdisk_free(f->disk);
    memdisk_free(f->image);
    free(f);
    return 0;
}

static void step(struct fixture *f, int count)
{
    int64_t next_us;

    for (int i = 0; i < count; i++) {
        (void)!postbag_step(f->engine, &next_us);
        sim_pass_ms(&f->sim, 100);
    }
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    (void)w;
    return POSTBAG_DONE;
}

static void start_engine(struct fixture *f)
{
    f->out = fake_transport_new();
    f->out->auto_settle = 1;
    const struct postbag_config c = {.struct_size = sizeof(c),
        .db_path = f->path,
        .port = &f->sim.port,
        .transport = &f->out->base,
        .single_connection = 1,
        .run_dir = "none"};
    assert_ok(postbag_open(&f->engine, &c, NULL));
    assert_ok(postbag_on(f->engine, "a", "cmd/#", handle, NULL));
    step(f, 100);
    assert_true(f->out->is_up);
}

/* Commits several pages without a sync, and makes the next sync fail. */
static void arm(struct fixture *f)
{
    sql_run(f->app, "INSERT INTO scratch VALUES (0); PRAGMA synchronous=NORMAL;"
                    "INSERT INTO scratch VALUES (randomblob(20000));"
                    "PRAGMA synchronous=FULL");
    memdisk_fail(f->disk, MEMDISK_SYNC, 1, SQLITE_IOERR_FSYNC, 0, 0);
}

/* Returns the rows that a power cut would leave now, in a sound database. */
static int64_t survivors(struct fixture *f)
{
    struct sqlite3 *db;

    memdisk_image(f->disk, MEMDISK_NOTHING, 1, f->image);
    assert_int_equal(sqlite3_open(power_cut_file(f->image), &db), SQLITE_OK);
    assert_true(power_cut_is_sound(db));
    int64_t count = sql_get(db, "SELECT count(*) FROM state");
    (void)sqlite3_close(db);
    return count;
}

static int64_t later_survivors(struct fixture *f)
{
    if (f->engine != NULL)
        step(f, 1);
    assert_int_equal(survivors(f), 0);
    (void)sql_repeat(f->app, LATER_COMMITS, "INSERT INTO state VALUES (1)");
    return survivors(f);
}

static int put_with_a_writer(struct fixture *f)
{
    const struct postbag_writer_config c = {.struct_size = sizeof(c),
        .db = f->app,
        .port = &f->sim.port,
        .engine = f->engine};
    struct postbag_writer *w;

    assert_ok(postbag_writer_open(&w, &c, NULL));
    arm(f);
    int err = postbag_end(w, postbag_begin(w) || postbag_put_text(w, "t", "x"));
    assert_has(postbag_writer_fault(w)->text, "I/O error");
    postbag_writer_close(w);
    return err;
}

static int deliver_command(struct fixture *f)
{
    const struct postbag_frame command = {.topic = "cmd/x",
        .properties = &(const struct postbag_property){"id", "1"},
        .property_count = 1};

    return f->out->up->arrived(
        f->out->up->ctx, f->out->connect.generation, &command);
}

/* This control shows that the simulated disk has the fault. */
CASE(test_later_commits_are_lost_if_only_plain_sql_sees_the_failure)
{
    arm(f);
    sql_fails(f->app, "I/O error", "INSERT INTO scratch VALUES (1)");
    assert_int_equal(later_survivors(f), 0);
}

CASE(test_later_commits_survive_a_failure_of_a_writer_with_an_engine)
{
    start_engine(f);
    assert_int_equal(put_with_a_writer(f), POSTBAG_EIO);
    assert_int_equal(later_survivors(f), LATER_COMMITS);
}

CASE(test_later_commits_survive_a_failure_of_a_writer_without_an_engine)
{
    assert_int_equal(put_with_a_writer(f), POSTBAG_EIO);
    assert_int_equal(later_survivors(f), LATER_COMMITS);
}

CASE(test_later_commits_survive_a_failure_of_the_sync_before_a_send)
{
    int64_t next_us;

    start_engine(f);
    sql_run(f->app, "INSERT INTO outbox(topic, payload) VALUES ('t', 'x')");
    arm(f);
    assert_int_equal(postbag_step(f->engine, &next_us), POSTBAG_EIO);
    assert_int_equal(later_survivors(f), LATER_COMMITS);
}

CASE(test_later_commits_survive_a_failure_of_the_receiver)
{
    start_engine(f);
    arm(f);
    assert_int_equal(deliver_command(f), POSTBAG_EIO);
    assert_int_equal(later_survivors(f), LATER_COMMITS);
}

CASE(test_later_commits_survive_a_failure_of_a_worker)
{
    int did;

    start_engine(f);
    assert_ok(deliver_command(f));
    arm(f);
    assert_int_equal(postbag_work(f->engine, &did), POSTBAG_EIO);
    assert_int_equal(later_survivors(f), LATER_COMMITS);
}

CASE(test_later_commits_survive_a_failure_of_an_admin_call)
{
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = f->path,
        .port = &f->sim.port,
        .writable = 1};
    struct postbag_admin *a;

    assert_ok(postbag_admin_open(&a, &c, NULL));
    arm(f);
    assert_int_equal(postbag_admin_put(a, &m, NULL), POSTBAG_EIO);
    assert_int_equal(later_survivors(f), LATER_COMMITS);
    postbag_admin_close(a);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
