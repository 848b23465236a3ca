/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests the ten faults that the design must withstand, numbered T1 to T10. Each
 * test makes one fault frequent, and most tests leave the other faults enabled. The
 * file ends with tests of the basic guarantees.
 */
#include "unit.h"

#include "trials.h"

static void more(struct params *p, enum sim_event fault, unsigned rate)
{
    p->rates[fault] = rate;
}

static void nothing(struct params *p)
{
    memset(p->rates, 0, sizeof(p->rates));
    p->has_operator = 0;
    p->config.max_rows = 0;
    p->config.overflow = NULL;
    p->ttl_ms = 0;
    p->coalesces = 0;
}

/* ---- T1: a rollback leaves no message ---- */

static void tune_T1(struct params *p, struct rng *l)
{
    (void)l;
    more(p, IO_ERROR, 50);
    more(p, KILL_IN_CALL, 50);
    more(p, LONG_LOCK, 5);
}

PLAIN_CASE(test_T1_rollback_leaves_no_outbox_row)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T1_sim",
        .tune = tune_T1,
        .first_seed = 10000,
        .episodes = 6,
        .marks = {ROLLED_BACK, SAVEPOINT_BACK, SIM_EVENTS}});
}

/* ---- T2: every committed message is sent ---- */

static void tune_T2(struct params *p, struct rng *l)
{
    (void)l;
    p->is_full_writer = 1;
    more(p, KILL, 10);
    more(p, KILL_IN_CALL, 50);
    more(p, POWER_CUT, 5);
    more(p, CUT_IN_CALL, 40);
}

PLAIN_CASE(test_T2_crash_after_commit_loses_no_message)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T2_sim",
        .tune = tune_T2,
        .first_seed = 20000,
        .episodes = 6,
        .marks = {KILL, KILL_IN_CALL, POWER_CUT, CUT_IN_CALL, SIM_EVENTS}});
}

/* ---- T3: several relays ---- */

static void tune_T3(struct params *p, struct rng *l)
{
    (void)l;
    p->processes = 3;
    p->config.lease_ms = 1000;
    more(p, FREEZE, 10);
    more(p, KILL, 5);
    more(p, NESTED, 100);
}

PLAIN_CASE(test_T3_only_one_of_several_relays_holds_the_lease)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T3_sim",
        .tune = tune_T3,
        .first_seed = 30000,
        .episodes = 6,
        .marks = {TAKEN_OVER, SIM_EVENTS}});
}

/* ---- T4: the process crashes after the broker has received a message ---- */

static void tune_T4(struct params *p, struct rng *l)
{
    (void)l;
    p->most_messages = 300;
    more(p, KILL_AT_PUBLISH, 100);
    more(p, ACK_LOST, 50);
}

PLAIN_CASE(test_T4_message_is_resent_unchanged_after_a_crash)
{
    struct tally t;

    t = trials_run(&(struct trials){.test = __func__,
        .row = "T4_sim",
        .tune = tune_T4,
        .first_seed = 40000,
        .episodes = 6,
        .marks = {KILL_AT_PUBLISH, SIM_EVENTS}});
    assert_true(t.count[REPEATED] > 0);
}

/* ---- T5: a command is delivered repeatedly ---- */

static void tune_T5(struct params *p, struct rng *l)
{
    (void)l;
    p->max_commands = 100;
    p->command_rate = 15;
    more(p, COMMAND_AGAIN, 300);
    more(p, SESSION_LOSS, 10);
    more(p, NESTED, 100);
}

PLAIN_CASE(test_T5_command_that_is_delivered_repeatedly_has_one_effect)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T5_sim",
        .tune = tune_T5,
        .first_seed = 50000,
        .episodes = 6,
        .marks = {ACCEPTED_AGAIN, SIM_EVENTS}});
}

/* ---- T6: the process crashes after storing or handling a command ---- */

static void tune_T6(struct params *p, struct rng *l)
{
    (void)l;
    p->max_commands = 100;
    p->command_rate = 15;
    more(p, KILL_AT_HOOK, 100);
    more(p, IO_ERROR, 300);
    more(p, HANDLER_RETRIES, 200);
}

PLAIN_CASE(test_T6_crash_before_the_puback_does_not_run_a_command_twice)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T6_sim",
        .tune = tune_T6,
        .first_seed = 60000,
        .episodes = 6,
        .marks = {KILL_AT_HOOK, SIM_EVENTS}});
}

/* ---- T7: the broker is unreachable ---- */

static void tune_T7(struct params *p, struct rng *l)
{
    (void)l;
    more(p, OUTAGE, 10);
    more(p, REFUSE_CONNECT, 500);
    more(p, MUTE_CONNECT, 200);
}

PLAIN_CASE(test_T7_relay_reconnects_with_backoff_during_a_broker_outage)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T7_sim",
        .tune = tune_T7,
        .first_seed = 70000,
        .episodes = 6,
        .marks = {OUTAGE, REFUSE_CONNECT, MUTE_CONNECT, SIM_EVENTS}});
}

/* ---- T8: a message can never be delivered ---- */

static void tune_T8(struct params *p, struct rng *l)
{
    (void)l;
    more(p, REFUSE, 300);
    more(p, REFUSE_FOR_GOOD, 100);
    more(p, THROTTLE, 100);
    more(p, POISON, 30);
}

