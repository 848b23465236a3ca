/* SPDX-License-Identifier: MIT */
/* Tests the server's requests beside a relay, with a mock back end. */
#include "mock_consumer.h"
#include "outbox/receipt_store.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { WINDOW = 20, PAYLOAD_FORMAT_INVALID = 0x99, NOT_AUTHORIZED = 0x87 };

static char reply[POSTBAG_ANSWER_SIZE];

static struct postbag_admin *open_admin(const struct bench *b)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = b->w.t.path,
        .port = b->r.options.port,
        .writable = 1};
    struct postbag_admin *a;

    assert_ok(postbag_admin_open(&a, &config, NULL));
    return a;
}

static const char *ask(struct bench *b, const char *name, const char *json)
{
    char topic[64];
    const struct postbag_command request = {.struct_size = sizeof(request),
        .consumer = "postbag",
        .topic = topic,
        .payload = json,
        .payload_len = strlen(json)};
    struct postbag_admin *a = open_admin(b);

    (void)snprintf(topic, sizeof(topic), "gw/a/postbag/do/%s", name);
    assert_ok(postbag_admin_answer(a, b->r.options.dest, &request, reply));
    postbag_admin_close(a);
    return reply;
}

/* Returns a member of the last reply as text, or "" if it is missing. */
static const char *member(const char *path)
{
    char *sql = sqlite3_mprintf(
        "CREATE TABLE IF NOT EXISTS reply(id INTEGER PRIMARY KEY, json);"
        "REPLACE INTO reply VALUES (1, %Q)",
        reply);

    assert_int_equal(sqlite3_exec(consumer.db, sql, NULL, NULL, NULL), 0);
    sqlite3_free(sql);
    return sql_text(consumer.db,
        "SELECT ifnull(json_extract(json, '$.%s'), '') FROM reply", path);
}

static struct relay *start(struct bench *b)
{
    b->r.options.keep_s = 3600;
    b->r.options.receipt_window = WINDOW;
    return bench_up(b);
}

static void send_all(struct bench *b, const char *prefix, int count)
{
    relay_put(&b->r, prefix, count);
    serve_s(&b->r, 20);
}

static void restore_empty_server(void)
{
    sql_run(consumer.db, "DELETE FROM wire");
}

static int64_t distinct_topics(void)
{
    return count_of("(SELECT DISTINCT topic FROM got)");
}

static void resend_since(struct bench *b, int64_t since_ms)
{
    char json[64];

    (void)snprintf(
        json, sizeof(json), "{\"since_ms\":%lld}", (long long)since_ms);
    restore_empty_server();
    ask(b, "resend", json);
    serve_s(&b->r, 120);
}

static int64_t wall_ms(const struct bench *b)
{
    return b->r.options.port->wall_ms(b->r.options.port->ctx);
}

static void refuse(struct bench *b, int reason, int count)
{
    b->r.out->refuse_topic = "bad";
    b->r.out->refuse_reason = reason;
    for (int i = 0; i < count; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload) VALUES ('bad', 'secret')");
    send_all(b, "good", 1);
}

static void add_command(struct bench *b, const char *to, const char *state)
{
    sql_run(b->w.t.app,
        "INSERT INTO inbox(consumer, id, content_hash, topic, payload, state,"
        " error, received_ms) VALUES ('%s', randomblob(4), zeroblob(32),"
        " 'cmd/\"x\"', 'secret', '%s', 'it''s' || char(10), 7)",
        to, state);
}

/* ---- resend ---- */

CASE(test_idle_relay_resends_what_the_server_lacks_and_reports_no_crash)
{
    b->r.options.lease_ms = 600000;
    struct relay *r = start(b);

    send_all(b, "old", 30);
    send_all(b, "new", 70);
    sql_run(consumer.db, "DELETE FROM wire WHERE topic GLOB 'new*'");
    ask(b, "resend", "{}");
    assert_string_equal(member("messages"), "100");
    assert_string_equal(member("purged"), "0");
    assert_in_range(strtoll(member("oldest_ms"), NULL, 10), wall_ms(b) - 40000,
        wall_ms(b) - 30000);
    serve_s(r, 120);
    assert_int_equal(distinct_topics(), 100);
    assert_int_equal(count_of("got"), 100);
    assert_int_equal(r->e.shared.meter.takeovers, 0);
    assert_null(strstr(r->log, "another relay"));
    ask(b, "inspect", "{}");
    assert_string_equal(member("counts.unconfirmed"), "0");
}

