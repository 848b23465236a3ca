/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/* Tests edge cases of the Linux port's file watch, which uses inotify. The tests
   that all ports share do not cover these cases. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "contract_support.h"
#include "postbag/linux.h"

#define CASE(name) CASE_WITH(folder_setup, folder_teardown, name)

static struct postbag_wake *make_watching(const char *path)
{
    struct postbag_wake *w = NULL;

    assert_int_equal(port->wake_new(port->ctx, &w), POSTBAG_OK);
    assert_int_equal(port->wake_watch(port->ctx, w, path), POSTBAG_OK);
    return w;
}

static void expect_change(struct postbag_wake *w)
{
    assert_int_equal(
        port->wait(port->ctx, w, in_ms(PATIENCE_MS)), POSTBAG_FILE_CHANGED);
}

static void expect_quiet(struct postbag_wake *w)
{
    int i;

    for (i = 0; i < 20; i++)
        if (port->wait(port->ctx, w, in_ms(QUIET_MS)) == 0)
            return;
    fail_msg("the watch keeps reporting changes without any write");
}

static long queue_length(void)
{
    char text[32] = {0};
    int fd = open("/proc/sys/fs/inotify/max_queued_events", O_RDONLY);

    assert_true(fd >= 0);
    assert_true(read(fd, text, sizeof(text) - 1) > 0);
    (void)close(fd);
    return strtol(text, NULL, 10);
}

/* The test overflows inotify's event queue.  It alternates two kinds of events,
   because inotify merges identical ones. */
CASE(test_inotify_queue_overflow_is_reported_as_a_change)
{
    const char *path = in_folder(*state, "a-wal");
    struct postbag_wake *w;
    long i;
    int fd;

    write_file(path, "old");
    w = make_watching(path);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    for (i = queue_length() / 2 + 10; i > 0; i--) {
        assert_int_equal(pwrite(fd, "x", 1, 0), 1);
        assert_int_equal(fchmod(fd, 0600), 0);
    }
    (void)close(fd);
    expect_change(w);
    expect_quiet(w);
    write_file(path, "new");
    expect_change(w);
    port->wake_free(port->ctx, w);
}

/* Events of other files overflow inotify's queue, so the event for the creation
   of the watched file is lost.  The port must notice the new file anyway. */
CASE(test_file_created_during_an_inotify_overflow_is_noticed)
{
    const char *path;
    struct postbag_wake *w;
    char a[PATH_MAX];
    char b[PATH_MAX];
    long i;

    (void)snprintf(a, sizeof(a), "%s", in_folder(*state, "a"));
    (void)snprintf(b, sizeof(b), "%s", in_folder(*state, "b"));
    path = in_folder(*state, "a-wal");
    write_file(a, "x");
    w = make_watching(path);
    for (i = queue_length() / 2 + 10; i > 0; i--) {
        assert_int_equal(rename(a, b), 0);
        assert_int_equal(rename(b, a), 0);
    }
    write_file(path, "new");
    expect_change(w);
    expect_quiet(w);
    write_file_elsewhere(path, "more");
    expect_change(w);
    port->wake_free(port->ctx, w);
}

/* Counts the watches of all inotify instances of this process. */
static unsigned count_watches(void)
{
    char path[64];
    char line[256];
    unsigned count = 0;
    int fd;

    for (fd = 0; fd < 64; fd++) {
        FILE *info;

        (void)snprintf(path, sizeof(path), "/proc/self/fdinfo/%d", fd);
        info = fopen(path, "re");
        if (info == NULL)
            continue;
        while (fgets(line, sizeof(line), info) != NULL)
            count += strncmp(line, "inotify ", 8) == 0;
        (void)fclose(info);
    }
    return count;
}

