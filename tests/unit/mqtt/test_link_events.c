/* SPDX-License-Identifier: MIT */
/* Tests the events that other threads post to a link, before the link's own
 * thread processes them. */
#include "mqtt/link.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, NULL, name)

static struct link l;

static int set_up(void **state)
{
    static const struct link_options options = {.name = "outbound"};

    (void)state;
    postbag__link_init(&l, NULL, NULL, NULL, NULL, &options);
    return 0;
}

CASE(test_connection_lost_event_stores_the_reason_code_and_the_text)
{
    postbag__link_note_lost(&l, 7, POSTBAG_EREFUSED, 0x8e, "thrown out");
    assert_int_equal(atomic_load(&l.lost_generation), 7);
    assert_int_equal(l.lost.err, POSTBAG_EREFUSED);
    assert_int_equal(l.lost.reason, 0x8e);
    assert_string_equal(l.lost.text, "thrown out");
}

CASE(test_lost_connection_without_a_text_is_described_by_its_error_code)
{
    postbag__link_note_lost(&l, 7, POSTBAG_ELINK, 0, NULL);
    assert_string_equal(l.lost.text, postbag_error_text(POSTBAG_ELINK));
}

CASE(test_long_text_of_a_connection_lost_event_is_truncated)
{
    char text[1000];

    memset(text, 'x', sizeof(text));
    text[sizeof(text) - 1] = '\0';
    postbag__link_note_lost(&l, 7, POSTBAG_ELINK, 0, text);
    assert_int_equal(strlen(l.lost.text), sizeof(l.lost.text) - 1);
}

/* The broker's text goes into the log and into one line of the relay's live state
 * file.  A newline in it could forge another line there. */
CASE(test_control_characters_in_a_connection_lost_event_are_replaced)
{
    postbag__link_note_lost(
        &l, 7, POSTBAG_EREFUSED, 0x87, "no\nrole=standby\x1b[2J");
    assert_string_equal(l.lost.text, "no?role=standby?[2J");
}

CASE(test_connect_event_copies_the_connection_info)
{
    struct postbag_link info = {.mqtt_version = 4, .server = 3};

    postbag__link_note_up(&l, 9, &info);
    info.server = 0;
    assert_int_equal(atomic_load(&l.up_generation), 9);
    assert_int_equal(l.up_info.server, 3);
    assert_int_equal(atomic_load(&l.lost_generation), 0);
}

CASE(test_link_records_on_which_connection_a_subscription_succeeded)
{
    postbag__link_note_subscribed(&l, 9);
    assert_int_equal(atomic_load(&l.subscribed_generation), 9);
    assert_int_equal(atomic_load(&l.up_generation), 0);
}

CASE(test_link_keeps_only_the_latest_notice_that_the_network_is_down_or_up)
{
    postbag__link_note_hint(&l, 0);
    assert_int_equal(atomic_load(&l.hint), HINT_GONE);
    postbag__link_note_hint(&l, 1);
    assert_int_equal(atomic_load(&l.hint), HINT_BACK);
    assert_int_equal(atomic_load(&l.renew), 0);
    postbag__link_note_renewal(&l);
    assert_int_equal(atomic_load(&l.renew), 1);
}

int main(void)
{
    return run_cases();
}
