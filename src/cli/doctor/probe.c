/* SPDX-License-Identifier: MIT */
/* See probe.h. */
#include "doctor/probe.h"

#include <sqlite3.h>
#include <string.h>

#include "config/forward_check.h"
#include "config/no_proxy.h"
#include "doctor/client.h"
#include "postbag/linux.h"

#define OFFLINE "{\"state\":\"offline\"}"

/* The test asks the back end for a receipt up to QUESTIONS times, and waits
 * ANSWER_MS for each answer.  If the broker reports that nobody subscribes, the
 * test asks only UNHEARD_QUESTIONS times.  The two waits between those three
 * requests give a back end 4 s to start. */
enum { QUESTIONS = 5, UNHEARD_QUESTIONS = 3, ANSWER_MS = 2000 };
/* The test's messages expire, so that the broker does not keep a receipt request
 * for a back end that is offline. */
enum { QUESTION_EXPIRY_S = 30 };
enum { TOPIC_BYTES = 255 + sizeof("/answer") };

struct probe {
    struct steps *steps;
    const struct config *config;
    struct client client;
    /* A random text that identifies the answer to our receipt request.  The nonce
     * is also the request's stream id, so the request refers to no real message. */
    char nonce[33];
};

static int is_set(const char *option)
{
    return option != NULL && option[0] != '\0';
}

/* ---- connections -------------------------------------------------------- */

static struct postbag_connect outbound_options(const struct config *c)
{
    struct postbag_connect options = {
        .timeout_ms = c->engine.connect_timeout_ms};

    /* Keep the broker's session if the relay may use it.  A clean start would
     * delete the messages that the broker keeps for the relay.  The relay may
     * use the session for forwarding, or for commands that arrive on this
     * connection.  We cannot rule out commands just because the configuration
     * has no [consumer] section: firmware can add consumers in its code. */
    if (forwards_keep_session(c) ||
        (config_has_single_connection(c) && c->mqtt.client_id != NULL))
        options.session_expiry_s = config_session_expiry_s(&c->engine);
    return options;
}

/* Tests the login, including whether the broker accepts the relay's last will.
 *
 * This is the only test that sets a will.  In the later tests, the broker may
 * refuse a request by closing the connection.  If those tests set a will, the
 * broker would then publish it. */
void probe_login(const struct config *c, struct login *out)
{
    struct postbag_connect options = outbound_options(c);
    struct client client = {0};

    if (is_set(c->engine.health_topic)) {
        options.will_topic = c->engine.health_topic;
        options.will_payload = OFFLINE;
    }
    *out = (struct login){0};
    no_proxy_apply(c->mqtt.uri);
    if (client_connect(&client, &c->mqtt, options) == 0)
        *out =
            (struct login){.link = client.link, .path_warning = client.stall};
    if (out->link.server_certificate_end_s != 0)
        out->certificate_warning =
            client.transport->ops->certificate_warning(client.transport);
    if (out->link.own_certificate_end_s != 0)
        client.transport->ops->validity(client.transport, &out->own_start_s,
            &out->link.own_certificate_end_s);
    (void)snprintf(out->error, sizeof(out->error), "%s", client.error);
    client_close(&client);
}

/* Returns 1 if the broker granted a publish or subscription on `topic`.
 * Otherwise marks `step` as failed and returns 0.  `reason` is the broker's
 * reason code, or CLIENT_FAILED.  CLIENT_FAILED counts as a refusal, because many
 * brokers refuse by closing the connection. */
static int is_granted(struct probe *p, const struct client *client,
    enum step step, const char *topic, int reason)
{
    char why[sizeof(client->error) + 80];

    if (reason != CLIENT_FAILED && reason < REASON_FIRST_ERROR)
        return 1;
    if (reason == CLIENT_FAILED)
        (void)snprintf(why, sizeof(why),
            "%s; stop any other relay or device with this client id",
            client->error);
    else
        (void)snprintf(why, sizeof(why), "the broker refused it (%s)",
            postbag_reason_text(reason, 0));
    steps_refuse(p->steps, step, topic, why);
    return 0;
}

static int publish_text(struct probe *p, const char *topic, const char *text)
{
    const struct postbag_frame frame = {.topic = topic,
        .payload = text,
        .payload_len = strlen(text),
        .expiry_s = QUESTION_EXPIRY_S};

    return client_publish(&p->client, &frame);
}

/* ---- receipts ----------------------------------------------------------- */

static const char *receipt_topic(
    const struct probe *p, const char *level, char out[TOPIC_BYTES])
{
    (void)snprintf(
        out, TOPIC_BYTES, "%s/%s", p->config->engine.receipt_topic, level);
    return out;
}

