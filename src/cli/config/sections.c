/* SPDX-License-Identifier: MIT */
/* See sections.h.  A new key is a field in its struct and a row here. */
#include "config/sections.h"

#include <stdio.h>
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
    KEY(consumer, "exec", exec, 1, 4095, "", "",
        "program and arguments to run for each command; unset: applications "
        "pull the commands"),
    KEY(consumer, "exec_timeout_ms", exec_timeout_ms, 10, 86400000, "30000",
        "ms", "kill the program after this long, and retry the command"),
    KEY(consumer, "exec_max_output", exec_max_output, 1, 16777216, "65536",
        "bytes",
        "kill a program that prints more, and dead-letter the command"),
    KEY(consumer, "max_attempts", options.max_attempts, 1, 1000000, "",
        "attempts",
        "overrides option max_attempts for the program; 1: at most once"),
    KEY(consumer, "reply_content_type", reply_content_type, 1, 255, "", "",
        "MIME type of the program's replies"),
    KEY(consumer, "reply_priority", reply_priority, 0, 3, "0", "",
        "priority of the program's replies; above 0 they overtake a bulk "
        "backlog"),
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

#define LOCAL(name, min, max, standard, unit) \
    KEY(forward, #name, mqtt.name, min, max, standard, unit, "as in [mqtt]")

static const struct option_row forward_rows[] = {
    KEY(forward, "uri", mqtt.uri, 1, 4095, "", "",
        "required: the local broker, such as tcp://127.0.0.1:1883"),
    KEY(forward, "filter", filter, 1, FORWARD_TOPIC_MAX, "", "",
        "required: topic filter of the messages to forward"),
    KEY(forward, "prefix", prefix, 1, FORWARD_TOPIC_MAX, "", "",
        "text to put before each topic, such as gw/7/"),
    KEY(forward, "priority", priority, 0, 3, "0", "",
        "priority of the messages; 0 is bulk"),
    KEY(forward, "ttl_ms", ttl_ms, 0, 4000000000, "0", "ms",
        "time to live, unless a message's own expiry is shorter; 0: unlimited"),
    KEY(forward, "topic_as_key", topic_as_key, 0, 1, "0", "",
        "1: keep each topic's order also through retries"),
    KEY(forward, "client_id", mqtt.client_id, 1, 255, "", "",
        "client ID at the local broker; unset: made from the database's path "
        "and the section's name"),
    LOCAL(username, 1, 1023, "", ""),
    LOCAL(password, 1, 65535, "", ""),
    LOCAL(password_file, 1, 4095, "", ""),
    LOCAL(mqtt_version, 4, 5, "5", ""),
    LOCAL(keepalive_s, 5, 65535, "60", "s"),
    LOCAL(server_name, 1, 255, "", ""),
    LOCAL(ca_file, 1, 4095, "", ""),
    LOCAL(ca_path, 1, 4095, "", ""),
    LOCAL(cert_file, 1, 4095, "", ""),
    LOCAL(key_file, 1, 4095, "", ""),
    LOCAL(key_password, 1, 1023, "", ""),
    LOCAL(psk_identity, 1, 128, "", ""),
    LOCAL(psk_file, 1, 4095, "", ""),
};
_Static_assert(COUNT(forward_rows) <= SECTION_KEYS_MOST, "too many keys");

const struct section_kind section_kinds[SECTION_TYPES] = {
    [SECTION_CONSUMER] = {"consumer", consumer_rows, COUNT(consumer_rows), 1},
    [SECTION_FORWARD] = {"forward", forward_rows, COUNT(forward_rows), 2},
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

int section_is_filter(const char *filter)
{
    for (const char *at = filter; (at = strpbrk(at, "+#")) != NULL; at++)
        if ((at > filter && at[-1] != '/') ||
            (at[1] != '\0' && (at[0] == '#' || at[1] != '/')))
            return 0;
    return filter[0] != '\0';
}

void sections_print(void)
{
    for (int type = 0; type < SECTION_TYPES; type++) {
        (void)putchar('\n');
        options_print_rows(
            section_kinds[type].rows, section_kinds[type].row_count);
    }
}
