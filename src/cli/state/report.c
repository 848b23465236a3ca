/* SPDX-License-Identifier: MIT */
/* See report.h. */
#include "state/report.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/when.h"
#include "state/run_dir.h"

const char *report_lease_name(int lease)
{
    static const char *const names[] = {
        [POSTBAG_LEASE_NONE] = "none",
        [POSTBAG_LEASE_VALID] = "valid",
        [POSTBAG_LEASE_EXPIRED] = "expired",
        [POSTBAG_LEASE_OLD_BOOT] = "old boot",
    };

    return names[lease];
}

const char *report_relay_name(int relay)
{
    static const char *const names[] = {
        [RELAY_UNKNOWN] = "unknown",
        [RELAY_STOPPED] = "stopped",
        [RELAY_RUNS] = "running",
    };

    return names[relay];
}

const char *report_run_dir(const struct report *r)
{
    return r->args->run_dir == NULL ? RUN_DIR_DEFAULT : r->args->run_dir;
}

int report_link_is_known(const struct report *r)
{
    return r->live.is_known && r->relay != RELAY_STOPPED;
}

const char *report_link_name(const struct report *r)
{
    if (r->relay == RELAY_STOPPED)
        return "down";
    return r->live.is_known ? r->live.link : "unknown";
}

int report_bulk_waits(const struct report *r)
{
    return report_link_is_known(r) && r->live.stats.bulk_waits;
}

const char *report_refusal(const struct report *r)
{
    return report_link_is_known(r) && r->live.refusal[0] != '\0'
               ? r->live.refusal
               : NULL;
}

const char *report_waiting_for(const struct report *r)
{
    const struct live *l = &r->live;

    if (!report_link_is_known(r) || r->status.pending == 0)
        return NULL;
    if (l->jitter)
        return "the start jitter";
    if (strcmp(l->link, "up") != 0)
        return "a connection";
    /* while answers come, a full window only sets the rate */
    if (l->needs_receipts &&
        (l->unanswered_ms != 0 || report_empty_in_ms(r) < 0))
        return "receipts";
    if (l->batch_wait_ms > 0 && r->due_age_ms == 0 && l->stats.in_flight == 0 &&
        r->status.pending > l->unsaved && !r->status.paused &&
        !l->stats.bulk_waits)
        return "a fuller batch";
    return NULL;
}

int64_t report_unsaved(const struct report *r)
{
    const struct live *l = &r->live;

    /* the file can be a second older than the database */
    if (!report_link_is_known(r) || when_boot_ms() >= l->save_ms ||
        l->unsaved > r->status.pending)
        return 0;
    return l->unsaved;
}

int64_t report_drain_rate(const struct report *r)
{
    return report_link_is_known(r) ? r->live.rate_milli : -1;
}

int64_t report_empty_in_ms(const struct report *r)
{
    int64_t gain = report_drain_rate(r) - r->status.put_rate_milli;

    if (r->status.pending == 0)
        return 0;
    if (r->status.paused || report_bulk_waits(r))
        return -1;
    if (report_drain_rate(r) < 0 || r->status.put_rate_milli < 0 || gain <= 0)
        return -1;
    return r->status.pending * 1000000 / gain;
}

int64_t survey_fill(const struct survey *s)
{
    const struct postbag_database *d = &s->database;
    int64_t fill = d->rows_fill > d->bytes_fill ? d->rows_fill : d->bytes_fill;

    return d->disk_fill > fill ? d->disk_fill : fill;
}

void certificate_plain(const char *whose, int64_t end_s)
{
    int64_t left_ms = end_s * 1000 - when_wall_ms();
    struct words at;
    struct words w;

    if (end_s == 0)
        return;
    (void)printf(
        "certificate  %s, expires %s", whose, words_time(&at, end_s * 1000));
    if (left_ms > 0)
        (void)printf(" (in %s)\n", words_span(&w, left_ms));
    else
        (void)puts(" (EXPIRED)");
}

/* ---- gathering --------------------------------------------------------- */