CASE(test_resend_takes_back_receipts_that_the_relay_has_not_saved)
{
    b->r.options.ack_delay_ms = 60000;
    start(b);
    send_all(b, "t", 5);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT max(acked) FROM outbox_cursor"), 0);
    resend_since(b, 0);
    assert_int_equal(distinct_topics(), 5);
}

CASE(test_resend_includes_every_priority)
{
    start(b);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority)"
        " VALUES ('a', '', 0), ('b', '', 1), ('c', '', 2), ('d', '', 3)");
    serve_s(&b->r, 120);
    ask(b, "inspect", "{}");
    assert_string_equal(member("counts.unconfirmed"), "0");
    resend_since(b, 0);
    assert_int_equal(distinct_topics(), 4);
}

CASE(test_resend_outlasts_a_kill_and_keep_s)
{
    start(b);
    send_all(b, "t", 300);
    serve_s(&b->r, 60);
    restore_empty_server();
    ask(b, "resend", "{}");
    relay_kill(&b->r);
    next_relay(b)->options.keep_s = 1;
    consumer.is_unresponsive = 1;
    serve_s(bench_up(b), 60);
    consumer.is_unresponsive = 0;
    serve_s(&b->r, 120);
    assert_int_equal(distinct_topics(), 300);
    ask(b, "resend", "{}");
    assert_string_equal(member("purged"), "1");
}

/* The relay loads 10,000 unconfirmed rows at a time, so it finds more missing ones
 * all the while. */
CASE(test_long_resend_runs_at_over_half_of_bulk_rate_and_lets_alarms_pass)
{
    relay_put(&b->r, "t", 12000);
    sql_run(b->w.t.app,
        "UPDATE outbox_cursor SET (acked, sent_hi, settled_rows, delivered,"
        " settled_bytes) = (SELECT 12000, 12000, 12000, 12000,"
        " sum(length(topic) + length(payload)) FROM outbox) WHERE lane = 0");
    b->r.options.keep_rows = 20000;
    b->r.options.bulk_rate = 100;
    bench_up(b);
    ask(b, "resend", "{}");
    serve_s(&b->r, 10);
    int64_t before = distinct_topics();
    serve_s(&b->r, 15);
    assert_in_range(distinct_topics() - before, 750, 1600);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority) VALUES ('alarm', '', 3)");
    relay_run_ms(&b->r, 10);
    assert_int_equal(count_of("got WHERE topic = 'alarm'"), 1);
}

CASE(test_since_leaves_out_all_but_a_window_of_the_earlier_messages)
{
    start(b);
    send_all(b, "old", 60);
    int64_t backup_ms = wall_ms(b);
    send_all(b, "new", 5);
    resend_since(b, backup_ms);
    assert_int_equal(count_of("got WHERE topic GLOB 'new*'"), 5);
    assert_int_equal(count_of("got WHERE topic GLOB 'old*'"), WINDOW);
}

CASE(test_since_includes_an_old_message_that_was_delivered_late)
{
    start(b);
    refuse(b, PAYLOAD_FORMAT_INVALID, 1);
    send_all(b, "old", 60);
    int64_t backup_ms = wall_ms(b);
    b->r.out->refuse_topic = NULL;
    ask(b, "requeue", "{}");
    serve_s(&b->r, 20);
    resend_since(b, backup_ms);
    assert_int_equal(count_of("got WHERE topic = 'bad'"), 1);
}

CASE(test_since_includes_what_was_delivered_without_a_clock)
{
    start(b);
    send_all(b, "t", 60);
    sql_run(b->w.t.app, "UPDATE outbox_acks SET at_ms = 1000");
    resend_since(b, wall_ms(b));
    assert_int_equal(distinct_topics(), 60);
    assert_string_equal(member("oldest_ms"), "");
}

static void put_expiring(struct bench *b, int priority, int count)
{
    for (int i = 0; i < count; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, ttl_ms, priority)"
            " VALUES ('tap', '', 60000, %d)",
            priority);
}

/* Delivers messages in two lanes, which expire after their receipts. */
static void confirm_and_expire(struct bench *b)
{
    put_expiring(b, 3, 1);
    put_expiring(b, 0, 3 * WINDOW);
    put_expiring(b, 3, 1);
    serve_s(start(b), 70);
    restore_empty_server();
}

