/* SPDX-License-Identifier: MIT */
/*
 * A walk goes from the first row up, and another from the last one down, each
 * to the first page that it cannot read.  What is between them is tried range
 * by range, each that fails in two halves, the wide ones first: so each row is
 * found that a seek can reach.
 */
#include "recovery/salvage_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/mem.h"
#include "recovery/salvage_sql.h"

/* GUESS: so many keys are looked for beyond the last one that is known.
 * SEEKS: so many ranges are tried; then the rest is given up. */
enum { GUESS = 1 << 16, SEEKS = 1 << 18 };

struct range {
    int64_t lo, hi;
};

struct walk {
    struct salvage_table *t;
    struct salvage_sql sql;
    int64_t lowest, highest; /* keys that were read */
    int64_t guess;           /* up to here it is looked, not known to go */
    int is_out_of_order;     /* a key came that ought not to come there */
    int is_doubtful;         /* where a walk ended is not known */
    struct range *list;      /* to be tried, from `at` on; then what is lost */
    size_t at, count, size;
    size_t lost;
};

/* ---- one row ---- */

/* An error of reading that the next row need not have.  EIO, too: a block of
 * the storage may be gone. */
static int is_damage(int err)
{
    return err == POSTBAG_ECORRUPT || err == POSTBAG_EIO ||
           err == POSTBAG_ETOOBIG || err == POSTBAG_EINVAL ||
           err == POSTBAG_ESCHEMA;
}

static int note_unread(struct salvage_table *t, int err)
{
    if (!is_damage(err))
        return postbag__pass(&t->to->fault, &t->from->fault);
    if (t->fault.code == POSTBAG_OK)
        t->fault = t->from->fault;
    return POSTBAG_ECORRUPT;
}

/* 1: it is in its table now; 0: it cannot be there (its types, a key that is
 * there already). */
static int write_row(struct walk *w, struct stmt *from)
{
    struct salvage_table *t = w->t;
    int err;

    for (int i = 0; i < w->sql.columns; i++)
        postbag__bind_column(&w->sql.write, i + 1, from, i);
    err = postbag__run(&w->sql.write);
    if (err == POSTBAG_OK && postbag__changes(t->to) == 1) {
        t->rows++;
        return 1;
    }
    if (err == POSTBAG_OK || err == POSTBAG_EINVAL || err == POSTBAG_EFULL ||
        err == POSTBAG_ETOOBIG) {
        t->damaged++;
        return 0;
    }
    return err;
}

static int take_back(struct walk *w, int64_t key)
{
    int err;

    postbag__bind_i64(&w->sql.take_back, 1, key);
    err = postbag__run(&w->sql.take_back);
    if (err == POSTBAG_OK && postbag__changes(w->t->to) == 1) {
        w->t->rows--;
        w->t->damaged++;
    }
    return err;
}

/* ---- a walk along the rowids ---- */

struct stretch {
    int64_t last; /* key of the last row that was read */
    int taken;
    int beyond; /* in a row, behind the end */
};

/* It was read, but cannot be in its table: it counts as damaged, and is no
 * hole.  A walk from the other side may meet it once more.  Key 0 says
 * nothing. */
static int lose_row(struct walk *w, int64_t key)
{
    struct salvage_table *t = w->t;

    return t->lost == NULL || key == 0 ? POSTBAG_OK
                                       : t->lost(t->ctx, t->name, key, key);
}

/* Two rows of one key: a key was damaged, or a page stands where another ought
 * to.  Right is what a seek finds. */
static int put_right(struct walk *w, int64_t key)
{
    int64_t damaged = w->t->damaged;
    int err;

    postbag__bind_i64(&w->sql.one, 1, key);
    err = postbag__row(&w->sql.one);
    if (err != 1)
        return err < 0 && !is_damage(err) ? note_unread(w->t, err) : POSTBAG_OK;
    err = take_back(w, key);
    w->t->damaged = damaged;
    if (err == POSTBAG_OK)
        err = write_row(w, &w->sql.one);
    postbag__reset(&w->sql.one);
    if (err == 0)
        return lose_row(w, key);
    return err < 0 ? err : POSTBAG_OK;
}

static int take_row(struct walk *w, struct stmt *s, int down, struct stretch *x)
{
    int64_t key = postbag__col_i64(s, 0);
    int64_t damaged = w->t->damaged;
    int err;

    if (x->taken > 0 && (down ? key >= x->last : key <= x->last))
        w->is_out_of_order = 1;
    x->last = key;
    x->taken = 1;
    if (key < w->lowest)
        w->lowest = key;
    if (key > w->highest)
        w->highest = key;
    err = write_row(w, s);
    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    postbag__bind_i64(&w->sql.is_there, 1, key);
    err = postbag__has_row(&w->sql.is_there);
    if (err != 1)
        return err < 0 ? err : lose_row(w, key);
    w->t->damaged = damaged;
    return put_right(w, key);
}

/* Two behind the end: one alone may be a damaged key. */
static int is_over(struct stmt *s, int down, int64_t end, struct stretch *x)
{
    int64_t key = postbag__col_i64(s, 0);

    x->beyond = (down ? key < end : key > end) ? x->beyond + 1 : 0;
    return x->beyond;
}

