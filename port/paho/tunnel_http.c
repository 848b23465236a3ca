/* SPDX-License-Identifier: MIT */
/*
 * The HTTP exchanges that open a tunnel: CONNECT (RFC 9110, 9.3.6) and the
 * WebSocket handshake (RFC 6455, 4.1).  Our error texts show only a response's
 * status code, because the response's own text could contain our credentials.
 */
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "tunnel_state.h"

/* Longer lines of a response are cut.  The headers that we need are shorter. */
#define LINE_BYTES 128
#define HEAD_MAX_BYTES 65536
#define BASE64_BYTES(n) (((n) + 2) / 3 * 4 + 1)
#define LOGIN_BYTES 1024 /* the longest value of the option `proxy` */
#define NONCE_BYTES 16
#define WS_GUID "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
#define SWITCHING_PROTOCOLS 101

/* read_status returns these when there is no HTTP status code. */
enum { CLOSED = -1, NOT_HTTP = 0 };

/* The facts from a response's headers that the WebSocket handshake checks. */
struct headers {
    char accept[LINE_BYTES];
    unsigned has_upgrade, has_connection;
    unsigned has_other_protocol, has_extension;
};

/* Formats the text into n->out and sends it.  The text always fits, because the
 * options that it contains are limited in length. */
__attribute__((format(printf, 3, 4))) static unsigned send_text(
    struct tunnel *n, struct stream *s, const char *format, ...)
{
    char *text = (char *)n->out.bytes;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof(n->out.bytes), format, args);
    va_end(args);
    size_t len = strlen(text);
    size_t at = 0;
    while (at < len) {
        ssize_t sent = postbag__paho_stream_write(s, text + at, len - at);
        if (sent < 0 || (sent == 0 && !postbag__paho_stream_wait(n, s)))
            break;
        at += (size_t)sent;
    }
    explicit_bzero(text, len);
    return at == len;
}

/* Reads one line of an HTTP header, without its blanks.  It reads byte by byte, so
 * that the data after the headers stays in the stream.  Returns 0 if the stream
 * ends, or after *budget bytes. */
static unsigned read_line(
    struct tunnel *n, struct stream *s, char line[LINE_BYTES], size_t *budget)
{
    size_t len = 0;
    line[0] = '\0';
    while (*budget > 0) {
        char c = 0;
        ssize_t got = postbag__paho_stream_read(s, &c, 1);
        if (got < 0 || (got == 0 && !postbag__paho_stream_wait(n, s)))
            return 0;
        *budget -= (size_t)got;
        if (c == '\n')
            return 1;
        /* Blanks do not matter in the lines that we look at. */
        if (c > ' ' && len < LINE_BYTES - 1) {
            line[len++] = c;
            line[len] = '\0';
        }
    }
    return 0;
}

/* If `line` is the header `name`, returns its value, and otherwise NULL.  `name`
 * includes the colon. */
static char *value_of(char *line, const char *name)
{
    size_t len = strlen(name);
    return strncasecmp(line, name, len) == 0 ? line + len : NULL;
}

/* Does the comma-separated list contain token?  Modifies list, which may be
   NULL. */
static unsigned has_token(char *list, const char *token)
{
    while (list != NULL) {
        if (strcasecmp(strsep(&list, ","), token) == 0)
            return 1;
    }
    return 0;
}

static void take_header(struct headers *h, char *line)
{
    const char *accept = value_of(line, "Sec-WebSocket-Accept:");
    const char *protocol = value_of(line, "Sec-WebSocket-Protocol:");
    const char *extensions = value_of(line, "Sec-WebSocket-Extensions:");
    if (accept != NULL)
        (void)snprintf(h->accept, sizeof(h->accept), "%s", accept);
    if (protocol != NULL && protocol[0] != '\0')
        h->has_other_protocol |= strcmp(protocol, "mqtt") != 0;
    h->has_extension |= extensions != NULL && extensions[0] != '\0';
    h->has_upgrade |= has_token(value_of(line, "Upgrade:"), "websocket");
    h->has_connection |= has_token(value_of(line, "Connection:"), "upgrade");
}

/* Read up to the empty line. */
static unsigned read_headers(
    struct tunnel *n, struct stream *s, struct headers *out, size_t *budget)
{
    char line[LINE_BYTES] = "";
    *out = (struct headers){0};
    while (read_line(n, s, line, budget)) {
        if (line[0] == '\0')
            return 1;
        take_header(out, line);
    }
    return 0;
}

