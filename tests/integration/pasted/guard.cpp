/* SPDX-License-Identifier: MIT */
/*
 * Tests postbag.hpp and the C++ example in the C guide. The argument is a URI
 * at which no broker listens.
 */
#include "check.h"

#include <unistd.h>

#include "pasted.inc"

static const char add_row[] = "INSERT INTO alarm VALUES (0)";

template <typename F> static void expect(int code, const char *text, F body)
{
    try {
        body();
    } catch (const postbag_exception &e) {
        CHECK(e.code() == code);
        CHECK(strstr(e.what(), text) != nullptr);
        return;
    }
    CHECK(!"an exception was thrown");
}

static void try_guard(postbag_writer *w, sqlite3 *db)
{
    expect(POSTBAG_EINVAL, "no such table", [&] { raise_alarm(w, "fire"); });
    run(db, "CREATE TABLE alarm(at)");
    expect(POSTBAG_ETOOBIG, "max_payload",
        [&] { raise_alarm(w, std::string(1 << 20, 'x')); });
    try {
        postbag_transaction tx(w);
        run(db, add_row);
        throw 1;
    } catch (int) { // NOLINT(bugprone-empty-catch)
    }
    {
        postbag_transaction left(w);
        run(db, add_row);
    }
    CHECK(count(db, "alarm") == 0);

    postbag_transaction outer(w);
    run(db, add_row);
    expect(POSTBAG_ESTATE, "already", [&] { postbag_transaction inner(w); });
    outer.commit();
    expect(POSTBAG_ENOTXN, "ended", [&] { outer.commit(); });
    raise_alarm(w, std::string("a\0b", 3));
    CHECK(count(db, "alarm") == 2 && count(db, "outbox") == 1);
    CHECK(count(db, "outbox WHERE payload = x'610062'") == 1);
}

static postbag_outcome throws_twice(
    void *, const postbag_command *cmd, postbag_writer *w)
{
    run(postbag_writer_db(w), add_row);
    if (cmd->attempt == 1)
        throw std::runtime_error("jammed");
    if (cmd->attempt == 2)
        throw 1;
    return POSTBAG_DONE;
}

// NOLINTNEXTLINE(bugprone-exception-escape): an exception fails the test
int main(int argc, char **argv)
{
    auto options = postbag_defaults<postbag_config>();
    auto config = postbag_defaults<postbag_app_config>();
    postbag_app *app;

    options.retry_base_ms = 100;
    config.options = &options;
    config.setup = [](void *, postbag_app *a) {
        return postbag_on(
            a->engine, "valve", "c", postbag_catching<throws_twice>, nullptr);
    };
    CHECK(argc == 2);
    CHECK(!postbag_app_open(&app, "gateway.db", argv[1], "gw1", &config));
    try_guard(app->writer, app->db);
    add_command(app->writer, nullptr);
    while (count(app->db, "inbox WHERE state = 'done'") == 0)
        usleep(10000);
    CHECK(count(app->db, "alarm") == 3);
    return postbag_app_close(app, 0) != POSTBAG_EAGAIN;
}
