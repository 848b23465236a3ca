/* SPDX-License-Identifier: MIT */
/* The configuration file of the relay. */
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
    size_t used;
    int section_count;
    struct section sections[SECTIONS_MOST]; /* in the file's order */
    char texts[CONFIG_TEXT_BYTES];          /* what the options point to */
};

/* [postbag] and [mqtt] with the keys of options.h, and the sections of sections.h.  Unknown keys, bad values
 * and a file that shows a password to others are errors: a line on stderr
 * that names file, line and key, and an exit code.  Warnings go there, too. */
int config_read(struct config *out, const char *path);

/* Of relay: from --config, or from DB and --uri.  An exit code. */
int config_of_args(struct config *out, const struct args *args);

/* As cli_fail, but if the library refused an option of the file, the message
 * names the file and the line in the place of `what`. */
int config_fail(
    const struct config *c, const char *what, const struct postbag_fault *why);

/* A copy with this name for the * of db and each %n of the others, but for
 * passwords (databases.h); "": as it is.  An exit code. */
int config_for(const struct config *c, const char *name, struct config *out);

/* Switch the will off, whatever describes it. */
void config_drop_will(struct postbag_paho_config *mqtt);

/* How many sections of this kind it has. */
int config_count(const struct config *c, enum section_type type);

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
