/* SPDX-License-Identifier: MIT */
/*
 * A template for a new port.  FILL marks each place that you must complete.
 * The file compiles unchanged, but the unfilled functions return POSTBAG_EIO,
 * so that postbag_open fails instead of starting a faulty relay.
 *
 * postbag/port.h is the contract.  It is best to fill in the functions of this
 * file from top to bottom.  SQLite must be thread-safe, and its VFS must let
 * connections share a WAL.
 *
 * Checklist.  When the port passes its tests, review these points by hand:
 *
 * - `wall_ms`, `mono_us`, `boot_id`: mono_us keeps counting during suspend.
 *   Otherwise two relays can hold one lease.
 * - `random`, `uuid`: They wait for entropy at boot.  Otherwise gateways can
 *   generate equal ids.
 * - `wake_new`, `wake_free`, `wake`, `wait`, `gate_new`, `gate_free`,
 *   `gate_enter`, `gate_leave`: No timeout uses the wall clock.
 * - `thread_start`, `thread_join`, `in_handler`: No thread runs at idle priority,
 *   because it may hold the write lock.
 * - `lock_file`, `unlock_file`: The lock also excludes the same process, which
 *   F_SETLK does not.
 * - `wake_watch`, `file_id`, `file_size`: They never open the file, because
 *   closing it drops SQLite's locks.
 * - `at_thread_exit`, `defer_cancel`, `test_cancel`: They work on threads that the
 *   application has created.
 * - `create_file`: It leaves an existing file alone, and does not open it.
 * - `claim_locks`: It changes the locks of no other database, and calls any hook
 *   that SQLite already has.
 * - `inherit_access`, `make_directory`, `resize_spare`, `prepare_shm`: They follow
 *   no symlink.
 * - `overwrite_file`: It follows no symlink, and leaves a hard-linked file alone.
 * - `replace_file`, `read_file`, `machine_id`, `storage_check`, `reserve_pages`,
 *   `room`: A full disk or a missing file is not reported as POSTBAG_EIO.
 * - `deflate`, `is_copy_on_write`, `is_clock_unsynced`, `is_clock_presumed`,
 *   `process_id`, `guard_new`, `guard_check`, `guard_free`, `hook`: They need
 *   nothing beyond port.h.
 *
 * FILL: describe this port's state, its callers and their threads.
 */
#include "port_template.h"

/* ---- Time and randomness ---- */

static int64_t wall_ms(void *ctx)
{
    (void)ctx;
    /* FILL: time since 1970 UTC in ms.  It may jump and may be wrong. */
    return 0;
}

static int64_t mono_us(void *ctx)
{
    (void)ctx;
    /* FILL: time since boot in us.  It must never go back, and must keep
       running during a suspend.  A 32-bit tick counter wraps: extend it here,
       under a lock. */
    return 0;
}

static int boot_id(void *ctx, uint8_t out[16])
{
    (void)ctx;
    (void)out;
    /* FILL: write 16 bytes that identify this boot.  The first 8 must change with
       each boot.  Random bytes drawn once per boot are enough, if all processes get
       the same ones. */
    return POSTBAG_EIO;
}

static int random_bytes(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    (void)buf;
    (void)len;
    /* FILL: get the bytes from the hardware or the kernel, never from rand().  Wait
       until there is enough entropy.  Otherwise two devices could get the same
       bytes, and so create the same ids. */
    return POSTBAG_EIO;
}

static int uuid(void *ctx, uint8_t out[16])
{
    int err = random_bytes(ctx, out, 16);

    if (err != POSTBAG_OK)
        return err;
    /* Set the UUID's version to 4 and its variant to binary 10 (RFC 4122, 4.4).  You
     * need not change this function. */
    out[6] = (uint8_t)((out[6] & 0x0f) | 0x40);
    out[8] = (uint8_t)((out[8] & 0x3f) | 0x80);
    return POSTBAG_OK;
}

/* ---- Waking ---- */

/* FILL: define struct postbag_wake, on which a thread sleeps until another thread
 * signals it.  Use a semaphore, an event flag or an eventfd. */

static int wake_new(void *ctx, struct postbag_wake **out)
{
    (void)ctx;
    (void)out;
    /* FILL: create a struct postbag_wake that is not signalled, and set *out. */
    return POSTBAG_EIO;
}

static void wake_free(void *ctx, struct postbag_wake *w)
{
    (void)ctx;
    (void)w;
    /* FILL: free `w`.  Accept NULL, as free() does. */
}

static void wake(void *ctx, struct postbag_wake *w)
{
    (void)ctx;
    (void)w;
    /* FILL: signal w.  Any thread may call this, and it must never block.  The
       signal stays set until the next wait. */
}

static unsigned wait_until(void *ctx, struct postbag_wake *w, int64_t until_us)
{
    (void)ctx;
    (void)w;
    (void)until_us;
    /* FILL: sleep until w is signalled, then clear it and return POSTBAG_WOKEN.
       Return 0 once mono_us reaches until_us, and never earlier.  until_us may
       be INT64_MAX. */
    return 0;
}

/* ---- The gate ---- */

/* FILL: define struct postbag_gate, a lock that threads get in the order of their
 * arrival.  A plain mutex will not do: a thread that unlocks it and locks it again
 * at once can starve the others. */

