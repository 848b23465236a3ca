/* SPDX-License-Identifier: MIT */
/* The put command. */
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/admin.h"
#include "base/lesser.h"
#include "cmd/cmd.h"
#include "common/progress.h"
#include "common/when.h"
#include "config/config_read.h"
#include "db/db_json5.h"
#include "ini/text_file.h"
#include "outbox/own_time.h"
#include "postbag/transport.h"

/* MOST_BYTES is the highest possible max_payload, plus one byte to detect
 * longer input.  payload_buffer is large, but its untouched pages use no
 * memory. */
enum { MOST_BYTES = 16777216 + 1, BOM_BYTES = 3 };
static char payload_buffer[MOST_BYTES + BOM_BYTES];

/* ---- one message ------------------------------------------------------- */

struct comparison {
    const struct postbag_message *message;
    const char *difference;
};

static int differs(const char *a, const char *b)
{
    return strcmp(a == NULL ? "" : a, b == NULL ? "" : b) != 0;
}

static int compare(void *ctx, const struct postbag_row *row)
{
    struct comparison *c = ctx;
    const struct postbag_message *m = c->message;

    if (differs(row->topic, m->topic))
        c->difference = "topic";
    else if (row->payload_len != m->payload_len ||
             (m->payload_len > 0 &&
                 memcmp(row->payload, m->payload, m->payload_len) != 0))
        c->difference = "payload";
    else if (differs(row->key, m->key) || row->key_version != m->key_version)
        c->difference = "key or key version";
    else if (differs(row->type, m->type) ||
             differs(row->content_type, m->content_type))
        c->difference = "type";
    else if (differs(row->headers, m->headers))
        c->difference = "set of headers";
    else if (row->retain != m->retain)
        c->difference = "retain flag";
    return 0;
}

static const struct postbag_id no_id;

/* Report a failed put, and return the exit code. */
static int refuse(
    struct postbag_admin *a, const char *dest, const struct postbag_id *id)
{
    const struct postbag_fault *why = postbag_admin_fault(a);
    struct postbag_status s = {.struct_size = sizeof(s)};

    /* The id is set only if the put reached its COMMIT.  After an I/O error in
     * the COMMIT, the message may or may not be stored. */
    if (why->code == POSTBAG_EIO && memcmp(id, &no_id, sizeof(no_id)) != 0)
        return cli_error(CLI_UNKNOWN,
            "unknown whether it was queued: %s; retry with --id %s: that "
            "cannot queue it twice; or check with postbag show",
            why->text, AS_ID(id));
    if (why->code != POSTBAG_EINVAL)
        return cli_fail("not queued", why);
    /* For an invalid message, cli_fail would return CLI_USAGE.  Return CLI_ERROR
     * instead, because the command line itself was correct. */
    (void)cli_error(CLI_ERROR, "not queued: %s", why->text);
    if (dest != NULL && postbag_admin_status(a, dest, &s) == POSTBAG_ENOTFOUND)
        return CLI_NOT_FOUND;
    return CLI_ERROR;
}

static int put(struct postbag_admin *a, const struct postbag_message *m)
{
    struct postbag_id id = {{0}};
    struct comparison c = {.message = m};

    if (postbag_admin_put(a, m, &id) != POSTBAG_OK)
        return refuse(a, m->dest, &id);
    /* With --id, the put also succeeds if that id is already stored.  Report an
     * error if the stored message differs from this one.  Finding no message is
     * fine, since a relay may have delivered and purged it. */
    if (m->id != NULL &&
        postbag_admin_show(a, m->dest, 0, m->id, compare, &c) == POSTBAG_OK &&
        c.difference != NULL)
        return cli_error(CLI_ERROR,
            "not queued: the id %s is already stored with a different %s",
            AS_ID(m->id), c.difference);
    (void)puts(AS_ID(&id));
    (void)fflush(stdout); /* a write error is reported at exit */
    return CLI_OK;
}

/* ---- where payloads come from ------------------------------------------ */

struct source {
    FILE *from; /* NULL if -m gave the payload */
    const char *name;
};

static int open_source(struct source *s, const struct args *args)
{
    const char *dash = args->words[2];
    int given = (args->message != NULL) + (args->file != NULL) + (dash != NULL);

    if (given > 1 || (given == 0 && !args->lines) ||
        (dash != NULL && strcmp(dash, "-") != 0))
        return cli_error(CLI_USAGE,
            "give the payload once: -m TEXT, -f FILE or - (standard input)");
    if (args->lines &&
        (args->message != NULL || args->id != NULL || args->key_version != 0))
        return cli_error(CLI_USAGE,
            "-m, --id and --key-version describe one message and "
            "cannot be used with --lines");
    if (args->message != NULL)
        return CLI_OK;
    if (args->file == NULL || strcmp(args->file, "-") == 0)
        *s = (struct source){stdin, "standard input"};
    else
        *s = (struct source){fopen(args->file, "rbe"), args->file};
    if (s->from == NULL)
        return cli_errno(errno == ENOENT ? CLI_NOT_FOUND : CLI_ERROR, s->name);
    return CLI_OK;
}

