/* SPDX-License-Identifier: MIT */
/* Tests the table of broker profiles, and which messages satisfy their
 * rules. */
#include "mqtt/profile.h"

#include <stdlib.h>

#include "unit.h"

/* Returns a topic of `bytes` bytes: the prefix, then `slashes` slashes, then
 * filler. The caller frees it. */
static char *topic_of(const char *prefix, size_t bytes, size_t slashes)
{
    char *topic = calloc(1, bytes + 1);
    size_t len = strlen(prefix);

    assert_non_null(topic);
    assert_true(len + slashes <= bytes);
    memcpy(topic, prefix, len);
    for (size_t i = len; i < bytes; i++)
        topic[i] = i - len < slashes ? '/' : 'x';
    return topic;
}

static const struct postbag_profile *profile(const char *name)
{
    const struct postbag_profile *p = postbag_profile_find(name);

    assert_non_null(p);
    return p;
}

static void check(const struct postbag_profile *p, const char *topic,
    size_t bytes, unsigned retain, const char *rule)
{
    const struct profile_subject m = {
        .topic = topic, .packet_bytes = bytes, .retain = retain};
    struct postbag_fault why = {.text = ""};
    int err = postbag__profile_check(p, &m, &why);

    assert_int_equal(err, rule == NULL ? POSTBAG_OK : POSTBAG_EINVAL);
    if (rule == NULL)
        return;
    assert_int_equal(why.code, err);
    assert_has(why.text, rule);
    assert_has(why.text, p->name);
}

/* ---- the table ---- */

PLAIN_CASE(test_profiles_are_found_only_by_their_exact_names)
{
    static const char *const names[] = {
        "any", "aws", "iothub", "eventgrid", "thingsboard"};
    char listed[100] = "";

    for (size_t i = 0; i < COUNT(names); i++) {
        assert_string_equal(profile(names[i])->name, names[i]);
        (void)strcat(listed, i == 0 ? "" : ", ");
        (void)strcat(listed, names[i]);
    }
    assert_string_equal(listed, POSTBAG_PROFILES);
    assert_null(postbag_profile_find("AWS"));
    assert_null(postbag_profile_find("aw"));
    assert_null(postbag_profile_find(""));
    assert_null(postbag_profile_find(NULL));
}

/* These limits are from the services' documentation. Change them only when a
 * service does. */
PLAIN_CASE(test_profile_limits_match_the_documentation_of_the_services)
{
    const struct postbag_profile *aws = profile("aws");
    const struct postbag_profile *iothub = profile("iothub");
    const struct postbag_profile *grid = profile("eventgrid");
    const struct postbag_profile *board = profile("thingsboard");

    assert_int_equal(aws->max_topic, 256);
    assert_int_equal(aws->max_slashes, 7);
    assert_int_equal(aws->max_packet, 131072);
    assert_int_equal(aws->max_inflight, 100);
    assert_int_equal(aws->min_keepalive_s, 30);
    assert_int_equal(aws->max_keepalive_s, 1200);
    assert_int_equal(aws->max_client_id, 128);
    assert_int_equal(iothub->max_packet, 262144);
    assert_int_equal(iothub->max_keepalive_s, 1177);
    assert_true(iothub->no_mqtt5 && iothub->one_connection);
    assert_int_equal(grid->max_topic, 256);
    assert_int_equal(grid->max_slashes, 14);
    assert_int_equal(grid->max_packet, 524288);
    assert_int_equal(grid->max_retained, 65536);
    assert_int_equal(grid->max_inflight, 1000);
    assert_int_equal(grid->max_inflight_bytes, 65536);
    assert_int_equal(grid->max_keepalive_s, 1160);
    assert_int_equal(board->max_packet, 65536);
    assert_int_equal(board->max_inflight, 100);
}

/* ---- a message ---- */

PLAIN_CASE(test_profile_named_any_accepts_the_largest_mqtt_topic_and_packet)
{
    char *topic = topic_of("", 65535, 200);

    check(profile("any"), topic, 268435455, 1, NULL);
    free(topic);
}

PLAIN_CASE(test_profile_limits_the_bytes_and_slashes_of_a_topic)
{
    static const struct {
        const char *profile, *prefix;
        size_t bytes, slashes;
        const char *rule;
    } all[] = {
        {"aws", "", 256, 7, NULL},
        {"aws", "", 257, 7, "topic has more than 256 bytes"},
        {"aws", "", 256, 8, "topic has more than 7 slashes"},
        {"eventgrid", "", 256, 14, NULL},
        {"eventgrid", "", 257, 0, "topic has more than 256 bytes"},
        {"eventgrid", "", 20, 15, "topic has more than 14 slashes"},
        /* In an AWS Basic Ingest topic, $aws/rules/NAME/..., only the part after
         * the rule's name counts towards the limits. */
        {"aws", "$aws/rules/r/", 256 + 13, 7, NULL},
        {"aws", "$aws/rules/r/", 256 + 14, 7, "more than 256 bytes"},
        {"aws", "$aws/rules/r/", 100, 8, "more than 7 slashes"},
        {"aws", "$aws/ruler/r/", 100, 5, "more than 7 slashes"},
        {"aws", "$aws/rules/", 256 + 11, 0, NULL},
        {"aws", "$aws/rules/", 256 + 12, 0, "more than 256 bytes"},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        char *topic = topic_of(all[i].prefix, all[i].bytes, all[i].slashes);

        check(profile(all[i].profile), topic, 400, 0, all[i].rule);
        free(topic);
    }
}

PLAIN_CASE(test_topic_must_begin_with_a_prefix_that_the_profile_allows)
{
    static const struct {
        const char *profile, *topic;
        int is_fine;
    } all[] = {
        {"iothub", "devices/7/messages/events/", 1},
        {"iothub", "$iothub/twin/GET/?$rid=1", 1},
        {"iothub", "devices", 0},
        {"iothub", "telemetry", 0},
        {"iothub", "x/devices/7", 0},
        {"thingsboard", "v1/devices/me/telemetry", 1},
        {"thingsboard", "v2/t", 1},
        {"thingsboard", "v3/t", 0},
        {"thingsboard", "v1", 0},
        {"thingsboard", "v1/,v2/", 1},
        {"thingsboard", ",", 0},
    };

    for (size_t i = 0; i < COUNT(all); i++)
        check(profile(all[i].profile), all[i].topic, 400, 0,
            all[i].is_fine ? NULL : "topic must begin with one of");
}

PLAIN_CASE(test_profile_limits_packet_size_and_retained_size)
{
    check(profile("aws"), "t", 131072, 1, NULL);
    check(profile("aws"), "t", 131073, 0, "max_packet is 131072");
    check(profile("eventgrid"), "t", 524288, 0, NULL);
    check(profile("eventgrid"), "t", 524289, 0, "max_packet is 524288");
    check(profile("eventgrid"), "t", 65536, 1, NULL);
    check(profile("eventgrid"), "t", 65537, 1, "max_retained is 65536");
}

int main(void)
{
    return run_cases();
}
