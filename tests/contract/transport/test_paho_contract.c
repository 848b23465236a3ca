/* SPDX-License-Identifier: MIT */
/* ctest: quick asan threads */
/*
 * Runs the tests that every transport must pass on the Paho transport, against
 * the scripted broker.  They run with MQTT 5 and then with MQTT 3.1.1.
 *
 *   test_paho_contract [PREFIX CA_FILE PROXY]
 *
 * The URI is PREFIX followed by the broker's port.  An empty argument counts as
 * not given.  With ssl:// the broker speaks TLS itself and has its own CA.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "broker.h"
#include "postbag/paho.h"
#include "transport_contract.h"

static const char *prefix = "tcp://127.0.0.1:";
static const char *ca_file;
static const char *proxy;

struct peer {
    struct broker *broker;
    uint32_t mqtt_version;
    char ca_file[256];
};

static void start(void *ctx)
{
    struct peer *p = ctx;
    static const char *const tls[] = {"tls=server", NULL};
    int is_tls = strncmp(prefix, "ssl://", strlen("ssl://")) == 0;
    p->broker = broker_start_fake(is_tls ? tls : NULL);
    if (is_tls) {
        (void)snprintf(p->ca_file, sizeof(p->ca_file), "%s",
            broker_file(p->broker, "ca.pem"));
        ca_file = p->ca_file;
    }
}

static void stop_peer(void *ctx)
{
    struct peer *p = ctx;
    broker_stop(p->broker);
}

static struct postbag_transport *make_for(const struct peer *p, int port)
{
    char uri[128];
    (void)snprintf(uri, sizeof(uri), "%s%d", prefix, port);
    struct postbag_transport *t = NULL;
    struct postbag_paho_config c = {
        .struct_size = sizeof(c),
        .uri = uri,
        .client_id = "contract",
        .mqtt_version = p->mqtt_version,
        .ca_file = ca_file,
        .proxy = proxy,
    };
    return postbag_paho_new(&t, &c, NULL) == POSTBAG_OK ? t : NULL;
}

static struct postbag_transport *make(void *ctx)
{
    struct peer *p = ctx;
    return make_for(p, broker_port(p->broker));
}

static struct postbag_transport *make_unreachable(void *ctx)
{
    return make_for(ctx, broker_free_port());
}

static void hold_acks(void *ctx, int on)
{
    struct peer *p = ctx;
    broker_tell(p->broker, "set hold=%s", on ? "1" : "");
}

static void stay_silent(void *ctx)
{
    struct peer *p = ctx;
    broker_tell(p->broker, "set dropconnack=1");
}

static void cut(void *ctx)
{
    struct peer *p = ctx;
    broker_tell(p->broker, "cut");
}

static void publish(void *ctx, const char *topic, const char *payload)
{
    struct peer *p = ctx;
    broker_tell(p->broker, "publish %s %s", topic, payload);
}

static int wait_publishes(void *ctx, size_t count)
{
    struct peer *p = ctx;
    return broker_wait(p->broker, " < PUBLISH", count);
}

static int wait_connects(void *ctx, size_t count)
{
    struct peer *p = ctx;
    return broker_wait(p->broker, " < CONNECT", count);
}

static int wait_acks(void *ctx, size_t count)
{
    struct peer *p = ctx;
    return broker_wait(p->broker, " < PUBACK", count);
}

static int wait_closed(void *ctx, size_t count)
{
    struct peer *p = ctx;
    return broker_wait(p->broker, " closed", count);
}

static size_t count_acks(void *ctx)
{
    struct peer *p = ctx;
    return broker_count(p->broker, " < PUBACK");
}

static size_t count_goodbyes(void *ctx)
{
    struct peer *p = ctx;
    return broker_count(p->broker, " < DISCONNECT");
}

static int run(const char *name, uint32_t mqtt_version)
{
    struct peer p = {.mqtt_version = mqtt_version};
    struct contract_peer peer = {
        .name = name,
        .ctx = &p,
        .start = start,
        .stop = stop_peer,
        .make = make,
        .make_unreachable = make_unreachable,
        .hold_acks = hold_acks,
        .stay_silent = stay_silent,
        .cut = cut,
        .publish = publish,
        .wait_publishes = wait_publishes,
        .wait_connects = wait_connects,
        .wait_acks = wait_acks,
        .wait_closed = wait_closed,
        .count_acks = count_acks,
        .count_goodbyes = count_goodbyes,
    };
    return contract_run(&peer);
}

int main(int argc, char **argv)
{
    if (argc == 4) {
        prefix = argv[1];
        ca_file = argv[2][0] != '\0' ? argv[2] : NULL;
        proxy = argv[3][0] != '\0' ? argv[3] : NULL;
    }
    return run("paho, MQTT 5", 5) + run("paho, MQTT 3.1.1", 4);
}
