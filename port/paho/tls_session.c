/* SPDX-License-Identifier: MIT */
/*
 * Resumes TLS sessions, which saves sending both certificate chains.  A transport
 * keeps the last session of each broker in memory.
 *
 * In a resumed handshake, neither side checks a certificate.  So we try to resume
 * only if all of these are true:
 * - Our credentials are unchanged, and our certificate has not expired.
 * - The broker's stored chain is still valid under the current trust store.
 * - The last full handshake was less than a day ago.  This lets the broker check
 *   our certificate again each day.
 */
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>

#include "tls_state.h"

enum { LIFETIME_S = 86400 };

struct tls_session {
    SSL_SESSION *last;
    /* The broker's certificate chain, from the last full handshake. */
    STACK_OF(X509) * chain;
    time_t verified_s; /* the time of that handshake */
    unsigned char identity[SHA256_DIGEST_LENGTH];
    _Atomic unsigned has_worked; /* the last handshake led to a connection */
    _Atomic unsigned is_offered; /* this attempt tries to resume `last` */
};

static void forget(struct tls_session *kept)
{
    SSL_SESSION_free(kept->last);
    sk_X509_pop_free(kept->chain, X509_free);
    kept->last = NULL;
    kept->chain = NULL;
}

void postbag__paho_session_free(struct tls_session *kept)
{
    if (kept == NULL || postbag__paho_exit_phase() == EXIT_NO_OPENSSL)
        return;
    forget(kept);
    free(kept);
}

void postbag__paho_session_bind(struct tls *s, const void *data, size_t len)
{
    unsigned char both[2 * sizeof(s->identity)];
    memcpy(both, s->identity, sizeof(s->identity));
    if (SHA256(data, len, both + sizeof(s->identity)) == NULL ||
        SHA256(both, sizeof(both), s->identity) == NULL)
        s->lacks_identity = 1;
}

static void bind_text(struct tls *s, const char *text)
{
    postbag__paho_session_bind(s, text, text != NULL ? strlen(text) : 0);
}

static unsigned is_trusted(const struct tls *s, STACK_OF(X509) * chain)
{
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    unsigned is_good = ctx != NULL &&
                       X509_STORE_CTX_init(ctx, s->store,
                           sk_X509_value(chain, 0), chain) == 1 &&
                       X509_verify_cert(ctx) == 1;
    X509_STORE_CTX_free(ctx);
    return is_good;
}

static unsigned may_resume(const struct tls *s, const struct tls_session *kept)
{
    time_t now_s = postbag__paho_now_s(CLOCK_REALTIME);
    return kept->has_worked && kept->chain != NULL &&
           (uint64_t)(now_s - kept->verified_s) < LIFETIME_S &&
           (s->certificate == NULL || now_s < s->own_end_s) &&
           memcmp(kept->identity, s->identity, sizeof(s->identity)) == 0 &&
           is_trusted(s, kept->chain);
}

void postbag__paho_session_prepare(struct paho *t)
{
    struct tls *s = t->tls;
    struct server *server = &t->servers.list[t->server];
    (void)ERR_set_mark();
    bind_text(s, t->username);
    bind_text(s, t->password);
    if (server->session == NULL)
        server->session = calloc(1, sizeof(*server->session));
    if (server->session != NULL && !s->lacks_identity && s->psk_len == 0) {
        s->session = server->session;
        if (!may_resume(s, s->session))
            forget(s->session);
        memcpy(s->session->identity, s->identity, sizeof(s->identity));
        s->session->is_offered = 0;
    }
    (void)ERR_pop_to_mark();
}

/* OpenSSL calls this with each new TLS session, and we store it for the next
 * attempt.  When a connection breaks, OpenSSL invalidates the session object that
 * it used.  So the stored object is never shared with a connection: it is a copy,
 * and each attempt gets a further copy. */
static int on_session(SSL *ssl, SSL_SESSION *session)
{
    struct tls_session *kept = postbag__paho_tls_of(ssl)->session;
    if (!SSL_session_reused(ssl)) {
        forget(kept);
        kept->chain = X509_chain_up_ref(SSL_get0_verified_chain(ssl));
        kept->verified_s = postbag__paho_now_s(CLOCK_REALTIME);
    }
    SSL_SESSION_free(kept->last);
    kept->last = SSL_SESSION_dup(session);
    return 0;
}

void postbag__paho_session_offer(SSL *ssl, struct tls_session *kept)
{
    /* The calls below change settings of the SSL_CTX.  That is safe, because no
     * other connection uses this SSL_CTX. */
    SSL_CTX *context = SSL_get_SSL_CTX(ssl);
    SSL_SESSION *copy = kept->last != NULL ? SSL_SESSION_dup(kept->last) : NULL;
    (void)SSL_CTX_set_session_cache_mode(
        context, SSL_SESS_CACHE_CLIENT | SSL_SESS_CACHE_NO_INTERNAL);
    SSL_CTX_sess_set_new_cb(context, on_session);
    kept->is_offered = copy != NULL && SSL_set_session(ssl, copy) == 1;
    kept->has_worked = 0;
    SSL_SESSION_free(copy);
}

void postbag__paho_session_worked(struct tls_session *kept)
{
    kept->has_worked = 1;
}

unsigned postbag__paho_session_failed(const struct paho *t)
{
    return t->tls != NULL && t->tls->session != NULL &&
           t->tls->session->is_offered;
}
