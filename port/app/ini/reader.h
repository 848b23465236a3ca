/* SPDX-License-Identifier: MIT */
/* Reads a configuration file, for the command and for postbag_app_open_file.
 * The code in this folder has no static state, prints nothing and does not
 * change the environment. */
#ifndef POSTBAG_INI_READER_H
#define POSTBAG_INI_READER_H

#include "ini/config.h"

/* How to read a file. */
struct ini_reader {
    /* Gets errors and warnings, also from later checks of the result. */
    void (*log)(void *ctx, const struct postbag_log_line *line);
    void *log_ctx;
    /* Refuse [forward], exec and a * in db. */
    int is_firmware;
    /* Read only db and the options that say how to open and watch it.  The
       others are skipped, so their secrets and variables need not be at hand. */
    int is_location;
    int needs_name; /* with is_location: read client_id too */
    /* These validate a `topic` or `exclude` of [forward], and return an error
       text or NULL.  They are required unless is_firmware or is_location is
       set. */
    const char *(*topic_objection)(struct span line);
    const char *(*exclude_objection)(const char *text);
};

/* Read [postbag] and [mqtt] with the keys of options.h, and the sections of
 * sections.h.  Unknown keys, bad values and a file that shows a password to
 * others are errors; the first is logged with its file, line and key.  Call
 * config_wipe afterwards, also on failure.  Returns POSTBAG_OK, EINVAL,
 * ENOTFOUND, EIO or ENOMEM. */
int ini_read(
    struct config *out, const char *path, const struct ini_reader *reader);

/* Make an empty configuration. */
void ini_begin(
    struct config *out, const char *path, const struct ini_reader *reader);

#endif
