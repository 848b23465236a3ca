/* SPDX-License-Identifier: MIT */
/* The subcommands `show` and `inbox show`.  They print all fields of one outbox
 * message or one inbox command.  The payload is printed only with --payload. */
#include <stdlib.h>
#include <string.h>

#include "cmd/cmd.h"
#include "common/detail.h"
#include "inbox/inbox_errors.h"
#include "postbag/admin.h"
#include "state/report.h"

/* ---- a message --------------------------------------------------------- */

struct message {
    struct detail detail;
    struct report report;
};

static int print_message(void *ctx, const struct postbag_row *row)
{
    struct message *m = ctx;
    struct detail *d = &m->detail;

    detail_begin(d);
    detail_number(d, "seq", row->seq);
    detail_text(d, "id", AS_ID(&row->id));
    detail_state(d, report_row_state(&m->report, row));
    detail_message(d, row);
    detail_time(d, "published", row->published_ms);
    detail_flag(d, "unconfirmed", postbag_row_is_unconfirmed(row));
    detail_time(d, "dead", row->dead_ms);
    detail_number(d, "attempts", report_row_attempts(&m->report, row));
    detail_text(d, "error", row->error);
    detail_text(d, "reason", row->reason);
    detail_flag(d, "is_text", row->is_text != 0);
    detail_number(d, "bytes", (int64_t)row->payload_len);
    detail_payload(d, row->payload, row->payload_len);
    detail_end(d);
    return 0;
}

/* Parse a positive number.  Returns 0 for any other text. */
static int64_t number_of(const char *text)
{
    char *end;
    int64_t n;

    if (text[0] < '1' || text[0] > '9')
        return 0;
    n = strtoll(text, &end, 10);
    return *end == '\0' ? n : 0;
}

int cli_show(const struct args *args)
{
    const char *name = args->words[1];
    struct message m;
    struct postbag_admin *a;
    struct postbag_id id;
    int is_id = postbag_id_parse(&id, name) == POSTBAG_OK;
    int64_t seq = is_id ? 0 : number_of(name);

    if (!is_id && seq == 0)
        return cli_error(
            CLI_USAGE, "\"%s\" is neither an id nor a number", name);
    int code = cli_open(&a, args, 0);
    if (code != CLI_OK)
        return code;
    detail_init(&m.detail, args);
    report_take(&m.report, a, args);
    int err = postbag_admin_show(
        a, args->dest, seq, is_id ? &id : NULL, print_message, &m);
    return cli_finish(a, err, name, NULL);
}

/* ---- a command --------------------------------------------------------- */

static int print_command(void *ctx, const struct postbag_inbox_detail *c)
{
    struct detail *d = ctx;
    const struct postbag_inbox_row *row = &c->row;

    detail_begin(d);
    detail_number(d, "arrival", row->arrival);
    detail_text(d, "consumer", row->consumer);
    detail_bytes(d, "id", row->id, row->id_len, row->id_is_text != 0);
    detail_text(d, "source", row->source[0] == '\0' ? NULL : row->source);
    detail_state(d, row->state);
    detail_text(d, "topic", row->topic);
    detail_text(d, "key", row->key);
    detail_some(d, "key_version", c->key_version);
    detail_text(d, "content_type", c->content_type);
    detail_text(d, "headers", c->headers);
    detail_text(d, "response_topic", c->response_topic);
    detail_bytes(d, "correlation", c->correlation, c->correlation_len, 0);
    detail_time(d, "received", row->received_ms);
    detail_time(d, "processed", row->processed_ms);
    detail_number(d, "attempts", row->attempts);
    detail_number(d, "seen", row->seen);
    detail_text(
        d, "error", d->is_json ? row->error : inbox_error_shown(row->error));
    detail_bytes(d, "result", c->result, c->result_len, c->result_is_text != 0);
    detail_flag(d, "is_text", c->is_text != 0);
    detail_number(d, "bytes", (int64_t)row->payload_len);
    detail_payload(d, c->payload, row->payload_len);
    detail_end(d);
    return 0;
}

int cli_inbox_show(const struct args *args)
{
    const char *name = args->words[1];
    int64_t arrival = args->id == NULL && name != NULL ? number_of(name) : 0;
    struct detail d;
    struct postbag_admin *a;

    if ((args->id == NULL) == (name == NULL))
        return cli_error(CLI_USAGE, "give either an arrival number or --id ID");
    if (args->id == NULL && arrival == 0)
        return cli_error(CLI_USAGE, "\"%s\" is not a number (see --id)", name);
    int code = cli_open(&a, args, 0);
    if (code != CLI_OK)
        return code;
    detail_init(&d, args);
    int err = postbag_admin_inbox_show(a, arrival, args->id,
        args->id == NULL ? 0 : strlen(args->id), print_command, &d);
    return cli_finish(a, err, args->id == NULL ? name : args->id, NULL);
}
