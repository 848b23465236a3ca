/* SPDX-License-Identifier: MIT */
/* The subcommands `dest ls`, `dest add` and `dest remove`. */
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

/* The state of a search for the next destination to print.  The names are
 * fetched one at a time, because the callback that receives a name is not
 * allowed to call postbag_admin_status. */
struct next {
    int to_skip; /* the number of names that are already printed */
    char name[NAME_SIZE];
};

static int pick(void *ctx, const char *name)
{
    struct next *n = ctx;

    if (n->to_skip-- > 0)
        return 0;
    (void)snprintf(n->name, sizeof(n->name), "%s", name);
    return 1;
}

static int add_rows(struct postbag_admin *a, struct rows *rows)
{
    for (int printed = 0;; printed++) {
        struct next next = {.to_skip = printed};
        struct postbag_status s = {.struct_size = sizeof(s)};
        /* The result is 1 if pick() has found a name, POSTBAG_OK if no name is
         * left, or an error. */
        int result = postbag_admin_destinations(a, pick, &next);

        if (result != 1)
            return result;
        int err = postbag_admin_status(a, next.name, &s);
        if (err != POSTBAG_OK)
            return err;
        const struct cell cells[COLUMNS] = {
            {.text = next.name},
            {.number = s.pending},
            {.number = s.pending_bytes},
            {.number = s.oldest_ms},
            {.number = s.held},
            {.number = s.dead},
            {.number = s.dropped},
            {.text = s.profile[0] == '\0' ? NULL : s.profile},
        };
        rows_add(rows, cells);
    }
}

int cli_dest_ls(const struct args *args)
{
    struct postbag_admin *a;
    struct rows rows;
    int code = cli_open(&a, args, 0);

    if (code != CLI_OK)
        return code;
    rows_begin(&rows, args, columns, COLUMNS);
    int err = add_rows(a, &rows);
    rows_end(&rows, err == POSTBAG_OK);
    return cli_finish(a, err, args->words[0], NULL);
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

/* Remove the destination, and print how many pending, held, dead and unconfirmed
 * messages it had. */
int cli_dest_remove(const struct args *args)
{
    struct postbag_status s = {.struct_size = sizeof(s)};
    struct postbag_admin *a;
    int code = cli_agree(
        args, "this drops the destination's backlog and unconfirmed messages");

    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    int err = postbag_admin_status(a, args->words[1], &s);
    if (err == POSTBAG_OK)
        err = postbag_admin_dest_remove(a, args->words[1]);
    if (err == POSTBAG_OK)
        (void)printf("removed, with %jd pending, %jd held and %jd dead\n",
            s.pending, s.held, s.dead);
    if (err == POSTBAG_OK && s.unconfirmed > 0)
        (void)printf(
            "%jd unconfirmed messages may not have reached the consumer\n",
            s.unconfirmed);
    return cli_finish(a, err, "not removed", "check with postbag dest ls");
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
