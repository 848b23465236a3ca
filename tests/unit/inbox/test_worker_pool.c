/* SPDX-License-Identifier: MIT */
/*
 * A consumer can have a slow part, which runs before its handler (see
 * postbag_on_slow). Each such consumer gets its own worker thread, so that it does
 * not block other consumers.
 */
#include <pthread.h>

#include "inbox/worker_pool.h"
#include "inbox_world.h"

#include <sqlite3.h>

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

/* ---- slow parts that wait for the test --------------------------------- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static int begun, may_end, ended, handled;

static void note(int *what)
{
    (void)pthread_mutex_lock(&lock);
    (*what)++;
    (void)pthread_cond_broadcast(&changed);
    (void)pthread_mutex_unlock(&lock);
}

static void wait_for(const int *what, int wanted)
{
    struct timespec until;
    int rc = 0;

    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += 60;
    (void)pthread_mutex_lock(&lock);
    while (*what < wanted && rc == 0)
        rc = pthread_cond_timedwait(&changed, &lock, &until);
    (void)pthread_mutex_unlock(&lock);
    assert_int_equal(rc, 0);
}

static enum postbag_outcome wait_to_end(
    void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    (void)cmd;
    note(&begun);
    wait_for(&may_end, 1);
    note(&ended);
    return POSTBAG_DONE;
}

static enum postbag_outcome add_effect(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    assert_int_equal(sqlite3_exec(postbag_writer_db(w),
                         "UPDATE app SET n = n + 1", NULL, NULL, NULL),
        SQLITE_OK);
    note(&handled);
    return POSTBAG_DONE;
}

/* ---- the pool ---------------------------------------------------------- */

static struct worker_pool *pool;

static void add(
    struct inbox_world *w, const char *name, const char *filter, int is_slow)
{
    const struct consumer one = {.name = name,
        .filter = filter,
        .handler = add_effect,
        .slow = is_slow ? wait_to_end : NULL};

    assert_ok(postbag__consumers_add(&w->consumers, &one, NULL));
}

static void open_all(struct inbox_world *w)
{
    const struct inbox_config c = {
        .db_path = w->t.path,
        .port = &w->port,
        .consumers = &w->consumers,
        .shared = &w->shared,
        .retry_base_ms = WORLD_RETRY_BASE_MS,
        .retry_cap_ms = 4 * WORLD_RETRY_BASE_MS,
        .max_attempts = WORLD_MAX_ATTEMPTS,
    };
    struct postbag_fault why = {0};

    if (postbag__worker_pool_open(&pool, &c, &why) != POSTBAG_OK)
        fail_msg("%s", why.text);
    world_open_receiver(w, 60000);
}

/*
 * Creates the fixture with the real clock instead of the simulated one, because the
 * worker threads sleep in real time.
 */
static int set_up(void **state)
{
    struct inbox_world *w = world_new();

    w->port = *postbag_linux_port();
    begun = may_end = ended = handled = 0;
    temp_db_run(&w->t, "CREATE TABLE app(n INTEGER NOT NULL);"
                       "INSERT INTO app VALUES (0)");
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    postbag__worker_pool_stop(pool);
    postbag__worker_pool_close(pool);
    pool = NULL;
    world_free(*state);
    return 0;
}

static void deliver(struct inbox_world *w, const char *topic, const char *id)
{
    size_t count;
    struct postbag_wake *const *wakes =
        postbag__worker_pool_wakes(pool, &count);

    assert_ok(world_deliver_on(w, topic, id, NULL, "go"));
    for (size_t i = 0; i < count; i++)
        w->port.wake(w->port.ctx, wakes[i]);
}

static int64_t effects(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT n FROM app");
}

/* ---- threads ----------------------------------------------------------- */

