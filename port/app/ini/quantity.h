/* SPDX-License-Identifier: MIT */
/* Numbers as people write them, in the configuration and on the command line.
 * A bare number is in the option's own unit. */
#ifndef POSTBAG_INI_QUANTITY_H
#define POSTBAG_INI_QUANTITY_H

#include <stdint.h>

#include "ini/names.h"

enum quantity {
    QUANTITY_COUNT,
    QUANTITY_MS,          /* 500ms, 90s, 5m, 1.5h, 1h30m, 7d, 2w */
    QUANTITY_SECONDS,     /* the same forms, if they give whole seconds */
    QUANTITY_BYTES,       /* 64K, 16M, 16MiB (powers of 1024); 16MB (of 1000) */
    QUANTITY_BOOLEAN,     /* true, yes, on; false, no, off */
    QUANTITY_MQTT_VERSION /* "3.1.1" is read as 4, its protocol level */
};

/* Parses `text` into *out.  Returns 0, or -1 if the text is not a quantity of this
 * kind, is negative, or exceeds int64_t. */
int quantity_read(enum quantity kind, const char *text, int64_t *out);

/* Returns text to append to the error message for a bad value.  The text lists
 * the forms that `kind` accepts besides a bare number, as in ", or a size such
 * as 64K or 16M".  It may be empty. */
const char *quantity_forms(enum quantity kind);

#endif
