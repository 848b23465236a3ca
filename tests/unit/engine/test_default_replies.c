/* SPDX-License-Identifier: MIT */
/* Tests which replies a gateway sends while option reply_topics is unset.  The
 * transport and the clock are mocks. */
#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return strcmp(cmd->name, "ping") == 0 ? postbag_reply_text(w, cmd, "pong")
                                          : postbag_reject(cmd, "unknown");
}

static void start(struct engine_fixture *d, const char *source)
{
    d->c.source = source;
    open_with_consumer(d, "cmd/#", on_command);
}

static void ask(struct engine_fixture *d, const char *topic, const char *to)
{
    const struct postbag_property id = {"id", to};
    const struct postbag_frame f = {.topic = topic,
        .properties = &id,
        .property_count = 1,
        .response_topic = to};

    assert_ok(deliver_frame(d, &f));
    work_all(d);
    step_ms(d, 5000);
}

CASE(test_gateway_replies_only_below_its_own_name)
{
    start(d, "/gateways/gw 1");
    ask(d, "cmd/ping", "gw/gw2/res/a");
    ask(d, "cmd/ping", "gw/gw 1/cmd/open");
    ask(d, "cmd/ping", "gw/gw 1/res/a");
    assert_string_equal(fake_topics(d->out, 0), "gw/gw 1/res/a");
}

CASE(test_dead_command_is_answered)
{
    start(d, "/gateways/gw1");
    ask(d, "cmd/pang", "gw/gw1/res/a");
    assert_string_equal(fake_topics(d->out, 0), "gw/gw1/res/a");
    assert_string_equal(
        sql_text(d->t.app, "SELECT status, reason FROM inbox_dead_reply"),
        "rejected|unknown");
}

CASE(test_reply_topics_replaces_both_defaults)
{
    d->c.reply_topics = "res/#";
    start(d, "/gateways/gw1");
    ask(d, "cmd/ping", "gw/gw1/res/a");
    ask(d, "cmd/pang", "res/dead");
    ask(d, "cmd/ping", "res/done");
    assert_string_equal(fake_topics(d->out, 0), "res/done");
}

CASE(test_empty_reply_topics_allows_no_reply)
{
    d->c.reply_topics = "";
    start(d, "/gateways/gw1");
    ask(d, "cmd/ping", "gw/gw1/res/a");
    assert_string_equal(fake_topics(d->out, 0), "");
}

static void expect_no_reply(
    struct engine_fixture *d, const char *source, const char *to)
{
    start(d, source);
    ask(d, "cmd/ping", to);
    assert_string_equal(fake_topics(d->out, 0), "");
    assert_string_equal(inbox(d, "state"), "done");
}

CASE(test_plus_in_a_name_is_no_wildcard)
{
    expect_no_reply(d, "/gateways/+", "gw/gw2/res/a");
}

CASE(test_hash_in_a_name_does_not_prevent_the_start)
{
    expect_no_reply(d, "/gateways/gateway #12", "gw/gw2/res/a");
}

CASE(test_comma_in_a_name_adds_no_filter)
{
    expect_no_reply(d, "/gateways/a,b", "b/res/a");
}

CASE(test_slash_in_a_name_does_not_reach_another_gateways_topics)
{
    expect_no_reply(d, "/gateways/gw2/cmd", "gw/gw2/cmd/res/a");
}

CASE(test_source_of_another_form_names_no_gateway)
{
    expect_no_reply(d, "/machines/gw1", "gw/gw1/res/a");
}

int main(void)
{
    return run_cases();
}
