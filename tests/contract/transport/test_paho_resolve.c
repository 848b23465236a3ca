/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests host names, addresses and server lists, with a fake resolver. */
#include <netdb.h>
#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cases.h"
#include "fake_resolver.h"
#include "paho_rig.h"
#include "resources.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct rig *rig, name)

static const char *const loopback[] = {"127.0.0.1", NULL};

/* Starts the scripted broker, and makes the name "broker.test" resolve to its
   address. */
static int set_up(void **state)
{
    static char uri[64];
    struct rig *rig = rig_fake(NULL);
    (void)snprintf(
        uri, sizeof(uri), "tcp://broker.test:%d", broker_port(rig->broker));
    rig->config.uri = uri;
    resolver_answer_with(loopback);
    *state = rig;
    return 0;
}

static int tear_down(void **state)
{
    resolver_release();
    rig_free(*state);
    return 0;
}

static void destroy_transport(struct rig *rig)
{
    rig->transport->ops->destroy(rig->transport);
    rig->transport = NULL;
}

static void expect_in_text(const struct rig *rig, const char *text)
{
    if (strstr(rig->r.lost_text, text) == NULL)
        fail_msg("\"%s\" is not in \"%s\"", text, rig->r.lost_text);
}

/* Starts to connect, and returns once the DNS lookup is blocked in the fake
   resolver. */
static void connect_and_hang(struct rig *rig)
{
    resolver_hang();
    rig_connect(rig);
    assert_true(resolver_wait_calls(1));
}

static void release_and_wait(unsigned threads)
{
    resolver_release();
    assert_true(resources_wait_threads(threads));
}

/* ---- names --------------------------------------------------------------- */

CASE(test_transport_resolves_a_host_name_and_connects)
{
    rig_up(rig);
    rig_settle(rig, "x", 0, POSTBAG_OK, 0);
    assert_int_equal(resolver_calls(), 1);
    assert_true(resolver_was_shielded());
}

CASE(test_name_is_looked_up_for_each_attempt)
{
    rig_up(rig);
    rig_disconnect(rig, 0);
    rig_up(rig);
    assert_int_equal(resolver_calls(), 2);
}

CASE(test_unknown_host_name_fails_the_connection_attempt)
{
    resolver_fail_with(EAI_NONAME);
    rig_lost(rig);
    assert_int_equal(rig->r.lost_err, POSTBAG_ELINK);
    assert_int_equal(rig->r.lost_generation, rig->connect.generation);
    expect_in_text(rig, "no connection: broker.test: ");
    expect_in_text(rig, gai_strerror(EAI_NONAME));
    rig_disconnect(rig, 0);
    resolver_answer_with(loopback);
    rig_up(rig);
}

CASE(test_host_name_without_a_usable_address_fails_the_attempt)
{
    static const char *const link_local[] = {"fe80::1%1", NULL};
    resolver_answer_with(link_local);
    rig_lost(rig);
    expect_in_text(rig, "broker.test: has no address");
}

CASE(test_numeric_address_is_not_looked_up)
{
    rig->config.uri = broker_uri(rig->broker);
    rig_up(rig);
    assert_int_equal(resolver_calls(), 0);
}

/* ---- a resolver that hangs ----------------------------------------------- */

CASE(test_hanging_lookup_does_not_block_other_transports)
{
    struct rig *other = rig_fake(NULL);
    connect_and_hang(rig);
    rig_up(other);
    rig_settle(other, "x", 0, POSTBAG_OK, 0);
    rig_disconnect(other, 0);
    assert_int_equal(resolver_inside(), 1);
    rig_free(other);
    resolver_release();
    assert_true(recorder_wait(&rig->r, &rig->r.ups, 1));
}

CASE(test_send_and_subscribe_fail_while_the_dns_lookup_hangs)
{
    const char *const filters[] = {"a"};
    connect_and_hang(rig);
    assert_int_equal(rig_send(rig, "x", 0), POSTBAG_ELINK);
    assert_int_equal(rig->transport->ops->subscribe(rig->transport, filters, 1),
        POSTBAG_ESTATE);
    struct postbag_connect c = {.generation = 9};
    assert_int_equal(
        rig->transport->ops->connect(rig->transport, &c, &rig->r.events),
        POSTBAG_ESTATE);
}

CASE(test_hanging_lookup_is_ignored_after_disconnect)
{
    unsigned threads = resources_threads();
    connect_and_hang(rig);
    rig_disconnect(rig, 0);
    /* The lookup is still blocked, so `disconnect` did not wait for it. */
    assert_int_equal(resolver_inside(), 1);
    release_and_wait(threads);
    assert_int_equal(rig->r.late, 0);
    assert_int_equal(rig->r.ups + rig->r.losts, 0);
    assert_int_equal(broker_count(rig->broker, " accepted"), 0);
    rig_up(rig);
}

CASE(test_hanging_lookup_may_outlive_the_transport)
{
    unsigned threads = resources_threads();
    connect_and_hang(rig);
    rig_disconnect(rig, 0);
    destroy_transport(rig);
    assert_int_equal(resolver_inside(), 1);
    release_and_wait(threads);
    assert_int_equal(rig->r.late, 0);
}

CASE(test_hanging_lookup_is_reused_by_the_next_attempt)
{
    connect_and_hang(rig);
    for (int i = 0; i < 3; i++) {
        rig_disconnect(rig, 0);
        rig_connect(rig);
    }
    assert_int_equal(resolver_inside(), 1);
    resolver_release();
    assert_true(recorder_wait(&rig->r, &rig->r.ups, 1));
    assert_int_equal(rig->r.up_generation, rig->connect.generation);
    assert_int_equal(resolver_calls(), 1);
}

