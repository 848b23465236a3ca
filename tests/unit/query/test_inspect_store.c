/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <inttypes.h>
#include <stdio.h>

#include "query/inspect_store.h"
#include "temp_db.h"

static int note_command(void *ctx, const struct postbag_inbox_row *row)
{
    char *out = ctx;

    (void)snprintf(out + strlen(out), 128 - strlen(out), "%lld:%s:%s:%.*s;",
        (long long)row->arrival, row->consumer, row->state, (int)row->id_len,
        (const char *)row->id);
    return 0;
}

PLAIN_CASE(test_inbox_list_filters_by_consumer_and_state)
{
    struct temp_db t;
    struct postbag_inbox_filter f = {.limit = 0};
    char out[128] = "";

    temp_db_open(&t);
    temp_db_run(&t, "INSERT INTO inbox(consumer, id, state, received_ms) VALUES"
                    " ('door', 'a', 'done', 0), ('pump', x'62', 'due', 0),"
                    " ('door', 'c', 'due', 0)");
    assert_int_equal(
        postbag__list_inbox(&t.db, &f, note_command, out), POSTBAG_OK);
    assert_string_equal(out, "1:door:done:a;2:pump:due:b;3:door:due:c;");
    out[0] = '\0';
    f.consumer = "door";
    f.state = "due";
    assert_int_equal(
        postbag__list_inbox(&t.db, &f, note_command, out), POSTBAG_OK);
    assert_string_equal(out, "3:door:due:c;");
    temp_db_close(&t);
}

/* ---- one command ---- */

struct shown {
    int count;
    /* The callback ends the listing when `count` reaches end_at. If end_at is
     * 0, it never ends the listing. */
    int end_at;
    char text[256];
};

static int note_detail(void *ctx, const struct postbag_inbox_detail *c)
{
    struct shown *out = ctx;

    out->count++;
    (void)snprintf(out->text, sizeof(out->text),
        "%lld %s '%.*s' %u %s %s %lld %s '%.*s' '%.*s' %u",
        (long long)c->row.arrival, c->row.consumer, (int)c->row.payload_len,
        c->payload == NULL ? "" : (const char *)c->payload, c->is_text,
        c->content_type == NULL ? "-" : c->content_type,
        c->headers == NULL ? "-" : c->headers, (long long)c->key_version,
        c->response_topic == NULL ? "-" : c->response_topic,
        (int)c->correlation_len,
        c->correlation == NULL ? "" : (const char *)c->correlation,
        (int)c->result_len, c->result == NULL ? "" : (const char *)c->result,
        c->result_is_text);
    return out->end_at == out->count ? 7 : 0;
}

static void put_commands(struct temp_db *t)
{
    temp_db_run(t,
        "INSERT INTO inbox(consumer, source, id, state, topic, payload,"
        " content_type, headers, key_version, response_topic,"
        " correlation_data, result, received_ms) VALUES"
        " ('door', 's', 'a', 'done', 't', 'open', 'text/plain', '{}', 7, 'r',"
        "  x'6364', 'ok', 1),"
        " ('pump', '', x'61', 'due', 't', x'6f6e', NULL, NULL, NULL, NULL,"
        "  NULL, NULL, 1),"
        " ('door', '', 'b', 'done', 't', NULL, NULL, NULL, NULL, NULL, NULL,"
        "  x'6f', 1)");
}

PLAIN_CASE(test_command_is_shown_with_all_its_fields)
{
    struct temp_db t;
    struct shown out = {0};

    temp_db_open(&t);
    put_commands(&t);
    assert_int_equal(
        postbag__show_commands(&t.db, 1, NULL, 0, note_detail, &out),
        POSTBAG_OK);
    assert_string_equal(
        out.text, "1 door 'open' 1 text/plain {} 7 r 'cd' 'ok' 1");
    assert_int_equal(
        postbag__show_commands(&t.db, 2, NULL, 0, note_detail, &out),
        POSTBAG_OK);
    assert_string_equal(out.text, "2 pump 'on' 0 - - 0 - '' '' 0");
    assert_int_equal(
        postbag__show_commands(&t.db, 3, "a", 1, note_detail, &out),
        POSTBAG_OK);
    assert_string_equal(out.text, "3 door '' 0 - - 0 - '' 'o' 0");
    assert_int_equal(out.count, 3);
    temp_db_close(&t);
}

PLAIN_CASE(test_search_by_id_finds_the_commands_of_all_consumers)
{
    struct temp_db t;
    struct shown out = {0};

    temp_db_open(&t);
    put_commands(&t);
    assert_int_equal(
        postbag__show_commands(&t.db, 0, "a", 1, note_detail, &out),
        POSTBAG_OK);
    assert_int_equal(out.count, 2);
    out = (struct shown){.end_at = 1};
    assert_int_equal(
        postbag__show_commands(&t.db, 0, "a", 1, note_detail, &out), 7);
    assert_int_equal(out.count, 1);
    out = (struct shown){0};
    assert_int_equal(
        postbag__show_commands(&t.db, 0, "ab", 2, note_detail, &out),
        POSTBAG_ENOTFOUND);
    assert_int_equal(
        postbag__show_commands(&t.db, 4, NULL, 0, note_detail, &out),
        POSTBAG_ENOTFOUND);
    assert_int_equal(out.count, 0);
    temp_db_close(&t);
}

/* ---- dropped messages ---- */

static int note_lost(void *ctx, const struct postbag_lost *l)
{
    char *out = ctx;

    (void)snprintf(out + strlen(out), 256 - strlen(out),
        "%s %lld-%lld %lld %lld %u %lld;", l->reason, (long long)l->lo,
        (long long)l->hi, (long long)l->messages, (long long)l->bytes, l->exact,
        (long long)l->at_ms);
    return strlen(out) > 200 ? 7 : 0;
}

static void lost(struct temp_db *t, const struct postbag_lost_filter *f,
    const char *expected)
{
    char out[256] = "";

    assert_int_equal(postbag__list_lost(&t->db, f, note_lost, out), POSTBAG_OK);
    assert_string_equal(out, expected);
}

PLAIN_CASE(test_list_of_losses_is_ordered_by_the_last_seq_of_each_entry)
{
    struct temp_db t;
    struct postbag_lost_filter f = {.dest = "main"};

    temp_db_open(&t);
    temp_db_run(&t, "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason,"
                    " exact, at_ms) VALUES ('main', 5, 7, 3, 30, 'ttl', 1, 2),"
                    " ('main', 1, 9, 4, 40, 'coalesced', 0, 3),"
                    " ('main', 1, 3, 3, 10, 'limit', 1, 1),"
                    " ('cloud', 1, 1, 1, 1, 'ttl', 1, 1)");
    lost(&t, &f, "limit 1-3 3 10 1 1;ttl 5-7 3 30 1 2;coalesced 1-9 4 40 0 3;");
    f.limit = 1;
    lost(&t, &f, "limit 1-3 3 10 1 1;");
    f.after_hi = 3;
    lost(&t, &f, "ttl 5-7 3 30 1 2;");
    f = (struct postbag_lost_filter){.dest = "main", .reason = "coalesced"};
    lost(&t, &f, "coalesced 1-9 4 40 0 3;");
    temp_db_close(&t);
}

int main(void)
{
    return run_cases();
}
