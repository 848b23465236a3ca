/* SPDX-License-Identifier: MIT */
/* ctest: slow_asan */
/*
 * Runs simulations, called episodes, that mix all kinds of fault. The seeds that
 * once found bugs run first. The last test checks that each kind of event has
 * occurred, so that none is left untested.
 */
#include "unit.h"

#include <inttypes.h>
#include <stdlib.h>

#include "trials.h"

static struct tally all;

PLAIN_CASE(test_invariants_hold_for_the_seeds_that_once_found_bugs)
{
    FILE *seeds = fopen(SIM_SEEDS, "r");
    uint64_t count = 0;
    char line[200];

    assert_non_null(seeds);
    while (fgets(line, sizeof(line), seeds) != NULL) {
        struct tally one = {0};

        if (line[0] < '0' || line[0] > '9')
            continue;
        episode_run(strtoull(line, NULL, 10), NULL, &one);
        if (one.violation[0] != '\0')
            fail_msg("%s", one.violation);
        count++;
    }
    (void)fclose(seeds);
    (void)printf("%" PRIu64 " found seeds\n", count);
}

PLAIN_CASE(test_episodes_keep_all_rules)
{
    all = trials_run(&(struct trials){.test = __func__,
        .row = "S_episodes",
        .first_seed = 1,
        .episodes = 48,
        .marks = {QUIET, SIM_EVENTS}});
}

static void tune_batch_wait(struct params *p, struct rng *l)
{
    p->topics = 1 + rng_below(l, 3);
    p->config.batch_max = 2 + rng_below(l, FLIGHT_MESSAGES - 1);
    p->config.batch_wait_ms = 100u << rng_below(l, 9);
    p->loses = rng_chance(l, 500) ? 100 : 0;
    if (p->loses != 0)
        p->config.receipt_topic = BACKEND_TOPIC;
}

PLAIN_CASE(test_invariants_hold_when_messages_wait_for_a_fuller_batch)
{
    (void)trials_run(&(struct trials){.test = __func__,
        .tune = tune_batch_wait,
        .first_seed = 500001,
        .episodes = 6,
        .marks = {BATCHED, SIM_EVENTS}});
}

/* Sets up an episode in which the broker's ACL wrongly denies topics. The backlog
 * gets longer than the relay's look-ahead. Most other kinds of fault are switched
 * off at random. */
static void tune_acl(struct params *p, struct rng *l)
{
    episode_tune_acl(p, l);
    for (int i = 0; i < WRONG_ACL; i++)
        p->rates[i] = rng_chance(l, 700) ? 0 : p->rates[i];
    if (rng_chance(l, 500))
        p->rates[WRONG_ACL] = 0; /* the ACL is not corrected midway */
    p->starts_denied = 1;
    p->max_commands = 10;
    p->batch = 40;
    p->most_messages = 400;
    p->config.max_rows = rng_chance(l, 200) ? 300 : 0;
    if (rng_chance(l, 300))
        p->config.batch_max = 2 + rng_below(l, FLIGHT_MESSAGES - 1);
    if (rng_chance(l, 300))
        p->config.key_order = "pipelined";
}

/* Sets up a wrong ACL and a nearly full disk, so that the held messages exceed
 * the disk space allowed for them. */
static void tune_tight_disk(struct params *p, struct rng *l)
{
    tune_acl(p, l);
    p->rates[WRONG_ACL] = 0;
    p->steps = 400;
    p->most_messages = 800;
    p->topics = rng_chance(l, 500) ? 4 : 0;
    p->coalesces = p->urgent = p->ttl_ms = 0;
    p->config.max_rows = p->config.max_attempts = 0;
    p->config.held_max_rows = p->config.held_max_per_key = 0;
    p->config.overflow = NULL;
    p->tight_bytes = 8192 << rng_below(l, 3);
}

