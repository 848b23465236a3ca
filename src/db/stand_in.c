/* SPDX-License-Identifier: MIT */
#include "db/stand_in.h"

#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "db/fault.h"

enum { MAX_FUNCTIONS = 1000 };

/* A collation that makes every insert append to the B-tree.  `a` is a stored text,
 * and `b` is the new text.  Unless the two are equal, the result places `b` after
 * `a`:
 * - -1 (a < b) for an ascending index
 * - 1 (a > b) for a descending index */
static int compare(
    void *is_descending, int a_len, const void *a, int b_len, const void *b)
{
    if (a_len == b_len && (a_len == 0 || memcmp(a, b, (size_t)a_len) == 0))
        return 0;
    return is_descending != NULL ? 1 : -1;
}

static void add_collation(
    void *ctx, sqlite3 *handle, int encoding, const char *name)
{
    (void)sqlite3_create_collation(handle, name, encoding, ctx, compare);
}

void postbag__stand_in_collations(struct db *reader)
{
    (void)sqlite3_collation_needed(reader->handle, NULL, add_collation);
}

static void return_null(sqlite3_context *ctx, int argc, sqlite3_value **argv)
{
    (void)argc;
    (void)argv;
    sqlite3_result_null(ctx);
}

/* If the last error says that an SQL function is unknown, defines that function as
 * a dummy that returns NULL.  Returns 1 on success.  The name must be taken from
 * the error text, because SQLite has no callback for a missing function. */
static int add_missing_function(struct db *reader)
{
    static const char prefix[] = "unknown function: ";
    const char *text = sqlite3_errmsg(reader->handle);
    char name[256];

    if (strncmp(text, prefix, strlen(prefix)) != 0)
        return 0;
    text += strlen(prefix);
    (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(text, "("), text);
    return sqlite3_create_function(reader->handle, name, -1,
               SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, return_null, NULL,
               NULL) == SQLITE_OK;
}

int postbag__open_with_stand_ins(
    struct db *reader, struct stmt *out, const char *sql)
{
    int added = 0;
    int err;

    postbag__stand_in_collations(reader);
    do {
        err = postbag__stmt_open(reader, out, sql);
    } while (err == POSTBAG_ESCHEMA && added++ < MAX_FUNCTIONS &&
             add_missing_function(reader));
    return err;
}

void postbag__accept_quoted_strings(struct db *db)
{
    (void)sqlite3_db_config(
        db->handle, SQLITE_DBCONFIG_DQS_DDL, 1, (int *)NULL);
    (void)sqlite3_db_config(
        db->handle, SQLITE_DBCONFIG_DQS_DML, 1, (int *)NULL);
}

int postbag__add_append_collations(struct db *db)
{
    int rc = sqlite3_create_collation(
        db->handle, "postbag_append_0", SQLITE_UTF8, NULL, compare);

    if (rc == SQLITE_OK)
        rc = sqlite3_create_collation(
            db->handle, "postbag_append_1", SQLITE_UTF8, db, compare);
    return postbag__db_fault(db, rc);
}

int postbag__define_imposter(struct db *db, int64_t root, const char *create)
{
    int err;

    (void)sqlite3_test_control(
        SQLITE_TESTCTRL_IMPOSTER, db->handle, "main", 1, (int)root);
    /* SQLite defines the table when it compiles this CREATE statement, so the
     * statement need not run. */
    err = postbag__check_compiles(db, create);
    (void)sqlite3_test_control(
        SQLITE_TESTCTRL_IMPOSTER, db->handle, "main", 0, 0);
    return err;
}
