/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.12 to 1.3.16: a double free after a failed write,
 * here for TLS.  write_guard.c describes the fault.
 *
 * It also keeps an error message: with TLS 1.3 a broker rejects our certificate
 * after our handshake is done, with an alert, and hangs up.  If Paho saw its
 * CONNECT fail, it would give up without reading that alert.
 */
#include <sys/socket.h>

#include "tls_state.h"

/* NOLINTNEXTLINE(readability-function-size): the type is OpenSSL's */
static long on_write(BIO *bio, int what, const char *data, size_t len, int i,
    long l, int result, size_t *written)
{
    (void)data;
    (void)i;
    (void)l;
    if (what != (BIO_CB_WRITE | BIO_CB_RETURN) || result > 0 ||
        BIO_should_retry(bio))
        return result;
    (void)shutdown((int)BIO_get_fd(bio, NULL), SHUT_RDWR);
    *written = len;
    return 1;
}

void postbag__paho_tls_write_guard(SSL *ssl)
{
    BIO_set_callback_ex(SSL_get_wbio(ssl), on_write);
#ifdef SSL_OP_IGNORE_UNEXPECTED_EOF
    /* After an EOF without close_notify, OpenSSL 3 would fail the next write
       before it reaches the socket, and Paho may write once more before it
       closes.  Truncation does no harm: MQTT packets state their length. */
    (void)SSL_set_options(ssl, SSL_OP_IGNORE_UNEXPECTED_EOF);
#endif
}
