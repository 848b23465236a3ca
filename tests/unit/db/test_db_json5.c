/* SPDX-License-Identifier: MIT */
/* Tests the conversion of JSON5 to JSON. A writer with SQLite 3.42 or later can
 * store a message's headers as JSON5. */
#include <sqlite3.h>

#include "db/db_json5.h"
#include "unit.h"

static void expect(const char *json5, const char *json)
{
    struct db db = {0};
    sqlite3_stmt *s;
    const char *got;

    assert_int_equal(sqlite3_open(":memory:", &db.handle), SQLITE_OK);
    assert_ok(postbag__json5_register(&db));
    assert_int_equal(sqlite3_prepare_v2(db.handle,
                         "SELECT iif(json_valid(j), json(j), 'malformed')"
                         " FROM (SELECT postbag_json(?1) AS j)",
                         -1, &s, NULL),
        SQLITE_OK);
    assert_int_equal(sqlite3_bind_text(s, 1, json5, -1, NULL), SQLITE_OK);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    got = (const char *)sqlite3_column_text(s, 0);
    assert_string_equal(got, json);
    (void)sqlite3_finalize(s);
    (void)sqlite3_close(db.handle);
}

PLAIN_CASE(test_conversion_from_json5_removes_whitespace_and_comments)
{
    expect("[1, // one\r\n2, // two\xe2\x80\xa8 3 // three\r]", "[1,2,3]");
    expect("[\xe2\x80\x83 1,\xe2\x80\xa9 2,\xef\xbb\xbf 3]", "[1,2,3]");
    expect("[1,] // no line end", "[1]");
}

PLAIN_CASE(test_json5_escapes_are_converted_to_equivalent_json)
{
    expect("['a\\\r\nb\\\nc']", "[\"abc\"]");
    expect("['\\v\\x41\\'\"']", "[\"\\u000b\\u0041'\\\"\"]");
}

PLAIN_CASE(test_json5_numbers_are_converted_to_json_numbers)
{
    expect("[.5, 5., +1, -0x10, 0x00000000000000001]", "[0.5,5.0,1,-16,1]");
    expect("[NaN, QNaN, SNaN]", "[null,null,null]");
    expect("[-Inf, 0x10000000000000000]", "[-9e999,9e999]");
}

PLAIN_CASE(test_malformed_json5_is_reported_as_malformed)
{
    static const char *const texts[] = {"[1] /* open", "[1] / 2", "[,]",
        "[1,,]", "[.]", "[0xZ]", "[1 2]", "['a\\"};

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        expect(texts[i], "malformed");
}

PLAIN_CASE(test_string_with_an_escaped_nul_is_malformed)
{
    expect("{a:'b\\0c'}", "malformed");
    expect("{a:'b\\x00c'}", "malformed");
}

int main(void)
{
    return run_cases();
}
