/* SPDX-License-Identifier: MIT */
/* See outbox_look.h. */
#include "outbox_look.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "outbox_cut.h"

/* What the disk image after the power cut holds for one message. */
struct left {
    unsigned char has_state, has_row, is_held, is_dead;
    char id[40];
    /* The message's position in the order of first sends after the power cut,
     * counted from 1. It is 0 if the message was not sent after the cut. */
    int rank;
    char again[40];
};

struct looked {
    const struct outbox_cut *b;
    struct left left[CUT_NUMBERS];
    int states, newest;
    int is_bad;
    int ranks;
};

/* ---- reading ----------------------------------------------------------- */

static void read_rows(struct sqlite3 *db, struct looked *l, const char *sql,
    void (*row)(struct looked *l, struct left *of, sqlite3_stmt *s))
{
    sqlite3_stmt *s = NULL;
    int rc = sqlite3_prepare_v2(db, sql, -1, &s, NULL);
    int number;

    while (rc == SQLITE_OK && (rc = sqlite3_step(s)) == SQLITE_ROW) {
        number = sqlite3_column_int(s, 0);
        if (number < 1 || number >= CUT_NUMBERS) {
            l->is_bad = 1;
            break;
        }
        row(l, &l->left[number], s);
        rc = SQLITE_OK;
    }
    if (rc != SQLITE_DONE)
        l->is_bad = 1;
    (void)sqlite3_finalize(s);
}

static void take_state(struct looked *l, struct left *of, sqlite3_stmt *s)
{
    (void)s;
    of->has_state = 1;
    l->states++;
}

/* Records an outbox row, and formats its id with dashes, as the relay sends
 * it. */
static void take_row(struct looked *l, struct left *of, sqlite3_stmt *s)
{
    static const char digits[] = "0123456789abcdef";
    const unsigned char *id = sqlite3_column_blob(s, 2);
    char *out = of->id;

    of->has_row = 1;
    if (sqlite3_column_int(s, 1) != sqlite3_column_int(s, 0) ||
        sqlite3_column_bytes(s, 2) != 16) {
        l->is_bad = 1;
        return;
    }
    for (int i = 0; i < 16; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *out++ = '-';
        *out++ = digits[id[i] / 16];
        *out++ = digits[id[i] % 16];
    }
    *out = '\0';
}

static void take_held(struct looked *l, struct left *of, sqlite3_stmt *s)
{
    (void)l;
    of->is_held = 1;
    of->is_dead = sqlite3_column_int(s, 1) == 1;
}

static void read_all(struct sqlite3 *db, struct looked *l)
{
    read_rows(db, l, "SELECT n FROM state", take_state);
    read_rows(db, l, "SELECT CAST(payload AS INTEGER), seq, id FROM outbox",
        take_row);
    read_rows(db, l, "SELECT seq, state = 'dead' FROM outbox_held", take_held);
    l->newest = (int)power_cut_get(
        db, &l->is_bad, "SELECT ifnull(max(seq), 0) FROM outbox");
}

/* ---- comparing the disk image with what happened before the cut -------- */

/* Compares one message's history before the power cut (`history`) with what the
 * disk image holds of it (`left`). Returns SOUND, or the violated guarantee. */
static enum finding judge_one(const struct looked *l,
    const struct cut_history *history, const struct left *left)
{
    int is_passed =
        history->is_acknowledged || history->is_dead || left->is_held;

    if (history->is_sent && !left->has_state)
        return PHANTOM;
    if (l->b->must_be_durable && history->is_committed && !left->has_state)
        return LOST;
    if (left->has_row && !left->has_state)
        return APART;
    if (left->has_state && !left->has_row && !is_passed)
        return history->is_sent || history->is_committed ? LOST : APART;
    if (left->has_row && history->id[0] != '\0' &&
        strcmp(left->id, history->id) != 0)
        return RENAMED;
    if (history->is_dead && !left->is_dead && !history->is_requeuing)
        return LOST;
    if (history->is_requeued && left->is_dead)
        return LOST;
    return SOUND;
}

