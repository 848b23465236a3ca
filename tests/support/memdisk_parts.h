/* SPDX-License-Identifier: MIT */
/*
 * Internal declarations of memdisk*.c: disks, files and open handles. See
 * memdisk.h.
 */
#ifndef POSTBAG_TESTS_MEMDISK_PARTS_H
#define POSTBAG_TESTS_MEMDISK_PARTS_H

#include <sqlite3.h>

#include "memdisk.h"

enum {
    NAME_BYTES = 64,
    SHM_REGIONS = 16,  /* enough for a WAL of 65,000 frames */
    SHM_BYTES = 32768, /* SQLite's WALINDEX_PGSZ */
    SHM_LOCKS = SQLITE_SHM_NLOCK,
    SQLITE_SECTOR = 4096
};

struct bytes {
    unsigned char *at;
    size_t len, size;
};

/*
 * A change to a file. It is recorded so that a simulated power cut can undo it, and
 * perhaps apply it again. The bytes are stored in the file's buffer `kept`: the new
 * ones at offset `fresh`, and the overwritten ones at offset `was_at`.
 */
enum change_kind { MADE, WRITTEN, SIZED, DELETED };

struct change {
    enum change_kind kind;
    size_t at; /* the offset in the file; for SIZED, the new size */
    size_t len, fresh;
    /* The length of the overwritten bytes, and their offset in the file's buffer
     * `kept`. */
    size_t was_len, was_at;
    size_t was_size; /* the file's size before the change */
};

struct shm {
    int count;
    int regions[SHM_REGIONS];
};

struct file {
    struct file *next;
    char name[NAME_BYTES];
    int is_there;
    struct bytes now;
    /* The changes since the last sync. `kept` stores their old and new bytes. */
    struct change *changes;
    size_t count, room;
    struct bytes kept;
    /* is_stale has a byte for each page, which is set if the page's write has failed.
     * `stale` then has what the disk really holds. */
    struct bytes is_stale, stale;
    struct shm shm;
};

/* An open file: this VFS's subclass of sqlite3_file. */
struct handle {
    sqlite3_file base; /* must be the first member */
    struct memdisk *disk;
    struct file *file;
    struct handle *next;
    unsigned process;
    int is_dead;
    int deletes; /* delete the file on close */
    int is_new;  /* set for a new journal whose folder is not synced yet */
    /* Set only for a main database: SQLite's own pointers to the paths of the
     * database, its journal and its WAL. When SQLite later passes `journal` or
     * `wal` to the VFS, the pointer shows which connection is calling. */
    const char *spelt, *journal, *wal;
    int level; /* the file lock held, such as SQLITE_LOCK_SHARED */
    int keeps_wal, is_powersafe;
    size_t chunk;
    /* The following fields describe this handle's use of the -shm. */
    int is_mapped;
    unsigned shared, exclusive; /* bit masks of the locks held */
    volatile void *views[SHM_REGIONS];
    /* Set once the process was killed. `views` then point to private copies of the
     * -shm, so that the killed process cannot change the shared one. */
    int has_own_views;
};

/* Triggers a failure or a kill at the nth call of a kind from now on. */
struct trap {
    enum memdisk_call call;
    uint64_t nth; /* calls until the trap fires, or 0 if it is off */
};

struct memdisk {
    struct memdisk *next;
    unsigned number;
    struct file *files;
    struct handle *handles;
    unsigned process;
    unsigned char *dead; /* for each simulated process, whether it was killed */
    size_t processes;
    uint64_t calls[MEMDISK_CALLS];
    uint64_t changes;
    size_t room, sector;
    int lies, forgets;
    /* The failure that memdisk_fail has scheduled. */
    struct trap fail;
    int fail_rc, fail_is_for_good, fail_is_half;
    /* The kill that memdisk_die_at has scheduled. */
    struct trap death;
    int death_of;
    void (*died)(void *ctx);
    void *died_ctx;
    void (*changing)(void *ctx, enum memdisk_call how);
    void *changing_ctx;
    /* The file that the disk's last change wrote to, or NULL if that change was no
     * write. A power cut with MEMDISK_TORN tears only this write. */
    struct file *last;
};

/* ---- memdisk_files.c: file contents and their changes ---- */

__attribute__((noreturn, format(printf, 1, 2))) void memdisk_stop(
    const char *format, ...);
/* Finds a file, even a deleted one. Returns NULL if the name was never used. */
struct file *memdisk_file(const struct memdisk *d, const char *name);
struct file *memdisk_make_file(struct memdisk *d, const char *name);
void memdisk_free_files(struct memdisk *d);
/* file_make, file_write, file_resize and file_delete each change a file, and add
 * the change to the file's list of unsynced changes. file_sync clears that list. */
void file_make(struct file *f);
void file_write(struct file *f, size_t at, const void *data, size_t len);
void file_resize(struct file *f, size_t size);
void file_delete(struct file *f);
void file_sync(struct file *f);
/* Clears the list too, but the written pages never reach the disk. */
void file_forget(struct file *f);
/* Makes a deletion of the file durable, as a sync of its folder does. */
void file_sync_name(struct file *f);
void bytes_resize(struct bytes *b, size_t len);
void bytes_put(struct bytes *b, size_t at, const void *data, size_t len);
/* Copies a file to another disk, with its unsynced changes. */
void file_copy(struct file *to, const struct file *from);
/*
 * Sets `to` to the state that `from` would have after a power cut. `to` and `from`
 * may be the same file. Set is_last if the disk's last change was a write to
 * `from`, because MEMDISK_TORN tears only that write.
 */
void file_cut(struct file *to, const struct file *from, enum memdisk_left left,
    uint64_t seed, size_t sector, int is_last);

/* ---- memdisk.c ---- */

/* Splits a path into its disk and file name. Returns NULL for a real path. */
struct memdisk *memdisk_of(const char *path, const char **name_out);
/*
 * Counts a call to the disk, and applies any scheduled kill or failure. Returns
 * SQLITE_OK if the call may proceed, or else the error with which it must fail.
 */
int memdisk_call(struct memdisk *d, unsigned process, enum memdisk_call call);
/*
 * Like memdisk_call, for a call on an open file. A handle of a killed process keeps
 * failing, even if a new process gets the same process number.
 */
int handle_call(struct handle *h, enum memdisk_call call);
/*
 * Like handle_call, for a call that cannot fail. Returns 0 if the calling
 * simulated process has been killed.
 */
int handle_is_alive(struct handle *h, enum memdisk_call call);
void memdisk_changing(struct memdisk *d, enum memdisk_call how);

/* ---- memdisk_time.c ---- */

uint64_t memdisk_draw(uint64_t *state);
/* Reseeds SQLite's random number generator. */
void memdisk_begin_luck(uint64_t seed);
void memdisk_take_time(struct sqlite3_vfs *vfs);

/* ---- memdisk_shm.c ---- */

int shm_map(
    sqlite3_file *f, int region, int size, int extend, volatile void **out);
int shm_lock(sqlite3_file *f, int first, int count, int flags);
void shm_barrier(sqlite3_file *f);
int shm_unmap(sqlite3_file *f, int deletes);
/* Detaches a killed process's handle from the -shm. The handle loses its locks, and
 * its mappings become private copies. */
void shm_die(struct handle *h);

#endif
