/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Runs simulated episodes in which the relay sends batches, or sends several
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

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    episode_install();
    return run_cases();
}
