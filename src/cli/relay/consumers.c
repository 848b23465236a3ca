/* SPDX-License-Identifier: MIT */
/* See consumers.h.  Each command is handled in two phases, through postbag_on_slow.
 * First the consumer's `exec` program runs, outside any transaction.  Then a
 * handler queues the program's output as the reply, inside a transaction. */
#include "relay/consumers.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "base/rejection.h"
#include "common/error.h"
#include "common/exec_check.h"
#include "common/journal.h"
#include "common/out.h"
#include "engine/registration.h"
#include "ini/command_line.h"
#include "ini/consumer.h"
#include "postbag/transport.h"
#include "relay/history.h"
#include "relay/output.h"
#include "relay/program.h"
#include "relay/run_lock.h"
#include "remote.h"

#define CANNOT_START "the program cannot start: "

enum { LOGGED_LINES = 8 };

/* The state of a consumer that runs a program for each command.  Only that
 * consumer's thread uses it. */
struct exec_handler {
    struct exec_handler *next;
    const struct consumer_keys *keys;
    struct output_route route;
    char **argv;
    struct program_history *history;
    /* Prevents two runs of the program at once.  lock.db_path and lock.db_name are
     * also the handler's only record of the database's path and name. */
    struct run_lock lock;
    /* The program's standard output, kept until the command's result is stored. */
    char *output;
    size_t output_len;
    char error[1024]; /* why the last run failed */
};

__attribute__((format(printf, 4, 5))) static void log_line(
    const struct exec_handler *h, const struct postbag_command *cmd, int level,
    const char *format, ...)
{
    char text[1280];
    va_list args;
    int len = snprintf(text, sizeof(text),
        "consumer %s, command %jd: ", cmd->consumer, cmd->arrival);

    va_start(args, format);
    (void)vsnprintf(text + len, sizeof(text) - (size_t)len, format, args);
    va_end(args);
    journal_write(level, h->lock.db_name, text);
}

/* ---- the program's environment ----------------------------------------- */

enum { ENVIRONMENT_MOST = 32 };

struct environment {
    char *variables[ENVIRONMENT_MOST + 1]; /* ends with NULL */
    char *text; /* holds the variables; must be freed */
};

static void put_text(FILE *to, const char *name, const char *value)
{
    if (value != NULL)
        (void)fprintf(to, "%s=%s%c", name, value, '\0');
}

static void put_number(FILE *to, const char *name, int64_t value)
{
    (void)fprintf(to, "%s=%jd%c", name, value, '\0');
}

static void put_id(
    FILE *to, const char *name, const struct postbag_command *cmd, int is_text)
{
    (void)fprintf(to, "%s=", name);
    if (is_text)
        (void)fwrite(cmd->id, 1, cmd->id_len, to);
    else
        hex_print(to, cmd->id, cmd->id_len);
    (void)fputc('\0', to);
}

/* Build the program's environment from the command's attributes.  The program
 * inherits only a few of the relay's variables, none of which holds a secret.
 * Returns 0 or ENOMEM. */
static int make_environment(struct environment *out,
    const struct postbag_command *cmd, const char *db_path, const char *run_id)
{
    static const char *const inherited[] = {"PATH", "HOME", "USER", "LOGNAME",
        "LANG", "LC_ALL", "LC_CTYPE", "TZ", "TMPDIR"};
    size_t len = 0;

    *out = (struct environment){0};
    FILE *to = open_memstream(&out->text, &len);
    if (to == NULL)
        return ENOMEM;
    put_id(to, "POSTBAG_ID", cmd, postbag_is_mqtt_text(cmd->id, cmd->id_len));
    put_id(to, "POSTBAG_ID_HEX", cmd, 0);
    put_text(to, "POSTBAG_SOURCE", cmd->source);
    put_text(to, "POSTBAG_CONSUMER", cmd->consumer);
    put_text(to, "POSTBAG_TOPIC", cmd->topic);
    put_text(to, "POSTBAG_NAME", cmd->name);
    put_text(to, "POSTBAG_CONTENT_TYPE", cmd->content_type);
    put_text(to, "POSTBAG_HEADERS", cmd->headers);
    put_text(to, "POSTBAG_RESPONSE_TOPIC", cmd->response_topic);
    put_text(to, "POSTBAG_KEY", cmd->key);
    put_number(to, "POSTBAG_ATTEMPT", cmd->attempt);
    put_number(to, "POSTBAG_ARRIVAL", cmd->arrival);
    if (cmd->order != POSTBAG_ORDER_NONE)
        put_number(to, "POSTBAG_KEY_VERSION", cmd->key_version);
    if (cmd->order != POSTBAG_ORDER_NONE && cmd->order != POSTBAG_ORDER_FIRST)
        put_number(to, "POSTBAG_PREVIOUS_VERSION", cmd->previous_version);
    put_text(to, "POSTBAG_DB", db_path);
    put_text(to, RUN_VARIABLE, run_id);
    for (size_t i = 0; i < sizeof(inherited) / sizeof(inherited[0]); i++)
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): no thread adds a variable */
        put_text(to, inherited[i], getenv(inherited[i]));
    int has_failed = ferror(to);
    if (fclose(to) != 0 || has_failed || out->text == NULL)
        return ENOMEM;
    for (size_t at = 0, i = 0; at < len && i < ENVIRONMENT_MOST; i++) {
        out->variables[i] = out->text + at;
        at += strlen(out->text + at) + 1;
    }
    return 0;
}

