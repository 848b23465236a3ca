/* SPDX-License-Identifier: MIT */
/* See value_pause.h. */
#include "engine/value_pause.h"

#include <string.h>

#include "base/lesser.h"
#include "base/utf8.h"

enum {
    FIRST_S = 10,
    LONGEST_S = FIRST_S << 8,
    /* A hang-up that comes this long after value_pause.end_us is no repeat. */
    FORGET_US = 10 * 60 * 1000000,
    /* The same, if nothing points to the values as its cause. */
    SOON_US = 30 * 1000000
};

void postbag__value_pause_note(
    struct value_pause *p, const char *topic, int64_t until_us)
{
    struct recent_topic sent = {.until_us = until_us};
    struct recent_topic *entry = p->topics;

    postbag__printable(sent.name, sizeof(sent.name), topic);
    /* Use the topic's own entry, or else the one that was used longest ago. */
    for (struct recent_topic *t = p->topics; t < p->topics + RECENT_TOPICS;
         t++) {
        if (strcmp(t->name, sent.name) == 0) {
            entry = t;
            break;
        }
        if (t->until_us < entry->until_us)
            entry = t;
    }
    if (entry->until_us == 0)
        p->new_topic_us = until_us;
    *entry = sent;
}

void postbag__value_pause_hang_up(
    struct value_pause *p, const struct link *l, int64_t seq, int64_t now_us)
{
    int points_to_values =
        l->error_code == POSTBAG_EREFUSED || now_us < p->new_topic_us;
    int is_repeat =
        p->end_us != 0 &&
        now_us - p->end_us <= (points_to_values ? FORGET_US : SOON_US);

    p->is_same_message = seq != 0 && seq == p->seq;
    p->seq = seq;
    if (!p->is_same_message && !(points_to_values && is_repeat))
        p->length_s = 0;
    if (!p->is_same_message && !is_repeat &&
        l->error_code != POSTBAG_EREFUSED) {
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

void postbag__value_pause_link_up(
    struct value_pause *p, const struct link *l, int64_t now_us)
{
    uint32_t pause_s = FIRST_S;

    memset(p->topics, 0, sizeof(p->topics));
    p->new_topic_us = 0;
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
