/* SPDX-License-Identifier: MIT */
/* Tests the arguments of postbag_admin_salvage, and the files that it accepts
 * or refuses. */
#include <unistd.h>

#include "salvage_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static void write_file(const char *path, const char *text)
{
    FILE *f = fopen(path, "wb");

    assert_non_null(f);
    assert_true(fputs(text, f) >= 0);
    assert_int_equal(fclose(f), 0);
}

CASE(test_salvage_refuses_an_existing_target)
{
    checkpoint_and_close(w);
    write_file(w->saved, "mine");
    assert_int_equal(salvage(w), POSTBAG_EINVAL);
    assert_has(w->why.text, "there is a file");
}

CASE(test_salvage_requires_a_target_path)
{
    const struct postbag_salvage nowhere = {.struct_size = sizeof(nowhere)};

    assert_int_equal(salvage_with(w, &nowhere), POSTBAG_EINVAL);
    assert_int_equal(salvage_with(w, NULL), POSTBAG_EINVAL);
}

CASE(test_salvage_reports_a_text_file_as_corrupt)
{
    checkpoint_and_close(w);
    write_file(w->t.path, "this is no database, and never was, of any kind");
    assert_int_equal(salvage(w), POSTBAG_ECORRUPT);
    assert_int_equal(w->why.code, POSTBAG_ECORRUPT);
}

/* The output of an interrupted salvage can be neither opened nor salvaged. */
CASE(test_file_left_by_an_interrupted_salvage_cannot_be_opened_or_salvaged)
{
    struct postbag_fault why = {0};
    const struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = w->t.path, .port = &w->sim.port};
    struct postbag_admin *a;

    put_messages(w, 20);
    sql_run(w->t.app, "UPDATE outbox_meta SET value = 'unfinished'"
                      " WHERE key = 'schema_version'");
    checkpoint_and_close(w);
    assert_int_equal(postbag_admin_open(&a, &c, &why), POSTBAG_ESCHEMA);
    assert_has(why.text, "an interrupted salvage");
    assert_int_equal(salvage(w), POSTBAG_ESCHEMA);
    assert_has(w->why.text, "an interrupted salvage");
}

/* SQLite normally refuses to open a file that is shorter than its header states.
 * The salvage must still read the pages that remain. */
CASE(test_salvage_of_a_truncated_file_saves_early_rows)
{
    uint32_t pages;

    put_messages(w, 400);
    checkpoint_and_close(w);
    w->t.app = tempdb_connect(&w->t);
    pages = (uint32_t)sql_get(w->t.app, "PRAGMA page_count");
    (void)sqlite3_close(w->t.app);
    w->t.app = NULL;
    assert_int_equal(truncate(w->t.path, (off_t)(pages - 2) * 4096), 0);
    assert_ok(salvage(w));
    assert_true(w->s.messages > 200);
    assert_true(w->s.messages < 400);
    assert_saved_is_valid(w);
}

static int refuse(void *ctx, const char *name, int64_t rows, int64_t damaged,
    int64_t holes, const char *why)
{
    (void)ctx;
    (void)name;
    (void)rows;
    (void)damaged;
    (void)holes;
    (void)why;
    return 42;
}

CASE(test_callback_can_stop_a_salvage)
{
    const struct postbag_salvage how = {
        .struct_size = sizeof(how), .to = w->saved, .table = refuse};

    checkpoint_and_close(w);
    assert_int_equal(salvage_with(w, &how), 42);
}

CASE(test_salvage_ignores_an_invalid_wal)
{
    char wal[160];

    put_messages(w, 20);
    checkpoint_and_close(w);
    (void)snprintf(wal, sizeof(wal), "%s-wal", w->t.path);
    write_file(wal, "this is no WAL, it is longer than the header of one");
    assert_ok(salvage(w));
    assert_int_equal(w->s.messages, 20);
}

CASE(test_sqlite_version_is_reported)
{
    unsigned bug = 7;

    assert_string_equal(postbag_sqlite_version(&bug), sqlite3_libversion());
    assert_true(bug <= 1);
    assert_string_equal(postbag_sqlite_version(NULL), sqlite3_libversion());
}

int main(void)
{
    return run_cases();
}
