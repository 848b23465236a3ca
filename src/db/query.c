/* SPDX-License-Identifier: MIT */
/* Separate from statement.c, so that tests which wrap its functions at link time can make
 * each step of these statements fail. */
#include "db/query.h"

#include "base/error.h"

struct stmt *postbag__bind_all(struct stmt *s, const struct sql_arg *args)
{
    for (int i = 1; args != NULL && args->type != SQL_ARG_END; i++, args++) {
        if (args->type == SQL_ARG_INT)
            postbag__bind_i64(s, i, args->number);
        else if (args->type == SQL_ARG_TEXT)
            postbag__bind_text(s, i, args->text);
        else
            postbag__bind_blob(s, i, args->blob, (size_t)args->number);
    }
    return s;
}

int postbag__run_once(
    struct db *db, const char *sql, const struct sql_arg *args)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, sql);

    if (err == POSTBAG_OK)
        err = postbag__run(postbag__bind_all(&s, args));
    postbag__finalize(&s);
    return err;
}

int postbag__select(
    struct db *db, struct stmt *s, const char *sql, const struct sql_arg *args)
{
    int err = postbag__prepare(db, s, sql);

    return err == POSTBAG_OK ? postbag__row(postbag__bind_all(s, args)) : err;
}

int postbag__find_once(
    struct db *db, int64_t *out, const char *sql, const struct sql_arg *args)
{
    struct stmt s;
    int found = postbag__select(db, &s, sql, args);

    if (found == 1 && out != NULL)
        *out = postbag__col_i64(&s, 0);
    postbag__finalize(&s);
    return found;
}

int postbag__get_once(
    struct db *db, int64_t *out, const char *sql, const struct sql_arg *args)
{
    int found = postbag__find_once(db, out, sql, args);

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
