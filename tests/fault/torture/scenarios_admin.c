/* SPDX-License-Identifier: MIT */
/* Scenarios of tools that create, open or inspect a database. */
#include "scenarios.h"

#include <string.h>

#include "fixture.h"
#include "postbag/admin.h"
#include "postbag/stats.h"

/* ---- creating and opening ----------------------------------------------- */

static int act_init(struct torture *t)
{
    struct postbag_admin_config c;

    fixture_admin_config(t, &c);
    return CALL(t, postbag_admin_init, &c, 4096, &t->why);
}

static void check_init(struct torture *t, int err)
{
    int64_t tables;

    if (!testdb_exists()) {
        EXPECT(t, err != POSTBAG_OK, "there is no database");
        return;
    }
    tables =
        fixture_get(t, "SELECT count(*) FROM sqlite_schema WHERE name IN"
                       " ('outbox', 'inbox', 'outbox_meta', 'outbox_dest')");
    EXPECT(t, tables == 0 || tables == 4, "half done: %lld tables",
        (long long)tables);
    if (err == POSTBAG_OK)
        EXPECT(t, tables == 4, "no tables");
}

static void set_up_nothing(struct torture *t)
{
    (void)t;
}

const struct scenario scenario_init = {.name = "init",
    .base = TESTDB_NONE,
    .set_up = set_up_nothing,
    .act = act_init,
    .check = check_init};

/* Drops the inbox's tables, as another program might. postbag_admin_init must then
 * recreate the tables. In the same transaction, it must add the entry 'recreated'
 * to outbox_meta. */
static void set_up_dropped(struct torture *t)
{
    fixture_admin(t);
    EXPECT(t, postbag_admin_set_profile(t->a, NULL, "aws") == POSTBAG_OK,
        "no profile");
    fixture_app(t);
    testdb_run(t->app, "DROP TABLE inbox; DROP TABLE inbox_sum");
    fixture_close(t);
}

static void check_dropped(struct torture *t, int err)
{
    int64_t parts = fixture_get(t,
        "SELECT count(*) + (SELECT count(*) FROM outbox_meta"
        " WHERE key = 'recreated')"
        " FROM sqlite_schema WHERE name IN ('inbox', 'inbox_sum')");

    EXPECT(t, parts == 3 || (parts == 0 && err != POSTBAG_OK),
        "%s, and %lld of 3 parts", postbag_error_name(err), (long long)parts);
}

const struct scenario scenario_init_dropped = {.name = "init_dropped",
    .base = TESTDB_POPULATED,
    .set_up = set_up_dropped,
    .act = act_init,
    .check = check_dropped,
    .flags = SCENARIO_LONG};

const struct scenario scenario_init_bare = {.name = "init_bare",
    .base = TESTDB_BARE,
    .set_up = set_up_nothing,
    .act = act_init,
    .check = check_init};

static int act_open(struct torture *t)
{
    struct postbag_admin_config c;
    int err;

    fixture_admin_config(t, &c);
    c.writable = t->scenario->detail != NULL;
    err = CALL(t, postbag_admin_open, &t->a, &c, &t->why);
    EXPECT(t, (err == POSTBAG_OK) == (t->a != NULL),
        "the admin handle contradicts the result %s", postbag_error_name(err));
    if (err != POSTBAG_OK)
        return err;
    EXPECT(t, NOTE(t, postbag_admin_fault, t->a)->code == POSTBAG_OK,
        "an error is recorded after a successful open");
    NOTE(t, postbag_admin_close, t->a);
    t->a = NULL;
    return POSTBAG_OK;
}

const struct scenario scenario_admin_open = {.name = "admin_open",
    .base = TESTDB_POPULATED,
    .set_up = set_up_nothing,
    .act = act_open};

const struct scenario scenario_admin_open_writable = {
    .name = "admin_open_writable",
    .base = TESTDB_POPULATED,
    .set_up = set_up_nothing,
    .act = act_open,
    .detail = "writable"};

/* ---- inspecting --------------------------------------------------------- */

