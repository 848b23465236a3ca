/* SPDX-License-Identifier: MIT */
/*
 * The state of the transport, and the functions that its files share.
 * README.md is the map of the files.
 *
 * Threads.  The engine's thread connects, sends and disconnects.  Paho's two
 * threads, one pair per process, run the callbacks; while the transport is
 * corked they also send.  Each DNS lookup and each tunnel has a thread of
 * its own; see also threads.c.
 *
 * Lock order, outermost first: the resolver's lock, the handle lock, Paho's
 * global mutex, paho.lock or the TLS hook's lock, the lock of tls.c, of a
 * tunnel or of the deferred PUBACKs.  Paho takes its mutex in every call and holds it around every
 * callback.  To avoid a deadlock, never call Paho or raise an event while
 * holding a later lock.
 */
#ifndef POSTBAG_PAHO_TRANSPORT_H
#define POSTBAG_PAHO_TRANSPORT_H

#include <MQTTAsync.h>
#include <pthread.h>
#include <stdint.h>

#include "postbag/paho.h"

/* Limit of unacknowledged messages, far below the 65535 packet IDs at which
   Paho's sends fail (issue 53). */
#define SLOT_COUNT 1024
/* Give up on a peer that acknowledges no data for at least this long. */
#define USER_TIMEOUT_MS 30000u
#define TEXT_BYTES 160 /* size of an error message */
#define TLS_TEXT_BYTES 256
#define HOST_BYTES 256 /* a DNS name has at most 253 */
#define ALIAS_BYTES (HOST_BYTES + 16)
#define STRING_MAX 65535u    /* longest MQTT string */
#define PAHO_NO_MEMORY (-99) /* in no public header of Paho */
/* A DNS lookup with glibc uses less than a quarter of this stack. */
#define SMALL_STACK_BYTES 131072u

/* Part of Paho's heap tracking, which PAHO_HIGH_PERFORMANCE leaves out. */
extern void *Heap_get_info(void) __attribute__((weak, visibility("default")));

struct addrinfo;

/* One broker of the uri option, or the proxy. */
struct server {
    char host[HOST_BYTES]; /* without brackets */
    unsigned is_numeric;   /* host is an IP address */
    unsigned port;
    char good[HOST_BYTES]; /* the address that worked last, see target.c */
    uint32_t tries;        /* attempts since an address last worked */
    struct tls_session *session; /* tls_session.c; NULL: none */
    char *assigned_id; /* client ID from this broker; it names our session */
    const char *path;  /* WebSocket path, without a NUL; or NULL */
    size_t path_len;
    uint32_t keepalive_s;
    unsigned is_keepalive_fixed; /* by the user or the broker */
    unsigned keepalive_shift;    /* workarounds/keepalive.c */
    unsigned is_tunneled;        /* see tunnel.c */
    unsigned is_proxied;
    unsigned segment_step; /* segments.c; 0: full size */
    unsigned
        may_be_outage; /* the last step followed a stall of unknown cause */
};

struct servers {
    struct server *list;
    size_t count; /* at least 1 */
    unsigned is_tls;
    unsigned has_tunnel, has_direct; /* some use a tunnel; some do not */
    struct server proxy;             /* port 0: none */
    char *proxy_login;               /* "user:password", or NULL */
};

/* The callback context of one send.  Paho's own token cannot serve: it is the
   packet ID, which is reused, and the PUBACK can arrive before MQTTAsync_send
   has returned it (issue 24). */
struct slot {
    struct paho *owner;
    uint32_t token;
    unsigned is_used;
    struct slot *next; /* in the free list */
};

/* Messages that send has accepted but not yet passed to Paho. */
struct cork {
    struct queued *first, *last;
    size_t count;
    unsigned is_flushing; /* a thread is passing the first to Paho */
};

