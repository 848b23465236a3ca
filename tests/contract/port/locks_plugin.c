/* SPDX-License-Identifier: MIT */
/* A plugin that contains Postbag, and queues one message on its host's connection. */
#include "postbag/linux.h"
#include "postbag/postbag.h"

int plugin_put(struct sqlite3 *db);

int plugin_put(struct sqlite3 *db)
{
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = db, .port = postbag_linux_port()};
    struct postbag_writer *w;
    int err = postbag_writer_open(&w, &c, NULL);

    if (err == POSTBAG_OK)
        err = postbag_end(w, postbag_begin(w) || postbag_put_text(w, "t", ""));
    postbag_writer_close(w);
    return err;
}
