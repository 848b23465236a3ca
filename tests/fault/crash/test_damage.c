/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Damages databases at random (damage.h), and checks the following:
 *
 * - The firmware, the relay, the tools and the salvage neither crash nor loop
 *   endlessly.
 * - The relay publishes only messages that were put, with unchanged content. There
 *   is one exception: SQLite cannot detect overwritten bytes inside a row. Messages
 *   with such damage are only counted.
 * - A salvage leaves the damaged file unchanged. It creates a sound database with
 *   all rows from the undamaged pages.
 * - The salvaged messages are delivered with their original ids.
 *
 * There are 200 trials, 400 with POSTBAG_FULL and 6000 with POSTBAG_PROVE. Set
 * POSTBAG_SEED to repeat one trial.
 */
#include <sqlite3.h>
#include <stdlib.h>
#include <unistd.h>

#include "damage_case.h"
#include "postbag/admin.h"
#include "proof.h"
#include "seed.h"

enum { ORIGINALS = 8, FEW = 200, FULL = 400, MANY = 6000 };

static struct original originals[ORIGINALS];
/* The seed of the running trial, or 0 between trials. It is printed if the trial
 * fails. */
static uint64_t unfinished_seed;

struct damage_totals damage_totals;

/* ---- what may be published --------------------------------------------- */

static const struct known *find(const struct original *o, const char *id)
{
    for (size_t i = 0; i < o->count; i++)
        if (strcmp(o->known[i].id, id) == 0)
            return &o->known[i];
    return NULL;
}

static int is_as_put(const struct known *k, const struct fake_sent *s)
{
    size_t len = s->payload_len < sizeof(s->payload) ? s->payload_len
                                                     : sizeof(s->payload) - 1;

    return k != NULL && strcmp(k->topic, s->topic) == 0 &&
           k->len == s->payload_len &&
           memcmp(k->payload, s->payload,
               len < sizeof(k->payload) - 1 ? len : sizeof(k->payload) - 1) ==
               0;
}

static int was_put_now(const struct damage_trial *t, const struct fake_sent *s)
{
    for (size_t i = 0; i < t->put_count; i++)
        if (strcmp(t->put[i], s->id) == 0)
            return strcmp(s->topic, "firmware") == 0;
    return 0;
}

void check_sent(void *ctx, const struct fake_sent *s)
{
    struct damage_trial *t = ctx;

    damage_totals.published++;
    if (is_as_put(find(t->o, s->id), s) || was_put_now(t, s) ||
        (t->d.kind == DAMAGE_WAL_OTHER && is_as_put(find(t->other, s->id), s)))
        return;
    if (t->d.overwritten > 0) {
        damage_totals.in_place++;
        return;
    }
    TRIAL_FAILS(
        t, "published, and never put: %s %s %s", s->id, s->topic, s->payload);
}

/* ---- components that run on the damaged database ------------------------ */

static void run_firmware(struct damage_trial *t)
{
    struct sqlite3 *db = NULL;
    struct postbag_writer *w = NULL;
    struct postbag_writer_config c = {.struct_size = sizeof(c),
        .port = &t->w.sim.port,
        .allow_no_busy_timeout = 1};
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "firmware",
        .payload = "x",
        .payload_len = 1};
    struct postbag_id id;

    if (sqlite3_open(t->w.t.path, &db) != SQLITE_OK)
        goto end;
    c.db = db;
    if (postbag_writer_open(&w, &c, NULL) != POSTBAG_OK)
        goto end;
    while (t->put_count < COUNT(t->put)) {
        if (postbag_begin(w) != POSTBAG_OK)
            break;
        (void)sqlite3_exec(
            db, "UPDATE state SET note = 'on' WHERE n = 7", NULL, NULL, NULL);
        if (postbag_put(w, &m, &id) != POSTBAG_OK) {
            postbag_rollback(w);
            break;
        }
        postbag_id_format(&id, t->put[t->put_count++]);
        if (postbag_commit(w) != POSTBAG_OK)
            break;
    }
