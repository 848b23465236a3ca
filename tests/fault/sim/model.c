/* SPDX-License-Identifier: MIT */
/* See model.h. */
#include <stdlib.h>
#include <string.h>

#include "world.h"

static uint32_t slot_of(const uint8_t id[16])
{
    uint32_t h = 2166136261u;

    for (int i = 0; i < 16; i++)
        h = (h ^ id[i]) * 16777619u;
    return h % (4u * MODEL_MESSAGES);
}

struct message *model_find(struct world *w, const uint8_t id[16])
{
    struct model *b = &w->model;

    if (id == NULL) /* the row is damaged, or SQLite ran out of memory */
        return NULL;
    for (uint32_t i = slot_of(id); b->by_id[i] != 0;
         i = (i + 1) % (4u * MODEL_MESSAGES)) {
        struct message *m = &b->messages[b->by_id[i] - 1];

        if (memcmp(m->id, id, 16) == 0)
            return m;
    }
    return NULL;
}

struct message *model_at(struct world *w, int64_t seq)
{
    if (seq < 1 || seq > MODEL_MESSAGES || w->model.by_seq[seq] == 0)
        return NULL;
    return &w->model.messages[w->model.by_seq[seq] - 1];
}

int number_of_command(const char *id)
{
    int n = id[0] == 'c' ? (int)strtol(id + 1, NULL, 10) : 0;

    return n >= 0 && n < MODEL_COMMANDS ? n : 0;
}

int model_begin(struct world *w, int command)
{
    struct model *b = &w->model;

    if (b->txn_count == MODEL_TXNS)
        return -1;
    b->txns[b->txn_count] =
        (struct txn){.first = b->message_count, .command = command};
    return b->txn_count++;
}

struct message *model_put(struct world *w, int txn, const uint8_t id[16])
{
    struct model *b = &w->model;
    uint32_t i = slot_of(id);
    struct message *m;

    if (b->message_count == MODEL_MESSAGES)
        return NULL;
    while (b->by_id[i] != 0)
        i = (i + 1) % (4u * MODEL_MESSAGES);
    m = &b->messages[b->message_count++];
    b->by_id[i] = b->message_count;
    *m = (struct message){
        .txn = txn, .put_us = w->now_us, .boot = w->boot, .last_process = -1};
    memcpy(m->id, id, 16);
    b->txns[txn].count++;
    return m;
}

/* Marks a message whose put has failed. The message stays in the reference model,
 * like a message that was rolled back. */
void model_roll_back(struct world *w, struct message *m)
{
    (void)w;
    m->is_rolled_back = 1;
}

void model_end(struct world *w, int txn, enum outcome outcome, int is_durable)
{
    static const enum sim_event marks[] = {[UNKNOWN] = OUTCOME_UNKNOWN,
        [COMMITTED] = COMMIT_HELD,
        [GONE] = ROLLED_BACK};
    struct txn *t = &w->model.txns[txn];

    t->outcome = outcome;
    t->is_durable = is_durable;
    t->boot = w->boot;
    t->ended = w->steps;
    count_event(w, marks[outcome]);
    /* Syncing the WAL also makes all earlier commits durable. */
    for (int i = 0; is_durable && i <= txn; i++)
        if (w->model.txns[i].outcome == COMMITTED)
            w->model.txns[i].is_durable = 1;
}

int model_topic(const struct world *w, const struct message *m)
{
    int number = (int)(m - w->model.messages);

    if (m->is_reply)
        return -1;
    return w->p.topics == 0 ? number : number / 3 % (int)w->p.topics;
}

int model_is_committed(const struct world *w, const struct message *m)
{
    return !m->is_rolled_back && w->model.txns[m->txn].outcome == COMMITTED;
}

/* Returns 1 if m's TTL may have run out. If m has a TTL and was put in an earlier
 * boot, that is always possible. The relay then takes m's age from the wall clock,
 * which the simulation may set to any time. */
int model_may_expire(const struct world *w, const struct message *m)
{
    if (m->ttl_ms == 0)
        return 0;
    /* Compute in whole milliseconds, as the database stores its times. */
    if (m->boot == w->boot)
        return boot_ms(w) - (m->put_us - w->boot_us) / 1000 >= m->ttl_ms;
    return 1;
}

/* Returns 1 if a later message may have replaced m by coalescing. "Later" means a
 * higher seq. The index in b->messages does not show the order, because a message
 * that is put again keeps its old index. */
int model_may_be_replaced(const struct world *w, const struct message *m)
{
    const struct model *b = &w->model;

    for (int i = 0; m->coalesce != 0 && i < b->message_count; i++) {
        const struct message *n = &b->messages[i];

        if (n != m && n->coalesce == m->coalesce && n->key == m->key &&
            n->lane == m->lane && model_is_committed(w, n) &&
            (m->seq == 0 || n->seq == 0 || n->seq > m->seq))
            return 1;
    }
    return 0;
}

int model_may_drop(const struct world *w, const struct message *m)
{
    const char *overflow = w->p.config.overflow;

    if (m->is_discarded || model_may_expire(w, m) ||
        model_may_be_replaced(w, m))
        return 1;
    if (w->p.tight_bytes != 0 && m->was_held && w->seen.lost_overflow > 0)
        return 1;
    return overflow != NULL && overflow[0] == 'd' && m->lane == 0;
}
