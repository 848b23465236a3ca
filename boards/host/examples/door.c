/* SPDX-License-Identifier: MIT */
#include <postbag/app.h>
#include <sqlite3.h>
#include <stdio.h>

/* Stores the row and the message, or neither.  Returns 0 on success. */
static int door_opened(struct postbag_writer *w, const char *topic)
{
    const char *sql = "CREATE TABLE IF NOT EXISTS door(opened_at TEXT);"
                      "INSERT INTO door VALUES (datetime())";
    int failed = postbag_begin(w) ||
                 sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) ||
                 postbag_put_text(w, topic, "open");
    int err = postbag_end(w, failed); /* commits, or rolls back */

    if (err)
        fprintf(stderr, "cannot store: %s\n", postbag_writer_fault(w)->text);
    return err;
}

int main(int argc, char **argv)
{
    const char *uri = argc > 1 ? argv[1] : "tcp://127.0.0.1:1883";
    struct postbag_app *app;

    if (postbag_app_open(&app, "gateway.db", uri, "gw1", NULL))
        return 1;
    int err = door_opened(app->writer, "gw/gw1/evt/door");
    /* Fails if not delivered in 5 s.  The next run sends what is left. */
    return postbag_app_close(app, 5000) || err;
}
