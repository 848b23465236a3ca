/* SPDX-License-Identifier: MIT */
/*
 * Writes and reads WebSocket frames (RFC 6455, section 5).  For MQTT, the frames'
 * payloads are just one stream of bytes.  So an incoming frame need not be buffered
 * whole, and may have any size.
 */
#include <stdio.h>
#include <sys/random.h>

#include "tunnel_state.h"

#define FINAL 0x80
#define MASKED 0x80
#define RESERVED 0x70
#define OPCODE 0x0F
#define CONTINUATION 0x0
#define LENGTH 0x7F
#define LENGTH_16 126
#define LENGTH_64 127
#define CODE_BYTES 2
#define NORMAL_CLOSURE 1000
#define PROTOCOL_ERROR 1002

unsigned postbag__paho_ws_wrap(struct buffer *b, unsigned opcode)
{
    size_t len = b->end - b->at;
    unsigned char *payload = b->bytes + b->at;
    unsigned char *mask = payload - 4;
    /* Get the random mask from the kernel.  OpenSSL's RAND_bytes may query a TPM on
     * each call. */
    if (getrandom(mask, 4, 0) != 4)
        return 0;
    for (size_t i = 0; i < len; i++)
        payload[i] ^= mask[i % 4];
    b->at -= len < LENGTH_16 ? 6 : 8;
    unsigned char *header = b->bytes + b->at;
    header[0] = (unsigned char)(FINAL | opcode);
    header[1] = (unsigned char)(MASKED | (len < LENGTH_16 ? len : LENGTH_16));
    if (len >= LENGTH_16) {
        header[2] = (unsigned char)(len >> 8);
        header[3] = (unsigned char)len;
    }
    return 1;
}

static unsigned has_header(const struct ws_reader *r)
{
    unsigned length = r->header[1] & LENGTH;
    return r->header_len == (length == LENGTH_64      ? 10u
                                : length == LENGTH_16 ? 4u
                                                      : 2u);
}

static unsigned is_valid(const unsigned char *header)
{
    unsigned opcode = header[0] & OPCODE;
    if ((header[0] & RESERVED) || (header[1] & MASKED))
        return 0;
    if (opcode == WS_CLOSE && header[1] == 1)
        return 0;
    if (opcode >= WS_CLOSE && opcode <= WS_PONG)
        return (header[0] & FINAL) && header[1] <= WS_CONTROL_BYTES;
    return opcode == WS_BINARY || opcode == CONTINUATION;
}

static void begin_frame(struct ws_reader *r)
{
    unsigned opcode = r->header[0] & OPCODE;
    r->left = r->header_len == 2 ? r->header[1] : 0;
    for (size_t i = 2; i < r->header_len; i++)
        r->left = r->left << 8 | r->header[i];
    r->is_closed = r->is_invalid = !is_valid(r->header);
    if (opcode == WS_PING) {
        /* Only the latest ping needs an answer. */
        r->ping_len = 0;
        r->is_pong_due = 0;
    }
}

size_t postbag__paho_ws_unwrap(
    struct ws_reader *r, unsigned char *bytes, size_t len)
{
    size_t kept = 0;
    for (size_t i = 0; i < len && !r->is_closed; i++) {
        unsigned opcode = r->header[0] & OPCODE;
        if (r->left == 0) {
            r->header[r->header_len++] = bytes[i];
            if (!has_header(r))
                continue;
            begin_frame(r);
        } else {
            r->left--;
            if (opcode == WS_PING)
                r->ping[r->ping_len++] = bytes[i];
            else if (opcode == WS_CLOSE)
                r->close[r->close_len++] = bytes[i];
            else if (opcode != WS_PONG)
                bytes[kept++] = bytes[i];
        }
        if (r->left == 0) {
            r->is_pong_due |= opcode == WS_PING;
            r->is_closed |= opcode == WS_CLOSE;
            r->header_len = 0;
        }
    }
    return kept;
}

/* ---- closing (RFC 6455, 7.4) --------------------------------------------- */

static unsigned received_code(const struct ws_reader *r)
{
    return r->close_len < CODE_BYTES ? NORMAL_CLOSURE
                                     : (unsigned)r->close[0] << 8 | r->close[1];
}

static const char *meaning(unsigned code)
{
    static const struct {
        unsigned code;
        const char *text;
    } meanings[] = {
        {1001, " (going away)"},
        {PROTOCOL_ERROR, " (protocol error)"},
        {1003, " (unsupported data)"},
        {1008, " (policy violation)"},
        {1009, " (message too big)"},
        {1011, " (server error)"},
        {1012, " (restart)"},
        {1013, " (try again later)"},
    };
    for (size_t i = 0; i < sizeof(meanings) / sizeof(meanings[0]); i++)
        if (meanings[i].code == code)
            return meanings[i].text;
    return "";
}

unsigned postbag__paho_ws_why(const struct ws_reader *r, char *out, size_t size)
{
    char reason[WS_CONTROL_BYTES] = "";
    unsigned code = received_code(r);
    if (r->is_invalid)
        return snprintf(out, size, "invalid WebSocket frame") > 0;
    for (size_t i = CODE_BYTES; i < r->close_len; i++) {
        unsigned char c = r->close[i];
        reason[i - CODE_BYTES] = (char)(c >= ' ' && c <= '~' ? c : '?');
    }
    if (code == NORMAL_CLOSURE && reason[0] == '\0')
        return 0;
    return snprintf(out, size, "WebSocket closed with code %u%s%s%s", code,
               meaning(code), reason[0] != '\0' ? ": " : "", reason) > 0;
}

/* Returns the status code for our close frame.  That is normally the code from
 * the server's close frame.  A different code is used if the server's frame was
 * invalid, or if RFC 6455 forbids sending its code. */
unsigned postbag__paho_ws_close_code(const struct ws_reader *r)
{
    unsigned code = received_code(r);
    unsigned is_allowed = (code >= NORMAL_CLOSURE && code <= 1003) ||
                          (code >= 1007 && code <= 1014) ||
                          (code >= 3000 && code <= 4999);
    return is_allowed && !r->is_invalid ? code : PROTOCOL_ERROR;
}
