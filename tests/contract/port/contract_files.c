/* SPDX-License-Identifier: MIT */
/* Tests the port's file functions against the promises of port.h: lock_file,
 * replace_file, read_file, machine_id, file_id, storage_check, reserve_pages and
 * `room`. */
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "contract_groups.h"
#include "contract_support.h"

#define CASE(name) CASE_WITH(folder_setup, folder_teardown, name)

/* ---- lock_file ---------------------------------------------------------- */

static int lock(const char *path, struct postbag_lock **out)
{
    return port->lock_file(port->ctx, path, out);
}

static void unlock(struct postbag_lock *l)
{
    port->unlock_file(port->ctx, l);
}

CASE(test_locked_file_cannot_be_locked_again_by_the_same_process)
{
    const char *path = in_folder(*state, "lock");
    struct postbag_lock *first = NULL;
    struct postbag_lock *second = NULL;

    assert_int_equal(lock(path, &first), POSTBAG_OK);
    assert_int_equal(lock(path, &second), POSTBAG_EBUSY);
    unlock(first);
    assert_int_equal(lock(path, &second), POSTBAG_OK);
    unlock(second);
}

CASE(test_locks_on_different_files_are_independent)
{
    struct postbag_lock *first = NULL;
    struct postbag_lock *second = NULL;

    assert_int_equal(lock(in_folder(*state, "one"), &first), POSTBAG_OK);
    assert_int_equal(lock(in_folder(*state, "two"), &second), POSTBAG_OK);
    unlock(first);
    unlock(second);
}

CASE(test_file_stays_locked_when_another_descriptor_of_it_is_closed)
{
    const char *path = in_folder(*state, "lock");
    struct postbag_lock *l = NULL;
    struct postbag_lock *other = NULL;
    int fd;

    assert_int_equal(lock(path, &l), POSTBAG_OK);
    fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    (void)close(fd);
    assert_int_equal(lock(path, &other), POSTBAG_EBUSY);
    unlock(l);
}

CASE(test_locking_in_a_missing_folder_gives_an_error_other_than_ebusy)
{
    struct postbag_lock *l = NULL;
    int err = lock(in_folder(*state, "none/lock"), &l);

    assert_true(err < 0);
    assert_int_not_equal(err, POSTBAG_EBUSY);
}

CASE(test_locked_file_cannot_be_locked_by_another_process)
{
    const char *path = in_folder(*state, "lock");
    struct postbag_lock *l = NULL;
    pid_t child;

    assert_int_equal(lock(path, &l), POSTBAG_OK);
    child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        struct postbag_lock *mine = NULL;

        _exit(lock(path, &mine) == POSTBAG_EBUSY ? 0 : 1);
    }
    assert_int_equal(reap(child), 0);
    unlock(l);
}

/* Forks a child that holds the lock until it is killed. */
static pid_t fork_holder(const char *path)
{
    int told[2];
    char answer = 0;
    pid_t child;

    assert_int_equal(pipe(told), 0);
    child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        struct postbag_lock *l = NULL;

        answer = lock(path, &l) == POSTBAG_OK ? 'y' : 'n';
        if (write(told[1], &answer, 1) != 1)
            _exit(1);
        stay();
    }
    assert_int_equal(read(told[0], &answer, 1), 1);
    (void)close(told[0]);
    (void)close(told[1]);
    assert_int_equal(answer, 'y');
    return child;
}

CASE(test_lock_is_released_when_its_holder_is_killed)
{
    const char *path = in_folder(*state, "lock");
    struct postbag_lock *l = NULL;
    pid_t child = fork_holder(path);

    assert_int_equal(lock(path, &l), POSTBAG_EBUSY);
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(reap(child), -SIGKILL);
    assert_int_equal(lock(path, &l), POSTBAG_OK);
    unlock(l);
}

/* ---- replace_file ------------------------------------------------------- */

static int replace(const char *path, const char *text)
{
    return port->replace_file(port->ctx, path, text, strlen(text));
}

