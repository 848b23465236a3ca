/* SPDX-License-Identifier: MIT */
/* The command verify. */
#include <stdio.h>
#include <string.h>

#include "cmd/cmd.h"
#include "common/mark.h"
#include "common/progress.h"
#include "postbag/admin.h"

struct check {
    struct json json;
    int64_t findings;
    enum delivery delivery;
    int is_in_ledger;
    int is_damaged; /* at least one page of the file is damaged */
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
    struct check *c = ctx;

    count_finding(c, check);
    mark_line(MARK_FAIL);
    out_plain(stdout, check, strlen(check));
    (void)fputs(dest == NULL ? "" : " ", stdout);
    if (dest != NULL)
        out_plain(stdout, dest, strlen(dest));
    (void)fputs(": ", stdout);
    out_plain(stdout, text, strlen(text));
    if (strcmp(check, "schema") == 0 && strstr(text, " is missing") != NULL)
        (void)fputs(": run postbag init", stdout);
    (void)fputc('\n', stdout);
    return 0;
}

static int ledger_plain(
    void *ctx, const char *dest, const struct postbag_status *s)
{
    (void)ctx;
    progress_end();
    mark_line(s->ledger_gap == 0 ? MARK_OK : MARK_FAIL);
    out_plain(stdout, dest, strlen(dest));
    (void)printf(": %lld put", (long long)s->put);
    if (s->replayed != 0)
        (void)printf(" + %lld replayed", (long long)s->replayed);
    (void)printf(" = %lld delivered + %lld pending + %lld held + %lld dead"
                 " + %lld dropped + %lld passed\n",
        (long long)s->delivered, (long long)s->pending, (long long)s->held,
        (long long)s->dead, (long long)s->dropped, (long long)s->passed);
    return 0;
}

static int dropped_plain(void *ctx, const char *dest, const char *reason,
    int64_t messages, int64_t bytes)
{
    (void)ctx;
    (void)dest;
    (void)bytes;
    mark_line(MARK_NONE);
    (void)fputs("  dropped, ", stdout);
    out_plain(stdout, reason, strlen(reason));
    (void)printf(": %lld\n", (long long)messages);
    return 0;
}

/* ---- JSON ---- */

static int finding_json(
    void *ctx, const char *check, const char *dest, const char *text)
{
    struct check *c = ctx;

    count_finding(c, check);
    json_open(&c->json, NULL, '{');
    json_text(&c->json, "check", check);
    json_text(&c->json, "dest", dest);
    json_text(&c->json, "text", text);
    json_close(&c->json, '}');
    return 0;
}

/* Close the array of findings, or the object of the previous destination. */
static void end_part(struct check *c)
{
    json_close(&c->json, ']');
    if (c->is_in_ledger)
        json_close(&c->json, '}');
    else
        json_open(&c->json, "destinations", '[');
    c->is_in_ledger = 1;
}

static int ledger_json(
    void *ctx, const char *dest, const struct postbag_status *s)
{
    struct check *c = ctx;
    struct json *j = &c->json;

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
    json_open(&c->json, NULL, '{');
    json_text(&c->json, "reason", reason);
    json_number(&c->json, "messages", messages);
    json_number(&c->json, "bytes", bytes);
    json_close(&c->json, '}');
    return 0;
}

/* ---- both formats ---- */

/* The database to verify, or the error that kept it from being opened. */
struct subject {
    struct postbag_admin *admin; /* NULL: damaged */
    struct postbag_fault why;
};

static int find_all(struct subject *u, const struct postbag_verify *v)
{
    return u->admin == NULL ? v->finding(v->ctx, "file", NULL, u->why.text)
                            : postbag_admin_verify(u->admin, v);
}

static int verify_plain(struct subject *u, struct check *c)
{
    const struct postbag_verify v = {
        .struct_size = sizeof(v),
        .ctx = c,
        .finding = finding_plain,
        .ledger = ledger_plain,
        .dropped = dropped_plain,
    };
    int err;

    progress_begin("verify");
    err = find_all(u, &v);
    progress_end();
    if (err != POSTBAG_OK || c->findings > 0)
        return err;
    mark_line(MARK_OK);
    /* Beside a line that is marked as failed, "sound" would mislead. */
    if (mark_is_shown() || c->delivery == DELIVERY_REFUSED)
        (void)puts("the database is consistent");
    else if (c->delivery == DELIVERY_FINE)
        (void)puts("sound");
    else
        (void)puts("the database is consistent, but see the lines of check");
    return err;
}

static int verify_json(struct subject *u, struct check *c, const char *name)
{
    const struct postbag_verify v = {
        .struct_size = sizeof(v),
        .ctx = c,
        .finding = finding_json,
        .ledger = ledger_json,
        .dropped = dropped_json,
    };
    int err;

    json_open(&c->json, name, '{');
    json_open(&c->json, "findings", '[');
    err = find_all(u, &v);
    if (err != POSTBAG_OK)
        return err;
    end_part(c);
    json_close(&c->json, ']');
    json_bool(
        &c->json, "sound", c->findings == 0 && c->delivery < DELIVERY_STALLED);
    json_close(&c->json, '}');
    return POSTBAG_OK;
}

int cli_findings(const struct args *args, struct json *j, const char *name,
    enum delivery delivery)
{
    const struct postbag_admin_config config = cli_config(args, 0);
    struct check c = {.json = *j, .delivery = delivery};
    struct subject u = {0};
    int code = cli_find(args);
    int err;

    if (code != CLI_OK)
        return code;
    err = postbag_admin_open(&u.admin, &config, &u.why);
    if (err != POSTBAG_OK && err != POSTBAG_ECORRUPT &&
        !cli_is_no_database(&u.why))
        return cli_fail(config.db_path, &u.why);
    err = args->format == FORMAT_TABLE ? verify_plain(&u, &c)
                                       : verify_json(&u, &c, name);
    *j = c.json;
    if (err != POSTBAG_OK)
        code = cli_fail(config.db_path, postbag_admin_fault(u.admin));
    else if (c.findings != 0)
        code = CLI_UNSOUND;
    if (c.is_damaged && u.why.code != POSTBAG_ESQLITE)
        (void)cli_complain(CLI_OK,
            "%s: copy the readable data to a new database with postbag doctor "
            "--salvage",
            config.db_path);
    postbag_admin_close(u.admin);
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
