/* SPDX-License-Identifier: MIT */
/*
 * pumps CONFIG: pumps.py is the same program, and describes it.
 *
 * A firmware's file cannot have `exec`.  So if the file `audits` exists, a handler rejects
 * all commands of the section [consumer audit].
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common.h"

enum { LINE_BYTES = 100, POLL_MS = 20 };

static void format(
    char line[LINE_BYTES], const char *event, const struct postbag_command *cmd)
{
    (void)snprintf(line, LINE_BYTES, "%s %.*s\n", event, (int)cmd->id_len,
        (const char *)cmd->id);
}

static void append(const char *path, const char *text)
{
    FILE *file = fopen(path, "a");

    if (file == NULL || fputs(text, file) < 0 || fclose(file) != 0)
        abort();
}

static void log_event(const char *event, const struct postbag_command *cmd)
{
    char line[LINE_BYTES];

    format(line, event, cmd);
    append("hardware", line);
}

static int is_logged(const char *event, const struct postbag_command *cmd)
{
    char wanted[LINE_BYTES];
    char line[LINE_BYTES];
    FILE *file = fopen("hardware", "r");
    int found = 0;

    if (file == NULL)
        abort();
    format(wanted, event, cmd);
    while (!found && fgets(line, sizeof(line), file) != NULL)
        found = strcmp(line, wanted) == 0;
    (void)fclose(file);
    return found;
}

static int is(const struct postbag_command *cmd, const char *how)
{
    char line[LINE_BYTES];

    format(line, "", cmd);
    return strstr(line, how) != NULL;
}

static void die_if(int condition)
{
    if (condition)
        (void)raise(SIGKILL);
}

static enum postbag_outcome run(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx, (void)w;
    if (is(cmd, ".reject."))
        return postbag_reject(cmd, "the tank is low");
    die_if(is(cmd, ".early."));
    if (is(cmd, ".surge."))
        append("disk/off", "");
    log_event("begin", cmd);
    sleep_ms(strtol(cmd->id, NULL, 10)); /* A dot ends the number. */
    while (is(cmd, ".hold.") && access("release", F_OK) != 0)
        sleep_ms(POLL_MS);
    die_if(is(cmd, ".crash."));
    if (is(cmd, ".jam."))
        return POSTBAG_RETRY;
    log_event("end", cmd);
    die_if(is(cmd, ".late."));
    return POSTBAG_DONE;
}

static enum postbag_outcome record(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    if (step(w, "INSERT INTO filled VALUES (?1)", cmd->id, cmd->id_len) !=
        SQLITE_DONE)
        return POSTBAG_RETRY;
    return is(cmd, ".unbooked.") ? postbag_reject(cmd, "it cannot be booked")
                                 : postbag_reply_text(w, cmd, "filled");
}

static enum postbag_outcome recover(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx, (void)w;
    log_event("recover", cmd);
    if (!is_logged("begin", cmd))
        return postbag_reject(cmd, "it had not begun");
    return is_logged("end", cmd) ? POSTBAG_DONE : POSTBAG_RETRY;
}

static enum postbag_outcome audit(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx, (void)w;
    return postbag_reject(cmd, "audit");
}

static int setup(void *ctx, struct postbag_app *app)
{
    const struct postbag_action dose = {
        .struct_size = sizeof(dose), .run = run};
    const struct postbag_action fill = {.struct_size = sizeof(fill),
        .run = run,
        .record = record,
        .recover = recover};

    if (sqlite3_exec(app->db, "CREATE TABLE IF NOT EXISTS filled(id)", NULL,
            NULL, NULL) != SQLITE_OK)
        return POSTBAG_EIO;
    int err = postbag_app_on_action(app, "dose", &dose);
    if (err == POSTBAG_OK)
        err = postbag_app_on_action(app, "fill", &fill);
    if (err == POSTBAG_OK && access("audits", F_OK) == 0)
        err = postbag_app_on(app, "audit", audit, ctx);
    return err;
}

int main(int argc, char **argv)
{
    return argc == 2 ? serve(argv[1], setup) : 2;
}
