/* SPDX-License-Identifier: MIT */
/* The subcommands `inbox next`, `inbox done` and `inbox fail`.  A script uses them
 * to fetch a command from the inbox and to report its result.  They call the
 * functions of postbag/inbox.h on a struct postbag_writer. */
#include <poll.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>

#include "base/topicfilter.h"
#include "cmd/cmd.h"
#include "common/cli.h"
#include "common/when.h"
#include "inbox/consumer_store.h"
#include "ini/quantity.h"
#include "ini/text_file.h"
#include "postbag/inbox.h"
#include "postbag/linux.h"
#include "postbag/transport.h"

enum { BUSY_MS = 5000, POLL_MS = 100, MOST_BYTES = 16777216 };

/* ---- the writer -------------------------------------------------------- */

struct puller {
    const struct args *args;
    /* Used to validate the database file, and to read all fields of a command. */
    struct postbag_admin *admin;
    sqlite3 *db;
    struct postbag_writer *writer;
};

/* Build an SQLite URI for the database.  --sector-padding needs the parameter
 * psow=0, which can be given only in a URI. */
static char *uri_of(const struct args *args)
{
    sqlite3_str *uri = sqlite3_str_new(NULL);

    sqlite3_str_appendall(uri, "file:");
    for (const char *at = args->words[0]; *at != '\0'; at++)
        sqlite3_str_appendf(uri, "%%%02x", (unsigned char)*at);
    sqlite3_str_appendall(uri, args->sector_padding ? "?psow=0" : "");
    return sqlite3_str_finish(uri);
}

static int open_writer(struct puller *p)
{
    const struct args *args = p->args;
    struct postbag_fault why = {0};
    int code = cli_open(&p->admin, args, 1);

    if (code != CLI_OK)
        return code;
    char *uri = uri_of(args);
    int rc = uri == NULL ? SQLITE_NOMEM
                         : sqlite3_open_v2(uri, &p->db,
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
                               args->single_process ? "unix-excl" : NULL);
    sqlite3_free(uri);
    if (rc == SQLITE_OK)
        rc = sqlite3_busy_timeout(
            p->db, args->wait_ms > 0 ? (int)args->wait_ms : BUSY_MS);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(p->db,
            "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0", NULL,
            NULL, NULL);
    if (rc != SQLITE_OK)
        return cli_error(rc == SQLITE_BUSY ? CLI_LOCKED : CLI_ERROR, "%s: %s",
            args->words[0], sqlite3_errstr(rc));

    const struct postbag_writer_config config = {.struct_size = sizeof(config),
        .db = p->db,
        .port = postbag_linux_port(),
        .reply_topics = args->reply_topics};
    if (postbag_writer_open(&p->writer, &config, &why) != POSTBAG_OK)
        return cli_fail(args->words[0], &why);
    return CLI_OK;
}

static int close_writer(struct puller *p, int code)
{
    postbag_writer_close(p->writer);
    (void)sqlite3_close(p->db);
    postbag_admin_close(p->admin);
    return code;
}

/* ---- next -------------------------------------------------------------- */

/* Print the bytes as a string if they are valid UTF-8, and otherwise null. */
static void put_if_text(
    struct json *j, const char *name, const void *bytes, size_t len)
{
    if (out_is_utf8(bytes, len))
        json_text_n(j, name, len == 0 ? "" : bytes, len);
    else
        json_text(j, name, NULL);
}

static void print_json(const struct postbag_command *cmd)
{
    struct json j = {.to = stdout, .is_first = 1};
    int has_version = cmd->order != POSTBAG_ORDER_NONE;

    json_open(&j, NULL, '{');
    json_number(&j, "arrival", cmd->arrival);
    json_text(&j, "consumer", cmd->consumer);
    json_text(&j, "source", cmd->source);
    put_if_text(&j, "id", cmd->id, cmd->id_len);
    json_bytes(&j, "id_hex", hex_print, cmd->id, cmd->id_len);
    json_text(&j, "topic", cmd->topic);
    json_text(&j, "name", cmd->name);
    json_text(&j, "key", cmd->key);
    json_maybe(&j, "key_version", cmd->key_version, has_version);
    json_maybe(&j, "previous_version", cmd->previous_version,
        has_version && cmd->order != POSTBAG_ORDER_FIRST);
    json_text(&j, "content_type", cmd->content_type);
    json_text(&j, "headers", cmd->headers);
    json_text(&j, "response_topic", cmd->response_topic);
    json_time(&j, "received", cmd->received_ms);
    json_number(&j, "attempt", cmd->attempt);
    put_if_text(&j, "payload", cmd->payload, cmd->payload_len);
    json_bytes(
        &j, "payload_base64", base64_print, cmd->payload, cmd->payload_len);
    json_end(&j, '}');
}