/* See workarounds/deferred_pubacks.c, whose lock guards this. */
struct deferred_pubacks {
    struct paho *next; /* in the list of connections that defer */
    unsigned is_listed;
    unsigned char *bytes; /* PUBACKs that Paho believes it has written */
    size_t start, end, capacity;
    /* The number of bytes that may be sent.  It can exceed the number held. */
    size_t allowed;
    unsigned is_paho_midway; /* Paho wrote only part of a packet */
    int64_t written_s;       /* when the broker last got a packet */
};

/* See tls_exit.c, whose lock guards this. */
struct at_exit {
    struct paho *next;
    void *(*leave)(void *transport);
    _Atomic pid_t process; /* the process that made the last attempt */
    pthread_t thread;
    unsigned has_thread;
};

/* The message that is arriving; see path.c. */
struct download {
    int64_t base;      /* bytes received minus bytes sent, at its start */
    uint32_t since_ms; /* earliest time at which it can have begun */
    unsigned was_late; /* an earlier message outlasted the keep alive */
    uint32_t late_ms;  /* when that message arrived */
};

/* How an attempt or a connection ended. */
enum ending {
    ENDED_OTHERWISE,
    ENDED_UNREACHABLE,     /* TCP did not connect */
    ENDED_UNANSWERED,      /* TCP connected; the handshake got no answer */
    ENDED_HANDSHAKE_STALL, /* likewise, and segments were lost */
    ENDED_STALL,           /* data stopped moving after the CONNACK */
};

enum link_state {
    LINK_NONE,       /* no attempt, no handle */
    LINK_CONNECTING, /* neither `up` nor `lost` was reported yet */
    LINK_UP,
    LINK_LOST, /* `lost` was reported */
};

struct paho {
    struct postbag_transport base;
    struct postbag_paho_config config; /* owns its strings */
    struct servers servers;
    struct resolver *resolver;
    unsigned is_corked;       /* engine's thread only */
    unsigned has_idle_handle; /* workarounds/idle_handle.c */
    unsigned defers_pubacks;
    struct at_exit at_exit;
    char certificate_name[POSTBAG_PAHO_NAME_SIZE]; /* at the last attempt */
    uint64_t bytes_sent, bytes_received;           /* of earlier connections */
    /* At exit another thread destroys the handle.  Code that uses the handle
       takes the read lock with tryrdlock, since it may run in a callback. */
    pthread_rwlock_t handle_in_use;

    /* The current connection. */
    MQTTAsync handle;         /* NULL during the DNS lookup */
    MQTTProperty *properties; /* reused by each send */
    size_t property_capacity;
    uint32_t server;              /* index into servers */
    const char *host_name;        /* that server's host */
    struct server *hop;           /* that server, or its proxy */
    char target_host[HOST_BYTES]; /* the hop's address, without brackets */
    struct tunnel *tunnel;        /* NULL: Paho connects to the broker itself */
    struct postbag_connect request;
    const struct postbag_transport_events *up;
    uint32_t generation;
    uint32_t address_round;   /* see struct postbag_path */
    uint32_t keepalive_s;     /* the value sent in the CONNECT */
    unsigned needs_keepalive; /* ended because the keep alive was too short */
    _Atomic uint32_t first_trip_ms; /* round trip at CONNECT, then at CONNACK */
    /* When first_trip_ms was measured.  Before that, when the DNS lookup or the
       TCP connect began. */
    _Atomic uint32_t answered_ms;
    _Atomic int
        tls_fd; /* a duplicate of Paho's socket during TLS's handshake */
    uint32_t user_timeout_ms;
    char connect_line[272];   /* how Paho traces its CONNECT */
    struct paho *next_traced; /* workarounds/socket_trace.c */
    uint32_t max_packet;      /* the broker's limit; 0: none */
    unsigned is_retain_refused;
    /* The current round of two-way subscriptions, and its state; see
       subscribe.c.  The lock guards both. */
    unsigned round;
    enum { ROUND_NONE, ROUND_SENT, ROUND_ANSWERED } round_state;
    /* 1 + the index of the server whose CONNACK said "no session" without the
       engine learning of it; 0 if there is none. */
    unsigned sessionless_server;
    unsigned has_filter_ids; /* the broker has Subscription Identifiers */
    struct deferred_pubacks deferred;
    uint32_t session_expiry_s;  /* as granted; MQTT 5 */
    unsigned arrived_qos;       /* of the message being delivered */
    unsigned arrived_id;        /* its packet ID */
    unsigned arrived_filter_id; /* see subscribe.c; 0: none */
    unsigned arrived_retain;
    int paho_fd;                       /* valid in Paho's callbacks */
    struct postbag_subscription plain; /* see subscribe.c */
    char *username, *password;         /* of the next CONNECT */
    unsigned has_padded_password;      /* it begins or ends with a blank */
    struct tls *tls;                   /* NULL without TLS */
    char tls_alias[ALIAS_BYTES];       /* workarounds/tls_hook.c */
    struct paho *next_tls;             /* likewise */

