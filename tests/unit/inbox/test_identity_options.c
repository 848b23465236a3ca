/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "inbox/identity/identity_options.h"

PLAIN_CASE(test_id_locations_are_parsed_in_the_order_of_the_option)
{
    struct id_locations p;

    assert_int_equal(
        postbag__id_locations_parse(
            &p, "topic:12,json:$.a.b,correlation,id,cloudevents", NULL),
        POSTBAG_OK);
    assert_int_equal(p.count, 5);
    assert_int_equal(p.list[0].kind, ID_IN_TOPIC);
    assert_int_equal(p.list[0].segment, 12);
    assert_int_equal(p.list[1].kind, ID_IN_JSON);
    assert_int_equal(p.list[1].path_len, 5);
    assert_memory_equal(p.list[1].path, "$.a.b", 5);
    assert_int_equal(p.list[2].kind, ID_IN_CORRELATION);
    assert_int_equal(p.list[3].kind, ID_IN_PROPERTY);
    assert_int_equal(p.list[4].kind, ID_IN_CLOUDEVENT);
}

/*
 * The invalid locations below include trace properties such as traceparent. Many
 * commands can share one trace value, so it cannot serve as a command's id.
 */
PLAIN_CASE(test_invalid_id_location_is_refused_and_named_in_the_error)
{
    static const char *const all[] = {"", "id,", ",id", "ID", "ids",
        "traceparent", "tracestate", "correlationid", "hash", "json",
        "json:", "json:id", "json:/id", "json:$", "json:$id", "json:$.",
        "json:$..a", "json:$[", "json:$[]", "json:$[x]", "json:$[1",
        "json:$.a[1", "json:$.a[#-1]", "json:$.a b[", "json:$.\"a",
        "json:$.\"\"", "json:$.\"a\\\"\"", "json:$.a\"", "json:$[0]x", "topic",
        "topic:", "topic:0", "topic:-1", "topic:1x", "topic:1000",
        "id, correlation", "id,id,id,id,id,id,id,id,id"};
    struct postbag_fault why;
    struct id_locations p;

    for (size_t i = 0; i < COUNT(all); i++)
        if (postbag__id_locations_parse(&p, all[i], &why) != POSTBAG_EINVAL)
            fail_msg("the invalid id location %s was not refused", all[i]);
    assert_int_equal(postbag__id_locations_parse(&p, "id,traceparent", &why),
        POSTBAG_EINVAL);
    assert_non_null(strstr(why.text, "'traceparent'"));
}

PLAIN_CASE(test_option_no_identity_accepts_only_its_three_values)
{
    enum no_id_policy n;

    assert_int_equal(postbag__no_id_parse(&n, "dead", NULL), POSTBAG_OK);
    assert_int_equal(n, NO_ID_DEAD);
    assert_int_equal(postbag__no_id_parse(&n, "hash", NULL), POSTBAG_OK);
    assert_int_equal(n, NO_ID_HASH);
    assert_int_equal(postbag__no_id_parse(&n, "unprotected", NULL), POSTBAG_OK);
    assert_int_equal(n, NO_ID_UNPROTECTED);
    assert_int_equal(postbag__no_id_parse(&n, "", NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag__no_id_parse(&n, "deadly", NULL), POSTBAG_EINVAL);
}

PLAIN_CASE(test_topic_level_lookup_returns_the_nth_level_or_empty_text)
{
    static const struct {
        const char *topic;
        uint32_t n;
        const char *part;
    } all[] = {{"a", 1, "a"}, {"a", 2, ""}, {"a/bc/d", 1, "a"},
        {"a/bc/d", 2, "bc"}, {"a/bc/d", 3, "d"}, {"a/bc/d", 4, ""},
        {"a/bc/d", 999, ""}, {"/a", 1, ""}, {"/a", 2, "a"}, {"a//b", 2, ""},
        {"a//b", 3, "b"}, {"a/", 2, ""}};

    for (size_t i = 0; i < COUNT(all); i++) {
        size_t len;
        const char *part = postbag__topic_segment(all[i].topic, all[i].n, &len);

        if (len != strlen(all[i].part) || memcmp(part, all[i].part, len) != 0)
            fail_msg("level %u of the topic %s is wrong", (unsigned)all[i].n,
                all[i].topic);
    }
}

int main(void)
{
    return run_cases();
}
