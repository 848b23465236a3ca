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

/* Reference-counted.  The transport owns one reference, and so does each SSL
   object that uses it. */
struct tls {
    unsigned owners;

    /* These fields do not change once they are loaded. */
    char name[HOST_BYTES]; /* required in the broker's certificate */
    unsigned is_address;   /* name is an IP address */
    X509_STORE *store;     /* trusted CAs; empty with a PSK */
    unsigned has_ca_path;
    X509 *certificate; /* ours; NULL: none */
    STACK_OF(X509) * chain;
    EVP_PKEY *key;
    int64_t own_end_s;
    unsigned char alpn[ALPN_BYTES]; /* as on the wire */
    unsigned alpn_len;
    char psk_identity[PSK_IDENTITY_BYTES]; /* "": no PSK */
    unsigned char psk[PSK_BYTES];
    size_t psk_len;
    unsigned char identity[SHA256_DIGEST_LENGTH]; /* hash of all credentials */
    unsigned lacks_identity;                      /* hashing failed */
    struct tls_session *session; /* the server's; NULL: do not resume */

    /* Results of the handshake.  tls_lock in tls.c guards these fields and
       owners. */
    SSL *ssl; /* Paho's, for use in its callbacks */
    unsigned is_begun;
    unsigned is_alpn_missed;
    int64_t server_end_s;
    char text[TLS_TEXT_BYTES]; /* the first error, or "" */
};

/* workarounds/tls_hook.c reports the handshakes that are ours. */
struct tls_hook {
    /* An SSL object holds a reference for its lifetime.  retain runs under the
       hook's lock. */
    void (*retain)(struct tls *s);
    void (*release)(struct tls *s);
    void (*on_start)(SSL *ssl, struct tls *s);
    void (*on_done)(SSL *ssl, struct tls *s);
    void (*on_alert)(struct tls *s, int alert);
};
/* May be repeated with the same callbacks.  OK or ENOMEM. */
int postbag__paho_tls_hook(const struct tls_hook *callbacks);
/* Report the handshake of an SSL object that we created ourselves. */
void postbag__paho_tls_attach(SSL *ssl, struct tls *s);
/* NULL if the SSL object is not ours. */
struct tls *postbag__paho_tls_of(const SSL *ssl);

/* tls.c, for a tunnel: a client for this attempt on fd, or NULL. */
SSL *postbag__paho_tls_client(struct paho *t, int fd);
/* Record the errors in this thread's OpenSSL queue. */
void postbag__paho_tls_record_errors(struct paho *t);

/* tls_session.c, in the order of their calls.  bind adds to s->identity. */
void postbag__paho_session_bind(struct tls *s, const void *data, size_t len);
void postbag__paho_session_prepare(struct paho *t);
void postbag__paho_session_offer(SSL *ssl, struct tls_session *kept);
/* The broker has accepted the CONNECT. */
void postbag__paho_session_worked(struct tls_session *kept);

/* One attempt to load a private key. */
struct key_attempt {
    /* Sets key, or fills why and returns ELINK or ENOMEM. */
    int (*load)(struct key_attempt *a, struct postbag_fault *why);
    const char *source; /* a URI, or the text of a file */
    size_t source_len;
    const char *option, *path; /* for errors about a key file */
    const char *pin;           /* PIN or password; NULL: none */
    unsigned has_worked;       /* this source and PIN worked in this process */
    unsigned is_asked;         /* OpenSSL wanted the PIN */
    unsigned is_rejected;      /* set by load: never try this PIN again */
    EVP_PKEY *key;
};
/* tls_key_guard.c: call a->load, or repeat the error of its rejection. */
int postbag__paho_key_load(struct key_attempt *a, struct postbag_fault *why);

/* tls_pkcs11.c: load the key that uri names; ELINK or ENOMEM. */
int postbag__paho_pkcs11_load(EVP_PKEY **out, const char *uri, const char *pin,
    struct postbag_fault *why);
/* The same for a URI in a PEM file.  OK without a key if the file has none. */
int postbag__paho_pkcs11_load_pem(EVP_PKEY **out, const struct bytes *file,
    const char *pin, struct postbag_fault *why);
/* tls_token.c: the load function for a URI without a PIN. */
int postbag__paho_token_load(struct key_attempt *a, struct postbag_fault *why);

/* workarounds/tls_write_guard.c: call when the handshake is done. */
void postbag__paho_tls_write_guard(SSL *ssl);

/* tls_files.c.  load fails with ELINK or ENOMEM, and *why names the option and
   the file.  clear frees what load allocated, also after an error. */
int postbag__paho_tls_load(struct tls *out, const char *name,
    const struct postbag_paho_config *c, struct postbag_fault *why);
void postbag__paho_tls_clear(struct tls *s);
/* The certificate's expiry time, in seconds since 1970. */
int64_t postbag__paho_tls_end_of(const X509 *certificate);

/* tls_name.c: copy the common name.  Returns NULL, or why it cannot. */
const char *postbag__paho_common_name(
    const X509 *certificate, char name[POSTBAG_PAHO_NAME_SIZE]);

/* tls_words.c */
/* Describe why the chain was rejected.  code is the X509_V_ERR_ value for the
   certificate at depth (0: the broker's own). */
void postbag__paho_tls_verify_text(char *out, size_t size, int code, int depth,
    X509 *certificate, const struct tls *s);
/* Describe a fatal alert that the broker sent. */
void postbag__paho_tls_alert_text(
    char *out, size_t size, int alert, const struct tls *s);

#endif