/* ---- running the program ----------------------------------------------- */

/* Log the program's standard error.  The log may be on flash, so only the last
 * lines are logged, to limit the writes. */
static void log_errors(const struct exec_handler *h,
    const struct postbag_command *cmd, const struct program_result *r)
{
    const char *end = r->errors + r->errors_len;
    const char *at = end;

    for (int lines = 0; at > r->errors; at--)
        if (at < end && at[-1] == '\n' && ++lines == LOGGED_LINES)
            break;
    while (at < end) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        int len = (int)((stop != NULL ? stop : end) - at);

        if (len > 0)
            log_line(h, cmd, POSTBAG_LOG_NOTICE, "%.*s", len, at);
        at += len + (stop != NULL);
    }
}

/* Whether the loader has ended the program for lack of a library, before main.  Its
 * message begins with the program's name, unlike that for a child of the program.
 * Writes the cause to f. */
static int lacks_library(struct exec_check *f, const struct program_result *r)
{
    enum { LOADER_EXIT = 127 };
    char errors[sizeof(r->errors) + 1] = "";
    char library[64];

    memcpy(errors, r->errors, r->errors_len);
    if (r->end != PROGRAM_EXITED || r->number != LOADER_EXIT || !f->is_binary ||
        strstr(errors, f->name) != errors ||
        sscanf(errors + strlen(f->name),
            ": error while loading shared libraries: %63[^:]", library) != 1)
        return 0;
    f->kind = EXEC_PROBLEM_INCOMPLETE;
    (void)snprintf(
        f->cause, sizeof(f->cause), "its library %s cannot be loaded", library);
    return 1;
}

/* Adds the error of a failed start to f.  Unless that error is about the program's
 * file or the command, a later start may succeed. */
static void explain_start(struct exec_check *f, int err)
{
    int is_lasting = err == ENOEXEC || err == EACCES || err == EPERM ||
                     err == ELOOP || err == ELIBBAD || err == EISDIR ||
                     err == E2BIG;

    if (err == E2BIG)
        (void)snprintf(f->cause, sizeof(f->cause),
            "the attributes are too large for the environment");
    else if (f->kind != EXEC_PROBLEM_LIKELY || err != ENOEXEC)
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): known numbers are safe */
        (void)snprintf(f->cause, sizeof(f->cause), "%s", strerror(err));
    f->kind = is_lasting ? EXEC_PROBLEM_CERTAIN : EXEC_PROBLEM_NONE;
}

/* A part that the program once had is only missing, as its own file can be.  A part that
 * it never had is a mistake. */
static void weigh_missing_part(struct exec_check *f, int was_there)
{
    if (f->kind == EXEC_PROBLEM_INCOMPLETE)
        f->kind = was_there ? EXEC_PROBLEM_MISSING : EXEC_PROBLEM_CERTAIN;
}

static void examine(const struct exec_handler *h, struct exec_check *out)
{
    exec_check_program(h->argv, out);
    if (out->kind == EXEC_PROBLEM_NONE)
        h->history->was_complete = 1;
    weigh_missing_part(out, h->history->was_complete);
}

/* Ends an attempt whose program has not started, and so has done nothing. */
static enum postbag_outcome fail_to_start(struct exec_handler *h,
    const struct postbag_command *cmd, const struct exec_check *f)
{
    int is_passing =
        f->kind == EXEC_PROBLEM_CERTAIN && exec_is_being_written(f);
    char reason[POSTBAG_REASON_MAX];

    (void)snprintf(h->error, sizeof(h->error), "cannot run %s: %s%s", f->name,
        f->cause, is_passing ? ", but it is still being written" : "");
    log_line(h, cmd, POSTBAG_LOG_WARNING, "%s", h->error);
    /* The reason must leave room for its flag. */
    (void)snprintf(reason, sizeof(reason), CANNOT_START "%.*s",
        (int)(sizeof(reason) - sizeof(CANNOT_START)), f->cause);
    (void)rejection_set(cmd, reason, REJECTION_UNSTARTED);
    return f->kind == EXEC_PROBLEM_CERTAIN && !is_passing ? POSTBAG_REJECT
                                                          : POSTBAG_RETRY;
}