PLAIN_CASE(test_T8_undeliverable_message_becomes_dead)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T8_sim",
        .tune = tune_T8,
        .first_seed = 80000,
        .episodes = 6,
        .marks = {DEAD, SIM_EVENTS}});
}

/* ---- T9: a relay that sleeps for longer than its lease ---- */

static void tune_T9(struct params *p, struct rng *l)
{
    (void)l;
    nothing(p);
    p->processes = 2;
    p->leaps = 2;
    p->config.lease_ms = 1000;
    more(p, FREEZE, 50);
    more(p, BLACK_HOLE, 5);
}

PLAIN_CASE(test_T9_expired_lease_is_taken_over)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T9_sim",
        .tune = tune_T9,
        .first_seed = 90000,
        .episodes = 6,
        .marks = {TAKEN_OVER, SIM_EVENTS}});
}

/* ---- T10: the order of a key ---- */

static void tune_T10(struct params *p, struct rng *l)
{
    (void)l;
    p->keys = 2;
    p->most_messages = 1000;
    p->batch = 40;
    more(p, REFUSE, 200);
    more(p, HANG_UP, 20);
    more(p, ACKS_REORDERED, 500);
}

PLAIN_CASE(test_T10_messages_of_a_key_stay_in_order_despite_refusals)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "T10_sim",
        .tune = tune_T10,
        .first_seed = 100000,
        .episodes = 6,
        .marks = {HELD, BEHIND, REPEATED, SIM_EVENTS}});
}

/* ---- basic guarantees ---- */

static void tune_no_relay(struct params *p, struct rng *l)
{
    (void)l;
    nothing(p);
    p->has_no_relay = 1;
}

PLAIN_CASE(test_committed_message_stays_unsent_while_no_relay_runs)
{
    struct tally t;

    t = trials_run(&(struct trials){.test = __func__,
        .row = "S_no_relay",
        .tune = tune_no_relay,
        .first_seed = 110000,
        .episodes = 4,
        .marks = {COMMIT_HELD, SIM_EVENTS}});
    assert_int_equal(t.sent_before_healed, 0);
    assert_true(t.waited_before_healed > 0);
    assert_int_equal(t.count[PUBLISHED], t.committed_messages);
}

static void tune_no_fault(struct params *p, struct rng *l)
{
    (void)l;
    nothing(p);
    p->processes = 1;
    /* Use separate connections for messages and commands. A shared one is closed
     * if a command arrives while the firmware holds the write lock, which causes
     * duplicates. */
    p->has_two_connections = 1;
}

PLAIN_CASE(test_each_message_is_sent_exactly_once_without_faults)
{
    struct tally t;

    t = trials_run(&(struct trials){.test = __func__,
        .row = "S_one_event",
        .tune = tune_no_fault,
        .first_seed = 120000,
        .episodes = 4,
        .marks = {PUBLISHED, SIM_EVENTS}});
    assert_int_equal(t.count[PUBLISHED], t.committed_messages);
    assert_int_equal(t.publishes, t.committed_messages);
}

static void tune_publish_and_crash(struct params *p, struct rng *l)
{
    (void)l;
    nothing(p);
    more(p, KILL_AT_PUBLISH, 200);
}

/* The crashes cause duplicates, but a subscriber that ignores known ids sees each
 * message exactly once. */
PLAIN_CASE(test_messages_resent_after_a_crash_keep_their_ids)
{
    struct tally t;

    t = trials_run(&(struct trials){.test = __func__,
        .row = "S_crash_before_mark",
        .tune = tune_publish_and_crash,
        .first_seed = 130000,
        .episodes = 4,
        .marks = {KILL_AT_PUBLISH, SIM_EVENTS}});
    assert_int_equal(t.count[PUBLISHED], t.committed_messages);
    assert_true(t.publishes > t.committed_messages);
}

/* ---- a power cut must not bring a dead message back ---- */

static void tune_deaths(struct params *p, struct rng *l)
{
    nothing(p);
    p->processes = 1;
    p->keys = 1;
    p->is_full_writer = 1;
    p->most_messages = 300;
    p->mqtt_version = 5; /* an MQTT 3.1.1 broker cannot refuse a message */
    p->batch = 40;
    p->config.max_attempts = rng_below(l, 2) ? 1 : 20;
    more(p, REFUSE_FOR_GOOD, 300);
    more(p, POWER_CUT, 100);
}

PLAIN_CASE(test_dead_message_stays_dead_after_a_power_cut)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "S_dead_stay",
        .tune = tune_deaths,
        .first_seed = 140000,
        .episodes = 20,
        .marks = {DEAD, POWER_CUT, SIM_EVENTS}});
}

/* ---- commands of one key, whose handlers ask for a retry ---- */

static void tune_command_keys(struct params *p, struct rng *l)
{
    (void)l;
    nothing(p);
    p->keys = 2;
    p->max_commands = 100;
    p->command_rate = 15;
    more(p, HANDLER_RETRIES, 300);
}

PLAIN_CASE(test_command_waits_while_an_older_one_of_its_key_is_retried)
{
    trials_run(&(struct trials){.test = __func__,
        .row = "S_command_keys",
        .tune = tune_command_keys,
        .first_seed = 150000,
        .episodes = 4,
        .marks = {HANDLER_RETRIES, SIM_EVENTS}});
}

int main(int argc, char **argv)
{
    trials_filter(argc, argv);
    episode_install();
    return run_cases();
}
