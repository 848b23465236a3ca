/* SPDX-License-Identifier: MIT */
#include "relay/notify.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/when.h"

static pthread_mutex_t feed_lock = PTHREAD_MUTEX_INITIALIZER;
static int64_t next_feed_ms = INT64_MAX;

/* Reads an environment variable.  getenv is unsafe while another thread changes the
 * environment.  The only such change is in no_proxy_apply, where the main thread
 * may unset the proxy variables.  No lock prevents a consumer's thread from calling
 * this function at that moment. */
static const char *variable(const char *name)
{
    return getenv(name); /* NOLINT(concurrency-mt-unsafe) */
}

int notify(const char *text)
{
    const char *name = variable("NOTIFY_SOCKET");
    size_t name_len = name == NULL ? 0 : strlen(name);
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    if (name_len == 0)
        return 0;
    if (name_len >= sizeof(to.sun_path)) {
        errno = ENAMETOOLONG;
        return -1;
    }
    /* NOTIFY_SOCKET is either a path or a name in Linux's abstract socket
     * namespace.  In an abstract name, "@" stands for the leading NUL byte. */
    memcpy(to.sun_path, name, name_len);
    if (name[0] == '@')
        to.sun_path[0] = '\0';
    int s = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (s < 0)
        return -1;
    ssize_t sent = sendto(s, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT,
        (const struct sockaddr *)&to,
        (socklen_t)(offsetof(struct sockaddr_un, sun_path) + name_len));
    int cause = errno;
    (void)close(s);
    errno = cause;
    return sent < 0 ? -1 : 0;
}

int notify_watchdog_ms(void)
{
    const char *text = variable("WATCHDOG_USEC");
    const char *pid = variable("WATCHDOG_PID");
    /* If WATCHDOG_PID is set, the watchdog is meant only for that process, and
     * not for a child that inherited the variables. */
    int is_for_us = pid == NULL || strtol(pid, NULL, 10) == (long)getpid();
    long long us = text != NULL && is_for_us ? strtoll(text, NULL, 10) : 0;

    if (us < 2000)
        return -1;
    return us / 2000 < INT_MAX ? (int)(us / 2000) : INT_MAX;
}

void notify_set_waiting(int is_waiting)
{
    (void)pthread_mutex_lock(&feed_lock);
    next_feed_ms = is_waiting && notify_watchdog_ms() > 0 ? 0 : INT64_MAX;
    (void)pthread_mutex_unlock(&feed_lock);
}

void notify_program_runs(void)
{
    int64_t now_ms = when_boot_ms();

    (void)pthread_mutex_lock(&feed_lock);
    if (now_ms >= next_feed_ms && notify("WATCHDOG=1") == 0)
        next_feed_ms = now_ms + notify_watchdog_ms();
    (void)pthread_mutex_unlock(&feed_lock);
}