static int publish_question(struct probe *p, const char *topic)
{
    char text[256];

    (void)snprintf(text, sizeof(text),
        "{\"source\":\"/postbag/doctor\",\"stream\":\"%s\",\"nonce\":\"%s\","
        "\"floor\":0,\"ask\":[[1,1]]%s}",
        p->nonce, p->nonce,
        is_set(p->config->engine.bundle_topic) ? ",\"bundles\":1" : "");
    return publish_text(p, topic, text);
}

/* Whether this answer says that the back end reads bundles.  SQLite parses the JSON,
 * and fails the query if that is malformed. */
static int offers_bundles(const char *answer)
{
    sqlite3 *db = NULL;
    sqlite3_stmt *s = NULL;

    if (sqlite3_open(":memory:", &db) == SQLITE_OK)
        (void)sqlite3_prepare_v2(db,
            "SELECT 1 WHERE json_type(?1, '$.bundles') = 'integer'"
            " AND json_extract(?1, '$.bundles') > 0",
            -1, &s, NULL);
    int offers = s != NULL &&
                 sqlite3_bind_text(s, 1, answer, -1, NULL) == SQLITE_OK &&
                 sqlite3_step(s) == SQLITE_ROW;
    (void)sqlite3_finalize(s);
    (void)sqlite3_close(db);
    return offers;
}

static void note_answer(struct probe *p)
{
    const struct postbag_config *e = &p->config->engine;
    enum label label = LABEL_OK;
    const char *remark = "";

    if (is_set(e->bundle_topic) && offers_bundles(p->client.arrival)) {
        p->steps->has_bundles = 1;
        remark = ", and reads bundles";
    } else if (is_set(e->bundle_topic)) {
        label = LABEL_WARN;
        remark = ", but reads no bundles, so bulk needs more bytes; they need "
                 "postbag-backend 0.14.0 or later in every worker";
    }
    steps_set(p->steps, STEP_RECEIPT, label, "the back end answers on %s%s",
        e->receipt_topic, remark);
}

/* Returns 1 if the broker's ACL forbids reading the topic for receipt answers.
 *
 * The SUBACK does not show that: mosquitto grants every subscription, and then
 * silently withholds forbidden messages.  So we publish an answer ourselves, and
 * see whether it comes back.  That is harmless, because back ends ignore
 * answers. */
static int is_reading_denied(struct probe *p, const char *topic)
{
    char text[128];

    (void)snprintf(text, sizeof(text),
        "{\"stream\":\"%s\",\"nonce\":\"%s\",\"have\":[]}", p->nonce, p->nonce);
    int reason = publish_text(p, topic, text);
    return p->client.link.mqtt_version == 5 && reason != CLIENT_FAILED &&
           reason < REASON_FIRST_ERROR &&
           client_await(&p->client, ANSWER_MS) == 0;
}

/* Ask the back end for a receipt, several times if necessary.  Returns 1 if the
 * result of STEP_RECEIPT has been set, and 0 if no answer came.  *reason
 * receives the reason code of the last PUBACK. */
static int ask_back_end(struct probe *p, const char *ask, int *reason)
{
    for (int i = 1; i <= QUESTIONS; i++) {
        *reason = publish_question(p, ask);
        if (!is_granted(p, &p->client, STEP_RECEIPT, ask, *reason))
            return 1;
        if (*reason == REASON_NO_SUBSCRIBERS && i >= UNHEARD_QUESTIONS)
            return 0;
        if (client_await(&p->client, ANSWER_MS) == 1) {
            note_answer(p);
            return 1;
        }
    }
    return 0;
}

static void test_receipt(struct probe *p)
{
    char ask[TOPIC_BYTES];
    char answer[TOPIC_BYTES];
    /* Subscribe with QoS 0, so that the broker keeps no answer in the relay's
     * session. */
    struct postbag_subscription request = {
        .filter = receipt_topic(p, "answer", answer), .qos0 = 1};
    int reason = client_subscribe(&p->client, request);

    if (!is_granted(p, &p->client, STEP_RECEIPT, answer, reason))
        return;
    int is_decided = ask_back_end(p, receipt_topic(p, "ask", ask), &reason);
    if (!is_decided && is_reading_denied(p, answer))
        steps_refuse(p->steps, STEP_RECEIPT, answer,
            "the broker lets this device write, but not read");
    else if (!is_decided)
        steps_set(p->steps, STEP_RECEIPT, LABEL_FAIL,
            "no back end %s %s; " STEPS_BACK_END_REMEDY,
            reason == REASON_NO_SUBSCRIBERS ? "subscribes to" : "answers on",
            ask);
    request.unsubscribe = 1;
    (void)client_subscribe(&p->client, request);
}

