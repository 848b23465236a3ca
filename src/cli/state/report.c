/* SPDX-License-Identifier: MIT */
/* See report.h. */
#include "state/report.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bridge/refusal.h"
#include "common/when.h"
#include "run_dir.h"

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

int64_t report_unsaved(const struct report *r)
{
    const struct live *l = &r->live;
    int64_t newer = r->reserved.new_bulk + r->reserved.new_urgent;

    /* The state file can be a second older than the database. */
    if (!report_link_is_known(r) || when_boot_ms() >= l->save_ms ||
        l->unsaved > r->status.pending - newer)
        return 0;
    return l->unsaved;
}

static int64_t undelivered(const struct report *r)
{
    return r->status.pending - report_unsaved(r);
}

int report_has_refused(const struct report *r)
{
    return r->status.held_refused != 0 ||
           (report_link_is_known(r) && r->live.has_refused &&
               r->status.pending > 0);
}

static int can_send(const struct report *r)
{
    return report_link_is_known(r) && strcmp(r->live.link, "up") == 0 &&
           !r->status.paused && !r->is_hung && r->live.stalled[0] == '\0' &&
           !r->live.needs_receipts;
}

/* Whether bulk waits for a fuller batch.  Urgent messages may pass meanwhile. */
static int waits_for_batch(const struct report *r)
{
    const struct live *l = &r->live;
    int64_t urgent = r->reserved.urgent;
    int64_t unsaved = report_unsaved(r);
    int64_t in_flight = l->stats.in_flight;
    /* If so, the oldest pending message belongs to a batch that is delivered
     * but not saved, so its age means nothing. */
    int has_sent_batch =
        unsaved > urgent && r->status.sending == r->status.pending;

    if (!can_send(r) || l->batch_wait_ms == 0 || l->stats.bulk_waits ||
        in_flight > urgent || urgent > unsaved + in_flight ||
        undelivered(r) <= in_flight + r->reserved.new_urgent)
        return 0;
    return r->due_age_ms == 0 || has_sent_batch ||
           (urgent + r->reserved.new_urgent > 0 &&
               r->status.oldest_age_ms <= l->batch_wait_ms);
}

int64_t report_in_flight(const struct report *r)
{
    int64_t sent = report_link_is_known(r) ? r->live.stats.in_flight : 0;

    if (!can_send(r) || r->status.sending < r->status.pending)
        return sent;
    if (r->live.batch_wait_ms == 0 && !r->live.stats.bulk_waits)
        sent += r->reserved.new_bulk;
    return sent + r->reserved.new_urgent;
}

int report_is_all_in_flight(const struct report *r)
{
    return can_send(r) && undelivered(r) > 0 &&
           undelivered(r) <= report_in_flight(r);
}

struct postbag_status report_shown_status(const struct report *r)
{
    struct postbag_status s = r->status;
    int64_t unsaved = out_is_for_terminal(r->args) ? report_unsaved(r) : 0;
    int64_t oldest_ms = r->reserved.oldest_ms;

    s.pending -= unsaved;
    s.delivered += unsaved;
    if (unsaved == 0 || s.held > 0)
        return s;
    if (s.pending == 0) {
        s.oldest_ms = s.oldest_age_ms = 0;
    } else if (r->status.sending == r->status.pending &&
               oldest_ms > s.oldest_ms && s.oldest_ms > 0 &&
               oldest_ms - s.oldest_ms <= s.oldest_age_ms) {
        s.oldest_age_ms -= oldest_ms - s.oldest_ms;
        s.oldest_ms = oldest_ms;
    }
    return s;
}

const char *report_waiting_for(const struct report *r)
{
    const struct live *l = &r->live;

    if (!report_link_is_known(r) || undelivered(r) == 0)
        return NULL;
    if (l->jitter)
        return "the start jitter";
    if (strcmp(l->link, "up") != 0)
        return "a connection";
    /* While receipts arrive, a full receipt window only limits the rate. */
    if (l->needs_receipts &&
        (l->unanswered_ms != 0 || report_empty_in_ms(r) < 0))
        return "receipts";
    return waits_for_batch(r) ? "a fuller batch" : NULL;
}

static int is_delivered(const struct report *r, const struct postbag_row *row)
{
    return row->state == POSTBAG_ROW_SENDING && row->priority < REPORT_LANES &&
           row->seq <= r->reserved.delivered_to[row->priority];
}

