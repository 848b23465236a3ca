/* SPDX-License-Identifier: MIT */
/* See topic_counts.h. */
#include "state/topic_counts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/lesser.h"
#include "base/mem.h"
#include "outbox/held_state.h"

int topic_is_within(const char *topic, const char *parent)
{
    size_t len = strlen(parent);

    len -= len > 0 && parent[len - 1] == '/';
    return strncmp(topic, parent, len) == 0 &&
           (topic[len] == '\0' || topic[len] == '/');
}

static struct topic_count *find(
    struct topic_counts *t, const char *name, int may_add)
{
    char *copy;

    for (int i = 0; i < t->count; i++)
        if (strcmp(t->topics[i].name, name) == 0)
            return &t->topics[i];
    if (!may_add)
        return NULL;
    copy = t->count < TOPIC_COUNTS_MAX ? postbag__copy(name) : NULL;
    if (copy == NULL) {
        t->has_more = 1;
        return NULL;
    }
    t->topics[t->count].name = copy;
    return &t->topics[t->count++];
}

/* Count one message for its topic.  Also mark the topic as refused if the message
 * is still waiting, and row->error shows a refusal or a suspect.
 *
 * row->error may be old, because a dead message keeps its error when it is
 * requeued.  So a topic can be marked as refused even though the broker now accepts
 * it. */
static int add_row(void *ctx, const struct postbag_row *row)
{
    struct topic_counts *t = ctx;
    int is_dead = row->state == POSTBAG_ROW_DEAD;
    int is_refused = !is_dead && row->error != NULL &&
                     (held_error_is_refusal(row->error) ||
                         held_error_is_suspect(row->error));
    struct topic_count *topic;

    if (t->parent != NULL && !topic_is_within(row->topic, t->parent))
        return 0;
    t->waiting += !is_dead;
    if (is_refused && row->key != NULL && t->blocker == 0)
        t->blocker = row->seq;
    topic = find(t, row->topic, is_dead || is_refused);
    if (topic == NULL)
        return 0;
    ++*(is_dead ? &topic->dead : &topic->waiting);
    /* Choose the reason to show for the topic.  Prefer the first refusal by the
     * broker.  An error that only marks a suspect says less about the topic, so
     * such a reason may be overwritten. */
    if (is_refused &&
        (!topic->is_refused || held_error_is_suspect(topic->reason)))
        (void)snprintf(topic->reason, sizeof(topic->reason), "%s",
            row->error +
                (held_error_is_refusal(row->error) ? strlen(HELD_REFUSED) : 0));
    topic->is_refused |= is_refused;
    return 0;
}

int topic_counts_read(
    struct topic_counts *out, struct postbag_admin *a, const struct args *args)
{
    /* The order of this array matters.  add_row adds a topic to out->topics only
     * for a dead message, a suspect or a message that the broker has refused.  It
     * counts any other message for its topic only if the topic was added earlier.
     * So the states DEAD, SUSPECT and RETRY come first. */
    static const int states[] = {POSTBAG_ROW_DEAD, POSTBAG_ROW_SUSPECT,
        POSTBAG_ROW_RETRY, POSTBAG_ROW_BEHIND, POSTBAG_ROW_SENDING,
        POSTBAG_ROW_PENDING};
    int err = POSTBAG_OK;

    *out = (struct topic_counts){.parent = args->topic};
    for (size_t i = 0; i < sizeof(states) / sizeof(*states) && err == 0; i++) {
        const struct postbag_row_filter filter = {.struct_size = sizeof(filter),
            .dest = args->dest,
            .state = states[i]};

        err = postbag_admin_list(a, &filter, add_row, out);
    }
    return err;
}

void topic_counts_free(struct topic_counts *t)
{
    while (t->count > 0)
        postbag__free(t->topics[--t->count].name);
}

static int compare_waiting(const void *a, const void *b)
{
    int64_t x = ((const struct topic_count *)a)->waiting;
    int64_t y = ((const struct topic_count *)b)->waiting;

    return (x < y) - (x > y);
}

int refused_topics_read(struct refused_topics *out, struct postbag_admin *a,
    const char *dest, const struct postbag_status *s)
{
    enum { SCAN_ROWS = 20000, SCAN_BYTES = 4 << 20 };
    int64_t row_bytes =
        (s->pending_bytes + s->held_bytes) / greater(s->pending + s->held, 1);
    int64_t most = lesser(SCAN_ROWS, SCAN_BYTES / greater(row_bytes, 1) + 1);
    /* To bound the work for a large backlog, look for pending messages only near
     * the end of the outbox, after this seq.  The filter's `limit` would not bound
     * the work, because it counts only matching rows.  The query could still scan
     * many rows of other lanes and destinations. */
    int64_t after = s->pending > most ? s->put - most : 0;
    /* List the state "retry" first, because its rows add the refused topics to `t`.
     * The other rows are then counted for those topics. */
    const struct postbag_row_filter filters[] = {
        {sizeof(*filters), dest, POSTBAG_ROW_RETRY, .limit = most},
        {sizeof(*filters), dest, POSTBAG_ROW_BEHIND, .limit = most},
        {sizeof(*filters), dest, POSTBAG_ROW_SENDING, .after_seq = after},
        {sizeof(*filters), dest, POSTBAG_ROW_PENDING, .after_seq = after}};
    struct topic_counts t = {0};
    int err = POSTBAG_OK;

    for (size_t i = 0; i < sizeof(filters) / sizeof(*filters) && err == 0; i++)
        if (filters[i].state != POSTBAG_ROW_BEHIND || s->held_behind > 0)
            err = postbag_admin_list(a, &filters[i], add_row, &t);
    qsort(t.topics, (size_t)t.count, sizeof(*t.topics), compare_waiting);
    for (int i = 0; i < t.count; i++)
        out->waiting += t.topics[i].waiting;
    for (int i = 0; i < lesser(t.count, REFUSED_NAMED); i++) {
        struct refused_topic *to = &out->largest[i];

        (void)snprintf(to->name, sizeof(to->name), "%s", t.topics[i].name);
        memcpy(to->reason, t.topics[i].reason, sizeof(to->reason));
        to->waiting = t.topics[i].waiting;
    }
    out->waiting = greater(out->waiting, s->held_refused);
    out->count = t.count;
    out->blocker = t.blocker;
    out->is_partial = t.has_more || greater(s->pending, s->held) > most;
    topic_counts_free(&t);
    return err;
}
