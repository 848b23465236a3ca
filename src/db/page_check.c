/* SPDX-License-Identifier: MIT */
#include "db/page_check.h"

#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/mem.h"
#include "db/connection.h"
#include "db/file_format.h"
#include "db/stand_in.h"

enum { MAX_FINDINGS = 100 }; /* the most that one quick_check reports */

struct scan {
    struct db reader;
    struct page_check *check;
    int64_t page_size, pages;
    /* The number of free pages that SQLite's walk through the freelist has yet to
     * reach. */
    int64_t unseen;
    uint32_t next_trunk;
    uint32_t used_free_page;
    /* A bitmap of the pages that are on the freelist.  It serves to detect a page
     * that is both on the freelist and in use. */
    unsigned char *free_leaves;
    int result; /* what the callback check->finding returned */
};

/* ---- observing reads ---- */

struct tap {
    sqlite3_io_methods
        methods; /* must be first: pMethods is cast to this struct */
    const sqlite3_io_methods *real;
    sqlite3_file *file;
    struct scan *scan;
    int is_wal;
};

static void note_trunk(struct scan *s, const unsigned char *page)
{
    uint32_t count = postbag__format_u32(page + 4);

    s->next_trunk = postbag__format_u32(page);
    s->unseen--;
    for (size_t i = 0; i < count && i + 2 < (size_t)s->page_size / 4; i++) {
        uint32_t leaf = postbag__format_u32(page + 8 + 4 * i);

        if (leaf <= s->pages)
            s->free_leaves[leaf / 8] |= (unsigned char)(1u << leaf % 8);
        s->unseen--;
    }
}

static void note_page(struct scan *s, uint32_t n, const unsigned char *page)
{
    if (n == 1 && memcmp(page, FORMAT_MAGIC, sizeof(FORMAT_MAGIC)) == 0)
        s->next_trunk = postbag__format_u32(page + FORMAT_FREELIST_AT);
    if (s->free_leaves == NULL || n > s->pages)
        return;
    if (n == s->next_trunk)
        note_trunk(s, page);
    else if ((s->free_leaves[n / 8] & 1u << n % 8) != 0)
        s->used_free_page = n;
}

static int read_tapped(sqlite3_file *file, void *to, int len, sqlite3_int64 at)
{
    const struct tap *t = (const struct tap *)file->pMethods;
    unsigned char frame[4];
    int rc = t->real->xRead(file, to, len, at);

    if (rc != SQLITE_OK || len != t->scan->page_size)
        return rc;
    if (t->is_wal)
        rc = t->real->xRead(
            file, frame, sizeof(frame), at - FORMAT_FRAME_HEADER_BYTES);
    if (rc == SQLITE_OK)
        note_page(t->scan,
            t->is_wal ? postbag__format_u32(frame) : (uint32_t)(at / len + 1),
            to);
    return rc;
}

/* ---- the checks ---- */

static void report(struct scan *s, const char *text, int is_about_freelist)
{
    s->check->is_freelist_damaged |= is_about_freelist;
    if (s->check->finding != NULL && s->result == 0)
        s->result = s->check->finding(s->check->ctx, text);
}

/* Returns 1 if the output of quick_check means that the freelist may be damaged. */
static int casts_doubt_on_freelist(const char *text)
{
    int lines = 1;

    for (const char *c = text; *c != '\0'; c++)
        lines += *c == '\n';
    /* SQLite cuts the output off at MAX_FINDINGS lines, so a finding about the
     * freelist may be missing.  But SQLite reports "never used" pages last.  If the
     * output got as far as those, no finding about the freelist was cut off. */
    return sqlite3_strlike("%freelist%", text, 0) == 0 ||
           strstr(text, "2nd reference") != NULL ||
           (lines >= MAX_FINDINGS && strstr(text, "never used") == NULL);
}

/* Runs a quick_check pragma and reports its first result row, which has all
 * findings about pages.  After the pages, SQLite checks the table rows, and
 * evaluates expressions from the application's schema.  Such an expression can fail
 * with ESCHEMA.  That error says nothing about the pages, so it is ignored. */
