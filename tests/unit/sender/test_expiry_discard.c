/* SPDX-License-Identifier: MIT */
/* An operator discards a refused topic, and the relay drops its backlog. */
#include "bench_admin.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { DENIED = 0x87, INVALID = 0x99 };

static const char *lost(struct bench *b)
{
    return sql_text(b->w.t.app, "SELECT dest, reason, sum(n) FROM outbox_lost"
                                " GROUP BY 1, 2");
}

static int64_t requests(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT count(*) FROM outbox_discard");
}

static int64_t discard(struct bench *b, const char *prefix)
{
    struct postbag_admin *a = open_admin(b);
    int64_t count = -1;

    assert_ok(postbag_admin_discard_topic(a, NULL, prefix, &count));
    postbag_admin_close(a);
    return count;
}

static void put(struct bench *b, const char *topic, int count)
{
    for (int i = 0; i < count; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, key) VALUES ('%s', 'x', 'k')",
            topic);
}

static void pause_relay(struct bench *b, int is_paused)
{
    sql_run(b->w.t.app, "UPDATE outbox_dest SET paused = %d", is_paused);
}

/* Makes the broker refuse one message on the topic "no/a".  Then pauses the relay,
 * so that later messages wait in the log. */
static struct relay *refuse(struct bench *b, int reason)
{
    struct relay *r = bench_up(b);

    put(b, "no/a", 1);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, reason);
    pause_relay(b, 1);
    relay_run_ms(r, 30000);
    r->out->auto_settle = 1;
    return r;
}

static const char *resume(struct bench *b)
{
    size_t before = b->r.out->count;

    pause_relay(b, 0);
    relay_run_ms(&b->r, 20000);
    return fake_topics(b->r.out, before);
}

CASE(test_discarding_a_topic_spares_other_topics_and_later_puts)
{
    struct relay *r = refuse(b, DENIED);

    put(b, "no/a", 2);
    put(b, "no/b", 1);
    put(b, "no/a", 2);
    put(b, "yes", 1);
    assert_int_equal(discard(b, "no/"), 5);
    put(b, "no/a", 1);
    assert_string_equal(resume(b), "no/b yes no/a");
    assert_string_equal(lost(b), "main|discarded|5");
    assert_null(strstr(r->log, "expired"));
    assert_int_equal(requests(b), 0);
}

CASE(test_restarted_relay_discards_the_backlog_even_while_offline)
{
    struct relay *r = refuse(b, DENIED);

    relay_close(r);
    pause_relay(b, 0);
    put(b, "no/a", 600);
    assert_int_equal(discard(b, "no/a"), 601);
    relay_init(r, &b->w);
    r->out->auto_up = 0;
    relay_open(r);
    relay_run_ms(r, 10000);
    assert_int_equal(r->out->count, 0);
    assert_string_equal(lost(b), "main|discarded|601");
    assert_int_equal(requests(b), 0);
}

CASE(test_discarding_a_topic_drops_its_dead_row_but_keeps_its_untried_rows)
{
    refuse(b, INVALID);
    put(b, "no/a", 2);
    assert_int_equal(discard(b, "other"), 0);
    assert_int_equal(discard(b, "no/a"), 1);
    assert_string_equal(resume(b), "no/a no/a");
    assert_string_equal(lost(b), "main|discarded|1");
}

CASE(test_discarding_a_topic_drops_nothing_once_its_dead_row_is_requeued)
{
    struct postbag_admin *a;

    refuse(b, INVALID);
    a = open_admin(b);
    assert_ok(postbag_admin_requeue(a, NULL, 0, NULL, NULL));
    postbag_admin_close(a);
    put(b, "no/a", 1);
    assert_int_equal(discard(b, "no/a"), 0);
    assert_string_equal(resume(b), "no/a no/a");
}

/* The operator discards a held row while an older row is still in flight, so the
 * cursor has not passed the held row. The admin function cannot drop a row above
 * the cursor. The relay must drop it later, once the cursor has passed it. */
