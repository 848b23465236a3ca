/* SPDX-License-Identifier: MIT */
/* The subcommands that print lists: `ls`, `tail`, `dead ls`, `lost ls` and `inbox
 * ls`. */
#include <poll.h>
#include <string.h>

#include "base/lesser.h"
#include "cmd/cmd.h"
#include "common/rows.h"
#include "inbox/inbox_errors.h"
#include "postbag/admin.h"
#include "state/report.h"

/* Finish printing a list, and close `a`.  `err` is the result of the library call
 * that listed the rows.  If rows_add stopped that call at the row limit, `err` is 1
 * and is not an error.  Returns an exit code. */
static int finish(struct rows *rows, struct postbag_admin *a,
    const struct args *args, int err)
{
    int code = CLI_OK;

    rows_flush(rows);
    if (err != POSTBAG_OK && !rows->is_cut)
        code = cli_fail(args->words[0], postbag_admin_fault(a));
    rows_end(rows, code == CLI_OK);
    if (code == CLI_OK && rows->is_cut && args->limit == 0 &&
        fflush(stdout) == 0)
        (void)cli_error(CLI_OK, "more rows follow: use --limit or --after");
    postbag_admin_close(a);
    return code;
}

/* ---- messages ---------------------------------------------------------- */

static const struct column row_columns[] = {
    {"seq", 8, CELL_NUMBER, 0},
    {"id", 36, CELL_WORD, RANK_EXTRA + 5},
    {"state", 9, CELL_STATE, 1},
    {"priority", 8, CELL_NUMBER, RANK_EXTRA + 3},
    {"created", 24, CELL_TIME, 4},
    {"attempts", 8, CELL_NUMBER, RANK_EXTRA + 2},
    {"bytes", 8, CELL_NUMBER, RANK_EXTRA + 1},
    {"key", 12, CELL_TEXT, RANK_EXTRA + 4},
    {"topic", 24, CELL_TOPIC, 2},
    {"error", 16, CELL_TEXT, 3},
    {"unconfirmed", 0, CELL_NUMBER, RANK_EXTRA},
};
enum { ROW_COLUMNS = sizeof(row_columns) / sizeof(row_columns[0]) };

struct messages {
    struct rows rows;
    struct report report;
};

static int add_row(void *ctx, const struct postbag_row *row)
{
    struct messages *m = ctx;
    const struct cell cells[ROW_COLUMNS] = {
        {.number = row->seq},
        {.text = AS_ID(&row->id)},
        {.text = report_row_state(&m->report, row)},
        {.number = row->priority},
        {.number = row->created_ms},
        {.number = report_row_attempts(&m->report, row)},
        {.number = (int64_t)row->payload_len},
        {.text = row->key},
        {.text = row->topic},
        {.text = row->error},
        {.number = postbag_row_is_unconfirmed(row)},
    };

    return rows_add(&m->rows, cells);
}

static int state_of(const char *name)
{
    int i = POSTBAG_ROW_PENDING;

    if (name == NULL)
        return POSTBAG_ROW_ANY;
    while (
        i < POSTBAG_ROW_DROPPED && strcmp(name, postbag_row_state_name(i)) != 0)
        i++;
    return i;
}

static int list_rows(const struct args *args, int state)
{
    const struct postbag_row_filter filter = {
        .struct_size = sizeof(filter),
        .dest = args->dest,
        .state = state,
        .after_seq = args->after,
        .topic_prefix = args->topic,
    };
    struct postbag_admin *a;
    struct messages m;
    int code = cli_open(&a, args, 0);

    if (code != CLI_OK)
        return code;
    report_take(&m.report, a, args);
    rows_begin(&m.rows, args, row_columns, ROW_COLUMNS);
    rows_limit(&m.rows, args);
    return finish(
        &m.rows, a, args, postbag_admin_list(a, &filter, add_row, &m));
}

int cli_ls(const struct args *args)
{
    return list_rows(args, state_of(args->state));
}

