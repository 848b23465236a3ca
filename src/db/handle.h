/* SPDX-License-Identifier: MIT */
/* The state of one SQLite connection, and access to its files.  A connection
 * belongs to one thread at a time. */
#ifndef POSTBAG_SRC_DB_HANDLE_H
#define POSTBAG_SRC_DB_HANDLE_H

#include <stddef.h>
#include <stdint.h>

#include "postbag/postbag.h"

struct sqlite3_file;
struct sqlite3_stmt;
struct postbag_guard;
struct postbag_port;

/* How durable a commit is: SQLite's `synchronous` in WAL mode. */
enum db_sync {
    DB_NORMAL = 1, /* a power cut may undo it; no fsync */
    DB_FULL = 2    /* on disk when commit returns */
};

/* Settings that all connections to one database must share. */
enum db_trait {
    DB_SINGLE = 0x10, /* option single_process */
    DB_PADDED = 0x20, /* option sector_padding */
    DB_TRAITS = DB_SINGLE | DB_PADDED
};

/* See guard.h. */
struct db_guard {
    const struct postbag_port *port; /* NULL: not guarded */
    struct postbag_guard *locks;     /* NULL: the port has none */
    int64_t process;
    uint64_t wal_id;                /* 0: unknown */
    const volatile uint32_t *index; /* the WAL index's header, or NULL */
    uint32_t seen; /* its checksum when we last had the write lock */
};

/* See statement.h.  A compiled statement takes 2 to 20 KiB. */
enum { DB_CACHED_STATEMENTS = 32 };
struct db_cache {
    struct db_idle {
        struct sqlite3_stmt *handle;
        uintptr_t address;
    } idle[DB_CACHED_STATEMENTS]; /* most recently used last */
    unsigned count;
};

struct db {
    struct sqlite3 *handle;
    struct db_cache cache;
    struct sqlite3_stmt *rollback; /* prepared ahead, to work without memory */
    int owned; /* 0: borrowed from the application, which closes it */
    enum db_sync sync;
    unsigned traits;      /* enum db_trait */
    uint32_t busy_ms;     /* longest wait for another process's lock */
    uint32_t own_busy_ms; /* busy_ms outside a write turn */
    uint32_t random;      /* jitter of the waits */
    uint32_t commits;     /* calls of postbag__commit */
    int64_t last_rowid;   /* of our last INSERT, if borrowed */
    struct db_guard guard;
    struct postbag_fault fault; /* the last error */
};

/* Changes with each commit that this connection has made or seen. */
unsigned postbag__db_data_version(struct db *db);
/* SQLite's handle of the database file, or NULL. */
struct sqlite3_file *postbag__db_file(struct db *db);
/* The same for the WAL; NULL before the connection's first read. */
struct sqlite3_file *postbag__db_wal(struct db *db);
/* The words of the WAL index's header, valid until close.  NULL without a WAL,
 * and in exclusive locking mode, where SQLite keeps it to itself. */
const volatile uint32_t *postbag__db_wal_index(struct db *db);
/* Positions in that header: the last commit's frame number, and the database's
 * size in pages after it. */
enum { INDEX_MAX_FRAME = 4, INDEX_PAGES = 5 };
enum { INDEX_CHECKSUM = 11 };
/* Absolute path of the file, symbolic links resolved; borrowed until close. */
const char *postbag__db_path(const struct db *db);

/* 1 if the open file was moved, deleted or replaced. */
int postbag__db_has_moved(struct db *db);
/* Is its locking_mode EXCLUSIVE?  Also 1 if that cannot be read. */
int postbag__db_is_exclusive(struct db *db);

#endif
