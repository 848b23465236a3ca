/* SPDX-License-Identifier: MIT */
/* ctest: asan threads */
/* Tests the Linux port.  It runs the tests that every port must pass, and also
   tests behaviour that only the Linux port has. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "contract_support.h"
#include "port_contract.h"
#include "postbag/linux.h"
#include "thread_state.h"

#define CASE(name) CASE_WITH(folder_setup, folder_teardown, name)

PLAIN_CASE(test_linux_port_is_a_singleton_and_has_no_test_hook)
{
    assert_ptr_equal(postbag_linux_port(), postbag_linux_port());
    assert_null(postbag_linux_port()->hook);
}

static int64_t boottime_us(void)
{
    struct timespec now = {0};

    assert_int_equal(clock_gettime(CLOCK_BOOTTIME, &now), 0);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

PLAIN_CASE(test_monotonic_clock_is_clock_boottime)
{
    int i;

    for (i = 0; i < 1000; i++) {
        int64_t before = boottime_us();
        int64_t now = now_us();

        assert_in_range(now, before, boottime_us());
    }
}

/* ---- Ids ---------------------------------------------------------------- */

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, 16);
}

static void make_ids(uint8_t (*ids)[16], size_t count)
{
    size_t i;

    for (i = 0; i < count; i++)
        if (port->uuid(port->ctx, ids[i]) != POSTBAG_OK)
            _exit(1);
    _exit(0);
}

/* Each of two processes generates half of the ids.  Set
   POSTBAG_TEST_IDS=1000000 for a long run. */
PLAIN_CASE(test_uuid_values_of_concurrent_processes_are_distinct)
{
    const char *wish = getenv("POSTBAG_TEST_IDS");
    size_t half = (wish ? strtoul(wish, NULL, 10) : 200000) / 2;
    size_t bytes = 2 * half * 16;
    uint8_t(*ids)[16] = mmap(
        NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t children[2];
    size_t i;

    assert_ptr_not_equal(ids, MAP_FAILED);
    for (i = 0; i < 2; i++) {
        children[i] = fork();
        assert_true(children[i] >= 0);
        if (children[i] == 0)
            make_ids(ids + i * half, half);
    }
    assert_int_equal(reap(children[0]), 0);
    assert_int_equal(reap(children[1]), 0);
    qsort(ids, 2 * half, 16, compare_ids);
    for (i = 1; i < 2 * half; i++)
        assert_memory_not_equal(ids[i - 1], ids[i], 16);
    assert_int_equal(munmap(ids, bytes), 0);
}

/* ---- Interruption by signals ------------------------------------------- */

/* These signal tests must run before any test that starts a thread, because of a
   bug in qemu-i386 7.2.  After a signal handler returns there, the interrupted
   thread wrongly uses the thread-local storage of the newest thread. */

static atomic_int alarms;

static void count_alarm(int signal)
{
    (void)signal;
    atomic_fetch_add(&alarms, 1);
}

static void ring_every_ms(long ms)
{
    struct itimerval every = {
        .it_interval.tv_usec = ms * 1000,
        .it_value.tv_usec = ms * 1000,
    };

    assert_int_equal(setitimer(ITIMER_REAL, &every, NULL), 0);
}

static int catch_alarms(void **state)
{
    const struct sigaction action = {.sa_handler = count_alarm};

    (void)state;
    atomic_store(&alarms, 0);
    return sigaction(SIGALRM, &action, NULL);
}

/* Returns whether a test must repeat the call that it checks, because too few
 * SIGALRMs have arrived so far.  One call may not be enough on a busy machine:
 * while the process is not running, its pending signals merge into one. */
static bool needs_more_alarms(int64_t end_us)
{
    return atomic_load(&alarms) <= 5 && now_us() < end_us;
}

CASE_WITH(catch_alarms, NULL, test_wait_does_not_time_out_early_on_signals)
{
    struct postbag_wake *w = NULL;
    int64_t end_us = in_ms(PATIENCE_MS);

    assert_int_equal(port->wake_new(port->ctx, &w), POSTBAG_OK);
    ring_every_ms(1);
    do {
        int64_t until_us = in_ms(100);

        assert_int_equal(port->wait(port->ctx, w, until_us), 0);
        assert_true(now_us() >= until_us);
    } while (needs_more_alarms(end_us));
    ring_every_ms(0);
    assert_true(atomic_load(&alarms) > 5);
    port->wake_free(port->ctx, w);
}

/* Signals make the kernel deliver a large request for random bytes in several
   parts.  The port must still fill the whole buffer. */
CASE_WITH(catch_alarms, NULL, test_random_bytes_fill_the_buffer_despite_signals)
{
    const size_t len = (size_t)16 << 20;
    const uint8_t nothing[16] = {0};
    uint8_t *buf = calloc(1, len);
    int err;

    assert_non_null(buf);
    ring_every_ms(1);
    err = port->random(port->ctx, buf, len);
    ring_every_ms(0);
    assert_int_equal(err, POSTBAG_OK);
    assert_true(atomic_load(&alarms) > 0);
    assert_memory_not_equal(buf + len - 16, nothing, 16);
    free(buf);
}

CASE_WITH(catch_alarms, NULL,
    test_signals_do_not_make_a_wait_for_the_gate_lock_time_out_early)
{
    struct postbag_gate *g = NULL;
    int64_t end_us = in_ms(PATIENCE_MS);

    assert_int_equal(port->gate_new(port->ctx, &g), POSTBAG_OK);
    assert_int_equal(port->gate_enter(port->ctx, g, 0), POSTBAG_OK);
    ring_every_ms(1);
    do {
        int64_t until_us = in_ms(100);

        assert_int_equal(
            port->gate_enter(port->ctx, g, until_us), POSTBAG_EBUSY);
        assert_true(now_us() >= until_us);
    } while (needs_more_alarms(end_us));
    ring_every_ms(0);
    assert_true(atomic_load(&alarms) > 5);
    port->gate_leave(port->ctx, g);
    port->gate_free(port->ctx, g);
}

/* ---- Threads ------------------------------------------------------------ */

struct seen {
    int niceness;
    int policy;
    char name[16];
    size_t stack_bytes;
};

static void look(void *arg)
{
    struct seen *s = arg;
    pthread_attr_t attr;

    s->niceness = getpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid));
    /* Use the system call, because musl's sched_getscheduler is only a stub. */
    s->policy = (int)syscall(SYS_sched_getscheduler, 0);
    (void)pthread_getname_np(pthread_self(), s->name, sizeof(s->name));
    if (pthread_getattr_np(pthread_self(), &attr) != 0)
        return;
    (void)pthread_attr_getstacksize(&attr, &s->stack_bytes);
    (void)pthread_attr_destroy(&attr);
}

