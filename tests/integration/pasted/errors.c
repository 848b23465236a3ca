/* SPDX-License-Identifier: MIT */
/*
 * Runs the example functions from the README and the headers through each kind
 * of error. The argument is a URI at which no broker listens.
 */
#include "check.h"

#include <postbag/linux.h>

#define main readme_main
#include "pasted.inc"
#undef main

static const char add_row[] = "INSERT INTO door VALUES (0)";

static void check_rows(sqlite3 *db, int doors, int messages)
{
    CHECK(sqlite3_get_autocommit(db));
    CHECK(count(db, "door") == doors);
    CHECK(count(db, "outbox") == messages);
}

static void try_readme(struct postbag_app *app)
{
    struct postbag_writer *w = app->writer;
    sqlite3 *other;

    CHECK(door_opened(w, "a") == POSTBAG_OK);
    CHECK(door_opened(w, "a/#") == POSTBAG_EINVAL);
    run(app->db, "ALTER TABLE door ADD extra");
    CHECK(door_opened(w, "a") == POSTBAG_EINVAL);
    run(app->db, "ALTER TABLE door DROP extra");

    CHECK(!sqlite3_open("gateway.db", &other));
    sqlite3_busy_timeout(other, 5000);
    run(other, "BEGIN IMMEDIATE");
    sqlite3_busy_timeout(app->db, 1);
    CHECK(door_opened(w, "a") == POSTBAG_EBUSY);
    sqlite3_busy_timeout(app->db, 5000);
    CHECK(!sqlite3_close(other));

    CHECK(door_opened(w, "a") == POSTBAG_OK);
    check_rows(app->db, 2, 2);
}

static void try_store_once(struct postbag_app *app)
{
    struct postbag_id id;
    struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "#", .id = &id};

    CHECK(!postbag_id_new(postbag_linux_port(), &id));
    CHECK(store_once(app->writer, add_row, &m, 0) == POSTBAG_EINVAL);
    m.topic = "a";
    CHECK(store_once(app->writer, add_row, &m, 1) == POSTBAG_OK);
    CHECK(store_once(app->writer, add_row, &m, 1) == POSTBAG_OK);
    check_rows(app->db, 3, 3);
}

static void try_pull(struct postbag_app *app)
{
    struct postbag_writer *w = app->writer;

    add_command(w, "gw/gw1/res/a");
    add_command(w, NULL);
    CHECK(!pull(w, add_row) && !pull(w, add_row));
    CHECK(pull(w, add_row) == POSTBAG_ENOTFOUND);
    add_command(w, "gw/gw1/res/a");
    CHECK(!pull(w, "INSERT INTO door VALUES (0); no SQL"));
    CHECK(count(app->db, "inbox WHERE error LIKE '%syntax error'") == 1);
    CHECK(count(app->db, "inbox WHERE state = 'done'") == 2);
    run(app->db,
        "UPDATE inbox SET attempts = 11, due_ms = NULL, due_boot = NULL"
        " WHERE state = 'due'");
    CHECK(!pull(w, "no SQL"));
    CHECK(count(app->db, "inbox_reply WHERE status = 'failed'") == 1);
    run(app->db, "DELETE FROM inbox_reply");
    check_rows(app->db, 5, 4);
}

static void try_serve(struct postbag_app *app)
{
    struct postbag_request r = {
        .struct_size = sizeof(r), .consumer = "http", .id = "1", .id_len = 1};
    struct postbag_claim claim = {.struct_size = sizeof(claim)};

    CHECK(serve(app->writer, &r, "no SQL", "ok", &claim) == POSTBAG_EINVAL);
    CHECK(!serve(app->writer, &r, add_row, "ok", &claim));
    CHECK(claim.is == POSTBAG_CLAIM_NEW);
    CHECK(!serve(app->writer, &r, add_row, "ok", &claim));
    CHECK(claim.is == POSTBAG_CLAIM_DONE && claim.result_len == 2);
    check_rows(app->db, 6, 4);
}

static void try_full_outbox(struct postbag_app *app)
{
    int stored = 0;

    while (store(app->writer, add_row, "open") == POSTBAG_OK)
        stored++;
    CHECK(door_opened(app->writer, "a") == POSTBAG_EFULL);
    check_rows(app->db, 6 + stored, 4 + stored);
    add_command(app->writer, "gw/gw1/res/a");
    CHECK(!pull(app->writer, add_row));
    CHECK(count(app->db, "door") == 7 + stored);
    CHECK(count(app->db, "inbox_reply WHERE status IS NULL") == 1);
}

int main(int argc, char **argv)
{
    struct postbag_config options = {.struct_size = sizeof(options),
        .max_rows = 16,
        .reply_topics = "gw/gw1/res/#"};
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .options = &options};
    struct postbag_app *app;

    CHECK(argc == 2);
    CHECK(!postbag_app_open(&app, "gateway.db", argv[1], "gw1", &config));
    try_readme(app);
    try_store_once(app);
    try_pull(app);
    try_serve(app);
    try_full_outbox(app);
    return postbag_app_close(app, 0) != POSTBAG_EAGAIN;
}