/* ---- the other steps; each returns 0 after a failure --------------------- */

static int test_publish(struct probe *p)
{
    const struct postbag_config *e = &p->config->engine;
    const char *topic = e->health_topic;
    char ask[TOPIC_BYTES];
    int reason;

    if (is_set(topic)) {
        reason = publish_text(p, topic, OFFLINE);
    } else if (config_has_receipts(p->config)) {
        topic = receipt_topic(p, "ask", ask);
        reason = publish_question(p, topic);
    } else {
        steps_set(p->steps, STEP_PUBLISH, LABEL_NONE,
            "not tested: that needs health_topic or receipt_topic");
        return 1;
    }
    if (!is_granted(p, &p->client, STEP_PUBLISH, topic, reason))
        return 0;
    if (p->client.link.mqtt_version == 5)
        steps_set(
            p->steps, STEP_PUBLISH, LABEL_OK, "the broker accepts %s", topic);
    else
        steps_set(p->steps, STEP_PUBLISH, LABEL_WARN,
            "%s is acknowledged, but MQTT 3.1.1 cannot report a refusal",
            topic);
    return 1;
}

/* Subscribe to the filter of each [consumer] section.  The subscriptions are
 * left in the broker's session, since the relay makes the same ones. */
static int subscribe_consumers(struct probe *p, struct client *client)
{
    const struct config *c = p->config;
    const char *filter = NULL;
    const char *qos0_filter = NULL;

    for (int i = 0; i < c->section_count; i++) {
        if (c->sections[i].type != SECTION_CONSUMER)
            continue;
        filter = c->sections[i].keys.consumer.filter;
        int reason = client_subscribe(
            client, (struct postbag_subscription){.filter = filter});
        if (!is_granted(p, client, STEP_SUBSCRIBE, filter, reason))
            return 0;
        if (reason == 0)
            qos0_filter = filter;
    }
    if (qos0_filter != NULL)
        steps_set(p->steps, STEP_SUBSCRIBE, LABEL_WARN,
            "the broker grants %s only QoS 0, which can lose commands",
            qos0_filter);
    else
        steps_set(p->steps, STEP_SUBSCRIBE, LABEL_OK, "the broker grants %s%s",
            filter,
            config_count(c, SECTION_CONSUMER) > 1 ? " and the other filters"
                                                  : "");
    return 1;
}

static int test_subscription(struct probe *p)
{
    const struct config *c = p->config;
    struct client inbound = {0};
    char id[INBOUND_ID_BYTES];
    int has_passed = 0;

    if (config_count(c, SECTION_CONSUMER) == 0)
        return 1;
    if (config_has_single_connection(c))
        return subscribe_consumers(p, &p->client);
    const struct postbag_paho_config mqtt = config_inbound_mqtt(c, id);
    const struct postbag_connect options = {
        .timeout_ms = c->engine.connect_timeout_ms,
        .session_expiry_s = config_session_expiry_s(&c->engine)};
    if (client_connect(&inbound, &mqtt, options) == 0)
        has_passed = subscribe_consumers(p, &inbound);
    else
        steps_set(p->steps, STEP_SUBSCRIBE, LABEL_FAIL,
            "the connection for commands: %s; allow its client id, or set "
            "single_connection = 1",
            inbound.error);
    client_close(&inbound);
    return has_passed;
}

void probe_steps(struct steps *s, const struct login *login)
{
    struct probe p = {.steps = s, .config = s->config};
    struct postbag_paho_config mqtt = s->config->mqtt;
    struct postbag_id id = {0};

    if (login->link.mqtt_version == 0) {
        steps_set_connection(s, login->error, NULL);
        return;
    }
    /* The nonce is a random id.  If none can be made, use zeros, at the risk of
     * matching the answer to an earlier test. */
    if (postbag_id_new(postbag_linux_port(), &id) != POSTBAG_OK)
        id = (struct postbag_id){0};
    (void)hex_of(p.nonce, sizeof(p.nonce), &id, sizeof(id));
    p.client.awaited = p.nonce;
    config_drop_will(&mqtt);
    int is_up =
        client_connect(&p.client, &mqtt, outbound_options(p.config)) == 0;
    steps_set_connection(
        s, is_up ? NULL : p.client.error, is_up ? p.client.stall : NULL);
    if (is_up && test_publish(&p) && test_subscription(&p) &&
        config_has_receipts(p.config))
        test_receipt(&p);
    client_close(&p.client);
}
