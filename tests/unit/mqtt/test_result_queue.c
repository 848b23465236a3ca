/* SPDX-License-Identifier: MIT */
/* Tests that the results of sends, posted by many threads, each reach the single
 * reader exactly once. */
#include "mqtt/result_queue.h"

#include <pthread.h>
#include <sched.h>

#include "unit.h"

enum { THREADS = 4, LETTERS = 50000, ROOM = 64 };

static int post(struct result_queue *m, uint32_t token)
{
    const struct settled letter = {.token = token, .err = -1, .reason = 2};

    return postbag__result_queue_post(m, &letter);
}

PLAIN_CASE(test_results_from_one_thread_keep_their_order)
{
    struct result_queue m;
    struct settled letter = {0};

    assert_ok(postbag__result_queue_init(&m, 5));
    for (uint32_t round = 0; round < 100; round++) {
        for (uint32_t i = 0; i < 5; i++)
            assert_ok(post(&m, round * 5 + i));
        for (uint32_t i = 0; i < 5; i++) {
            assert_int_equal(postbag__result_queue_take(&m, &letter), 1);
            assert_int_equal(letter.token, round * 5 + i);
        }
    }
    assert_int_equal(letter.err, -1);
    assert_int_equal(letter.reason, 2);
    assert_int_equal(postbag__result_queue_take(&m, &letter), 0);
    postbag__result_queue_free(&m);
}

PLAIN_CASE(test_full_queue_refuses_a_result_and_loses_none)
{
    struct result_queue m;
    struct settled letter;
    uint32_t room = 0;

    assert_ok(postbag__result_queue_init(&m, 3));
    while (post(&m, room) == POSTBAG_OK)
        room++;
    assert_in_range(room, 3, 4);
    assert_int_equal(post(&m, 99), POSTBAG_EAGAIN);
    for (uint32_t i = 0; i < room; i++) {
        assert_int_equal(postbag__result_queue_take(&m, &letter), 1);
        assert_int_equal(letter.token, i);
    }
    assert_int_equal(postbag__result_queue_take(&m, &letter), 0);
    postbag__result_queue_free(&m);
}

PLAIN_CASE(test_queue_still_works_when_its_counters_wrap)
{
    struct result_queue m;
    struct settled letter;

    assert_ok(postbag__result_queue_init(&m, 4));
    m.head = 0xfffffffcu;
    atomic_init(&m.tail, 0xfffffffcu);
    for (uint32_t i = 0; i < 4; i++)
        atomic_init(&m.cells[i].turn, 0xfffffffcu + i);
    for (uint32_t i = 0; i < 20; i++) {
        assert_ok(post(&m, i));
        assert_int_equal(postbag__result_queue_take(&m, &letter), 1);
        assert_int_equal(letter.token, i);
    }
    postbag__result_queue_free(&m);
}

struct poster {
    pthread_t thread;
    struct result_queue *m;
    uint32_t number;
    uint32_t refused;
};

/* The body of a thread that posts LETTERS results.  Each result's token has the
 * thread's number in its top byte and a counter in the lower bytes. */
static void *run(void *arg)
{
    struct poster *p = arg;

    for (uint32_t i = 0; i < LETTERS; i++)
        while (post(p->m, p->number << 24 | i) != POSTBAG_OK) {
            p->refused++;
            (void)sched_yield();
        }
    return NULL;
}

static void take_all(struct result_queue *m)
{
    uint32_t next[THREADS] = {0};
    struct settled letter;

    for (uint32_t got = 0; got < THREADS * LETTERS;) {
        uint32_t who;

        if (!postbag__result_queue_take(m, &letter)) {
            (void)sched_yield();
            continue;
        }
        got++;
        who = letter.token >> 24;
        assert_true(who < THREADS);
        assert_int_equal(letter.token & 0xffffff, next[who]);
        next[who]++;
    }
}

PLAIN_CASE(test_no_result_is_lost_when_four_threads_post)
{
    struct result_queue m;
    struct settled letter;
    struct poster all[THREADS];

    assert_ok(postbag__result_queue_init(&m, ROOM));
    for (uint32_t i = 0; i < THREADS; i++) {
        all[i] = (struct poster){.m = &m, .number = i};
        assert_int_equal(pthread_create(&all[i].thread, NULL, run, &all[i]), 0);
    }
    take_all(&m);
    for (uint32_t i = 0; i < THREADS; i++)
        assert_int_equal(pthread_join(all[i].thread, NULL), 0);
    assert_int_equal(postbag__result_queue_take(&m, &letter), 0);
    postbag__result_queue_free(&m);
}

int main(void)
{
    return run_cases();
}