    pthread_mutex_t lock; /* guards the fields below */
    enum link_state state;
    int fd;             /* our duplicate of Paho's socket, or -1 */
    size_t ungranted;   /* filters that wait for their SUBACK */
    unsigned is_shut;   /* fd was shut down: deliver no more messages */
    unsigned is_traced; /* workarounds/socket_trace.c */
    struct download download;
    struct cork cork;
    size_t used_slots;
    struct slot *free_slots;
    struct slot slots[SLOT_COUNT];
};

static inline struct paho *postbag__paho_of(struct postbag_transport *t)
{
    return (struct paho *)(void *)t;
}

static inline unsigned postbag__paho_is_v5(const struct paho *t)
{
    return t->config.mqtt_version == 5;
}

/* error.c.  Fill why, unless it is NULL, and return code. */
int postbag__paho_refuse(struct postbag_fault *why, int code,
    const char *format, ...) __attribute__((format(printf, 3, 4)));
int postbag__paho_no_memory(struct postbag_fault *why);
/* Translate the return code of a Paho function. */
int postbag__paho_error(int rc);

/* version.c */
unsigned postbag__paho_has_tls(void);

/* libraries.c.  The check returns EINVAL if the loaded Paho libraries cannot
   serve this transport. */
int postbag__paho_libraries_check(
    const struct paho *t, struct postbag_fault *why);
const char *postbag__paho_mixture_warning(void); /* or NULL */
int postbag__paho_check_receiving(
    struct postbag_transport *base, struct postbag_fault *why);
/* Keep this library loaded after dlclose, because threads and OpenSSL's
   callbacks outlive a transport. */
void postbag__paho_stay_loaded(void);

/* threads.c.  Start a SCHED_OTHER thread that blocks all signals except those
   of faults.  OK or ENOMEM. */
int postbag__paho_thread_start(
    pthread_t *out, size_t stack_bytes, void *(*run)(void *), void *arg);
void postbag__paho_engine_runs(struct postbag_transport *base, unsigned is_on);
/* Like MQTTAsync_connect. */
int postbag__paho_launch(MQTTAsync handle, const MQTTAsync_connectOptions *o);
/* Was this process forked while an engine ran?  Paho's threads are then gone. */
int postbag__paho_is_forked(void);

/* tls_exit.c, or tls_none.c.  Once t has made an attempt, leave(t) runs on a
   thread of its own as each phase begins. */
enum exit_phase { EXIT_NONE, EXIT_BEGUN, EXIT_NO_OPENSSL };
enum exit_phase postbag__paho_exit_phase(void);
void postbag__paho_exit_watch(struct paho *t, void *(*leave)(void *transport));
void postbag__paho_exit_note_attempt(struct paho *t);
void postbag__paho_exit_forget(struct paho *t);
/* Call it before any use of OpenSSL without a transport. */
void postbag__paho_exit_prepare(void);

/* config.c.  Fill t->config and t->servers; call free even after an error. */
int postbag__paho_config_load(struct paho *t,
    const struct postbag_paho_config *in, struct postbag_fault *why);
void postbag__paho_config_free(struct paho *t);
int postbag__paho_check(struct postbag_transport *base,
    const struct postbag_profile *p, struct postbag_fault *why);