int cli_dead_ls(const struct args *args)
{
    return list_rows(args, POSTBAG_ROW_DEAD);
}

/* ---- the newest messages ----------------------------------------------- */

enum { TAIL_ROWS = 10, TAIL_PAGE = 64, TAIL_POLL_MS = 100 };

struct tail {
    const struct args *args;
    struct messages messages;
    struct postbag_row_filter filter;
    /* The newest seq when the command started. */
    int64_t start_seq;
    /* How many messages were deleted from the log before this page of rows could
     * show them.  Only messages after start_seq count. */
    int64_t missed;
    int read; /* rows read in this page */
};

/* Add a row to the output if its topic matches --topic.  Also count the
 * messages that were deleted before we could read them.  Sequence numbers are
 * consecutive, so those messages show as a gap before this row. */
static int add_new_row(void *ctx, const struct postbag_row *row)
{
    struct tail *t = ctx;
    const char *prefix = t->args->topic == NULL ? "" : t->args->topic;
    int64_t last = greater(t->filter.after_seq, t->start_seq);

    t->missed += row->seq > last ? row->seq - last - 1 : 0;
    t->filter.after_seq = row->seq;
    t->read++;
    if (strncmp(row->topic, prefix, strlen(prefix)) != 0)
        return 0;
    return add_row(&t->messages, row);
}

/* Print the newest rows, and with --follow keep printing new ones.  Each page of
 * rows is written only after its read transaction has ended.  Otherwise a
 * blocked stdout would keep that transaction open, and the WAL could not be
 * reset. */
static int follow(struct tail *t, struct postbag_admin *a)
{
    struct pollfd reader = {.fd = fileno(stdout)};

    for (;;) {
        t->read = 0;
        t->missed = 0;
        report_take(&t->messages.report, a, t->args);
        int err = postbag_admin_list(a, &t->filter, add_new_row, t);
        rows_flush(&t->messages.rows);
        if (err != POSTBAG_OK || fflush(stdout) != 0)
            return err;
        if (t->missed > 0)
            (void)cli_error(CLI_OK,
                "%jd not shown: already purged, or for another destination",
                t->missed);
        if (!t->args->follow &&
            (t->read < TAIL_PAGE || t->filter.after_seq >= t->start_seq))
            return POSTBAG_OK;
        if (t->read < TAIL_PAGE && poll(&reader, 1, TAIL_POLL_MS) > 0)
            return POSTBAG_OK; /* the reader has closed the output */
    }
}

int cli_tail(const struct args *args)
{
    static char page[TAIL_PAGE * 1024];
    int64_t back = args->limit == 0 ? TAIL_ROWS : args->limit;
    struct postbag_status s = {.struct_size = sizeof(s)};
    struct tail t = {.args = args,
        .filter = {.struct_size = sizeof(t.filter),
            .dest = args->dest,
            .limit = TAIL_PAGE}};
    struct postbag_admin *a;

    if (args->follow && args->format == FORMAT_JSON)
        return cli_error(
            CLI_USAGE, "-f cannot print a JSON array: use -o jsonl");
    int code = cli_open(&a, args, 0);
    if (code != CLI_OK)
        return code;
    (void)setvbuf(stdout, page, _IOFBF, sizeof(page));
    rows_begin(&t.messages.rows, args, row_columns, ROW_COLUMNS);
    int err = postbag_admin_status(a, args->dest, &s);
    t.start_seq = s.put;
    t.filter.after_seq = s.put > back ? s.put - back : 0;
    return finish(
        &t.messages.rows, a, args, err == POSTBAG_OK ? follow(&t, a) : err);
}

/* ---- dropped messages ------------------------------------------------- */

static const struct column lost_columns[] = {
    {"first", 8, CELL_NUMBER, 0},
    {"last", 8, CELL_NUMBER, 1},
    {"messages", 8, CELL_NUMBER, 3},
    {"bytes", 8, CELL_NUMBER, RANK_EXTRA},
    {"at", 24, CELL_TIME, 5},
    {"exact", 5, CELL_WORD, 4},
    {"reason", 0, CELL_WORD, 2},
};
enum { LOST_COLUMNS = sizeof(lost_columns) / sizeof(lost_columns[0]) };

