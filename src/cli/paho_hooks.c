/* SPDX-License-Identifier: MIT */
/* The postbag program overrides three library functions that Paho calls:
 * - recv and SSL_read pass the bytes that Paho reads to postbag_paho_note_read.
 *   That lets the relay count PUBACKs with the reason "no matching
 *   subscribers", which Paho reports as plain success.
 * - writev calls postbag_paho_writev, which lets Paho survive a connection
 *   reset over plain TCP. */
/* With fortification, the headers define recv inline, which would clash with the
 * recv below. */
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "postbag/paho.h"

struct ssl_st;

/* The overrides are weak symbols.  In a static link, libc or OpenSSL may define the
 * same function.  The linker then takes that definition, instead of failing on a
 * duplicate symbol. */
#define REPLACEMENT __attribute__((weak, visibility("default")))

REPLACEMENT int SSL_read(struct ssl_st *ssl, void *bytes, int size);

/* In a static link, OpenSSL's own SSL_read wins over our weak one.  So we also
 * link with --wrap, which sends Paho's calls to __wrap_SSL_read. */
int __real_SSL_read(struct ssl_st *ssl, void *bytes, int size);
int __wrap_SSL_read(struct ssl_st *ssl, void *bytes, int size);

int __wrap_SSL_read(struct ssl_st *ssl, void *bytes, int size)
{
    int len = __real_SSL_read(ssl, bytes, size);

    if (len > 0)
        postbag_paho_note_read(bytes, (size_t)len);
    return len;
}

static int (*real_ssl_read)(struct ssl_st *ssl, void *bytes, int size);

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
REPLACEMENT ssize_t recv(int fd, void *bytes, size_t size, int flags)
{
    ssize_t len = recvfrom(fd, bytes, size, flags, NULL, NULL);

    if (len > 0 && (size_t)len <= size)
        postbag_paho_note_read(bytes, (size_t)len);
    return len;
}

static void find_ssl_read(void)
{
    void *found = dlsym(RTLD_NEXT, "SSL_read");

    memcpy(&real_ssl_read, &found, sizeof(found));
}

int SSL_read(struct ssl_st *ssl, void *bytes, int size)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int len;

    (void)pthread_once(&once, find_ssl_read);
    len = real_ssl_read(ssl, bytes, size);
    if (len > 0)
        postbag_paho_note_read(bytes, (size_t)len);
    return len;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t writev(int fd, const struct iovec *parts, int count)
{
    return postbag_paho_writev(fd, parts, count);
}
