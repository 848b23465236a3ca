/* SPDX-License-Identifier: MIT */
/*
 * Runs the C recipes from the manual, which the test copies into pasted.inc.
 * Each character on standard input calls one of them, and prints its result.
 */
#include <stdio.h>

#include "pasted.inc"

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return request_reboot(w, cmd);
}

static int setup(void *ctx, struct postbag_app *app)
{
    const char *sql = "CREATE TABLE IF NOT EXISTS reboot(is_wanted);"
                      "CREATE TABLE IF NOT EXISTS pump AS"
                      " SELECT 1 AS is_on, 0 AS is_alarm_due";

    if (sqlite3_exec(app->db, sql, NULL, NULL, NULL))
        return POSTBAG_EIO;
    return postbag_app_on(app, "commands", on_command, ctx);
}

static const char *poll_reboot(struct postbag_app *app)
{
    int pages;
    int unused;

    sqlite3_db_status(app->db, SQLITE_DBSTATUS_CACHE_WRITE, &pages, &unused, 1);
    if (take_reboot_request(app))
        return "reboot";
    sqlite3_db_status(app->db, SQLITE_DBSTATUS_CACHE_WRITE, &pages, &unused, 1);
    return pages == 0 ? "idle" : "wrote";
}

static const char *call(struct postbag_app *app, int key)
{
    switch (key) {
    case 'a':
        return postbag_error_name(stop_pump(app->writer, "gw/gw1/evt/alarm"));
    case '#':
        return postbag_error_name(stop_pump(app->writer, "#"));
    case 'u':
        return postbag_error_name(upload(app, 100));
    case 'U':
        return postbag_error_name(upload(app, 30000));
    case 'w':
        return is_alive(app) ? "alive" : "hung";
    default:
        return poll_reboot(app);
    }
}

int main(void)
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_app *app;

    if (postbag_app_open_file(&app, "gateway.ini", &config))
        return 1;
    for (int key = getchar(); key != EOF; key = getchar()) {
        (void)puts(call(app, key));
        (void)fflush(stdout);
    }
    return postbag_app_close(app, 10000) != POSTBAG_OK;
}
