/* SPDX-License-Identifier: MIT */
/* Tests how a relay detects that its database is a copy of the one that it last
 * used, or a different database. */
#include "maintenance/witness.h"

#include <sqlite3.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "relay.h"
#include "unit.h"
#include "wal_syncs.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static const char *stream(struct bench *b)
{
    static char out[40];

    (void)snprintf(out, sizeof(out), "%s",
        sql_text(b->w.t.app,
            "SELECT hex(value) FROM outbox_meta WHERE key = 'stream'"));
    return out;
}

static const char *witness_path(struct bench *b)
{
    static char path[160];

    (void)snprintf(path, sizeof(path), "%s-witness", b->w.t.path);
    return path;
}

/* Returns the newest seq that the relay has noted in the file <db>-witness, or -1
 * if that file cannot be read. */
static int64_t noted(struct bench *b)
{
    const struct postbag_port *port = &b->w.sim.port;
    char text[WITNESS_NOTE_BYTES + 1];
    struct witness_note n;
    size_t len;

    if (port->read_file(port->ctx, witness_path(b), text, sizeof(text) - 1,
            &len) != POSTBAG_OK)
        return -1;
    text[len] = '\0';
    assert_ok(postbag__witness_parse(text, &n));
    return n.newest;
}

static void stop(struct bench *b)
{
    if (b->r.is_open)
        relay_close(&b->r);
}

/* Kills the relay if it is open, as kill -9 would.  Then starts a new one and
 * lets it send the pending messages. */
static struct relay *again(struct bench *b)
{
    struct relay *r;

    if (b->r.is_open)
        relay_kill(&b->r);
    else if (b->r.out != NULL)
        b->r.out->base.ops->destroy(&b->r.out->base);
    relay_init(&b->r, &b->w);
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 3000);
    return r;
}

/* The stream id that remember() saved. */
static char was[40];

static void remember(struct bench *b)
{
    (void)snprintf(was, sizeof(was), "%s", stream(b));
}

/* Runs a relay that sends three messages and stops. */
static void run_relay_once(struct bench *b)
{
    struct relay *r = again(b);

    relay_put(r, "t", 3);
    relay_run_ms(r, 3000);
    stop(b);
    remember(b);
}

static void assert_same(struct bench *b)
{
    struct relay *r = again(b);

    assert_string_equal(stream(b), was);
    assert_null(strstr(r->log, "new stream"));
    assert_int_equal(r->out->count, 0);
    stop(b);
}

/* Asserts that the next relay logs `text`, starts a new stream and sends the topics
 * in `sends`.  The relay after that one must keep the new stream. */
static void assert_seen(struct bench *b, const char *text, const char *sends)
{
    struct relay *r = again(b);

    assert_string_not_equal(stream(b), was);
    assert_has(r->log, text);
    assert_has(r->log, "new stream");
    assert_string_equal(fake_topics(r->out, 0), sends);
    stop(b);
    remember(b);
    assert_same(b);
}

/* ---- the same database ---- */

CASE(test_same_database_keeps_its_stream_id)
{
    run_relay_once(b);
    assert_int_equal(noted(b), 3);
    assert_same(b);
    relay_put(again(b), "u", 2);
    relay_run_ms(&b->r, 3000);
    assert_same(b); /* this time the previous relay is killed */
    assert_int_equal(unlink(witness_path(b)), 0);
    assert_same(b);
    assert_int_equal(noted(b), 5);
}

/* The database may come from a disk image that many devices share.  They would all
 * have the same stream id, so the first relay must choose a new one. */
CASE(test_first_relay_chooses_a_new_stream_id)
{
    remember(b);
    assert_null(strstr(again(b)->log, "stream"));
    assert_string_not_equal(stream(b), was);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT key, typeof(value) FROM outbox_meta"
                             " WHERE key IN ('file', 'machine') ORDER BY key"),
        "file|integer machine|blob");
}

/* ---- two relays that start together ---- */

static struct {
    struct relay relay;
    int countdown; /* statements left until this second relay starts */
} rival;

/* Starts a second relay in the middle of the first relay's start. SQLite calls this
 * trace callback for each statement of the first relay. Each statement outside a
 * transaction decrements rival.countdown. At zero, the second relay sends three
 * messages and stops. */
