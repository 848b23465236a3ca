/* SPDX-License-Identifier: MIT */
/* Sections with a name, such as [consumer valve].  A file may have many of each
 * kind, and each kind has its own table of keys. */
#ifndef POSTBAG_INI_SECTIONS_H
#define POSTBAG_INI_SECTIONS_H

#include "ini/ini_line.h"
#include "ini/options.h"
#include "postbag/inbox.h"

enum {
    SECTIONS_MOST = 64,
    SECTION_KEYS_MOST = 32,
    SECTION_NAME_MAX = 64,
    SECTION_TEXT_BYTES = 128 * 1024 /* for the values of all sections */
};

enum { EXEC_TIMEOUT_MS = 30000, EXEC_MAX_OUTPUT = 65536 };

/* The values of a [consumer] section.  If the file does not set a key, its
 * field is NULL or 0.  The same holds for struct forward_keys, except for
 * `retain`. */
struct consumer_keys {
    const char *filter;
    const char *exec; /* the program to run for a command, with its arguments */
    uint32_t exec_timeout_ms, exec_max_output;
    const char *reply_content_type;
    uint32_t reply_priority, reply_ttl_ms;
    struct postbag_consumer_options options;
    struct postbag_version_rules versions;
};

enum { FORWARD_TOPIC_MAX = 4095 };

struct forward_keys {
    const char *topics; /* the values of all `topic` lines, one per line */
    const char *filter;
    const char *prefix;
    const char *exclude;
    const char *state_topic, *remote_state_topic;
    uint32_t retain; /* defaults to 1, unlike the other keys */
    uint32_t coalesce;
    uint32_t drop_qos0;
    uint32_t mark_incoming;
    uint32_t priority;
    uint32_t ttl_ms;
    uint32_t topic_as_key;
    struct postbag_paho_config mqtt; /* how to connect to the local broker */
};

/* Indexes of section_kinds. */
enum section_type { SECTION_CONSUMER, SECTION_FORWARD, SECTION_TYPES };

struct section_kind {
    const char *name;
    /* The section's keys.  Their offsets are relative to `section.keys`. */
    const struct option_row *rows;
    int row_count;
    /* The number of leading `rows` that are required keys. */
    int required_count;
};

extern const struct section_kind section_kinds[SECTION_TYPES];

struct section {
    enum section_type type;
    char name[SECTION_NAME_MAX + 1];
    int line;
    /* The line that sets each key, or 0 if the file does not set it. */
    int lines[SECTION_KEYS_MOST];
    union {
        struct consumer_keys consumer;
        struct forward_keys forward;
    } keys;
};

/* Parses the text between a header's brackets as "KIND NAME".  Returns the enum
 * section_type of KIND, or -1 if KIND is neither "consumer" nor "forward".  Sets
 * *name_out to NAME, which may be empty. */
int section_header_read(struct span header, struct span *name_out);

#endif