/* From `at` to `end`; ECORRUPT: behind x->last nothing more can be read. */
static int walk(
    struct walk *w, int down, int64_t at, int64_t end, struct stretch *x)
{
    struct stmt *s = down ? &w->sql.down : &w->sql.up;
    int err = POSTBAG_OK;
    int got;

    memset(x, 0, sizeof(*x));
    postbag__bind_i64(s, 1, at);
    while ((got = postbag__row(s)) == 1) {
        int beyond = is_over(s, down, end, x);

        if (beyond == 0)
            err = take_row(w, s, down, x);
        if (err != POSTBAG_OK || beyond > 1)
            break;
    }
    if (got < 0)
        err = note_unread(w->t, got);
    postbag__reset(s);
    return err;
}

/* Where it stopped a seek stops, too; else the last key was a wrong one, and
 * says nothing of where that is. */
static void doubt(struct walk *w, int down, const struct stretch *x)
{
    struct stmt *s = down ? &w->sql.down : &w->sql.up;

    if (x->taken == 0 || x->last == (down ? INT64_MIN : INT64_MAX))
        return;
    postbag__bind_i64(s, 1, down ? x->last - 1 : x->last + 1);
    if (postbag__row(s) >= 0)
        w->is_doubtful = 1;
    postbag__reset(s);
}

/* ---- what no walk reached ---- */

static int push(struct walk *w, int64_t lo, int64_t hi)
{
    if (lo > hi)
        return POSTBAG_OK;
    if (w->count == w->size) {
        size_t size = w->size == 0 ? 1024 : 2 * w->size;
        struct range *more = postbag__resize(w->list, size * sizeof(*more));

        if (more == NULL)
            return postbag__fail(&w->t->to->fault, POSTBAG_ENOMEM,
                "no memory for what cannot be read");
        w->list = more;
        w->size = size;
    }
    w->list[w->count].lo = lo;
    w->list[w->count].hi = hi;
    w->count++;
    return POSTBAG_OK;
}

/* In the room of those that were tried. */
static void lose(struct walk *w, int64_t lo, int64_t hi)
{
    w->list[w->lost].lo = lo;
    w->list[w->lost].hi = hi;
    w->lost++;
}

static int try_range(struct walk *w)
{
    struct range r = w->list[w->at++];
    struct stretch x;
    int64_t mid;
    int err = walk(w, 0, r.lo, r.hi, &x);

    if (err != POSTBAG_ECORRUPT)
        return err;
    if (x.taken && x.last >= r.hi)
        return POSTBAG_OK;
    if (x.taken && x.last >= r.lo)
        r.lo = x.last + 1;
    if (r.lo == r.hi) {
        lose(w, r.lo, r.hi);
        return POSTBAG_OK;
    }
    mid = r.lo + (int64_t)(((uint64_t)r.hi - (uint64_t)r.lo) / 2);
    err = push(w, r.lo, mid);
    return err == POSTBAG_OK ? push(w, mid + 1, r.hi) : err;
}

static int by_lo(const void *a, const void *b)
{
    const struct range *x = a;
    const struct range *y = b;

    return x->lo < y->lo ? -1 : x->lo > y->lo;
}

static int tell(struct salvage_table *t, int64_t lo, int64_t hi)
{
    t->holes++;
    return t->lost == NULL ? POSTBAG_OK : t->lost(t->ctx, t->name, lo, hi);
}

static int tell_lost(struct walk *w)
{
    int err = POSTBAG_OK;
    size_t next;

    if (w->lost > 1)
        qsort(w->list, w->lost, sizeof(*w->list), by_lo);
    for (size_t i = 0; i < w->lost && err == POSTBAG_OK; i = next) {
        for (next = i + 1;
             next < w->lost && w->list[next].lo == w->list[next - 1].hi + 1;
             next++)
            ;
        err = tell(w->t, w->list[i].lo,
            w->list[next - 1].hi == w->guess ? INT64_MAX
                                             : w->list[next - 1].hi);
    }
    return err;
}

static int search(struct walk *w, int64_t lo, int64_t hi)
{
    int err = push(w, lo, hi);

    while (err == POSTBAG_OK && w->at < w->count && w->at < SEEKS)
        err = try_range(w);
    for (; err == POSTBAG_OK && w->at < w->count; w->at++)
        lose(w, w->list[w->at].lo, w->list[w->at].hi);
    return err == POSTBAG_OK ? tell_lost(w) : err;
}

/* Where one end is not known, keys are taken to be dense, and to begin at 1. */
static int64_t first_of(const struct stretch *up, const struct stretch *down)
{
    if (up->taken)
        return up->last;
    if (!down->taken || down->last <= GUESS)
        return !down->taken || down->last > 0 ? 1 : INT64_MIN;
    return down->last - GUESS;
}

static int64_t last_of(const struct stretch *down, int64_t lo)
{
    if (down->taken)
        return down->last;
    return lo > INT64_MAX - GUESS ? INT64_MAX : lo + GUESS;
}