static int start_rival(unsigned event, void *bench, void *stmt, void *sql)
{
    struct bench *b = bench;

    (void)event;
    (void)sql;
    if (!sqlite3_get_autocommit(sqlite3_db_handle(stmt)) ||
        --rival.countdown != 0)
        return 0;
    relay_init(&rival.relay, &b->w);
    rival.relay.out->auto_settle = 1;
    relay_open(&rival.relay);
    relay_put(&rival.relay, "t", 3);
    relay_run_ms(&rival.relay, 3000);
    relay_close(&rival.relay);
    remember(b);
    return 0;
}

CASE(test_relays_that_start_together_agree_on_the_stream_id)
{
    const struct log quiet = {0};

    for (int n = 1; rival.countdown <= 0; n++) {
        struct file_witness w;
        struct db db;

        (void)unlink(witness_path(b));
        sql_run(b->w.t.app,
            "DELETE FROM outbox_meta WHERE key IN ('file', 'machine')");
        assert_ok(postbag__db_open(&db, b->w.t.path, DB_WRITE, DB_NORMAL, 0));
        rival.countdown = n;
        (void)sqlite3_trace_v2(db.handle, SQLITE_TRACE_STMT, start_rival, b);
        assert_ok(postbag__witness_open(&w, &db, &b->w.sim.port, &quiet));
        (void)sqlite3_trace_v2(db.handle, 0, NULL, NULL);
        assert_false(postbag__witness_take_loss(&w));
        if (rival.countdown <= 0)
            assert_string_equal(stream(b), was);
        postbag__witness_close(&w);
        postbag__db_close(&db);
    }
}

/* ---- a different database ---- */

CASE(test_pending_rows_of_an_older_copy_are_sent_under_a_new_stream_id)
{
    run_relay_once(b);
    /* Simulate a copy from before row 3 was put and row 2 was delivered. */
    sql_run(b->w.t.app, "DROP TRIGGER outbox_newest;"
                        "DELETE FROM outbox WHERE seq = 3;"
                        "UPDATE outbox_cursor SET acked = 1, settled_rows = 1,"
                        " delivered = 1 WHERE lane = 0");
    assert_seen(b, "older than what its relay last saw", "t2");
    assert_int_equal(noted(b), 2);
}

CASE(test_copied_database_gets_a_new_stream_id)
{
    run_relay_once(b);
    b->w.sim.file = 77;
    /* A new file id alone does not change the stream id, as long as the
     * -witness file shows that no row is missing. Without that file, the
     * database counts as a copy. */
    assert_same(b);
    b->w.sim.file = 78;
    assert_int_equal(unlink(witness_path(b)), 0);
    assert_seen(b, "is a copy of another file", "");
}

CASE(test_database_from_another_machine_gets_a_new_stream_id)
{
    run_relay_once(b);
    b->w.sim.machine = 2;
    assert_seen(b, "comes from another machine", "");
}

/* Simulates a power cut during a change of the stream id: the database has the new
 * id, but the -witness file still has the old one. The next relay sees the mismatch
 * and chooses yet another id. */
CASE(test_stream_id_changes_again_if_a_power_cut_interrupted_its_change)
{
    run_relay_once(b);
    b->w.sim.machine = 2;
    b->w.sim.fails[SIM_REPLACE_FILE] = POSTBAG_EIO;
    assert_has(again(b)->log, "comes from another machine");
    b->w.sim.fails[SIM_REPLACE_FILE] = 0;
    remember(b);
    assert_seen(b, "has replaced another database", "");
}

/* ---- the witness file ---- */

CASE(test_witness_file_is_written_seldom_and_never_when_idle)
{
    struct relay *r = again(b);
    unsigned before;

    relay_put(r, "t", 1);
    relay_run_ms(r, 3000);
    before = b->w.sim.calls[SIM_REPLACE_FILE];
    for (int i = 0; i < 59; i++) {
        relay_put(r, "t", 1);
        relay_run_ms(r, 10 * 1000);
    }
    assert_in_range(b->w.sim.calls[SIM_REPLACE_FILE], before, before + 1);
    relay_run_ms(r, 600 * 1000);
    assert_int_equal(noted(b), 60);
    before = b->w.sim.calls[SIM_REPLACE_FILE];
    relay_idle_ms(r, 3 * 3600 * 1000);
    assert_int_equal(b->w.sim.calls[SIM_REPLACE_FILE], before);
    relay_close(r);
    assert_int_equal(b->w.sim.calls[SIM_REPLACE_FILE], before);
}