/* Reads an HTTP status line.  Returns its status code, or CLOSED, or NOT_HTTP. */
static int read_status(struct tunnel *n, size_t *budget)
{
    char line[LINE_BYTES];
    char *code = line + strlen("HTTP/1.x");
    size_t before = *budget;
    if (!read_line(n, &n->remote, line, budget) && *budget == before)
        return CLOSED;
    if (strncmp(line, "HTTP/1.", strlen("HTTP/1.")) != 0 ||
        strlen(line) < strlen("HTTP/1.x200"))
        return NOT_HTTP;
    code[3] = '\0';
    return strspn(code, "0123456789") == 3 ? (int)strtol(code, NULL, 10)
                                           : NOT_HTTP;
}

/* Returns the status code of the final HTTP response, or CLOSED, or NOT_HTTP.
 * Interim responses (RFC 9110, 15.2) are skipped.  For status 101 or 2xx, the
 * headers are read into *out. */
static int read_response(struct tunnel *n, struct headers *out)
{
    size_t budget = HEAD_MAX_BYTES;
    int status = 0;
    do {
        status = read_status(n, &budget);
        if (status < 100 || status >= 300)
            return status;
        if (!read_headers(n, &n->remote, out, &budget))
            return CLOSED;
    } while (status < 200 && status != SWITCHING_PROTOCOLS);
    return status;
}

/* Answers the HTTP CONNECT request that Paho sends when it treats our tunnel as its
 * proxy.  If the environment variable no_proxy lists the tunnel's loopback address,
 * Paho skips that request and sends MQTT at once.  We then send no answer. */
unsigned postbag__paho_http_answer_paho(struct tunnel *n)
{
    struct headers ignored;
    size_t budget = HEAD_MAX_BYTES;
    char first = 0;
    n->paho.events = POLLIN;
    if (!postbag__paho_stream_wait(n, &n->paho) ||
        recv(n->paho.fd, &first, 1, MSG_PEEK) != 1)
        return 0;
    return first != 'C' ||
           (read_headers(n, &n->paho, &ignored, &budget) &&
               send_text(n, &n->paho, "HTTP/1.1 200 OK\r\n\r\n"));
}

/* ---- the proxy ----------------------------------------------------------- */

static const char *proxy_hint(int status, unsigned has_login)
{
    if (status == 407)
        return has_login ? "it rejects the user name or password, or Basic "
                           "authentication"
                         : "it needs user:password@ in option proxy";
    if (status == 401)
        return "it rejects the user name or password";
    if (status == 403)
        return "it forbids this client, host or port; try wss:// on port 443";
    if (status == 429)
        return "too many requests";
    return status >= 500 && status != 501 ? "it cannot reach the broker"
                                          : "it does not allow CONNECT";
}

unsigned postbag__paho_http_connect(struct tunnel *n)
{
    const char *login = n->owner->servers.proxy_login;
    unsigned char encoded[BASE64_BYTES(LOGIN_BYTES)] = "";
    char target[HOST_BYTES + 8];
    struct headers ignored;
    postbag__paho_host_and_port(
        n->broker->host, n->broker->port, target, sizeof(target));
    if (login != NULL)
        (void)EVP_EncodeBlock(
            encoded, (const unsigned char *)login, (int)strlen(login));
    unsigned is_sent = send_text(n, &n->remote,
        "CONNECT %s HTTP/1.1\r\nHost: %s%s%s\r\n\r\n", target, target,
        login != NULL ? "\r\nProxy-Authorization: Basic " : "",
        (char *)encoded);
    explicit_bzero(encoded, sizeof(encoded));
    int status = is_sent ? read_response(n, &ignored) : CLOSED;
    if (status == CLOSED || status == NOT_HTTP)
        return postbag__paho_tunnel_fail(n, "the proxy sent no HTTP response");
    return status / 100 == 2 ||
           postbag__paho_tunnel_fail(n, "the proxy answered %d: %s", status,
               proxy_hint(status, login != NULL));
}

/* ---- WebSocket ----------------------------------------------------------- */

/* Generates a new Sec-WebSocket-Key, and computes the Sec-WebSocket-Accept that the
 * server must answer with. */
