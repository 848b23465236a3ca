/* SPDX-License-Identifier: MIT */
#include "state/stall.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/when.h"

enum { WATCH_MS = 5000, PAUSE_MS = 50 };
/* In SQLite's -shm file.  Each commit changes the header. */
enum { HEADER_BYTES = 48, WRITE_LOCK_AT = 120 };

static int has_writer(int fd, char header[HEADER_BYTES])
{
    struct flock lock = {.l_type = F_RDLCK,
        .l_whence = SEEK_SET,
        .l_start = WRITE_LOCK_AT,
        .l_len = 1};

    return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK &&
           pread(fd, header, HEADER_BYTES, 0) == HEADER_BYTES;
}

int stall_is_locked(const char *db_path)
{
    int64_t end_ms = when_boot_ms() + WATCH_MS;
    char real[PATH_MAX];
    char path[PATH_MAX + 8];
    char first[HEADER_BYTES];
    char now[HEADER_BYTES];
    int is_locked;
    int fd;

    if (realpath(db_path, real) == NULL)
        return 0;
    (void)snprintf(path, sizeof(path), "%s-shm", real);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return 0;
    is_locked = has_writer(fd, first);
    while (is_locked && when_boot_ms() < end_ms) {
        (void)poll(NULL, 0, PAUSE_MS);
        is_locked = has_writer(fd, now) && memcmp(first, now, sizeof(now)) == 0;
    }
    (void)close(fd);
    return is_locked;
}

static int is_overdue(int64_t at_ms)
{
    return at_ms > 0 && at_ms < when_boot_ms();
}

int stall_is_hung(const struct report *r)
{
    const struct live *l = &r->live;
    int64_t end_ms = when_boot_ms() + WATCH_MS;
    struct live now;

    if (r->relay != RELAY_RUNS || !l->is_known || !r->has_status)
        return 0;
    if (l->put_seq == r->status.put &&
        !(l->heartbeat_ms > 0 &&
            l->written_ms < when_boot_ms() - l->heartbeat_ms) &&
        !(l->unsaved > 0 && is_overdue(l->save_ms)) &&
        !(strcmp(l->link, "down") == 0 && is_overdue(l->next_try_ms)))
        return 0;
    do {
        (void)poll(NULL, 0, PAUSE_MS);
        live_read(&now, r->live_path);
    } while (now.written_ms == l->written_ms && when_boot_ms() < end_ms);
    return now.written_ms == l->written_ms;
}
