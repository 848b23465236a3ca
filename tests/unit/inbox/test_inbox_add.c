/* SPDX-License-Identifier: MIT */
/*
 * Tests postbag_inbox_add, with which an application stores a command itself. The
 * tests read the commands back with postbag_inbox_next.
 */
#include "pullers.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct pullers *p, name)

static const struct postbag_command plain = {.struct_size = sizeof(plain),
    .consumer = "p",
    .topic = "cmd/a",
    .payload = "on",
    .payload_len = 2};

static int64_t rows(struct pullers *p)
{
    return sql_get(p->db[0], "SELECT count(*) FROM inbox");
}

static void add(struct pullers *p, const struct postbag_command *c, int ttl_ms)
{
    assert_ok(postbag_begin(p->w[0]));
    assert_ok(postbag_inbox_add(p->w[0], c, ttl_ms));
    assert_ok(postbag_commit(p->w[0]));
}

/*
 * Asserts that postbag_inbox_add fails with `err` and a message that contains
 * `text`. The call must store nothing and leave the transaction open.
 */
static void expect_refusal(struct pullers *p, const struct postbag_command *c,
    int64_t ttl_ms, int err, const char *text)
{
    int64_t before = rows(p);

    assert_ok(postbag_begin(p->w[0]));
    assert_int_equal(postbag_inbox_add(p->w[0], c, ttl_ms), err);
    assert_has(postbag_writer_fault(p->w[0])->text, text);
    assert_ok(postbag_commit(p->w[0]));
    assert_int_equal(rows(p), before);
}

CASE(test_added_command_is_pulled_with_all_its_fields)
{
    struct postbag_command c = plain;

    c.content_type = "x/y";
    c.response_topic = "re/1";
    c.correlation = "\0\377";
    c.correlation_len = 2;
    c.headers = "{\"k\":\"v\"}";
    add(p, &c, 0);
    assert_ok(next(p));
    assert_string_equal(p->cmd.topic, "cmd/a");
    assert_int_equal(p->cmd.payload_len, 2);
    assert_memory_equal(p->cmd.payload, "on", 2);
    assert_string_equal(p->cmd.content_type, "x/y");
    assert_string_equal(p->cmd.response_topic, "re/1");
    assert_int_equal(p->cmd.correlation_len, 2);
    assert_memory_equal(p->cmd.correlation, "\0\377", 2);
    assert_string_equal(p->cmd.headers, c.headers);
}

CASE(test_adding_the_same_id_twice_stores_two_commands)
{
    struct postbag_command c = plain;

    c.id = "1";
    c.id_len = 1;
    c.payload = NULL;
    c.payload_len = 0;
    add(p, &c, 0);
    add(p, &c, 0);
    assert_int_equal(rows(p), 2);
}

CASE(test_command_is_added_only_as_part_of_a_transaction)
{
    assert_int_equal(postbag_inbox_add(p->w[0], &plain, 0), POSTBAG_ENOTXN);
    assert_ok(postbag_begin(p->w[0]));
    assert_ok(postbag_inbox_add(p->w[0], &plain, 0));
    postbag_rollback(p->w[0]);
    assert_int_equal(rows(p), 0);
}

CASE(test_added_command_becomes_dead_after_its_ttl)
{
    add(p, &plain, 1000);
    world_pass_ms(p->world, 1001);
    assert_int_equal(next(p), POSTBAG_ENOTFOUND);
    assert_string_equal(inbox_columns(p, "state"), "dead");
}

CASE(test_postbag_inbox_add_refuses_bad_arguments)
{
    struct postbag_command c[] = {plain, plain, plain, plain, plain};

    c[0].consumer = "";
    c[1].topic = NULL;
    c[2].payload = NULL;
    c[3].correlation_len = 1;
    c[4].struct_size = 0;
    expect_refusal(p, &c[0], 0, POSTBAG_EINVAL, "must not be empty");
    expect_refusal(p, &c[1], 0, POSTBAG_EINVAL, "must not be empty");
    expect_refusal(p, &c[2], 0, POSTBAG_EINVAL, "has a length");
    expect_refusal(p, &c[3], 0, POSTBAG_EINVAL, "has a length");
    expect_refusal(p, &c[4], 0, POSTBAG_EVERSION, "struct_size");
    expect_refusal(p, &plain, -1, POSTBAG_EINVAL, "negative");
    assert_int_equal(postbag_inbox_add(NULL, &plain, 0), POSTBAG_EINVAL);
    assert_int_equal(postbag_inbox_add(p->w[0], NULL, 0), POSTBAG_EINVAL);
}

CASE(test_adding_a_command_fails_if_it_is_too_large_or_the_inbox_is_full)
{
    struct postbag_command large = plain;

    large.payload_len = (size_t)sql_get(p->db[0],
        "SELECT value + 1 FROM outbox_meta WHERE key = 'max_payload'");
    void *payload = calloc(1, large.payload_len);
    large.payload = payload;
    expect_refusal(p, &large, 0, POSTBAG_ETOOBIG, "max_payload");
    free(payload);
    sql_run(p->db[0], "UPDATE inbox_sum SET max_rows = 1");
    add(p, &plain, 0);
    expect_refusal(p, &plain, 0, POSTBAG_EFULL, "inbox_max_rows");
    sql_run(p->db[0], "UPDATE inbox_sum SET max_rows = 9, max_bytes = 2");
    expect_refusal(p, &plain, 0, POSTBAG_EFULL, "inbox_max_bytes");
}

int main(void)
{
    return run_cases();
}
