/* SPDX-License-Identifier: MIT */
/* The TLS state of one connection attempt, shared by the tls*.c files. */
#ifndef POSTBAG_PAHO_TLS_STATE_H
#define POSTBAG_PAHO_TLS_STATE_H

#include <openssl/sha.h>
#include <openssl/ssl.h>

#include "paho_transport.h"

#define ALPN_BYTES 256
#define PSK_IDENTITY_BYTES 129
#define PSK_BYTES 256

/* The TLS settings and results of one connection attempt.  The transport holds one
 * reference to this struct, and so does each SSL object that uses it. */
struct tls {
    _Atomic unsigned owners;
    _Atomic unsigned is_begun; /* the handshake has started */

    /* These fields do not change once they are loaded. */
    /* The name that the broker's certificate must have. */
    char name[HOST_BYTES];
    unsigned is_address; /* name is an IP address */
    X509_STORE *store;   /* trusted CAs; empty with a PSK */
    unsigned has_ca_path;
    const char *first_folder; /* the transport's; used only while loading */
    X509 *certificate;        /* our client certificate, or NULL */
    STACK_OF(X509) * chain;
    EVP_PKEY *key;
    int64_t own_end_s;
    unsigned char alpn[ALPN_BYTES]; /* the ALPN names in wire format */
    unsigned alpn_len;
    char psk_identity[PSK_IDENTITY_BYTES]; /* empty without a pre-shared key */
    unsigned char psk[PSK_BYTES];
    size_t psk_len;
    /* A hash of all credentials.  A session is resumed only while the hash stays
     * the same. */
    unsigned char identity[SHA256_DIGEST_LENGTH];
    /* Set if the hash `identity` could not be computed.  No session is resumed
     * then. */
    unsigned lacks_identity;
    /* The session that is kept for this broker, or NULL if none may be resumed. */
    struct tls_session *session;

    /* The results of the handshake.  tls_lock in tls.c guards these fields. */
    SSL *ssl; /* the connection's SSL object; use it only in Paho's callbacks */
    unsigned is_alpn_missed;
    unsigned
        lacks_alt_name; /* only its common name made the broker acceptable */
    int64_t server_end_s;
    char text[TLS_TEXT_BYTES]; /* the first error, or "" */
};

/* The callbacks through which workarounds/tls_hook.c reports the TLS handshakes of
 * our own connections. */
struct tls_hook {
    /* An SSL object holds a reference to `s` for its lifetime.  `retain` takes that
     * reference, and `release` drops it.  `retain` may run under the lock of
     * tls_hook.c. */
    void (*retain)(struct tls *s);
    void (*release)(struct tls *s);
    void (*on_start)(SSL *ssl, struct tls *s);
    void (*on_done)(SSL *ssl, struct tls *s);
    void (*on_alert)(struct tls *s, int alert);
};
/* Installs the callbacks in OpenSSL.  It may be called again with the same
 * callbacks.  Returns OK or ENOMEM. */
int postbag__paho_tls_hook(const struct tls_hook *callbacks);
/* Makes the tls_hook callbacks run for an SSL object that was created by our own
 * code, not by Paho. */
void postbag__paho_tls_attach(SSL *ssl, struct tls *s);
/* Returns our state for this SSL object, or NULL if the object is not ours. */
struct tls *postbag__paho_tls_of(const SSL *ssl);

/* tls.c.  Creates a TLS client on the socket `fd` of a WebSocket or proxy tunnel.
 * Returns NULL on failure. */
SSL *postbag__paho_tls_client(struct paho *t, int fd);
/* Takes the first error in this thread's OpenSSL queue as the cause of the failed
 * attempt, and empties the queue. */
void postbag__paho_tls_record_errors(struct paho *t);

/* tls_session.c.  These functions resume TLS sessions.  A connection attempt calls
 * them in the order in which they are declared.
 *
 * A session is resumed only while our credentials are unchanged.  To detect a
 * change, session_bind adds each credential to a hash, s->identity. */