/* Map the way the program ended to the command's outcome.  Unless that is
 * POSTBAG_DONE, write the reason to h->error. */
static enum postbag_outcome judge(
    struct exec_handler *h, const struct program_result *r)
{
    static const char sigsys_hint[] =
        " (SIGSYS, a forbidden system call: see SystemCallFilter in the unit)";
    const char *name = h->argv[0];

    assert(r->end != PROGRAM_NOT_STARTED);
    switch (r->end) {
    case PROGRAM_EXITED:
        if (r->number == 0)
            return POSTBAG_DONE;
        (void)snprintf(
            h->error, sizeof(h->error), "%s exited with %d", name, r->number);
        return r->number == EX_DATAERR ? POSTBAG_REJECT : POSTBAG_RETRY;
    case PROGRAM_SIGNALLED:
        (void)snprintf(h->error, sizeof(h->error), "%s died of signal %d%s",
            name, r->number, r->number == SIGSYS ? sigsys_hint : "");
        return POSTBAG_RETRY;
    case PROGRAM_TIMED_OUT:
        (void)snprintf(h->error, sizeof(h->error),
            "%s was killed after exec_timeout_ms", name);
        return POSTBAG_RETRY;
    case PROGRAM_NOT_STARTED:
    case PROGRAM_INTERRUPTED:
    default:
        (void)snprintf(h->error, sizeof(h->error),
            "%s was killed because the relay is stopping", name);
        return POSTBAG_RETRY;
    }
}

static const char *last_error(void *ctx)
{
    const struct exec_handler *h = ctx;

    return h->error;
}

static size_t max_output(const struct consumer_keys *k)
{
    return k->exec_max_output != 0 ? k->exec_max_output : EXEC_MAX_OUTPUT;
}

static enum postbag_outcome run(void *ctx, const struct postbag_command *cmd)
{
    struct exec_handler *h = ctx;
    const struct consumer_keys *k = h->keys;
    struct environment env;
    struct program_result r = {.end = PROGRAM_NOT_STARTED, .number = ENOMEM};
    struct exec_check f;

    examine(h, &f);
    if (f.kind == EXEC_PROBLEM_MISSING || f.kind == EXEC_PROBLEM_CERTAIN)
        return fail_to_start(h, cmd, &f);
    struct program p = {.argv = h->argv,
        .binary = f.is_binary && f.name == h->argv[0] ? f.file : NULL,
        .env = env.variables,
        .input = cmd->payload,
        .input_len = cmd->payload_len,
        /* The extra byte shows that there was more. */
        .output_max = max_output(k) + 1,
        .timeout_ms = k->exec_timeout_ms ? k->exec_timeout_ms : EXEC_TIMEOUT_MS,
        .on_start = run_lock_note_start,
        .ctx = &h->lock};
    const char *run_id = run_lock_prepare(&h->lock, p.timeout_ms);

    p.output = h->output = malloc(p.output_max + 1);
    if (make_environment(&env, cmd, h->lock.db_path, run_id) == 0 &&
        p.output != NULL)
        program_run(&p, &r);
    if (r.end == PROGRAM_EXITED)
        run_lock_note_exit(&h->lock);
    free(env.text);
    log_errors(h, cmd, &r);
    if (r.end == PROGRAM_NOT_STARTED)
        explain_start(&f, r.number);
    if (r.end == PROGRAM_NOT_STARTED || lacks_library(&f, &r)) {
        weigh_missing_part(&f, h->history->has_run);
        return fail_to_start(h, cmd, &f);
    }
    h->history->has_run = 1;
    enum postbag_outcome outcome = judge(h, &r);
    if (outcome != POSTBAG_DONE)
        log_line(h, cmd, POSTBAG_LOG_WARNING, "%s", h->error);
    h->output_len = r.output_len;
    /* If this was the last attempt, the sender learns that the program has run. */
    if (r.end == PROGRAM_SIGNALLED || r.end == PROGRAM_TIMED_OUT ||
        r.end == PROGRAM_INTERRUPTED)
        (void)rejection_set(cmd, "the program was killed while it ran", 1);
    if (outcome != POSTBAG_REJECT)
        return outcome;
    /* The program has rejected the command.  The first line of its standard
     * output is the reason that the command's sender gets.  Standard error is
     * only logged. */
    h->output[r.output_len] = '\0';
    h->output[strcspn(h->output, "\r\n")] = '\0';
    return postbag_reject(cmd, h->output);
}

/* A service manager's stop can kill the program before the relay does. */
static int was_stopped(void *ctx)
{
    (void)ctx;
    return program_is_stop_pending();
}

