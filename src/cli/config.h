/* SPDX-License-Identifier: MIT */
/* The configuration file of the relay. */
#ifndef POSTBAG_CLI_CONFIG_H
#define POSTBAG_CLI_CONFIG_H

#include "postbag/paho.h"

struct config {
    struct postbag_config engine;
    struct postbag_paho_config mqtt;
    char texts[32768]; /* what the pointers above point to */
    size_t used;
};

/* [postbag] and [mqtt] with the keys of options.h.  Unknown keys, bad values
 * and a file that shows a password to others are errors: a line on stderr
 * that names file, line and key, and an exit code. */
int config_read(struct config *out, const char *path);

/* A copy with this name for the * of db and each %n of the others, but for
 * passwords (databases.h); "": as it is.  An exit code. */
int config_for(const struct config *c, const char *name, struct config *out);

/* Do both say the same? */
int config_is_same(const struct config *a, const struct config *b);

/* Forget the passwords. */
void config_wipe(struct config *c);

#endif
