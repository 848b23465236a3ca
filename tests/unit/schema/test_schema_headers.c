/* SPDX-License-Identifier: MIT */
/* Tests which headers the outbox's guard trigger accepts from plain SQL. */
#include <sqlite3.h>

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct tempdb *t, name)

static int set_up(void **state)
{
    static struct tempdb t;

    tempdb_make_outbox(&t);
    *state = &t;
    return 0;
}

static int tear_down(void **state)
{
    tempdb_remove(*state);
    return 0;
}

static int64_t rows(struct tempdb *t)
{
    return sql_get(t->app, "SELECT count(*) FROM outbox");
}

static const struct {
    const char *headers, *message;
} guards[] = {
    {"'{\"a\":\"b\\u0000c\"}'", "a header has a control character"},
    {"'{\"a\":\"b\\tc\"}'", "a header has a control character"},
    {"'{\"a\\n\":\"b\"}'", "a header has a control character"},
    {"'[1]'", "a JSON object"},
    {"'7'", "a JSON object"},
    {"'{\"a\":{}}'", "of plain values"},
    {"'{\"a\":[1]}'", "of plain values"},
    {"'{\"a\":'", "malformed JSON"},
    {"'{\"a\":\"\\\\\\u0000\"}'", "a header has a control character"},
    {"'{\"a\\u0000\":null}'", "a header has a control character"},
    {"'{\"a\\n\":null}'", "a header has a control character"},
    {"'{\"a\":\"1\",\"a\":\"2\"}'", "two headers have the same name"},
    {"'{\"a\":null,\"\\u0061\":\"2\"}'", "two headers have the same name"},
};

static void check_guards(struct tempdb *t, const char *verb)
{
    for (size_t i = 0; i < COUNT(guards); i++)
        sql_fails(t->app, guards[i].message,
            "%s INTO outbox(topic, payload, headers) VALUES ('t', 'p', %s)",
            verb, guards[i].headers);
    assert_int_equal(rows(t), 0);
}

CASE(test_invalid_headers_fail_with_an_error_that_names_the_problem)
{
    check_guards(t, "INSERT");
}

CASE(test_conflict_clauses_and_trusted_schema_cannot_bypass_the_header_check)
{
    check_guards(t, "INSERT OR IGNORE");
    check_guards(t, "INSERT OR REPLACE");
    sql_run(t->app, "PRAGMA trusted_schema=OFF");
    check_guards(t, "INSERT");
}

CASE(test_headers_with_reserved_names_are_refused)
{
    static const char *const names[] = {"specversion", "id", "source", "type",
        "sequence", "partitionkey", "keyversion", "replay", "datacontenttype",
        "data", "data_base64", "\\u0069d"};

    for (size_t i = 0; i < COUNT(names); i++)
        sql_fails(t->app, "no header may be named specversion, id, ",
            "INSERT INTO outbox(topic, payload, headers)"
            " VALUES ('t', 'p', '{\"x\":1,\"%s\":null}')",
            names[i]);
}

/* Names such as "ID" and "ids" only resemble reserved header names, so they are
 * accepted. So are the CloudEvents attributes that are not reserved, such as
 * "time". */
CASE(test_headers_with_unreserved_names_are_accepted)
{
    sql_run(t->app,
        "INSERT INTO outbox(topic, payload, headers) VALUES ('t', 'p',"
        " json_object('ID', 1, 'ids', 1, 'time', 't', 'dataschema', 's'))");
    assert_int_equal(rows(t), 1);
}

/* Headers must not contain control characters. But white space between JSON
 * tokens is accepted, and so is an escaped backslash that is followed by the
 * text u0000. */
CASE(test_headers_that_only_seem_to_have_control_characters_are_accepted)
{
    sql_run(t->app, "INSERT INTO outbox(topic, payload, headers)"
                    " VALUES ('t', 'p', '\r\n\t {\n\"a\":\t\"1\"\n}\n')");
    sql_run(t->app, "INSERT INTO outbox(topic, payload, headers)"
                    " VALUES ('t', 'p', '{\"path\":\"c:\\\\u0000\"}')");
    assert_int_equal(rows(t), 2);
}

int main(void)
{
    return run_cases();
}
