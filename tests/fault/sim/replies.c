/* SPDX-License-Identifier: MIT */
/* See replies.h. */
#include "replies.h"

#include <sqlite3.h>

#include "world.h"

/* Returns the query's first value, or 0 if its table does not exist yet. */
static int64_t value_of(const struct world *w, const char *sql)
{
    sqlite3_stmt *s = NULL;
    int64_t value = 0;

    if (sqlite3_prepare_v2(w->seen.db, sql, -1, &s, NULL) == SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW)
        value = sqlite3_column_int64(s, 0);
    (void)sqlite3_finalize(s);
    return value;
}

int replies_are_kept(const struct world *w)
{
    return w->p.answers_all && value_of(w, "SELECT 1 FROM inbox_reply") != 0;
}

static void add(struct world *w, sqlite3_stmt *row)
{
    const uint8_t *id = sqlite3_column_blob(row, 1);
    int command = sqlite3_column_int(row, 2);
    struct message *m = model_find(w, id);

    if (m != NULL && model_is_committed(w, m))
        return; /* A repeated command gets the same reply again. */
    int txn = model_begin(w, command);
    if (m == NULL && txn >= 0)
        m = model_put(w, txn, id);
    if (m == NULL || txn < 0) {
        violation(w, "model", "no room for the reply to c%d", command);
        return;
    }
    m->txn = txn;
    m->is_reply = m->is_stamped = 1;
    m->lane = sqlite3_column_int(row, 3);
    m->is_result = sqlite3_column_int(row, 4);
    w->model.txns[txn].reply_seq = sqlite3_column_int64(row, 0);
    model_end(w, txn, COMMITTED, 0);
    count_event(w, m->is_result ? REPLIED : REPLIED_DEAD);
    if (m->lane != (int)w->p.consumer.reply_priority)
        violation(w, "C2_all_are_answered", "the reply to c%d is in lane %d",
            command, m->lane);
}

void replies_read(struct world *w)
{
    sqlite3_stmt *s = NULL;

    if (!w->p.answers_all)
        return;
    (void)sqlite3_prepare_v2(w->seen.db,
        "SELECT seq, id, ltrim(topic, 'reply/c'), priority, length(payload) > 0"
        " FROM outbox WHERE seq > ?1 AND topic GLOB 'reply/c*' ORDER BY seq",
        -1, &s, NULL);
    (void)sqlite3_bind_int64(s, 1, w->seen.newest);
    while (sqlite3_step(s) == SQLITE_ROW)
        add(w, s);
    (void)sqlite3_finalize(s);

    int64_t newest = value_of(w, "SELECT max(seq) FROM outbox");
    for (int i = 0; i < w->model.txn_count; i++) {
        struct txn *t = &w->model.txns[i];

        if (t->reply_seq != 0)
            t->has_story_row = t->outcome != GONE && t->reply_seq <= newest;
    }
    w->count[REPLY_KEPT] += (uint64_t)replies_are_kept(w);
}

void C2_all_are_answered(struct world *w)
{
    const struct model *b = &w->model;
    int results[MODEL_COMMANDS] = {0};
    int failures[MODEL_COMMANDS] = {0};

    if (!w->p.answers_all)
        return;
    for (int i = 0; i < b->message_count; i++) {
        const struct message *m = &b->messages[i];

        if (m->is_reply && model_is_committed(w, m))
            (m->is_result ? results : failures)[b->txns[m->txn].command]++;
    }
    for (int i = 0; i < b->command_count; i++) {
        const struct command *c = &b->commands[i];

        if (results[i] != c->is_done || (c->is_dead && failures[i] == 0))
            violation(w, "C2_all_are_answered",
                "c%d is %s, with %d results and %d failures", i,
                c->is_done ? "done" : "dead", results[i], failures[i]);
    }
}
