/* SPDX-License-Identifier: MIT */
/* Tests that a replay harms no other message.  A mock broker refuses each message on
 * the topic "big" as too large, and each one on "acl" as not authorized. */
#include "bench_admin.h"
#include "db_invariants.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { MIB = 1 << 20 };

static struct postbag_admin *admin;

static void answer(void *ctx, const struct fake_sent *s)
{
    struct fake_transport *t = ctx;

    t->reason = strcmp(s->topic, "big") == 0   ? 0x95
                : strcmp(s->topic, "acl") == 0 ? 0x87
                                               : 0;
}

static int set_up(void **state)
{
    int err = bench_set_up(state);
    struct bench *b = *state;

    b->r.options.keep_s = 86400;
    b->r.out->auto_settle = 1;
    b->r.out->on_send = answer;
    b->r.out->on_send_ctx = b->r.out;
    admin = open_admin(b);
    return err;
}

static int tear_down(void **state)
{
    struct bench *b = *state;

    postbag_admin_close(admin);
    assert_db_valid(&b->w.t);
    return bench_tear_down(state);
}

static int64_t total(struct bench *b, const char *column)
{
    return sql_get(b->w.t.app, "SELECT sum(%s) FROM outbox_cursor", column);
}

static void put_and_run(
    struct bench *b, const char *topic, int count, int bytes)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
        " (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT '%s', zeroblob(%d) FROM n",
        count, topic, bytes);
    relay_run_ms(&b->r, 1200);
    b->r.out->count = 0;
}

/* Returns the number of copies, or an error. */
static int64_t replay(int64_t from, int64_t to, int64_t *next)
{
    const struct postbag_replay which = {
        .struct_size = sizeof(which), .from_seq = from, .to_seq = to};
    int64_t count = 0;
    int err = postbag_admin_replay(admin, &which, &count, next);

    return err == POSTBAG_OK ? count : err;
}

CASE(test_replay_beyond_max_bytes_drops_no_dead_or_refused_message)
{
    b->r.options.max_bytes = 16 * MIB;
    bench_up(b);
    for (int i = 0; i < 3; i++)
        put_and_run(b, "ok", 100, 60000);
    put_and_run(b, "big", 20, 60000);
    put_and_run(b, "acl", 5, 60000);
    assert_int_equal(replay(1, 300, NULL), 300);
    relay_run_ms(&b->r, 5000);
    assert_int_equal(total(b, "delivered"), 600);
    assert_int_equal(total(b, "dead_rows"), 20);
    assert_int_equal(total(b, "dropped"), 0);
}

CASE(test_replay_beyond_held_max_rows_holds_back_no_alarm)
{
    b->r.options.held_max_rows = 100;
    bench_up(b);
    put_and_run(b, "ok", 300, 10);
    b->r.out->auto_settle = 0;
    assert_int_equal(replay(1, 300, NULL), 300);
    relay_run_ms(&b->r, 100);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, priority) VALUES "
                        "('alarm', 'x', 3)");
    relay_run_ms(&b->r, 100);
    assert_int_equal(fake_count(b->r.out, "alarm"), 1);
}

CASE(test_replayed_message_does_not_replace_a_newer_retained_value)
{
    bench_up(b);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, retain)"
                        " VALUES ('v', 'old', 1), ('v', 'new', 1)");
    relay_run_ms(&b->r, 1200);
    assert_int_equal(replay(1, 1, NULL), 1);
    relay_run_ms(&b->r, 1200);
    assert_int_equal(b->r.out->count, 3);
    assert_true(b->r.out->sent[1].retain);
    assert_string_equal(b->r.out->sent[2].payload, "old");
    assert_false(b->r.out->sent[2].retain);
}

CASE(test_replay_stops_when_space_is_short_and_says_how_to_go_on)
{
    int64_t next = 0;

    bench_up(b);
    put_and_run(b, "ok", 100, 60000);
    b->w.sim.room.free_bytes = 12 * MIB;
    int64_t count = replay(1, 100, &next);
    assert_in_range(count, 1, 12 * MIB / 4 / 60000);
    assert_int_equal(next, count + 1);
    b->w.sim.room.free_bytes -= count * 61000;
    assert_int_equal(replay(next, 100, &next), POSTBAG_EAGAIN);
    assert_has(postbag_admin_fault(admin)->text, "go on from");
    b->w.sim.room.free_bytes = 12 * MIB;
    for (int i = 0; i < 20 && next != 0; i++) {
        relay_run_ms(&b->r, 1200);
        count += replay(next, 100, &next);
    }
    assert_int_equal(count, 100);
}

int main(void)
{
    return run_cases();
}
