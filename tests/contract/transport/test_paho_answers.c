/* SPDX-License-Identifier: MIT */
/* Tests Paho against the scripted broker, with acknowledgements that are
   missing, reordered, duplicated, unsolicited or truncated, and with each kind
   of refusal. */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "cases.h"
#include "paho_rig.h"

#define CASE(name) CASE_WITH(rig_set_up, rig_tear_down, name)

#define MANY 200

static void send_many(struct rig *rig, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
}

static struct rig *begin(void **state, const char *const settings[])
{
    rig_free(*state);
    *state = rig_fake(settings);
    return *state;
}

static void expect_each_settled(struct rig *rig, uint32_t count)
{
    assert_true(recorder_wait(&rig->r, &rig->r.settled, count));
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.settled, count);
    assert_int_equal(recorder_settled_once(&rig->r, count, POSTBAG_OK), count);
    assert_int_equal(rig->r.losts, 0);
    assert_int_equal(rig->r.late, 0);
}

/* ---- PUBACK -------------------------------------------------------------- */

CASE(test_message_without_a_puback_stays_unsettled)
{
    struct rig *rig = rig_again(state, "skipack=3");
    rig_up(rig);
    send_many(rig, 10);
    assert_true(recorder_wait(&rig->r, &rig->r.settled, 9));
    assert_int_equal(rig->r.outcomes[2].count, 0);
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.settled, 10);
    assert_int_equal(recorder_settled_once(&rig->r, 10, POSTBAG_OK), 9);
    assert_int_equal(rig->r.outcomes[2].err, POSTBAG_ELINK);
}

/* Sends MANY messages, and checks that each gets its own result although the
   PUBACKs arrive out of order.  The broker refuses every second message.  So
   matching a PUBACK to the wrong message can give a wrong result, which the test
   detects. */
static void shuffle(struct rig *rig)
{
    rig_up(rig);
    for (uint32_t i = 0; i < MANY; i++)
        assert_int_equal(rig_send(rig, i % 2 ? "rc=0x87" : "x", i), POSTBAG_OK);
    assert_true(broker_wait(rig->broker, " < PUBLISH", MANY));
    broker_tell(rig->broker, "set hold=");
    assert_true(recorder_wait(&rig->r, &rig->r.settled, MANY));
    for (uint32_t i = 0; i < MANY; i++) {
        assert_int_equal(rig->r.outcomes[i].count, 1);
        assert_int_equal(rig->r.outcomes[i].reason, i % 2 ? 0x87 : 0);
    }
}

CASE(test_pubacks_in_reverse_order_match_their_messages)
{
    const char *const settings[] = {"hold=1", "ackorder=reverse", NULL};
    struct rig *rig = begin(state, settings);
    shuffle(rig);
    for (uint32_t i = 0; i < MANY; i++)
        assert_int_equal(rig->r.order[i], MANY - 1 - i);
}

/* The transport passes the broker's Reason String on without escaping it, and
   cuts it to 255 bytes.  Escaping is left to the code that displays the string. */
CASE(test_reason_string_of_a_refusing_puback_is_reported)
{
    struct rig *rig = rig_again(state, "words=%1b[31m%ffno");
    rig_up(rig);
    rig_settle(rig, "rc=0x87", 0, POSTBAG_EREFUSED, 0x87);
    assert_string_equal(rig->r.settled_text, "\x1b[31m\xffno");
    broker_tell(rig->broker, "set wordslen=65535");
    rig_settle(rig, "rc=0x97", 1, POSTBAG_EREFUSED, 0x97);
    assert_int_equal(strlen(rig->r.settled_text), 255);
    broker_tell(rig->broker, "set words=");
    broker_tell(rig->broker, "set wordslen=");
    rig_settle(rig, "rc=0x87", 2, POSTBAG_EREFUSED, 0x87);
    assert_int_equal(rig->r.has_text, 0);
    rig_settle(rig, "x", 3, POSTBAG_OK, 0);
    assert_int_equal(rig->r.has_text, 0);
}

CASE(test_pubacks_in_random_order_match_their_messages)
{
    const char *const settings[] = {"hold=1", "ackorder=random", NULL};
    shuffle(begin(state, settings));
}

CASE(test_duplicate_pubacks_settle_a_message_only_once)
{
    struct rig *rig = rig_again(state, "acktwice=1");
    rig_up(rig);
    send_many(rig, MANY);
    assert_true(broker_wait(rig->broker, " > PUBACK", 2 * MANY));
    expect_each_settled(rig, MANY);
}

CASE(test_pubacks_of_unknown_ids_settle_nothing)
{
    struct rig *rig = rig_again(state, "ackunknown=1");
    rig_up(rig);
    send_many(rig, MANY);
    expect_each_settled(rig, MANY);
}

/* ---- CONNACK ------------------------------------------------------------- */