static int is_unsent(const struct report *r, const struct postbag_row *row)
{
    return row->state == POSTBAG_ROW_SENDING && row->priority == 0 &&
           !is_delivered(r, row) && waits_for_batch(r);
}

const char *report_row_state(
    const struct report *r, const struct postbag_row *row)
{
    if (is_delivered(r, row))
        return "delivered";
    return postbag_row_state_name(
        is_unsent(r, row) ? POSTBAG_ROW_PENDING : row->state);
}

int64_t report_row_attempts(
    const struct report *r, const struct postbag_row *row)
{
    return is_unsent(r, row) ? 0 : row->attempts;
}

int64_t report_drain_rate(const struct report *r)
{
    return report_link_is_known(r) ? r->live.rate_delivered_milli : -1;
}

int64_t report_empty_in_ms(const struct report *r)
{
    int64_t gain = report_drain_rate(r) - r->status.put_rate_milli;

    if (undelivered(r) == 0)
        return 0;
    if (r->status.paused || report_bulk_waits(r) || waits_for_batch(r) ||
        report_is_all_in_flight(r) || report_has_refused(r))
        return -1;
    if (report_drain_rate(r) < 0 || r->status.put_rate_milli < 0 || gain <= 0)
        return -1;
    return undelivered(r) * 1000000 / gain;
}

void certificate_print(FILE *to, const char *whose, int64_t end_s)
{
    int64_t left_ms = end_s * 1000 - when_wall_ms();
    const char *end = AS_TIME(end_s * 1000);

    if (end_s == 0)
        return;
    if (left_ms > 0)
        out_line(to, "certificate  %s, expires %s (in %s)", whose, end,
            AS_SPAN(left_ms));
    else
        out_line(to, "certificate  %s, expires %s (EXPIRED)", whose, end);
}

void certificate_plain(const char *whose, int64_t end_s)
{
    certificate_print(stdout, whose, end_s);
}

/* ---- gathering --------------------------------------------------------- */

static int note(struct survey *s, int err, const struct postbag_fault *why)
{
    if (err == POSTBAG_OK)
        return CLI_OK;
    s->is_full = err == POSTBAG_ENOSPC;
    /* If the outbox could be opened, ESCHEMA means that one of its tables has
     * changed.  That counts as damage. */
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
    if (err == POSTBAG_OK)
        return CLI_OK;
    return note(s, err, postbag_admin_fault(s->admin));
}

/* Fill r->due_age_ms and r->unconfirmed_due_ms.  Without the relay's state, they
 * are the times since the put. */
static int read_due_ages(struct survey *s, struct report *r)
{
    const struct live *l = &r->live;
    struct postbag_backlog b = {.struct_size = sizeof(b)};

    r->due_age_ms = r->status.oldest_age_ms;
    r->unconfirmed_due_ms = r->status.unconfirmed_age_ms;
    if (!report_link_is_known(r))
        return POSTBAG_OK;
    /* An unconfirmed message has been sent, so a closed window does not matter. */
    r->unconfirmed_due_ms = bulk_due_ms(r->status.unconfirmed_age_ms,
        when_boot_ms(), l->stats.bulk_began_s, 0, l->batch_wait_ms);
    int64_t bulk_ms = bulk_due_ms(r->status.oldest_age_ms, when_boot_ms(),
        l->stats.bulk_began_s, l->stats.bulk_waits != 0, l->batch_wait_ms);
    if (bulk_ms == r->status.oldest_age_ms)
        return POSTBAG_OK;
    /* Urgent messages are due from their put, so one may have been due longer. */
    int err = postbag_admin_backlog(s->admin, r->dest, &b);
    r->due_age_ms = greater(b.urgent_age_ms, bulk_ms);
    return err;
}

/* Read the state file of this lease owner in `folder`. If owner is NULL, read
 * the file that is named after the database's path.  An earlier relay may have
 * left a file in another folder, so the newest file wins. */
static int read_live_in(
    struct survey *s, struct report *r, const char *owner, const char *folder)
{
    char path[sizeof(r->live_path)];
    struct live live;

