/* SPDX-License-Identifier: MIT */
/* Integer settings that the back end sets. */
#ifndef FIRMWARE_SETTINGS_H
#define FIRMWARE_SETTINGS_H

#include <postbag/postbag.h>

/* Add your settings here: the name, the range and the default. */
#define SETTINGS_RULES \
    "('interval_s', 1, 86400, 60)," \
    "('level_max', 10, 100, 90)," \
    "('temperature_max', -40, 125, 60)"

/* Reads a setting or its default, in the open transaction.  Returns 0 on success. */
int settings_get(struct postbag_writer *w, const char *name, int *value);

/* Handles the command "settings", whose arguments are like
 * {"values":{"interval_s":10}}.  A null restores the default. */
enum postbag_outcome settings_handle(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *arguments);

/* Tells the back end which values are stored, in a transaction of its own.  Call
 * it at each start and once a day.  Returns 0 on success. */
int settings_report(struct postbag_writer *w, const char *device);

#endif
