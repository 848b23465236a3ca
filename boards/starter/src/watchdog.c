/* SPDX-License-Identifier: MIT */
#include "watchdog.h"

#include <postbag/stats.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { MAX_LATE_S = 120 };

/* This is sd_notify() without libsystemd.  It does nothing outside a service. */
static void notify(const char *text)
{
    const char *name =
        getenv("NOTIFY_SOCKET"); /* NOLINT(concurrency-mt-unsafe) */
    size_t len = name ? strlen(name) : 0;
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    if (len == 0 || len >= sizeof(to.sun_path))
        return;
    memcpy(to.sun_path, name, len);
    if (name[0] == '@') /* an abstract socket */
        to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return;
    (void)sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&to,
        (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
    (void)close(fd);
}

void watchdog_start(void)
{
    notify("READY=1");
}

/* The empty transaction writes nothing, so it does not wear the flash.  It also
 * works with a full disk, a full outbox or no network, which no restart would cure. */
void watchdog_feed(struct postbag_app *app)
{
    if (postbag_begin(app->writer))
        return;
    postbag_rollback(app->writer);
    if (postbag_late_s(app->engine) < MAX_LATE_S)
        notify("WATCHDOG=1");
}
