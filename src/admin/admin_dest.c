/* SPDX-License-Identifier: MIT */
/*
 * Admin calls that add, remove and pause destinations.  They run on the caller's
 * thread.
 */
#include "admin/admin.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/side_file.h"
#include "outbox/dest_store.h"
#include "outbox/lease.h"
#include "schema/schema.h"

int postbag_admin_dest_add(
    struct postbag_admin *a, const char *name, enum postbag_from from)
{
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK && (name == NULL || (unsigned)from > 1))
        err = postbag__fail(&a->db.fault, POSTBAG_EINVAL,
            "a destination needs a name and a start, now or oldest");
    return err == POSTBAG_OK ? postbag__dest_add(&a->db, name, from) : err;
}

static int lock_one(struct postbag_admin *a, const char *name, int is_second,
    struct postbag_lock **lock)
{
    char *path =
        postbag__lease_lock_path(postbag__db_path(&a->db), name, is_second);
    int err;

    if (path == NULL)
        return postbag__fail(&a->db.fault, POSTBAG_ENOMEM, "no memory");
    err = postbag__side_lock(
        a->port, postbag__db_path(&a->db), path, lock, &a->db.fault);
    postbag__free(path);
    if (err == POSTBAG_EBUSY)
        return postbag__fail(&a->db.fault, POSTBAG_ESTATE,
            "a relay owns destination %s: stop it first", name);
    return err;
}

int postbag_admin_dest_remove(struct postbag_admin *a, const char *name)
{
    struct postbag_lock *locks[2] = {NULL, NULL};
    int err = postbag__admin_writable(a);

    if (err == POSTBAG_OK && name == NULL)
        err = postbag__fail(
            &a->db.fault, POSTBAG_EINVAL, "the destination's name is NULL");
    if (err == POSTBAG_OK)
        err = postbag__schema_find_dest(&a->db, name);
    /* Take both lock files, because a relay needs only one to own the destination. */
    for (int i = 0; i < 2 && err == POSTBAG_OK; i++)
        err = lock_one(a, name, i, &locks[i]);
    if (err == POSTBAG_OK)
        err = postbag__dest_remove(&a->db, name);
    for (int i = 0; i < 2; i++)
        if (locks[i] != NULL)
            a->port->unlock_file(a->port->ctx, locks[i]);
    return err;
}

int postbag_admin_pause(
    struct postbag_admin *a, const char *dest, unsigned is_paused)
{
    int err = postbag__admin_writable(a);

    if (err != POSTBAG_OK)
        return err;
    return postbag__dest_pause(
        &a->db, postbag__admin_dest(dest), is_paused != 0);
}