static void expect_refused(
    struct rig *rig, uint32_t mqtt_version, const int *codes, size_t count)
{
    rig->config.mqtt_version = mqtt_version;
    for (size_t i = 0; i < count; i++) {
        broker_tell(rig->broker, "set refuse=%d", codes[i]);
        rig_lost(rig);
        rig_disconnect(rig, 0);
        assert_int_equal(rig->r.losts, i + 1);
        assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
        assert_int_equal(rig->r.lost_reason, codes[i]);
    }
    assert_int_equal(rig->r.ups, 0);
    assert_int_equal(rig->r.late, 0);
    broker_tell(rig->broker, "set refuse=");
    rig_up(rig);
}

CASE(test_each_connack_refusal_is_reported_with_its_code)
{
    static const int codes[] = {0x80, 0x81, 0x82, 0x83, 0x84, 0x85, 0x86, 0x87,
        0x88, 0x89, 0x8A, 0x8C, 0x90, 0x95, 0x97, 0x99, 0x9A, 0x9B, 0x9C, 0x9D,
        0x9F};
    expect_refused(*state, 5, codes, sizeof(codes) / sizeof(codes[0]));
}

CASE(test_each_mqtt3_connack_refusal_is_reported_with_its_code)
{
    static const int codes[] = {1, 2, 3, 4, 5};
    expect_refused(*state, 4, codes, sizeof(codes) / sizeof(codes[0]));
}

CASE(test_truncated_connack_is_reported_as_a_lost_connection)
{
    struct rig *rig = rig_again(state, "halfconnack=1");
    rig_lost(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.ups, 0);
    assert_int_equal(rig->r.losts, 1);
    assert_int_equal(rig->r.lost_err, POSTBAG_ELINK);
    assert_non_null(strstr(rig->r.lost_text, "see option mqtt_version"));
    assert_non_null(strstr(rig->r.lost_text, "want TLS (ssl://)?"));
    broker_tell(rig->broker, "set halfconnack=");
    rig_up(rig);
}

/* ---- connections that end in the middle of a packet ---------------------- */

CASE(test_truncated_puback_acknowledges_no_message)
{
    struct rig *rig = rig_again(state, "halfpacket=5");
    rig_up(rig);
    rig_settle(rig, "x", 0, POSTBAG_OK, 0);
    for (uint32_t i = 1; i < 5; i++)
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.lost_err, POSTBAG_ELINK);
    assert_int_equal(rig->r.settled, 5);
    assert_int_equal(rig->r.outcomes[4].err, POSTBAG_ELINK);
}

CASE(test_publish_interrupted_by_a_reset_fails_with_elink)
{
    struct rig *rig = rig_again(state, "cutwithin=30000");
    char *payload = calloc(1, 60000);
    const struct postbag_frame f = {
        .topic = "rig/out",
        .payload = payload,
        .payload_len = 60000,
    };
    assert_non_null(payload);
    rig_up(rig);
    int err = rig->transport->ops->send(rig->transport, &f, 0);
    free(payload);
    assert_int_equal(err, POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.lost_err, POSTBAG_ELINK);
    assert_int_equal(rig->r.settled, 1);
    assert_int_equal(rig->r.outcomes[0].err, POSTBAG_ELINK);
    rig_up(rig);
    rig_settle(rig, "x", 1, POSTBAG_OK, 0);
}

/* ---- DISCONNECT ---------------------------------------------------------- */

CASE_OF(rig_set_up, rig_tear_down, struct rig *rig,
    test_each_disconnect_by_the_broker_is_reported_with_its_code)
{
    static const int codes[] = {0x00, 0x80, 0x81, 0x82, 0x83, 0x87, 0x89, 0x8B,
        0x8D, 0x8E, 0x8F, 0x90, 0x93, 0x94, 0x95, 0x96, 0x97, 0x98, 0x99, 0x9A,
        0x9B, 0x9C, 0x9D, 0x9E, 0xA0, 0xA1, 0xA2};
    rig->connect.session_expiry_s = 60;
    for (uint32_t i = 0; i < sizeof(codes) / sizeof(codes[0]); i++) {
        broker_tell(rig->broker, "set discafter=1:%d", codes[i]);
        rig_up(rig);
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
        assert_true(recorder_wait(&rig->r, &rig->r.losts, i + 1));
        rig_disconnect(rig, 0);
        assert_int_equal(rig->r.losts, i + 1);
        assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
        assert_int_equal(rig->r.lost_reason, codes[i]);
        assert_int_equal(rig->r.settled, i + 1);
        assert_int_equal(rig->r.outcomes[i].err, POSTBAG_ELINK);
    }
    assert_int_equal(rig->r.late, 0);
}

/* ---- a broker that does not respond -------------------------------------- */

CASE(test_aborting_the_connection_fails_all_unanswered_messages)
{
    struct rig *rig = rig_again(state, "silent=1");
    rig_up(rig);
    send_many(rig, 10);
    assert_true(broker_wait(rig->broker, "not answered", 10));
    rig_disconnect(rig, 1);
    assert_int_equal(rig->r.settled, 10);
    assert_int_equal(recorder_settled_once(&rig->r, 10, POSTBAG_ELINK), 10);
}

int main(void)
{
    return run_cases();
}
