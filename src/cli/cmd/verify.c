/* SPDX-License-Identifier: MIT */
/* The `postbag verify` command. */
#include <stdio.h>
#include <string.h>

#include "cmd/cmd.h"
#include "common/label.h"
#include "common/progress.h"
#include "postbag/admin.h"

struct check {
    struct json *json;
    int64_t findings;
    int is_in_ledger; /* the JSON array "destinations" has been opened */
    int is_damaged;   /* at least one page of the file is damaged */
};

static void count_finding(struct check *c, const char *check)
{
    progress_end();
    c->findings++;
    c->is_damaged |= strcmp(check, "file") == 0;
}

/* ---- plain text ---- */

static int finding_plain(
    void *ctx, const char *check, const char *dest, const char *text)
{
    int is_missing =
        strcmp(check, "schema") == 0 && strstr(text, " is missing") != NULL;

    count_finding(ctx, check);
    label_line(LABEL_FAIL);
    out_line(stdout, "%s%s%s: %s%s", check, dest == NULL ? "" : " ",
        dest == NULL ? "" : dest, text, is_missing ? ": run postbag init" : "");
    return 0;
}

static int ledger_plain(
    void *ctx, const char *dest, const struct postbag_status *s)
{
    (void)ctx;
    progress_end();
    label_line(s->ledger_gap == 0 ? LABEL_OK : LABEL_FAIL);
    out_text(stdout, "%s: %jd put", dest, s->put);
    if (s->replayed != 0)
        out_text(stdout, " + %jd replayed", s->replayed);
    out_line(stdout,
        " = %jd delivered + %jd pending + %jd held + %jd dead"
        " + %jd dropped + %jd passed",
        s->delivered, s->pending, s->held, s->dead, s->dropped, s->passed);
    return 0;
}

static int dropped_plain(void *ctx, const char *dest, const char *reason,
    int64_t messages, int64_t bytes)
{
    (void)ctx;
    (void)dest;
    (void)bytes;
    label_line(LABEL_NONE);
    out_line(stdout, "  dropped, %s: %jd", reason, messages);
    return 0;
}

/* ---- JSON ---- */

static int finding_json(
    void *ctx, const char *check, const char *dest, const char *text)
{
    struct check *c = ctx;

    count_finding(c, check);
    json_open(c->json, NULL, '{');
    json_text(c->json, "check", check);
    json_text(c->json, "dest", dest);
    json_text(c->json, "text", text);
    json_close(c->json, '}');
    return 0;
}

/* End one part of the JSON output.  The output has two arrays: "findings", then
 * "destinations".  The first call closes "findings" and opens "destinations".
 * Each later call closes one destination's array "reasons", and then that
 * destination's object. */
static void end_part(struct check *c)
{
    json_close(c->json, ']');
    if (c->is_in_ledger)
        json_close(c->json, '}');
    else
        json_open(c->json, "destinations", '[');
    c->is_in_ledger = 1;
}

static int ledger_json(
    void *ctx, const char *dest, const struct postbag_status *s)
{
    struct check *c = ctx;
    struct json *j = c->json;

    end_part(c);
    json_open(j, NULL, '{');
    json_text(j, "dest", dest);
    json_number(j, "put", s->put);
    json_number(j, "delivered", s->delivered);
    json_number(j, "pending", s->pending);
    json_number(j, "held", s->held);
    json_number(j, "dead", s->dead);
    json_number(j, "dropped", s->dropped);
    json_number(j, "passed", s->passed);
    json_number(j, "replayed", s->replayed);
    json_open(j, "reasons", '[');
    return 0;
}

static int dropped_json(void *ctx, const char *dest, const char *reason,
    int64_t messages, int64_t bytes)
{
    struct check *c = ctx;

    (void)dest;
    json_open(c->json, NULL, '{');
    json_text(c->json, "reason", reason);
    json_number(c->json, "messages", messages);
    json_number(c->json, "bytes", bytes);
    json_close(c->json, '}');
    return 0;
}

/* ---- both formats ---- */

/* Print the result of a verification that ran to its end. */
static void print_verdict(struct check *c, int is_json, enum delivery delivery)
{
    if (is_json) {
        end_part(c);
        json_close(c->json, ']');
        json_bool(
            c->json, "sound", c->findings == 0 && delivery < DELIVERY_STALLED);
        json_close(c->json, '}');
    } else if (c->findings == 0) {
        label_line(LABEL_OK);
        /* The word "sound" suggests that all is well.  So print only "consistent"
         * in two cases:
         * - Delivery has a problem.
         * - The lines have status labels, as in `postbag doctor` on a terminal.
         *   "Sound" could then seem to contradict a [FAIL] on another line. */
        if (label_is_shown() || delivery == DELIVERY_REFUSED)
            (void)puts("the database is consistent");
        else if (delivery == DELIVERY_FINE)
            (void)puts("sound");
        else
            (void)puts(
                "the database is consistent, but see the lines of check");
    }
}

int cli_findings(const struct args *args, struct json *j, const char *name,
    enum delivery delivery)
{
    const struct postbag_admin_config config = cli_config(args, 0);
    int is_json = args->format != FORMAT_TABLE;
    struct check c = {.json = j};
    const struct postbag_verify v = {
        .struct_size = sizeof(v),
        .ctx = &c,
        .finding = is_json ? finding_json : finding_plain,
        .ledger = is_json ? ledger_json : ledger_plain,
        .dropped = is_json ? dropped_json : dropped_plain,
    };
    struct postbag_admin *a = NULL;
    struct postbag_fault why = {0};
    int code = cli_find(args);

    if (code != CLI_OK)
        return code;
    int err = postbag_admin_open(&a, &config, &why);
    if (err != POSTBAG_OK && err != POSTBAG_ECORRUPT &&
        !cli_is_no_database(&why))
        return cli_fail(config.db_path, &why);
    if (is_json) {
        json_open(j, name, '{');
        json_open(j, "findings", '[');
    } else {
        progress_begin("verify");
    }
    /* If the file is too damaged to be opened, that is the only finding. */
    err = a == NULL ? v.finding(&c, "file", NULL, why.text)
                    : postbag_admin_verify(a, &v);
    progress_end();
    if (err == POSTBAG_OK)
        print_verdict(&c, is_json, delivery);
    if (err != POSTBAG_OK)
        code = cli_fail(config.db_path, postbag_admin_fault(a));
    else if (c.findings != 0)
        code = CLI_UNSOUND;
    if (c.is_damaged && why.code != POSTBAG_ESQLITE)
        (void)cli_error(CLI_OK,
            "%s: copy the readable data to a new database with postbag doctor "
            "--salvage",
            config.db_path);
    postbag_admin_close(a);
    return code;
}

int cli_verify(const struct args *args)
{
    struct json j = {.to = stdout, .is_first = 1};
    int code = cli_findings(args, &j, NULL, DELIVERY_FINE);

    if (args->format != FORMAT_TABLE && (code == CLI_OK || code == CLI_UNSOUND))
        (void)fputc('\n', stdout);
    return code;
}