CASE(test_relay_discards_a_held_row_once_the_cursor_has_passed_it)
{
    struct relay *r = bench_up(b);

    relay_put(r, "yes", 1);
    put(b, "no/a", 1);
    relay_run_ms(r, 10);
    fake_settle(r->out, 1, DENIED);
    relay_run_ms(r, 1500);
    assert_int_equal(discard(b, "no/a"), 1);
    assert_string_equal(lost(b), "");
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10000);
    assert_int_equal(fake_count(r->out, "no/a"), 1);
    assert_string_equal(lost(b), "main|discarded|1");
    assert_int_equal(requests(b), 0);
}

CASE(test_discarding_a_topic_drops_a_refused_row_at_the_head_of_its_lane)
{
    struct relay *r = refuse(b, DENIED);
    struct cursor *c = &r->sender->cursor;

    put(b, "no/a", 1);
    relay_run_ms(r, 10);
    assert_ok(postbag__cursor_scan(c, 0, 0));
    postbag__lane_at(&c->lanes[0], 0)->state = ENTRY_REFUSED;
    assert_int_equal(discard(b, "no/a"), 2);
    relay_run_ms(r, 5000);
    assert_string_equal(lost(b), "main|discarded|2");
}

CASE(test_discard_request_for_another_stream_is_ignored)
{
    refuse(b, DENIED);
    put(b, "no/a", 1);
    assert_int_equal(discard(b, "no/a"), 2);
    sql_run(b->w.t.app, "UPDATE outbox_discard SET stream = zeroblob(16)");
    assert_string_equal(resume(b), "no/a");
}

CASE(test_discarded_rows_still_reach_another_destination)
{
    struct relay *r = refuse(b, DENIED);
    struct postbag_admin *a = open_admin(b);

    assert_ok(postbag_admin_dest_add(a, "cloud", POSTBAG_FROM_NOW));
    postbag_admin_close(a);
    put(b, "no/a", 2);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, dest) VALUES "
                        "('no/a', 'x', 'cloud')");
    assert_int_equal(discard(b, "no/a"), 3);
    assert_string_equal(resume(b), "");
    relay_close(r);
    relay_init(r, &b->w);
    r->options.dest = "cloud";
    r->out->auto_settle = 1;
    relay_run_ms(bench_up(b), 5000);
    assert_string_equal(fake_topics(r->out, 0), "no/a no/a no/a");
    assert_string_equal(lost(b), "main|discarded|3");
}

/* A discard request stays in force until the older rows have been settled. Here a
 * pending row on the topic "yes" keeps it in force. Meanwhile, the operator replays
 * a message of the discarded topic. The relay must send that message despite the
 * request. */
CASE(test_message_replayed_after_a_discard_is_sent)
{
    struct relay *r;
    struct postbag_admin *a;
    const struct postbag_replay which = {
        .struct_size = sizeof(which), .to_seq = 1};

    b->r.options.keep_s = 3600;
    r = bench_up(b);
    put(b, "no/a", 2);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10);
    fake_settle(r->out, 1, DENIED);
    pause_relay(b, 1);
    relay_run_ms(r, 30000);
    put(b, "yes", 1);
    assert_int_equal(discard(b, "no/a"), 1);
    a = open_admin(b);
    assert_ok(postbag_admin_replay(a, &which, NULL, NULL));
    postbag_admin_close(a);
    relay_run_ms(r, 5000);
    assert_int_equal(requests(b), 1);
    r->out->auto_settle = 1;
    assert_string_equal(resume(b), "no/a yes");
}

CASE(test_discarded_row_is_not_sent_while_an_older_row_is_in_flight)
{
    struct relay *r = refuse(b, DENIED);

    relay_put(r, "yes", 1);
    put(b, "no/a", 1);
    assert_int_equal(discard(b, "no/a"), 2);
    r->out->auto_settle = 0;
    pause_relay(b, 0);
    relay_run_ms(r, 2000);
    fake_settle_all(r->out, 0);
    relay_run_ms(r, 5000);
    assert_string_equal(fake_topics(r->out, 1), "yes1");
    assert_string_equal(lost(b), "main|discarded|2");
}

int main(void)
{
    return run_cases();
}