static void assert_expired(struct bench *b, int dropped, int warned)
{
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(n) FROM outbox_lost"), dropped);
    assert_int_equal(b->r.e.shared.meter.receipts_expired.count, warned);
}

CASE(test_resend_does_not_warn_of_messages_that_expired_after_their_receipt)
{
    confirm_and_expire(b);
    ask(b, "resend", "{}");
    serve_s(&b->r, 120);
    assert_expired(b, 3 * WINDOW + 2, 0);

    consumer.loses = "tap";
    put_expiring(b, 0, 1);
    serve_s(&b->r, 300);
    assert_expired(b, 3 * WINDOW + 3, 1);
}

CASE(test_restarted_and_repeated_resend_does_not_warn_either)
{
    confirm_and_expire(b);
    consumer.is_unresponsive = 1;
    for (int i = 0; i < 2; i++) {
        ask(b, "resend", "{}");
        serve_s(&b->r, 10);
    }
    next_relay(b);
    consumer.is_unresponsive = 0;
    serve_s(start(b), 120);
    assert_expired(b, 3 * WINDOW + 2, 0);
}

/* The first lost message is owed, and the second is still in the log. */
CASE(test_resend_warns_of_expired_messages_that_never_had_a_receipt)
{
    b->r.options.receipt_topics = "tap";
    confirm_and_expire(b);
    consumer.loses = "tap";
    consumer.is_unresponsive = 1;
    put_expiring(b, 0, 1);
    send_all(b, "other", 100);
    put_expiring(b, 0, 1);
    serve_s(&b->r, 70);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_owed"), 1);
    ask(b, "resend", "{}");
    serve_s(&b->r, 10);
    consumer.is_unresponsive = 0;
    serve_s(&b->r, 300);
    assert_expired(b, 3 * WINDOW + 4, 2);
}

static void put_alarm(struct bench *b)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority) VALUES ('alarm', '', 3)");
}

static void put_states(struct bench *b, int count)
{
    for (int i = 0; i < count; i++)
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, coalesce)"
                            " VALUES ('state', '', 'state')");
}

/* Returns the time before the last 150 readings, which follow an old alarm. */
static int64_t outlive_an_alarm(struct bench *b, uint32_t keep_s)
{
    b->r.options.keep_rows = 100;
    b->r.options.keep_s = keep_s;
    bench_up(b);
    put_alarm(b);
    serve_s(&b->r, 20);
    send_all(b, "old", 600);
    int64_t recent_ms = wall_ms(b);
    send_all(b, "new", 150);
    ask(b, "resend", "{}");
    assert_int_equal(sql_get(b->w.t.app, "SELECT min(seq) FROM outbox"), 1);
    return recent_ms;
}

static int64_t oldest_ms(void)
{
    return strtoll(member("oldest_ms"), NULL, 10);
}

CASE(test_alarm_as_the_first_message_hides_no_purge)
{
    outlive_an_alarm(b, 0);
    assert_string_equal(member("purged"), "1");
}

CASE(test_old_alarm_does_not_lengthen_the_kept_time)
{
    int64_t recent_ms = outlive_an_alarm(b, 0);

    assert_in_range(oldest_ms(), recent_ms, wall_ms(b));
}

CASE(test_kept_time_ends_at_keep_s_despite_an_older_alarm)
{
    int64_t recent_ms = outlive_an_alarm(b, 45);

    assert_in_range(oldest_ms(), recent_ms - 20000, recent_ms - 1);
}

CASE(test_alarm_that_overtook_purged_rows_does_not_lengthen_the_kept_time)
{
    int64_t began_ms = wall_ms(b);

    relay_put(&b->r, "t", 600);
    put_alarm(b);
    b->r.options.keep_rows = 100;
    b->r.options.bulk_rate = 10;
    serve_s(bench_up(b), 90);
    ask(b, "resend", "{}");
    assert_in_range(oldest_ms(), began_ms + 45000, began_ms + 60000);
}

CASE(test_coalescing_is_no_purge_even_after_a_resend_has_skipped_values)
{
    put_states(b, 5);
    serve_s(start(b), 20);
    put_states(b, 3);
    serve_s(&b->r, 20);
    for (int i = 0; i < 2; i++) {
        resend_since(b, 0);
        assert_string_equal(member("purged"), "0");
    }
}