void postbag__paho_session_bind(struct tls *s, const void *data, size_t len);
void postbag__paho_session_prepare(struct paho *t);
void postbag__paho_session_offer(SSL *ssl, struct tls_session *kept);
/* Call this when the broker has accepted the CONNECT.  Only then may the session be
 * resumed later. */
void postbag__paho_session_worked(struct tls_session *kept);

/* One attempt to load a private key. */
struct key_attempt {
    /* Loads the key into `key`.  On failure, fills *why and returns ELINK or
     * ENOMEM. */
    int (*load)(struct key_attempt *a, struct postbag_fault *why);
    const char *source; /* a pkcs11: URI, or the contents of a key file */
    size_t source_len;
    const char *option, *path; /* the key file's option and path, for errors */
    const char *pin;           /* the PIN or password, or NULL */
    /* Set if this process has already loaded this key with this PIN, which proves
     * that the PIN is right. */
    unsigned has_worked;
    unsigned is_asked; /* OpenSSL asked for the PIN during this attempt */
    /* Set by `load` if the PIN was wrong.  The key never gets that PIN again. */
    unsigned is_rejected;
    EVP_PKEY *key;
};
/* tls_key_guard.c.  Calls a->load, unless this key has already rejected this PIN.
 * In that case it returns the earlier error again. */
int postbag__paho_key_load(struct key_attempt *a, struct postbag_fault *why);

/* tls_pkcs11.c.  Loads the key that a pkcs11: URI names.  Fails with ELINK or
 * ENOMEM. */
int postbag__paho_pkcs11_load(EVP_PKEY **out, const char *uri, const char *pin,
    struct postbag_fault *why);
/* Reads a pkcs11: URI from a PEM file, and loads the key that the URI names.  If
 * the file has no such URI, returns OK and loads nothing. */
int postbag__paho_pkcs11_load_pem(EVP_PKEY **out, const struct bytes *file,
    const char *pin, struct postbag_fault *why);
/* tls_token.c.  Loads a key from a PKCS#11 token.  Use this function as the
 * callback `load` in struct key_attempt, and set a->source to the key's URI without
 * the PIN. */
int postbag__paho_token_load(struct key_attempt *a, struct postbag_fault *why);

/* workarounds/tls_write_guard.c.  Hides failed writes on this connection from
 * Paho, because Paho would free memory twice after such a failure.  Call it when
 * the handshake is done. */
void postbag__paho_tls_write_guard(SSL *ssl);

/* tls_files.c.  tls_load reads the configured certificates and keys into *out.  It
 * fails with ELINK or ENOMEM, and *why then names the option and the file.  Call
 * tls_clear to free the contents of *out, even after an error. */
int postbag__paho_tls_load(struct tls *out, const char *name,
    const struct postbag_paho_config *c, struct postbag_fault *why);
void postbag__paho_tls_clear(struct tls *s);
/* Converts a certificate's date to seconds since 1970, or to 0 if it is invalid. */
int64_t postbag__paho_tls_seconds(const ASN1_TIME *date);

/* tls_name.c.  Copies the certificate's common name to `name`.  Returns NULL, or an
 * error text. */
const char *postbag__paho_common_name(
    const X509 *certificate, char name[POSTBAG_PAHO_NAME_SIZE]);

/* tls_words.c */
/* Describes why the broker's chain was rejected.  `code` is the X509_V_ERR_ value
 * for `certificate`.  `depth` is that certificate's position in the chain, where 0
 * is the broker's own certificate. */
void postbag__paho_tls_verify_text(char *out, size_t size, int code, int depth,
    X509 *certificate, const struct tls *s);
/* Describe a fatal alert that the broker sent. */
void postbag__paho_tls_alert_text(
    char *out, size_t size, int alert, const struct tls *s);

#endif
