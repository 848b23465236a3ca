/* SPDX-License-Identifier: MIT */
/* The state of a tunnel, shared by the tunnel*.c files; see tunnel.c. */
#ifndef POSTBAG_PAHO_TUNNEL_STATE_H
#define POSTBAG_PAHO_TUNNEL_STATE_H

#include <netinet/in.h>

#include "tls_state.h"

#define TUNNEL_BUFFER_BYTES 16384 /* the most data in one TLS record */
#define WS_HEADER_BYTES 8         /* longest header of a frame we send */
#define WS_CONTROL_BYTES 125      /* longest control payload (RFC 6455, 5.5) */
#define WS_BINARY 0x2
#define WS_CLOSE 0x8
#define WS_PING 0x9
#define WS_PONG 0xA

/* A non-blocking socket, with or without TLS. */
struct stream {
    int fd;
    SSL *ssl;
    short events; /* the poll events that a blocked call must wait for */
};

/* The bytes from index `at` up to `end` are still to be written. */
struct buffer {
    size_t at, end;
    unsigned char bytes[TUNNEL_BUFFER_BYTES];
};

/* The state of the parser for incoming WebSocket frames. */
struct ws_reader {
    unsigned char header[10];
    size_t header_len;
    uint64_t left; /* payload bytes still to come */
    unsigned char ping[WS_CONTROL_BYTES];
    size_t ping_len;
    unsigned is_pong_due;
    /* A close frame's payload: the status code and the reason. */
    unsigned char close[WS_CONTROL_BYTES];
    size_t close_len;
    unsigned is_closed; /* a close frame or an invalid frame has arrived */
    unsigned is_invalid;
};

struct tunnel {
    /* The transport.  The tunnel's thread reads only those of its fields that do
     * not change during an attempt. */
    struct paho *owner;
    const struct server *broker;
    pthread_t thread;
    int wake; /* an eventfd that wakes the tunnel's thread to stop it */
    struct sockaddr_in local;
    char address[sizeof("127.0.0.1:65535")];
    /* Set if we give Paho the tunnel as its HTTP proxy.  We do so when Paho would
     * otherwise use a proxy from the environment.  The tunnel must then first
     * answer Paho's HTTP CONNECT request. */
    unsigned is_paho_proxy;

    /* Only the tunnel's thread uses these. */
    int listener;
    struct stream paho, remote;
    struct buffer out, in;
    struct ws_reader reader;

    pthread_mutex_t lock; /* guards remote.fd and the fields below */
    pthread_cond_t closed;
    enum { TUNNEL_OPEN, TUNNEL_SHUTTING, TUNNEL_ENDING } request;
    unsigned is_closed;    /* nothing more goes to the broker */
    char text[TEXT_BYTES]; /* the first error, or "" */
};

/* tunnel_stream.c.  These return the number of bytes moved, 0 if the caller
   must wait for s->events, or -1 after an error or the end of the stream. */
ssize_t postbag__paho_stream_read(struct stream *s, void *bytes, size_t size);
ssize_t postbag__paho_stream_write(
    struct stream *s, const void *bytes, size_t len);
/* One step of the TLS handshake; 1 when it is done. */
ssize_t postbag__paho_stream_handshake(struct stream *s);
/* Wait for s->events.  Returns 0 if the tunnel must stop. */
unsigned postbag__paho_stream_wait(const struct tunnel *n, struct stream *s);
/* Record an error, and return 0. */
unsigned postbag__paho_tunnel_fail(struct tunnel *n, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Defined in tunnel_setup.c.  postbag__paho_tunnel_accept accepts Paho's connection
 * to the tunnel, and postbag__paho_tunnel_connect connects to the broker.  Both
 * block, and return 0 if they fail or the tunnel is stopped. */
unsigned postbag__paho_tunnel_accept(struct tunnel *n);
unsigned postbag__paho_tunnel_connect(struct tunnel *n);

/* tunnel_http.c.  These block, and return 0 if they fail or the tunnel is
 * stopped. */
unsigned postbag__paho_http_answer_paho(struct tunnel *n);
unsigned postbag__paho_http_connect(struct tunnel *n);
unsigned postbag__paho_http_upgrade(struct tunnel *n);

/* tunnel_frames.c.  Turns the bytes in `b` into a WebSocket frame, in place.  The
 * WS_HEADER_BYTES before them must be free.  Returns 0 if it cannot get random
 * bytes for the mask. */
unsigned postbag__paho_ws_wrap(struct buffer *b, unsigned opcode);
/* Removes the WebSocket framing from received bytes, in place.  Returns the length
 * of the MQTT data that remains. */
size_t postbag__paho_ws_unwrap(
    struct ws_reader *r, unsigned char *bytes, size_t len);
/* Fills `out` with the reason why the WebSocket was closed.  Returns 0 after a
 * normal close for which the server gave no reason. */
unsigned postbag__paho_ws_why(
    const struct ws_reader *r, char *out, size_t size);
/* The status code for our own close frame. */
unsigned postbag__paho_ws_close_code(const struct ws_reader *r);

#endif