static int add_lost(void *ctx, const struct postbag_lost *lost)
{
    const struct cell cells[LOST_COLUMNS] = {
        {.number = lost->lo},
        {.number = lost->hi},
        {.number = lost->messages},
        {.number = lost->bytes},
        {.number = lost->at_ms},
        {.text = lost->exact ? "yes" : "no"},
        {.text = lost->reason},
    };

    return rows_add(ctx, cells);
}

int cli_lost_ls(const struct args *args)
{
    const struct postbag_lost_filter filter = {
        .struct_size = sizeof(filter),
        .dest = args->dest,
        .reason = args->reason,
        .after_hi = args->after,
    };
    struct postbag_admin *a;
    struct rows rows;
    int code = cli_open(&a, args, 0);

    if (code != CLI_OK)
        return code;
    rows_begin(&rows, args, lost_columns, LOST_COLUMNS);
    rows_limit(&rows, args);
    return finish(
        &rows, a, args, postbag_admin_lost_list(a, &filter, add_lost, &rows));
}

/* ---- commands ---------------------------------------------------------- */

static const struct column inbox_columns[] = {
    {"arrival", 8, CELL_NUMBER, 0},
    {"consumer", 12, CELL_TEXT, 5},
    {"id", 36, CELL_WORD, RANK_EXTRA + 1},
    {"state", 8, CELL_STATE, 1},
    {"received", 24, CELL_TIME, 4},
    {"processed", 24, CELL_TIME, RANK_EXTRA + 3},
    {"attempts", 8, CELL_NUMBER, RANK_EXTRA},
    {"seen", 5, CELL_NUMBER, RANK_EXTRA + 4},
    {"bytes", 8, CELL_NUMBER, RANK_EXTRA + 2},
    {"source", 16, CELL_TEXT, RANK_EXTRA + 5},
    {"key", 12, CELL_TEXT, RANK_EXTRA + 6},
    {"topic", 24, CELL_TOPIC, 2},
    {"error", 0, CELL_TEXT, 3},
};
enum { INBOX_COLUMNS = sizeof(inbox_columns) / sizeof(inbox_columns[0]) };

static int add_command(void *ctx, const struct postbag_inbox_row *row)
{
    struct rows *rows = ctx;
    char hex[2 * 64 + 1];
    const char *id = row->id;
    const struct cell cells[INBOX_COLUMNS] = {
        {.number = row->arrival},
        {.text = row->consumer},
        {.text = row->id_is_text ? id
                                 : hex_of(hex, sizeof(hex), id, row->id_len)},
        {.text = row->state},
        {.number = row->received_ms},
        {.number = row->processed_ms},
        {.number = row->attempts},
        {.number = row->seen},
        {.number = (int64_t)row->payload_len},
        {.text = row->source[0] == '\0' ? NULL : row->source},
        {.text = row->key},
        {.text = row->topic},
        {.text = rows->format == FORMAT_TABLE ? inbox_error_shown(row->error)
                                              : row->error},
    };

    return rows_add(rows, cells);
}

int cli_inbox_ls(const struct args *args)
{
    const struct postbag_inbox_filter filter = {
        .struct_size = sizeof(filter),
        .consumer = args->consumer,
        .state = args->state,
        .after_arrival = args->after,
    };
    struct postbag_admin *a;
    struct rows rows;
    int code = cli_open(&a, args, 0);

    if (code != CLI_OK)
        return code;
    cli_warn_of_consumer(a, args->consumer);
    rows_begin(&rows, args, inbox_columns, INBOX_COLUMNS);
    rows_limit(&rows, args);
    return finish(&rows, a, args,
        postbag_admin_inbox_list(a, &filter, add_command, &rows));
}
