/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests receipts in the simulation, with a broker that loses messages after it has
 * acknowledged them. */
#include "unit.h"

#include "trials.h"

static void tune_lossy(struct params *p, struct rng *l)
{
    static const unsigned permille[] = {20, 100, 300, 700};

    p->loses = permille[rng_below(l, 4)];
}

static void tune_receipts(struct params *p, struct rng *l)
{
    static const uint32_t windows[] = {8, 30, 500};

    tune_lossy(p, l);
    p->steps *= 3; /* run longer, because a receipt takes seconds */
    p->config.receipt_topic = BACKEND_TOPIC;
    p->config.receipt_s = 1 + rng_below(l, 5);
    p->config.receipt_window = windows[rng_below(l, 3)];
    p->checks_order = p->config.receipt_s != 1;
}

static void tune_liar(struct params *p, struct rng *l)
{
    tune_receipts(p, l);
    p->consumer_confirms_missing = 1;
}

static void tune_restores(struct params *p, struct rng *l)
{
    static const uint32_t keep_s[] = {2, 30, 3600};

    tune_receipts(p, l);
    p->loses = rng_chance(l, 500) ? 1 : p->loses;
    p->restores = 1 + rng_below(l, 6);
    p->config.keep_s = keep_s[rng_below(l, 3)];
}

/* A restore takes only messages that the gateway still has, and the unconfirmed ones among
 * them come back anyway.  So the gateway must keep confirmed ones. */
static void tune_restores_alone(struct params *p, struct rng *l)
{
    tune_restores(p, l);
    p->config.keep_s = 3600;
    p->loses = 1;
    p->omits_resend = 1;
}

PLAIN_CASE(test_resend_recovers_what_a_restored_back_end_lacks)
{
    const struct tally all = trials_run(&(struct trials){.test = __func__,
        .row = "R_sim",
        .tune = tune_restores,
        .first_seed = 310000,
        .episodes = 12,
        .marks = {RESTORED, SIM_EVENTS}});

    if (all.episodes > 1)
        assert_true(all.count[KILL] > 0 && all.count[PURGED] > 0);
}

PLAIN_CASE(test_receipts_recover_what_the_broker_loses)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "R_sim",
        .tune = tune_receipts,
        .first_seed = 300000,
        .episodes = 12,
        .marks = {REPEATED, SIM_EVENTS}});
}

static void tune_pauses(struct params *p, struct rng *l)
{
    tune_receipts(p, l);
    p->pauses = rng_chance(l, 500) ? 200 : 1000;
}

PLAIN_CASE(test_pauses_of_the_back_end_lose_nothing)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "R_sim",
        .tune = tune_pauses,
        .first_seed = 320000,
        .episodes = 8,
        .marks = {REPEATED, SIM_EVENTS}});
}

static void assert_loss_is_noticed(episode_tune tune)
{
    struct tally tally = {0};

    for (uint64_t seed = 300000; seed < 300012 && !tally.violation[0]; seed++)
        episode_run(seed, tune, &tally);
    assert_non_null(strstr(tally.violation, "R1_consumer_has_all"));
}

PLAIN_CASE(test_lossy_broker_loses_messages_without_receipts)
{
    assert_loss_is_noticed(tune_lossy);
}

PLAIN_CASE(test_messages_are_lost_if_the_back_end_sends_false_receipts)
{
    assert_loss_is_noticed(tune_liar);
}

PLAIN_CASE(test_restored_back_end_loses_messages_without_a_resend)
{
    assert_loss_is_noticed(tune_restores_alone);
}

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    episode_install();
    return run_cases();
}
