/* SPDX-License-Identifier: MIT */
/* Separate from statement.c, so that tests which wrap its functions at link time can make
 * each step of these statements fail. */
#include "db/query.h"

#include "base/error.h"

static struct stmt *vbind(struct stmt *s, va_list args)
{
    const void *tag;

    for (int i = 1; (tag = va_arg(args, void *)) != NULL; i++) {
        if (tag == SQL_TAG_INT) {
            postbag__bind_i64(s, i, va_arg(args, int64_t));
        } else if (tag == SQL_TAG_TEXT) {
            postbag__bind_text(s, i, va_arg(args, const char *));
        } else {
            const void *blob = va_arg(args, const void *);

            postbag__bind_blob(s, i, blob, va_arg(args, size_t));
        }
    }
    return s;
}

int postbag__vrun_once(struct db *db, const char *sql, va_list args)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, sql);

    if (err == POSTBAG_OK)
        err = postbag__run(vbind(&s, args));
    postbag__finalize(&s);
    return err;
}

static int vselect(struct db *db, struct stmt *s, const char *sql, va_list args)
{
    int err = postbag__prepare(db, s, sql);

    return err == POSTBAG_OK ? postbag__row(vbind(s, args)) : err;
}

static int vfind(struct db *db, int64_t *out, const char *sql, va_list args)
{
    struct stmt s;
    int found = vselect(db, &s, sql, args);

    if (found == 1 && out != NULL)
        *out = postbag__col_i64(&s, 0);
    postbag__finalize(&s);
    return found;
}

struct stmt *postbag__bind_all(struct stmt *s, ...)
{
    va_list args;

    va_start(args, s);
    (void)vbind(s, args);
    va_end(args);
    return s;
}

int postbag__run_once(struct db *db, const char *sql, ...)
{
    va_list args;
    int err;

    va_start(args, sql);
    err = postbag__vrun_once(db, sql, args);
    va_end(args);
    return err;
}

int postbag__select(struct db *db, struct stmt *s, const char *sql, ...)
{
    va_list args;
    int found;

    va_start(args, sql);
    found = vselect(db, s, sql, args);
    va_end(args);
    return found;
}

int postbag__find_once(struct db *db, int64_t *out, const char *sql, ...)
{
    va_list args;
    int found;

    va_start(args, sql);
    found = vfind(db, out, sql, args);
    va_end(args);
    return found;
}

int postbag__get_once(struct db *db, int64_t *out, const char *sql, ...)
{
    va_list args;
    int found;

    va_start(args, sql);
    found = vfind(db, out, sql, args);
    va_end(args);
    if (found == 0)
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND, "no such row");
    return found == 1 ? POSTBAG_OK : found;
}

int postbag__prepare_insert(
    struct db *db, struct stmt *out, const char *table, int *columns_out)
{
    struct stmt s;
    int err = POSTBAG__SELECT(db, &s,
        "SELECT 'INSERT INTO ' || ?1 || ' VALUES (' || group_concat('?')"
        " || ')', count(*) FROM pragma_table_info(?1)",
        SQL_TEXT(table));

    if (err == 1) {
        *columns_out = (int)postbag__col_i64(&s, 1);
        err = postbag__prepare(db, out, postbag__col_string(&s, 0));
    }
    postbag__finalize(&s);
    return err;
}
