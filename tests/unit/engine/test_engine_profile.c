/* SPDX-License-Identifier: MIT */
/* postbag_open checks the configuration against the broker's profile. It
 * refuses a violation before it stores anything. */
#include "mqtt/profile.h"

#include "base/config.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* Closes the relay. That destroys its transport, so this function creates a new
 * transport for the next relay. */
static void close_for_another(struct bench *b)
{
    relay_close(&b->r);
    b->r.out = fake_transport_new();
    b->r.options.transport = &b->r.out->base;
}

static int64_t tables(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT count(*) FROM sqlite_schema");
}

CASE(test_error_for_an_unknown_profile_lists_the_known_ones)
{
    struct postbag_fault why;
    int64_t before = tables(b);

    b->r.options.profile = "azure";
    b->r.options.dest = "new";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "no profile azure; there are any, aws, iothub,");
    assert_int_equal(tables(b), before);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_dest"), 1);
}

CASE(test_window_above_the_limit_of_the_profile_is_refused)
{
    struct postbag_fault why;

    b->r.options.profile = "aws";
    b->r.options.window = 101;
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "option window is 101; profile aws: at most 100");
    b->r.options.window = 100;
    (void)bench_up(b);
}

CASE(test_default_options_are_valid_for_every_profile)
{
    static const char *const names[] = {
        "aws", "iothub", "eventgrid", "thingsboard", "any"};

    for (size_t i = 0; i < COUNT(names); i++) {
        b->r.options.profile = names[i];
        relay_open(&b->r);
        assert_string_equal(b->r.e.settings.profile->name, names[i]);
        assert_string_equal(b->r.out->checked->name, names[i]);
        assert_string_equal(
            sql_text(b->w.t.app, "SELECT profile FROM outbox_dest"), names[i]);
        close_for_another(b);
    }
}

CASE(
    test_profile_that_allows_only_one_connection_disables_the_inbound_transport)
{
    struct fake_transport *inbound = fake_transport_new();
    unsigned destroyed = 0;

    inbound->destroyed = &destroyed;
    b->r.options.profile = "iothub";
    b->r.options.inbound = &inbound->base;
    (void)bench_up(b);
    assert_ptr_equal(b->r.e.inbound.connection, &b->r.e.out);
    assert_null(b->r.e.in.link.transport);
    close_for_another(b);
    assert_int_equal(destroyed, 1);
}

CASE(test_open_fails_if_either_transport_rejects_the_profile)
{
    struct postbag_fault why;
    struct fake_transport *inbound = fake_transport_new();

    b->r.out->check_err = POSTBAG_EINVAL;
    b->r.options.profile = "aws";
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_string_equal(why.text, "the script says no to aws");
    inbound->check_err = POSTBAG_EINVAL;
    b->r.options.inbound = &inbound->base;
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_string_equal(why.text, "the script says no to aws");
    b->r.options.inbound = NULL;
    assert_int_equal(
        sql_get(b->w.t.app,
            "SELECT count(*) FROM outbox_dest WHERE profile = 'aws'"),
        0);
}

CASE(test_two_links_with_the_same_client_id_are_refused)
{
    struct postbag_fault why;
    struct fake_transport *inbound = fake_transport_new();

    b->r.out->client = inbound->client = "gateway";
    b->r.options.inbound = &inbound->base;
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "inbound: has the client id of the other connection");
    inbound = fake_transport_new();
    inbound->client = "commands";
    b->r.options.inbound = &inbound->base;
    (void)bench_up(b);
}

/* The transport comes from a program that was built before ops.check existed, so
 * the engine must not call that function. */
CASE(test_profile_check_is_skipped_for_a_transport_without_a_check_function)
{
    struct postbag_transport_ops older = *b->r.out->base.ops;

    older.struct_size = offsetof(struct postbag_transport_ops, check);
    b->r.out->base.ops = &older;
    b->r.out->check_err = POSTBAG_EINVAL;
    b->r.options.profile = "aws";
    relay_open(&b->r);
    relay_close(&b->r);
}

CASE(test_stored_profile_applies_if_the_option_is_omitted)
{
    struct postbag_fault why;

    b->r.options.profile = "aws";
    relay_open(&b->r);
    close_for_another(b);
    b->r.options.profile = NULL;
    relay_open(&b->r);
    assert_string_equal(b->r.e.settings.profile->name, "aws");
    sql_fails(b->w.t.app, "profile aws: topic has more than 7 slashes",
        "INSERT INTO outbox(topic, payload) VALUES ('1/2/3/4/5/6/7/8/9', '')");
    close_for_another(b);
    b->r.options.window = 101;
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "profile aws");
    b->r.options.profile = "any";
    relay_open(&b->r);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload) VALUES ('1/2/3/4/5/6/7/8/9', '')");
    close_for_another(b);
}

int main(void)
{
    return run_cases();
}
