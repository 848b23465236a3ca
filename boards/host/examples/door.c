/* SPDX-License-Identifier: MIT */
#include <postbag/app.h>
#include <sqlite3.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    const char *uri = argc > 1 ? argv[1] : "tcp://127.0.0.1:1883";
    const char *sql = "CREATE TABLE IF NOT EXISTS door(opened_at TEXT);"
                      "INSERT INTO door VALUES (datetime())";
    struct postbag_app *app;

    if (postbag_app_open(&app, "gateway.db", uri, "gw1", NULL))
        return 1;
    /* The row and the message are both stored, or neither is. */
    int failed = postbag_begin(app->writer) ||
                 sqlite3_exec(app->db, sql, NULL, NULL, NULL) ||
                 postbag_put_text(app->writer, "gw/gw1/evt/door", "open") ||
                 postbag_commit(app->writer);
    if (failed)
        printf("not stored: %s\n", postbag_writer_fault(app->writer)->text);
    /* Wait up to 5 s for delivery.  The next run sends what is left. */
    return postbag_app_close(app, 5000) || failed;
}
