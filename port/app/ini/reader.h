/* SPDX-License-Identifier: MIT */
/* Reads a configuration file, for the `postbag` command and for
 * postbag_app_open_file.  The code in this folder has no static state, prints
 * nothing and does not change the environment. */
#ifndef POSTBAG_INI_READER_H
#define POSTBAG_INI_READER_H

#include "ini/config.h"

/* How to read a file. */
struct ini_reader {
    /* Receives the errors and warnings, both from reading the file and from later
     * checks of the configuration. */
    void (*log)(void *ctx, const struct postbag_log_line *line);
    void *log_ctx;
    /* If set, reject what only `postbag relay` supports: [forward] sections, the
     * key `exec`, and a * in the option `db`. */
    int is_firmware;
    /* If set, read just `db` and the options that say how to open and watch the
     * database.  All other options are skipped, so their secrets and variables
     * need not be available. */
    int is_location;
    /* If is_location is set, also read client_id. */
    int needs_name;
    /* If is_location is set, also read envelope and raw_topics. */
    int needs_envelope;
    /* These validate the keys `topic` and `exclude` of a [forward] section, and
     * return an error text or NULL.  They are required unless is_firmware or
     * is_location is set. */
    const char *(*topic_objection)(struct span line);
    const char *(*exclude_objection)(const char *text);
};

/* Reads the configuration file at `path` into *out.  Unknown keys and bad
 * values are errors.  So is a password, if its file is open (secret_file.h).  The
 * first error is logged with its file, line and key.  Call config_wipe
 * afterwards, also on failure.  Returns POSTBAG_OK, EINVAL, ENOTFOUND, EIO or
 * ENOMEM. */
int ini_read(
    struct config *out, const char *path, const struct ini_reader *reader);

/* Make an empty configuration. */
void ini_begin(
    struct config *out, const char *path, const struct ini_reader *reader);

#endif
