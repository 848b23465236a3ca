/* SPDX-License-Identifier: MIT */
/*
 * Configures the TLS handshake of a connection attempt, and records its result.
 * The settings are the broker's expected name, the trust store, the client
 * certificate, ALPN and PSK.
 *
 * workarounds/tls_hook.c calls this module with Paho's SSL object, and we apply
 * the settings to that object ourselves.
 *
 * If that call never comes or a setting fails, the handshake must fail too, so
 * that CONNECT and its password are never sent.  To ensure this, we configure
 * Paho to verify the certificate chain but give it no trust store, not even the
 * system's.  We set the trust store only after all other settings have
 * succeeded.
 */
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#include "last_checked.h"
#include "tls_state.h"
#include "workarounds/workarounds.h"

/* Guards the results in struct tls. */
static pthread_mutex_t tls_lock = PTHREAD_MUTEX_INITIALIZER;

static void retain(struct tls *s)
{
    s->owners++;
}

static void release(struct tls *s)
{
    unsigned owners = --s->owners;
    if (owners > 0 || postbag__paho_exit_phase() == EXIT_NO_OPENSSL)
        return;
    postbag__paho_tls_clear(s);
    free(s);
}

/* Keep only the first error: later ones follow from it. */
static void record_error(struct tls *s, const char *text)
{
    pthread_mutex_lock(&tls_lock);
    if (s->text[0] == '\0')
        (void)snprintf(s->text, sizeof(s->text), "%s", text);
    pthread_mutex_unlock(&tls_lock);
}

/* ---- the handshake, on Paho's threads ------------------------------------ */

/* OpenSSL's verify callback.  It records why a certificate was rejected, and never
 * changes OpenSSL's verdict. */
static int on_verify(int is_good, X509_STORE_CTX *ctx)
{
    char text[TLS_TEXT_BYTES];
    const SSL *ssl =
        X509_STORE_CTX_get_ex_data(ctx, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *s = postbag__paho_tls_of(ssl);
    X509 *certificate = X509_STORE_CTX_get_current_cert(ctx);
    if (is_good || s == NULL || certificate == NULL)
        return is_good;
    postbag__paho_tls_verify_text(text, sizeof(text),
        X509_STORE_CTX_get_error(ctx), X509_STORE_CTX_get_error_depth(ctx),
        certificate, s);
    record_error(s, text);
    return 0;
}

static void on_alert(struct tls *s, int alert)
{
    char text[TLS_TEXT_BYTES];
    if (alert >> 8 != SSL3_AL_FATAL)
        return;
    postbag__paho_tls_alert_text(text, sizeof(text), alert & 0xff, s);
    record_error(s, text);
}

#ifndef OPENSSL_NO_PSK
static unsigned on_psk(SSL *ssl, const char *hint, char *identity,
    unsigned identity_size, unsigned char *key, unsigned key_size)
{
    const struct tls *s = postbag__paho_tls_of(ssl);
    (void)hint;
    if (s == NULL || s->psk_len > key_size ||
        strlen(s->psk_identity) >= identity_size)
        return 0;
    memcpy(identity, s->psk_identity, strlen(s->psk_identity) + 1);
    memcpy(key, s->psk, s->psk_len);
    return (unsigned)s->psk_len;
}
#endif

/* Sets the name or IP address that the broker's certificate must have.  A name is
 * also sent as SNI.  An address is not, because RFC 6066, section 3, forbids
 * that. */
static unsigned set_name(SSL *ssl, struct tls *s)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(ssl);
    if (s->is_address)
        return X509_VERIFY_PARAM_set1_ip_asc(param, s->name) == 1 &&
               SSL_set_tlsext_host_name(ssl, NULL) == 1;
    if (X509_VERIFY_PARAM_set1_host(param, s->name, 0) == 1)
        return SSL_set_tlsext_host_name(ssl, s->name) == 1;
    /* OpenSSL 4 checks the name's syntax, and refuses a single letter too. */
    char text[TLS_TEXT_BYTES];
    (void)snprintf(text, sizeof(text),
        "OpenSSL refuses \"%.64s\" as a host name; see server_name", s->name);
    record_error(s, text);
    return 0;
}

/* Sets our client certificate, key and chain, if we have them.
 * SSL_use_cert_and_key would be shorter, but it fails with a key from libp11's
 * PKCS#11 provider. */