end:
    postbag_writer_close(w);
    (void)sqlite3_close_v2(db);
}

/* Runs a relay on the damaged database, if it opens. relay_run_ms fails the test
 * if the engine is in a busy loop. */
static void run_relay(struct damage_trial *t)
{
    struct relay r;

    relay_init(&r, &t->w);
    r.out->auto_settle = 1;
    r.out->on_send = check_sent;
    r.out->on_send_ctx = t;
    if (relay_may_open(&r) != POSTBAG_OK) {
        damage_totals.refused++;
        return;
    }
    relay_run_ms(&r, 3000);
    relay_close(&r);
}

static int count_finding(
    void *ctx, const char *check, const char *dest, const char *text)
{
    struct damage_trial *t = ctx;

    (void)check;
    (void)dest;
    (void)text;
    t->findings++;
    return 0;
}

static int look_at(void *ctx, const struct postbag_row *row)
{
    (void)ctx;
    (void)row;
    return 0;
}

static void run_tools(struct damage_trial *t)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = t->w.t.path,
        .port = &t->w.sim.port,
        .writable = 1};
    const struct postbag_verify v = {
        .struct_size = sizeof(v), .ctx = t, .finding = count_finding};
    const struct postbag_row_filter all = {.struct_size = sizeof(all)};
    struct postbag_status status = {.struct_size = sizeof(status)};
    struct postbag_database file = {.struct_size = sizeof(file)};
    struct postbag_admin *a;
    int errors = 0;

    if (postbag_admin_open(&a, &c, NULL) != POSTBAG_OK)
        return;
    errors += postbag_admin_verify(a, &v) != POSTBAG_OK;
    errors += postbag_admin_status(a, "main", &status) != POSTBAG_OK;
    errors += postbag_admin_database(a, &file) != POSTBAG_OK;
    errors += postbag_admin_list(a, &all, look_at, NULL) != POSTBAG_OK;
    errors += postbag_admin_requeue(a, NULL, 0, NULL, NULL) != POSTBAG_OK;
    /* These calls may fail on a damaged database, but they must not crash. */
    (void)errors;
    postbag_admin_close(a);
}

/* ---- a trial ----------------------------------------------------------- */

static void run_trial(struct damage_trial *t, uint64_t seed)
{
    uint64_t state = seed;

    memset(t, 0, sizeof(*t));
    t->seed = unfinished_seed = seed;
    t->o = &originals[damage_random(&state) % ORIGINALS];
    t->other = &originals[damage_random(&state) % ORIGINALS];
    damage_make(&t->d, t->o, t->other, &state);
    damage_totals.trials++;
    damage_totals.of_kind[t->d.kind]++;
    tempdb_make(&t->w.t);
    sim_port_init(&t->w.sim);
    (void)snprintf(t->saved, sizeof(t->saved), "%s/saved", t->w.t.folder);
    damage_write(&t->d, t->w.t.path);
    run_salvage(t);
    damage_write(&t->d, t->w.t.path);
    run_firmware(t);
    run_relay(t);
    if (seed % 2 == 1)
        run_tools(t);
    world_remove(&t->w);
    damage_free(&t->d);
    unfinished_seed = 0;
}

static unsigned trials_wanted(void)
{
    if (getenv("POSTBAG_PROVE") != NULL)
        return MANY;
    return getenv("POSTBAG_FULL") != NULL ? FULL : FEW;
}