CASE(test_many_coalesced_values_hide_no_purge)
{
    b->r.options.keep_rows = 100;
    relay_put(&b->r, "t", 1);
    put_states(b, 1000);
    bench_up(b);
    send_all(b, "t", 300);
    ask(b, "resend", "{}");
    assert_string_equal(member("purged"), "1");
}

CASE(test_rows_from_before_the_destination_was_added_are_no_purge)
{
    struct postbag_admin *a = open_admin(b);

    relay_put(&b->r, "before", 5);
    assert_ok(postbag_admin_dest_add(a, "cloud", POSTBAG_FROM_NOW));
    postbag_admin_close(a);
    b->r.options.dest = "cloud";
    start(b);
    send_all(b, "after", 3);
    ask(b, "resend", "{}");
    assert_string_equal(member("messages"), "3");
    assert_string_equal(member("purged"), "0");
}

CASE(test_resend_without_receipts_is_refused)
{
    b->r.options.receipt_topic = NULL;
    b->r.options.receipt_s = 0;
    bench_up(b);
    assert_non_null(strstr(ask(b, "resend", "{}"), "set receipt_topic"));
    assert_int_equal(sql_get(b->w.t.app, "SELECT epoch FROM outbox_dest"), 1);
}

/* ---- dead and blocked messages ---- */

CASE(test_dead_messages_are_listed_without_payloads_and_requeued)
{
    start(b);
    refuse(b, PAYLOAD_FORMAT_INVALID, 12);
    assert_null(strstr(ask(b, "inspect", "{}"), "secret"));
    assert_string_equal(member("counts.dead"), "12");
    assert_string_equal(member("dead[9].topic"), "bad");
    assert_string_not_equal(member("dead[9].reason"), "");
    assert_string_equal(member("dead[10]"), "");
    b->r.out->refuse_topic = NULL;
    restore_empty_server();
    assert_string_equal(ask(b, "requeue", "{}"), "{\"requeued\":12}");
    serve_s(&b->r, 20);
    assert_int_equal(count_of("got WHERE topic = 'bad'"), 12);
}

CASE(test_discard_frees_a_key_and_a_resend_leaves_the_message_out)
{
    char json[64];

    start(b)->out->refuse_topic = "bad";
    b->r.out->refuse_reason = NOT_AUTHORIZED;
    relay_put_key(&b->r, "bad", "k");
    relay_put_key(&b->r, "behind", "k");
    send_all(b, "other", 1);
    assert_int_equal(count_of("got WHERE topic = 'behind'"), 0);
    ask(b, "inspect", "{}");
    (void)snprintf(
        json, sizeof(json), "{\"id\":\"%s\"}", member("blocked[0].id"));
    assert_string_equal(ask(b, "discard", json), "{\"discarded\":1}");
    assert_string_equal(ask(b, "discard", json), "{\"discarded\":0}");
    serve_s(&b->r, 20);
    assert_int_equal(count_of("got WHERE topic = 'behind'"), 1);
    ask(b, "inspect", "{}");
    assert_string_equal(member("losses[0].reason"), "discarded");
    resend_since(b, 0);
    assert_int_equal(count_of("got WHERE topic <> 'bad'"), 2);
    assert_int_equal(count_of("wire WHERE topic = 'bad'"), 0);
}

/* Puts `count` pairs of a reading and a message with this topic and TTL. */
static void put_pairs(
    struct bench *b, int count, const char *topic, const char *ttl_ms)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms) WITH RECURSIVE n(i) AS"
        " (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 2 * %d)"
        " SELECT iif(i %% 2, '%s', 't' || i), 'x', iif(i %% 2, %s, NULL) FROM "
        "n",
        count, topic, ttl_ms);
}

