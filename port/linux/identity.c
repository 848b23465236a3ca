/* SPDX-License-Identifier: MIT */
/*
 * Reads small files and the machine id.  Any thread may call these functions.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "linux_port.h"

int postbag__linux_read_file(
    void *ctx, const char *path, void *buf, size_t size, size_t *len_out)
{
    char *at = buf;
    ssize_t got = 1;
    int fd;
    int err = POSTBAG_OK;

    (void)ctx;
    *len_out = 0;
    /* With O_NONBLOCK, the call does not hang if the path is a FIFO. */
    do
        fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    while (fd < 0 && errno == EINTR);
    if (fd < 0)
        return errno == ENOENT ? POSTBAG_ENOTFOUND
                               : postbag__linux_error(errno);
    while (got > 0 && *len_out < size) {
        got = read(fd, at + *len_out, size - *len_out);
        if (got > 0)
            *len_out += (size_t)got;
        else if (got < 0 && errno == EINTR)
            got = 1;
    }
    if (got < 0)
        err = postbag__linux_error(errno);
    (void)close(fd);
    return err;
}

static int is_set_by_kernel(void)
{
    char options[4096] = " ";
    size_t len;

    return postbag__linux_read_file(NULL, "/proc/cmdline", options + 1,
               sizeof(options) - 2, &len) == POSTBAG_OK &&
           strstr(options, " systemd.machine_id=") != NULL;
}

/* Returns 1 if the machine id at `path` changes at each boot.  If the root file
 * system is read-only, systemd generates an id at boot, and mounts it from a tmpfs.
 * So an id on a tmpfs counts as changing, unless the kernel's command line sets
 * it. */
static int is_transient(const char *path)
{
    enum { TMPFS_TYPE = 0x01021994 };
    struct statfs info;

    return statfs(path, &info) == 0 && info.f_type == TMPFS_TYPE &&
           !is_set_by_kernel();
}

/* Reads the machine id, which has 32 hex digits (see machine-id(5)).  On a system
 * without systemd, it comes from D-Bus's file. */
int postbag__linux_machine_id(void *ctx, uint8_t out[16])
{
    static const char *const paths[] = {
        "/etc/machine-id", "/var/lib/dbus/machine-id"};
    static const char digits[] = "0123456789abcdef";
    char text[32];
    size_t len = 0;
    int err = POSTBAG_ENOTFOUND;

    for (size_t i = 0; i < 2 && err != POSTBAG_OK; i++)
        if (!is_transient(paths[i]))
            err = postbag__linux_read_file(
                ctx, paths[i], text, sizeof(text), &len);
    if (err != POSTBAG_OK)
        return err;
    memset(out, 0, 16);
    for (size_t i = 0; i < sizeof(text); i++) {
        const char *digit =
            i < len && text[i] != '\0' ? strchr(digits, text[i]) : NULL;

        if (digit == NULL)
            return POSTBAG_ENOTFOUND;
        out[i / 2] = (uint8_t)(out[i / 2] << 4 | (digit - digits));
    }
    return POSTBAG_OK;
}
