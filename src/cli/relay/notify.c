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

/* No other thread changes the environment. */
static const char *told(const char *name)
{
    return getenv(name); /* NOLINT(concurrency-mt-unsafe) */
}

/* NOTIFY_SOCKET is a path, or a name in Linux's abstract namespace with "@" for
 * the leading NUL.  Returns 1, 0 if it is unset, or -1 with errno set. */
static int address_of(struct sockaddr_un *out, socklen_t *len_out)
{
    const char *name = told("NOTIFY_SOCKET");
    size_t len = name == NULL ? 0 : strlen(name);

    if (len == 0)
        return 0;
    if (len >= sizeof(out->sun_path)) {
        errno = ENAMETOOLONG;
        return -1;
    }
    memset(out, 0, sizeof(*out));
    out->sun_family = AF_UNIX;
    memcpy(out->sun_path, name, len);
    if (name[0] == '@')
        out->sun_path[0] = '\0';
    *len_out = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    return 1;
}

int notify(const char *text)
{
    struct sockaddr_un to;
    socklen_t len = 0;
    int is_wanted = address_of(&to, &len);
    int s;
    int err;

    if (is_wanted <= 0)
        return is_wanted;
    s = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (s < 0)
        return -1;
    err = sendto(s, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT,
              (const struct sockaddr *)&to, len) < 0
              ? errno
              : 0;
    (void)close(s);
    errno = err;
    return err == 0 ? 0 : -1;
}

/* The watchdog applies to the process in WATCHDOG_PID, not to its children. */
static int is_for_us(void)
{
    const char *pid = told("WATCHDOG_PID");

    return pid == NULL || strtol(pid, NULL, 10) == (long)getpid();
}

int notify_watchdog_ms(void)
{
    const char *text = told("WATCHDOG_USEC");
    long long us = text == NULL || !is_for_us() ? 0 : strtoll(text, NULL, 10);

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
