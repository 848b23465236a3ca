/* SPDX-License-Identifier: MIT */
/*
 * The README's program, which also handles commands until its input ends.  It sets
 * no option.
 */
#include <postbag/app.h>
#include <string.h>

static int open_with_handler(struct postbag_app **app, const char *db,
    const char *uri, const char *name);
static int close_at_end_of_input(struct postbag_app *app, uint32_t timeout_ms);

#define postbag_app_open(app, db, uri, name, config) \
    open_with_handler(app, db, uri, name)
#define postbag_app_close close_at_end_of_input
#include "pasted.inc"
#undef postbag_app_open
#undef postbag_app_close

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    if (strcmp(cmd->name, "open") != 0)
        return postbag_reject(cmd, "unknown command");
    if (sqlite3_exec(postbag_writer_db(w),
            "INSERT INTO door VALUES (datetime())", NULL, NULL, NULL))
        return POSTBAG_RETRY;
    return postbag_reply_text(w, cmd, "opened");
}

static int setup(void *ctx, struct postbag_app *app)
{
    return postbag_on(app->engine, "door", "gw/gw1/cmd/#", on_command, ctx);
}

static int open_with_handler(
    struct postbag_app **app, const char *db, const char *uri, const char *name)
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};

    return postbag_app_open(app, db, uri, name, &config);
}

static int close_at_end_of_input(struct postbag_app *app, uint32_t timeout_ms)
{
    while (getchar() != EOF)
        continue;
    return postbag_app_close(app, timeout_ms);
}
