/* SPDX-License-Identifier: MIT */
#include "fixture.h"
#include "schema.h"

static void foreign_keys_are_enforced(void **state)
{
    struct postbag_writer *w = *state;

    query(w, "CREATE TABLE note(valve REFERENCES valve ON DELETE CASCADE)");
    command(w, "valve", "{\"open\":true}");
    query(w, "INSERT INTO note VALUES (1)");
    command(w, "valve", "{\"open\":false}");
    assert_string_equal(query(w, "SELECT count(*) FROM note"), "1");
    query(w, "DELETE FROM valve");
    assert_string_equal(query(w, "SELECT count(*) FROM note"), "0");
}

static void tables_of_a_newer_firmware_are_used_as_they_are(void **state)
{
    struct postbag_writer *w = *state;

    command(w, "valve", "{\"open\":true}");
    query(w, "ALTER TABLE valve ADD COLUMN newer TEXT");
    query(w, "UPDATE valve SET newer = 'kept'");
    query(w, "PRAGMA user_version = 1000");
    assert_int_equal(schema_migrate(w), 0);
    assert_int_equal(command(w, "valve", "{\"open\":false}"), POSTBAG_DONE);
    assert_string_equal(query(w, "SELECT newer FROM valve"), "kept");
    assert_string_equal(query(w, "PRAGMA user_version"), "1000");
}

static void integers_stay_integers(void **state)
{
    const struct db_value *values = DB_VALUES(
        DB_NUMBER(150), DB_NUMBER(INT64_MAX), DB_NUMBER(2.0), DB_NUMBER(0.5F));
    char *json = NULL;

    assert_int_equal(
        db_run(*state, "SELECT json_array(?1, ?2, ?3, ?4)", values, &json), 0);
    assert_string_equal(json, "[150,9223372036854775807,2.0,0.5]");
    sqlite3_free(json);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(foreign_keys_are_enforced),
        TEST(tables_of_a_newer_firmware_are_used_as_they_are),
        TEST(integers_stay_integers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
