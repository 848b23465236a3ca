/* SPDX-License-Identifier: MIT */
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/topicfilter.h"
#include "cases.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

PLAIN_CASE(test_valid_filters_are_accepted)
{
    static const char *const all[] = {"a", "/", "#", "+", "a/b", "a/+", "a/#",
        "+/+/#", "/+", "a//b", "$SYS/#", "+/b/+", "a b", "$share/g/a/#",
        "$share/g/#", "$share/g//", "$sharepoint/a"};

    for (size_t i = 0; i < COUNT(all); i++)
        if (!postbag__filter_is_valid(all[i]))
            fail_msg("refused %s", all[i]);
}

PLAIN_CASE(test_invalid_filters_are_refused)
{
    static const char *const all[] = {"", "a#", "#/a", "a/#/b", "a+", "+a",
        "a/b+/c", "##", "++", "$share/", "$share/g", "$share/g/", "$share//a",
        "$share/g+/a", "$share/#/a"};

    assert_false(postbag__filter_is_valid(NULL));
    for (size_t i = 0; i < COUNT(all); i++)
        if (postbag__filter_is_valid(all[i]))
            fail_msg("took %s", all[i]);
}

PLAIN_CASE(test_filter_may_have_at_most_65535_bytes)
{
    static char filter[65537];

    memset(filter, 'a', 65535);
    assert_true(postbag__filter_is_valid(filter));
    filter[65535] = 'a';
    assert_false(postbag__filter_is_valid(filter));
}

PLAIN_CASE(test_filters_match_the_topics_that_they_select)
{
    static const char *const all[][2] = {{"a/b", "a/b"}, {"#", "a"},
        {"#", "a/b/c"}, {"#", "/"}, {"+", "a"}, {"a/+", "a/b"}, {"a/+", "a/"},
        {"+/+", "/a"}, {"/+", "/a"}, {"a/#", "a"}, {"a/#", "a/"},
        {"a/#", "a/b/c"}, {"a/+/c", "a//c"}, {"+/#", "a"}, {"+/#", "a/b"},
        {"$SYS/#", "$SYS/load"}, {"$SYS/+", "$SYS/load"},
        {"$share/g/a/+", "a/b"}, {"$share/g/#", "a"}, {"a/+/#", "a/b"}};

    for (size_t i = 0; i < COUNT(all); i++)
        if (!postbag__filter_matches(all[i][0], all[i][1]))
            fail_msg("%s does not select %s", all[i][0], all[i][1]);
}

PLAIN_CASE(test_filter_does_not_match_a_topic_outside_its_pattern)
{
    static const char *const all[][2] = {{"a/b", "a"}, {"a", "a/b"},
        {"a/b", "a/bc"}, {"a/bc", "a/b"}, {"+", "a/b"}, {"+", "/a"},
        {"a/+", "a"}, {"a/+", "a/b/c"}, {"a/#", "ab"}, {"a/#", "b"}, {"A", "a"},
        {"#", "$SYS/load"}, {"+/load", "$SYS/load"},
        {"$share/g/#", "$SYS/load"}, {"$share/g/a", "$share/g/a"},
        {"a/+/c", "a/b/d"}, {"#", ""}, {"a/#", "a/+"}, {"#", "#"}, {"+", "+"},
        {"a/", "a"}, {"a", "a/"}};

    for (size_t i = 0; i < COUNT(all); i++)
        if (postbag__filter_matches(all[i][0], all[i][1]))
            fail_msg("%s selects %s", all[i][0], all[i][1]);
}

PLAIN_CASE(test_filter_list_matches_a_topic_if_any_of_its_filters_matches)
{
    assert_true(postbag__filters_match("a/+,b/#", "b/c/d"));
    assert_true(postbag__filters_match(" a/+ , b ", "a/x"));
    assert_true(postbag__filters_match("bad#,a", "a"));
    assert_false(postbag__filters_match("a/+,b/#", "c"));
    assert_false(postbag__filters_match("bad#", "bad"));
    assert_false(postbag__filters_match("", "a"));
    assert_false(postbag__filters_match(",", "a"));
    assert_false(postbag__filters_match(NULL, "a"));
}

PLAIN_CASE(test_filter_list_is_valid_only_if_each_filter_is_valid)
{
    assert_true(postbag__filters_are_valid(NULL));
    assert_true(postbag__filters_are_valid(""));
    assert_true(postbag__filters_are_valid("a, b/+,#"));
    assert_false(postbag__filters_are_valid("a,"));
    assert_false(postbag__filters_are_valid("a,b#"));
}

/* A filter in a list may have at most 1023 bytes. Real lists never exceed this
 * limit, because they come from options whose whole value is shorter. */
PLAIN_CASE(test_filter_list_is_invalid_if_one_filter_is_too_long)
{
    static char list[2048];

    memset(list, 'a', sizeof(list) - 1);
    assert_false(postbag__filters_match(list, list));
    assert_false(postbag__filters_are_valid(list));
    memcpy(list + sizeof(list) - 4, ",b ", 3);
    assert_true(postbag__filters_match(list, "b"));
    list[1023] = '\0';
    assert_true(postbag__filters_match(list, list));
    assert_true(postbag__filters_are_valid(list));
}

PLAIN_CASE(test_invalid_topic_or_filter_never_matches)
{
    assert_false(postbag__filter_matches("#", ""));
    assert_false(postbag__filter_matches("#", "a/+"));
    assert_false(postbag__filter_matches("$share/g", "a"));
}

int main(void)
{
    return run_cases();
}
