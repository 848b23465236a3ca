/* SPDX-License-Identifier: MIT */
/* See time_question.h. */
#include "sender/receipts/time_question.h"

#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "base/server_clock.h"
#include "db/db.h"
#include "mqtt/link.h"
#include "sender/receipts/question.h"

/* The question concerns no outbox.  So it has the source of doctor's test, for which
 * every release of the back end looks for no lost messages, and a stream that no
 * outbox has.  That stream also marks its answers. */
#define SOURCE "/postbag/doctor"
#define STREAM "00000000000000000000000000000000"

#define FIRST_REPEAT_US INT64_C(15000000)
#define HOUR_US INT64_C(3600000000)
#define DAY_US (24 * HOUR_US)

static int publish(struct time_question *t)
{
    const struct postbag_port *port = t->ctx->port;
    char topic[QUESTION_TOPIC_SIZE];
    char text[160];
    uint8_t bits[(sizeof(t->nonce) - 1) / 2];
    struct postbag_frame frame = {.topic = topic, .payload = text};
    int err = port->random(port->ctx, bits, sizeof(bits));

    if (err != POSTBAG_OK)
        return err;
    (void)snprintf(
        topic, sizeof(topic), "%s/ask", t->ctx->config->receipt_topic);
    (void)snprintf(text, sizeof(text),
        "{\"source\":\"" SOURCE "\",\"stream\":\"" STREAM "\","
        "\"nonce\":\"%s\",\"floor\":0,\"ask\":[]}",
        postbag__hex_encode(t->nonce, bits, sizeof(bits)));
    frame.payload_len = strlen(text);
    return postbag__transmit_qos0(t->transmit, &frame);
}

void postbag__time_question_ask(struct time_question *t, int64_t now_us)
{
    if (now_us < t->due_us || !postbag__link_may_send(t->ctx->link))
        return;
    if (!postbag__needs_server_clock(t->ctx->port)) {
        t->due_us = now_us + HOUR_US;
        return;
    }
    if (!postbag__link_is_alive(t->ctx->link, now_us) ||
        publish(t) == POSTBAG_EAGAIN)
        return;
    /* Any other failure counts as a lost question.  Each wait is four times as long
     * as the one before. */
    t->asked_us = now_us;
    t->due_us = now_us + lesser(FIRST_REPEAT_US << 2 * lesser(t->unanswered, 4),
                             HOUR_US);
    t->unanswered++;
}

int postbag__time_question_arrived(
    struct time_question *t, const struct postbag_frame *frame)
{
    const struct shared *shared = t->ctx->shared;
    char *text = postbag__answer_copy(frame, "\"" STREAM "\"");

    if (text == NULL)
        return 0;
    postbag__free(atomic_exchange(&t->arrival, text));
    shared->port->wake(shared->port->ctx, shared->wake);
    return 1;
}

void postbag__time_question_take_answer(struct time_question *t)
{
    char *text = atomic_exchange(&t->arrival, NULL);
    int64_t time_ms = 0;
    int found = 0;

    if (text != NULL && t->nonce[0] != '\0')
        found = SQL_FIND(t->ctx->db,
            "SELECT " ANSWER_TIME_MS
            " WHERE iif(json_valid(?1), json_extract(?1, '$.nonce') = ?2, 0)",
            SQL_TEXT(text), SQL_TEXT(t->nonce), SQL_TO(&time_ms));
    postbag__free(text);
    if (found != 1)
        return;
    t->nonce[0] = '\0';
    postbag__time_question_learn(t, time_ms, t->asked_us);
}

void postbag__time_question_learn(
    struct time_question *t, int64_t time_ms, int64_t asked_us)
{
    /* The step may have begun before the answer arrived. */
    int64_t now_us = sender_now_us(t->ctx);

    postbag__server_clock_note(
        &t->ctx->shared->server_clock, time_ms, asked_us / 1000, now_us / 1000);
    t->unanswered = 0;
    /* A back end that gives no time may do so after an upgrade. */
    t->due_us = now_us + (time_ms == 0 ? DAY_US : HOUR_US);
}

void postbag__time_question_close(struct time_question *t)
{
    postbag__free(atomic_exchange(&t->arrival, NULL));
}