/* Return the database's max_payload plus one byte.  If max_payload cannot be
 * read, return MOST_BYTES; the put will then report the database's error. */
static size_t bytes_to_keep(struct postbag_admin *a)
{
    struct postbag_database d = {.struct_size = sizeof(d)};

    if (postbag_admin_database(a, &d) != POSTBAG_OK)
        return MOST_BYTES;
    return (size_t)d.max_payload + 1;
}

static int refuse_size(void)
{
    return cli_error(
        CLI_ERROR, "not queued: payload is larger than max_payload");
}

/* Read the whole input as the payload.  Bytes beyond max_payload are counted but
 * not stored, and the payload is then refused as too large.  max_payload is looked
 * up in the database only if the input exceeds SHORT_BYTES. */
static int read_payload(
    struct postbag_admin *a, struct source *s, struct postbag_message *m)
{
    enum { SHORT_BYTES = 65536 };
    size_t keep = SHORT_BYTES;
    size_t len = 0;
    int c;

    for (; len < MOST_BYTES && (c = getc(s->from)) != EOF; len++) {
        if (len == SHORT_BYTES)
            keep = bytes_to_keep(a);
        if (len < keep)
            payload_buffer[len] = (char)c;
    }
    m->payload = payload_buffer;
    m->payload_len = len;
    if (ferror(s->from) || text_file_has_hung_up(fileno(s->from)))
        return cli_errno(CLI_ERROR, s->name);
    if (len == MOST_BYTES)
        return cli_error(CLI_ERROR,
            "%s: larger than the 16 MiB limit for payloads", s->name);
    if (len > keep) {
        m->payload_len = 0;
        return refuse_size();
    }
    return CLI_OK;
}

/* ---- many lines -------------------------------------------------------- */

/* One transaction takes at most MOST_LINES lines, which all end in the same read. */
enum { MOST_LINES = 100, READ_BYTES = 65536 };
/* After a slow commit, the write lock is left to others for PAUSE_FACTOR times as long
 * as the transaction took, including its wait for the lock.  So the pause also grows
 * with their backlog, which would otherwise fill the rests (db/rest.h). */
enum { SLOW_COMMIT_US = 5000, PAUSE_FACTOR = 3, LONGEST_PAUSE_MS = 2000 };

struct import {
    struct postbag_admin *admin;
    int code;
    struct text_file file;
    char input[READ_BYTES];
    /* The ids of the lines in the open transaction. */
    struct postbag_id ids[MOST_LINES];
    int count;
    int is_slow;          /* whether the last commit was slow */
    long long first_open; /* the first uncommitted line's number, or 0 */
    int64_t queued, begun_us, resume_ms;
};

/* Commit the open transaction, if there is one, and print its ids. */
static void commit_lines(struct import *i)
{
    const struct postbag_fault *why = postbag_admin_fault(i->admin);
    int64_t asked_us = when_boot_us();
    int count = i->count;

    if (count == 0)
        return;
    i->count = 0;
    if (postbag__admin_commit_puts(i->admin) != POSTBAG_OK) {
        i->code = count == 1 || why->code != POSTBAG_EIO
                      ? refuse(i->admin, NULL, i->ids)
                      : cli_error(CLI_UNKNOWN,
                            "unknown whether %d lines were queued: %s; all of "
                            "them were if postbag show finds %s",
                            count, why->text, AS_ID(i->ids));
        return;
    }
    int64_t now_us = when_boot_us();
    int64_t pause_ms = PAUSE_FACTOR * (now_us - i->begun_us) / 1000;

    i->is_slow = now_us - asked_us > SLOW_COMMIT_US;
    /* A line that has arrived alone is no bulk import, and its sender may wait for it. */
    if (i->is_slow && (count > 1 || i->file.filled == READ_BYTES))
        i->resume_ms = now_us / 1000 + lesser(pause_ms, LONGEST_PAUSE_MS);
    for (int n = 0; n < count; n++)
        (void)puts(AS_ID(&i->ids[n]));
    (void)fflush(stdout); /* a write error is reported at exit */
    i->first_open = 0;
    progress_set(i->queued += count, 0);
}

/* A read from a pipe may take hours, so commit before each read. */
static int commit_before_read(void *ctx)
{
    struct import *i = ctx;

    commit_lines(i);
    return i->code == CLI_OK;
}

/* Return how many lines the open transaction may take.  While the outbox fills up, an
 * import gets one line in the time of one commit, so that the relay can keep up.  A
 * slow commit and its pause take as long as 1 + PAUSE_FACTOR commits. */
static int most_lines(const struct import *i)
{
    enum put_space space = postbag__admin_space_for_puts(i->admin);

    if (space == PUTS_AMPLE)
        return MOST_LINES;
    return space == PUTS_FILLING && i->is_slow ? 1 + PAUSE_FACTOR : 1;
}

/* Add line `number` to the open transaction, or begin one with it. */
static int put_line(
    struct import *i, const struct postbag_message *m, long long number)
{
    if (i->count == 0) {
        (void)poll(NULL, 0, (int)greater(i->resume_ms - when_boot_ms(), 0));
        i->begun_us = when_boot_us();
        i->first_open = number;
    }
    int err =
        postbag__admin_put_more(i->admin, m, &i->ids[i->count], i->count == 0);

