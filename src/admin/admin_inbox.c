/* SPDX-License-Identifier: MIT */
/*
 * Admin calls that requeue or discard commands in the inbox.  They run on the
 * caller's thread.
 */
#include "admin/admin.h"
#include "base/abi.h"
#include "base/error.h"
#include "inbox/inbox_repair.h"

/* Copies the selection `which` to `out`, and begins a write transaction.  A
 * NULL `which` selects all dead commands. */
static int begin(struct postbag_admin *a,
    const struct postbag_inbox_choice *which, struct postbag_inbox_choice *out)
{
    const struct postbag_inbox_choice all = {.struct_size = sizeof(all)};
    int err = postbag__admin_writable(a);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__adopt(out, sizeof(*out), which == NULL ? &all : which);
    if (err != POSTBAG_OK)
        return postbag__fail(
            &a->db.fault, err, "inbox: struct_size is unset or unsupported");
    return postbag__begin(&a->db, DB_FULL);
}

static int is_named(const struct postbag_inbox_choice *which)
{
    return which->arrival != 0 || which->id != NULL;
}

static int end(struct postbag_admin *a,
    const struct postbag_inbox_choice *which, int err, int64_t count,
    int64_t *count_out)
{
    if (err == POSTBAG_OK && count == 0 && is_named(which))
        err = postbag__fail(&a->db.fault, POSTBAG_ENOTFOUND,
            "there is no such command in a state that allows this");
    err = postbag__db_end(&a->db, err);
    if (err == POSTBAG_OK && count_out != NULL)
        *count_out = count;
    return err;
}

int postbag__admin_inbox_requeue(struct postbag_admin *a,
    const struct postbag_inbox_choice *which, int64_t *count_out,
    int64_t *left_out)
{
    struct postbag_inbox_choice w;
    int64_t count = 0;
    int err = begin(a, which, &w);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__inbox_requeue(&a->db, &w, &count);
    if (err == POSTBAG_OK)
        err = postbag__inbox_count_once(&a->db, &w, left_out);
    if (err == POSTBAG_OK && count == 0 && *left_out > 0 && is_named(&w))
        err = postbag__fail(&a->db.fault, POSTBAG_ENOTFOUND,
            "the command may run only once, and its sender may have refunded"
            " it; send a new command");
    return end(a, &w, err, count, count_out);
}

int postbag_admin_inbox_requeue(struct postbag_admin *a,
    const struct postbag_inbox_choice *which, int64_t *count_out)
{
    int64_t left_out;

    return postbag__admin_inbox_requeue(a, which, count_out, &left_out);
}

int postbag_admin_inbox_discard(struct postbag_admin *a,
    const struct postbag_inbox_choice *which, int64_t *count_out)
{
    struct postbag_inbox_choice w;
    struct moment now;
    int64_t total = 0;
    int64_t count = INBOX_DISCARD_ROWS;
    int err = POSTBAG_OK;

    while (err == POSTBAG_OK && count == INBOX_DISCARD_ROWS) {
        err = begin(a, which, &w);
        if (err != POSTBAG_OK)
            return err;
        now = postbag__moment_now(a->port, a->boot);
        err = postbag__inbox_discard(&a->db, &w, &now, &count);
        total += count;
        err = end(a, &w, err, total, count_out);
    }
    return err;
}
