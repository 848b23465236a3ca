/* SPDX-License-Identifier: MIT */
/*
 * Eight threads in four processes claim the same request id at once. One thread
 * must write the effect, and the other seven must see a duplicate. No thread may
 * get an error. A deliberately unsafe variant shows that the test can detect a
 * race.
 */
#include "claim_fixture.h"

#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

#include "racers.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct claim_fixture *d, name)

enum { PROCESSES = 4, THREADS = 2, RACERS = PROCESSES * THREADS, ROUNDS = 50 };

/*
 * Serves a request. Returns 1 if it was new, 0 for a duplicate, and a negative
 * value on an error.
 */
typedef int (*serve_fn)(struct claim_fixture *d, const char *id);

/* The state that the processes share. */
struct track {
    pthread_barrier_t start;
    /* In serve_after_a_look, the threads wait here between SELECT and INSERT. */
    pthread_barrier_t looked;
    int outcome[RACERS][ROUNDS];
};

struct racer {
    struct track *track;
    const struct claim_fixture *home;
    serve_fn serve;
    int number, rounds;
};

static struct track *the_track;

/* ---- ways to serve a request ------------------------------------------- */

static int serve_by_claim(struct claim_fixture *d, const char *id)
{
    int err = postbag_begin(d->w);

    if (err != POSTBAG_OK)
        return err;
    err = claim_request(d, id, "open");
    if (err == POSTBAG_OK && d->claim.is == POSTBAG_CLAIM_NEW) {
        insert_effect(d, id);
        err = postbag_inbox_finish(d->w, d->claim.arrival, id, strlen(id));
    }
    if (err == POSTBAG_OK)
        err = postbag_commit(d->w);
    if (err != POSTBAG_OK) {
        postbag_rollback(d->w);
        return err;
    }
    if (d->claim.is == POSTBAG_CLAIM_NEW)
        return 1;
    return d->claim.is == POSTBAG_CLAIM_DONE &&
                   d->claim.result_len == strlen(id) &&
                   memcmp(d->claim.result, id, strlen(id)) == 0
               ? 0
               : -1;
}

/*
 * Serves a request after a plain BEGIN, which takes no write lock. The claim is the
 * transaction's first write, so it must take the lock itself.
 */
static int serve_by_plain_begin(struct claim_fixture *d, const char *id)
{
    int err;

    sql_run(d->db, "BEGIN");
    err = claim_request(d, id, "open");
    if (err == POSTBAG_OK && d->claim.is == POSTBAG_CLAIM_NEW) {
        insert_effect(d, id);
        err = postbag_inbox_finish(d->w, d->claim.arrival, id, strlen(id));
    }
    sql_run(d->db, "COMMIT");
    return err != POSTBAG_OK ? err : d->claim.is == POSTBAG_CLAIM_NEW;
}

/*
 * Serves a request unsafely on purpose, to show that the test detects a race. This
 * function SELECTs the id and, if it is missing, INSERTs it into a table that has
 * no unique constraint.
 */
static int serve_after_a_look(struct claim_fixture *d, const char *id)
{
    int is_known =
        sql_get(d->db, "SELECT count(*) FROM loose WHERE id = '%s'", id) > 0;

    (void)pthread_barrier_wait(&the_track->looked);
    if (is_known)
        return 0;
    sql_run(d->db,
        "BEGIN IMMEDIATE; INSERT INTO loose VALUES ('%s');"
        "INSERT INTO effect VALUES ('%s'); COMMIT",
        id, id);
    return 1;
}

/* ---- the race ---------------------------------------------------------- */

static void *run(void *arg)
{
    struct racer *r = arg;
    struct claim_fixture d = *r->home;

    claim_connect(&d);
    for (int i = 0; i < r->rounds; i++) {
        char id[16];

        (void)snprintf(id, sizeof(id), "r%d", i);
        (void)pthread_barrier_wait(&r->track->start);
        r->track->outcome[r->number][i] = r->serve(&d, id);
    }
    claim_disconnect(&d);
    return NULL;
}

static void run_process(struct racer all[THREADS])
{
    pthread_t threads[THREADS];

    for (int i = 0; i < THREADS; i++)
        if (pthread_create(&threads[i], NULL, run, &all[i]) != 0)
            _exit(1);
    for (int i = 0; i < THREADS; i++)
        (void)pthread_join(threads[i], NULL);
    _exit(0);
}

static void race(const struct claim_fixture *home, serve_fn serve, int rounds)
{
    pid_t pids[PROCESSES];

    for (int p = 0; p < PROCESSES; p++) {
        struct racer all[THREADS];

        for (int i = 0; i < THREADS; i++)
            all[i] =
                (struct racer){the_track, home, serve, p * THREADS + i, rounds};
        pids[p] = fork();
        assert_true(pids[p] >= 0);
        if (pids[p] == 0)
            run_process(all);
    }
    assert_racers_succeed(pids, PROCESSES);
}

/*
 * Counts the rounds in which exactly one thread wrote the effect and all other
 * threads saw a duplicate.
 */
static int right_rounds(const struct claim_fixture *home, int rounds)
{
    struct claim_fixture d = *home;
    int right = 0;

    claim_connect(&d);
    for (int i = 0; i < rounds; i++) {
        int first = 0, again = 0;

        for (int n = 0; n < RACERS; n++) {
            first += the_track->outcome[n][i] == 1;
            again += the_track->outcome[n][i] == 0;
        }
        right += first == 1 && again == RACERS - 1 &&
                 sql_get(d.db, "SELECT count(*) FROM effect WHERE id = 'r%d'",
                     i) == 1;
    }
    claim_disconnect(&d);
    return right;
}

static int set_up(void **state)
{
    struct claim_fixture *d = calloc(1, sizeof(*d));
    pthread_barrierattr_t shared;

    assert_non_null(d);
    claim_create_db(d);
    the_track = mmap(NULL, sizeof(*the_track), PROT_READ | PROT_WRITE,
        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_true(the_track != MAP_FAILED);
    (void)pthread_barrierattr_init(&shared);
    (void)pthread_barrierattr_setpshared(&shared, PTHREAD_PROCESS_SHARED);
    assert_int_equal(
        pthread_barrier_init(&the_track->start, &shared, RACERS), 0);
    assert_int_equal(
        pthread_barrier_init(&the_track->looked, &shared, RACERS), 0);
    *state = d;
    return 0;
}

static int tear_down(void **state)
{
    struct claim_fixture *d = *state;

    (void)munmap(the_track, sizeof(*the_track));
    tempdb_remove(&d->t);
    free(d);
    return 0;
}

CASE(test_concurrent_claims_of_one_id_have_one_effect_and_no_error)
{
    race(d, serve_by_claim, ROUNDS);
    assert_int_equal(right_rounds(d, ROUNDS), ROUNDS);
}

CASE(test_concurrent_claims_after_a_plain_begin_have_one_effect)
{
    race(d, serve_by_plain_begin, ROUNDS);
    assert_int_equal(right_rounds(d, ROUNDS), ROUNDS);
}

CASE(test_race_is_detected_if_threads_select_and_then_insert)
{
    struct claim_fixture own = *d;

    claim_connect(&own);
    sql_run(own.db, "CREATE TABLE loose(id)");
    claim_disconnect(&own);
    race(d, serve_after_a_look, 3);
    assert_int_equal(right_rounds(d, 3), 0);
}

int main(void)
{
    return run_cases();
}