static void expect_content(const char *path, const char *text)
{
    char buf[256] = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    assert_true(fd >= 0);
    assert_int_equal(read(fd, buf, sizeof(buf) - 1), strlen(text));
    (void)close(fd);
    assert_string_equal(buf, text);
}

CASE(test_replacing_a_file_with_shorter_content_leaves_no_old_bytes)
{
    const char *path = in_folder(*state, "state");

    assert_int_equal(replace(path, "a long first content"), POSTBAG_OK);
    expect_content(path, "a long first content");
    assert_int_equal(replace(path, "short"), POSTBAG_OK);
    expect_content(path, "short");
    assert_int_equal(replace(path, ""), POSTBAG_OK);
    expect_content(path, "");
    assert_int_equal(count_entries(*state), 1);
}

static int overwrite(const char *path, const char *text)
{
    return port->overwrite_file(port->ctx, path, text, strlen(text));
}

CASE(test_overwrite_file_changes_only_a_plain_file_of_the_same_size)
{
    char path[PATH_MAX];
    struct stat before;
    struct stat after;

    if (port->overwrite_file == NULL)
        return;
    (void)snprintf(path, sizeof(path), "%s", in_folder(*state, "state"));
    assert_true(overwrite(path, "one") < 0);
    assert_int_equal(replace(path, "one"), POSTBAG_OK);
    assert_int_equal(stat(path, &before), 0);
    assert_int_equal(overwrite(path, "two"), POSTBAG_OK);
    assert_int_equal(stat(path, &after), 0);
    assert_true(after.st_ino == before.st_ino);
    assert_true(overwrite(path, "three") < 0);
    assert_true(overwrite(path, "4") < 0);
    assert_int_equal(symlink(path, in_folder(*state, "soft")), 0);
    assert_true(overwrite(in_folder(*state, "soft"), "six") < 0);
    assert_int_equal(link(path, in_folder(*state, "hard")), 0);
    assert_true(overwrite(path, "ten") < 0);
    expect_content(path, "two");
}

CASE(test_replace_file_creates_a_missing_parent_folder)
{
    const char *path = in_folder(*state, "run/state");

    assert_int_equal(replace(path, "x"), POSTBAG_OK);
    expect_content(path, "x");
    assert_int_equal(replace(path, "y"), POSTBAG_OK);
    expect_content(path, "y");
}

CASE(test_replace_file_fails_if_two_parent_folders_are_missing)
{
    assert_true(replace(in_folder(*state, "a/b/state"), "x") < 0);
    assert_int_equal(count_entries(*state), 0);
}

CASE(test_replacing_a_folder_fails_and_leaves_no_file)
{
    const char *path = in_folder(*state, "state");

    assert_int_equal(mkdir(path, 0700), 0);
    assert_int_equal(replace(path, "x"), POSTBAG_EIO);
    assert_int_equal(count_entries(*state), 1);
}

#define LONG 60000
#define SHORT 100

struct reading {
    const char *path;
    atomic_bool over;
    unsigned reads;
    unsigned torn;
};

/* Returns whether `buf` holds one complete version of the file: either LONG
   bytes that are all 'l', or SHORT bytes that are all 's'. */
static bool is_whole(const char *buf, size_t len)
{
    size_t want = buf[0] == 'l' ? LONG : SHORT;

    return len == want && memchr(buf, buf[0] == 'l' ? 's' : 'l', len) == NULL;
}

static void read_on(void *arg)
{
    struct reading *r = arg;
    static char buf[LONG + 1];

    while (!atomic_load(&r->over)) {
        int fd = open(r->path, O_RDONLY | O_CLOEXEC);
        ssize_t got = fd < 0 ? -1 : read(fd, buf, sizeof(buf));

        if (fd >= 0)
            (void)close(fd);
        r->reads++;
        r->torn += got <= 0 || !is_whole(buf, (size_t)got);
    }
}

