/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests that the simulation's checks detect faults. Each test causes a fault on
 * purpose: it violates an assumption of the library, or falsifies the recorded
 * results. The library's code is not changed here. Tests with changed code are in
 * tests/fault/mutants.
 */
#include "unit.h"

#include "invariants.h"
#include "trials.h"

/* ---- a subscriber receives two messages in the wrong order ---- */

static void swap_two(struct world *w)
{
    struct model *b = &w->model;

    for (int i = 0; i < b->message_count; i++)
        for (int j = i + 1; j < b->message_count; j++) {
            struct message *a = &b->messages[i];
            struct message *z = &b->messages[j];
            uint64_t place = a->arrival_rank;

            if (a->key == 0 || a->key != z->key || a->lane != z->lane ||
                place == 0 || z->arrival_rank == 0)
                continue;
            a->arrival_rank = z->arrival_rank;
            z->arrival_rank = place;
            return;
        }
}

static void tune_swap(struct params *p, struct rng *l)
{
    (void)l;
    p->keys = 1;
    p->falsify = swap_two;
}

PLAIN_CASE(test_check_detects_two_messages_of_a_key_in_the_wrong_order)
{
    trials_must_fail(&(struct trials){.test = __func__,
                         .row = "T10_sim",
                         .tune = tune_swap,
                         .first_seed = 200000,
                         .episodes = 2},
        "swapped_messages", "S7_first_deliveries_ascend");
}

/* ---- a power cut undoes a message that the broker has received ---- */

static void tune_no_barrier(struct params *p, struct rng *l)
{
    (void)l;
    p->is_full_writer = 0;
    p->config.skip_sync_before_send = 1;
    p->rates[POWER_CUT] = 20;
}

PLAIN_CASE(
    test_check_detects_a_relay_that_sends_messages_before_they_are_synced)
{
    trials_must_fail(&(struct trials){.test = __func__,
                         .row = "T2_sim",
                         .tune = tune_no_barrier,
                         .first_seed = 210000,
                         .episodes = 6},
        "normal_writer_no_barrier", "S2_durability");
}

/* ---- a disk that ignores syncs ---- */

static void tune_liar(struct params *p, struct rng *l)
{
    (void)l;
    p->disk_ignores_syncs = 1;
    p->rates[POWER_CUT] = 20;
}

PLAIN_CASE(test_disk_that_ignores_syncs_loses_commits)
{
    trials_must_fail(&(struct trials){.test = __func__,
                         .row = "T2_sim",
                         .tune = tune_liar,
                         .first_seed = 220000,
                         .episodes = 3},
        "disk_that_lies", "S2_durability");
}

/* ---- a command takes effect twice ---- */

static void double_effect(struct world *w)
{
    for (int i = 0; i < w->model.command_count; i++)
        w->model.commands[i].effects++;
    S11_one_effect(w);
}

static void tune_double(struct params *p, struct rng *l)
{
    (void)l;
    p->max_commands = 40;
    p->falsify = double_effect;
}

PLAIN_CASE(test_check_detects_a_command_that_takes_effect_twice)
{
    trials_must_fail(&(struct trials){.test = __func__,
                         .row = "T5_sim",
                         .tune = tune_double,
                         .first_seed = 230000,
                         .episodes = 1},
        "second_effect", "S11_one_effect");
}

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    episode_install();
    return run_cases();
}
