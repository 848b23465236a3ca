/* SPDX-License-Identifier: MIT */
#include "db/unreadable.h"

#include <sqlite3.h>
#include <string.h>

#include "base/error.h"
#include "db/file_format.h"

/* A repeat is a byte that equals the byte before it.  Encrypted data looks random,
 * so it has only about 2 repeats in a block of 512 bytes.  A block with more than
 * MAX_REPEATS is therefore not encrypted. */
enum { BLOCK = 512, MAX_BLOCKS = 512, MAX_REPEATS = 24 };

/* Returns 1 if the file seems encrypted, because each of its first blocks looks
 * random.  An unencrypted database has runs of zeros in its first pages, even if it
 * is damaged. */
static int looks_encrypted(sqlite3_file *file)
{
    unsigned char block[BLOCK];
    int64_t n = 0;

    for (; n < MAX_BLOCKS &&
           file->pMethods->xRead(file, block, BLOCK, n * BLOCK) == SQLITE_OK;
         n++) {
        int repeats = 0;
        int high = 0;

        for (int i = 1; i < BLOCK; i++) {
            repeats += block[i] == block[i - 1];
            high += block[i] >> 7;
        }
        if (repeats > MAX_REPEATS || high < BLOCK / 4)
            return 0;
    }
    return n > 1;
}

/* Reads a big-endian 32-bit number from a file. Returns 0 if the read fails. */
static uint32_t number_at(sqlite3_file *file, int64_t at)
{
    unsigned char bytes[4];

    return file != NULL &&
                   file->pMethods->xRead(file, bytes, 4, at) == SQLITE_OK
               ? postbag__format_u32(bytes)
               : 0;
}

/* Returns the newest SQLite version that has written the database.  SQLite stores
 * its version in page 1.  This function reads that page from the database file, and
 * every copy of it from the WAL. */
static uint32_t newest_writer(struct db *db)
{
    sqlite3_file *wal = postbag__db_wal(db);
    int64_t page_size = number_at(wal, FORMAT_WAL_PAGE_SIZE_AT);
    uint32_t newest = number_at(postbag__db_file(db), FORMAT_WRITER_VERSION_AT);
    uint32_t page;

    for (int64_t at = FORMAT_WAL_HEADER_BYTES;
         page_size != 0 && (page = number_at(wal, at)) != 0; at += page_size) {
        uint32_t version;

        at += FORMAT_FRAME_HEADER_BYTES;
        version = page == 1 ? number_at(wal, at + FORMAT_WRITER_VERSION_AT) : 0;
        if (version > newest && version / 1000000 == 3)
            newest = version;
    }
    return newest;
}

int postbag__explain_unreadable(struct db *db)
{
    sqlite3_file *file = db->handle == NULL ? NULL : postbag__db_file(db);
    const struct postbag_fault was = db->fault;
    unsigned writer;

    if (file != NULL && was.cause == SQLITE_NOTADB && looks_encrypted(file))
        return postbag__fail(&db->fault, POSTBAG_ESQLITE,
            "the file may be encrypted, or is not a database: only a program "
            "with"
            " the key can open it");
    if (file == NULL ||
        sqlite3_strglob("malformed database schema (*) - *", was.text) != 0 ||
        strstr(was.text, "invalid rootpage") != NULL ||
        strstr(was.text, "orphan index") != NULL ||
        strstr(was.text, "already exists") != NULL ||
        strstr(was.text, "no such table") != NULL)
        return was.code;
    writer = newest_writer(db);
    if (writer / 1000000 != 3 ||
        writer / 1000 <= (unsigned)sqlite3_libversion_number() / 1000)
        return was.code;
    return postbag__fail(&db->fault, POSTBAG_ESQLITE,
        "run Postbag with SQLite 3.%u, which wrote this schema: %s cannot"
        " parse %s",
        writer / 1000 % 1000, sqlite3_libversion(), strchr(was.text, '('));
}