static int note(struct survey *s, int err, const struct postbag_fault *why)
{
    if (err == POSTBAG_OK)
        return CLI_OK;
    /* of an outbox that could be opened: one of its tables is not as it was */
    if (err != POSTBAG_ECORRUPT && !cli_is_no_database(why) &&
        (err != POSTBAG_ESCHEMA || s->admin == NULL))
        return cli_fail(s->args->words[0], why);
    s->may_be_encrypted = err == POSTBAG_ESQLITE;
    if (s->damage[0] == '\0')
        (void)snprintf(
            s->damage, sizeof(s->damage), "%s%s", why->text, cli_advice(why));
    return CLI_OK;
}

int survey_note(struct survey *s, int err)
{
    return note(s, err, postbag_admin_fault(s->admin));
}

/* Bulk is due from when its window opens.  What a whole window has left behind
 * stays due after it: the window is too short, or the link was down. */
static int64_t since_window_ms(const struct report *r, int64_t age_ms)
{
    const struct postbag_stats *s = &r->live.stats;
    int64_t opened_ms = when_boot_ms() - (int64_t)s->bulk_began_s * 1000;

    return s->bulk_began_s != 0 && opened_ms < age_ms ? opened_ms : age_ms;
}

/* Nor is it due while it may wait for a fuller batch. */
static int64_t since_due_ms(const struct report *r, int64_t age_ms)
{
    int64_t wait_ms = r->live.batch_wait_ms;

    return since_window_ms(r, age_ms > wait_ms ? age_ms - wait_ms : 0);
}

static int64_t bulk_due_ms(const struct report *r)
{
    int64_t age_ms = r->status.oldest_age_ms;

    if (since_window_ms(r, age_ms) == age_ms && r->live.stats.bulk_waits)
        return 0;
    return since_due_ms(r, age_ms);
}

static int read_due_age(struct survey *s, struct report *r)
{
    struct postbag_backlog b = {.struct_size = sizeof(b)};
    int64_t bulk_ms = bulk_due_ms(r);
    int err;

    r->unconfirmed_due_ms = r->status.unconfirmed_age_ms;
    if (report_link_is_known(r))
        r->unconfirmed_due_ms = since_due_ms(r, r->unconfirmed_due_ms);
    r->due_age_ms = r->status.oldest_age_ms;
    if (!report_link_is_known(r) || bulk_ms == r->due_age_ms)
        return POSTBAG_OK;
    err = postbag_admin_backlog(s->admin, r->dest, &b);
    r->due_age_ms = b.urgent_age_ms > bulk_ms ? b.urgent_age_ms : bulk_ms;
    return err;
}

/* An earlier relay may have left a file elsewhere, so the newest one wins. */
static int read_live_in(struct survey *s, struct report *r, const char *folder)
{
    char path[sizeof(r->live_path)];
    struct live live;
    int err =
        postbag_admin_live_path(s->admin, folder, r->dest, path, sizeof(path));

    if (err != POSTBAG_OK)
        return err;
    live_read(&live, path);
    if (!r->live.is_known ||
        (live.is_known && live.written_ms > r->live.written_ms)) {
        r->live = live;
        memcpy(r->live_path, path, sizeof(path));
    }
    return POSTBAG_OK;
}

static int read_live_of(struct survey *s, struct report *r, uid_t user)
{
    char folder[RUN_DIR_BYTES];
    int err = POSTBAG_OK;

    for (int i = 0; err == POSTBAG_OK && run_dir_of_user(user, i, folder); i++)
        err = read_live_in(s, r, folder);
    return err;
}

static int read_live(struct survey *s, struct report *r)
{
    struct stat db;
    int err = read_live_in(s, r, report_run_dir(r));

    if (err != POSTBAG_OK || s->args->run_dir != NULL)
        return err;
    err = read_live_of(s, r, geteuid());
    if (err == POSTBAG_OK && stat(s->args->words[0], &db) == 0 &&
        db.st_uid != geteuid())
        err = read_live_of(s, r, db.st_uid);
    return err;
}