static int save_payload(const char *path, const struct postbag_command *cmd)
{
    FILE *to = cli_open_private(path, "wbe");

    if (to == NULL)
        return cli_errno(CLI_ERROR, path);
    int is_short = cmd->payload_len > 0 &&
                   fwrite(cmd->payload, cmd->payload_len, 1, to) != 1;
    return fclose(to) != 0 || is_short ? cli_errno(CLI_ERROR, path) : CLI_OK;
}

static void warn_of_exec(sqlite3 *db, const char *consumer)
{
    sqlite3_stmt *s = NULL;

    (void)sqlite3_prepare_v2(db, CONSUMER_SELECT_HAS_EXEC, -1, &s, NULL);
    if (s != NULL &&
        sqlite3_bind_text(s, 1, consumer, -1, SQLITE_STATIC) == SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW && sqlite3_column_int(s, 0) != 0)
        (void)cli_error(CLI_OK,
            "warning: consumer %s has exec, so a command that you pull may act"
            " twice",
            consumer);
    (void)sqlite3_finalize(s);
}

/* Poll for the next command until the deadline, and print it.  Polling takes the
 * write lock only to dead-letter a command, such as an expired one. */
static int print_next(struct puller *p, int64_t deadline_ms)
{
    const struct args *args = p->args;
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    int err;

    warn_of_exec(p->db, args->words[1]);
    if (args->wait_ms > 0)
        cli_warn_of_consumer(p->admin, args->words[1]);
    while ((err = postbag_inbox_next(p->writer, args->words[1], &cmd)) ==
               POSTBAG_ENOTFOUND &&
           when_boot_ms() < deadline_ms)
        (void)poll(NULL, 0, POLL_MS);
    if (err != POSTBAG_OK)
        return cli_fail(args->words[1], postbag_writer_fault(p->writer));
    if (args->out != NULL && save_payload(args->out, &cmd) != CLI_OK)
        return CLI_ERROR;
    if (args->format == FORMAT_TABLE)
        (void)printf("%jd\n", cmd.arrival);
    else
        print_json(&cmd);
    return CLI_OK;
}

int cli_inbox_next(const struct args *args)
{
    int64_t deadline_ms = when_boot_ms() + args->wait_ms;
    struct puller p = {.args = args};

    if (args->out != NULL && strcmp(args->out, "-") == 0)
        return cli_error(CLI_USAGE,
            "--out needs a file; -o json prints the command with its payload");
    int code = open_writer(&p);

    return close_writer(
        &p, code == CLI_OK ? print_next(&p, deadline_ms) : code);
}

/* ---- done and fail ----------------------------------------------------- */

static int read_arrival(const struct args *args, int64_t *out)
{
    if (quantity_read(QUANTITY_COUNT, args->words[1], out) == 0 && *out > 0)
        return CLI_OK;
    return cli_error(
        CLI_USAGE, "\"%s\" is not an arrival number", args->words[1]);
}

static int report(const struct puller *p, int err)
{
    const char *arrival = p->args->words[1];
    const struct postbag_fault *why = postbag_writer_fault(p->writer);

    if (err == POSTBAG_OK)
        return CLI_OK;
    if (err == POSTBAG_ENOTFOUND)
        return cli_error(CLI_NOT_FOUND,
            "command %s is not due: another process may have finished it",
            arrival);
    return cli_undone(arrival, "check with postbag inbox show", why);
}

struct completion {
    struct puller *puller;
    const struct postbag_message *reply; /* NULL if there is no reply */
    int err;
};

/* Queue `m` as the reply to the command `d`.  If --reply-topics forbids the
 * response topic, only warn.  The script that handles the command is not at fault,
 * because the sender chose the topic.  An error would also make the script repeat
 * work that it has already done. */
