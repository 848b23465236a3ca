/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/*
 * Tests the limits on held messages.  At a limit, new messages wait in the log
 * in order, and sending resumes without an operator.
 */
#include <sqlite3.h>
#include <stdlib.h>

#include "postbag/admin.h"
#include "relay.h"
#include "sender/sender.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80, TOO_LARGE = 0x95 };

static int64_t count_held_not_dead(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT count(*) FROM outbox_held WHERE state <> 'dead'");
}

static int64_t cursor(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

static void put_keyed(struct relay *r, const char *key, int count)
{
    char topic[20];

    for (int i = 1; i <= count; i++) {
        (void)snprintf(topic, sizeof(topic), "%s%d", key, i);
        relay_put_key(r, topic, key);
    }
}

static unsigned times_logged(const struct relay *r, const char *what)
{
    unsigned n = 0;

    for (const char *at = r->log; (at = strstr(at, what)) != NULL; at++)
        n++;
    return n;
}

/* Starts a relay whose broker refuses everything.  At most 16 messages may be held,
 * and only 14 of them may be bulk. */
static struct relay *revoked(struct bench *b)
{
    b->r.options.held_max_rows = 16;
    b->r.out->auto_settle = 1;
    b->r.out->reason = REFUSED;
    b->w.sim.random_byte = 0xff;
    return bench_up(b);
}

CASE(test_new_rows_are_not_sent_while_the_held_limit_is_reached)
{
    struct relay *r = revoked(b);

    relay_put(r, "t", 100);
    relay_run_ms(r, 10000);
    assert_int_equal(count_held_not_dead(b), 14);
    assert_int_equal(cursor(b), 14);
    for (int i = 15; i <= 100; i++) {
        char topic[20];

        (void)snprintf(topic, sizeof(topic), "t%d", i);
        assert_int_equal(fake_count(r->out, topic), 0);
    }
    /* The 14 held messages were sent more than twice on average. */
    assert_true(r->out->count > 14 + 14);
    assert_int_equal(times_logged(r, "new ones wait until there are fewer"), 1);
    r->out->reason = 0;
    relay_run_ms(r, 600000);
    assert_int_equal(count_held_not_dead(b), 0);
    assert_int_equal(cursor(b), 100);
    assert_int_equal(times_logged(r, "new ones are sent again"), 1);
    assert_int_equal(times_logged(r, "new ones wait until there are fewer"), 1);
}

CASE(test_held_limit_leaves_room_for_urgent_messages)
{
    struct relay *r = revoked(b);

    relay_put(r, "t", 100);
    relay_run_ms(r, 10000);
    for (int i = 0; i < 4; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, priority)"
            " VALUES ('alarm%d', '', 2)",
            i);
    relay_run_ms(r, 2000);
    assert_int_equal(count_held_not_dead(b), 16);
    assert_int_equal(fake_count(r->out, "alarm0"), 2);
    assert_int_equal(fake_count(r->out, "alarm2"), 0);
}

CASE(test_held_max_bytes_is_exceeded_by_at_most_one_row)
{
    struct relay *r;

    b->r.options.held_max_bytes = 1000;
    b->r.out->auto_settle = 1;
    b->r.out->reason = REFUSED;
    r = bench_up(b);
    for (int i = 0; i < 10; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(299))");
    relay_run_ms(r, 10000);
    /* Bulk may use 875 of the 1000 bytes of held_max_bytes. Two held rows have only
     * 600 bytes, so the relay sends a third row, which is held too. */
    assert_int_equal(count_held_not_dead(b), 3);
    assert_int_equal(cursor(b), 3);
}

/* Messages in flight count against the held limit, because the broker may refuse
 * them too. */
CASE(test_messages_in_flight_count_against_the_held_limit)
{
    struct relay *r = revoked(b);

    r->out->auto_settle = 0;
    relay_put(r, "t", 100);
    relay_run_ms(r, 1000);
    assert_int_equal(r->out->in_flight, 14);
    (void)fake_settle_all(r->out, REFUSED);
    relay_run_ms(r, 10);
    assert_int_equal(count_held_not_dead(b), 14);
}