static int count_name(void *ctx, const char *name)
{
    struct torture *t = ctx;

    EXPECT(t, name != NULL && name[0] != '\0', "a destination without name");
    t->numbers[0]++;
    return 0;
}

static int count_row(void *ctx, const struct postbag_row *row)
{
    struct torture *t = ctx;

    EXPECT(t, row->topic != NULL && row->topic[0] != '\0',
        "message %lld has no topic", (long long)row->seq);
    EXPECT(t, !postbag_row_is_unconfirmed(row),
        "message %lld is unconfirmed without receipts", (long long)row->seq);
    t->numbers[0]++;
    return 0;
}

static int count_command(void *ctx, const struct postbag_inbox_row *row)
{
    struct torture *t = ctx;

    EXPECT(t, row->topic != NULL && row->id != NULL && row->state != NULL,
        "command %lld lacks a part", (long long)row->arrival);
    t->numbers[0]++;
    return 0;
}

static int destinations(struct torture *t)
{
    int err = CALL(t, postbag_admin_destinations, t->a, count_name, t);

    if (err == POSTBAG_OK)
        EXPECT(t, t->numbers[0] == 2, "%lld destinations",
            (long long)t->numbers[0]);
    return err;
}

static int database(struct torture *t)
{
    struct postbag_database d = {.struct_size = sizeof(d)};
    int err = CALL(t, postbag_admin_database, t->a, &d);

    if (err == POSTBAG_OK)
        EXPECT(t,
            d.inbox_due == 3 && d.inbox_dead == 1 && d.inbox_done == 1 &&
                d.waiting_rows == TESTDB_WAITING && d.page_bytes > 0,
            "numbers: %lld due, %lld wait", (long long)d.inbox_due,
            (long long)d.waiting_rows);
    return err;
}

static int status(struct torture *t)
{
    struct postbag_status s = {.struct_size = sizeof(s)};
    int err = CALL(t, postbag_admin_status, t->a, "main", &s);

    if (err == POSTBAG_OK)
        EXPECT(t,
            s.pending == TESTDB_WAITING && s.held == 1 && s.dead == 1 &&
                s.ledger_gap == 0,
            "numbers: %lld wait, %lld held, %lld dead", (long long)s.pending,
            (long long)s.held, (long long)s.dead);
    return err;
}

static int list(struct torture *t)
{
    const struct postbag_row_filter f = {.struct_size = sizeof(f)};
    int err = CALL(t, postbag_admin_list, t->a, &f, count_row, t);

    if (err != POSTBAG_OK)
        return err;
    EXPECT(t, t->numbers[0] == TESTDB_SETTLED + TESTDB_WAITING, "%lld messages",
        (long long)t->numbers[0]);
    /* The harness records which public functions the tests call. count_row has
     * called postbag_row_is_unconfirmed, so record that call now. Recording resets
     * the harness's error state, so it had to wait until postbag_admin_list had
     * returned. */
    torture_begin(t, "postbag_row_is_unconfirmed");
    return POSTBAG_OK;
}

static int show(struct torture *t)
{
    int err = CALL(t, postbag_admin_show, t->a, NULL, TESTDB_SETTLED + 2, NULL,
        count_row, t);

    if (err == POSTBAG_OK)
        EXPECT(
            t, t->numbers[0] == 1, "%lld messages", (long long)t->numbers[0]);
    return err;
}

static int inbox_list(struct torture *t)
{
    const struct postbag_inbox_filter f = {.struct_size = sizeof(f)};
    int err = CALL(t, postbag_admin_inbox_list, t->a, &f, count_command, t);

    if (err == POSTBAG_OK)
        EXPECT(
            t, t->numbers[0] == 5, "%lld commands", (long long)t->numbers[0]);
    return err;
}

static int count_detail(void *ctx, const struct postbag_inbox_detail *command)
{
    struct torture *t = ctx;

    (void)command;
    t->numbers[0]++;
    return 0;
}