PLAIN_CASE(test_damaged_database_causes_no_crash_or_invented_message)
{
    const char *given = getenv("POSTBAG_SEED");
    uint64_t first =
        given == NULL ? test_first_seed(1) : strtoull(given, NULL, 10);
    unsigned trials = given == NULL ? trials_wanted() : 1;
    struct damage_trial t;

    for (unsigned i = 0; i < trials; i++)
        run_trial(&t, first + i);
    print_message("%u salvaged (%u whole), %u relays refused, %u published (%u"
                  " changed in place), %u rows had to be saved\n",
        damage_totals.salvaged, damage_totals.whole, damage_totals.refused,
        damage_totals.published, damage_totals.in_place,
        damage_totals.expected);
    for (int k = 0; k < DAMAGE_KINDS; k++)
        print_message("  %s: %u, not readable %u\n",
            damage_name((enum damage_kind)k), damage_totals.of_kind[k],
            damage_totals.lost_of_kind[k]);
    proof_say("F19_damage", trials, first, first + trials - 1);
}

/* ---- controls ---------------------------------------------------------- */

enum { CONTROLS = 8 };

static void begin_control(
    struct damage_trial *t, struct original *o, unsigned i)
{
    uint64_t state = i;

    memset(t, 0, sizeof(*t));
    t->is_control = 1;
    t->o = t->other = o;
    /* Draw random damage until it hits the -shm file. Such damage loses no
     * data, so only the control's deliberate fault can make a check fail. */
    do {
        damage_free(&t->d);
        damage_make(&t->d, o, o, &state);
    } while (t->d.kind != DAMAGE_SHM);
    tempdb_make(&t->w.t);
    sim_port_init(&t->w.sim);
    (void)snprintf(t->saved, sizeof(t->saved), "%s/saved", t->w.t.folder);
    damage_write(&t->d, t->w.t.path);
}

static void end_control(struct damage_trial *t)
{
    world_remove(&t->w);
    damage_free(&t->d);
}

/* A control for the check of sent messages. It alters the expected topic of one
 * message. When the relay sends that message, the check must report that it was
 * never put. */
PLAIN_CASE(test_check_detects_a_sent_message_that_was_never_put)
{
    unsigned hits = 0;
    struct damage_trial t;

    for (unsigned i = 0; i < CONTROLS; i++) {
        struct original *o = &originals[i % ORIGINALS];
        struct known *k = &o->known[o->count - 1 - i];
        char topic = k->topic[0];

        begin_control(&t, o, i);
        k->topic[0] = '?';
        run_relay(&t);
        k->topic[0] = topic;
        hits += t.noticed > 0;
        end_control(&t);
    }
    assert_int_equal(hits, CONTROLS);
    proof_control("F19_damage", "never_put", hits, CONTROLS);
}

/* A control for the check of the salvage. It zeroes a page but does not record the
 * page as damaged. The check therefore expects the page's rows in the salvaged
 * database, and must notice that they are missing. */
PLAIN_CASE(test_check_detects_rows_that_the_salvage_lost)
{
    unsigned hits = 0;
    struct damage_trial t;

    for (unsigned i = 0; i < CONTROLS; i += 2) {
        struct original *o = &originals[i % ORIGINALS];
        const struct known *k = &o->known[o->count / 2 + i];

        begin_control(&t, o, i);
        t.d.kind = DAMAGE_ZERO_PAGE;
        memset(t.d.db.at + (k->page - 1) * o->page_size, 0, o->page_size);
        damage_write(&t.d, t.w.t.path);
        t.seed = 3;
        run_salvage(&t);
        hits += t.noticed > 0;
        end_control(&t);
    }
    assert_int_equal(hits, CONTROLS / 2);
    proof_control("F19_damage", "lost_page", hits, CONTROLS / 2);
}

static int set_up(void **state)
{
    (void)state;
    for (unsigned i = 0; i < ORIGINALS; i++)
        original_make(&originals[i], i);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    if (unfinished_seed != 0)
        print_error("POSTBAG_SEED=%llu\n", (unsigned long long)unfinished_seed);
    for (unsigned i = 0; i < ORIGINALS; i++)
        original_free(&originals[i]);
    return 0;
}

int main(void)
{
    return run_case_group("tests", set_up, tear_down);
}
