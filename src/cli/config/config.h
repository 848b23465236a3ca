/* SPDX-License-Identifier: MIT */
/* The configuration of the relay.  config_read.h fills it. */
#ifndef POSTBAG_CLI_CONFIG_H
#define POSTBAG_CLI_CONFIG_H

#include "common/args.h"
#include "config/sections.h"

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
    const char *path;        /* borrowed; for messages */
    int lines[OPTION_COUNT]; /* where each option stands; 0: nowhere */
    unsigned char uses_variable[OPTION_COUNT];
    size_t used;
    int section_count;
    struct section sections[SECTIONS_MOST]; /* in the file's order */
    char texts[CONFIG_TEXT_BYTES];          /* what the options point to */
};

/* Where the value of an option, or of a section's key, is kept. */
void *config_field(struct config *c, const struct option_row *o);
void *config_section_field(const struct section *s, const struct option_row *o);
/* Add bytes to `texts`.  0: there is no room. */
int config_append(struct config *c, const char *text, size_t len);

/* A copy with this name for the * of db and each %n of the others, but for
 * passwords (databases.h); "": as it is.  An exit code. */
int config_for(const struct config *c, const char *name, struct config *out);

/* Switch the will off, whatever describes it. */
void config_drop_will(struct postbag_paho_config *mqtt);

/* How many sections of this kind it has. */
int config_count(const struct config *c, enum section_type type);

/* Does the value of this option contain a ${NAME}? */
int config_uses_variable(const struct config *c, const char *key);

/* Would commands come on the connection that sends? */
int config_has_single_connection(const struct config *c);

/* The option, or its default. */
uint32_t config_session_expiry_s(const struct postbag_config *engine);

/* Equal digests mean equal values.  The engine's leaves out [forward]. */
uint64_t config_digest(const struct config *c);
uint64_t config_engine_digest(const struct config *c);
uint64_t config_section_digest(const struct section *s);

/* Forget the passwords. */
void config_wipe(struct config *c);

#endif
