/* SPDX-License-Identifier: MIT */
/* Commands that requeue or discard dead messages and inbox commands. */
#include <stdio.h>
#include <string.h>

#include "cmd/cmd.h"
#include "common/progress.h"

int cli_dead_requeue(const struct args *args)
{
    int choices = (args->id != NULL) + (args->seq != 0) + (args->all != 0);
    struct postbag_admin *a;
    struct postbag_id id;
    int64_t count = 0;
    int code;

    if (choices != 1)
        return cli_complain(
            CLI_USAGE, "choose one of --id ID, --seq N or --all");
    if (args->id != NULL && cli_parse_id(&id, args->id) != CLI_OK)
        return CLI_USAGE;
    code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    progress_begin("requeue");
    int err = postbag_admin_requeue(
        a, args->dest, args->seq, args->id == NULL ? NULL : &id, &count);
    progress_end();
    if (err == POSTBAG_OK)
        (void)printf("%lld requeued\n", (long long)count);
    return cli_finish(a, err, "nothing requeued", "check with postbag dead ls");
}

static int take_seq(void *ctx, const struct postbag_row *row)
{
    *(int64_t *)ctx = row->seq;
    return 0;
}

/* One at a time, oldest first.  Those that die meanwhile may be included. */
static int discard_all(
    struct postbag_admin *a, const char *dest, int64_t *count)
{
    struct postbag_row_filter filter = {.struct_size = sizeof(filter),
        .dest = dest,
        .state = POSTBAG_ROW_DEAD,
        .limit = 1};

    for (;; ++*count) {
        int64_t seq = 0;
        int err = postbag_admin_list(a, &filter, take_seq, &seq);

        if (err == POSTBAG_OK && seq != 0)
            err = postbag_admin_discard(a, dest, seq, NULL);
        if (err != POSTBAG_OK || seq == 0)
            return err;
        filter.after_seq = seq;
        progress_set(*count + 1, 0);
    }
}

int cli_dead_discard(const struct args *args)
{
    struct postbag_admin *a;
    struct postbag_id id;
    int64_t count = 0;
    int code;

    if ((args->id != NULL) + (args->seq != 0) + (args->all != 0) != 1)
        return cli_complain(
            CLI_USAGE, "choose one of --id ID, --seq N or --all");
    if (args->id != NULL && cli_parse_id(&id, args->id) != CLI_OK)
        return CLI_USAGE;
    code =
        cli_agree(args, args->all ? "this drops all dead messages permanently"
                                  : "this drops a message permanently");
    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    progress_begin("discard");
    int err = args->all ? discard_all(a, args->dest, &count)
                        : postbag_admin_discard(a, args->dest, args->seq,
                              args->id == NULL ? NULL : &id);
    progress_end();
    if (err == POSTBAG_OK || count > 0)
        (void)printf("%lld discarded\n", args->all ? (long long)count : 1);
    return cli_finish(a, err,
        count > 0 ? "no more discarded" : "nothing discarded",
        "check with postbag show");
}

static int choose(const struct args *args, struct postbag_inbox_choice *out)
{
    int choices = (args->id != NULL) + (args->arrival != 0) + (args->all != 0);

    if (choices != 1)
        return cli_complain(
            CLI_USAGE, "choose one of --id ID, --arrival N or --all");
    *out = (struct postbag_inbox_choice){
        .struct_size = sizeof(*out),
        .arrival = args->arrival,
        .id = args->id,
        .id_len = args->id == NULL ? 0 : strlen(args->id),
        .consumer = args->consumer,
    };
    return CLI_OK;
}

int cli_inbox_requeue(const struct args *args)
{
    struct postbag_inbox_choice which;
    struct postbag_admin *a;
    int64_t count = 0;
    int code = choose(args, &which);

    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    cli_warn_of_consumer(a, args->consumer);
    int err = postbag_admin_inbox_requeue(a, &which, &count);
    if (err == POSTBAG_OK)
        (void)printf("%lld requeued\n", (long long)count);
    return cli_finish(
        a, err, "nothing requeued", "check with postbag inbox ls");
}

int cli_inbox_discard(const struct args *args)
{
    struct postbag_inbox_choice which;
    struct postbag_admin *a;
    int64_t count = 0;
    int code = choose(args, &which);

    if (code == CLI_OK)
        code = cli_agree(args, "this drops commands permanently");
    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    cli_warn_of_consumer(a, args->consumer);
    int err = postbag_admin_inbox_discard(a, &which, &count);
    if (err == POSTBAG_OK)
        (void)printf("%lld discarded\n", (long long)count);
    return cli_finish(
        a, err, "nothing discarded", "check with postbag inbox ls");
}