CASE(
    test_more_discards_than_outbox_lost_can_name_are_neither_resent_nor_replayed)
{
    enum { PAIRS = 1100, HELD = 40 };
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = b->w.t.path,
        .port = b->r.options.port,
        .writable = 1};
    const struct postbag_replay first = {
        .struct_size = sizeof(first), .to_seq = 200};
    struct postbag_admin *a;
    int64_t count = 0;

    start(b)->out->refuse_topic = "bad";
    b->r.out->refuse_reason = NOT_AUTHORIZED;
    put_pairs(b, HELD, "bad", "NULL");
    serve_s(&b->r, 20);
    put_pairs(b, PAIRS - HELD, "bad", "NULL");
    assert_ok(postbag_admin_open(&a, &config, NULL));
    assert_ok(postbag_admin_discard_topic(a, NULL, "bad", &count));
    assert_int_equal(count, PAIRS);
    serve_s(&b->r, 120);
    b->r.out->refuse_topic = NULL;
    resend_since(b, 0);
    assert_int_equal(count_of("wire WHERE topic = 'bad'"), 0);
    assert_int_equal(count_of("got"), PAIRS);
    assert_ok(postbag_admin_replay(a, &first, &count, NULL));
    assert_int_equal(count, 100);
    postbag_admin_close(a);
}

static int count_step(void *steps)
{
    ++*(int64_t *)steps;
    return 0;
}

/* Returns the work of SQLite for counting the messages of a resend. */
static int64_t cost_of_resend(struct bench *b, int expected)
{
    const struct dest d = {.db = &b->r.e.db, .name = "main"};
    struct postbag_status status = {0};
    int64_t steps = 0;

    ask(b, "resend", "{}");
    sqlite3_progress_handler(d.db->handle, 100, count_step, &steps);
    assert_ok(postbag__receipt_status(&d, &(struct moment){0}, &status));
    sqlite3_progress_handler(d.db->handle, 0, NULL, NULL);
    assert_int_equal(status.unconfirmed, expected);
    return steps;
}

CASE(test_earlier_drops_do_not_multiply_the_cost_of_a_resend)
{
    start(b);
    send_all(b, "old", 400);
    int64_t without_drops = cost_of_resend(b, 400);
    sql_run(b->w.t.app, "UPDATE outbox_dest SET paused = 1");
    put_pairs(b, 100, "brief", "1000");
    serve_s(&b->r, 20);
    sql_run(b->w.t.app, "UPDATE outbox_dest SET paused = 0");
    serve_s(&b->r, 60);
    assert_in_range(cost_of_resend(b, 500), 1, 3 * without_drops);
}

CASE(test_inspect_lists_fewer_entries_to_fit_max_payload)
{
    b->r.options.max_payload = 700;
    start(b);
    refuse(b, PAYLOAD_FORMAT_INVALID, 12);
    assert_in_range(strlen(ask(b, "inspect", "{}")), 1, 700);
    assert_string_equal(member("counts.dead"), "12");
    assert_string_equal(member("dead[0].topic"), "bad");
}

CASE(test_dead_commands_are_listed_and_dismissed_while_due_ones_stay)
{
    add_command(b, "valve", "dead");
    add_command(b, "valve", "due");
    add_command(b, "postbag", "due");
    assert_null(strstr(ask(b, "inspect", "{}"), "secret"));
    assert_string_equal(member("dead_commands[0].topic"), "cmd/\"x\"");
    assert_string_equal(member("dead_commands[0].reason"), "it's\n");
    assert_string_equal(ask(b, "dismiss", "{}"), "{\"dismissed\":1}");
    ask(b, "inspect", "{}");
    assert_string_equal(member("counts.dead_commands"), "0");
    assert_string_equal(member("counts.due_commands"), "1");
}

CASE(test_unknown_request_or_argument_is_refused_and_changes_nothing)
{
    static const char *const requests[][2] = {{"shell", "{}"}, {"", "{}"},
        {"requeue", ""}, {"requeue", "[]"}, {"requeue", "null"},
        {"requeue", "{\"topic\":\"a\"}"}, {"discard", "{}"},
        {"discard", "{\"id\":1}"}, {"discard", "{\"id\":\"*\"}"},
        {"resend", "{\"since_ms\":\"today\"}"},
        {"resend", "{\"since_ms\":1,\"since_ms\":2}"}};

    start(b);
    refuse(b, PAYLOAD_FORMAT_INVALID, 1);
    int64_t version = sql_get(b->w.t.app, "PRAGMA data_version");
    for (size_t i = 0; i < sizeof(requests) / sizeof(*requests); i++) {
        ask(b, requests[i][0], requests[i][1]);
        assert_string_not_equal(member("error"), "");
    }
    assert_int_equal(sql_get(b->w.t.app, "PRAGMA data_version"), version);
}

int main(void)
{
    return run_cases();
}