CASE(test_port_keeps_exactly_one_inotify_watch)
{
    char away[PATH_MAX];
    const char *path;
    struct postbag_wake *w;
    int i;

    (void)snprintf(away, sizeof(away), "%s", in_folder(*state, "away"));
    path = in_folder(*state, "a-wal");
    w = make_watching(path);
    assert_int_equal(count_watches(), 1);
    for (i = 0; i < 3; i++) {
        write_file(path, "new");
        expect_change(w);
        expect_quiet(w);
        assert_int_equal(count_watches(), 1);
        assert_int_equal(rename(path, away), 0);
        expect_change(w);
        expect_quiet(w);
        assert_int_equal(count_watches(), 1);
    }
    assert_int_equal(port->wake_watch(port->ctx, w, away), POSTBAG_OK);
    assert_int_equal(count_watches(), 1);
    assert_int_equal(port->wake_watch(port->ctx, w, path), POSTBAG_OK);
    assert_int_equal(
        port->wake_watch(port->ctx, w, "/tmp/no-such-wal"), POSTBAG_OK);
    assert_int_equal(count_watches(), 1);
    port->wake_free(port->ctx, w);
    assert_int_equal(count_watches(), 0);
}

/* The open descriptor keeps the old file's inode alive after the file is
   deleted.  The watch must still move to the new file of the same name. */
CASE(test_watch_sees_a_new_file_while_the_old_one_is_open)
{
    const char *path = in_folder(*state, "a-wal");
    struct postbag_wake *w;
    int fd;

    write_file(path, "old");
    fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    w = make_watching(path);
    assert_int_equal(unlink(path), 0);
    expect_change(w);
    expect_quiet(w);
    write_file(path, "new");
    expect_change(w);
    expect_quiet(w);
    write_file_elsewhere(path, "more");
    expect_change(w);
    (void)close(fd);
    port->wake_free(port->ctx, w);
}

CASE(test_watch_follows_a_file_replaced_by_rename)
{
    char other[PATH_MAX];
    const char *path;
    struct postbag_wake *w;

    (void)snprintf(other, sizeof(other), "%s", in_folder(*state, "other"));
    path = in_folder(*state, "a-wal");
    write_file(path, "old");
    write_file(other, "new");
    w = make_watching(path);
    assert_int_equal(rename(other, path), 0);
    expect_change(w);
    expect_quiet(w);
    write_file_elsewhere(path, "more");
    expect_change(w);
    port->wake_free(port->ctx, w);
}

/* The folder of the watched file is removed and recreated.  The next call of
   `wait` must watch the new folder. */
CASE(test_watch_survives_a_recreated_folder)
{
    char folder[PATH_MAX];
    const char *path;
    struct postbag_wake *w;

    (void)snprintf(folder, sizeof(folder), "%s", in_folder(*state, "d"));
    path = in_folder(*state, "d/a-wal");
    assert_int_equal(mkdir(folder, 0700), 0);
    w = make_watching(path);
    assert_int_equal(rmdir(folder), 0);
    expect_quiet(w);
    assert_int_equal(mkdir(folder, 0700), 0);
    expect_quiet(w);
    write_file(path, "new");
    expect_change(w);
    port->wake_free(port->ctx, w);
}

CASE(test_watch_fails_when_no_file_descriptor_is_left)
{
    const char *path = in_folder(*state, "a-wal");
    struct postbag_wake *w = NULL;
    struct rlimit before;
    struct rlimit none;
    int err;

    write_file(path, "old");
    assert_int_equal(port->wake_new(port->ctx, &w), POSTBAG_OK);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = before;
    none.rlim_cur = 3;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
    err = port->wake_watch(port->ctx, w, path);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(err, POSTBAG_EIO);
    write_file(path, "new");
    assert_int_equal(port->wait(port->ctx, w, in_ms(QUIET_MS)), 0);
    assert_int_equal(port->wake_watch(port->ctx, w, path), POSTBAG_OK);
    write_file(path, "newer");
    expect_change(w);
    port->wake_free(port->ctx, w);
}

int main(void)
{
    port = postbag_linux_port();
    return run_cases();
}
