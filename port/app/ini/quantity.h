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
    QUANTITY_SECONDS,     /* likewise, if it makes whole seconds */
    QUANTITY_BYTES,       /* 64K, 16M, 16MiB (powers of 1024); 16MB (of 1000) */
    QUANTITY_BOOLEAN,     /* true, yes, on; false, no, off */
    QUANTITY_MQTT_VERSION /* 3.1.1 is 4 */
};

/* Returns 0, or -1 if the text is not such a quantity, is negative, or exceeds
 * int64_t. */
int quantity_read(enum quantity kind, const char *text, int64_t *out);

/* For an error message: the other ways to write it, as ", or ..."; or "". */
const char *quantity_forms(enum quantity kind);

#endif
