/* SPDX-License-Identifier: MIT */
/*
 * The firmware whose CPU time for a command is measured:  commands CONFIG WORK COUNT
 *
 * It does the work `handler` or `action` of programs/work.py.  Its time includes the
 * relay's thread.
 */
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <semaphore.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static sem_t handled;

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    if (sqlite3_exec(postbag_writer_db(w),
            "UPDATE state SET readings = readings + 1", NULL, NULL, NULL))
        abort();
    (void)sem_post(&handled);
    return POSTBAG_DONE;
}

static int stop_at_row(void *ctx, int count, char **values, char **names)
{
    (void)ctx;
    (void)count;
    (void)values;
    (void)names;
    return 1;
}

/* The first run lasts until all other commands wait for the action. */
static enum postbag_outcome run(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    static int all_wait;

    (void)ctx;
    (void)cmd;
    while (!all_wait &&
           sqlite3_exec(postbag_writer_db(w),
               "SELECT 1 FROM inbox WHERE state IN ('due', 'deferred')",
               stop_at_row, NULL, NULL) == SQLITE_ABORT)
        (void)sqlite3_sleep(20);
    all_wait = 1;
    return POSTBAG_DONE;
}

static int setup(void *work, struct postbag_app *app)
{
    const struct postbag_action dose = {
        .struct_size = sizeof(dose), .run = run, .record = handle};

    return strcmp(work, "action") == 0
               ? postbag_app_on_action(app, "dose", &dose)
               : postbag_app_on(app, "commands", handle, NULL);
}

int main(int argc, char **argv)
{
    struct postbag_app *app;

    if (argc != 4 || sem_init(&handled, 0, 0) != 0)
        return 1;
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup, .setup_ctx = argv[2]};
    long count = strtol(argv[3], NULL, 10);

    if (postbag_app_open_file(&app, argv[1], &config) != POSTBAG_OK)
        return 1;
    clock_t begun = clock();

    for (long i = 0; i < count; i++)
        (void)sem_wait(&handled);
    (void)printf("%f\n",
        (double)(clock() - begun) * 1e6 / CLOCKS_PER_SEC / (double)count);
    (void)postbag_app_close(app, 0);
    return 0;
}
