/* SPDX-License-Identifier: MIT */
#include <string.h>

#include "dosing.h"
#include "fixture.h"
#include "old_doses.h"

static int dosed;

/* This mock of the driver jams at 13 litres. */
static int drive(int litres, const atomic_int *must_stop)
{
    (void)must_stop;
    dosed += litres;
    return litres == 13;
}

static enum postbag_outcome dose(
    struct postbag_writer *w, const char *payload, int must_stop)
{
    const struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .payload = payload,
        .payload_len = strlen(payload)};
    struct dosing d = {.drive = drive, .must_stop = must_stop};

    dosed = 0;
    return dosing_run(&d, &cmd, w);
}

static void whole_dose_is_done(void **state)
{
    assert_int_equal(dose(*state, "{\"litres\":5}", 0), POSTBAG_DONE);
    assert_int_equal(dosed, 5);
}

static void bad_amounts_are_rejected(void **state)
{
    static const char *const bad[] = {"{\"litres\":0}", "{\"litres\":-1}",
        "{\"litres\":101}", "{\"litres\":1.5}", "{\"litres\":\"5\"}",
        "{\"litres\":true}", "{\"litres\":null}", "{\"litres\":[5]}",
        "{\"litres\":18446744073709551621}", "{}", "5", "five", ""};

    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(dose(*state, bad[i], 0), POSTBAG_REJECT);
        assert_int_equal(dosed, 0);
    }
}

/* A rejection would tell the sender that nothing has moved. */
static void jammed_dose_is_not_rejected(void **state)
{
    assert_int_equal(dose(*state, "{\"litres\":13}", 0), POSTBAG_RETRY);
}

static void no_dose_begins_during_a_stop(void **state)
{
    assert_int_equal(dose(*state, "{\"litres\":5}", 1), POSTBAG_REJECT);
    assert_int_equal(dosed, 0);
}

static void old_dose_is_reported_once_the_outbox_has_room(void **state)
{
    struct postbag_writer *w = *state;

    query(w, "INSERT INTO dose(command, state) VALUES ('a', 'waiting')");
    refuse_messages(w);
    assert_int_not_equal(old_doses_report(w, "gw1"), 0);
    query(w, "DROP TRIGGER refuse");
    assert_int_equal(old_doses_report(w, "gw1"), 0);
    assert_string_equal(query(w, "SELECT group_concat(headers) FROM outbox"),
        "{\"causationid\":\"a\",\"commandresult\":\"not started\"}");
    assert_string_equal(query(w, "SELECT count(*) FROM dose"), "0");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(whole_dose_is_done),
        TEST(bad_amounts_are_rejected),
        TEST(jammed_dose_is_not_rejected),
        TEST(no_dose_begins_during_a_stop),
        TEST(old_dose_is_reported_once_the_outbox_has_room),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
