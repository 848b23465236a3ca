/* SPDX-License-Identifier: MIT */
/* The contents of a configuration file.  reader.h fills it. */
#ifndef POSTBAG_INI_CONFIG_H
#define POSTBAG_INI_CONFIG_H

#include "ini/sections.h"

/* Room for every text at its longest. */
#define CONFIG_ROOM_U32(max) 0
#define CONFIG_ROOM_STR(max) ((max) + 1)
#define CONFIG_ROOM(kind, name, def, min, max, unit, help) \
    +CONFIG_ROOM_##kind(max)
enum {
    CONFIG_TEXT_BYTES = 4096 /* db */ + 256 /* inbound_client_id */ +
                        SECTION_TEXT_BYTES POSTBAG_OPTION_MAP(CONFIG_ROOM)
                            POSTBAG_PAHO_OPTION_MAP(CONFIG_ROOM)
};

/* Too large for a stack. */
struct config {
    struct postbag_config engine;
    struct postbag_paho_config mqtt;
    const char *inbound_client_id;
    const char *path; /* borrowed; for messages */
    void (*log)(void *ctx, const struct postbag_log_line *line);
    void *log_ctx;
    int lines[OPTION_COUNT]; /* each option's line number; 0: not given */
    unsigned char uses_variable[OPTION_COUNT];
    size_t used;
    int section_count;
    struct section sections[SECTIONS_MOST]; /* in the file's order */
    char texts[CONFIG_TEXT_BYTES];          /* what the options point to */
};

/* Where the value of an option, or of a section's key, is kept. */
void *config_field(const struct config *c, const struct option_row *o);
void *config_section_field(const struct section *s, const struct option_row *o);
/* Add bytes to `texts`.  Returns 0 if there is no room. */
int config_append(struct config *c, const char *text, size_t len);

/* Clear all options of the will. */
void config_drop_will(struct postbag_paho_config *mqtt);

/* The options of the connection for commands.  They may point into `id`. */
enum { INBOUND_ID_BYTES = 512 }; /* the library refuses an id this long */
struct postbag_paho_config config_inbound_mqtt(
    const struct config *c, char id[INBOUND_ID_BYTES]);

/* The number of sections of this kind. */
int config_count(const struct config *c, enum section_type type);

/* Does the value of this option contain a ${NAME}? */
int config_uses_variable(const struct config *c, const char *key);

/* Would commands come on the connection that sends? */
int config_has_single_connection(const struct config *c);

/* Overwrite all texts, since they may include passwords. */
void config_wipe(struct config *c);

/* Log an error, or with POSTBAG_OK a warning.  Returns err. */
__attribute__((format(printf, 3, 4))) int config_report(
    const struct config *c, int err, const char *format, ...);

/* The line of the option that the library refused; 0: none in the file. */
int config_line_of(const struct config *c, const struct postbag_fault *why);

/* Log a fault, prefixed with the file and line of its option, or else with
 * `what`.  Returns its code. */
int config_report_fault(
    const struct config *c, const char *what, const struct postbag_fault *why);

#endif
