/* SPDX-License-Identifier: MIT */
/* Tests postbag_on_versions. It sets how one consumer treats a command whose
 * version skips ahead, repeats or goes back. All other consumers keep the rules
 * from the engine's options. */
#include "postbag/inbox.h"

#include "engine_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

/* Opens the engine with two consumers, "a" and "b", that get the same commands. */
static void open_two(struct engine_fixture *d)
{
    add_inbound(d);
    open_with_commands(d);
    assert_ok(postbag_on(d->p, "b", "cmd/#", handle, d));
}

static int set_rules(struct engine_fixture *d, const char *consumer,
    struct postbag_version_rules rules)
{
    rules.struct_size = sizeof(rules);
    return postbag_on_versions(d->p, consumer, &rules);
}

/* Delivers one command per digit in `versions`, all with the same key. */
static void deliver(struct engine_fixture *d, const char *versions)
{
    step_ms(d, 100);
    for (size_t i = 0; versions[i] != '\0'; i++) {
        const char version[] = {versions[i], '\0'};
        char id[32];
        const struct postbag_property p[] = {
            {"id", id}, {"keyversion", version}, {"partitionkey", "k"}};
        const struct postbag_frame f = {
            .topic = "cmd/a", .properties = p, .property_count = COUNT(p)};

        (void)snprintf(id, sizeof(id), "%zu", i);
        assert_ok(
            d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f));
    }
}

static void expect_states(
    struct engine_fixture *d, const char *consumer, const char *states)
{
    assert_string_equal(
        sql_text(d->t.app,
            "SELECT group_concat(state, ' ') FROM (SELECT state FROM inbox"
            " WHERE consumer = '%s' ORDER BY CAST(id AS INTEGER))",
            consumer),
        states);
}

CASE(test_version_rules_of_one_consumer_do_not_affect_another)
{
    open_two(d);
    assert_ok(set_rules(d, "b",
        (struct postbag_version_rules){
            .gap = "defer", .repeat = "refuse", .back = "refuse"}));
    deliver(d, "1104");
    expect_states(d, "a", "due due due due");
    expect_states(d, "b", "due dead dead deferred");
}

/* Two commands have version 3. Consumer "b" defers both, because version 2 is
 * missing. When the wait for version 2 times out, "b" must handle the first command
 * and refuse the second as a repeat. */
CASE(test_version_rules_also_apply_to_deferred_commands)
{
    int did = 1;

    open_two(d);
    assert_ok(set_rules(d, "b",
        (struct postbag_version_rules){.gap = "defer", .repeat = "refuse"}));
    deliver(d, "133");
    expect_states(d, "b", "due deferred deferred");
    d->sim.mono_us += INT64_C(60000000);
    while (did)
        assert_ok(postbag_work(d->p, &did));
    expect_states(d, "a", "done done done");
    expect_states(d, "b", "done done dead");
}

CASE(test_consumer_uses_the_global_option_for_a_version_rule_that_it_omits)
{
    d->c.version_repeat = "refuse";
    d->c.version_back = "refuse";
    open_two(d);
    assert_ok(
        set_rules(d, "b", (struct postbag_version_rules){.back = "accept"}));
    deliver(d, "2213");
    expect_states(d, "a", "due dead dead due");
    expect_states(d, "b", "due dead due due");
}

CASE(test_setting_version_rules_again_replaces_the_earlier_rules)
{
    open_two(d);
    assert_ok(
        set_rules(d, "b", (struct postbag_version_rules){.repeat = "refuse"}));
    assert_ok(
        set_rules(d, "b", (struct postbag_version_rules){.back = "refuse"}));
    deliver(d, "221");
    expect_states(d, "b", "due due dead");
}

CASE(test_invalid_version_rules_are_refused)
{
    const struct postbag_version_rules none = {.struct_size = 0};
    struct postbag_version_rules good = {.struct_size = sizeof(good)};

    open_two(d);
    assert_ok(
        set_rules(d, "b", (struct postbag_version_rules){.repeat = "refuse"}));
    assert_int_equal(
        set_rules(d, "b",
            (struct postbag_version_rules){.gap = "refuse", .back = "defer"}),
        POSTBAG_EINVAL);
    assert_int_equal(set_rules(d, "c", good), POSTBAG_ENOTFOUND);
    assert_int_equal(postbag_on_versions(d->p, "b", &none), POSTBAG_EVERSION);
    assert_int_equal(postbag_on_versions(NULL, "b", &good), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_versions(d->p, NULL, &good), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_versions(d->p, "b", NULL), POSTBAG_EINVAL);
    /* The calls that failed above have left the rules unchanged. */
    deliver(d, "11");
    expect_states(d, "b", "due dead");
    assert_int_equal(set_rules(d, "b", good), POSTBAG_ESTATE);
}

int main(void)
{
    return run_cases();
}