CASE(test_witness_file_is_overwritten_in_place)
{
    b->w.sim.port.overwrite_file = postbag_linux_port()->overwrite_file;
    struct relay *r = again(b);
    unsigned before = b->w.sim.calls[SIM_REPLACE_FILE];

    relay_put(r, "t", 2);
    relay_run_ms(r, 700 * 1000);
    assert_int_equal(noted(b), 2);
    assert_int_equal(b->w.sim.calls[SIM_REPLACE_FILE], before);
    assert_int_equal(unlink(witness_path(b)), 0);
    relay_put(r, "t", 1);
    relay_run_ms(r, 700 * 1000);
    assert_int_equal(noted(b), 3);
}

/* After a power cut, the old text would show the same restore or copy again. */
CASE(test_witness_file_is_renamed_once_after_a_new_stream)
{
    b->w.sim.port.overwrite_file = postbag_linux_port()->overwrite_file;
    run_relay_once(b);
    unsigned before = b->w.sim.calls[SIM_REPLACE_FILE];

    sql_run(b->w.t.app,
        "UPDATE outbox_meta SET value = randomblob(16) WHERE key = 'stream'");
    struct relay *r = again(b);
    assert_has(r->log, "new stream");
    assert_int_equal(b->w.sim.calls[SIM_REPLACE_FILE], before + 1);
    relay_put(r, "t", 1);
    relay_run_ms(r, 700 * 1000);
    assert_int_equal(noted(b), 4);
    assert_int_equal(b->w.sim.calls[SIM_REPLACE_FILE], before + 1);
}

CASE(test_failure_to_write_the_witness_file_is_logged_once)
{
    const char *told;
    struct relay *r;

    b->w.sim.fails[SIM_REPLACE_FILE] = POSTBAG_ENOSPC;
    r = again(b);
    for (int i = 0; i < 3; i++) {
        relay_put(r, "t", 1);
        relay_run_ms(r, 700 * 1000);
    }
    told = strstr(r->log, "-witness cannot be written");
    assert_non_null(told);
    assert_null(strstr(told + 1, "-witness cannot be written"));
    assert_int_equal(r->errors, 0);
    assert_int_equal(r->out->count, 3);
}

CASE(test_unreadable_witness_file_is_ignored)
{
    run_relay_once(b);
    b->w.sim.fails[SIM_READ_FILE] = POSTBAG_EIO;
    assert_same(b);
    b->w.sim.fails[SIM_READ_FILE] = 0;
    again(b);
    assert_null(strstr(b->r.log, "cannot be read"));
}

/* The -witness file must record only rows that are synced to disk.  Otherwise a
 * power cut could undo a recorded row, and the database would then look like an
 * older copy. */
CASE(test_witness_file_records_only_rows_that_are_synced)
{
    struct relay *r;

    run_relay_once(b);
    b->r.out = NULL;
    relay_init(&b->r, &b->w);
    b->r.options.skip_sync_before_send = 1;
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 700 * 1000);
    relay_put(r, "t", 1);
    wal_syncs_fail = 1;
    relay_run_ms(r, 3000);
    wal_syncs_fail = 0;
    assert_int_equal(r->out->count, 1);
    assert_int_equal(noted(b), 3);
}

CASE(test_copies_are_not_detected_if_the_port_has_no_file_ids)
{
    run_relay_once(b);
    b->w.sim.machine = 2;
    b->w.sim.port.file_id = NULL;
    assert_same(b);
    assert_int_equal(unlink(witness_path(b)), 0);
    relay_put(again(b), "t", 1);
    relay_run_ms(&b->r, 3000);
    stop(b);
    assert_int_equal(noted(b), -1);
}

int main(void)
{
    wal_syncs_install();
    return run_cases();
}
