/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.12 to 1.3.16: a double free after a failed write.
 *
 * When writing a PUBLISH fails, Paho frees its topic and payload twice: first with
 * its record of the send, and again with the session.  A PAHO_HIGH_PERFORMANCE
 * build then aborts.  An ordinary build detects the second free, unless the address
 * has been allocated again.
 *
 * So Paho must never see a write fail.  When one fails, we shut the socket down and
 * report the bytes as written.  Paho's next read then finds the connection closed.
 * No message is lost, because only a PUBACK settles a message.
 *
 * How the failure is hidden depends on the connection:
 * - With TLS, an OpenSSL callback hides it (tls_write_guard.c).
 * - Over plain TCP, Paho calls writev directly, so writev must be replaced.  A
 *   library must not replace it unasked, so the program has to do that: see
 *   postbag_paho_writev in paho.h.
 * - If Paho connects through our loopback tunnel (tunnel.c), a write cannot fail,
 *   because the tunnel never closes first.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "workarounds.h"

/* The replacement for writev sees all writes of the program, and must recognise our
 * sockets.  We mark a socket by setting its I/O signal (F_SETSIG) to MARK or
 * DIVERTED_MARK.  No other code would choose these signals.  They are never raised,
 * because the sockets do not use O_ASYNC.  Unlike a table of descriptors, such a
 * mark needs no lock and disappears when the socket is closed. */
#define MARK SIGPIPE
#define DIVERTED_MARK SIGTTOU

/* The function that handles the writes on sockets with DIVERTED_MARK; see
 * deferred_pubacks.c.  While it is NULL, no socket is diverted.
 * postbag_paho_writev then skips the system call that checks for that mark. */
static writev_function *_Atomic diversion;

/* postbag_paho_writev returns 0 if its argument `parts` points here.  So passing
 * `probe` to writev shows whether writev is routed to postbag_paho_writev. */
static const struct iovec probe;

void postbag__paho_write_guard_mark(int fd)
{
    (void)fcntl(fd, F_SETSIG, MARK);
}

int postbag__paho_write_guard_divert(int fd, writev_function *to)
{
    diversion = to;
    return fcntl(fd, F_SETSIG, DIVERTED_MARK) == 0 ? POSTBAG_OK : POSTBAG_ELINK;
}

static int mark_of(int fd)
{
    int saved = errno;
    int mark = fcntl(fd, F_GETSIG);
    errno = saved;
    return mark;
}

static int is_ours(int fd)
{
    int mark = mark_of(fd);
    return mark == MARK || mark == DIVERTED_MARK;
}

ssize_t postbag__paho_guarded_writev(
    int fd, const struct iovec *parts, int count)
{
    ssize_t written = syscall(SYS_writev, fd, parts, count);
    if (written >= 0 || errno == EAGAIN || !is_ours(fd))
        return written;
    (void)shutdown(fd, SHUT_RDWR);
    size_t total = 0;
    for (int i = 0; i < count; i++)
        total += parts[i].iov_len;
    return (ssize_t)total;
}

ssize_t postbag_paho_writev(int fd, const struct iovec *parts, int count)
{
    if (parts == &probe)
        return 0;
    writev_function *to = diversion;
    return to != NULL && mark_of(fd) == DIVERTED_MARK
               ? to(fd, parts, count)
               : postbag__paho_guarded_writev(fd, parts, count);
}

unsigned postbag__paho_write_guard_is_installed(void)
{
    return writev(-1, &probe, 1) == 0;
}

const char *postbag__paho_write_guard_warning(struct postbag_transport *base)
{
    unsigned is_high_performance = 0;
    (void)postbag_paho_version(&is_high_performance);
    const struct servers *servers = &postbag__paho_of(base)->servers;
    if (!is_high_performance || servers->is_tls || !servers->has_direct ||
        postbag__paho_write_guard_is_installed())
        return NULL;
    return "Paho was built with PAHO_HIGH_PERFORMANCE: over tcp:// a connection"
           " reset can abort this process; use ssl://, an ordinary build of"
           " Paho, or postbag_paho_writev (paho.h)";
}
