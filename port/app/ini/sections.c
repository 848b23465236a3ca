/* SPDX-License-Identifier: MIT */
/* The keys of the [consumer] and [forward] sections.  To add a key, add a row here
 * and a field to the section's struct in sections.h. */
#include "ini/sections.h"

#include <string.h>

#include "text.h"

#define COUNT(rows) ((int)(sizeof(rows) / sizeof((rows)[0])))
#define IS_TEXT(field) _Generic((field), const char * : 1, uint32_t : 0)
#define ROW(...) \
    { \
        __VA_ARGS__ \
    }
/* The last arguments are min, max, default, unit and help. */
#define KEY(kind, name, field, ...) \
    ROW(#kind, name, IS_TEXT(((struct kind##_keys *)0)->field), \
        offsetof(struct kind##_keys, field), __VA_ARGS__)

static const struct option_row consumer_rows[] = {
    KEY(consumer, "filter", filter, 1, 65535, "", "",
        "required: topic filter of the consumer's commands"),
    KEY(consumer, "yield_to_narrower", options.yield_to_narrower, 0, 1, "0", "",
        "1: get no command that a strictly narrower filter of another "
        "consumer matches"),
    KEY(consumer, "exec", exec, 1, 4095, "", "",
        "program and arguments to run for each command; unset: applications "
        "pull the commands"),
    KEY(consumer, "exec_timeout_ms", exec_timeout_ms, 10, 86400000, "30000",
        "ms", "kill the program after this long, and retry the command"),
    KEY(consumer, "exec_max_output", exec_max_output, 1, 16777216, "65536",
        "bytes", "limit of the output in a reply; the rest is discarded"),
    KEY(consumer, "max_attempts", options.max_attempts, 1, 1000000, "",
        "attempts",
        "overrides option max_attempts for the program; 1: at most once"),
    KEY(consumer, "reply_content_type", reply_content_type, 1, 255, "", "",
        "MIME type of the program's replies"),
    KEY(consumer, "reply_priority", reply_priority, 0, 3, "0", "",
        "priority of replies, also to pulled commands; above 0 they overtake "
        "a bulk backlog"),
    KEY(consumer, "reply_ttl_ms", reply_ttl_ms, 0, 2147483647, "0", "ms",
        "lifetime of the program's replies; 0: the service's, or unlimited"),
    KEY(consumer, "reply_topic", options.reply_topic, 1, 1000, "", "",
        "template for the response topic, such as res/{topic:3}"),
    KEY(consumer, "identity", options.identity, 1, 255, "", "",
        "overrides option identity"),
    KEY(consumer, "no_identity", options.no_identity, 1, 16, "", "",
        "overrides option no_identity"),
    KEY(consumer, "version_gap", versions.gap, 1, 16, "", "",
        "overrides option version_gap"),
    KEY(consumer, "version_repeat", versions.repeat, 1, 16, "", "",
        "overrides option version_repeat"),
    KEY(consumer, "version_back", versions.back, 1, 16, "", "",
        "overrides option version_back"),
};
_Static_assert(COUNT(consumer_rows) <= SECTION_KEYS_MOST, "too many keys");

#define AS_MQTT(name, min, max, standard, unit) \
    KEY(forward, #name, mqtt.name, min, max, standard, unit, "as in [mqtt]")

static const struct option_row forward_rows[] = {
    KEY(forward, "uri", mqtt.uri, 1, 4095, "", "",
        "required: the local broker, such as tcp://127.0.0.1:1883"),
    KEY(forward, "topic", topics, 1, 16384, "", "",
        "a rule as in mosquitto.conf: pattern, direction (out, in or both), "
        "QoS, local and remote prefix; may be repeated"),
    KEY(forward, "filter", filter, 1, FORWARD_TOPIC_MAX, "", "",
        "in place of topic: the filter of one rule for the way out"),
    KEY(forward, "prefix", prefix, 1, FORWARD_TOPIC_MAX, "", "",
        "text to put before each topic of filter, such as gw/7/"),
    KEY(forward, "exclude", exclude, 1, 65535, "", "",
        "comma-separated topic filters of messages not to forward"),
    KEY(forward, "retain", retain, 0, 1, "1", "",
        "0: clear RETAIN on the way out"),
    KEY(forward, "coalesce", coalesce, 0, 1, "0", "",
        "1: on the way out, keep only the newest unsent message of each topic"),
    KEY(forward, "state_topic", state_topic, 1, FORWARD_TOPIC_MAX, "", "",
        "local topic for a retained 1 while the remote broker is connected, "
        "else 0"),
    KEY(forward, "remote_state_topic", remote_state_topic, 1, FORWARD_TOPIC_MAX,
        "", "",
        "the same at the remote broker; it uses that connection's last will"),
    KEY(forward, "drop_qos0", drop_qos0, 0, 1, "0", "",
        "1: rules with QoS 0 store only retained values, and drop other "
        "messages during an outage"),
    KEY(forward, "mark_incoming", mark_incoming, 0, 1, "0", "",
        "1: add a property to incoming messages that a rule would send back, "
        "to recognize echoes and outdated values"),
    KEY(forward, "priority", priority, 0, 3, "0", "",
        "priority on the way out; 0 is bulk"),
    KEY(forward, "ttl_ms", ttl_ms, 0, 4000000000, "0", "ms",
        "time to live on the way out, unless a message's own expiry is "
        "shorter; 0: unlimited"),
    KEY(forward, "topic_as_key", topic_as_key, 0, 1, "0", "",
        "1: keep each topic's order also through retries"),
    KEY(forward, "client_id", mqtt.client_id, 1, 255, "", "",
        "client ID at the local broker; unset: made from the database's path "
        "and the section's name"),
    AS_MQTT(username, 1, 1023, "", ""),
    AS_MQTT(password, 1, 65535, "", ""),
    AS_MQTT(password_file, 1, 4095, "", ""),
    AS_MQTT(mqtt_version, 4, 5, "5", ""),
    AS_MQTT(keepalive_s, 5, 65535, "60", "s"),
    AS_MQTT(server_name, 1, 255, "", ""),
    AS_MQTT(ca_file, 1, 4095, "", ""),
    AS_MQTT(ca_path, 1, 4095, "", ""),
    AS_MQTT(cert_file, 1, 4095, "", ""),
    AS_MQTT(key_file, 1, 4095, "", ""),
    AS_MQTT(key_password, 1, 1023, "", ""),
    AS_MQTT(psk_identity, 1, 128, "", ""),
    AS_MQTT(psk_file, 1, 4095, "", ""),
};
_Static_assert(COUNT(forward_rows) <= SECTION_KEYS_MOST, "too many keys");

const struct section_kind section_kinds[SECTION_TYPES] = {
    [SECTION_CONSUMER] = {"consumer", consumer_rows, COUNT(consumer_rows), 1},
    [SECTION_FORWARD] = {"forward", forward_rows, COUNT(forward_rows), 1},
};

int section_header_read(struct span header, struct span *name_out)
{
    size_t len = 0;

    while (len < header.len &&
           text_blanks(header.text + len, header.len - len) == 0)
        len++;
    size_t start = len + text_blanks(header.text + len, header.len - len);
    struct span name = {header.text + start, header.len - start};

    if (name.len >= 2 && strchr("\"'", name.text[0]) != NULL &&
        name.text[name.len - 1] == name.text[0])
        name = (struct span){name.text + 1, name.len - 2};
    *name_out = name;
    for (int type = 0; type < SECTION_TYPES; type++)
        if (span_is((struct span){header.text, len}, section_kinds[type].name))
            return type;
    return -1;
}
