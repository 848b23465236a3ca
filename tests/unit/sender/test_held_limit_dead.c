/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests how many dead letters are kept.  A mock broker refuses each message on the
 * topic "big" as too large, and each one on "acl" as not authorized. */
#include "db_invariants.h"
#include "relay.h"
#include "sender/eviction.h"

#define CASE(name) CASE_OF(bench_set_up, tear_down, struct bench *b, name)

enum { MIB = 1 << 20, DEFAULT_ROWS = 10000, DEFAULT_BYTES = 16 * MIB };
enum { DISK_BYTES = 16 * MIB, LARGE_BYTES = 60000 };

static int tear_down(void **state)
{
    struct bench *b = *state;

    assert_int_equal(b->r.errors, 0);
    assert_db_valid(&b->w.t);
    return bench_tear_down(state);
}

static void answer(void *ctx, const struct fake_sent *s)
{
    struct fake_transport *t = ctx;

    t->reason = strcmp(s->topic, "big") == 0   ? 0x95
                : strcmp(s->topic, "acl") == 0 ? 0x87
                                               : 0;
}

static void start(struct bench *b)
{
    b->r.out->auto_settle = 1;
    b->r.out->on_send = answer;
    b->r.out->on_send_ctx = b->r.out;
    bench_up(b);
}

static int64_t total(struct bench *b, const char *column)
{
    return sql_get(b->w.t.app, "SELECT sum(%s) FROM outbox_cursor", column);
}

static void put(struct bench *b, const char *topic, int count, int bytes)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
        " (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT '%s', zeroblob(%d) FROM n",
        count, topic, bytes);
}

static void put_and_run(
    struct bench *b, const char *topic, int count, int bytes)
{
    put(b, topic, count, bytes);
    relay_run_ms(&b->r, 1200);
    b->r.out->count = 0;
}

/* Stores dead letters as an earlier run would have left them, only faster. */
static void store_dead(struct bench *b, int count, int bytes)
{
    put(b, "big", count, bytes);
    sql_run(b->w.t.app,
        "INSERT INTO outbox_held(dest, seq, state, dead_ms, id, topic, payload,"
        " retain, created_ms, priority) SELECT 'main', seq, 'dead', 1, id,"
        " topic, payload, 0, created_ms, 0 FROM outbox;"
        "UPDATE outbox_cursor SET acked = %d, sent_hi = %d,"
        " settled_rows = dead_rows, settled_bytes = dead_bytes WHERE lane = 0;"
        "DELETE FROM outbox WHERE seq < %d - 256",
        count, count, count);
}

/* Asserts that exactly the oldest `count` messages are recorded as dropped. */
static void assert_oldest_dropped(struct bench *b, int64_t count)
{
    assert_int_equal(total(b, "dropped"), count);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT ifnull(sum(n), 0) FROM outbox_lost"
                         " WHERE reason = 'dead_overflow' AND hi <= %d",
                         (int)count),
        count);
}

static void exceed_default_rows(struct bench *b, int dropped)
{
    store_dead(b, DEFAULT_ROWS, 1);
    start(b);
    put_and_run(b, "big", 20, 1000);
    assert_int_equal(total(b, "dead_rows"), DEFAULT_ROWS + 20 - dropped);
    assert_oldest_dropped(b, dropped);
}

static void exceed_default_bytes(struct bench *b, int dropped)
{
    const int payload = DEFAULT_BYTES / 256 - (int)strlen("big");

    store_dead(b, 256, payload);
    start(b);
    put_and_run(b, "big", 2, payload);
    assert_int_equal(total(b, "dead_rows"), 258 - dropped);
    assert_oldest_dropped(b, dropped);
}

CASE(test_more_than_10000_dead_letters_are_kept_while_there_is_room)
{
    exceed_default_rows(b, 0);
}

CASE(test_more_than_16_mib_of_dead_letters_are_kept_while_there_is_room)
{
    exceed_default_bytes(b, 0);
}

CASE(test_default_of_dead_max_bytes_applies_if_dead_max_rows_is_set)
{
    b->r.options.dead_max_rows = DEFAULT_ROWS;
    exceed_default_bytes(b, 2);
}

