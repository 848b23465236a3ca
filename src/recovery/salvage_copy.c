/* SPDX-License-Identifier: MIT */
/* Copies one table at a time during a salvage, and reports the results to the
 * caller. */
#include "recovery/salvage_copy.h"

#include <string.h>

#include "base/error.h"

struct copying {
    struct salvage *s;
    int is_log;
};

static int report_lost(void *ctx, const char *name, int64_t lo, int64_t hi)
{
    struct copying *c = ctx;
    const struct postbag_salvage *how = c->s->how;
    int err = POSTBAG_OK;

    /* The range moves to outbox_lost later, once the cursors are known. */
    if (c->is_log && hi > 0)
        err = SQL_RUN(c->s->to, "INSERT INTO temp.gone VALUES (?1, ?2)",
            SQL_INT(lo), SQL_INT(hi));
    if (err == POSTBAG_OK && how->lost != NULL)
        err = how->lost(how->ctx, name, lo, hi);
    return err;
}

static int report_table(struct salvage *s, const struct salvage_table *t)
{
    s->out->damaged += t->damaged;
    s->out->holes += t->holes;
    return s->how->table == NULL
               ? POSTBAG_OK
               : s->how->table(s->how->ctx, t->name, t->rows, t->damaged,
                     t->holes,
                     t->fault.code == POSTBAG_OK ? NULL : t->fault.text);
}

int postbag__salvage_copy(struct salvage *s, const char *name, int *whole_out)
{
    struct copying c = {.s = s, .is_log = strcmp(name, "outbox") == 0};
    struct salvage_table t = {.from = s->from,
        .to = s->to,
        .name = name,
        .lost = report_lost,
        .ctx = &c};
    int err = postbag__salvage_table(&t);

    return err == POSTBAG_OK ? postbag__salvage_count(s, &t, whole_out) : err;
}

int postbag__salvage_count(
    struct salvage *s, const struct salvage_table *t, int *whole_out)
{
    if (whole_out != NULL)
        *whole_out &= t->damaged == 0 && t->holes == 0;
    s->out->rows += t->rows;
    return report_table(s, t);
}

int postbag__salvage_edit_schema(struct db *to, const char *sql, ...)
{
    va_list args;
    int err;
    int reset;

    postbag__db_defend(to, 0);
    err = postbag__exec(to, "PRAGMA writable_schema=ON");
    va_start(args, sql);
    if (err == POSTBAG_OK)
        err = postbag__sql_vrun(to, sql, &args);
    va_end(args);
    reset = postbag__exec(to, "PRAGMA writable_schema=RESET");
    postbag__db_defend(to, 1);
    return err == POSTBAG_OK ? reset : err;
}

int postbag__salvage_aside(
    struct salvage *s, const char *name, const char *into)
{
    struct copying c = {.s = s};
    struct salvage_table t = {.from = s->from,
        .to = &s->lines,
        .name = name,
        .into = into,
        .lost = report_lost,
        .ctx = &c};
    int err = postbag__salvage_table(&t);

    if (err < 0 && s->lines.fault.code == err)
        return postbag__pass(&s->to->fault, &s->lines.fault);
    if (err != POSTBAG_OK || (t.damaged == 0 && t.holes == 0))
        return err;
    return report_table(s, &t);
}

int postbag__salvage_leave_out(
    struct salvage *s, const char *kind, const char *name, const char *why)
{
    s->out->left_out++;
    return s->how->left_out == NULL
               ? POSTBAG_OK
               : s->how->left_out(s->how->ctx, kind, name, why);
}