static unsigned set_certificate(SSL *ssl, const struct tls *s)
{
    return s->certificate == NULL ||
           (SSL_use_certificate(ssl, s->certificate) == 1 &&
               SSL_use_PrivateKey(ssl, s->key) == 1 &&
               SSL_set1_chain(ssl, s->chain) == 1);
}

static unsigned set_alpn(SSL *ssl, const struct tls *s)
{
    return s->alpn_len == 0 ||
           SSL_set_alpn_protos(ssl, s->alpn, s->alpn_len) == 0;
}

/* Sets up the pre-shared key (PSK), if there is one.  Only PSK cipher suites are
 * allowed, so that the broker cannot authenticate with a certificate instead.  TLS
 * is limited to 1.2, because not every broker supports a PSK with 1.3. */
static unsigned set_psk(SSL *ssl, const struct tls *s)
{
    if (s->psk_len == 0)
        return 1;
#ifndef OPENSSL_NO_PSK
    SSL_set_psk_client_callback(ssl, on_psk);
#endif
    return SSL_set_max_proto_version(ssl, TLS1_2_VERSION) == 1 &&
           SSL_set_cipher_list(ssl, "kECDHEPSK:kDHEPSK:kPSK") == 1;
}

static void on_start(SSL *ssl, struct tls *s)
{
    SSL_set_verify(ssl, SSL_VERIFY_PEER, on_verify);
    if (!set_name(ssl, s) || !set_certificate(ssl, s) || !set_alpn(ssl, s) ||
        !set_psk(ssl, s) || SSL_set1_verify_cert_store(ssl, s->store) != 1) {
        const char *why = ERR_reason_error_string(ERR_peek_last_error());
        record_error(s, why != NULL ? why : "out of memory");
    } else if (s->session != NULL) {
        postbag__paho_session_offer(ssl, s->session);
    }
    /* Turn Nagle's algorithm off now, so that it does not delay the CONNECT. */
    postbag__paho_socket_no_delay(SSL_get_fd(ssl));
    s->is_begun = 1;
}

static void on_done(SSL *ssl, struct tls *s)
{
    const unsigned char *alpn = NULL;
    unsigned alpn_len = 0;
    X509 *server = SSL_get1_peer_certificate(ssl);
    int64_t end = server != NULL
                      ? postbag__paho_tls_seconds(X509_get0_notAfter(server))
                      : 0;
    unsigned lacks_alt_name =
        server != NULL && !s->is_address &&
        X509_check_host(
            server, s->name, 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) == 0;
    X509_free(server);
    SSL_get0_alpn_selected(ssl, &alpn, &alpn_len);
    postbag__paho_tls_write_guard(ssl);
    pthread_mutex_lock(&tls_lock);
    s->ssl = ssl;
    s->server_end_s = end;
    s->lacks_alt_name = lacks_alt_name;
    s->is_alpn_missed = s->alpn_len > 0 && alpn_len == 0;
    pthread_mutex_unlock(&tls_lock);
}

static const struct tls_hook callbacks = {
    .retain = retain,
    .release = release,
    .on_start = on_start,
    .on_done = on_done,
    .on_alert = on_alert,
};

/* ---- the attempt --------------------------------------------------------- */

int postbag__paho_tls_prepare(struct paho *t, struct postbag_fault *why)
{
    if (!t->servers.is_tls)
        return POSTBAG_OK;
    const char *name = t->config.server_name;
    if (postbag__paho_tls_hook(&callbacks) == POSTBAG_OK)
        t->tls = calloc(1, sizeof(*t->tls));
    if (t->tls == NULL)
        return postbag__paho_no_memory(why);
    t->tls->owners = 1;
    t->tls->first_folder = t->first_folder;
    int err = postbag__paho_tls_load(
        t->tls, name != NULL ? name : t->host_name, &t->config, why);
    t->certificate_name[0] = '\0';
    if (t->tls->certificate != NULL)
        (void)postbag__paho_common_name(
            t->tls->certificate, t->certificate_name);
    if (err == POSTBAG_OK)
        postbag__paho_session_prepare(t);
    return err;
}

void postbag__paho_tls_end(struct paho *t)
{
    postbag__paho_tls_forget(t);
    if (t->tls != NULL)
        release(t->tls);
    t->tls = NULL;
}

void postbag__paho_tls_report(const struct paho *t, struct postbag_link *link)
{
    if (t->tls == NULL)
        return;
    if (t->tls->session != NULL)
        postbag__paho_session_worked(t->tls->session);
    pthread_mutex_lock(&tls_lock);
    link->own_certificate_end_s = t->tls->own_end_s;
    link->server_certificate_end_s = t->tls->server_end_s;
    pthread_mutex_unlock(&tls_lock);
}