CASE(test_replacing_a_file_is_atomic_for_a_concurrent_reader)
{
    struct reading r = {.path = in_folder(*state, "state")};
    char longer[LONG];
    char shorter[SHORT];
    struct postbag_thread *t;
    int failed = 0;
    int i;

    need_threads();
    memset(longer, 'l', sizeof(longer));
    memset(shorter, 's', sizeof(shorter));
    failed |= port->replace_file(port->ctx, r.path, longer, LONG);
    t = start(read_on, &r);
    for (i = 0; i < 1000; i++) {
        failed |= port->replace_file(port->ctx, r.path, shorter, SHORT);
        failed |= port->replace_file(port->ctx, r.path, longer, LONG);
    }
    atomic_store(&r.over, true);
    join(t);
    assert_int_equal(failed, 0);
    assert_int_equal(r.torn, 0);
    assert_true(r.reads > 0);
    assert_int_equal(count_entries(*state), 1);
}

/* ---- read_file, machine_id, file_id -------------------------------------- */

CASE(test_reading_a_file_returns_its_latest_content)
{
    const char *path = in_folder(*state, "note");
    char buf[8];
    size_t len = 9;

    if (port->read_file == NULL)
        skip();
    assert_int_equal(port->read_file(port->ctx, path, buf, sizeof(buf), &len),
        POSTBAG_ENOTFOUND);
    assert_int_equal(replace(path, "12345"), POSTBAG_OK);
    assert_int_equal(
        port->read_file(port->ctx, path, buf, sizeof(buf), &len), POSTBAG_OK);
    assert_int_equal(len, 5);
    assert_memory_equal(buf, "12345", 5);
    assert_int_equal(replace(path, "123456789"), POSTBAG_OK);
    assert_int_equal(
        port->read_file(port->ctx, path, buf, sizeof(buf), &len), POSTBAG_OK);
    assert_int_equal(len, sizeof(buf));
    assert_int_equal(replace(path, ""), POSTBAG_OK);
    assert_int_equal(
        port->read_file(port->ctx, path, buf, sizeof(buf), &len), POSTBAG_OK);
    assert_int_equal(len, 0);
}

CASE(test_reading_a_folder_is_an_error)
{
    char buf[8];
    size_t len = 9;

    if (port->read_file == NULL)
        skip();
    assert_int_equal(port->read_file(port->ctx, in_folder(*state, "."), buf,
                         sizeof(buf), &len),
        POSTBAG_EIO);
}

CASE(test_file_id_is_stable_and_differs_for_a_copy)
{
    char path[256];
    char other[256];
    uint64_t first = 0;
    uint64_t second = 0;

    if (port->file_id == NULL)
        skip();
    (void)snprintf(path, sizeof(path), "%s", in_folder(*state, "one"));
    (void)snprintf(other, sizeof(other), "%s", in_folder(*state, "two"));
    assert_int_equal(port->file_id(port->ctx, path, &first), POSTBAG_ENOTFOUND);
    write_file(path, "x");
    write_file(other, "x");
    assert_int_equal(port->file_id(port->ctx, path, &first), POSTBAG_OK);
    assert_int_equal(port->file_id(port->ctx, other, &second), POSTBAG_OK);
    assert_true(first != 0 && first != second);
    write_file(path, "changed");
    assert_int_equal(port->file_id(port->ctx, path, &second), POSTBAG_OK);
    assert_true(first == second);
    assert_int_equal(rename(path, other), 0);
    assert_int_equal(port->file_id(port->ctx, other, &second), POSTBAG_OK);
    assert_true(first == second);
}

CASE(test_file_size_reports_the_current_size)
{
    const char *path = in_folder(*state, "file");
    int64_t size = -1;

    if (port->struct_size <= offsetof(struct postbag_port, file_size) ||
        port->file_size == NULL)
        skip();
    assert_int_not_equal(port->file_size(port->ctx, path, &size), POSTBAG_OK);
    write_file(path, "12345");
    assert_int_equal(port->file_size(port->ctx, path, &size), POSTBAG_OK);
    assert_int_equal(size, 5);
}