PLAIN_CASE(
    test_new_thread_has_the_requested_name_and_niceness_and_a_small_stack)
{
    int before = getpriority(PRIO_PROCESS, 0);
    struct postbag_thread *t;
    struct seen s = {0};

    assert_true(before < 11);
    assert_int_equal(port->thread_start(port->ctx, &t,
                         "postbag-with-a-long-name", 11, look, &s),
        POSTBAG_OK);
    join(t);
    assert_int_equal(s.niceness, 11);
    assert_int_equal(s.policy, SCHED_BATCH);
    assert_string_equal(s.name, "postbag-with-a-");
    assert_true(s.stack_bytes >= 256u * 1024);
    assert_true(s.stack_bytes < 1024u * 1024);
    assert_int_equal(getpriority(PRIO_PROCESS, 0), before);
}

/* ---- The order in which threads get the gate (a FIFO lock) -------------- */

#define QUEUE 6

struct line {
    struct postbag_gate *gate;
    /* The threads' numbers, in the order in which they got the lock `gate`.
       That lock guards this array. */
    unsigned order[QUEUE];
    unsigned served;
};

struct customer {
    struct line *line;
    unsigned number;
    int64_t until_us;
    atomic_int err;
    atomic_int
        tid; /* the thread's id, or 0 until it is about to call gate_enter */
};

static void queue_up(void *arg)
{
    struct customer *c = arg;
    struct line *l = c->line;

    atomic_store(&c->tid, (int)syscall(SYS_gettid));
    c->err = port->gate_enter(port->ctx, l->gate, c->until_us);
    if (c->err != POSTBAG_OK)
        return;
    l->order[l->served++] = c->number;
    port->gate_leave(port->ctx, l->gate);
}

/* Waits until the thread sleeps in the gate's queue, or has already timed
   out. */
static void await_queued(struct customer *c)
{
    int64_t until_us = in_ms(PATIENCE_MS);

    while (atomic_load(&c->tid) == 0)
        assert_true(now_us() < until_us);
    while (thread_state(atomic_load(&c->tid)) != 'S' && c->err == POSTBAG_OK)
        assert_true(now_us() < until_us);
}

/* Six threads queue up for the gate, a FIFO lock.  Thread 0 times out at the
   head of the queue, and thread 3 in its middle.  The other four must get the
   lock in order. */