    if (owner == NULL) {
        int err = postbag_admin_live_path(
            s->admin, folder, r->dest, path, sizeof(path));

        if (err != POSTBAG_OK)
            return err;
    } else if (live_find(folder, owner, path, sizeof(path), live.boot)) {
        s->has_adopted_boot |= live_adopt_boot(live.boot);
    } else {
        return POSTBAG_OK;
    }
    live_read(&live, path);
    if (!r->live.is_known ||
        (live.is_known && live.written_ms > r->live.written_ms)) {
        r->live = live;
        memcpy(r->live_path, path, sizeof(path));
    }
    return POSTBAG_OK;
}

static int read_live_of(
    struct survey *s, struct report *r, const char *owner, uid_t user)
{
    char folder[RUN_DIR_BYTES];
    int err = POSTBAG_OK;

    for (int i = 0;
         err == POSTBAG_OK && postbag__run_dir_of_user(user, i, folder); i++)
        err = read_live_in(s, r, owner, folder);
    return err;
}

static int read_live(struct survey *s, struct report *r, const char *owner)
{
    struct stat db;
    int err = read_live_in(s, r, owner, report_run_dir(r));

    if (err != POSTBAG_OK || s->args->run_dir != NULL)
        return err;
    err = read_live_of(s, r, owner, geteuid());
    if (err == POSTBAG_OK && stat(s->args->words[0], &db) == 0 &&
        db.st_uid != geteuid())
        err = read_live_of(s, r, owner, db.st_uid);
    return err;
}

/* Read the live state first, so that the status is never older than it.  A
 * relay in another container may know the database by another path, and our
 * path may name another relay's database.  So the state file must match the
 * lease owner. */
static int read_live_and_status(struct survey *s, struct report *r)
{
    const char *found = r->live.lease_owner;
    char owner[sizeof(r->live.lease_owner)];
    int err = read_live(s, r, NULL);

    if (err == POSTBAG_OK)
        err = postbag_admin_status(s->admin, r->dest, &r->status);
    if (err != POSTBAG_OK || r->relay != RELAY_RUNS ||
        r->status.lease == POSTBAG_LEASE_NONE)
        return err;
    (void)hex_of(
        owner, sizeof(owner), r->status.owner, sizeof(r->status.owner));
    if (r->live.is_known && (found[0] == '\0' || strcmp(found, owner) == 0))
        return POSTBAG_OK;
    r->live = (struct live){LIVE_UNKNOWN};
    err = read_live(s, r, owner);
    return err == POSTBAG_OK && r->live.is_known
               ? postbag_admin_status(s->admin, r->dest, &r->status)
               : err;
}

static int is_hung(const struct report *r)
{
    enum { SLOW_STEP_MS = 15000 };
    const struct live *l = &r->live;

    return report_link_is_known(r) && l->heartbeat_ms > 0 &&
           l->written_ms >= 0 && l->written_ms < when_boot_ms() &&
           when_boot_ms() - l->written_ms - SLOW_STEP_MS > l->heartbeat_ms;
}

struct reserved_rows {
    struct report *report;
    int count;
    struct {
        int64_t seq, created_ms;
        unsigned lane;
    } seen[2048];
};

static int add_reserved(void *ctx, const struct postbag_row *row)
{
    enum { NEW_MS = 3000 }; /* the relay writes its state each second */
    struct reserved_rows *rows = ctx;
    struct reserved *out = &rows->report->reserved;

    if (row->seq > rows->report->live.put_seq) {
        if (out->oldest_ms == 0)
            out->oldest_ms = row->created_ms;
        if (row->created_ms > when_wall_ms() - NEW_MS)
            ++*(row->priority == 0 ? &out->new_bulk : &out->new_urgent);
        return 0;
    }
    if (rows->count == sizeof(rows->seen) / sizeof(rows->seen[0]) ||
        row->priority >= REPORT_LANES)
        return 1;
    ++*(row->priority == 0 ? &out->bulk : &out->urgent);
    rows->seen[rows->count].seq = row->seq;
    rows->seen[rows->count].created_ms = row->created_ms;
    rows->seen[rows->count++].lane = row->priority;
    return 0;
}

/* Work out which reserved messages are delivered.  The relay's state has only
 * their number.  They are the oldest of their lanes, but the undelivered ones
 * may be in any lane.  During a drain the number is stale at once, so it is
 * used only if the other messages are in flight or wait for a batch. */
