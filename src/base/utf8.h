/* SPDX-License-Identifier: MIT */
/* Validates UTF-8, and makes untrusted text safe to store, log and show. */
#ifndef POSTBAG_SRC_UTF8_H
#define POSTBAG_SRC_UTF8_H

#include <stddef.h>

/* Returns 1 if the bytes are well-formed UTF-8 without NUL, as MQTT requires.
 * The empty text is valid.  postbag_is_mqtt_text (transport.h) is stricter. */
int postbag__utf8_is_valid(const char *text, size_t len);

/* Returns the length of the first character in bytes, or 0 if that character is
 * malformed, a control character or invisible. */
size_t postbag__utf8_printable(const char *text);
/* Copies `text` to `out` in a form that is safe to show.  Each byte of a malformed,
 * control or invisible character becomes '?'.  A text longer than size - 1 bytes is
 * truncated, but never inside a character. */
void postbag__printable(char *out, size_t size, const char *text);

#endif