static int queue_reply(struct postbag_writer *w, const char *allowed,
    const struct postbag_inbox_detail *d, const struct postbag_message *m)
{
    const struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .consumer = d->row.consumer,
        .source = d->row.source,
        .id = d->row.id,
        .id_len = d->row.id_len,
        .topic = d->row.topic,
        .response_topic = d->response_topic,
        .correlation = d->correlation,
        .correlation_len = d->correlation_len,
        .headers = d->headers,
        .arrival = d->row.arrival};
    int err = postbag_reply_or_keep(w, &cmd, m);

    if (err == POSTBAG_OK && allowed != NULL &&
        !postbag__filters_match(allowed, d->response_topic))
        (void)cli_error(CLI_OK,
            "warning: no reply: --reply-topics does not allow %s",
            d->response_topic);
    return err == POSTBAG_ENOTFOUND ? POSTBAG_OK : err;
}

/* Queue the reply, if any, and mark the command as done.  The caller holds the
 * write lock, so no other process can have changed the row `d`. */
static int complete(void *ctx, const struct postbag_inbox_detail *d)
{
    struct completion *c = ctx;
    struct postbag_writer *w = c->puller->writer;

    if (c->reply != NULL && strcmp(d->row.state, "due") == 0)
        c->err = queue_reply(w, c->puller->args->reply_topics, d, c->reply);
    if (c->err == POSTBAG_OK)
        c->err = postbag_inbox_done(w, d->row.arrival);
    return 0;
}

static int mark_done(
    struct puller *p, int64_t arrival, const struct postbag_message *reply)
{
    struct completion c = {p, reply, postbag_begin(p->writer)};
    int code;

    if (c.err == POSTBAG_OK && postbag_admin_inbox_show(p->admin, arrival, NULL,
                                   0, complete, &c) != POSTBAG_OK)
        code = cli_fail(p->args->words[1], postbag_admin_fault(p->admin));
    else
        code =
            report(p, c.err == POSTBAG_OK ? postbag_commit(p->writer) : c.err);
    postbag_rollback(p->writer);
    return code;
}

/* Read the reply's payload from a file, or from stdin for "-".  The caller frees
 * *buffer.  The buffer is large, but its untouched pages use no memory. */
static int read_reply(const char *path, char **buffer, size_t *len)
{
    int is_stdin = strcmp(path, "-") == 0;
    FILE *from = is_stdin ? stdin : fopen(path, "rbe");
    int code = CLI_OK;

    if (from == NULL)
        return cli_errno(CLI_ERROR, path);
    *buffer = malloc(MOST_BYTES + 1);
    if (*buffer != NULL)
        *len = fread(*buffer, 1, MOST_BYTES + 1, from);
    if (*buffer == NULL || ferror(from) || text_file_has_hung_up(fileno(from)))
        code = cli_errno(CLI_ERROR, path);
    if (!is_stdin)
        (void)fclose(from);
    return code;
}

int cli_inbox_done(const struct args *args)
{
    struct puller p = {.args = args};
    struct postbag_message m = {.struct_size = sizeof(m),
        .payload_len = args->message != NULL ? strlen(args->message) : 0,
        .content_type = args->content_type,
        .priority = (unsigned)args->priority};
    int replies = (args->message != NULL) + (args->file != NULL);
    char *buffer = NULL;
    int64_t arrival = 0;

    if (replies > 1)
        return cli_error(CLI_USAGE, "give the reply once: -m or -f");
    int code = read_arrival(args, &arrival);
    if (code == CLI_OK && args->file != NULL)
        code = read_reply(args->file, &buffer, &m.payload_len);
    if (code == CLI_OK)
        code = open_writer(&p);
    if (code == CLI_OK) {
        m.payload = buffer != NULL ? buffer : args->message;
        m.is_text =
            replies == 1 && postbag_is_mqtt_text(m.payload, m.payload_len);
        code = mark_done(&p, arrival, replies == 1 ? &m : NULL);
    }
    free(buffer);
    return close_writer(&p, code);
}

int cli_inbox_fail(const struct args *args)
{
    const struct postbag_put_off how = {.struct_size = sizeof(how),
        .why = args->message,
        .for_good = args->reject != 0,
        .reason = args->reason};
    struct puller p = {.args = args};
    int64_t arrival = 0;
    int code = read_arrival(args, &arrival);

    if (code == CLI_OK)
        code = open_writer(&p);
    if (code == CLI_OK)
        code = report(&p, postbag_inbox_put_off(p.writer, arrival, &how, NULL));
    return close_writer(&p, code);
}
