/* SPDX-License-Identifier: MIT */
/*
 * The program bench_work runs one workload and prints its cost as JSON. These are
 * its arguments, with defaults in parentheses:
 *
 *   system=NAME db=PATH uri=URI
 *   relay=0        do not start the system, so messages are only queued
 *   commits=N      commits per writer
 *   pause_us=N     pause after each commit
 *   puts=N         messages per commit (1)
 *   payload=BYTES  size of each message (256)
 *   keys=N         number of keys that the messages use
 *   alarms=N       every Nth commit is an alarm.  Its payload begins with its
 *                  number, and the file `alarms` gets the time of its commit.
 *   writers=N      writer threads, or processes with processes=1
 *   lockstep=1     a writer waits for the PUBACK before its next commit
 *   acks=N         run until N PUBACKs have arrived
 *   purged=N       also wait until purging has shrunk the log to fewer than N
 *                  seqs; the writers stop early if that happens
 *   synchronous=LEVEL  SQLite's synchronous level (FULL)
 *   page=BYTES     SQLite's page size (4096)
 *   flash=1        delay each sync, to imitate flash storage
 *   device=FILE    the block device's stat file, for counting the bytes written
 */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "work.h"

enum { WRITERS = 8, PAYLOAD = 65536 };

static const struct system *the;
static long commits, puts_each, keys, writers, is_lockstep, purged_rows;
static long alarm_every;
static int64_t *begin_ns, *commit_ns, *puback_ns;
static struct {
    pthread_barrier_t all; /* for all writers and the main thread */
    atomic_long commits;
    /* How often the writers have synced, and how often their puts have allocated
     * memory. */
    atomic_llong syncs, allocations;
} * tally;

static const struct system *find_system(const char *name)
{
    static const struct system *const all[] = {&system_postbag, &system_stepped,
        &system_textbook, &system_habit, &system_paho, &system_flood,
        &system_floor, &system_child, NULL};
    size_t i = 0;

    while (all[i] != NULL && strcmp(all[i]->name, name) != 0)
        i++;
    must(all[i] == NULL, name);
    return all[i];
}

/* ---- a writer ---- */

static void call(
    void (*own)(struct writer *), struct writer *w, const char *otherwise)
{
    if (own != NULL)
        own(w);
    else if (otherwise != NULL)
        sql_exec(w->db, otherwise);
}

static void put_all(struct writer *w, long first)
{
    int64_t before = costs_own_allocations();
    char key[24];

    for (long i = first; i < first + puts_each; i++) {
        if (keys > 0) {
            (void)snprintf(key, sizeof(key), "k%03ld", i % keys);
            w->key = key;
        }
        call(the->put, w, NULL);
    }
    w->key = NULL;
    tally->allocations += costs_own_allocations() - before;
}

static void note_alarm(long n)
{
    struct timespec now;
    FILE *file;

    must(clock_gettime(CLOCK_REALTIME, &now), "clock");
    must((file = fopen("alarms", "a")) == NULL, "alarms");
    (void)fprintf(
        file, "%ld %lld.%09ld\n", n, (long long)now.tv_sec, now.tv_nsec);
    must(fclose(file), "alarms");
}

static void transact(struct writer *w, sqlite3_stmt *update, char *payload)
{
    long n = tally->commits++;
    int is_alarm = alarm_every > 0 && n % alarm_every == 0;
    int64_t begun = now_ns();

    if (alarm_every > 0)
        (void)snprintf(payload, PAYLOAD, "%ld", n);
    w->priority = is_alarm ? 3 : 0;
    call(the->begin, w, "BEGIN IMMEDIATE");
    begin_ns[n] = now_ns() - begun;
    sql_run(update);
    put_all(w, n * puts_each);
    call(the->commit, w, "COMMIT");
    commit_ns[n] = now_ns() - begun;
    if (is_alarm)
        note_alarm(n);
    for (long i = 0; i < puts_each; i++)
        call(the->after, w, NULL);
    if (is_lockstep)
        puback_ns[n] = acks_wait(n + 1) - begun - commit_ns[n];
}

static int is_purged(sqlite3 *db)
{
    sqlite3_stmt *s = sql_prepare(db, "SELECT (SELECT max(seq) FROM outbox)"
                                      " - (SELECT min(seq) FROM outbox)");
    int is_short;

    must(sqlite3_step(s) != SQLITE_ROW, "the log's length");
    is_short = sqlite3_column_int64(s, 0) < purged_rows;
    must(sqlite3_finalize(s), "the log's length");
    return is_short;
}

static void meet(void)
{
    (void)pthread_barrier_wait(&tally->all);
}

static void *write_all(void *arg)
{
    static _Thread_local char payload[PAYLOAD];
    struct writer w = {.db = sql_open(text_of("synchronous", "FULL")),
        .payload = payload,
        .payload_len = (size_t)number_of("payload", 256)};
    sqlite3_stmt *update =
        sql_prepare(w.db, "UPDATE state SET readings = readings + 1");
    long pause = number_of("pause_us", 0);

    must(w.payload_len > PAYLOAD, "payload");
    sqlite3_randomness((int)w.payload_len, payload);
    call(the->join, &w, NULL);
    meet(); /* this writer is ready */
    meet(); /* the main thread has started the measurement */
    tally->syncs -= costs_own_syncs();
    for (long i = 0; i < commits; i++) {
        transact(&w, update, payload);
        pause_us(pause);
        if (purged_rows > 0 && is_purged(w.db))
            break;
    }
    tally->syncs += costs_own_syncs();
    meet(); /* this writer has made all its commits */
    meet(); /* the main thread has ended the measurement */
    call(the->leave, &w, NULL);
    must(sqlite3_finalize(update) || sqlite3_close_v2(w.db), "close");
    return arg;
}

