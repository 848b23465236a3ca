/* SPDX-License-Identifier: MIT */
/* The MQTT client of the systems that the benchmarks compare with Postbag. It uses
 * Paho's MQTTAsync directly, and limits the messages in flight itself. For a given
 * envelope, it sends the same packets as Postbag. */
#include <MQTTAsync.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <string.h>

#include "work.h"

static MQTTAsync client;
static MQTTProperties properties = MQTTProperties_initializer;
static sem_t room, connected;
static atomic_long published;
static void (*after_puback)(void);

static void on_connect(void *ctx, MQTTAsync_successData5 *data)
{
    (void)ctx;
    (void)data;
    (void)sem_post(&connected);
}

static void on_puback(void *ctx, MQTTAsync_successData5 *data)
{
    (void)ctx;
    (void)data;
    (void)sem_post(&room);
    if (after_puback != NULL)
        after_puback();
    acks_note();
}

static void on_failure(void *ctx, MQTTAsync_failureData5 *data)
{
    (void)ctx;
    (void)data;
    must(1, "Paho reports a failure");
}

static void add_property(const char *name, const char *value)
{
    MQTTProperty p = {.identifier = MQTTPROPERTY_CODE_USER_PROPERTY};

    p.value.data = (MQTTLenString){(int)strlen(name), (char *)(uintptr_t)name};
    p.value.value =
        (MQTTLenString){(int)strlen(value), (char *)(uintptr_t)value};
    must(MQTTProperties_add(&properties, &p), name);
}

static void add_envelope(void)
{
    add_property("specversion", "1.0");
    add_property("id", "5f0c7d0e-3b1a-4c59-9d3e-0a8f6b2c41d7");
    add_property("source", "/gateways/postbag");
    add_property("type", "postbag.message");
    add_property("time", "2026-01-01T00:00:00.000Z");
    add_property(
        "sequence", "0123456789abcdef0123456789abcdef-00000000000000000001");
    if (number_of("keys", 0) > 0)
        add_property("partitionkey", "k100");
}

/* Sets TCP_NODELAY, without which the last message of a batch would wait 40 ms.
 * Paho does not reveal its socket, so this tries the descriptors 3 to 63. */
static void switch_nagle_off(void)
{
    int on = 1;

    for (int fd = 3; fd < 64; fd++)
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

void client_connect(void)
{
    MQTTAsync_createOptions create = MQTTAsync_createOptions_initializer5;
    MQTTAsync_connectOptions options = MQTTAsync_connectOptions_initializer5;
    const char *store = text_of("store", NULL);

    must(sem_init(&room, 0, (unsigned)number_of("window", 64)), "window");
    must(sem_init(&connected, 0, 0), "semaphore");
    create.maxBufferedMessages = 2000;
    must(MQTTAsync_createWithOptions(&client, text_of("uri", ""), "bench",
             store == NULL ? MQTTCLIENT_PERSISTENCE_NONE
                           : MQTTCLIENT_PERSISTENCE_DEFAULT,
             (void *)(uintptr_t)store, &create),
        "create");
    if (strcmp(text_of("envelope", ""), "raw") != 0)
        add_envelope();
    options.onSuccess5 = on_connect;
    options.onFailure5 = on_failure;
    must(MQTTAsync_connect(client, &options), "connect");
    must(sem_wait(&connected), "connect");
    switch_nagle_off();
}

void client_publish(const void *payload, size_t len)
{
    MQTTAsync_responseOptions r = MQTTAsync_responseOptions_initializer;

    r.onSuccess5 = on_puback;
    r.onFailure5 = on_failure;
    r.properties = properties;
    must(sem_wait(&room), "window");
    must(MQTTAsync_send(client, TOPIC, (int)len, payload, 1, 0, &r), "send");
    published++;
}

void client_publish_row(sqlite3_stmt *s)
{
    const void *payload = sqlite3_column_blob(s, 0);

    client_publish(payload, (size_t)sqlite3_column_bytes(s, 0));
}

void client_wait_for_all(void)
{
    while (acks_count() < published)
        (void)acks_wait(published);
}

void client_close(void)
{
    client_wait_for_all();
    MQTTAsync_destroy(&client);
}

/* ---- commit, then publish ---- */

static void publish(struct writer *w)
{
    client_publish(w->payload, w->payload_len);
}

const struct system system_paho = {.name = "paho",
    .start = client_connect,
    .after = publish,
    .close = client_close};

/* ---- a drain without a database, at the speed of Paho and the broker ---- */

static pthread_t flooder;
static size_t flood_len;
static atomic_int is_over;

static void publish_one(void)
{
    static char payload[65536];

    if (!is_over)
        client_publish(payload, flood_len);
}

/* Publishes until the run ends. With the argument chained=1, this thread sends only
 * the first `window` messages, and each PUBACK's callback sends the next one. */
static void *flood(void *arg)
{
    long left = after_puback != NULL ? number_of("window", 64) : LONG_MAX;

    while (!is_over && left-- > 0)
        publish_one();
    return arg;
}

static void start_flood(void)
{
    flood_len = (size_t)number_of("payload", 256);
    if (number_of("chained", 0))
        after_puback = publish_one;
    client_connect();
    must(pthread_create(&flooder, NULL, flood, NULL), "thread");
}

static void end_flood(void)
{
    is_over = 1;
    must(pthread_join(flooder, NULL), "thread");
    client_close();
}

const struct system system_flood = {
    .name = "flood", .start = start_flood, .close = end_flood};
