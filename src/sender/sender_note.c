/* SPDX-License-Identifier: MIT */
/*
 * What became of attempts and messages, for those who watch: counted,
 * and with option log_attempts a line for each attempt (docs/operations.md).
 * Nothing here decides anything.
 */
#include <stdio.h>
#include <string.h>

#include "mqtt/verdict.h"
#include "sender/sender.h"
#include "sender/trace_store.h"

enum { NOT_AUTHORIZED = 0x87 };

static atomic_uint *counter_of(struct meter *m, const struct settled *letter)
{
    enum verdict verdict = postbag__verdict(letter->reason);

    if (letter->err == POSTBAG_OK)
        return &m->delivered;
    if (letter->err != POSTBAG_EREFUSED)
        return &m->unanswered;
    if (letter->reason == NOT_AUTHORIZED)
        return &m->refused_denied;
    if (verdict == VERDICT_DEAD)
        return &m->refused_invalid;
    return verdict == VERDICT_THROTTLE ? &m->refused_throttled
                                       : &m->refused_other;
}

static const char *outcome_of(const struct settled *letter)
{
    if (letter->err == POSTBAG_OK)
        return "delivered";
    return letter->err == POSTBAG_EREFUSED ? "refused" : "unanswered";
}

/* Of a row that cannot be read the rest is told, with the error as its code. */
static void tell(struct sender *s, const struct slot *slot,
    const struct settled *letter, int64_t took_ms)
{
    struct trace t;
    int err = postbag__trace_read(s->db, s->outbox->dest, slot->seq, &t);

    postbag__log(s->log, POSTBAG_LOG_DEBUG, err,
        "event=attempt seq=%lld id=%s attempt=%ld outcome=%s reason=0x%02x"
        " took_ms=%lld traceparent=%s",
        (long long)slot->seq, t.id, t.attempts + 1, outcome_of(letter),
        (unsigned)letter->reason & 0xffu, (long long)took_ms, t.parent);
}

void postbag__sender_note_attempt(struct sender *s, const struct slot *slot,
    const struct settled *letter, int64_t now_us)
{
    struct meter *m = &s->shared->meter;
    int64_t took_ms = (now_us - slot->sent_us) / 1000;

    ++*counter_of(m, letter);
    if (letter->err == POSTBAG_OK)
        postbag__meter_observe(&m->put_to_puback, slot->waited_ms + took_ms);
    if (s->options->log_attempts)
        tell(s, slot, letter, took_ms);
}

void postbag__sender_note_dead(struct sender *s, const char *error)
{
    if (strncmp(error, SENDER_REFUSED, strlen(SENDER_REFUSED)) == 0)
        s->shared->meter.dead_refused++;
    else
        s->shared->meter.dead_unsendable++;
    s->newly_dead++;
    (void)snprintf(s->last_dead, sizeof(s->last_dead), "%s", error);
}
