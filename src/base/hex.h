/* SPDX-License-Identifier: MIT */
/* Bytes as hexadecimal text, and back. */
#ifndef POSTBAG_SRC_HEX_H
#define POSTBAG_SRC_HEX_H

#include <stddef.h>

/* Writes 2 * len lower-case digits and a NUL.  Returns `out`. */
char *postbag__hex_encode(char *out, const void *bytes, size_t len);

/* Decodes the first 2 * len characters of `text` into `len` bytes.  Accepts upper
 * and lower case.  Returns 1 on success.  Stops and returns 0 at a character that is
 * not a hex digit, such as a NUL.  `out` may be `text`. */
int postbag__hex_decode(void *out, const char *text, size_t len);

#endif