static int try_lock(void *ctx)
{
    struct exec_handler *h = ctx;

    return !program_is_stop_pending() && run_lock_try(&h->lock);
}

static void unlock(void *ctx)
{
    struct exec_handler *h = ctx;

    free(h->output);
    h->output = NULL;
    run_lock_release(&h->lock);
}

/* ---- the handler ------------------------------------------------------- */

static enum postbag_outcome reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct exec_handler *h = ctx;
    struct postbag_message m = {.struct_size = sizeof(m),
        .payload = h->output,
        .payload_len = h->output_len,
        .is_text = postbag_is_mqtt_text(h->output, h->output_len) != 0,
        .content_type = h->keys->reply_content_type,
        .ttl_ms = h->keys->reply_ttl_ms,
        .priority = h->keys->reply_priority};
    int is_cut;
    int err = output_reply(&h->route, w, cmd, &m, max_output(h->keys), &is_cut);

    if (err == POSTBAG_OK && is_cut)
        log_line(h, cmd, POSTBAG_LOG_NOTICE,
            "the reply has only the start of the output");
    /* The program has already done its work.  So if its reply can never be
     * queued, the command still counts as done, and does not run again. */
    if (err == POSTBAG_ETOOBIG || err == POSTBAG_EINVAL)
        log_line(h, cmd, POSTBAG_LOG_WARNING, "done without a reply: %s",
            postbag_writer_fault(w)->text);
    else if (err != POSTBAG_OK)
        return POSTBAG_RETRY;
    return POSTBAG_DONE;
}

/* ---- subscribing ------------------------------------------------------- */

/* Returns NULL if memory runs out. */
static struct exec_handler *add_handler(struct exec_handler **list,
    const struct section *s, const char *db_path, const char *name)
{
    struct exec_handler *h = malloc(sizeof(*h));
    struct exec_check f;

    if (h == NULL)
        return NULL;
    *h = (struct exec_handler){.next = *list,
        .keys = &s->keys.consumer,
        .argv = command_line_split(s->keys.consumer.exec, name),
        .lock = {.db_path = db_path,
            .db_name = name,
            .consumer = s->name,
            .fd = -1}};
    *list = h;
    h->history = h->argv != NULL ? history_of(h->argv) : NULL;
    if (h->history == NULL)
        return NULL;
    examine(h, &f);
    return h;
}

/* Register the consumer of section `s` with the engine.  `h` is NULL if the section
 * has no `exec`.  Another process then fetches the consumer's commands from the
 * inbox. */
static int subscribe(
    struct postbag *p, const struct section *s, struct exec_handler *h)
{
    const struct consumer_keys *keys = &s->keys.consumer;
    struct postbag_consumer_options options = keys->options;
    int err = h != NULL
                  ? postbag_on_slow(p, s->name, keys->filter, run, reply, h)
                  : postbag_on(p, s->name, keys->filter, NULL, NULL);

    if (h != NULL && err == POSTBAG_OK) {
        postbag__on_program(p, s->name, was_stopped);
        options.slow_error = last_error;
        options.has_outside_effect = 1;
        options.try_lock = try_lock;
        options.unlock = unlock;
    }
    return err == POSTBAG_OK ? ini_consumer_configure(p, s, options) : err;
}

int consumers_subscribe(struct exec_handler **list, struct postbag *p,
    const struct config *c, const char *name)
{
    /* Replies that found no room in the outbox wait in the inbox.  Make the engine
     * queue them later, even if their [consumer] section has been removed from the
     * configuration. */
    if (postbag_queue_kept_replies(p) != POSTBAG_OK)
        return cli_error(CLI_ERROR, "the engine is running already");
    for (int i = 0; i < c->section_count; i++) {
        const struct section *s = &c->sections[i];
        struct exec_handler *h = NULL;

        if (s->type != SECTION_CONSUMER || postbag__remote_is_section(s))
            continue;
        if (s->keys.consumer.exec != NULL) {
            h = add_handler(list, s, c->engine.db_path, name);
            if (h == NULL)
                return cli_error(CLI_ERROR, "out of memory");
            output_route_init(&h->route, p, &c->engine);
        }
        int err = subscribe(p, s, h);
        /* The library has logged the cause. */
        if (err != POSTBAG_OK)
            return cli_error(err == POSTBAG_EINVAL ? CLI_USAGE : CLI_ERROR,
                "%s:%d: cannot use [consumer %s]", c->path, s->line, s->name);
    }
    return CLI_OK;
}

void consumers_free(struct exec_handler **list)
{
    while (*list != NULL) {
        struct exec_handler *h = *list;

        *list = h->next;
        free((void *)h->argv);
        free(h);
    }
}