static int is_hung(const struct report *r)
{
    enum { SLOW_STEP_MS = 15000 };
    const struct live *l = &r->live;

    return report_link_is_known(r) && l->heartbeat_ms > 0 &&
           l->written_ms >= 0 && l->written_ms < when_boot_ms() &&
           when_boot_ms() - l->written_ms - SLOW_STEP_MS > l->heartbeat_ms;
}

static int read_dest(struct survey *s, struct report *r)
{
    int err;

    r->relay = live_relay(s->args->words[0], r->dest);
    if (s->admin == NULL)
        return CLI_OK;
    err = read_live(s, r);
    if (err != POSTBAG_OK)
        return survey_note(s, err);
    r->is_hung = is_hung(r);
    err = postbag_admin_status(s->admin, r->dest, &r->status);
    r->has_status = err == POSTBAG_OK;
    if (r->has_status)
        err = read_due_age(s, r);
    if (err == POSTBAG_OK)
        err = postbag_admin_losses(s->admin, r->dest, &r->losses);
    return survey_note(s, err);
}

/* Names first: an admin is not used from its own callbacks. */
static int add_dest(void *ctx, const char *dest)
{
    struct survey *s = ctx;
    struct report *r = s->dests + s->count;

    s->has_more = s->count == SURVEY_DESTS;
    if (s->has_more)
        return cli_complain(
            1, "more than %d destinations: see --dest", SURVEY_DESTS);
    s->count++;
    r->args = s->args;
    r->status.struct_size = sizeof(r->status);
    r->losses.struct_size = sizeof(r->losses);
    (void)snprintf(r->dest, sizeof(r->dest), "%s", dest);
    return 0;
}

static int read_database(struct survey *s)
{
    int err = postbag_admin_database(s->admin, &s->database);
    int code = survey_note(s, err);

    s->has_database = err == POSTBAG_OK;
    if (code != CLI_OK || s->args->dest != NULL)
        return code;
    err = postbag_admin_destinations(s->admin, add_dest, s);
    return err < 0 ? survey_note(s, err) : CLI_OK;
}

int survey_take(struct survey *s, const struct args *args)
{
    const struct postbag_admin_config config = cli_config(args, 0);
    struct postbag_fault why = {0};
    int code = cli_find(args);

    memset(s, 0, sizeof(*s));
    s->args = args;
    s->database.struct_size = sizeof(s->database);
    if (code == CLI_OK)
        code = note(s, postbag_admin_open(&s->admin, &config, &why), &why);
    if (s->admin != NULL)
        code = read_database(s);
    if (s->count == 0)
        (void)add_dest(s, args->dest == NULL ? "main" : args->dest);
    for (int i = 0; i < s->count && code == CLI_OK; i++)
        code = read_dest(s, &s->dests[i]);
    return code;
}

static int note_failed(void *ctx, const struct postbag_inbox_row *row)
{
    struct survey *s = ctx;

    if (row->error == NULL || row->arrival < s->failed_arrival)
        return 0;
    s->failed_arrival = row->arrival;
    (void)snprintf(
        s->failed_consumer, sizeof(s->failed_consumer), "%s", row->consumer);
    (void)snprintf(s->failed_error, sizeof(s->failed_error), "%s", row->error);
    return 0;
}

int survey_take_failed(struct survey *s)
{
    const struct {
        const char *name;
        int64_t count;
    } states[] = {{"due", s->database.inbox_due},
        {"deferred", s->database.inbox_deferred},
        {"dead", s->database.inbox_dead}};
    int err = POSTBAG_OK;

    if (!s->has_database)
        return CLI_OK;
    for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
        const struct postbag_inbox_filter filter = {
            .struct_size = sizeof(filter), .state = states[i].name};

        if (states[i].count != 0 && err == POSTBAG_OK)
            err = postbag_admin_inbox_list(s->admin, &filter, note_failed, s);
    }
    return survey_note(s, err);
}

void survey_end(struct survey *s)
{
    postbag_admin_close(s->admin);
    s->admin = NULL;
}