static unsigned make_key(char *key, char *accept)
{
    unsigned char nonce[NONCE_BYTES];
    unsigned char digest[SHA_DIGEST_LENGTH];
    char text[BASE64_BYTES(NONCE_BYTES) + sizeof(WS_GUID)];
    if (RAND_bytes(nonce, sizeof(nonce)) != 1)
        return 0;
    (void)EVP_EncodeBlock((unsigned char *)key, nonce, sizeof(nonce));
    (void)snprintf(text, sizeof(text), "%s" WS_GUID, key);
    if (EVP_Digest(text, strlen(text), digest, NULL, EVP_sha1(), NULL) != 1)
        return 0;
    (void)EVP_EncodeBlock((unsigned char *)accept, digest, sizeof(digest));
    return 1;
}

static const char *upgrade_hint(int status, unsigned is_tls)
{
    if (status == 400)
        return is_tls ? "does it need a client certificate, or another path?"
                      : "does it need wss://, or another path?";
    if (status == 401 || status == 403)
        return "access is denied";
    if (status == 408)
        return "our request took too long";
    if (status == 429)
        return "too many requests";
    if (status >= 502 && status <= 504)
        return "the broker behind it is not available";
    if (status >= 500)
        return "the server has failed";
    return status / 100 == 3 ? "redirects are not followed"
                             : "is the path in uri right?";
}

/* Returns the name of a header that is missing or wrong in the server's WebSocket
 * handshake, or NULL if all are right. */
static const char *wrong_header(const struct headers *h, const char *accept)
{
    if (!h->has_upgrade)
        return "Upgrade";
    if (!h->has_connection)
        return "Connection";
    if (strcmp(h->accept, accept) != 0)
        return "Sec-WebSocket-Accept";
    if (h->has_other_protocol)
        return "Sec-WebSocket-Protocol";
    return h->has_extension ? "Sec-WebSocket-Extensions" : NULL;
}

static unsigned refuse_upgrade(struct tunnel *n, int status)
{
    char text[TLS_TEXT_BYTES];
    /* With TLS 1.3, the server refuses our certificate only after the TLS handshake
     * has ended.  So a closed connection here may be a TLS error. */
    if (status == CLOSED && postbag__paho_tls_why(n->owner, text, sizeof(text)))
        return 0;
    if (status == CLOSED || status == NOT_HTTP)
        return postbag__paho_tunnel_fail(n,
            "no HTTP response; is this a port for %s?",
            n->owner->servers.is_tls ? "wss://" : "ws://");
    return postbag__paho_tunnel_fail(n,
        "WebSocket refused with HTTP status %d; %s", status,
        upgrade_hint(status, n->owner->servers.is_tls));
}

unsigned postbag__paho_http_upgrade(struct tunnel *n)
{
    const struct paho *t = n->owner;
    const struct server *s = n->broker;
    char key[BASE64_BYTES(NONCE_BYTES)];
    char expected[BASE64_BYTES(SHA_DIGEST_LENGTH)];
    struct headers headers = {0};
    char host[HOST_BYTES + 8];
    if (!make_key(key, expected))
        return postbag__paho_tunnel_fail(
            n, "OpenSSL has no random numbers or no SHA-1");
    /* Build the Host header.  Some servers insist that it has the same name as SNI,
     * and that it omits a default port. */
    postbag__paho_host_and_port(t->tls != NULL ? t->tls->name : s->host,
        s->port == (t->tls != NULL ? 443 : 80) ? 0 : s->port, host,
        sizeof(host));
    /* Web application firewalls refuse a request without User-Agent. */
    unsigned is_sent = send_text(n, &n->remote,
        "GET %.*s HTTP/1.1\r\nHost: %s\r\nUser-Agent: postbag\r\n"
        "Upgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Key: %s\r\nSec-WebSocket-Version: 13\r\n"
        "Sec-WebSocket-Protocol: mqtt\r\n\r\n",
        (int)s->path_len, s->path, host, key);
    int status = is_sent ? read_response(n, &headers) : CLOSED;
    if (status != SWITCHING_PROTOCOLS)
        return refuse_upgrade(n, status);
    const char *wrong = wrong_header(&headers, expected);
    return wrong == NULL ||
           postbag__paho_tunnel_fail(
               n, "the WebSocket handshake has a wrong %s header", wrong);
}
