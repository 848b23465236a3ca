/* SPDX-License-Identifier: MIT */
/* Untrusted text is sanitized, so it cannot control a terminal or break a
 * line. */
#include "base/utf8.h"

#include <stdlib.h>

#include "base/utf8.h"
#include "unit.h"

static const char *printed(const char *text)
{
    static char out[100];

    postbag__printable(out, sizeof(out), text);
    return out;
}

PLAIN_CASE(test_printable_text_is_unchanged)
{
    static const char *const all[] = {"", "not authorized",
        "\"quotes\", 'quotes' and \\ back", "gr\u00fc\u00df \u20ac \U0001f4ee"};

    for (size_t i = 0; i < COUNT(all); i++)
        assert_string_equal(printed(all[i]), all[i]);
}

PLAIN_CASE(test_control_characters_are_replaced)
{
    static const struct {
        const char *text, *printed;
    } all[] = {
        {"\x1b[31mred\x1b]0;title\a", "?[31mred?]0;title?"},
        {"two\r\nlines\tand more", "two??lines?and more"},
        {"\x7f\xc2\x9b[31m", "???[31m"},          /* DEL, and U+009B (CSI) */
        {"\xe2\x80\xa8|\xe2\x80\xa9", "???|???"}, /* U+2028 and U+2029 */
        {"\xe2\x80\xae|\xe2\x81\xa6", "???|???"}, /* text direction marks */
        {"\xef\xbb\xbf|\xef\xbf\xbf", "???|???"}, /* BOM, noncharacter */
        {"\xff\xfe|\xc0\xaf|\xed\xa0\x80", "??|??|???"}, /* not UTF-8 */
        {"cut \xe2\x82", "cut ??"},
    };

    for (size_t i = 0; i < COUNT(all); i++)
        assert_string_equal(printed(all[i].text), all[i].printed);
}

PLAIN_CASE(test_long_text_is_cut_between_characters)
{
    char *text = malloc(65536);
    char out[8];

    assert_non_null(text);
    for (size_t start = 0; start < 3; start++) {
        memset(text, 'x', 65535);
        text[65535] = '\0';
        memcpy(text + start + 3, "\xe2\x82\xac", 3);
        postbag__printable(out, sizeof(out), text);
        assert_int_equal(strlen(out), start == 2 ? 5 : 7);
        assert_true(postbag__utf8_is_valid(out, strlen(out)));
    }
    free(text);
}

int main(void)
{
    return run_cases();
}