static void fork_writer(void)
{
    pid_t child = fork();

    must(child < 0, "fork");
    if (child > 0)
        return;
    must(prctl(PR_SET_PDEATHSIG, SIGKILL), "prctl");
    (void)write_all(NULL);
    _exit(0);
}

/* ---- the figures ---- */

static void say(const char *name, int64_t value)
{
    static char before = '{';

    (void)printf("%c\"%s\": %lld", before, name, (long long)value);
    before = ',';
}

static int compare(const void *a, const void *b)
{
    return (*(const int64_t *)a > *(const int64_t *)b) -
           (*(const int64_t *)a < *(const int64_t *)b);
}

static int64_t percentile(int64_t *ns, long percent)
{
    qsort(ns, (size_t)tally->commits, sizeof(*ns), compare);
    return ns[tally->commits * percent / 100];
}

static void wait_for_purge(void)
{
    int64_t until = now_ns() + (int64_t)60 * 1000000000;
    sqlite3 *db = sql_open("NORMAL");

    while (!is_purged(db)) {
        must(now_ns() > until, "the log is not purged");
        pause_us(10000);
    }
    must(sqlite3_close(db), "close");
}

static void measure(void)
{
    struct costs before = costs_now();
    struct costs after;
    long acks = acks_count();
    int64_t begun = now_ns();

    (void)acks_longest_gap_ns();
    meet();
    meet();
    if (the->drive != NULL)
        the->drive(number_of("acks", 0));
    (void)acks_wait(number_of("acks", 0));
    if (purged_rows > 0)
        wait_for_purge();
    say("ns", now_ns() - begun);
    say("acks", acks_count() - acks);
    say("longest_gap_ns", acks_longest_gap_ns());
    after = costs_now();
    say("bytes", after.bytes - before.bytes);
    say("syncs", after.syncs - before.syncs);
    say("device_bytes", after.device_bytes - before.device_bytes);
    say("cpu_us", after.cpu_us - before.cpu_us);
    costs_note_heap();
    say("heap", costs_most_heap());
    say("rss", costs_most_rss());
    say("commits", tally->commits);
    say("writer_syncs", tally->syncs);
    say("put_allocations", tally->allocations);
    say("begin_p99_ns", percentile(begin_ns, 99));
    say("commit_p50_ns", percentile(commit_ns, 50));
    say("commit_p99_ns", percentile(commit_ns, 99));
    say("commit_max_ns", commit_ns[tally->commits - (tally->commits > 0)]);
    say("puback_p50_ns", percentile(puback_ns, 50));
}

static int64_t *one_for_each_commit(void)
{
    return shared_memory((size_t)(commits * writers + 1) * sizeof(int64_t));
}

static void prepare(void)
{
    pthread_barrierattr_t shared;

    the = find_system(text_of("system", "postbag"));
    commits = number_of("commits", 0);
    puts_each = number_of("puts", 1);
    keys = number_of("keys", 0);
    writers = number_of("writers", commits > 0);
    is_lockstep = number_of("lockstep", 0);
    alarm_every = number_of("alarms", 0);
    purged_rows = number_of("purged", 0);
    must(writers > WRITERS, "writers");
    begin_ns = one_for_each_commit();
    commit_ns = one_for_each_commit();
    puback_ns = one_for_each_commit();
    tally = shared_memory(sizeof(*tally));
    must(pthread_barrierattr_init(&shared) ||
             pthread_barrierattr_setpshared(&shared, PTHREAD_PROCESS_SHARED) ||
             pthread_barrier_init(&tally->all, &shared, (unsigned)writers + 1),
        "barrier");
    acks_open();
    costs_install();
    must(sqlite3_close(sql_open("FULL")), "close");
    if (the->open != NULL)
        the->open();
}

int main(int argc, char **argv)
{
    int64_t begun = now_ns();
    pthread_t threads[WRITERS];
    long in_threads;
    int status = 0;

    (void)argc;
    words_keep(argv + 1);
    prepare();
    in_threads = number_of("processes", 0) ? 0 : writers;
    for (long i = in_threads; i < writers; i++)
        fork_writer();
    if (number_of("relay", 1))
        the->start();
    for (long i = 0; i < in_threads; i++)
        must(pthread_create(&threads[i], NULL, write_all, NULL), "thread");
    meet();
    say("open_ns", now_ns() - begun);
    measure();
    meet();
    for (long i = 0; i < in_threads; i++)
        must(pthread_join(threads[i], NULL), "thread");
    for (long i = in_threads; i < writers; i++)
        must(wait(&status) < 0 || status != 0, "a writer failed");
    if (number_of("relay", 1))
        the->close();
    words_demand_used();
    return puts("}") < 0;
}
