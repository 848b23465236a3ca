/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Runs episodes with the options and the page size that `postbag setup --remote`
 * really writes. Only addresses, times and sizes are changed, and every simulated
 * consumer gets the options of [consumer commands]. The requests for a resend come
 * through the admin API, and not through [consumer postbag].
 */
#include "unit.h"

#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <sys/wait.h>

#include "ini/reader.h"
#include "tempdb.h"
#include "trials.h"

static struct config written;
static unsigned page_size;

static void run_setup(char *db, char *ini)
{
    char *const words[] = {(char[]){SIM_COMMAND}, (char[]){"setup"},
        (char[]){"mqtt://127.0.0.1:1"}, (char[]){"--offline"},
        (char[]){"--remote"}, (char[]){"--name=gw"}, (char[]){"--db"}, db,
        (char[]){"--config"}, ini, NULL};
    posix_spawn_file_actions_t quiet;
    pid_t pid = 0;
    int status = -1;

    (void)posix_spawn_file_actions_init(&quiet);
    (void)posix_spawn_file_actions_addopen(&quiet, 1, "/dev/null", O_WRONLY, 0);
    assert_int_equal(
        posix_spawn(&pid, words[0], &quiet, NULL, words, (char *[]){NULL}), 0);
    (void)posix_spawn_file_actions_destroy(&quiet);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
}

static void print_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)puts(line->text);
}

static void read_setup(void)
{
    const struct ini_reader reader = {.log = print_line, .is_firmware = 1};
    struct tempdb t;
    static char ini[sizeof(t.path)];

    tempdb_make(&t);
    (void)snprintf(ini, sizeof(ini), "%s/gw.ini", t.folder);
    run_setup(t.path, ini);
    assert_int_equal(ini_read(&written, ini, &reader), POSTBAG_OK);
    assert_string_equal(written.sections[0].name, "commands");
    t.app = tempdb_connect(&t);
    page_size = (unsigned)sql_get(t.app, "PRAGMA page_size");
    tempdb_remove(&t);
}

static void change_addresses(struct postbag_config *c)
{
    assert_true(c->receipt_topic && c->health_topic && c->reply_topics);
    c->run_dir = "none";
    c->receipt_topic = BACKEND_TOPIC;
    c->receipt_topics = "up/#,reply/#";
    c->reply_topics = "reply/#";
    c->topic_prefixes = "up/";
}

/* A third of the episodes keep every time that the file sets. */
static void change_times(
    struct postbag_config *c, const struct postbag_config *drawn, struct rng *l)
{
    c->connect_timeout_ms = drawn->connect_timeout_ms;
    c->ack_timeout_ms = drawn->ack_timeout_ms;
    c->reconnect_base_ms = drawn->reconnect_base_ms;
    c->retry_base_ms = drawn->retry_base_ms;
    c->retry_cap_ms = drawn->retry_cap_ms;
    c->lease_ms = drawn->lease_ms;
    c->inbox_accept_ms = drawn->inbox_accept_ms;
    if (rng_chance(l, 333))
        return;
    c->reconnect_cap_ms = drawn->reconnect_cap_ms;
    c->start_jitter_ms = 100;
    c->health_interval_s = 5;
    c->receipt_s = 1 + rng_below(l, 5);
    c->keep_s = 2u << rng_below(l, 5);
}

static void tune_setup(struct params *p, struct rng *l)
{
    const struct consumer_keys *keys = &written.sections[0].keys.consumer;
    const struct postbag_config drawn = p->config;

    p->config = written.engine;
    change_addresses(&p->config);
    change_times(&p->config, &drawn, l);
    p->config.max_bytes = rng_chance(l, 400) ? 300 : 1 << 24;
    p->config.inbox_max_bytes = 1 << 22;
    p->consumer = keys->options;
    p->consumer.struct_size = sizeof(p->consumer);
    p->consumer.reply_priority = keys->reply_priority;
    p->page_size = page_size;
    p->mqtt_version = 5;

    /* With fewer kinds of fault, a relay lives long enough for its timers. */
    for (int i = 0; i < HANDLER_RETRIES; i++)
        p->rates[i] = rng_chance(l, 500) ? 0 : p->rates[i];
    p->steps = 2000;
    p->most_messages = 600;
    p->batch = rng_chance(l, 500) ? 4 : 16;
    p->max_commands = 40;
    p->loses = rng_chance(l, 500) ? 1 : 100;
    p->checks_order = 1;
    p->pauses = rng_chance(l, 500) ? 0 : 200;
    p->restores = rng_below(l, 2);
    p->crashes = rng_chance(l, 500) ? 0 : 600;
    p->answers_all = p->outlives_keep_s = 1;
}

PLAIN_CASE(test_invariants_hold_with_the_file_from_setup)
{
    static const enum sim_event wanted[] = {REPEATED, RESTORED, REPORTED,
        PURGED_BY_AGE, REPLY_KEPT, REPLIED_DEAD, DEAD_OF_CRASHES};

    read_setup();
    episode_install();
    const struct tally all = trials_run(&(struct trials){.test = __func__,
        .row = "R_sim",
        .tune = tune_setup,
        .first_seed = 900001,
        .episodes = 12,
        .marks = {REPEATED, SIM_EVENTS}});

    for (size_t i = 0; i < sizeof(wanted) / sizeof(wanted[0]); i++) {
        uint64_t count = all.count[wanted[i]];

        (void)printf("%7" PRIu64 "  %s\n", count, sim_event_texts[wanted[i]]);
        assert_true(count > 0 || all.episodes == 1);
    }
}

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    return run_cases();
}