int postbag__paho_is_rival(const struct postbag_transport *base,
    const struct postbag_transport *other);
int postbag__paho_is_other_device(const struct postbag_transport *base,
    const struct postbag_transport *other);

/* uri.c.  The result points into c. */
int postbag__paho_servers_parse(struct servers *out,
    const struct postbag_paho_config *c, struct postbag_fault *why);
/* "host:port", with brackets around an IPv6 address; port 0 is left out. */
void postbag__paho_host_and_port(
    const char *host, unsigned port, char *out, size_t size);
/* Decodes in place.  Returns 0 for an invalid escape or for %00. */
unsigned postbag__paho_percent_decode(char *text);

/* target.c.  Choose the server of an attempt and return its first hop; then
   choose one of the hop's addresses. */
const struct server *postbag__paho_target_server(struct paho *t, uint32_t n);
/* Returns ELINK if Paho can use none of these addresses. */
int postbag__paho_target_pick(struct paho *t, const struct addrinfo *list);
/* The broker has answered: prefer this address next time. */
void postbag__paho_target_worked(struct paho *t);
/* The address as a URI for Paho: "tcp://[2001:db8::1]:1883". */
void postbag__paho_target_uri(const struct paho *t, char *out, size_t size);
/* The address for error messages: "broker.example (192.0.2.1:1883)". */
void postbag__paho_target_text(const struct paho *t, char *out, size_t size);

/* tunnel.c, or tls_none.c.  start sets t->tunnel; the others need it. */
int postbag__paho_tunnel_start(struct paho *t);
/* Where Paho must connect: "127.0.0.1:40000". */
const char *postbag__paho_tunnel_address(const struct tunnel *n);
/* The socket that leads to the broker; valid once the broker has answered. */
int postbag__paho_tunnel_socket(struct tunnel *n);
/* Describe why the tunnel failed; 0 if nothing is known. */
unsigned postbag__paho_tunnel_why(struct tunnel *n, char *out, size_t size);
/* Pass on what Paho has written so far, and nothing after it. */
void postbag__paho_tunnel_shut(struct tunnel *n);
/* Call after destroying the handle. */
void postbag__paho_tunnel_free(struct tunnel *n);

/* file.c.  Fill why from errno and return ELINK. */
int postbag__paho_refuse_file(
    struct postbag_fault *why, const char *option, const char *path);
/* Read a whole file, or the single line of a secret, and append a NUL.  After
   ELINK or ENOMEM there is nothing to free. */
struct bytes {
    unsigned char *data;
    size_t len;
};
int postbag__paho_file_read(struct bytes *out, const char *option,
    const char *path, struct postbag_fault *why);
int postbag__paho_secret_read(struct bytes *out, const char *option,
    const char *path, struct postbag_fault *why);
void postbag__paho_bytes_free(struct bytes *b);

/* credentials.c.  Fill t->username and t->password; wipe after errors too. */
int postbag__paho_credentials_take(struct paho *t, struct postbag_fault *why);
void postbag__paho_credentials_wipe(struct paho *t);

/* tls.c, or tls_none.c.  Without TLS these do nothing.  prepare reads the
   certificates and keys for one attempt, and end releases them. */
int postbag__paho_tls_prepare(struct paho *t, struct postbag_fault *why);
void postbag__paho_tls_end(struct paho *t);
void postbag__paho_tls_options(struct paho *t, MQTTAsync_SSLOptions *out);
/* Fill in the expiry times of the certificates. */
void postbag__paho_tls_report(const struct paho *t, struct postbag_link *link);
/* Did the handshake of this attempt start? */
unsigned postbag__paho_tls_is_begun(const struct paho *t);
/* Describe why it failed; 0 if nothing is known. */
unsigned postbag__paho_tls_why(const struct paho *t, char *out, size_t size);

/* tls_session.c, or tls_none.c.  The server has ended the attempt: returns 1 if
   it was offered a session, which may be the cause. */
