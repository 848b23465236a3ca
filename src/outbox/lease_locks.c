/* SPDX-License-Identifier: MIT */
/* Lock files that show whether a destination's relay and standby are alive. */
#include "outbox/lease_locks.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/side_file.h"

char *postbag__lease_lock_path(const char *db_path, const char *dest, int file)
{
    size_t size = strlen(db_path) + strlen(dest) + sizeof("-relay2-.standby");
    char *path = postbag__alloc(size);

    if (path != NULL)
        (void)snprintf(path, size, "%s-relay%s-%s%s", db_path,
            file == LEASE_SECOND ? "2" : "", dest,
            file == LEASE_STANDBY ? ".standby" : "");
    return path;
}

int postbag__lease_locks_open(struct lease_locks *k,
    const struct postbag_port *port, const struct log *log, const char *db_path,
    const char *dest)
{
    *k = (struct lease_locks){.port = port, .log = log, .db_path = db_path};
    for (int i = 0; i < LEASE_FILES; i++) {
        k->paths[i] = postbag__lease_lock_path(db_path, dest, i);
        if (k->paths[i] == NULL)
            return POSTBAG_ENOMEM;
    }
    return POSTBAG_OK;
}

static void unlock(struct lease_locks *k, int file)
{
    if (k->held[file] != NULL)
        k->port->unlock_file(k->port->ctx, k->held[file]);
    k->held[file] = NULL;
}

void postbag__lease_locks_close(struct lease_locks *k)
{
    for (int i = 0; i < LEASE_FILES; i++) {
        unlock(k, i);
        postbag__free(k->paths[i]);
        k->paths[i] = NULL;
    }
}

/* Locks one file.  Also returns OK if we have locked it already. */
static int lock(struct lease_locks *k, int file)
{
    struct postbag_fault why;
    int err;

    if (k->held[file] != NULL)
        return POSTBAG_OK;
    err = postbag__side_lock(
        k->port, k->db_path, k->paths[file], &k->held[file], &why);
    if (err != POSTBAG_OK && err != POSTBAG_EBUSY && !k->has_warned) {
        postbag__log_fault(
            k->log, POSTBAG_LOG_WARNING, "a takeover may be slow", &why);
        k->has_warned = 1;
    }
    return err;
}

void postbag__lease_locks_release(struct lease_locks *k)
{
    unlock(k, LEASE_FIRST);
    unlock(k, LEASE_SECOND);
}

int postbag__lease_locks_claim(struct lease_locks *k)
{
    int err = lock(k, LEASE_FIRST);

    if (err == POSTBAG_OK)
        err = lock(k, LEASE_SECOND);
    if (err != POSTBAG_OK)
        postbag__lease_locks_release(k);
    return err;
}

void postbag__lease_locks_own(struct lease_locks *k)
{
    unlock(k, LEASE_STANDBY);
    if (lock(k, LEASE_FIRST) == POSTBAG_OK)
        unlock(k, LEASE_SECOND);
    else
        (void)lock(k, LEASE_SECOND);
}

/* Locks the standby file, to show the active relay that a standby exists.  A
 * failure is ignored: if another standby has locked the file, the active relay
 * sees that lock instead. */
void postbag__lease_locks_stand_by(struct lease_locks *k)
{
    (void)lock(k, LEASE_STANDBY);
}

int postbag__lease_locks_see_standby(struct lease_locks *k)
{
    int err = lock(k, LEASE_STANDBY);

    unlock(k, LEASE_STANDBY);
    return err != POSTBAG_OK;
}