static enum finding judge(const struct looked *l)
{
    enum finding found = l->states == l->newest ? SOUND : APART;

    for (int n = 1; n <= l->b->count; n++) {
        enum finding one = judge_one(l, &l->b->history[n], &l->left[n]);

        if (one != SOUND && (found == SOUND || one < found))
            found = one;
    }
    return found;
}

/* ---- the next relay ---------------------------------------------------- */

static void note_again(void *ctx, const struct fake_sent *s)
{
    struct looked *l = ctx;
    long number = strtol(s->payload, NULL, 10);
    struct left *left =
        &l->left[number > 0 && number < CUT_NUMBERS ? number : 0];

    if (left->rank == 0)
        left->rank = ++l->ranks;
    (void)snprintf(left->again, sizeof(left->again), "%s", s->id);
}

/* Runs the relay of the next boot against a broker that acknowledges everything. */
static void send_rest(struct world *w, struct looked *l)
{
    struct relay r;

    relay_init(&r, w);
    r.out->on_send = note_again;
    r.out->on_send_ctx = l;
    r.out->auto_settle = 1;
    relay_open(&r);
    relay_run_ms(&r, 15000);
    relay_kill(&r);
}

static enum finding judge_again(
    const struct cut_history *history, const struct left *left)
{
    if (!left->has_state)
        return SOUND;
    if (left->rank == 0)
        return history->is_acknowledged || left->is_dead ? SOUND : FORGOTTEN;
    if (history->is_sent && strcmp(history->id, left->again) != 0)
        return RENAMED;
    return left->id[0] == '\0' || strcmp(left->id, left->again) == 0 ? SOUND
                                                                     : RENAMED;
}

/* Returns n if this message was the n-th to be sent, or 0 if it was never sent.
 * Repeats do not count. The numbering continues after the power cut. */
static int rank_of(const struct looked *l, int number)
{
    const struct cut_history *history = &l->b->history[number];

    if (history->is_sent)
        return history->rank;
    return l->left[number].rank > 0 ? l->b->ranks + l->left[number].rank : 0;
}

/* Returns 1 if the messages of each key were first sent in commit order. Refused
 * messages are ignored, because a refused message may become dead, and later
 * messages may then overtake it. */
static int is_in_order(const struct looked *l)
{
    int last[CUT_KEYS + 1] = {0};

    for (int n = 1; n <= l->b->count; n++) {
        int rank = rank_of(l, n);
        int *before = &last[l->b->history[n].key];

        if (l->b->history[n].key == 0 || rank == 0 ||
            l->b->history[n].is_refused)
            continue;
        if (rank < *before)
            return 0;
        *before = rank;
    }
    return 1;
}

static enum finding judge_next_relay(struct outbox_cut *b, struct looked *l)
{
    enum finding found = SOUND;

    power_cut_port(&b->after.sim, 2);
    send_rest(&b->after, l);
    for (int n = 1; n <= b->count && found == SOUND; n++)
        found = judge_again(&b->history[n], &l->left[n]);
    if (found == SOUND && !is_in_order(l))
        found = DISORDER;
    return found;
}

/* ---- the whole check ---------------------------------------------------- */

enum finding outbox_check_image(void *ctx, unsigned depth)
{
    struct outbox_cut *b = ctx;
    struct looked l = {.b = b};
    enum finding found;
    sqlite3 *db;

    if (sqlite3_open(b->after.t.path, &db) != SQLITE_OK ||
        !power_cut_is_sound(db))
        l.is_bad = 1;
    else
        read_all(db, &l);
    found = l.is_bad ? DAMAGED : judge(&l);
    if (found == SOUND && (depth & CUT_VERIFY) != 0 &&
        !power_cut_is_verified(b->after.t.path))
        found = DAMAGED;
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    if (found == SOUND && (depth & CUT_RESUME) != 0)
        found = judge_next_relay(b, &l);
    if (found == SOUND && (depth & CUT_VERIFY_AFTER) != 0 &&
        !power_cut_is_verified(b->after.t.path))
        found = DAMAGED;
    return found;
}
