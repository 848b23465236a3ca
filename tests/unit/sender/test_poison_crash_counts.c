/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests a message that kills the process, and processes that are killed for
 * other reasons.  Each run is a child process on the virtual clock, which may
 * die during a send.  The clock and the record of sends are in shared memory.
 */
#include <signal.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "outbox/row.h"
#include "relay.h"

#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct scene *sc, name)

/*
 * Only processes die here, not the machine, so SQLite's syncs can be skipped.
 */
int fsync(int fd)
{
    (void)fd;
    return 0;
}

int fdatasync(int fd)
{
    (void)fd;
    return 0;
}

enum { LOG = 20000, LIFE_MS = 400 * 1000 };

struct scene {
    struct world w;
    const char *poison; /* sending this topic kills the process */
    /* The number of sends until the process is killed, or 0 for no such kill. */
    int sends_left;
    int is_silent; /* the broker answers nothing */
    uint32_t max_attempts;
    size_t count;
    struct {
        char topic[16], key[8];
    } sent[LOG];
};

static int set_up(void **state)
{
    struct scene *sc = mmap(NULL, sizeof(*sc), PROT_READ | PROT_WRITE,
        MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    assert_ptr_not_equal(sc, MAP_FAILED);
    world_make(&sc->w);
    *state = sc;
    return 0;
}

static int tear_down(void **state)
{
    struct scene *sc = *state;

    world_remove(&sc->w);
    return munmap(sc, sizeof(*sc));
}

/* ---- one run of the relay ---- */

static void on_send(void *ctx, const struct fake_sent *s)
{
    struct scene *sc = ctx;

    assert_true(sc->count < LOG);
    (void)snprintf(sc->sent[sc->count].topic, 16, "%.15s", s->topic);
    (void)snprintf(sc->sent[sc->count].key, 8, "%.7s", s->key);
    sc->count++;
    if (sc->poison != NULL && strcmp(s->topic, sc->poison) == 0)
        (void)raise(SIGKILL);
    if (sc->sends_left > 0 && --sc->sends_left == 0)
        (void)raise(SIGKILL);
}

static void run_relay_and_exit(struct scene *sc, int64_t ms)
{
    static struct relay r;

    relay_init(&r, &sc->w);
    r.options.max_attempts = sc->max_attempts;
    r.out->auto_settle = !sc->is_silent;
    r.out->on_send = on_send;
    r.out->on_send_ctx = sc;
    relay_open(&r);
    relay_run_ms(&r, ms);
    relay_close(&r);
    _exit(r.errors == 0 ? 0 : 2);
}

/* Runs a relay in a child process, and returns 1 if the child was killed.  The test
 * closes its own database connection first, because an SQLite connection must not
 * stay open across a fork. */
static int run_in_child(struct scene *sc, int64_t ms)
{
    pid_t child;
    int status;

    assert_int_equal(sqlite3_close(sc->w.t.app), SQLITE_OK);
    child = fork();
    assert_true(child >= 0);
    if (child == 0)
        run_relay_and_exit(sc, ms);
    assert_int_equal(waitpid(child, &status, 0), child);
    sc->w.t.app = tempdb_connect(&sc->w.t);
    sc->w.sim.open_gates = 0;
    sim_pass_ms(&sc->w.sim, 1000);
    if (WIFSIGNALED(status))
        return 1;
    assert_int_equal(WEXITSTATUS(status), 0);
    return 0;
}

static void put(struct scene *sc, const char *topic, const char *key)
{
    sql_run(sc->w.t.app,
        "INSERT INTO outbox(topic, payload, key)"
        " VALUES ('%s', '', nullif('%s', ''))",
        topic, key);
}

static size_t sends_of(const struct scene *sc, const char *topic)
{
    size_t n = 0;

    for (size_t i = 0; i < sc->count; i++)
        n += strcmp(sc->sent[i].topic, topic) == 0;
    return n;
}

/* Asserts that the first attempts of a key's messages came in order.  The topics of
 * those messages are the numbers 1 to `rows`. */
static void expect_order(const struct scene *sc, const char *key, long rows)
{
    long newest = 0;

    for (size_t i = 0; i < sc->count; i++) {
        long n = strtol(sc->sent[i].topic, NULL, 10);

        if (strcmp(sc->sent[i].key, key) != 0 || n <= newest)
            continue;
        assert_int_equal(n, newest + 1);
        newest = n;
    }
    assert_int_equal(newest, rows);
}

static const char *held(struct scene *sc)
{
    return sql_text(sc->w.t.app,
        "SELECT topic, state, attempts FROM outbox_held ORDER BY seq");
}

static void expect_all_delivered_but(struct scene *sc, int dead)
{
    assert_int_equal(sql_get(sc->w.t.app,
                         "SELECT sum(delivered) + %d - (SELECT max(seq)"
                         " FROM outbox) FROM outbox_cursor",
                         dead),
        0);
}

/* ---- a message that kills the process ---- */

/*
 * Restarts the relay until it survives, and returns the number of crashes.
 * Each run gets a new message, whose delivery shows that the link works.
 */
static int die_of(struct scene *sc, const char *poison, int reboots)
{
    int deaths = 0;

    sc->poison = poison;
    for (int life = 0; life < 60; life++) {
        sc->w.sim.boot = (uint8_t)(sc->w.sim.boot + reboots);
        put(sc, "n", "");
        if (run_in_child(sc, LIFE_MS))
            deaths++;
        else if (life > deaths + 2)
            return deaths;
    }
    fail_msg("the relay still crashes; held rows: %s", held(sc));
    return 0;
}

static void check_killer(struct scene *sc, int reboots)
{
    for (int i = 0; i < 30; i++)
        put(sc, "a", "");
    put(sc, "1", "o");
    put(sc, "bad", "k");
    put(sc, "2", "o");
    put(sc, "next", "k");
    for (int i = 0; i < 30; i++)
        put(sc, "z", "");
    /*
     * The relay needs several crashes to blame the message "bad". That message
     * kills the process:
     * - once after the clean start;
     * - twice more while the relay still sends a full window;
     * - three times while the relay sends one message at a time;
     * - 12 times as a suspect, after which it is dead.
     */
    assert_int_equal(die_of(sc, "bad", reboots), 1 + 2 + 3 + 12);
    assert_string_equal(held(sc), "bad|dead|1");
    assert_int_equal(sends_of(sc, "bad"), 18);
    assert_int_equal(sends_of(sc, "next"), 1);
    assert_string_equal(sc->sent[sc->count - 1].topic, "n");
    expect_order(sc, "o", 2);
    expect_all_delivered_but(sc, 1);
}

CASE(test_only_the_message_that_crashes_the_relay_becomes_dead)
{
    check_killer(sc, 0);
}

/* Each crash also reboots the machine, as a watchdog or a supervisor may do. */
CASE(test_message_that_crashes_the_relay_dies_despite_reboots)
{
    check_killer(sc, 1);
}

CASE(test_max_attempts_limits_the_crashes_that_a_suspect_causes)
{
    sc->max_attempts = 2;
    put(sc, "bad", "");
    assert_int_equal(die_of(sc, "bad", 0), 1 + 2 + 3 + 2);
    expect_all_delivered_but(sc, 1);
}

CASE(test_requeued_message_that_crashes_the_relay_dies_again)
{
    sc->max_attempts = 1;
    put(sc, "bad", "");
    (void)die_of(sc, "bad", 0);
    for (int i = 0; i < 3; i++) {
        sql_run(sc->w.t.app, "UPDATE outbox_held SET state = 'retry',"
                             " attempts = 0, deaths = 0, due_boot = NULL");
        assert_int_equal(die_of(sc, "bad", 0), 1 + 2 + 3 + 1);
        assert_string_equal(held(sc), "bad|dead|1");
    }
    expect_all_delivered_but(sc, 1);
}

/* Holds 30 messages of one key, as a requeue does.  The 20th has the topic "bad". */
static void hold_one_key(struct scene *sc)
{
    for (int i = 1; i <= 30; i++)
        put(sc, i == 20 ? "bad" : "a", "k");
    sql_run(sc->w.t.app,
        "INSERT INTO outbox_held(dest, seq, state, held_ms, " ROW_COLUMNS ")"
        " SELECT 'main', seq, iif(seq = 1, 'retry', 'behind'), 0, " ROW_COLUMNS
        " FROM outbox");
}

/* Each crash makes the relay repeat the delivered rows that it has not yet removed. */
CASE(test_message_that_crashes_the_relay_dies_alone_among_held_rows_of_its_key)
{
    hold_one_key(sc);
    assert_in_range(die_of(sc, "bad", 0), 1, 1 + 2 + 3 + 12);
    assert_string_equal(held(sc), "bad|dead|1");
    expect_all_delivered_but(sc, 1);
}

/* The first row that each run sends is then still stored as 'behind'. */
CASE(test_the_same_holds_if_coalescing_drops_the_first_of_those_rows)
{
    hold_one_key(sc);
    sql_run(sc->w.t.app,
        "UPDATE outbox_held SET coalesce = 'c' WHERE seq IN (1, 30)");
    assert_in_range(die_of(sc, "bad", 0), 1, 1 + 2 + 3 + 12);
    assert_string_equal(held(sc), "bad|dead|1");
    expect_all_delivered_but(sc, 2);
}

CASE(test_two_messages_that_crash_the_relay_both_become_dead)
{
    sc->max_attempts = 1;
    for (int i = 0; i < 20; i++)
        put(sc, i == 3 || i == 11 ? "bad" : "good", "");
    assert_in_range(die_of(sc, "bad", 0), 11, 20);
    assert_string_equal(held(sc), "bad|dead|1 bad|dead|1");
    expect_all_delivered_but(sc, 2);
}

CASE(test_urgent_message_that_crashes_the_relay_becomes_dead)
{
    sc->max_attempts = 1;
    for (int i = 0; i < 20; i++)
        put(sc, "good", "");
    sql_run(sc->w.t.app, "INSERT INTO outbox(topic, payload, priority)"
                         " VALUES ('fine', '', 3), ('bad', '', 2)");
    assert_in_range(die_of(sc, "bad", 0), 7, 8);
    assert_string_equal(held(sc), "bad|dead|1");
    expect_all_delivered_but(sc, 1);
}

/* ---- crashes with other causes ---- */

static unsigned draw(unsigned *random, unsigned below)
{
    *random = *random * 1664525u + 1013904223u;
    return (*random >> 16) % below;
}

/* Runs a relay that does not crash, for long enough to retry every suspect.
 * Asserts that all messages are delivered. */
static void expect_recovery(struct scene *sc)
{
    sc->poison = NULL;
    sc->sends_left = 0;
    sc->is_silent = 0;
    put(sc, "last", "");
    assert_int_equal(run_in_child(sc, 3600 * 1000), 0);
    assert_string_equal(held(sc), "");
    expect_all_delivered_but(sc, 0);
}

CASE(test_random_crashes_make_no_message_dead)
{
    unsigned random = 5;

    for (int life = 0; life < SIZED(50, 150); life++) {
        for (unsigned i = draw(&random, 8); i > 0; i--)
            put(sc, "t", draw(&random, 2) ? "k" : "");
        sc->sends_left = (int)draw(&random, 12);
        sc->is_silent = draw(&random, 3) == 0;
        sc->w.sim.boot = (uint8_t)(sc->w.sim.boot + draw(&random, 2));
        (void)run_in_child(sc, draw(&random, 3) ? 2000 : 100 * 1000);
        assert_int_equal(sql_get(sc->w.t.app, "SELECT count(*) FROM outbox_held"
                                              " WHERE state = 'dead'"),
            0);
    }
    expect_recovery(sc);
}

/* After every boot, the first send makes the device reboot, as when the modem
 * causes a brownout.  No message is at fault. */
CASE(test_crash_at_the_first_send_of_every_run_makes_no_message_dead)
{
    for (int i = 0; i < 200; i++)
        put(sc, "t", "");
    for (int life = 0; life < 60; life++) {
        sc->sends_left = 1;
        sc->w.sim.boot++;
        assert_int_equal(run_in_child(sc, LIFE_MS), 1);
    }
    assert_int_equal(sql_get(sc->w.t.app, "SELECT count(*) FROM outbox_held"
                                          " WHERE state = 'dead'"),
        0);
    expect_recovery(sc);
}

/* The application keeps crashing for a reason unrelated to any message.  The first
 * 8 crashes make a message a suspect.  The crashes in the next 40 runs must not
 * make that message dead. */
CASE(test_unrelated_crash_loop_makes_no_message_dead)
{
    for (int i = 0; i < 50; i++)
        put(sc, "t", "");
    for (int life = 0; life < 8; life++) {
        sc->sends_left = 1;
        assert_int_equal(run_in_child(sc, LIFE_MS), 1);
    }
    assert_int_not_equal(
        sql_get(sc->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
    for (int life = 0; life < 40; life++) {
        put(sc, "t", "");
        put(sc, "t", "");
        sc->sends_left = 2;
        (void)run_in_child(sc, 20 * 1000);
    }
    assert_int_equal(sql_get(sc->w.t.app, "SELECT count(*) FROM outbox_held"
                                          " WHERE state = 'dead'"),
        0);
    expect_recovery(sc);
}

int main(void)
{
    return run_cases();
}
