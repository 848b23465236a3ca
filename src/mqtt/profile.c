/* SPDX-License-Identifier: MIT */
/*
 * The table of profiles.  Sources, as read in November 2026:
 *
 * aws         docs.aws.amazon.com: general/latest/gr/iot-core.html (message
 *             broker limits; Basic Ingest: iot/latest/developerguide)
 * iothub      learn.microsoft.com: azure/iot/iot-mqtt-connect-to-iot-hub
 * eventgrid   learn.microsoft.com: azure/event-grid/quotas-limits,
 *             mqtt-support, mqtt-retain, whats-new
 * thingsboard thingsboard.io: docs/reference/mqtt-api; thingsboard.yml of its
 *             MQTT transport
 *
 * The table is constant, so any thread may use it.
 */
#include "mqtt/profile.h"

#include <string.h>

#include "base/error.h"
#include "base/topicfilter.h"

static const struct postbag_profile profiles[] = {
    {.name = "any"},
    {
        .name = "aws",
        .max_topic = 256,
        .max_slashes = 7,
        /* For AWS Basic Ingest, this prefix and the rule name after it do not
         * count towards the topic limits. */
        .uncounted = "$aws/rules/",
        /* AWS applies max_packet to the payload only.  We apply it to the whole
         * packet, which is slightly stricter. */
        .max_packet = 128 * 1024,
        .max_inflight = 100, /* AWS's limit on unacknowledged messages */
        .min_keepalive_s = 30,
        .max_keepalive_s = 1200,
        .max_client_id = 128,
    },
    {
        .name = "iothub",
        /* The hub has topics only for telemetry, twins and direct methods. */
        .topic_prefixes = "devices/,$iothub/",
        .max_packet = 256 * 1024,
        /* A broker disconnects a client that is silent for 1.5 times the
         * keep-alive interval.  So this limit is Azure's idle timeout divided
         * by 1.5. */
        .max_keepalive_s = 1177,
        /* IoT Hub's support for MQTT 5 was only a preview, so use MQTT 3.1.1. */
        .no_mqtt5 = 1,
        .one_connection = 1, /* a second connection ends the first */
    },
    {
        .name = "eventgrid",
        .max_topic = 256,
        /* 14 slashes make 15 topic levels, which is Event Grid's limit since May
         * 2025.  Until then, it was 8 levels. */
        .max_slashes = 14,
        .max_packet = 512 * 1024,
        .max_retained = 64 * 1024,
        .max_inflight = 1000,
        .max_inflight_bytes = 64 * 1024,
        .max_keepalive_s = 1160,
    },
    {
        .name = "thingsboard",
        /* These prefixes cover ThingsBoard's documented API.  To use custom topics
         * that were set up in ThingsBoard, choose Postbag's profile "any"
         * instead. */
        .topic_prefixes = "v1/,v2/",
        /* The default of the server's NETTY_MAX_PAYLOAD_SIZE. */
        .max_packet = 64 * 1024,
        /* The server queues at most this many messages while a device is still
         * logging in, so do not send more at once. */
        .max_inflight = 100,
        /* The server limits the number of connections per device, with its
         * option max_concurrent_sessions_per_device. */
        .one_connection = 1,
    },
};

/* Rules for special topics.  The first matching rule applies.
 *
 * A rule whose profile is NULL applies in every profile.  Such rules are needed
 * because a message can also reach a cloud service indirectly, through a local
 * broker that forwards it. */
static const struct topic_rule rules[] = {
    /* AWS Basic Ingest accepts any payload format, unlike the other $aws topics. */
    {"aws", "$aws/rules/#", .no_retain = 1},
    {NULL, "$aws/rules/#", .is_fixed_format = 0},
    /* AWS topics for shadows, jobs, commands, provisioning, streams and Device
     * Defender. */
    {"aws", "$aws/#", .is_fixed_format = 1, .no_retain = 1},
    {NULL, "$aws/#", .is_fixed_format = 1},
    /* Azure topics for device twins and method responses, and for device
     * provisioning. */
    {NULL, "$iothub/#", .is_fixed_format = 1},
    {NULL, "$dps/#", .is_fixed_format = 1},
    {"iothub", "devices/+/messages/events/#", .id_parameter = "$.mid",
        .query_level = 4},
    {"iothub", "devices/+/modules/+/messages/events/#", .id_parameter = "$.mid",
        .query_level = 6},
    {"thingsboard", "#", .is_fixed_format = 1},
    /* Sparkplug */
    {NULL, "spAv1.0/#", .is_fixed_format = 1},
    {NULL, "spBv1.0/#", .is_fixed_format = 1},
    /* mosquitto's control API */
    {NULL, "$CONTROL/#", .is_fixed_format = 1},
};

