/* SPDX-License-Identifier: MIT */
/* boards/host/examples/stoppable.py in C: stoppable CONFIG */
#include <stdio.h>

#include "common.h"

enum { LOCKS = 12, UNLOCK_MS = 3000, WATER_S = 600, POLL_MS = 100 };

static long watered_s;

static enum postbag_outcome unlock(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const char *number = cmd->name + strlen("unlock/");

    (void)ctx, (void)w;
    (void)printf("lock %s open\n", number);
    sleep_ms(UNLOCK_MS);
    (void)printf("lock %s shut\n", number);
    return POSTBAG_DONE;
}

static enum postbag_outcome stop(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const char *arguments = postbag_arguments(w, cmd);

    (void)ctx;
    if (strcmp(cmd->name, "stop") != 0 || arguments == NULL)
        return postbag_reject(cmd, "expected the command stop");
    int result = step(w,
        "INSERT OR REPLACE INTO stopped SELECT value FROM json_each(?1)"
        " WHERE key = 'id' AND type = 'text'",
        arguments, strlen(arguments));
    if (result != SQLITE_DONE)
        return POSTBAG_RETRY;
    if (sqlite3_changes(postbag_writer_db(w)) == 0)
        return postbag_reject(cmd, "expected the command stop with an id");
    return postbag_reply_text(w, cmd, "stored");
}

static int must_stop(
    const struct postbag_command *cmd, struct postbag_writer *w)
{
    return is_exiting || step(w, "SELECT 1 FROM stopped WHERE id = ?1", cmd->id,
                             cmd->id_len) != SQLITE_DONE;
}

static long now_ms(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static enum postbag_outcome water(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const long begun_ms = now_ms();

    (void)ctx;
    if (must_stop(cmd, w))
        return postbag_reject(cmd, "it was stopped before it began");
    (void)puts("valve open");
    while (now_ms() - begun_ms < WATER_S * 1000L && !must_stop(cmd, w))
        sleep_ms(POLL_MS);
    (void)puts("valve shut");
    watered_s = (now_ms() - begun_ms) / 1000;
    return POSTBAG_DONE;
}

static enum postbag_outcome report(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    char text[40];

    (void)ctx;
    (void)snprintf(text, sizeof(text), "{\"seconds\":%ld}", watered_s);
    return postbag_reply_text(w, cmd, text);
}

static int setup(void *ctx, struct postbag_app *app)
{
    const struct postbag_action valve = {
        .struct_size = sizeof(valve), .run = water, .record = report};
    const struct postbag_action lock = {
        .struct_size = sizeof(lock), .run = unlock};

    if (sqlite3_exec(app->db,
            "CREATE TABLE IF NOT EXISTS stopped(id TEXT PRIMARY KEY)", NULL,
            NULL, NULL) != SQLITE_OK)
        return POSTBAG_EIO;
    int err = postbag_app_on_action(app, "water", &valve);
    for (int number = 1; number <= LOCKS && err == POSTBAG_OK; number++) {
        char name[20];

        (void)snprintf(name, sizeof(name), "unlock/%d", number);
        err = postbag_app_on_action(app, name, &lock);
    }
    if (err != POSTBAG_OK)
        return err;
    (void)puts("valve shut");
    return postbag_app_on(app, "commands", stop, ctx);
}

int main(int argc, char **argv)
{
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    return argc == 2 ? serve(argv[1], setup) : 2;
}