static int gate_new(void *ctx, struct postbag_gate **out)
{
    (void)ctx;
    (void)out;
    /* FILL: create a gate that no thread holds, and set *out. */
    return POSTBAG_EIO;
}

static void gate_free(void *ctx, struct postbag_gate *g)
{
    (void)ctx;
    (void)g;
    /* FILL: free `g`.  Accept NULL, as free() does. */
}

static int gate_enter(void *ctx, struct postbag_gate *g, int64_t until_us)
{
    (void)ctx;
    (void)g;
    (void)until_us;
    /* FILL: take the gate if it is free, and otherwise join the queue.  At
       until_us, leave the queue without changing the order of the other
       waiters, and return POSTBAG_EBUSY. */
    return POSTBAG_EIO;
}

static void gate_leave(void *ctx, struct postbag_gate *g)
{
    (void)ctx;
    (void)g;
    /* FILL: make the first waiting thread the gate's holder, even before that
     * thread has woken up. */
}

/* ---- Files ---- */

/* FILL: define struct postbag_lock, which represents a locked file. */

static int lock_file(void *ctx, const char *path, struct postbag_lock **out)
{
    (void)ctx;
    (void)path;
    (void)out;
    /* FILL: take an exclusive lock without waiting.  Return POSTBAG_EBUSY if the
       lock is already held, even by this process.  The lock must end when the
       process dies.  Do not delete the file. */
    return POSTBAG_EIO;
}

static void unlock_file(void *ctx, struct postbag_lock *l)
{
    (void)ctx;
    (void)l;
    /* FILL: unlock the file and free `l`.  Accept NULL, as free() does. */
}

static int replace_file(
    void *ctx, const char *path, const void *buf, size_t len)
{
    (void)ctx;
    (void)path;
    (void)buf;
    (void)len;
    /* FILL: write a temporary file and rename it to path.  Create the last
       folder of path if it is missing.  Return POSTBAG_ENOSPC for a full disk,
       and POSTBAG_EIO for other errors. */
    return POSTBAG_EIO;
}

static int storage_check(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
    /* FILL: return POSTBAG_OK if SQLite's WAL works at `path`, and POSTBAG_ESTORAGE
     * if not.  The WAL needs shared memory and locks between processes.  Return
     * POSTBAG_ESTATE if the file itself is a mount point. */
    return POSTBAG_EIO;
}

/* ---- The table ---- */

/* FILL: add the optional members that your platform can provide.  The table below
   leaves them NULL.  This is what happens without them:

   wake_watch         The engine polls for commits (option poll_ms).  The port
                      cannot report network changes, such as POSTBAG_ROUTE_ADDED.
   thread_start,
   thread_join        If either is missing, postbag_start returns POSTBAG_ESTATE.
                      The firmware must call postbag_step and postbag_work itself.
   read_file,
   machine_id,
   file_id            If any is missing, Postbag may not notice that the database
                      was copied, or that an older one was restored.
   hook               Tests cannot stop the process at named points.
   reserve_pages      A full disk can end the process (SIGBUS) on file systems
                      with blocks below 4 KiB.
   room               Option min_free_bytes and the file system's statistics are
                      unavailable.
   inherit_access,
   make_directory     The files and folders that Postbag creates do not get the
                      database's owner and mode.
   create_file        SQLite chooses who can read a new database.
   deflate            Option compress is refused.
   is_copy_on_write   The database's free pages always count as room.
   is_clock_unsynced  No message gets timequality=unsynced.
   is_clock_presumed  A clock that counts as synchronized is always believed.
   overwrite_file     The file <db>-witness is replaced, which wears the flash more.
   resize_spare       If the WAL fills the disk, Postbag may be stuck until the
                      disk is enlarged.
   prepare_shm        A full btrfs can end the process (SIGBUS).
   file_size          Postbag asks SQLite for the WAL's size.
   at_thread_exit     A thread that ends inside a transaction can block its writer
                      for good.
   defer_cancel,
   test_cancel        So can a thread that is cancelled inside a call of Postbag.
   process_id         Postbag does not refuse a handle that is used after a fork.
   guard_new,
   guard_check,
   guard_free         Postbag notices lost file locks only once the WAL has been
                      deleted, and only if the port has file_id.
   claim_locks        A second copy of SQLite in the process can corrupt the
                      database.
   in_handler         Handlers and their child processes run with signals
                      blocked. */
static const struct postbag_port template_port = {
    .struct_size = sizeof(template_port),
    /* FILL: set .ctx if your functions need state.  Each gets it as `ctx`. */
    .wall_ms = wall_ms,
    .mono_us = mono_us,
    .boot_id = boot_id,
    .random = random_bytes,
    .uuid = uuid,
    .wake_new = wake_new,
    .wake_free = wake_free,
    .wake = wake,
    .wait = wait_until,
    .gate_new = gate_new,
    .gate_free = gate_free,
    .gate_enter = gate_enter,
    .gate_leave = gate_leave,
    .lock_file = lock_file,
    .unlock_file = unlock_file,
    .replace_file = replace_file,
    .storage_check = storage_check,
};

const struct postbag_port *postbag_template_port(void)
{
    return &template_port;
}
