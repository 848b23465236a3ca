/* SPDX-License-Identifier: MIT */
/* doctor --salvage: copies the readable data to a new database. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cmd.h"
#include "common/progress.h"
#include "postbag/admin.h"
#include "state/relay_state.h"

static int table_plain(void *ctx, const char *name, int64_t rows,
    int64_t damaged, int64_t holes, const char *why)
{
    (void)ctx;
    progress_hide();
    out_text(stdout, "%s: %jd rows", name, rows);
    if (damaged != 0)
        out_text(stdout, ", %jd damaged", damaged);
    if (holes != 0)
        out_text(stdout, ", %jd holes", holes);
    if (why != NULL)
        out_text(stdout, " (%s)", why);
    (void)putchar('\n');
    return 0;
}

static int lost_plain(void *ctx, const char *table, int64_t lo, int64_t hi)
{
    (void)ctx;
    progress_hide();
    out_text(stdout, "  lost from %s: ", table);
    if (lo == 0 && hi == 0)
        out_line(stdout, "some rows");
    else if (hi == INT64_MAX)
        out_line(stdout, "an unknown number of rows, starting at %jd", lo);
    else
        out_line(stdout, "rows %jd to %jd", lo, hi);
    return 0;
}

static int left_out_plain(
    void *ctx, const char *kind, const char *name, const char *why)
{
    (void)ctx;
    progress_hide();
    out_line(stdout, "left out: %s %s: %s", kind, name, why);
    return 0;
}

/* Each of the three *_json callbacks below appends one object to the JSON array
 * "found". */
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
    (void)printf("salvaged: %jd messages to be sent, %jd held or dead, %jd"
                 " commands; %jd rows in all\n",
        s->messages, s->held, s->commands, s->rows);
    if (s->damaged > 0)
        (void)printf("%jd damaged row%s left out; run lost ls on the new "
                     "database to list those of the outbox\n",
            s->damaged, s->damaged == 1 ? " is" : "s are");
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

/* Copy the database, and print what was found.  Returns the library's error. */
static int salvage(const struct args *args, struct postbag_salvaged *s,
    struct postbag_fault *why)
{
    const struct postbag_admin_config config = cli_config(args, 0);
    int is_json = args->format != FORMAT_TABLE;
    struct json j = {.to = stdout, .is_first = 1};
    const struct postbag_salvage how = {.struct_size = sizeof(how),
        .to = args->salvage,
        .ctx = &j,
        .table = is_json ? table_json : table_plain,
        .lost = is_json ? lost_json : lost_plain,
        .left_out = is_json ? left_out_json : left_out_plain};

    if (is_json) {
        json_open(&j, NULL, '{');
        json_open(&j, "found", '[');
    } else {
        progress_begin("salvage");
    }
    int err = postbag_admin_salvage(&config, &how, s, why);
    progress_end();
    if (is_json) {
        json_close(&j, ']');
        if (err == POSTBAG_OK)
            sum_json(&j, s);
        else
            json_text(&j, "error", why->text);
        json_end(&j, '}');
    } else if (err == POSTBAG_OK) {
        sum_plain(s);
    }
    return err;
}

/* Delete the new database after a failed salvage, so that nobody takes it for a
 * complete copy. */
static void remove_output(const char *to)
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
    const char *db = args->words[0];
    struct postbag_salvaged s = {.struct_size = sizeof(s)};
    struct postbag_fault why = {0};
    struct stat there;

    if (lstat(args->salvage, &there) == 0)
        return cli_error(CLI_ERROR, "%s: already exists", args->salvage);
    if (errno != ENOENT)
        return cli_errno(CLI_ERROR, args->salvage);
    if (relay_life_of_any(db) == RELAY_RUNS)
        (void)cli_error(CLI_OK,
            "%s: a relay is running: messages that it sends now will be sent "
            "again from %s; stop it and salvage again",
            db, args->salvage);
    int err = salvage(args, &s, &why);
    if (err == POSTBAG_OK)
        return is_whole(&s) ? CLI_OK : CLI_UNSOUND;
    remove_output(args->salvage);
    int code = cli_fail(db, &why);
    return err == POSTBAG_ECORRUPT || cli_is_no_database(&why) ? CLI_UNSOUND
                                                               : code;
}