static void find_delivered(struct report *r, const struct reserved_rows *rows)
{
    int64_t unsaved = report_unsaved(r);
    int64_t in_flight = r->live.stats.in_flight;
    int64_t rest = rows->count - unsaved;
    int keeps_up =
        rest <= in_flight && in_flight < unsaved &&
        (r->status.sending == r->status.pending || r->reserved.bulk == 0);
    int64_t later[REPORT_LANES] = {0};
    int is_explained =
        unsaved > 0 && rest >= 0 && (keeps_up || waits_for_batch(r));

    for (int i = rows->count - 1; i >= 0; i--) {
        unsigned lane = rows->seen[i].lane;
        int64_t unsure = lane > 0 && in_flight < rest ? in_flight : rest;

        if (is_explained && later[lane]++ == unsure)
            r->reserved.delivered_to[lane] = rows->seen[i].seq;
        if (r->reserved.delivered_to[lane] == 0)
            r->reserved.oldest_ms = rows->seen[i].created_ms;
    }
}

/* Fill r->reserved.  After an error it is all zero. */
static void read_reserved(struct survey *s, struct report *r)
{
    const struct postbag_row_filter filter = {.struct_size = sizeof(filter),
        .dest = r->dest,
        .state = POSTBAG_ROW_SENDING};
    struct reserved_rows rows = {.report = r};

    if (!report_link_is_known(r) || r->status.sending == 0)
        return;
    if (postbag_admin_list(s->admin, &filter, add_reserved, &rows) ==
        POSTBAG_OK)
        find_delivered(r, &rows);
    else
        r->reserved = (struct reserved){0};
}

static int note_local_refusal(void *ctx, const struct postbag_inbox_row *row)
{
    struct report *r = ctx;
    size_t len = strlen(BRIDGE_REFUSED);

    if (row->topic == NULL || row->error == NULL ||
        strncmp(row->error, BRIDGE_REFUSED, len) != 0)
        return 0;
    (void)snprintf(r->local_refusal, sizeof(r->local_refusal), "%.128s: %s",
        row->topic, row->error + len);
    return 1;
}

/* Find a forward that the local broker refused.  Other forwards leave the
 * inbox, so a refused one is soon among the oldest. */
static int read_local_refusal(struct survey *s, struct report *r)
{
    const struct postbag_inbox_filter filter = {
        .struct_size = sizeof(filter), .state = "due", .limit = 1000};
    int err;

    if (!report_link_is_known(r) || r->live.stats.forwards_blocked.count == 0)
        return POSTBAG_OK;
    err = postbag_admin_inbox_list(s->admin, &filter, note_local_refusal, r);
    return err < 0 ? err : POSTBAG_OK;
}

/* Returns the library's error. */
static int read_report(struct survey *s, struct report *r)
{
    int err;

    r->relay = live_relay(s->args->words[0], r->dest);
    if (s->admin == NULL)
        return POSTBAG_OK;
    err = read_live_and_status(s, r);
    r->is_hung = is_hung(r);
    r->has_status = err == POSTBAG_OK;
    if (r->has_status)
        err = read_due_ages(s, r);
    if (err != POSTBAG_OK)
        return err;
    read_reserved(s, r);
    err = postbag_admin_losses(s->admin, r->dest, &r->losses);
    return err == POSTBAG_OK ? read_local_refusal(s, r) : err;
}

/* Record only the name, because an admin callback must not call the admin. */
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

static int take_once(struct survey *s, const struct args *args)
{
    struct postbag_admin_config config = cli_config(args, 0);
    struct postbag_fault why = {0};
    int code = cli_find(args);

    config.port = live_port();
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
        code = survey_note(s, read_report(s, &s->dests[i]));
    return code;
}

int survey_take(struct survey *s, const struct args *args)
{
    int code = take_once(s, args);

    if (code != CLI_OK || !s->has_adopted_boot)
        return code;
    survey_end(s);
    return take_once(s, args);
}

void report_take(
    struct report *r, struct postbag_admin *a, const struct args *args)
{
    struct survey s = {.args = args, .admin = a};

    (void)add_dest(&s, args->dest == NULL ? "main" : args->dest);
    if (out_is_for_terminal(args) && read_report(&s, s.dests) == POSTBAG_OK)
        *r = s.dests[0];
    else
        *r = (struct report){.args = args};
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