static int quick_check(struct scan *s, const char *pragma)
{
    struct stmt x;
    int err = postbag__open_with_stand_ins(&s->reader, &x, pragma);

    if (err != POSTBAG_OK)
        return err;
    /* Empty the page cache, so that the check reads each page from the file. */
    (void)sqlite3_db_release_memory(s->reader.handle);
    err = postbag__row(&x);
    if (err == 1) {
        const char *text = postbag__col_string(&x, 0);

        if (*text == '\0')
            err = postbag__fail(
                &s->reader.fault, POSTBAG_ENOMEM, "out of memory");
        else if (*text == '*' || sqlite3_strglob("wrong # of *", text) == 0)
            report(s, text, casts_doubt_on_freelist(text));
    }
    postbag__finish(&x);
    return err == 1 || err == POSTBAG_ESCHEMA ? POSTBAG_OK : err;
}

static int run_checks(struct scan *s)
{
    char text[48];
    int err = postbag__exec(&s->reader, "PRAGMA ignore_check_constraints = ON;"
                                        "PRAGMA shrink_memory; BEGIN;"
                                        "SELECT 1 FROM sqlite_schema LIMIT 1");

    if (err == POSTBAG_OK)
        err = postbag__db_pragma(&s->reader, "page_count", &s->pages);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(&s->reader, "freelist_count", &s->unseen);
    if (err != POSTBAG_OK)
        return err;
    s->free_leaves = postbag__alloc((size_t)(s->pages / 8 + 1));
    if (s->free_leaves == NULL)
        return postbag__fail(&s->reader.fault, POSTBAG_ENOMEM, "out of memory");
    err = quick_check(s, "PRAGMA main.quick_check(sqlite_master)");
    s->check->is_freelist_unread = s->unseen != 0;
    if (err == POSTBAG_OK)
        err = quick_check(s, "PRAGMA main.quick_check");
    if (err == POSTBAG_OK && s->used_free_page != 0) {
        (void)snprintf(text, sizeof(text), "freelist: page %lu is in use",
            (unsigned long)s->used_free_page);
        report(s, text, 1);
    }
    return err;
}

static int run_tapped(struct scan *s)
{
    struct tap taps[] = {{.file = postbag__db_file(&s->reader)},
        {.file = postbag__db_wal(&s->reader), .is_wal = 1}};
    int err;

    for (struct tap *t = taps; t < taps + 2 && t->file != NULL; t++) {
        t->real = t->file->pMethods;
        t->methods = *t->real;
        t->methods.xRead = read_tapped;
        t->scan = s;
        t->file->pMethods = &t->methods;
    }
    err = run_checks(s);
    for (struct tap *t = taps; t < taps + 2 && t->file != NULL; t++)
        t->file->pMethods = t->real;
    return err;
}

/*
 * Runs quick_check without the schema's views and virtual tables, because they can
 * make quick_check skip the freelist.
 *
 * The views and virtual tables are deleted from the schema in a transaction that is
 * never committed.  Closing the connection rolls the transaction back.  PRAGMA
 * cache_spill is turned off, so that no changed page is written to the WAL.
 */
static int run_without_views(struct scan *s)
{
    int err;

    postbag__db_defend(&s->reader, 0);
    s->reader.busy_ms = DB_STALL_MS;
    err = postbag__exec(&s->reader,
        "PRAGMA ignore_check_constraints = ON; PRAGMA cache_spill = OFF;"
        "PRAGMA writable_schema = ON; BEGIN IMMEDIATE;"
        "DELETE FROM sqlite_schema WHERE rootpage = 0;"
        "PRAGMA writable_schema = RESET");
    return err == POSTBAG_OK ? quick_check(s, "PRAGMA main.quick_check") : err;
}

int postbag__check_pages(struct db *db, struct page_check *check)
{
    const char *path = postbag__db_path(db);
    struct scan s = {.check = check};
    int err = postbag__db_open(&s.reader, path,
        (check->hides_views ? DB_WRITE : DB_READ) | db->traits, DB_NORMAL,
        db->busy_ms);

    if (err == POSTBAG_EIO)
        err = postbag__db_open_copy(&s.reader, path, 0);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(&s.reader, "page_size", &s.page_size);
    if (err == POSTBAG_OK) {
        /* Drop the virtual table modules, so that SQLite opens no virtual table.
         * One might need a tokenizer that only the application has. */
        (void)sqlite3_drop_modules(s.reader.handle, NULL);
        err = check->hides_views ? run_without_views(&s) : run_tapped(&s);
    }
    if (err == POSTBAG_ECORRUPT)
        report(&s, s.reader.fault.text, 1);
    else if (err != POSTBAG_OK)
        s.result = postbag__pass(&db->fault, &s.reader.fault);
    postbag__db_close(&s.reader);
    postbag__free(s.free_leaves);
    return s.result;
}
