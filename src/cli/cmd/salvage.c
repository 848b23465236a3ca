/* SPDX-License-Identifier: MIT */
/* doctor --salvage: copies the readable data to a new database. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cmd.h"
#include "common/progress.h"
#include "postbag/admin.h"
#include "state/live.h"

static int table_plain(void *ctx, const char *name, int64_t rows,
    int64_t damaged, int64_t holes, const char *why)
{
    (void)ctx;
    progress_hide();
    out_plain(stdout, name, strlen(name));
    (void)printf(": %lld rows", (long long)rows);
    if (damaged != 0)
        (void)printf(", %lld damaged", (long long)damaged);
    if (holes != 0)
        (void)printf(", %lld holes", (long long)holes);
    if (why != NULL) {
        (void)fputs(" (", stdout);
        out_plain(stdout, why, strlen(why));
        (void)fputc(')', stdout);
    }
    (void)fputc('\n', stdout);
    return 0;
}

static int lost_plain(void *ctx, const char *table, int64_t lo, int64_t hi)
{
    (void)ctx;
    progress_hide();
    (void)fputs("  lost from ", stdout);
    out_plain(stdout, table, strlen(table));
    if (lo == 0 && hi == 0)
        (void)puts(": some rows");
    else if (hi == INT64_MAX)
        (void)printf(
            ": an unknown number of rows, starting at %lld\n", (long long)lo);
    else
        (void)printf(": rows %lld to %lld\n", (long long)lo, (long long)hi);
    return 0;
}

static int left_out_plain(
    void *ctx, const char *kind, const char *name, const char *why)
{
    (void)ctx;
    progress_hide();
    (void)printf("left out: %s ", kind);
    out_plain(stdout, name, strlen(name));
    (void)fputs(": ", stdout);
    out_plain(stdout, why, strlen(why));
    (void)fputc('\n', stdout);
    return 0;
}

/* The JSON callbacks each append an object to one array, in the order found. */
static int table_json(void *ctx, const char *name, int64_t rows,
    int64_t damaged, int64_t holes, const char *why)
{
    json_open(ctx, NULL, '{');
    json_text(ctx, "table", name);
    json_number(ctx, "rows", rows);
    json_number(ctx, "damaged", damaged);
    json_number(ctx, "holes", holes);
    json_text(ctx, "why", why);
    json_close(ctx, '}');
    return 0;
}

static int lost_json(void *ctx, const char *table, int64_t lo, int64_t hi)
{
    json_open(ctx, NULL, '{');
    json_text(ctx, "lost", table);
    json_number(ctx, "from", lo);
    json_maybe(ctx, "to", hi, hi != INT64_MAX);
    json_close(ctx, '}');
    return 0;
}

static int left_out_json(
    void *ctx, const char *kind, const char *name, const char *why)
{
    json_open(ctx, NULL, '{');
    json_text(ctx, "left_out", name);
    json_text(ctx, "kind", kind);
    json_text(ctx, "why", why);
    json_close(ctx, '}');
    return 0;
}

static int is_whole(const struct postbag_salvaged *s)
{
    return s->damaged == 0 && s->holes == 0 && s->left_out == 0 &&
           !s->without_wal;
}

static void sum_plain(const struct postbag_salvaged *s)
{
    if (s->without_wal)
        (void)puts("read without its WAL: the latest commits are missing");
    (void)printf("salvaged: %lld messages to be sent, %lld held or dead, %lld"
                 " commands; %lld rows in all\n",
        (long long)s->messages, (long long)s->held, (long long)s->commands,
        (long long)s->rows);
    if (s->damaged > 0)
        (void)printf("%lld damaged row%s left out; run lost ls on the new "
                     "database to list those of the outbox\n",
            (long long)s->damaged, s->damaged == 1 ? " is" : "s are");
    (void)puts(is_whole(s) ? "nothing is lost" : "some data could not be read");
}

static void sum_json(struct json *j, const struct postbag_salvaged *s)
{
    json_number(j, "messages", s->messages);
    json_number(j, "held", s->held);
    json_number(j, "commands", s->commands);
    json_number(j, "rows", s->rows);
    json_number(j, "damaged", s->damaged);
    json_number(j, "holes", s->holes);
    json_number(j, "left_out", s->left_out);
    json_bool(j, "without_wal", s->without_wal != 0);
    json_bool(j, "whole", is_whole(s));
}

static int salvage_plain(const struct postbag_admin_config *config,
    const char *to, struct postbag_salvaged *s, struct postbag_fault *why)
{
    const struct postbag_salvage how = {.struct_size = sizeof(how),
        .to = to,
        .table = table_plain,
        .lost = lost_plain,
        .left_out = left_out_plain};
    int err;

    progress_begin("salvage");
    err = postbag_admin_salvage(config, &how, s, why);
    progress_end();
    if (err == POSTBAG_OK)
        sum_plain(s);
    return err;
}

static int salvage_json(const struct postbag_admin_config *config,
    const char *to, struct postbag_salvaged *s, struct postbag_fault *why)
{
    struct json j = {.to = stdout, .is_first = 1};
    const struct postbag_salvage how = {.struct_size = sizeof(how),
        .to = to,
        .ctx = &j,
        .table = table_json,
        .lost = lost_json,
        .left_out = left_out_json};
    int err;

    json_open(&j, NULL, '{');
    json_open(&j, "found", '[');
    err = postbag_admin_salvage(config, &how, s, why);
    json_close(&j, ']');
    if (err == POSTBAG_OK)
        sum_json(&j, s);
    else
        json_text(&j, "error", why->text);
    json_close(&j, '}');
    (void)fputc('\n', stdout);
    return err;
}

/* Delete the output of a failed salvage, since it would look complete. */
static void remove_half(const char *to)
{
    static const char *const ends[] = {"", "-wal", "-shm", "-journal"};
    char path[4096];

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        (void)snprintf(path, sizeof(path), "%s%s", to, ends[i]);
        (void)unlink(path);
    }
}

int cli_salvage(const struct args *args)
{
    const struct postbag_admin_config config = cli_config(args, 0);
    struct postbag_salvaged s = {.struct_size = sizeof(s)};
    struct postbag_fault why = {0};
    struct stat there;
    int code;
    int err;

    if (lstat(args->salvage, &there) == 0)
        return cli_complain(CLI_ERROR, "%s: already exists", args->salvage);
    if (errno != ENOENT)
        return cli_errno(CLI_ERROR, args->salvage);
    if (live_any_relay(config.db_path) == RELAY_RUNS)
        (void)cli_complain(CLI_OK,
            "%s: a relay is running: messages that it sends now will be sent "
            "again from %s; stop it and salvage again",
            config.db_path, args->salvage);
    err = args->format == FORMAT_TABLE
              ? salvage_plain(&config, args->salvage, &s, &why)
              : salvage_json(&config, args->salvage, &s, &why);
    if (err == POSTBAG_OK)
        return is_whole(&s) ? CLI_OK : CLI_UNSOUND;
    remove_half(args->salvage);
    code = cli_fail(config.db_path, &why);
    return err == POSTBAG_ECORRUPT || cli_is_no_database(&why) ? CLI_UNSOUND
                                                               : code;
}
