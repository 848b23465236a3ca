/* SPDX-License-Identifier: MIT */
/*
 * Handles the commands of the consumer `app` in C, as bench.py describes.
 *
 *   app handler   runs a relay with a handler
 *   app puller    pulls outside a transaction
 *   app rollback  fetches one command inside a transaction, and rolls that back
 */
#define _POSIX_C_SOURCE 200809L
#include <poll.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "postbag/app.h"
#include "postbag/inbox.h"
#include "postbag/linux.h"

enum { RETRY_MS = 10 };
static const char reason[] = "expired card";

static void require(int is_true, const char *what)
{
    if (is_true)
        return;
    (void)fprintf(stderr, "app: %s failed\n", what);
    _exit(1);
}

static enum postbag_outcome act(const struct postbag_command *cmd)
{
    char path[200];

    (void)snprintf(path, sizeof(path), "ran/%.*s", (int)cmd->id_len,
        (const char *)cmd->id);
    FILE *log = fopen(path, "a");
    require(log != NULL && fputc('x', log) != EOF, path);
    long runs = ftell(log);
    require(fclose(log) == 0, path);

    const char *dash = strchr(cmd->name, '-');
    if (dash != NULL && runs <= strtol(dash + 1, NULL, 10)) {
        if (strncmp(cmd->name, "crash", strlen("crash")) == 0)
            (void)raise(SIGKILL);
        return POSTBAG_RETRY;
    }
    return strcmp(cmd->name, "reject") == 0 ? POSTBAG_REJECT : POSTBAG_DONE;
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    enum postbag_outcome outcome = act(cmd);

    (void)ctx;
    if (outcome == POSTBAG_REJECT)
        return postbag_reject(cmd, reason);
    return outcome == POSTBAG_DONE ? postbag_reply_text(w, cmd, "ok") : outcome;
}

static int setup(void *ctx, struct postbag_app *app)
{
    return postbag_app_on(app, "app", handle, ctx);
}

static void run_handler(void)
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_app *app = NULL;

    require(!postbag_app_open_file(&app, "relay.ini", &config), "open");
    for (;;)
        (void)pause();
}

static struct postbag_writer *open_writer(void)
{
    struct postbag_writer_config c = {.struct_size = sizeof(c),
        .port = postbag_linux_port(),
        .reply_topics = "res/#"};
    struct postbag_writer *w = NULL;

    require(!sqlite3_open("gw.db", &c.db) &&
                !sqlite3_busy_timeout(c.db, 30000) &&
                !postbag_writer_open(&w, &c, NULL),
        "open");
    return w;
}

static int settle(struct postbag_writer *w, const struct postbag_command *cmd)
{
    enum postbag_outcome outcome = act(cmd);
    unsigned rejects = outcome == POSTBAG_REJECT;
    const struct postbag_put_off how = {.struct_size = sizeof(how),
        .retry_base_ms = RETRY_MS,
        .retry_cap_ms = RETRY_MS,
        .for_good = rejects,
        .reason = rejects ? reason : "jammed"};

    if (outcome != POSTBAG_DONE)
        return postbag_inbox_put_off(w, cmd->arrival, &how, NULL);
    return postbag_end(w,
        postbag_begin(w) || postbag_reply_text(w, cmd, "ok") != POSTBAG_DONE ||
            postbag_inbox_done(w, cmd->arrival));
}

static void pull(struct postbag_writer *w)
{
    for (;;) {
        struct postbag_command cmd = {.struct_size = sizeof(cmd)};
        int err = postbag_inbox_next(w, "app", &cmd);

        if (err == POSTBAG_ENOTFOUND)
            (void)poll(NULL, 0, RETRY_MS);
        else
            require(!err && !settle(w, &cmd), postbag_writer_fault(w)->text);
    }
}

static void fetch_and_roll_back(struct postbag_writer *w)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    sqlite3 *db = postbag_writer_db(w);

    require(!postbag_begin(w) && !postbag_inbox_next(w, "app", &cmd), "fetch");
    postbag_rollback(w);
    postbag_writer_close(w);
    (void)sqlite3_close(db);
}

int main(int argc, char **argv)
{
    require(argc == 2, "reading the arguments");
    if (strcmp(argv[1], "handler") == 0)
        run_handler();
    else if (strcmp(argv[1], "puller") == 0)
        pull(open_writer());
    else
        fetch_and_roll_back(open_writer());
    return 0;
}