static int inbox_show(struct torture *t)
{
    int err =
        CALL(t, postbag_admin_inbox_show, t->a, 1, NULL, 0, count_detail, t);

    if (err == POSTBAG_OK)
        EXPECT(
            t, t->numbers[0] == 1, "%lld commands", (long long)t->numbers[0]);
    return err;
}

static int count_lost(void *ctx, const struct postbag_lost *lost)
{
    struct torture *t = ctx;

    t->numbers[0] += lost->messages;
    return 0;
}

static int lost_list(struct torture *t)
{
    const struct postbag_lost_filter f = {.struct_size = sizeof(f)};

    return CALL(t, postbag_admin_lost_list, t->a, &f, count_lost, t);
}

static int backlog(struct torture *t)
{
    struct postbag_backlog b = {.struct_size = sizeof(b)};

    return CALL(t, postbag_admin_backlog, t->a, NULL, &b);
}

static int schema(struct torture *t)
{
    struct postbag_schema s = {.struct_size = sizeof(s)};

    return CALL(t, postbag_admin_schema, t->a, &s);
}

static int check_consumer(void *ctx, const struct postbag_consumer *c)
{
    EXPECT((struct torture *)ctx, c->name[0] != '\0', "a consumer of no name");
    return 0;
}

static int consumers(struct torture *t)
{
    struct postbag_stats losses = {.struct_size = sizeof(losses)};
    int err = CALL(t, postbag_admin_consumer_known, t->a, "mistyped");

    EXPECT(t, err != POSTBAG_OK, "an unknown consumer is known");
    if (err != POSTBAG_ENOTFOUND)
        return err;
    err = CALL(t, postbag_admin_losses, t->a, NULL, &losses);
    if (err != POSTBAG_OK)
        return err;
    return CALL(t, postbag_admin_consumers, t->a, check_consumer, t);
}

static int live_path(struct torture *t)
{
    char path[300];

    return CALL(
        t, postbag_admin_live_path, t->a, "/run/x", NULL, path, sizeof(path));
}

static int note_finding(
    void *ctx, const char *check, const char *dest, const char *text)
{
    struct torture *t = ctx;

    (void)check;
    (void)dest;
    t->numbers[1] += injector_fault() == NULL || injector_failure_count() == 0;
    EXPECT(t, t->numbers[1] == 0, "verify finds: %s", text);
    t->numbers[2]++;
    return 0;
}

static int note_ledger(
    void *ctx, const char *dest, const struct postbag_status *s)
{
    struct torture *t = ctx;

    EXPECT(t, dest != NULL && s->ledger_gap == 0, "a ledger with a gap");
    t->numbers[0]++;
    return 0;
}

/* postbag_admin_verify may report unreadable data as a finding instead of an
 * error. If it succeeds without a finding, it must have checked the ledgers of
 * both destinations. */
static int verify(struct torture *t)
{
    const struct postbag_verify v = {.struct_size = sizeof(v),
        .ctx = t,
        .finding = note_finding,
        .ledger = note_ledger};
    int err;

    t->numbers[2] = 0;
    err = CALL(t, postbag_admin_verify, t->a, &v);
    if (err == POSTBAG_OK)
        EXPECT(t, t->numbers[0] == 2 || t->numbers[2] > 0, "%lld ledgers",
            (long long)t->numbers[0]);
    return err;
}

typedef int (*look)(struct torture *t);

struct looking {
    look at;
};

static int act_look(struct torture *t)
{
    const struct looking *l = t->scenario->detail;

    t->numbers[0] = 0;
    return l->at(t);
}

#define LOOK(what) \
    const struct scenario scenario_##what = {.name = #what, \
        .base = TESTDB_POPULATED, \
        .set_up = fixture_admin, \
        .act = act_look, \
        .detail = &(const struct looking){what}}

LOOK(destinations);
LOOK(database);
LOOK(status);
LOOK(list);
LOOK(show);
LOOK(inbox_list);
LOOK(inbox_show);
LOOK(lost_list);
LOOK(backlog);
LOOK(consumers);
LOOK(live_path);
LOOK(verify);
LOOK(schema);