static int search_between(
    struct walk *w, const struct stretch *up, const struct stretch *down)
{
    int64_t lo = first_of(up, down);
    int64_t hi = last_of(down, lo);

    w->guess = down->taken ? INT64_MIN : hi;
    doubt(w, 0, up);
    doubt(w, 1, down);
    if (!w->is_out_of_order && !w->is_doubtful && lo < hi)
        return search(w, lo + up->taken, hi - down->taken);
    if (w->lowest < lo)
        lo = w->lowest;
    return search(w, lo, w->highest > hi ? w->highest : hi);
}

static int copy_by_rowid(struct walk *w)
{
    struct stretch up;
    struct stretch down = {0};
    int err = walk(w, 0, INT64_MIN, INT64_MAX, &up);

    if (err != POSTBAG_ECORRUPT)
        return err;
    err = walk(w, 1, INT64_MAX, INT64_MIN, &down);
    return err == POSTBAG_ECORRUPT ? search_between(w, &up, &down) : err;
}

/* ---- a table without rowids ---- */

/* Is the row that was put the last one by its key? */
static int check_order(struct walk *w, struct stmt *from)
{
    int err;

    for (int i = 0; i < w->sql.columns; i++)
        postbag__bind_column(&w->sql.is_last, i + 1, from, i);
    err = postbag__has_row(&w->sql.is_last);
    if (err == 0)
        w->is_out_of_order = 1;
    return err < 0 ? err : POSTBAG_OK;
}

static int walk_up(struct walk *w)
{
    int err = POSTBAG_OK;
    int got;

    while ((got = postbag__row(&w->sql.up)) == 1) {
        err = write_row(w, &w->sql.up);
        if (err == 1 && w->sql.by == SALVAGE_BY_KEY)
            err = check_order(w, &w->sql.up);
        if (err < 0)
            break;
    }
    if (got < 0)
        err = note_unread(w->t, got);
    postbag__reset(&w->sql.up);
    return err < 0 ? err : POSTBAG_OK;
}

/* To what is there already. */
static int walk_down(struct walk *w)
{
    int64_t damaged = w->t->damaged;
    int err = POSTBAG_OK;
    int got;

    while ((got = postbag__row(&w->sql.down)) == 1) {
        err = write_row(w, &w->sql.down);
        if (err != 1)
            break;
    }
    w->t->damaged = damaged;
    if (got < 0)
        err = note_unread(w->t, got);
    postbag__reset(&w->sql.down);
    return err < 0 ? err : POSTBAG_OK;
}

static int copy_by_key(struct walk *w)
{
    int err = walk_up(w);

    if (err != POSTBAG_ECORRUPT)
        return err;
    err = walk_down(w);
    if (err != POSTBAG_OK && err != POSTBAG_ECORRUPT)
        return err;
    return tell(w->t, 0, 0);
}

/* ---- all ---- */

/* Where nothing else can be asked, SQLite is. */
static int ask_for_order(struct walk *w)
{
    struct stmt s;
    int err = postbag__prepare(w->t->from, &s,
        "SELECT 1 FROM pragma_quick_check(?1) WHERE quick_check <> 'ok'");

    if (err == POSTBAG_OK) {
        postbag__bind_text(&s, 1, w->t->name);
        err = postbag__row(&s);
        w->is_out_of_order = err == 1;
        postbag__finalize(&s);
    }
    if (err < 0)
        err = note_unread(w->t, err);
    return err == POSTBAG_ECORRUPT ? tell(w->t, 0, 0)
                                   : (err < 0 ? err : POSTBAG_OK);
}

/* Where a page stands in the place of another each can be read, and rows are
 * missing all the same. */
static int tell_order(struct walk *w)
{
    struct salvage_table *t = w->t;

    if (!w->is_out_of_order)
        return POSTBAG_OK;
    if (t->fault.code == POSTBAG_OK)
        (void)postbag__fail(&t->fault, POSTBAG_ECORRUPT,
            "rows out of order: a page stands in the place of another, or a"
            " key is damaged");
    return tell(t, 0, 0);
}

static int miss(struct salvage_table *t)
{
    t->fault = t->from->fault;
    return tell(t, 0, 0);
}

int postbag__salvage_table(struct salvage_table *t)
{
    struct walk w = {.t = t,
        .sql = {.from = t->from,
            .to = t->to,
            .name = t->name,
            .into = t->into == NULL ? t->name : t->into},
        .lowest = INT64_MAX,
        .highest = INT64_MIN};
    int err;

    memset(&t->to->fault, 0, sizeof(t->to->fault));
    err = postbag__salvage_sql_open(&w.sql);
    if (err == POSTBAG_OK && w.sql.is_unread)
        err = miss(t);
    else if (err == POSTBAG_OK)
        err =
            w.sql.by == SALVAGE_BY_ROWID ? copy_by_rowid(&w) : copy_by_key(&w);
    if (err == POSTBAG_OK && w.sql.by == SALVAGE_BY_NOTHING && t->holes == 0)
        err = ask_for_order(&w);
    if (err == POSTBAG_OK)
        err = tell_order(&w);
    postbag__salvage_sql_close(&w.sql);
    postbag__free(w.list);
    return err;
}