CASE(test_default_of_dead_max_rows_applies_if_dead_max_bytes_is_set)
{
    b->r.options.dead_max_bytes = DEFAULT_BYTES;
    exceed_default_rows(b, 20);
}

CASE(test_default_limits_apply_to_dead_letters_if_held_max_rows_is_set)
{
    b->r.options.held_max_rows = 1000000;
    exceed_default_rows(b, 20);
}

CASE(test_default_limits_apply_to_dead_letters_if_the_free_space_is_unknown)
{
    b->w.sim.room.free_bytes = -1;
    exceed_default_rows(b, 20);
}

CASE(test_max_rows_limits_the_number_of_dead_letters)
{
    b->r.options.max_rows = DEFAULT_ROWS + 5;
    exceed_default_rows(b, 15);
}

CASE(test_dead_letters_beyond_the_default_limits_are_dropped_on_a_full_disk)
{
    exceed_default_rows(b, 0);
    /* Free space as the engine does on a full disk.  The argument of 1000 MiB is so
     * large that only the default limits take effect. */
    while (postbag__evict_dead(b->r.sender, 1000 * MIB, 8) == 1)
        continue;
    assert_oldest_dropped(b, 20);
}

/* Sends large messages on a small simulated disk.  First asserts that the data in
 * the database leaves an eighth of that disk free. */
static void send_on_small_disk(struct bench *b, const char *topic, int count)
{
    struct postbag_room *room = &b->w.sim.room;
    int64_t pages = sql_get(b->w.t.app, "PRAGMA page_count");

    room->size_bytes = DISK_BYTES;
    room->free_bytes = DISK_BYTES - 4096 * pages;
    assert_in_range(pages - sql_get(b->w.t.app, "PRAGMA freelist_count"), 0,
        DISK_BYTES / 4096 / 8 * 7);
    put_and_run(b, topic, count, LARGE_BYTES);
}

static void fill_the_share(struct bench *b)
{
    for (int i = 0; i < 30; i++)
        send_on_small_disk(b, "big", 10);
    assert_in_range(total(b, "dead_bytes"), DISK_BYTES / 2, DISK_BYTES / 4 * 3);
    assert_oldest_dropped(b, 300 - total(b, "dead_rows"));
}

CASE(test_dead_letters_fill_at_most_three_quarters_of_the_disk)
{
    start(b);
    fill_the_share(b);
}

CASE(test_rows_above_the_packet_limit_fill_at_most_three_quarters_of_the_disk)
{
    b->r.out->link.max_packet = 1000;
    b->r.out->auto_settle = 1;
    bench_up(b);
    fill_the_share(b);
}

/* Held rows and dead letters share the limit max_rows, and the refused messages
 * almost reach it.  The new dead letters then exceed it, but cannot be dropped
 * until the cursor is saved.  The relay must not drop refused messages instead. */
CASE(test_dead_letters_do_not_push_out_refused_messages)
{
    const int refused = DEFAULT_ROWS - 10;

    b->r.options.max_rows = DEFAULT_ROWS;
    store_dead(b, refused, 1);
    sql_run(b->w.t.app,
        "UPDATE outbox_held SET topic = 'acl', state = 'retry', dead_ms = NULL,"
        " due_boot = zeroblob(16), due_ms = 0,"
        " error = 'refused: not authorized (0x87)'");
    start(b);
    put(b, "ok", 1, 1);
    put_and_run(b, "big", 30, 1);
    assert_int_equal(total(b, "held_rows"), refused);
    assert_int_equal(total(b, "dead_rows"), 10);
    assert_int_equal(total(b, "dropped"), 20);
}

CASE(test_no_dead_letter_is_dropped_merely_because_other_files_fill_the_disk)
{
    store_dead(b, 300, 2100);
    b->w.sim.room.size_bytes = 2 * MIB;
    b->w.sim.room.free_bytes = 200000;
    start(b);
    put_and_run(b, "ok", 5, 1);
    assert_int_equal(total(b, "delivered"), 5);
    assert_oldest_dropped(b, 0);
}

int main(void)
{
    return run_cases();
}