    if (err == POSTBAG_OK && ++i->count >= most_lines(i))
        commit_lines(i);
    return err;
}

static int fd_of(const struct source *s)
{
    assert(s->from != NULL);
    return fileno(s->from);
}

/* Queue each input line as a message.  Lines that have arrived together are committed
 * together.  Blank lines are skipped, because an empty retained message would clear
 * its topic's retained value. */
static int put_lines(
    struct postbag_admin *a, struct source *s, struct postbag_message *m)
{
    progress_begin("put");
    /* There is no progress bar if the input or the output is a terminal.  It would
     * disturb typing, and the printed ids already show progress. */
    if (isatty(fd_of(s)) || isatty(STDOUT_FILENO))
        progress_end();

    struct import i = {.admin = a};
    struct text_file *f = &i.file;
    enum text_result result = TEXT_END;

    *f = (struct text_file){.fd = fd_of(s),
        .input = i.input,
        .input_size = sizeof(i.input),
        .line = payload_buffer,
        .size = bytes_to_keep(a) + BOM_BYTES,
        .may_read = commit_before_read,
        .ctx = &i};
    (void)signal(SIGPIPE, SIG_IGN);
    while (i.code == CLI_OK && (result = text_file_next(f)) == TEXT_LINE) {
        m->payload = f->line;
        m->payload_len = f->len;
        m->is_text = postbag_is_mqtt_text(f->line, f->len) != 0;
        if (i.code == CLI_OK && put_line(&i, m, f->number) != POSTBAG_OK)
            break;
    }
    if (result == TEXT_FAILED)
        i.code = cli_errno(CLI_ERROR, s->name);
    if (i.code == CLI_OK) /* the lines before a refused one stay queued */
        commit_lines(&i);
    if (i.code == CLI_OK && result == TEXT_LINE)
        i.code = refuse(a, m->dest, &no_id);
    else if (i.code == CLI_OK && result == TEXT_LONG_LINE)
        i.code = refuse_size();
    else if (i.code == CLI_OK && result == TEXT_REFUSED)
        i.code = cli_error(CLI_ERROR, "%s: %s", s->name, f->objection);
    if (i.code != CLI_OK && result != TEXT_REFUSED)
        (void)cli_error(i.code,
            "stopped at line %lld; earlier lines are queued",
            i.first_open != 0 ? i.first_open : f->number);
    progress_total(i.queued, "queued");
    return i.code;
}

/* ---- the command ------------------------------------------------------- */

/* Refuse a header `time` that the back end could not read.  The envelope is known
 * from --config, or from the last relay of each destination. */
static int check_time(struct postbag_admin *a, const char *config,
    const struct postbag_message *m)
{
    static struct config c; /* too large for the stack */
    int64_t wall_ms = 0;

    /* The put reports headers that cannot be read. */
    if (postbag__json5_register(&a->db) != POSTBAG_OK ||
        postbag__own_time_read(&a->db, m->headers, &wall_ms) != OWN_TIME_BAD ||
        postbag__own_time_is_stored_as_free(&a->db, m->dest, m->topic) != 0)
        return CLI_OK;
    if (config != NULL && config_read_envelope(&c, config) == CLI_OK &&
        postbag__own_time_is_free(postbag__own_time_free_topics(
                                      c.engine.envelope, c.engine.raw_topics),
            m->topic))
        return CLI_OK;
    return cli_error(CLI_ERROR,
        "not queued: the header time must have " OWN_TIME_FORM
        "; if the envelope is raw or minimal, give --config in place of DB");
}

int cli_put(const struct args *args)
{
    struct postbag_id id;
    struct postbag_message m = {
        .struct_size = sizeof(m),
        .id = args->id == NULL ? NULL : &id,
        .topic = args->words[1],
        .payload = args->message,
        .payload_len = args->message == NULL ? 0 : strlen(args->message),
        .is_text = args->message != NULL,
        .key = args->key,
        .key_version = args->key_version,
        .type = args->type,
        .content_type = args->content_type,
        .headers = args->headers,
        .dest = args->dest,
        .coalesce = args->coalesce,
        .ttl_ms = args->ttl_ms,
        .priority = (unsigned)args->priority,
        .retain = args->retain != 0,
    };
    struct source source = {0};
    struct postbag_admin *a = NULL;
    int code = args->id == NULL ? CLI_OK : cli_parse_id(&id, args->id);

    if (code == CLI_OK)
        code = open_source(&source, args);
    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code == CLI_OK && m.headers != NULL)
        code = check_time(a, args->config, &m);
    if (code == CLI_OK && source.from != NULL && !args->lines)
        code = read_payload(a, &source, &m);
    if (code == CLI_OK)
        code = args->lines ? put_lines(a, &source, &m) : put(a, &m);
    postbag_admin_close(a);
    if (source.from != NULL)
        (void)fclose(source.from);
    return code;
}
