/* SPDX-License-Identifier: MIT */
/* See value_pause.h. */
#include "engine/value_pause.h"

#include <string.h>

#include "base/hash.h"
#include "base/lesser.h"
#include "base/utf8.h"

enum {
    FIRST_S = 10,
    LONGEST_S = FIRST_S << 8,
    /* A hang-up that comes this long after value_pause.end_us is no repeat. */
    FORGET_US = 10 * 60 * 1000000,
    BRIEF_US = 5 * 1000000,
    /* A broker hangs up on a forbidden topic within this time plus a round trip. */
    PROMPT_US = 1000000
};

void postbag__value_pause_note(struct value_pause *p, const struct link *l,
    const char *topic, int64_t now_us, int64_t until_us)
{
    struct recent_topic sent = {.hash = hash_short(topic),
        .until_us = until_us,
        .prompt_us =
            now_us + PROMPT_US + l->path.round_trip_ms * INT64_C(1000)};
    struct recent_topic *entry = p->topics;

    postbag__printable(sent.name, sizeof(sent.name), topic);
    /* Use the topic's own entry, or else the one that was used longest ago. */
    for (struct recent_topic *t = p->topics; t < p->topics + RECENT_TOPICS;
         t++) {
        if (t->hash == sent.hash) {
            entry = t;
            break;
        }
        if (t->until_us < entry->until_us)
            entry = t;
    }
    *entry = sent;
    for (size_t i = 0; i < p->suspect_count; i++)
        if (p->suspects[i].hash == sent.hash && p->suspects[i].prompt_us == 0)
            p->suspects[i].prompt_us = sent.prompt_us;
}

int postbag__value_pause_has_lasted(
    const struct value_pause *p, const struct link *l, int64_t now_us)
{
    return now_us - greater(l->up_us, p->end_us) >= BRIEF_US;
}

int postbag__value_pause_is_repeat(const struct value_pause *p, int64_t now_us)
{
    return now_us < p->end_us && p->length_s > FIRST_S;
}

/* Keeps the suspects that this hang-up comes right after, and returns 1 if there are
 * any.  Otherwise the latest topics become the suspects. */
static int narrow_suspects(struct value_pause *p, int64_t now_us)
{
    size_t count = 0;

    for (size_t i = 0; i < p->suspect_count; i++)
        if (now_us < p->suspects[i].prompt_us)
            p->suspects[count++] =
                (struct suspect_topic){.hash = p->suspects[i].hash};
    int is_confirmed = count > 0;

    for (size_t i = 0; i < RECENT_TOPICS && !is_confirmed; i++)
        if (now_us < p->topics[i].prompt_us)
            p->suspects[count++] =
                (struct suspect_topic){.hash = p->topics[i].hash};
    p->suspect_count = count;
    return is_confirmed;
}

void postbag__value_pause_hang_up(
    struct value_pause *p, const struct link *l, int64_t seq, int64_t now_us)
{
    int has_reason = l->error_code == POSTBAG_EREFUSED;
    int is_strike = narrow_suspects(p, now_us) || has_reason ||
                    !postbag__value_pause_has_lasted(p, l, now_us);
    int is_repeat =
        is_strike && p->has_strike && now_us - p->end_us <= FORGET_US;

    p->has_strike = is_strike;
    p->is_same_message = seq != 0 && seq == p->seq;
    p->seq = seq;
    if (!p->is_same_message && !is_repeat)
        p->length_s = 0;
    if (!p->is_same_message && !is_repeat && !has_reason) {
        p->end_us = now_us;
        return;
    }
    for (size_t i = 0; i < RECENT_TOPICS; i++)
        if (now_us < p->topics[i].until_us)
            postbag__log(l->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
                "a live value on %s may have caused the disconnect",
                p->topics[i].name);
    p->is_due = 1;
    p->ends = l->ends;
}

void postbag__value_pause_acquit(struct value_pause *p)
{
    p->has_strike = 0;
}

void postbag__value_pause_link_up(
    struct value_pause *p, const struct link *l, int64_t now_us)
{
    uint32_t pause_s = FIRST_S;

    memset(p->topics, 0, sizeof(p->topics));
    if (!p->is_due)
        return;
    /* If an attempt to connect has failed meanwhile, this was an outage. */
    if (l->ends == p->ends || p->is_same_message) {
        pause_s = (uint32_t)greater(
            FIRST_S, lesser(INT64_C(2) * p->length_s, LONGEST_S));
        p->length_s = pause_s;
    }
    p->is_due = 0;
    p->end_us = now_us + pause_s * INT64_C(1000000);
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "live values pause for %lu s, because the last connection ended soon"
        " after one",
        (unsigned long)pause_s);
}
