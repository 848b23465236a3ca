/* SPDX-License-Identifier: MIT */
/* Validates UTF-8 (RFC 3629, section 4), and makes texts safe to print. */
#include "base/utf8.h"

#include <stdint.h>
#include <string.h>

#include "postbag/transport.h"

/* Returns the length of a UTF-8 sequence from its first byte, or 0 if `lead` is NUL
 * or not a valid first byte. */
static size_t sequence_length(unsigned char lead)
{
    if (lead >= 0x01 && lead <= 0x7f)
        return 1;
    if (lead >= 0xc2 && lead <= 0xdf)
        return 2;
    if (lead >= 0xe0 && lead <= 0xef)
        return 3;
    return lead >= 0xf0 && lead <= 0xf4 ? 4 : 0;
}

/* Checks a sequence's second byte, to reject overlong forms, surrogates and code
 * points above U+10FFFF. */
static int second_is_valid(unsigned char lead, unsigned char second)
{
    if (lead == 0xe0)
        return second >= 0xa0;
    if (lead == 0xed)
        return second <= 0x9f;
    if (lead == 0xf0)
        return second >= 0x90;
    if (lead == 0xf4)
        return second <= 0x8f;
    return 1;
}

/* Length of the character at p, within `left` bytes; 0 if it is malformed. */
static size_t character(const unsigned char *p, size_t left)
{
    size_t n = sequence_length(p[0]);

    if (n == 0 || n > left)
        return 0;
    if (n > 1 && !second_is_valid(p[0], p[1]))
        return 0;
    for (size_t k = 1; k < n; k++)
        if ((p[k] & 0xc0) != 0x80)
            return 0;
    return n;
}

/* Returns how many leading bytes are printable ASCII.  This is a fast path: most
 * texts have only such bytes, which are always valid. */
static size_t plain_prefix(const unsigned char *p, size_t len)
{
    size_t i = 0;

    while (i < len && p[i] >= ' ' && p[i] <= '~')
        i++;
    return i;
}

int postbag__utf8_is_valid(const char *text, size_t len)
{
    const unsigned char *p = (const unsigned char *)text;
    size_t i = plain_prefix(p, len);

    while (i < len) {
        size_t n = character(p + i, len - i);

        if (n == 0)
            return 0;
        i += n;
    }
    return 1;
}

/* The code point of a sequence of n bytes that is known to be well-formed. */
static uint32_t code_point(const unsigned char *p, size_t n)
{
    static const unsigned char lead_bits[] = {0, 0x7f, 0x1f, 0x0f, 0x07};
    uint32_t code = p[0] & lead_bits[n];

    for (size_t k = 1; k < n; k++)
        code = code << 6 | (p[k] & 0x3fu);
    return code;
}

/* Control characters and noncharacters (MQTT 5, 1.5.4). */
static int is_disallowed(uint32_t code)
{
    return code < 0x20 || (code >= 0x7f && code <= 0x9f) ||
           (code >= 0xfdd0 && code <= 0xfdef) || (code & 0xfffe) == 0xfffe;
}

int postbag_is_mqtt_text(const char *text, size_t len)
{
    const unsigned char *p = (const unsigned char *)text;
    size_t i = plain_prefix(p, len);

    while (i < len) {
        size_t n = character(p + i, len - i);

        if (n == 0 || is_disallowed(code_point(p + i, n)))
            return 0;
        i += n;
    }
    return 1;
}

/* Line separators, direction marks and overrides, and zero-width characters. */
static int is_invisible(uint32_t code)
{
    return (code >= 0x200b && code <= 0x200f) ||
           (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2060 && code <= 0x206f) || code == 0xfeff;
}

size_t postbag__utf8_printable(const char *text)
{
    const unsigned char *p = (const unsigned char *)text;
    size_t n = character(p, strnlen(text, 4));
    uint32_t code;

    if (n == 0)
        return 0;
    code = code_point(p, n);
    return is_disallowed(code) || is_invisible(code) ? 0 : n;
}

void postbag__printable(char *out, size_t size, const char *text)
{
    size_t used = 0;

    while (*text != '\0') {
        size_t n = postbag__utf8_printable(text);
        size_t taken = n == 0 ? 1 : n;

        if (used + taken >= size)
            break;
        if (n == 0)
            out[used] = '?';
        else
            memcpy(out + used, text, n);
        used += taken;
        text += taken;
    }
    out[used] = '\0';
}
