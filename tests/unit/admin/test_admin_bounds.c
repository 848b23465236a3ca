/* SPDX-License-Identifier: MIT */
/* The admin API refuses invalid arguments. */
#include "postbag/admin.h"
#include "postbag/linux.h"
#include "temp_db.h"

static int is_on_no_disk(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
    return POSTBAG_EIO;
}

PLAIN_CASE(test_failed_storage_check_is_reported)
{
    struct postbag_port port = *postbag_linux_port();
    struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = "/tmp/none.db",
        .port = &port};
    struct postbag_fault why = {0};
    struct postbag_admin *a;

    port.storage_check = is_on_no_disk;
    assert_int_equal(postbag_admin_init(&config, 0, &why), POSTBAG_EIO);
    assert_has(why.text, "cannot query the file system");
    assert_int_equal(postbag_admin_open(&a, &config, &why), POSTBAG_EIO);
    assert_null(a);
}

static int tell_no_row(void *ctx, const struct postbag_row *row)
{
    (void)ctx;
    (void)row;
    return 0;
}

PLAIN_CASE(test_invalid_sizes_and_states_are_refused)
{
    struct postbag_row_filter filter = {.struct_size = sizeof(filter)};
    struct postbag_database d = {.struct_size = sizeof(d) + 1};
    struct postbag_admin_config config = {
        .struct_size = sizeof(config), .port = postbag_linux_port()};
    struct postbag_admin *a;
    struct temp_db t;

    temp_db_open(&t);
    config.db_path = t.path;
    assert_ok(postbag_admin_open(&a, &config, NULL));
    assert_int_equal(postbag_admin_database(a, &d), POSTBAG_EVERSION);
    filter.state = -1;
    assert_int_equal(
        postbag_admin_list(a, &filter, tell_no_row, NULL), POSTBAG_EINVAL);
    filter.state = POSTBAG_ROW_DROPPED + 1;
    assert_int_equal(
        postbag_admin_list(a, &filter, tell_no_row, NULL), POSTBAG_EINVAL);
    assert_string_equal(postbag_row_state_name(-1), "?");
    assert_string_equal(postbag_row_state_name(filter.state), "?");
    postbag_admin_close(a);
    temp_db_close(&t);
}

PLAIN_CASE(test_error_text_names_the_missing_argument)
{
    struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = "/tmp/none.db",
        .port = postbag_linux_port()};
    struct postbag_fault why = {0};
    struct postbag_salvaged done = {.struct_size = sizeof(done)};
    struct postbag_admin *a;

    assert_int_equal(postbag_admin_open(NULL, &config, &why), POSTBAG_EINVAL);
    assert_has(why.text, "out is NULL");
    assert_int_equal(
        postbag_admin_salvage(&config, NULL, &done, &why), POSTBAG_EINVAL);
    assert_has(why.text, "salvage");
    config.port = NULL;
    assert_int_equal(postbag_admin_open(&a, &config, &why), POSTBAG_EINVAL);
    assert_has(why.text, "port");
    assert_null(a);
    assert_int_equal(postbag_admin_init(&config, 0, &why), POSTBAG_EINVAL);
    assert_int_equal(
        postbag_admin_salvage(&config, NULL, NULL, &why), POSTBAG_EINVAL);
    assert_has(why.text, "port");
}

static int sync_nothing(void *ctx)
{
    (void)ctx;
    return 0;
}

PLAIN_CASE(test_replay_and_archive_calls_refuse_invalid_arguments)
{
    struct postbag_admin_config config = {.struct_size = sizeof(config),
        .port = postbag_linux_port(),
        .writable = 1};
    struct postbag_replay replay = {
        .struct_size = sizeof(replay), .max_rows = -1};
    struct postbag_archive archive = {
        .struct_size = sizeof(archive), .sync = sync_nothing};
    struct postbag_admin *a;
    struct temp_db t;
    int64_t n = 7;

    temp_db_open(&t);
    config.db_path = t.path;
    assert_ok(postbag_admin_open(&a, &config, NULL));
    assert_int_equal(
        postbag_admin_replay(a, &replay, &n, NULL), POSTBAG_EINVAL);
    assert_has(postbag_admin_fault(a)->text, "at most");
    assert_int_equal(
        postbag_admin_archive(a, &archive, &n, NULL), POSTBAG_EINVAL);
    assert_has(postbag_admin_fault(a)->text, "callback");
    archive.row = tell_no_row;
    archive.sync = NULL;
    assert_int_equal(
        postbag_admin_archive(a, &archive, &n, NULL), POSTBAG_EINVAL);
    archive.sync = sync_nothing;
    assert_ok(postbag_admin_archive(a, &archive, &n, NULL));
    assert_int_equal(n, 0);
    postbag_admin_close(a);
    temp_db_close(&t);
}

int main(void)
{
    return run_cases();
}