/* The broker refuses everything for two days, as after an ACL was revoked.  The
 * held messages become dead and so make room for the next ones.  When the broker
 * accepts messages again, a new one is sent at once. */
CASE(test_sending_resumes_without_an_operator_after_days_of_refusals)
{
    struct relay *r;
    int64_t most = 0;

    b->r.options.max_attempts = 4;
    b->r.options.retry_cap_ms = 60000;
    r = revoked(b);
    relay_put(r, "t", 120);
    put_keyed(r, "k", 20);
    for (int hour = 0; hour < 48; hour++) {
        relay_run_ms(r, 3600 * 1000);
        most = count_held_not_dead(b) > most ? count_held_not_dead(b) : most;
    }
    assert_true(most <= 16);
    assert_int_equal(count_held_not_dead(b), 0);
    assert_int_equal(cursor(b), 140);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"
                                         " AND attempts = 4"),
        140);
    assert_int_equal(r->out->count, 4 * 140);
    r->out->reason = 0;
    relay_put(r, "good", 1);
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 4 * 140), "good1");
    assert_int_equal(r->errors, 0);
}

/* Starts a relay that may hold three messages per key.  Puts a1 to a8 with the key
 * "a".  The broker refuses a1. */
static struct relay *key_a_refused(struct bench *b)
{
    b->r.options.held_max_per_key = 3;
    b->r.out->refuse_topic = "a1";
    b->r.out->refuse_reason = REFUSED;
    b->r.out->auto_settle = 1;
    b->w.sim.random_byte = 0xff;
    put_keyed(bench_up(b), "a", 8);
    return &b->r;
}

CASE(test_key_that_reaches_held_max_per_key_does_not_block_other_keys)
{
    struct relay *r = key_a_refused(b);

    put_keyed(r, "b", 20);
    relay_run_ms(r, 1500);
    assert_int_equal(count_held_not_dead(b), 3);
    assert_int_equal(cursor(b), 3);
    assert_int_equal(fake_count(r->out, "b20"), 1);
    r->out->refuse_topic = NULL;
    relay_run_ms(r, 10000);
    assert_int_equal(count_held_not_dead(b), 0);
    assert_int_equal(cursor(b), 28);
    assert_has(fake_topics(r->out, 0), "a1 a2 a3 a4 a5 a6 a7 a8");
}

/* Computes the same hash bucket for a key as the sender does. */
static uint32_t bucket_of(const char *key)
{
    uint32_t hash = 2166136261u;

    for (const char *c = key; *c != '\0'; c++)
        hash = (hash ^ (unsigned char)*c) * 16777619u;
    return (hash ^ hash >> 16) % 1024;
}

/* The key "a" has reached held_max_per_key.  Another key in the same hash bucket is
 * still sent, one message at a time. */
CASE(test_key_is_sent_even_if_it_shares_a_hash_bucket_with_a_blocked_key)
{
    struct relay *r;
    char key[16];
    int n = 0;

    do
        (void)snprintf(key, sizeof(key), "k%d-", n++);
    while (bucket_of(key) != bucket_of("a"));
    r = key_a_refused(b);
    relay_run_ms(r, 10);
    assert_int_equal(count_held_not_dead(b), 3);
    r->out->auto_settle = 0;
    put_keyed(r, key, 3);
    for (size_t i = 0; i < 3; i++) {
        relay_run_ms(r, 10);
        assert_int_equal(r->out->in_flight, 1);
        assert_int_equal(r->out->count, 2 + i);
        fake_settle(r->out, 1 + i, 0);
    }
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 4);
    assert_int_equal(cursor(b), 0);
}

