/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Runs simulated episodes in which the relay sends batches or bundles, or several
 * messages of a key without waiting (key_order = pipelined). */
#include "unit.h"

#include "trials.h"

/* Sets up large backlogs on few topics, so that several messages of a topic are
 * in flight together. */
static void tune_backlogs(struct params *p, struct rng *l)
{
    p->topics = 1 + rng_below(l, 3);
    p->batch = 40;
    p->most_messages = 300;
}

static void tune_pipelined(struct params *p, struct rng *l)
{
    tune_backlogs(p, l);
    p->keys = 1 + rng_below(l, 3);
    p->config.key_order = "pipelined";
}

static void tune_batches(struct params *p, struct rng *l)
{
    tune_backlogs(p, l);
    p->config.batch_max = 2 + rng_below(l, FLIGHT_MESSAGES - 1);
    if (rng_chance(l, 500))
        p->config.key_order = "pipelined";
}

static void tune_receipts(struct params *p, struct rng *l)
{
    tune_batches(p, l);
    p->loses = 100;
    p->steps *= 3;
    p->config.receipt_topic = BACKEND_TOPIC;
    p->config.receipt_s = 1 + rng_below(l, 5);
    p->config.receipt_window = rng_chance(l, 500) ? 30 : 500;
    p->checks_order = p->config.receipt_s != 1;
    p->pauses = p->config.receipt_s % 2 == 0 ? 300 : 0;
}

/* In a quarter of the episodes, the back end checks no predecessors, as with shared
 * workers.  In half of them, most faults are off, so that a relay gets answers. */
static void tune_bundles(struct params *p, struct rng *l)
{
    int is_calm = rng_chance(l, 500);

    tune_receipts(p, l);
    p->config.bundle_topic = "up/bundle";
    p->config.key_order = NULL;
    p->config.batch_wait_ms = rng_chance(l, 300) ? 2000 : 0;
    p->topics = rng_below(l, 8);
    p->keys = 1 + rng_below(l, 5);
    p->checks_order = rng_chance(l, 750);
    p->loses = rng_chance(l, 500) ? 100 : 5;
    for (int i = 0; is_calm && i < WRONG_ACL; i++)
        p->rates[i] = i != REFUSE && rng_chance(l, 700) ? 0 : p->rates[i];
}

static void tune_bundles_of_one_key(struct params *p, struct rng *l)
{
    tune_bundles(p, l);
    p->keys = 1;
    p->coalesces = p->urgent = 0;
    p->checks_order = 1;
}

static void tune_forbidden_bundles(struct params *p, struct rng *l)
{
    tune_bundles(p, l);
    episode_tune_acl(p, l);
}

static void run(const char *test, episode_tune tune, enum sim_event mark)
{
    struct tally tally = trials_run(&(struct trials){.test = test,
        .tune = tune,
        .first_seed = 400000,
        .episodes = 12,
        .marks = {mark, SIM_EVENTS}});

    assert_true(tally.count[mark] > 0);
}

PLAIN_CASE(test_pipelined_messages_of_a_key_stay_in_order)
{
    run(__func__, tune_pipelined, PIPELINED);
}

PLAIN_CASE(test_invariants_hold_when_messages_are_sent_in_batches)
{
    run(__func__, tune_batches, BATCH_FAILED);
}

PLAIN_CASE(test_receipts_recover_lost_batches)
{
    run(__func__, tune_receipts, BATCHED);
}

PLAIN_CASE(test_invariants_hold_with_bundles)
{
    run(__func__, tune_bundles, BUNDLED);
}

PLAIN_CASE(test_bundles_of_a_key_are_pipelined_only_after_an_answer)
{
    run(__func__, tune_bundles_of_one_key, PIPELINED);
}

PLAIN_CASE(test_wrong_acl_loses_no_bundled_message)
{
    run(__func__, tune_forbidden_bundles, DENIED);
}

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    episode_install();
    return run_cases();
}