CASE(test_connecting_to_a_second_host_fails_while_the_first_dns_lookup_hangs)
{
    rig->config.uri = "tcp://broker.test, tcp://spare.test";
    connect_and_hang(rig);
    rig_disconnect(rig, 0);
    rig->connect.server = 1;
    rig_lost(rig);
    assert_int_equal(rig->r.lost_err, POSTBAG_ELINK);
    expect_in_text(rig, "spare.test: the DNS lookup");
    expect_in_text(rig, "of broker.test is still running");
    assert_int_equal(resolver_calls(), 1);
}

CASE(test_transport_can_connect_to_a_numeric_address_while_a_lookup_hangs)
{
    char uris[160];
    (void)snprintf(
        uris, sizeof(uris), "%s,%s", rig->config.uri, broker_uri(rig->broker));
    rig->config.uri = uris;
    connect_and_hang(rig);
    rig_disconnect(rig, 0);
    rig->connect.server = 1;
    rig_up(rig);
    assert_int_equal(rig->r.link.server, 1);
    assert_int_equal(resolver_inside(), 1);
}

/* The lookup finishes before, during or after disconnect. */
CASE(test_lookup_that_races_with_disconnect_causes_no_late_event)
{
    unsigned threads = resources_threads();
    for (int i = 0; i < 30; i++) {
        resolver_answer_with(loopback);
        connect_and_hang(rig);
        resolver_release();
        /* Vary the delay, so that the lookup ends before, during or after the
           disconnect. */
        (void)poll(NULL, 0, i % 3);
        rig_disconnect(rig, i % 2 == 0);
        assert_true(resources_wait_threads(threads));
    }
    assert_int_equal(rig->r.late, 0);
    assert_int_equal(rig->r.losts, 0);
}

/* ---- addresses ----------------------------------------------------------- */

/* The name has two addresses.  Nobody listens on the first, 127.0.0.9. */
CASE(test_next_address_is_tried_after_a_refused_connection)
{
    static const char *const two[] = {"127.0.0.9", "127.0.0.1", NULL};
    resolver_answer_with(two);
    rig_lost(rig);
    expect_in_text(rig, "no connection: broker.test (127.0.0.9:");
    rig_disconnect(rig, 0);
    rig_up(rig);
}

CASE(test_working_address_is_reused_until_it_fails)
{
    static const char *const two[] = {"127.0.0.9", "127.0.0.1", NULL};
    resolver_answer_with(two);
    rig_lost(rig);
    for (int i = 0; i < 3; i++) {
        rig_disconnect(rig, 0);
        rig_up(rig);
    }
    broker_kill(rig->broker);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 2));
    rig_disconnect(rig, 0);
    rig_lost(rig);
    expect_in_text(rig, "(127.0.0.1:");
    rig_disconnect(rig, 0);
    rig_lost(rig);
    expect_in_text(rig, "(127.0.0.9:");
    rig_disconnect(rig, 0);
    broker_restart(rig->broker);
    rig_up(rig);
}

CASE(test_attempts_alternate_between_ipv6_and_ipv4)
{
    static const char *const many[] = {"::ffff:127.0.0.7", "::ffff:127.0.0.8",
        "::ffff:127.0.0.9", "127.0.0.1", NULL};
    resolver_answer_with(many);
    rig_lost(rig);
    rig_disconnect(rig, 0);
    rig_up(rig);
}

CASE_WITH(
    set_up, tear_down, test_transport_connects_over_ipv6_by_address_and_by_name)
{
    static const char *const six[] = {"::1", NULL};
    char more[64];
    static char uris[120];
    int port = resources_free_port6();
    if (port == 0) {
        print_message("this machine has no ::1\n");
        skip();
    }
    (void)snprintf(more, sizeof(more), "listener %d ::1\n", port);
    (void)snprintf(
        uris, sizeof(uris), "tcp://[::1]:%d,tcp://broker.test:%d", port, port);
    struct broker_options options = {.config = more};
    rig_free(*state);
    struct rig *rig = *state = rig_new(broker_start_mosquitto(&options));
    /* mosquitto may open its IPv6 port later than its IPv4 port, so wait for it. */
    assert_int_equal(resources_wait_port6(port), 1);
    resolver_answer_with(six);
    rig->config.uri = uris;
    for (uint32_t i = 0; i < 2; i++) {
        rig->connect.server = i;
        rig_up(rig);
        rig_settle(rig, "x", i, POSTBAG_OK, 0);
        rig_disconnect(rig, 0);
    }
}

/* ---- servers ------------------------------------------------------------- */

CASE(test_server_index_wraps_around_the_list_of_uris)
{
    static const uint32_t servers[] = {0, 1, 2, 3, UINT32_MAX};
    char uris[160];
    size_t seen[2] = {0, 0};
    struct rig *other = rig_fake(NULL);
    struct broker *brokers[2] = {rig->broker, other->broker};
    (void)snprintf(uris, sizeof(uris), " %s ,%s\t", rig->config.uri,
        broker_uri(other->broker));
    rig->config.uri = uris;
    for (size_t i = 0; i < sizeof(servers) / sizeof(servers[0]); i++) {
        unsigned server = servers[i] % 2;
        rig->config.mqtt_version = 4 + (uint32_t)(i % 2);
        rig->connect.server = servers[i];
        rig_up(rig);
        assert_int_equal(rig->r.link.server, server);
        assert_true(broker_wait(brokers[server], " < CONNECT", ++seen[server]));
        rig_disconnect(rig, 0);
        /* The next iteration uses the other MQTT version, so it needs a new
           transport. */
        destroy_transport(rig);
    }
    rig_free(other);
}

int main(void)
{
    resources_begin();
    rig_start_paho();
    return run_cases();
}