/* The relay restarts with held_max_rows = 16, but 29 rows are already held. The
 * relay retries a held row only after the cursor has passed it. But the cursor
 * cannot pass the oldest row, t1, which is still pending. So the relay must send t1
 * despite the limit, or it would never send again. */
CASE(test_oldest_row_is_sent_even_if_the_held_limit_is_exceeded)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 30);
    relay_run_ms(r, 10);
    for (size_t i = 1; i < r->out->count; i++)
        fake_settle(r->out, i, REFUSED);
    relay_run_ms(r, 10);
    assert_int_equal(count_held_not_dead(b), 29);
    relay_kill(r);
    relay_init(r, &b->w);
    r = revoked(b);
    r->out->reason = 0;
    relay_run_ms(r, 600000);
    assert_int_equal(count_held_not_dead(b), 0);
    assert_int_equal(cursor(b), 30);
}

/* Only the oldest row, t1, may be sent while the held limit is exceeded.  While the
 * broker answers it with "quota exceeded", no other row is sent. */
CASE(test_only_the_oldest_row_is_exempt_from_the_held_limit)
{
    enum { QUOTA = 0x97 };
    struct relay *r = bench_up(b);

    relay_put(r, "t", 30);
    relay_run_ms(r, 10);
    for (size_t i = 1; i < r->out->count; i++)
        fake_settle(r->out, i, REFUSED);
    relay_run_ms(r, 10);
    relay_put(r, "n", 20);
    relay_kill(r);
    relay_init(r, &b->w);
    b->r.options.held_max_rows = 16;
    b->r.out->auto_settle = 1;
    b->r.out->reason = QUOTA;
    r = bench_up(b);
    relay_run_ms(r, 20000);
    assert_true(fake_count(r->out, "t1") > 1);
    assert_int_equal(fake_count(r->out, "t1"), r->out->count);
    r->out->reason = 0;
    relay_run_ms(r, 600000);
    assert_int_equal(count_held_not_dead(b), 0);
    assert_int_equal(cursor(b), 50);
}

/* A suspect is normally retried after another message has shown that the link
 * works.  Here suspects fill the held limit, so no other message can be sent.  The
 * relay must retry the suspects anyway. */
CASE(test_relay_does_not_deadlock_when_suspects_fill_the_held_limit)
{
    struct relay *r = revoked(b);

    relay_put(r, "s", 14);
    relay_run_ms(r, 10);
    sql_run(b->w.t.app, "UPDATE outbox_held SET error = 'suspect: the link'");
    relay_put(r, "t", 30);
    r->out->reason = 0;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 600000);
    assert_int_equal(count_held_not_dead(b), 0);
    assert_int_equal(cursor(b), 44);
}

/* On a new connection, the relay normally sends other messages before it retries a
 * suspect.  Here the held limit blocks all other messages, so the relay retries a
 * suspect at once. */
CASE(test_suspect_is_retried_at_once_if_suspects_fill_the_held_limit)
{
    struct relay *r = revoked(b);

    relay_put(r, "s", 14);
    relay_run_ms(r, 10);
    sql_run(b->w.t.app, "UPDATE outbox_held SET error = 'suspect: the link',"
                        " due_boot = NULL, due_ms = NULL");
    relay_put(r, "t", 30);
    r->out->reason = 0;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    while (r->out->connects < 2 || !r->out->is_up)
        relay_run_ms(r, 100);
    relay_run_ms(r, 2000);
    assert_true(count_held_not_dead(b) < 14);
}

CASE(test_sending_resumes_when_an_operator_deletes_held_rows)
{
    struct relay *r = revoked(b);

    relay_put(r, "t", 100);
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 14);
    r->out->reason = 0;
    sql_run(b->w.t.app, "DELETE FROM outbox_held WHERE seq <= 4");
    relay_run_ms(r, 100);
    assert_int_equal(fake_count(r->out, "t15"), 1);
}

/* dead_max_rows covers both kinds of dead rows: those that die at their first
 * refusal and those that use up max_attempts. */
