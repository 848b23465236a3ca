/* SPDX-License-Identifier: MIT */
/* The contents of a configuration file, as parsed by ini_read in reader.h. */
#ifndef POSTBAG_INI_CONFIG_H
#define POSTBAG_INI_CONFIG_H

#include "ini/sections.h"

/* These macros add up the maximum sizes of all text options. */
#define CONFIG_ROOM_U32(max) 0
#define CONFIG_ROOM_STR(max) ((max) + 1)
#define CONFIG_ROOM(kind, name, def, min, max, unit, help) \
    +CONFIG_ROOM_##kind(max)
enum {
    CONFIG_TEXT_BYTES = 4096 /* for the option db */ +
                        256 /* for inbound_client_id */ +
                        SECTION_TEXT_BYTES POSTBAG_OPTION_MAP(CONFIG_ROOM)
                            POSTBAG_PAHO_OPTION_MAP(CONFIG_ROOM)
};

/* A parsed configuration file.  The struct is too large for a stack. */
struct config {
    struct postbag_config engine;
    struct postbag_paho_config mqtt;
    const char *inbound_client_id;
    const char *path; /* the file's path, for error messages; not owned */
    void (*log)(void *ctx, const struct postbag_log_line *line);
    void *log_ctx;
    /* The line that sets each option, or 0 if the file does not set it. */
    int lines[OPTION_COUNT];
    unsigned char uses_variable[OPTION_COUNT];
    size_t used;
    int section_count;
    struct section sections[SECTIONS_MOST]; /* in the file's order */
    /* The values of all text options are stored here. */
    char texts[CONFIG_TEXT_BYTES];
};

/* These return the address of the field that stores the value of `o`.  Use
 * config_field for a global option, and config_section_field for a key of the
 * section `s`. */
void *config_field(const struct config *c, const struct option_row *o);
void *config_section_field(const struct section *s, const struct option_row *o);
/* Add bytes to `texts`.  Returns 0 if there is no room. */
int config_append(struct config *c, const char *text, size_t len);

/* Clear all options of the will. */
void config_drop_will(struct postbag_paho_config *mqtt);

/* The buffer size for the inbound client ID.  A longer ID is cut off.  That is
 * harmless, because the shortened ID is still refused as too long. */
enum { INBOUND_ID_BYTES = 512 };
/* Returns the MQTT options of the connection that receives commands.  The result's
 * client_id may point to the buffer `id`. */
struct postbag_paho_config config_inbound_mqtt(
    const struct config *c, char id[INBOUND_ID_BYTES]);

/* Does the file itself switch receipts on? */
int config_has_receipts(const struct config *c);

/* The number of sections of this kind. */
int config_count(const struct config *c, enum section_type type);

/* Does the value of this option contain a ${NAME}? */
int config_uses_variable(const struct config *c, const char *key);

/* Returns 1 if one MQTT connection would both send messages and receive
 * commands. */
int config_has_single_connection(const struct config *c);

/* Overwrite all texts, since they may include passwords. */
void config_wipe(struct config *c);

/* Logs an error, or a warning if `err` is POSTBAG_OK.  Returns `err`. */
__attribute__((format(printf, 3, 4))) int config_report(
    const struct config *c, int err, const char *format, ...);

/* Returns the line number in the file of the option that the fault `why` names.
 * Returns 0 if the file does not set that option. */
int config_line_of(const struct config *c, const struct postbag_fault *why);

/* Logs the fault `why` and returns its code.  If the fault is about an option in
 * the file, the text begins with the path and line number; otherwise with
 * `what`. */
int config_report_fault(
    const struct config *c, const char *what, const struct postbag_fault *why);

#endif