PLAIN_CASE(test_machine_id_is_stable)
{
    uint8_t first[16];
    uint8_t second[16];
    int err;

    if (port->machine_id == NULL)
        skip();
    err = port->machine_id(port->ctx, first);
    assert_true(err == POSTBAG_OK || err == POSTBAG_ENOTFOUND);
    if (err != POSTBAG_OK)
        return;
    assert_int_equal(port->machine_id(port->ctx, second), POSTBAG_OK);
    assert_memory_equal(first, second, sizeof(first));
}

/* ---- storage_check ------------------------------------------------------ */

CASE(test_storage_check_accepts_a_local_folder)
{
    const char *path = in_folder(*state, "app.db");

    assert_int_equal(port->storage_check(port->ctx, path), POSTBAG_OK);
    write_file(path, "x");
    assert_int_equal(port->storage_check(port->ctx, path), POSTBAG_OK);
}

CASE(test_storage_check_of_a_missing_folder_gives_an_error_other_than_estorage)
{
    int err = port->storage_check(port->ctx, in_folder(*state, "none/app.db"));

    assert_true(err < 0);
    assert_int_not_equal(err, POSTBAG_ESTORAGE);
}

/* ---- reserve_pages, room ------------------------------------------------ */

/* Creates a file of size `bytes` and maps `len` bytes of it. */
static char *map(const char *path, off_t bytes, size_t len)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    void *at;

    assert_true(fd >= 0);
    assert_int_equal(ftruncate(fd, bytes), 0);
    at = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    (void)close(fd);
    assert_true(at != MAP_FAILED);
    return at;
}

CASE(test_reserved_pages_get_disk_blocks_and_keep_their_content)
{
    const char *path = in_folder(*state, "mapped");
    const size_t len = 8 * (size_t)sysconf(_SC_PAGESIZE);
    struct stat st;
    char *at;

    if (!port->reserve_pages)
        skip();
    at = map(path, (off_t)len, len);
    at[len / 2] = 'x';
    assert_int_equal(port->reserve_pages(port->ctx, at, len), POSTBAG_OK);
    for (size_t i = 0; i < len; i++)
        assert_int_equal(at[i], i == len / 2 ? 'x' : 0);
    assert_int_equal(munmap(at, len), 0);
    assert_int_equal(stat(path, &st), 0);
    assert_true(st.st_blocks * 512 >= (off_t)len);
}

/* The test maps pages beyond the end of the file, to simulate a full disk. A write
   to such a page would raise SIGBUS, as it would on a full disk. */
CASE(test_reserve_pages_returns_enospc_if_the_pages_cannot_be_stored)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *at;

    if (!port->reserve_pages)
        skip();
    at = map(in_folder(*state, "mapped"), (off_t)page, 3 * page);
    assert_int_equal(port->reserve_pages(port->ctx, at, page), POSTBAG_OK);
    assert_int_equal(
        port->reserve_pages(port->ctx, at, 3 * page), POSTBAG_ENOSPC);
    assert_int_equal(munmap(at, 3 * page), 0);
}

CASE(test_free_space_is_reported_whether_or_not_the_file_exists)
{
    const char *path = in_folder(*state, "app.db");
    struct postbag_room before;
    struct postbag_room after;

    if (!port->room)
        skip();
    assert_int_equal(port->room(port->ctx, path, &before), POSTBAG_OK);
    assert_true(before.free_bytes > 0);
    assert_true(before.size_bytes > before.free_bytes);
    assert_true(before.free_files == -1 || before.free_files > 0);
    write_file(path, "x");
    assert_int_equal(port->room(port->ctx, path, &after), POSTBAG_OK);
    assert_int_equal(after.size_bytes, before.size_bytes);
}

CASE(test_free_space_query_fails_for_a_missing_folder)
{
    struct postbag_room room;

    if (!port->room)
        skip();
    assert_true(
        port->room(port->ctx, in_folder(*state, "none/app.db"), &room) < 0);
}

int run_file_contract(void)
{
    return run_case_group("port: files", NULL, NULL);
}
