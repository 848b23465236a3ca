/* SPDX-License-Identifier: MIT */
#include "temp_db.h"

#include <string.h>

#include "base/jsonobject.h"
#include "base/mem.h"

static void expect(struct jsonobject *j, const char *wanted)
{
    char *text = postbag__jsonobject_end(j);

    assert_string_equal(text, wanted);
    postbag__free(text);
}

PLAIN_CASE(test_object_without_members_is_two_braces)
{
    struct jsonobject j = {0};

    expect(&j, "{}");
}

PLAIN_CASE(test_special_characters_are_escaped)
{
    struct jsonobject j = {0};

    postbag__jsonobject_add(&j, "a\"b", "c\\d\n\x01\x7f");
    postbag__jsonobject_add(&j, "", "");
    expect(&j, "{\"a\\\"b\":\"c\\\\d\\u000a\\u0001\\u007f\",\"\":\"\"}");
}

PLAIN_CASE(test_invalid_utf8_bytes_are_replaced)
{
    struct jsonobject j = {0};

    postbag__jsonobject_add(&j, "ok", "\xc3\xa9\xf0\x9f\x98\x80");
    postbag__jsonobject_add(&j, "cut", "\xc3");
    postbag__jsonobject_add(&j, "odd",
        "\xff"
        "a\xed\xa0\x80");
    expect(&j, "{\"ok\":\"\xc3\xa9\xf0\x9f\x98\x80\","
               "\"cut\":\"\xef\xbf\xbd\","
               "\"odd\":\"\xef\xbf\xbd"
               "a\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd"
               "\"}");
}

/* Uses every nonzero byte in keys and values.  The text gets long enough that its
 * buffer must grow. */
PLAIN_CASE(test_any_input_bytes_give_valid_json)
{
    struct temp_db t;
    struct jsonobject j = {0};
    struct stmt s;
    char value[3];
    char *text;

    for (int c = 1; c < 256; c++) {
        value[0] = (char)c;
        value[1] = (char)(256 - c);
        value[2] = '\0';
        postbag__jsonobject_add(&j, value, value);
    }
    text = postbag__jsonobject_end(&j);
    temp_db_open(&t);
    assert_int_equal(SQL_SELECT(&t.db, &s,
                         "SELECT json_valid(?1), count(*) FROM json_each(?1)",
                         SQL_TEXT(text)),
        1);
    assert_int_equal(postbag__col_i64(&s, 0), 1);
    assert_int_equal(postbag__col_i64(&s, 1), 255);
    postbag__finish(&s);
    temp_db_close(&t);
    postbag__free(text);
}

int main(void)
{
    return run_cases();
}
