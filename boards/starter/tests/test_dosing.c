/* SPDX-License-Identifier: MIT */
#include "dosing.h"
#include "fixture.h"

#define RESULT(id, litres, result) \
    "gw/gw1/evt/dose {\"command\":\"" id "\",\"litres\":" litres \
    ",\"result\":\"" result "\"}"

static int dosed;

/* This mock of the driver jams at 13 litres. */
static int drive(int litres, const atomic_int *must_stop)
{
    (void)must_stop;
    dosed += litres;
    return litres == 13;
}

/* Works as a newly started firmware does.  Returns the litres that it has dosed. */
static int run_orders(struct postbag_writer *w)
{
    struct postbag_app app = {.writer = w, .device = "gw1"};
    struct dosing d = {.app = &app, .drive = drive};

    dosed = 0;
    while (dosing_step(&d))
        continue;
    return dosed;
}

static void order_runs_once_and_is_deleted(void **state)
{
    struct postbag_writer *w = *state;

    assert_int_equal(command(w, "dose", "{\"litres\":5}"), POSTBAG_DONE);
    assert_string_equal(last_message(w), "gw/gw1/res/test accepted");
    assert_int_equal(run_orders(w), 5);
    assert_string_equal(last_message(w), RESULT("1", "5", "done"));
    assert_string_equal(
        query(w, "SELECT priority FROM outbox ORDER BY seq DESC"), "1");
    assert_string_equal(
        query(w, "SELECT headers FROM outbox ORDER BY seq DESC"),
        "{\"causationid\":\"1\",\"commandresult\":\"done\"}");
    assert_string_equal(query(w, "SELECT count(*) FROM dose"), "0");
    assert_int_equal(run_orders(w), 0);
}

static void bad_amounts_are_rejected(void **state)
{
    static const char *const bad[] = {"{\"litres\":0}", "{\"litres\":-1}",
        "{\"litres\":101}", "{\"litres\":1.5}", "{\"litres\":\"5\"}",
        "{\"litres\":true}", "{\"litres\":null}", "{\"litres\":[5]}",
        "{\"litres\":18446744073709551621}", "{}", "5", "five"};

    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
        assert_int_equal(command(*state, "dose", bad[i]), POSTBAG_REJECT);
    assert_int_equal(run_orders(*state), 0);
}

static void dose_without_a_deadline_is_rejected(void **state)
{
    const struct postbag_command cmd = {
        .struct_size = sizeof(cmd), .arrival = 1};
    struct postbag_writer *w = *state;

    command(w, "unknown", "{}"); /* gives the inbox its row 1 */
    assert_int_equal(dosing_handle(w, &cmd, "{\"litres\":5}"), POSTBAG_REJECT);
    assert_int_equal(run_orders(w), 0);
}

static void jammed_or_crashed_dose_is_interrupted(void **state)
{
    struct postbag_writer *w = *state;

    command(w, "dose", "{\"litres\":13}");
    assert_int_equal(run_orders(w), 13);
    assert_string_equal(last_message(w), RESULT("1", "13", "interrupted"));
    command(w, "dose", "{\"litres\":5}");
    query(w, "UPDATE dose SET state = 'begun'");
    assert_int_equal(run_orders(w), 0);
    assert_string_equal(last_message(w), RESULT("2", "5", "interrupted"));
}

static void late_order_does_not_start(void **state)
{
    struct postbag_writer *w = *state;

    command(w, "dose", "{\"litres\":5}");
    query(w, "UPDATE dose SET deadline_ms = 0");
    assert_int_equal(run_orders(w), 0);
    assert_string_equal(last_message(w), RESULT("1", "5", "not started"));
    command(w, "dose", "{\"litres\":5}");
    query(w, "UPDATE dose SET boot = 'an earlier one'");
    assert_int_equal(run_orders(w), 0);
    assert_string_equal(last_message(w), RESULT("2", "5", "not started"));
}

static void results_wait_for_room_in_the_outbox(void **state)
{
    struct postbag_writer *w = *state;

    command(w, "dose", "{\"litres\":1}");
    command(w, "dose", "{\"litres\":100}");
    refuse_messages(w);
    assert_int_equal(run_orders(w), 101);
    assert_string_equal(
        query(w, "SELECT group_concat(state) FROM dose"), "done,done");
    query(w, "DROP TRIGGER refuse");
    assert_int_equal(run_orders(w), 0);
    assert_string_equal(last_message(w), RESULT("2", "100", "done"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(order_runs_once_and_is_deleted),
        TEST(bad_amounts_are_rejected),
        TEST(dose_without_a_deadline_is_rejected),
        TEST(jammed_or_crashed_dose_is_interrupted),
        TEST(late_order_does_not_start),
        TEST(results_wait_for_room_in_the_outbox),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
