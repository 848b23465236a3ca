/* SPDX-License-Identifier: MIT */
/* See side_file.h. */
#include "base/side_file.h"

#include <errno.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"

/* Fills *why from errno, unless `err` is OK or EBUSY.  Call it directly after
 * the port function that returned `err`.  Set errno to 0 before calling that
 * port function, because a port may fail without setting errno. */
static int explain(
    struct postbag_fault *why, int err, const char *what, const char *path)
{
    int errnum = errno;

    if (err == POSTBAG_OK || err == POSTBAG_EBUSY)
        return err;
    return postbag__fail_file(why, err, what, path, errnum);
}

const char *postbag__side_reason(const struct postbag_fault *fault)
{
    if (fault->cause == 0)
        return postbag_error_text(fault->code);
    return strerror(fault->cause); /* NOLINT(concurrency-mt-unsafe) */
}

void postbag__side_inherit(
    const struct postbag_port *port, const char *db_path, const char *path)
{
    if (POSTBAG__PORT_HAS(port, inherit_access))
        port->inherit_access(port->ctx, path, db_path);
}

int postbag__side_lock(const struct postbag_port *port, const char *db_path,
    const char *path, struct postbag_lock **out, struct postbag_fault *why)
{
    int err;

    errno = 0;
    err = port->lock_file(port->ctx, path, out);
    if (err == POSTBAG_OK)
        postbag__side_inherit(port, db_path, path);
    return explain(why, err, "the file cannot be locked", path);
}

int postbag__side_replace(const struct postbag_port *port, const char *db_path,
    const char *path, const void *buf, size_t len, struct postbag_fault *why)
{
    int err;

    if (POSTBAG__PORT_HAS(port, make_directory))
        port->make_directory(port->ctx, path, db_path);
    errno = 0;
    err = port->replace_file(port->ctx, path, buf, len);
    if (err == POSTBAG_OK)
        postbag__side_inherit(port, db_path, path);
    return explain(why, err, "the file cannot be written", path);
}

int postbag__side_overwrite(const struct postbag_port *port,
    const char *db_path, const char *path, const void *buf, size_t len,
    struct postbag_fault *why)
{
    if (!POSTBAG__PORT_HAS(port, overwrite_file) ||
        port->overwrite_file(port->ctx, path, buf, len) != POSTBAG_OK)
        return postbag__side_replace(port, db_path, path, buf, len, why);
    postbag__side_inherit(port, db_path, path);
    return POSTBAG_OK;
}

int postbag__side_read(const struct postbag_port *port, const char *path,
    void *buf, size_t size, size_t *len_out, struct postbag_fault *why)
{
    int err;

    errno = 0;
    err = port->read_file(port->ctx, path, buf, size, len_out);
    return explain(why, err, "the file cannot be read", path);
}

static int fail_mounted(const char *db_path, struct postbag_fault *why)
{
    return postbag__fail_file(why, POSTBAG_ESTORAGE,
        "a database that is mounted alone gets corrupted: mount the folder",
        db_path, 0);
}

int postbag__mount_check(const struct postbag_port *port, const char *db_path,
    struct postbag_fault *why)
{
    return port->storage_check != NULL &&
                   port->storage_check(port->ctx, db_path) == POSTBAG_ESTATE
               ? fail_mounted(db_path, why)
               : POSTBAG_OK;
}

int postbag__storage_check(const struct postbag_port *port, const char *db_path,
    struct postbag_fault *why)
{
    int err;

    errno = 0;
    err = port->storage_check(port->ctx, db_path);
    if (err == POSTBAG_OK)
        return err;
    if (err == POSTBAG_ESTATE)
        return fail_mounted(db_path, why);
    if (err == POSTBAG_ESTORAGE)
        return postbag__fail_file(why, err,
            "a network file system cannot hold an outbox", db_path, 0);
    return postbag__fail_file(
        why, err, "cannot query the file system", db_path, errno);
}
