/* SPDX-License-Identifier: MIT */
/* Postbag refuses an SQLite library that lacks JSON support.  To simulate such a
 * library, an automatic extension removes json_each from each new connection. */
#include <sqlite3.h>

#include "db/db.h"
#include "unit.h"

static int remove_modules(
    sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    (void)error;
    (void)api;
    /* Newer SQLite versions register json_each at its first use, even after the
     * modules were dropped. To prevent that, also create a table named
     * json_each. */
    (void)sqlite3_drop_modules(db, NULL);
    return sqlite3_exec(db, "CREATE TEMP TABLE json_each(x)", NULL, NULL, NULL);
}

PLAIN_CASE(test_sqlite_without_json_is_refused)
{
    struct postbag_fault why;

    assert_int_equal(
        sqlite3_auto_extension((void (*)(void))remove_modules), SQLITE_OK);
    assert_int_equal(postbag__db_library_check(&why), POSTBAG_ESQLITE);
    assert_has(why.text, "JSON");
    sqlite3_reset_auto_extension();
    assert_ok(postbag__db_library_check(&why));
}

int main(void)
{
    return run_cases();
}