CASE(test_dead_max_rows_drops_the_oldest_dead_rows)
{
    static const int reasons[] = {REFUSED, TOO_LARGE};
    struct relay *r;

    b->r.options.dead_max_rows = 10;
    b->r.options.max_attempts = 2;
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    for (int i = 0; i < 100; i++) {
        r->out->reason = reasons[i % 2];
        relay_put(r, "t", 1);
        relay_run_ms(r, 5000);
    }
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"
                                         " AND seq > 90"),
        10);
    assert_int_equal(sql_get(b->w.t.app, "SELECT sum(n) FROM outbox_lost"
                                         " WHERE reason = 'dead_overflow'"),
        90);
    assert_int_equal(sql_get(b->w.t.app, "SELECT dropped FROM outbox_cursor"
                                         " WHERE lane = 0"),
        90);
    assert_int_equal(cursor(b), 100);
    assert_true(times_logged(r, "dead messages dropped to make room") > 0);
    assert_int_equal(r->errors, 0);
}

static int64_t dead(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT sum(dead_rows) FROM outbox_cursor");
}

static int64_t overflowed(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT sum(n) FROM outbox_lost"
                               " WHERE reason = 'dead_overflow'");
}

/* A dead row may be dropped only after the relay has saved a cursor that is past
 * the row.  So the relay must check dead_max_rows again after saving the cursor,
 * even if no further row dies. */
CASE(test_dead_max_rows_is_enforced_even_if_no_further_row_dies)
{
    struct relay *r;

    b->r.options.dead_max_rows = 10;
    b->r.out->auto_settle = 1;
    b->r.out->reason = TOO_LARGE;
    relay_put(&b->r, "t", 100);
    r = bench_up(b);
    relay_run_ms(r, 12000);
    assert_int_equal(dead(b), 10);
    assert_int_equal(overflowed(b), 90);
    assert_true(times_logged(r, "dead messages dropped to make room: ") > 0);
    assert_int_equal(r->errors, 0);
}

/* The relay checks dead_max_rows after it saves the cursor. But these rows die long
 * after the cursor has passed them, so no further save follows. The relay must
 * enforce dead_max_rows anyway. */
CASE(test_dead_max_rows_applies_to_rows_that_used_up_their_attempts)
{
    struct relay *r;

    b->r.options.dead_max_rows = 10;
    b->r.options.max_attempts = 2;
    b->r.out->auto_settle = 1;
    b->r.out->reason = REFUSED;
    relay_put(&b->r, "t", 50);
    r = bench_up(b);
    relay_run_ms(r, 60000);
    assert_int_equal(dead(b), 10);
    assert_int_equal(overflowed(b), 40);
    assert_int_equal(r->errors, 0);
}

CASE(test_lowering_dead_max_rows_drops_the_excess_at_the_next_start)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    b->r.out->reason = TOO_LARGE;
    relay_put(&b->r, "t", 600);
    r = bench_up(b);
    relay_run_ms(r, 5000);
    assert_int_equal(dead(b), 600);
    relay_close(r);
    relay_init(r, &b->w);
    r->options.dead_max_rows = 10;
    r = bench_up(b);
    relay_run_ms(r, 100);
    assert_int_equal(dead(b), 10);
    assert_int_equal(overflowed(b), 590);
}

CASE(test_held_limit_still_applies_after_a_restart)
{
    struct relay *r = revoked(b);

    relay_put(r, "t", 100);
    relay_run_ms(r, 2000);
    relay_close(r);
    relay_init(r, &b->w);
    r = revoked(b);
    relay_run_ms(r, 2000);
    assert_int_equal(count_held_not_dead(b), 14);
    assert_int_equal(fake_count(r->out, "t15"), 0);
    assert_int_equal(times_logged(r, "new ones wait until there are fewer"), 1);
}

int main(void)
{
    return run_cases();
}
