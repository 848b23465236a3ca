/* SPDX-License-Identifier: MIT */
/* Commands on destinations: dest ls, dest add, dest remove. */
#include <stdio.h>
#include <string.h>

#include "cmd/cmd.h"
#include "common/rows.h"
#include "postbag/admin.h"

enum { NAME_SIZE = 65 };

/* ---- ls ---------------------------------------------------------------- */

static const struct column columns[] = {
    {"dest", 16, CELL_TEXT, 0},
    {"pending", 9, CELL_NUMBER, 1},
    {"pending_bytes", 13, CELL_NUMBER, RANK_EXTRA},
    {"oldest", 24, CELL_TIME, 4},
    {"held", 6, CELL_NUMBER, 3},
    {"dead", 6, CELL_NUMBER, 2},
    {"dropped", 8, CELL_NUMBER, 5},
    {"profile", 0, CELL_TEXT, RANK_EXTRA + 1},
};
enum { COLUMNS = sizeof(columns) / sizeof(columns[0]) };

/* Destinations are fetched one at a time, because an admin callback must not
 * call the admin. */
struct next {
    int done, seen; /* rows printed; names seen in this pass */
    char name[NAME_SIZE];
};

static int pick(void *ctx, const char *name)
{
    struct next *n = ctx;

    if (n->seen++ < n->done)
        return 0;
    (void)snprintf(n->name, sizeof(n->name), "%s", name);
    return 1;
}

/* Fetch the next name.  Returns 1 if found, 0 at the end, or a negative error. */
static int find_next(struct postbag_admin *a, struct next *n)
{
    n->seen = 0;
    return postbag_admin_destinations(a, pick, n);
}

static int add_row(struct postbag_admin *a, struct rows *rows, const char *name)
{
    struct postbag_status s = {.struct_size = sizeof(s)};
    int err = postbag_admin_status(a, name, &s);
    const struct cell cells[COLUMNS] = {
        {.text = name},
        {.number = s.pending},
        {.number = s.pending_bytes},
        {.number = s.oldest_ms},
        {.number = s.held},
        {.number = s.dead},
        {.number = s.dropped},
        {.text = s.profile[0] == '\0' ? NULL : s.profile},
    };

    if (err == POSTBAG_OK)
        rows_add(rows, cells);
    return err;
}

int cli_dest_ls(const struct args *args)
{
    struct next next = {.done = 0};
    struct postbag_admin *a;
    struct rows rows;
    int err;
    int code = cli_open(&a, args, 0);

    if (code != CLI_OK)
        return code;
    rows_begin(&rows, args, columns, COLUMNS);
    for (; (err = find_next(a, &next)) == 1; next.done++) {
        err = add_row(a, &rows, next.name);
        if (err != POSTBAG_OK)
            break;
    }
    rows_end(&rows, err == POSTBAG_OK);
    if (err != POSTBAG_OK)
        code = cli_fail(args->words[0], postbag_admin_fault(a));
    postbag_admin_close(a);
    return code;
}

/* ---- add and remove ---------------------------------------------------- */

int cli_dest_add(const struct args *args)
{
    int oldest = args->from != NULL && strcmp(args->from, "oldest") == 0;
    struct postbag_admin *a;
    int code = cli_open(&a, args, 1);

    if (code != CLI_OK)
        return code;
    int err = postbag_admin_dest_add(
        a, args->words[1], oldest ? POSTBAG_FROM_OLDEST : POSTBAG_FROM_NOW);
    return cli_finish(a, err, "not added", "check with postbag dest ls");
}

/* Remove the destination, and print the counts that it had just before. */
static int remove_dest(struct postbag_admin *a, const char *name)
{
    struct postbag_status s = {.struct_size = sizeof(s)};
    int err = postbag_admin_status(a, name, &s);

    if (err == POSTBAG_OK)
        err = postbag_admin_dest_remove(a, name);
    if (err != POSTBAG_OK)
        return cli_undone("not removed", "check with postbag dest ls",
            postbag_admin_fault(a));
    (void)printf("removed, with %lld pending, %lld held and %lld dead\n",
        (long long)s.pending, (long long)s.held, (long long)s.dead);
    if (s.unconfirmed > 0)
        (void)printf(
            "%lld unconfirmed messages may not have reached the consumer\n",
            (long long)s.unconfirmed);
    return CLI_OK;
}

int cli_dest_remove(const struct args *args)
{
    struct postbag_admin *a;
    int code = cli_agree(
        args, "this drops the destination's backlog and unconfirmed messages");

    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    code = remove_dest(a, args->words[1]);
    postbag_admin_close(a);
    return code;
}

static int set_paused(const struct args *args, unsigned is_paused)
{
    struct postbag_admin *a;
    int code = cli_open(&a, args, 1);

    if (code != CLI_OK)
        return code;
    int err = postbag_admin_pause(a, args->dest, is_paused);
    if (err == POSTBAG_OK)
        (void)puts(is_paused ? "paused" : "resumed");
    return cli_finish(a, err, "nothing changed", "check with postbag status");
}

int cli_pause(const struct args *args)
{
    return set_paused(args, 1);
}

int cli_resume(const struct args *args)
{
    return set_paused(args, 0);
}