PLAIN_CASE(test_threads_get_the_gate_lock_in_order_of_arrival)
{
    const unsigned order[] = {1, 2, 4, 5};
    struct line l = {0};
    struct customer customers[QUEUE] = {0};
    struct postbag_thread *threads[QUEUE];
    unsigned i;

    assert_int_equal(port->gate_new(port->ctx, &l.gate), POSTBAG_OK);
    assert_int_equal(port->gate_enter(port->ctx, l.gate, 0), POSTBAG_OK);
    for (i = 0; i < QUEUE; i++) {
        customers[i].line = &l;
        customers[i].number = i;
        customers[i].until_us = i % 3 == 0 ? in_ms(500) : INT64_MAX;
        threads[i] = start(queue_up, &customers[i]);
        await_queued(&customers[i]);
    }
    join(threads[0]);
    join(threads[3]);
    port->gate_leave(port->ctx, l.gate);
    for (i = 0; i < QUEUE; i++)
        if (i % 3 != 0)
            join(threads[i]);
    assert_int_equal(customers[0].err, POSTBAG_EBUSY);
    assert_int_equal(customers[3].err, POSTBAG_EBUSY);
    assert_int_equal(l.served, 4);
    assert_memory_equal(l.order, order, sizeof(order));
    port->gate_free(port->ctx, l.gate);
}

/* ---- Files -------------------------------------------------------------- */

/* The number of bytes that can be written before the simulated disk is full, or
   -1 for no limit. */
static ssize_t disk_room = -1;

ssize_t __real_write(int fd, const void *bytes, size_t len);
ssize_t __wrap_write(int fd, const void *bytes, size_t len);

/* The linker routes the port's writes through here.  This simulates a full disk
   without the privilege to mount a small file system. */
ssize_t __wrap_write(int fd, const void *bytes, size_t len)
{
    if (disk_room < 0)
        return __real_write(fd, bytes, len);
    if (disk_room == 0) {
        errno = ENOSPC;
        return -1;
    }
    if (len > (size_t)disk_room)
        len = (size_t)disk_room;
    disk_room -= (ssize_t)len;
    return __real_write(fd, bytes, len);
}

/* A child that was forked without exec has a copy of the lock file's descriptor.
   That copy must not keep the lock held after the parent unlocks. */
CASE(test_released_lock_is_free_even_while_a_forked_child_lives)
{
    const char *path = in_folder(*state, "lock");
    struct postbag_lock *l = NULL;
    pid_t child;

    assert_int_equal(port->lock_file(port->ctx, path, &l), POSTBAG_OK);
    child = fork();
    assert_true(child >= 0);
    if (child == 0)
        stay();
    port->unlock_file(port->ctx, l);
    assert_int_equal(port->lock_file(port->ctx, path, &l), POSTBAG_OK);
    port->unlock_file(port->ctx, l);
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(reap(child), -SIGKILL);
}

CASE(test_lock_file_remains_after_unlock_with_private_permissions)
{
    const char *path = in_folder(*state, "lock");
    struct postbag_lock *l = NULL;
    struct stat st;

    assert_int_equal(port->lock_file(port->ctx, path, &l), POSTBAG_OK);
    port->unlock_file(port->ctx, l);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0600);
}

CASE(test_replaced_file_is_readable_by_all_under_any_umask)
{
    struct stat st;
    mode_t before = umask(077);
    int err =
        port->replace_file(port->ctx, in_folder(*state, "run/state"), "x", 1);

    (void)umask(before);
    assert_int_equal(err, POSTBAG_OK);
    assert_int_equal(stat(in_folder(*state, "run/state"), &st), 0);
    assert_int_equal(st.st_mode & 07777, 0644);
}

CASE(test_replacing_a_file_keeps_the_old_content_if_the_write_fails)
{
    const struct rlimit small = {.rlim_cur = 4096, .rlim_max = RLIM_INFINITY};
    const char *path = in_folder(*state, "state");
    static const char big[8192] = "x";
    struct rlimit before;
    struct stat st;
    int err;

    write_file(path, "old");
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    (void)signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
    err = port->replace_file(port->ctx, path, big, sizeof(big));
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(err, POSTBAG_EIO);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_size, 3);
    assert_int_equal(count_entries(*state), 1);
}

CASE(test_replacing_a_file_on_a_full_disk_returns_enospc)
{
    const char *path = in_folder(*state, "state");
    static const char big[8192] = "x";
    struct stat st;
    int err;

    write_file(path, "old");
    disk_room = 5000;
    err = port->replace_file(port->ctx, path, big, sizeof(big));
    disk_room = -1;
    assert_int_equal(err, POSTBAG_ENOSPC);
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_size, 3);
    assert_int_equal(count_entries(*state), 1);
}

int main(void)
{
    int failed;

    port = postbag_linux_port();
    failed = run_cases();
    return failed + port_contract_run(port);
}