/* Sets up a wrong ACL on a broker that denies in any of the known ways, on either
 * MQTT version, and sometimes with receipts. */
static void tune_all_denials(struct params *p, struct rng *l)
{
    tune_acl(p, l);
    p->has_all_denials = 1;
    p->most_messages = 200;
    p->mqtt_version = rng_chance(l, 300) ? 4 : 5;
    p->loses = rng_chance(l, 250) ? 100 : 0;
    if (p->loses != 0)
        p->config.receipt_topic = BACKEND_TOPIC;
}

static void run_acl(
    const char *test, episode_tune tune, uint64_t first_seed, uint64_t episodes)
{
    struct tally t = trials_run(&(struct trials){.test = test,
        .tune = tune,
        .first_seed = first_seed,
        .episodes = episodes,
        .marks = {WRONG_ACL, SIM_EVENTS}});

    (void)printf("denied %" PRIu64 ", with a hang-up %" PRIu64
                 ", by DISCONNECT %" PRIu64 ", as invalid %" PRIu64
                 ", silently %" PRIu64 "; gave way %" PRIu64 "\n",
        t.count[DENIED], t.count[DENIED_AND_HUNG_UP],
        t.count[DENIED_BY_DISCONNECT], t.count[DENIED_AS_INVALID],
        t.count[DENIED_SILENTLY], t.count[GAVE_WAY]);
    for (int i = 0; i < ACL_DENIAL_MODES; i++)
        (void)printf("mode %d: allowed messages waited up to %" PRId64 " s\n",
            i, t.allowed_wait_s[i]);
}

PLAIN_CASE(test_invariants_hold_when_the_acl_denies_topics)
{
    run_acl(__func__, tune_acl, 600001, 5);
}

static void tune_values(struct params *p, struct rng *l)
{
    static const unsigned forbidden[] = {0, 10, 100, 1000};

    if (rng_chance(l, 400))
        tune_all_denials(p, l);
    p->values = rng_chance(l, 500) ? 1000 : 100;
    p->forbidden_values = forbidden[rng_below(l, 4)];
}

PLAIN_CASE(test_invariants_hold_when_live_values_flow)
{
    (void)trials_run(&(struct trials){.test = __func__,
        .tune = tune_values,
        .first_seed = 900001,
        .episodes = 12,
        .marks = {VALUE_FORBIDDEN, SIM_EVENTS}});
}

PLAIN_CASE(test_invariants_hold_when_the_broker_denies_topics_in_random_ways)
{
    run_acl(__func__, tune_all_denials, 800001, 5);
}

PLAIN_CASE(test_invariants_hold_when_held_messages_nearly_fill_the_disk)
{
    run_acl(__func__, tune_tight_disk, 700012, 3);
}

static int missing(uint64_t least)
{
    int count = 0;

    /* Check the values of enum sim_event only up to QUIET. The events after QUIET
     * occur only with batches or a wrong ACL, and other tests cover them. */
    for (int i = 0; i <= QUIET; i++)
        count += all.count[i] < least;
    return count;
}

/* Each kind of fault and outcome must have occurred in some episode. Otherwise the
 * code that handles it was not tested. If a rare kind is still missing, this test
 * runs more episodes. */
PLAIN_CASE(test_simulation_has_produced_every_kind_of_fault_and_outcome)
{
    uint64_t least = getenv("POSTBAG_PROVE") != NULL ? 20 : 1;
    uint64_t most = all.episodes * 4;

    if (getenv("POSTBAG_SEED") != NULL)
        return;
    while (missing(least) > 0 && all.episodes < most)
        episode_run(1 + all.episodes, NULL, &all);
    for (int i = 0; i < SIM_EVENTS; i++)
        (void)printf("%7" PRIu64 "  %s\n", all.count[i], sim_event_texts[i]);
    assert_string_equal(all.violation, "");
    assert_int_equal(missing(least), 0);
}

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    episode_install();
    return run_cases();
}