CASE(test_slow_consumer_does_not_delay_other_consumers)
{
    add(w, "a", "cmd/a", 1);
    add(w, "b", "cmd/b", 0);
    add(w, "c", "cmd/c", 1);
    open_all(w);
    assert_ok(postbag__worker_pool_start(pool));
    deliver(w, "cmd/a", "1");
    wait_for(&begun, 1);
    deliver(w, "cmd/b", "2");
    wait_for(&handled, 1);
    /* The slow part of "c" must begin while that of "a" is still running. */
    deliver(w, "cmd/c", "3");
    wait_for(&begun, 2);
    assert_int_equal(ended, 0);
    note(&may_end);
    wait_for(&handled, 3);
    postbag__worker_pool_stop(pool);
    assert_int_equal(effects(w), 3);
}

static void *let_end_later(void *arg)
{
    const struct timespec pause = {.tv_nsec = 50000000};

    (void)arg;
    (void)nanosleep(&pause, NULL);
    note(&may_end);
    return NULL;
}

CASE(test_stopping_the_pool_waits_for_a_running_slow_consumer_to_commit)
{
    pthread_t other;

    add(w, "a", "cmd/a", 1);
    open_all(w);
    assert_ok(postbag__worker_pool_start(pool));
    deliver(w, "cmd/a", "1");
    wait_for(&begun, 1);
    assert_int_equal(pthread_create(&other, NULL, let_end_later, NULL), 0);
    postbag__worker_pool_stop(pool);
    assert_int_equal(effects(w), 1);
    assert_int_equal(pthread_join(other, NULL), 0);
}

static int starts_left;

static int start_some(void *ctx, struct postbag_thread **out, const char *name,
    int niceness, void (*run)(void *arg), void *arg)
{
    return starts_left-- > 0 ? postbag_linux_port()->thread_start(
                                   ctx, out, name, niceness, run, arg)
                             : POSTBAG_EIO;
}

CASE(test_pool_can_start_again_after_a_thread_failed_to_start)
{
    add(w, "a", "cmd/a", 1);
    add(w, "b", "cmd/b", 0);
    w->port.thread_start = start_some;
    starts_left = 1;
    open_all(w);
    assert_int_equal(postbag__worker_pool_start(pool), POSTBAG_EIO);
    postbag__worker_pool_stop(pool);
    starts_left = 2;
    note(&may_end);
    assert_ok(postbag__worker_pool_start(pool));
    deliver(w, "cmd/a", "1");
    deliver(w, "cmd/b", "2");
    wait_for(&handled, 2);
}

/* ---- without threads --------------------------------------------------- */

CASE(test_pool_without_threads_runs_the_workers_in_turn)
{
    int did = 1;

    add(w, "a", "cmd/a", 1);
    add(w, "b", "cmd/b", 0);
    open_all(w);
    note(&may_end);
    for (int i = 0; i < 2; i++) {
        const char id[] = {(char)('1' + i), '\0'};

        deliver(w, "cmd/a", id);
        deliver(w, "cmd/b", id);
    }
    for (int i = 1; i <= 4; i++) {
        assert_ok(postbag__worker_pool_run_one(pool, &did));
        assert_int_equal(did, 1);
        assert_int_equal(handled, i);
        assert_int_equal(begun, i / 2);
    }
    assert_ok(postbag__worker_pool_run_one(pool, &did));
    assert_int_equal(did, 0);
}

CASE(test_pool_has_one_shared_worker_and_one_per_slow_consumer)
{
    size_t count;

    add(w, "a", "cmd/a", 1);
    add(w, "b", "cmd/b", 0);
    add(w, "c", "cmd/c", 1);
    add(w, "d", "cmd/d", 0);
    open_all(w);
    (void)postbag__worker_pool_wakes(pool, &count);
    assert_int_equal(count, 3);
}

CASE(test_pool_fails_to_open_without_a_database)
{
    struct postbag_fault why;
    const struct inbox_config c = {.db_path = "/nowhere/at/all.db",
        .port = &w->port,
        .consumers = &w->consumers,
        .shared = &w->shared};

    add(w, "a", "cmd/a", 1);
    assert_int_not_equal(
        postbag__worker_pool_open(&pool, &c, &why), POSTBAG_OK);
    assert_null(pool);
    postbag__worker_pool_stop(NULL);
    postbag__worker_pool_close(NULL);
}

int main(void)
{
    return run_cases();
}
