/* SPDX-License-Identifier: MIT */
/* See pump.h. */
#include "pump.h"

#include <stdio.h>
#include <time.h>

#include "names.h"
#include "postbag/inbox.h"
#include "sql.h"

/* ---- the mock of the hardware ------------------------------------------ */

/* Returns 0 on success. */
static int switch_pump(
    const char *db_path, const char *to, const struct postbag_command *cmd)
{
    char *path = sqlite3_mprintf("%s-pump.log", db_path);
    FILE *log = path == NULL ? NULL : fopen(path, "ae");

    sqlite3_free(path);
    if (log == NULL)
        return 1;
    int len =
        fprintf(log, "%s %.*s\n", to, (int)cmd->id_len, (const char *)cmd->id);
    return fclose(log) != 0 || len < 0;
}

/* Delivers ten litres a second. Returns 0 on success. */
static int pump(
    const char *db_path, int litres, const struct postbag_command *cmd)
{
    const struct timespec time = {
        .tv_sec = litres / 10, .tv_nsec = litres % 10 * 100000000L};

    if (switch_pump(db_path, "on", cmd) != 0)
        return 1;
    int failed = nanosleep(&time, NULL);
    return switch_pump(db_path, "off", cmd) != 0 || failed;
}

/* ---- the action -------------------------------------------------------- */

/* Returns 0 unless the arguments are like {"litres":5}. */
static int read_litres(
    struct postbag_writer *w, const struct postbag_command *cmd)
{
    const char *arguments = postbag_arguments(w, cmd);
    sqlite3_stmt *select;

    if (sql_prepare(postbag_writer_db(w), &select,
            "SELECT value FROM json_each(?1) WHERE key = 'litres'"
            " AND type = 'integer' AND value BETWEEN 1 AND 100") != POSTBAG_OK)
        return 0;
    sqlite3_bind_text(select, 1, arguments, -1, SQLITE_STATIC);
    int litres =
        sqlite3_step(select) == SQLITE_ROW ? sqlite3_column_int(select, 0) : 0;
    (void)sqlite3_finalize(select);
    return litres;
}

static enum postbag_outcome dose(
    void *db_path, const struct postbag_command *cmd, struct postbag_writer *w)
{
    int litres = read_litres(w, cmd);

    if (litres == 0)
        return postbag_reject(cmd, "litres must be an integer from 1 to 100");
    return pump(db_path, litres, cmd) == 0 ? POSTBAG_DONE : POSTBAG_RETRY;
}

static enum postbag_outcome reject_unknown(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    return postbag_reject(cmd, "unknown command");
}

int pump_register(struct postbag *engine, char *db_path)
{
    const struct postbag_action action = {
        .struct_size = sizeof(action), .run = dose, .ctx = db_path};
    /* Actions belong to the consumer of this name, which needs a handler. */
    int err = postbag_on(engine, "commands", TOPIC_DOSE, reject_unknown, NULL);

    return err == POSTBAG_OK ? postbag_on_action(engine, "dose", &action) : err;
}
