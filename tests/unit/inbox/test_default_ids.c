/* SPDX-License-Identifier: MIT */
/* Tests where a command's id is found if the option `identity` is unset, and with the
 * line that replaces the default of release 0.11.0.  The transport is a mock. */
#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

#define FORMER "cloudevents,id,correlation,json:$.id"
#define ADVICE "\"identity = " FORMER "\""
#define DEVICE "{\"id\":7}"
#define METHOD(rid) "$iothub/methods/POST/open/?$rid=" rid

static enum postbag_outcome count(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)cmd;
    (void)w;
    ((struct engine_fixture *)ctx)->handled++;
    return POSTBAG_DONE;
}

static void open_close_open(struct engine_fixture *d)
{
    open_with_consumer(d, "cmd/#", count);
    assert_ok(deliver(d, "cmd/door", "{\"id\":7,\"open\":true}"));
    assert_ok(deliver(d, "cmd/door", "{\"id\":7,\"open\":false}"));
    assert_ok(deliver(d, "cmd/door", "{\"id\":7,\"open\":true}"));
    work_all(d);
}

/* `id` may be NULL. */
static void request(struct engine_fixture *d, const char *topic,
    const char *correlation, const char *id)
{
    const struct postbag_property property = {"id", id};
    const struct postbag_frame f = {.topic = topic,
        .payload = "dose",
        .payload_len = 4,
        .properties = &property,
        .property_count = id != NULL,
        .correlation = correlation,
        .correlation_len = strlen(correlation)};

    assert_ok(deliver_frame(d, &f));
    work_all(d);
}

/* ---- the default ---- */

CASE(test_payload_id_that_names_a_device_makes_no_command_a_repeat)
{
    d->c.no_identity = "unprotected";
    open_close_open(d);
    assert_int_equal(d->handled, 3);
    assert_int_equal(times_logged(ADVICE), 1);
}

CASE(test_correlation_data_that_restarts_makes_no_command_a_repeat)
{
    d->c.no_identity = "unprotected";
    open_with_consumer(d, "cmd/#", count);
    request(d, "cmd/a", "1", NULL);
    request(d, "cmd/a", "2", NULL);
    request(d, "cmd/a", "1", NULL);
    assert_int_equal(d->handled, 3);
    assert_int_equal(times_logged(ADVICE), 1);
}

CASE(test_command_with_only_a_payload_id_is_dead_and_the_log_names_the_line)
{
    open_close_open(d);
    assert_int_equal(d->handled, 0);
    assert_string_equal(
        inbox(d, "state, error LIKE 'no id:%payload%'"), "dead|1 dead|1");
    assert_int_equal(times_logged(ADVICE), 1);
}

CASE(test_line_is_named_whole_for_a_long_name_and_after_another_dead_command)
{
    char name[65] = {0};

    memset(name, 'c', sizeof(name) - 1);
    open_logged(d);
    assert_ok(postbag_on(d->p, name, "cmd/#", count, d));
    step_ms(d, 2000);
    assert_ok(deliver(d, "cmd/a", "ON"));
    assert_int_equal(times_logged(ADVICE), 0);
    request(d, "cmd/a", "1", NULL);
    assert_int_equal(d->handled, 0);
    assert_int_equal(times_logged(ADVICE), 1);
}

CASE(test_line_is_named_for_a_command_that_gets_a_hash_as_its_id)
{
    d->c.no_identity = "hash";
    open_with_consumer(d, "cmd/#", count);
    request(d, "cmd/a", "1", NULL);
    assert_int_equal(d->handled, 1);
    assert_int_equal(times_logged(ADVICE), 1);
}

CASE(test_user_property_and_structured_event_need_no_option)
{
    static const char event[] =
        "{\"specversion\":\"1.0\",\"id\":\"e\",\"source\":\"s\",\"data\":1}";

    open_with_consumer(d, "cmd/#", count);
    request(d, "cmd/a", "1", "x");
    request(d, "cmd/a", "1", "y");
    request(d, "cmd/a", "2", "x");
    assert_ok(deliver(d, "cmd/a", event));
    assert_ok(deliver(d, "cmd/a", event));
    work_all(d);
    assert_string_equal(
        inbox(d, "source, id, seen, state"), "|x|2|done |y|1|done s|e|2|done");
    assert_int_equal(times_logged("identity"), 0);
}

/* ---- a list that the user has chosen ---- */

CASE(test_line_is_not_named_if_the_option_is_set)
{
    d->c.identity = "cloudevents,id";
    d->c.no_identity = "unprotected";
    open_close_open(d);
    assert_int_equal(d->handled, 3);
    assert_int_equal(times_logged("identity"), 0);
}

CASE(test_line_is_not_named_if_the_consumer_has_its_own_option)
{
    const struct postbag_consumer_options own = {.struct_size = sizeof(own),
        .identity = "id",
        .no_identity = "unprotected"};

    open_logged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", count, d));
    assert_ok(postbag_on_options(d->p, "a", &own));
    step_ms(d, 2000);
    request(d, "cmd/a", "1", NULL);
    assert_int_equal(d->handled, 1);
    assert_int_equal(times_logged("identity"), 0);
}

/* ---- the former default ---- */

CASE(test_former_default_takes_both_places)
{
    d->c.identity = FORMER;
    open_close_open(d);
    request(d, "cmd/a", "1", NULL);
    request(d, "cmd/a", "1", NULL);
    assert_string_equal(inbox(d, "seen, state"), "2|done 1|dead 2|done");
    assert_int_equal(times_logged(ADVICE), 0);
}

CASE(test_former_default_yields_to_the_id_of_a_profile)
{
    d->c.identity = FORMER;
    d->c.profile = "iothub";
    open_with_consumer(d, "devices/g/messages/devicebound/#", count);
    assert_ok(deliver(d, "devices/g/messages/devicebound/%24.mid=a", DEVICE));
    assert_ok(deliver(d, "devices/g/messages/devicebound/%24.mid=b", DEVICE));
    assert_ok(deliver(d, "devices/g/messages/devicebound/", DEVICE));
    assert_string_equal(inbox(d, "id, state"), "a|due b|due 7|due");
}

/* ---- profiles ---- */

static void call_twice(struct engine_fixture *d)
{
    d->c.profile = "iothub";
    open_with_consumer(d, "$iothub/methods/POST/#", count);
    assert_ok(deliver(d, METHOD("1"), DEVICE));
    assert_ok(deliver(d, METHOD("2"), DEVICE));
    work_all(d);
}

CASE(test_direct_method_keeps_its_payload_id_by_default)
{
    call_twice(d);
    assert_string_equal(inbox(d, "id, seen"), "7|2");
}

CASE(test_direct_method_has_no_payload_id_if_the_option_leaves_that_out)
{
    d->c.identity = "cloudevents,id";
    call_twice(d);
    assert_int_equal(d->handled, 2);
}

CASE(test_hub_message_without_its_own_id_does_not_get_that_of_its_payload)
{
    d->c.profile = "iothub";
    open_with_consumer(d, "devices/g/messages/devicebound/#", count);
    assert_ok(deliver(d, "devices/g/messages/devicebound/%24.mid=a", DEVICE));
    assert_ok(deliver(d, "devices/g/messages/devicebound/", DEVICE));
    assert_string_equal(inbox(d, "state"), "due dead");
    assert_int_equal(times_logged(ADVICE), 1);
}

int main(void)
{
    return run_cases();
}