const char *postbag__paho_certificate_warning(struct postbag_transport *base)
{
    const struct tls *s = postbag__paho_of(base)->tls;
    pthread_mutex_lock(&tls_lock);
    unsigned lacks_alt_name = s != NULL && s->lacks_alt_name;
    pthread_mutex_unlock(&tls_lock);
    return lacks_alt_name ? "the broker's certificate has the host only as its "
                            "common name, which OpenSSL 4.1 ignores; add "
                            "subjectAltName DNS:HOST"
                          : NULL;
}

unsigned postbag__paho_tls_why(const struct paho *t, char *out, size_t size)
{
    out[0] = '\0';
    if (t->tls == NULL)
        return 0;
    pthread_mutex_lock(&tls_lock);
    (void)snprintf(out, size, "%s%s", t->tls->text,
        !t->tls->is_alpn_missed   ? ""
        : t->tls->text[0] != '\0' ? "; it accepted no alpn protocol"
                                  : "the broker accepted no alpn protocol");
    pthread_mutex_unlock(&tls_lock);
    return out[0] != '\0';
}

unsigned postbag__paho_tls_is_begun(const struct paho *t)
{
    return t->tls != NULL && t->tls->is_begun;
}

/* Returns a hint at the likely cause of OpenSSL's handshake error `reason`, or ""
 * if there is none.  The hint is worded as a question, and is appended to the error
 * text. */
static const char *hint(const char *reason)
{
    static const char *const no_tls[] = {
        "unexpected eof", "wrong version number", "packet length too long"};
    for (size_t i = 0; i < sizeof(no_tls) / sizeof(no_tls[0]); i++) {
        if (strncmp(reason, no_tls[i], strlen(no_tls[i])) == 0)
            return "; does this port speak TLS?";
    }
    return "";
}

/* Records the reason from one line of OpenSSL's error queue.  The line has the form
 * thread:error:code:library:function:reason:file:line:... */
static int on_error(const char *line, size_t len, void *ctx)
{
    struct paho *t = ctx;
    char text[TLS_TEXT_BYTES];
    const char *end = line + len;
    for (int i = 0; i < 5 && line != NULL; i++) {
        line = memchr(line, ':', (size_t)(end - line));
        line = line != NULL ? line + 1 : NULL;
    }
    if (line == NULL || t->tls == NULL)
        return 1;
    const char *colon = memchr(line, ':', (size_t)(end - line));
    int reason_len = (int)((colon != NULL ? colon : end) - line);
    if (postbag__paho_tls_is_begun(t))
        (void)snprintf(
            text, sizeof(text), "%.*s%s", reason_len, line, hint(line));
    else
        (void)snprintf(text, sizeof(text),
            "%.*s; is Paho %s newer than " LAST_CHECKED
            ", or does it have a second copy of OpenSSL?",
            reason_len, line, postbag_paho_version(NULL));
    record_error(t->tls, text);
    return 1;
}

void postbag__paho_tls_options(struct paho *t, MQTTAsync_SSLOptions *out)
{
    *out = (MQTTAsync_SSLOptions)MQTTAsync_SSLOptions_initializer;
    out->enableServerCertAuth = 1;
    out->disableDefaultTrustStore = 1;
    /* Turn off Paho's host name check, because Paho is given only an IP address.
     * set_name() makes OpenSSL check the name instead. */
    out->verify = 0;
    out->ssl_error_cb = on_error;
    out->ssl_error_context = t;
}

/* Creates a TLS client on the tunnel's socket `fd`.  The client must verify the
 * broker, but on purpose it starts with no trusted certificates.  on_start() adds
 * them when it applies our TLS settings.  If that step is ever missed, the
 * handshake fails instead of accepting an unverified broker. */
SSL *postbag__paho_tls_client(struct paho *t, int fd)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = context != NULL ? SSL_new(context) : NULL;
    SSL_CTX_free(context);
    if (ssl == NULL || SSL_set_fd(ssl, fd) != 1) {
        SSL_free(ssl);
        return NULL;
    }
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL);
    SSL_set_connect_state(ssl);
    postbag__paho_tls_attach(ssl, t->tls);
    return ssl;
}

void postbag__paho_tls_record_errors(struct paho *t)
{
    ERR_print_errors_cb(on_error, t);
}