const struct topic_rule *postbag__profile_rule(
    const struct postbag_profile *p, const char *topic)
{
    static const struct topic_rule ordinary;

    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        const struct topic_rule *r = &rules[i];

        /* A shortcut, since this runs for every message: most topics differ from
         * the filter in their first byte. */
        if (r->filter[0] != topic[0] && r->filter[0] != '#')
            continue;
        if ((r->profile == NULL || strcmp(r->profile, p->name) == 0) &&
            postbag__filter_matches(r->filter, topic))
            return r;
    }
    return &ordinary;
}

int postbag__profile_takes_batches(const struct postbag_profile *p)
{
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        const struct topic_rule *r = &rules[i];

        if (r->profile != NULL && strcmp(r->profile, p->name) == 0 &&
            (r->id_parameter != NULL ||
                (r->is_fixed_format && r->filter[0] == '#')))
            return 0;
    }
    return 1;
}

const struct postbag_profile *postbag_profile_find(const char *name)
{
    if (name == NULL)
        return NULL;
    for (size_t i = 0; i < sizeof(profiles) / sizeof(profiles[0]); i++)
        if (strcmp(profiles[i].name, name) == 0)
            return &profiles[i];
    return NULL;
}

/* The part of a topic that counts towards max_topic and max_slashes. */
static const char *counted(const struct postbag_profile *p, const char *topic)
{
    size_t len = p->uncounted == NULL ? 0 : strlen(p->uncounted);
    const char *slash;

    if (len == 0 || strncmp(topic, p->uncounted, len) != 0)
        return topic;
    slash = strchr(topic + len, '/');
    return slash == NULL ? topic + len : slash + 1;
}

static size_t count_slashes(const char *text)
{
    size_t n = 0;

    for (; *text != '\0'; text++)
        n += *text == '/';
    return n;
}

static int has_prefix(const struct postbag_profile *p, const char *topic)
{
    const char *at = p->topic_prefixes;

    if (at == NULL)
        return 1;
    for (size_t len; (len = strcspn(at, ",")) > 0; at += len + (at[len] == ','))
        if (strncmp(topic, at, len) == 0)
            return 1;
    return 0;
}

static int check_topic(const struct postbag_profile *p, const char *topic,
    struct postbag_fault *why)
{
    const char *part = counted(p, topic);

    if (p->max_topic != 0 && strlen(part) > p->max_topic)
        return postbag__fail(why, POSTBAG_EINVAL,
            "profile %s: topic has more than %lu bytes", p->name,
            (unsigned long)p->max_topic);
    if (p->max_slashes != 0 && count_slashes(part) > p->max_slashes)
        return postbag__fail(why, POSTBAG_EINVAL,
            "profile %s: topic has more than %lu slashes", p->name,
            (unsigned long)p->max_slashes);
    if (!has_prefix(p, topic))
        return postbag__fail(why, POSTBAG_EINVAL,
            "profile %s: topic must begin with one of %s", p->name,
            p->topic_prefixes);
    return POSTBAG_OK;
}

int postbag__profile_check(const struct postbag_profile *p,
    const struct profile_subject *m, struct postbag_fault *why)
{
    if (p->max_packet != 0 && m->packet_bytes > p->max_packet)
        return postbag__fail(why, POSTBAG_EINVAL,
            "profile %s: message of %zu bytes, max_packet is %lu", p->name,
            m->packet_bytes, (unsigned long)p->max_packet);
    if (p->max_retained != 0 && m->retain && m->packet_bytes > p->max_retained)
        return postbag__fail(why, POSTBAG_EINVAL,
            "profile %s: message of %zu bytes, max_retained is %lu", p->name,
            m->packet_bytes, (unsigned long)p->max_retained);
    if (m->retain && postbag__profile_rule(p, m->topic)->no_retain)
        return postbag__fail(why, POSTBAG_EINVAL,
            "profile %s: a message on a reserved topic must not be retained",
            p->name);
    return check_topic(p, m->topic, why);
}