unsigned postbag__paho_session_failed(const struct paho *t);
void postbag__paho_session_free(struct tls_session *kept);

/* link.c.  Start connecting a new handle. */
int postbag__paho_link_begin(
    struct paho *t, MQTTAsync_messageArrived *on_message);
/* Shut the socket down and report the loss, once per connection. */
void postbag__paho_link_drop(
    struct paho *t, int err, int reason, const char *text);
/* Call before a send.  If the message needs a new connection with a longer keep
   alive, this reports the current one as lost and returns ELINK. */
int postbag__paho_link_admit(struct paho *t, size_t bytes);
/* Like postbag__paho_error.  A code without a translation drops the connection
   with Paho's text, and gives ELINK. */
int postbag__paho_link_result(struct paho *t, const char *action, int rc);
enum link_state postbag__paho_link_state(struct paho *t);
uint32_t postbag__paho_session_expiry(struct postbag_transport *base);

/* socket.c.  Duplicate and configure Paho's descriptor; EPROTO if invalid. */
int postbag__paho_socket_adopt(struct paho *t, int fd);
/* OK: writable; EAGAIN: its buffer is full; ELINK: the peer is gone. */
int postbag__paho_socket_ready(struct paho *t);
/* Afterwards nothing is sent on this connection, in particular no PUBACK. */
void postbag__paho_socket_shut(struct paho *t);
/* Turn Nagle's algorithm on or off. Turning it off sends the buffered bytes. */
void postbag__paho_socket_gather(struct paho *t, unsigned is_on);
void postbag__paho_socket_close(struct paho *t);

/* path.c.  Call end after destroying the handle, and before closing sockets. */
uint32_t postbag__paho_now_ms(void); /* wraps */
void postbag__paho_path_note_answer(struct paho *t, int fd);
/* Call in the callback for the CONNACK and for each incoming message. */
void postbag__paho_path_note_packet(struct paho *t);
/* Call in the callback for a lost connection.  Returns 1 if a download
   outlasted the keep alive. */
unsigned postbag__paho_path_is_download_cut(struct paho *t);
/* Call before shutting the socket down. */
enum ending postbag__paho_path_ending(struct paho *t);
void postbag__paho_path_end(struct paho *t);
void postbag__paho_inspect(
    struct postbag_transport *base, struct postbag_path *out);
int postbag__paho_is_stranded(struct postbag_transport *base);
int postbag__paho_transfers(struct postbag_transport *base, uint64_t *taken);

/* segments.c.  plan chooses the next connection's segment size, and limit sets it
   on a socket before connect.  warning is NULL at full size. */
void postbag__paho_segments_plan(struct paho *t, enum ending ending);
void postbag__paho_segments_limit(const struct paho *t, int fd);
const char *postbag__paho_segments_warning(const struct paho *t);

/* tcp.c */
void postbag__paho_socket_no_delay(int fd);
/* Call after POLLERR.  Returns 1 if the connection is healthy despite it. */
int postbag__paho_socket_is_alive(int fd);

/* send.c */
void postbag__paho_send_init(struct paho *t);
int postbag__paho_send(struct postbag_transport *base,
    const struct postbag_frame *f, uint32_t token);
void postbag__paho_cork(struct postbag_transport *base, unsigned is_on);
/* Fail every unsettled message.  Call after destroying the handle. */
void postbag__paho_send_end(struct paho *t);

/* subscribe.c */
int postbag__paho_subscribe(
    struct postbag_transport *base, const char *const *filters, size_t count);
int postbag__paho_update_subscriptions(struct postbag_transport *base,
    struct postbag_subscription *list, size_t count);
unsigned postbag__paho_replay_hints(
    struct postbag_transport *base, unsigned is_message);
unsigned postbag__paho_arrived_filter(
    struct postbag_transport *base, unsigned *is_replay);

/* receive.c */
unsigned postbag__paho_arrived_qos(struct postbag_transport *base);
int postbag__paho_on_message(
    void *ctx, char *topic, int topic_len, MQTTAsync_message *m);

#endif
