/* SPDX-License-Identifier: MIT */
/* The commands that the firmware accepts. */
#ifndef FIRMWARE_COMMANDS_H
#define FIRMWARE_COMMANDS_H

#include <postbag/postbag.h>

/* Postbag calls this in a transaction, on a thread of its own.  The changes, the
 * reply and the mark "done" commit together, once. */
enum postbag_outcome commands_handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w);

/* Reads the valve's commanded state, in a transaction of its own.  The valve is
 * closed until the first command.  Returns 0 on success. */
int commands_get_valve(struct postbag_writer *w, int *is_open);

#endif
