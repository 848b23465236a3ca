/* SPDX-License-Identifier: MIT */
/* The relay reads several rows at a time. Tests that it sends the same messages as
 * if it had read each row alone. */
#include "sender/sender.h"

#include <stdio.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { ROWS = 40 };

/* Puts ROWS rows.  Row i has the topic t/i, the key k/i, and the payload p/i
 * followed by `padding` blanks.  `padding` and `type` are SQL expressions. */
static void put(struct bench *b, const char *padding, const char *type)
{
    sql_run(b->w.t.app,
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d)"
        " INSERT INTO outbox(topic, key, payload, type) SELECT 't/' || i,"
        " 'k/' || i, 'p/' || i || printf('%%*s', %s, ''), %s FROM n",
        ROWS, padding, type);
}

CASE(test_read_ahead_sends_rows_of_mixed_sizes_intact)
{
    struct relay *r = bench_up(b);

    put(b, "iif(i % 13 = 0, 7000, i * 30)", "NULL");
    relay_step(r);
    while (fake_settle_all(r->out, 0) > 0)
        relay_step(r);
    assert_int_equal(r->out->count, ROWS);
    for (size_t k = 0; k < ROWS; k++) {
        const struct fake_sent *s = &r->out->sent[k];
        int i = (int)s->seq;
        char text[16];
        int len = snprintf(text, sizeof(text), "p/%d ", i);

        assert_int_equal(fake_count(r->out, s->topic), 1);
        assert_memory_equal(s->payload, text, (size_t)len);
        assert_int_equal(s->payload_len, len - 1 + (i % 13 ? i * 30 : 7000));
        (void)snprintf(text, sizeof(text), "t/%d", i);
        assert_string_equal(s->topic, text);
        text[0] = 'k';
        assert_string_equal(s->key, text);
    }
}

CASE(test_oversized_row_becomes_dead_and_the_rows_read_with_it_are_sent)
{
    struct relay *r = bench_up(b);

    put(b, "0", "iif(i = 10, hex(zeroblob(4200000)), NULL)");
    r->out->auto_settle = 1;
    relay_step(r);
    relay_run_ms(r, 100);
    assert_int_equal(r->out->count, ROWS - 1);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT seq FROM outbox_held WHERE state = 'dead'"),
        10);
}

CASE(test_row_deleted_after_it_was_read_ahead_is_not_sent)
{
    struct relay *r = bench_up(b);

    put(b, "0", "NULL");
    r->out->send_err = POSTBAG_EAGAIN;
    r->out->send_accepts = 9;
    relay_step(r);
    assert_int_equal(r->out->count, 9);
    sql_run(b->w.t.app, "DELETE FROM outbox WHERE seq = 11");
    r->out->send_err = POSTBAG_OK;
    relay_run_ms(r, 100);
    assert_int_equal(fake_count(r->out, "t/11"), 0);
    assert_int_equal(fake_count(r->out, "t/12"), 1);
}

int main(void)
{
    return run_cases();
}
