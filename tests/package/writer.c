/* SPDX-License-Identifier: MIT */
/* A program that only puts, and leaves sending to a relay in another process. The
 * tests link it to see which parts of the libraries it needs. */
#include <sqlite3.h>

#include "postbag/linux.h"
#include "postbag/postbag.h"

int main(int argc, char **argv)
{
    struct postbag_writer_config config = {
        .struct_size = sizeof(config), .port = postbag_linux_port()};
    struct postbag_message message = {
        .struct_size = sizeof(message), .topic = "gw/gw1/evt/door"};
    struct postbag_writer *w;
    int err;

    if (argc != 2 || sqlite3_open(argv[1], &config.db) != SQLITE_OK ||
        sqlite3_busy_timeout(config.db, 5000) != SQLITE_OK ||
        postbag_writer_open(&w, &config, NULL) != POSTBAG_OK)
        return 1;
    err = postbag_begin(w);
    if (err == POSTBAG_OK)
        err = postbag_put(w, &message, NULL);
    if (err == POSTBAG_OK)
        err = postbag_commit(w);
    postbag_writer_close(w);
    return sqlite3_close(config.db) != SQLITE_OK || err != POSTBAG_OK;
}
