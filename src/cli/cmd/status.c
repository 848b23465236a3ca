/* SPDX-License-Identifier: MIT */
/* The status command: the database, and each destination with its relay. */
#include <string.h>

#include "cmd/check.h"
#include "cmd/cmd.h"
#include "common/terminal.h"
#include "common/when.h"
#include "inbox/inbox_errors.h"
#include "state/problems.h"
#include "state/report.h"

/* ---- plain text --------------------------------------------------------- */

enum { LABEL_WIDTH = 13 };

static struct folded text;

static void put_line(const char *line)
{
    (void)fprintf(text.to, "%s\n", line);
}

static void label(const char *what)
{
    (void)fprintf(text.to, "%-*s", LABEL_WIDTH, what);
}

/* Print the usage of a limit as the next put sees it, so that a refused put
 * never shows as "0 %".  It is rounded down.  dest is the destination that
 * determines it. */
static void limit_plain(int64_t waits, int64_t limit, int64_t fill,
    const char *unit, const char *dest)
{
    if (limit == 0)
        return;
    label("limit");
    (void)fprintf(text.to, "%lld %% of %s used by ",
        (long long)(waits * 100 / limit), unit);
    out_plain(text.to, dest, strlen(dest));
    if (waits >= limit)
        (void)fputs("; FULL", text.to);
    else if (fill >= 1000) /* per mille of the share for priority 0 */
        (void)fputs("; FULL for priority 0", text.to);
    (void)fputc('\n', text.to);
}

static void room_plain(const struct postbag_database *d)
{
    struct words room;
    struct words least;

    if (d->room_bytes < 0)
        return;
    label("room");
    (void)fprintf(text.to, "%s, min_free_bytes %s%s\n",
        words_bytes(&room, d->room_bytes),
        words_bytes(&least, d->min_free_bytes),
        d->room_bytes <= d->min_free_bytes ? "; FULL" : "");
}

static void limits_plain(const struct postbag_database *d)
{
    char unit[64];
    struct words size;

    (void)snprintf(
        unit, sizeof(unit), "max_rows, %lld messages,", (long long)d->max_rows);
    limit_plain(d->waiting_rows, d->max_rows, d->rows_fill, unit, d->rows_dest);
    (void)snprintf(
        unit, sizeof(unit), "max_bytes, %s,", words_bytes(&size, d->max_bytes));
    limit_plain(
        d->waiting_bytes, d->max_bytes, d->bytes_fill, unit, d->bytes_dest);
}

/* Report done commands that were deleted early.  A redelivery would run again. */
static void forgotten_plain(const struct postbag_database *d)
{
    if (d->inbox_forgotten == 0)
        return;
    label("");
    (void)fprintf(text.to,
        "%lld done commands deleted before inbox_keep_s expired"
        " (inbox_done_max_rows)\n",
        (long long)d->inbox_forgotten);
}

static void due_plain(const struct survey *s)
{
    enum { UNHANDLED_MS = 10000 };
    struct words age;

    if (s->database.inbox_due == 0)
        return;
    label("");
    (void)fprintf(text.to,
        "the oldest due command has waited for %s (consumer ",
        words_span(&age, s->database.oldest_due_age_ms));
    out_plain(text.to, s->database.oldest_due_consumer,
        strlen(s->database.oldest_due_consumer));
    put_line(")");
    if (s->database.oldest_due_age_ms < UNHANDLED_MS)
        return;
    label("");
    if (strncmp(s->database.oldest_due_consumer, "forward/",
            strlen("forward/")) == 0)
        put_line("it waits to be forwarded to the local broker");
    else
        put_line("no handler has taken it to its end; check that this "
                 "consumer's program runs");
}

static void failed_plain(const struct survey *s)
{
    if (s->failed_arrival == 0)
        return;
    label("");
    (void)fprintf(
        text.to, "command %lld (consumer ", (long long)s->failed_arrival);
    out_plain(text.to, s->failed_consumer, strlen(s->failed_consumer));
    (void)fputs(") was not handled: ", text.to);
    out_plain(text.to, s->failed_error, strlen(s->failed_error));
    if (inbox_error_is_no_id(s->failed_error))
        (void)fputs(" (see option identity)", text.to);
    (void)fputc('\n', text.to);
}

static void kept_replies_plain(const struct postbag_database *d)
{
    struct words age;

    if (d->kept_replies == 0)
        return;
    label("");
    (void)fprintf(text.to,
        "%lld replies wait to enter the outbox, the oldest for %s\n",
        (long long)d->kept_replies, words_span(&age, d->kept_reply_age_ms));
}

static void database_plain(const struct survey *s)
{
    const struct postbag_database *d = &s->database;
    struct words size;
    struct words unused;
    struct words wal;

    label("database");
    out_plain(text.to, s->args->words[0], strlen(s->args->words[0]));
    if (!s->has_database) {
        put_line("; contents unknown: the database is damaged");
        return;
    }
    (void)fprintf(text.to, ", schema %lld\n", (long long)d->schema_version);
    label("storage");
    (void)fprintf(text.to, "%s, %s of it unused; WAL file %s\n",
        words_bytes(&size, d->db_bytes), words_bytes(&unused, d->free_bytes),
        words_bytes(&wal, d->wal_bytes));
    room_plain(d);
    label("inbox");
    (void)fprintf(text.to,
        "%lld due, %lld deferred, %lld done, %lld dead"
        " (%lld expired), %lld claimed\n",
        (long long)d->inbox_due, (long long)d->inbox_deferred,
        (long long)d->inbox_done, (long long)d->inbox_dead,
        (long long)d->inbox_expired, (long long)d->inbox_claimed);
    due_plain(s);
    failed_plain(s);
    kept_replies_plain(d);
    forgotten_plain(d);
    limits_plain(d);
}

/* Print a labelled number that should be zero, in red if it is not. */
static void label_alarm(const struct report *r, const char *what, int64_t n)
{
    int has_color = n != 0 && out_has_color(r->args);

    label(what);
    (void)fprintf(text.to, "%s%lld%s", out_color(has_color, "dead"),
        (long long)n, out_color_end(has_color));
}

static void held_plain(const struct report *r)
{
    const struct postbag_status *s = &r->status;
    struct words w;

    label("held");
    (void)fprintf(text.to,
        "%lld (%s): %lld retry, %lld behind, %lld suspect%s\n",
        (long long)s->held, words_bytes(&w, s->held_bytes),
        (long long)s->held_retry, (long long)s->held_behind,
        (long long)s->held_suspect,
        r->live.held_full && report_link_is_known(r)
            ? "; FULL: new messages wait until there are fewer"
            : "");
    if (s->on_trial != 0) {
        label("on trial");
        (void)fprintf(text.to,
            "%lld in flight when the relay crashed, no answer yet\n",
            (long long)s->on_trial);
    }
    label_alarm(r, "dead", s->dead);
    (void)fprintf(text.to, " (%s)\n", words_bytes(&w, s->dead_bytes));
}

/* The last refusal is shown while it is recent, or while refused or dead
 * messages exist. */
static void refusal_plain(const struct report *r)
{
    const char *refusal = report_refusal(r);
    int64_t age_ms = when_boot_ms() - r->live.refusal_ms;
    int has_rows = report_has_refused(r) || r->status.dead != 0;
    struct words w;

    if (report_link_is_known(r) && r->live.wrong_name[0] != '\0') {
        label("NAME");
        out_plain(text.to, r->live.wrong_name, strlen(r->live.wrong_name));
        (void)fputc('\n', text.to);
    }
    if (refusal == NULL ||
        (!has_rows && age_ms / 1000 >= POSTBAG_PROBLEM_RECENT_S))
        return;
    label(has_rows ? "REFUSED" : "note");
    (void)fprintf(text.to, "last refusal %s ago, on ", words_span(&w, age_ms));
    out_plain(text.to, refusal, strlen(refusal));
    (void)fputc('\n', text.to);
}

static void pending_plain(const struct report *r)
{
    int64_t unsaved = report_unsaved(r);
    struct words w;

    label("pending");
    if (unsaved != 0 && out_is_for_terminal(r->args)) {
        (void)fprintf(text.to,
            "%lld; %lld more delivered and saved within ack_delay_ms\n",
            (long long)(r->status.pending - unsaved), (long long)unsaved);
        return;
    }
    (void)fprintf(text.to, "%lld (%s)", (long long)r->status.pending,
        words_bytes(&w, r->status.pending_bytes));
    if (unsaved != 0)
        (void)fprintf(text.to,
            ", %lld of them delivered and saved within ack_delay_ms",
            (long long)unsaved);
    (void)fputc('\n', text.to);
}

static void unconfirmed_plain(const struct report *r)
{
    const struct postbag_status *s = &r->status;
    struct words w;

    label("unconfirmed");
    (void)fprintf(text.to, "%lld", (long long)s->unconfirmed);
    if (s->unconfirmed != 0)
        (void)fprintf(
            text.to, ", oldest %s", words_span(&w, s->unconfirmed_age_ms));
    (void)fputc('\n', text.to);
    if (!report_link_is_known(r) || !r->live.stats.connected ||
        r->live.unanswered_ms == 0)
        return;
    label("");
    (void)fprintf(text.to,
        "waiting for receipts: no answer on receipt_topic for %s;"
        " check the back end and the ACL\n",
        words_span(&w, when_boot_ms() - r->live.unanswered_ms));
}

static void ledger_plain(const struct report *r)
{
    const struct postbag_status shown = report_shown_status(r);
    const struct postbag_status *s = &shown;
    struct words w;
    struct words at;

    pending_plain(r);
    if (s->oldest_ms != 0) {
        label("oldest");
        (void)fprintf(text.to, "%s (%s)\n", words_span(&w, s->oldest_age_ms),
            words_time(&at, s->oldest_ms));
    }
    if (s->receipts)
        unconfirmed_plain(r);
    held_plain(r);
    refusal_plain(r);
    label("so far");
    (void)fprintf(text.to,
        "%lld put, %lld delivered, %lld dropped, %lld passed",
        (long long)s->put, (long long)s->delivered, (long long)s->dropped,
        (long long)s->passed);
    if (s->replayed != 0)
        (void)fprintf(text.to, ", %lld replayed", (long long)s->replayed);
    (void)fputc('\n', text.to);
    if (s->dropped != 0) {
        label("dropped");
        (void)fprintf(text.to,
            "%lld ttl, %lld limit, %lld coalesced, %lld discarded,"
            " %lld other\n",
            (long long)s->dropped_ttl, (long long)s->dropped_limit,
            (long long)s->dropped_coalesced, (long long)s->dropped_discarded,
            (long long)s->dropped_other);
    }
    if (s->ledger_gap != 0) {
        label_alarm(r, "LEDGER", s->ledger_gap);
        put_line(" rows are not accounted for: please report this");
    }
}

static void rates_plain(const struct report *r)
{
    int64_t empty = report_empty_in_ms(r);
    struct words put;
    struct words drain;
    struct words w;

    label("rates");
    (void)fprintf(text.to, "put %s, drain %s; ",
        words_rate(&put, r->status.put_rate_milli),
        words_rate(&drain, report_drain_rate(r)));
    if (r->status.pending == report_unsaved(r))
        put_line(r->status.held == 0 ? "no backlog" : "held messages wait");
    else if (report_waiting_for(r) != NULL)
        (void)fprintf(text.to, "waiting for %s\n", report_waiting_for(r));
    else if (report_has_refused(r))
        put_line("no estimate while refused messages wait");
    else if (report_is_all_in_flight(r))
        put_line("nothing waits to be sent");
    else if (empty >= 0)
        (void)fprintf(text.to, "empty in %s\n", words_span(&w, empty));
    else if (report_drain_rate(r) > 0 && r->status.put_rate_milli >= 0)
        put_line("never empty at this rate");
    else
        put_line("time to empty unknown");
}

static void pace_plain(const struct report *r)
{
    const struct live *l = &r->live;
    const char *between = "";
    struct words w;

    if (!report_link_is_known(r) ||
        (l->bulk_rate == 0 && l->bulk_bytes_rate == 0))
        return;
    label("pace");
    (void)fputs(l->pace_all ? "all lanes " : "priority 0 ", text.to);
    if (l->bulk_rate != 0) {
        (void)fprintf(text.to, "%lld/s", (long long)l->bulk_rate);
        between = ", ";
    }
    if (l->bulk_bytes_rate != 0)
        (void)fprintf(
            text.to, "%s%s/s", between, words_bytes(&w, l->bulk_bytes_rate));
    (void)fputs(" at most\n", text.to);
}

static void session_plain(const struct live *l)
{
    struct words w;

    if (l->inbound_error[0] != '\0') {
        label("");
        out_plain(text.to, l->inbound_error, strlen(l->inbound_error));
        (void)fputc('\n', text.to);
    }
    if (l->session_expiry_s >= 0) {
        label("session");
        (void)fprintf(text.to, "the broker keeps commands for %s\n",
            words_span(&w, l->session_expiry_s * 1000));
    }
}

static void next_try_plain(const struct live *l)
{
    int64_t left = l->next_try_ms - when_boot_ms();
    struct words w;
    const char *span = words_span(&w, left < 0 ? 0 : left);

    if (l->jitter) {
        (void)fprintf(text.to,
            "; waiting for the start jitter (start_jitter_ms), first try in %s",
            span);
        return;
    }
    (void)fprintf(text.to, "; next try in %s\n", span);
    label("");
    (void)fputs("waiting to reconnect (reconnect_cap_ms); postbag relay tries"
                " at once on SIGUSR1",
        text.to);
}

static void traffic_plain(const struct live *l)
{
    struct words w;

    if (l->bytes_sent == 0)
        return;
    label("traffic");
    (void)fprintf(text.to, "%s sent, ", words_bytes(&w, l->bytes_sent));
    (void)fprintf(text.to, "%s received\n", words_bytes(&w, l->bytes_received));
}

static void link_plain(const struct report *r)
{
    const struct live *l = &r->live;
    struct words w;

    label("link");
    (void)fputs(report_link_name(r), text.to);
    if (report_link_is_known(r) && l->server > 1)
        (void)fprintf(
            text.to, ", server %lld of the list", (long long)l->server);
    if (r->relay == RELAY_STOPPED)
        (void)fputs(" (no relay is running)", text.to);
    else if (!l->is_known)
        (void)fprintf(text.to, " (no relay state in %s)", report_run_dir(r));
    else if (l->error[0] != '\0') {
        if (l->link_attempts == 1)
            (void)fputs(", failed once: ", text.to);
        else
            (void)fprintf(
                text.to, ", failed %lld times: ", (long long)l->link_attempts);
        out_plain(text.to, l->error, strlen(l->error));
    }
    if (report_link_is_known(r) && l->next_try_ms != 0)
        next_try_plain(l);
    (void)fputc('\n', text.to);
    if (!l->is_known)
        return;
    label("last PUBACK");
    (void)fprintf(text.to, "%s; %lld in flight\n",
        words_time(&w, l->last_puback_ms),
        (long long)(report_link_is_known(r) ? l->stats.in_flight : 0));
    if (report_link_is_known(r) && strcmp(l->inbound, "off") != 0) {
        label("inbound");
        (void)fprintf(text.to,
            "%s; %lld accepted, %lld duplicates, %lld refused\n",
            strcmp(l->inbound, "subscribing") == 0
                ? "connected, not subscribed yet"
                : l->inbound,
            (long long)l->stats.accepted, (long long)l->stats.duplicates,
            (long long)l->stats.nacks);
        session_plain(l);
    }
    if (report_link_is_known(r)) {
        traffic_plain(l);
        certificate_print(text.to, "ours", l->own_certificate_end_s);
        certificate_print(text.to, "the broker's", l->server_certificate_end_s);
    }
}

/* A relay can be stalled while its link is up. */
static void stalled_plain(const struct report *r)
{
    static const struct {
        const char *name, *text;
    } all[] = {
        {"locked",
            "nothing is sent: another process keeps the database locked"},
        {"full", "nothing is sent: there is no free space to save the cursor"},
        {"failing", "nothing is sent: the database cannot be written: see the"
                    " relay's log"},
        {"replaced", "nothing is sent: its database file was moved, deleted or"
                     " replaced: restart the relay"},
        {"corrupt", "the database is damaged, only readable messages are sent:"
                    " run postbag doctor"},
    };

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
        if (report_link_is_known(r) &&
            strcmp(r->live.stalled, all[i].name) == 0) {
            label("STALLED");
            (void)fprintf(text.to, "%s\n", all[i].text);
        }
}

static void problems_plain(const struct report *r)
{
    if (r->is_hung) {
        label("STALLED");
        put_line("the relay does not react: see its log, or restart it");
    }
    for (const struct problem *p = problems; p->name != NULL; p++) {
        char line[PROBLEM_TEXT_BYTES];

        if (problem_count(p, r) == 0)
            continue;
        label(problem_is_active(p, r) ? "PROBLEM" : "note");
        put_line(problem_text(p, r, line));
    }
}

static void lease_plain(const struct report *r)
{
    const struct postbag_status *s = &r->status;
    struct words w;

    label("relay");
    if (!r->has_status) {
        (void)fprintf(
            text.to, "%s; lease unknown\n", report_relay_name(r->relay));
        return;
    }
    /* an owner renews its lease only while a standby relay waits */
    if (r->relay == RELAY_RUNS && s->lease == POSTBAG_LEASE_EXPIRED) {
        (void)fprintf(text.to, "running, epoch %lld\n", (long long)s->epoch);
        return;
    }
    (void)fprintf(text.to, "%s; lease %s", report_relay_name(r->relay),
        report_lease_name(s->lease));
    if (s->lease == POSTBAG_LEASE_VALID)
        (void)fprintf(text.to, " for %s", words_span(&w, s->lease_left_ms));
    if (s->lease == POSTBAG_LEASE_EXPIRED)
        (void)fprintf(text.to, " %s ago", words_span(&w, -s->lease_left_ms));
    (void)fprintf(text.to, ", epoch %lld\n", (long long)s->epoch);
}

static void dest_plain(const struct report *r)
{
    (void)fputc('\n', text.to);
    label("destination");
    out_plain(text.to, r->dest, strlen(r->dest));
    (void)fputc('\n', text.to);
    if (r->status.profile[0] != '\0') {
        label("profile");
        out_plain(text.to, r->status.profile, strlen(r->status.profile));
        (void)fputc('\n', text.to);
    }
    if (r->status.paused) {
        label("PAUSED");
        put_line("nothing is sent until postbag resume");
    }
    if (report_bulk_waits(r)) {
        label("bulk");
        put_line("waits for its window; urgent messages are still sent");
    }
    if (r->has_status) {
        ledger_plain(r);
        rates_plain(r);
    } else {
        label("pending");
        put_line("unknown, as are held and dead: the database is damaged");
    }
    pace_plain(r);
    lease_plain(r);
    stalled_plain(r);
    link_plain(r);
    problems_plain(r);
}

static void skip_finding(
    void *ctx, const char *check, const char *dest, int code)
{
    (void)ctx;
    (void)check;
    (void)dest;
    (void)code;
}

static void verdict_plain(const struct survey *s)
{
    static const struct {
        const char *name, *color;
    } verdicts[] = {
        [CHECK_OK] = {"OK", "done"},
        [CHECK_WARNING] = {"WARNING", "retry"},
        [CHECK_CRITICAL] = {"CRITICAL", "dead"},
        [CHECK_UNKNOWN] = {"UNKNOWN", "retry"},
    };
    int has_color = out_has_color(s->args);
    int code = check_list(s, skip_finding, NULL);

    (void)printf("%s%s%s\n", out_color(has_color, verdicts[code].color),
        verdicts[code].name, out_color_end(has_color));
    check_repeat(NULL);
    (void)putchar('\n');
}

static void survey_plain(const struct survey *s)
{
    if (out_is_for_terminal(s->args))
        verdict_plain(s);
    folded_begin(&text);
    database_plain(s);
    for (int i = 0; i < s->count; i++)
        dest_plain(&s->dests[i]);
    folded_end(&text, LABEL_WIDTH);
}

/* ---- JSON; keys may be added, but never removed ------------------------- */

static void database_json(struct json *j, const struct survey *s)
{
    const struct postbag_database *d = &s->database;

    json_open(j, "database", '{');
    json_text(j, "path", s->args->words[0]);
    j->is_unknown = !s->has_database;
    json_number(j, "schema_version", d->schema_version);
    json_number(j, "max_payload", d->max_payload);
    json_number(j, "max_rows", d->max_rows);
    json_number(j, "max_bytes", d->max_bytes);
    json_number(j, "waiting_rows", d->waiting_rows);
    json_text(j, "waiting_rows_for", d->rows_dest);
    json_number(j, "waiting_bytes", d->waiting_bytes);
    json_text(j, "waiting_bytes_for", d->bytes_dest);
    json_number(j, "rows_fill", d->rows_fill);
    json_number(j, "bytes_fill", d->bytes_fill);
    json_maybe(j, "room_bytes", d->room_bytes, d->room_bytes >= 0);
    json_number(j, "min_free_bytes", d->min_free_bytes);
    json_number(j, "page_bytes", d->page_bytes);
    json_number(j, "db_bytes", d->db_bytes);
    json_number(j, "free_bytes", d->free_bytes);
    json_number(j, "wal_bytes", d->wal_bytes);
    json_number(j, "wal_used_bytes", d->wal_used_bytes);
    json_close(j, '}');
    json_open(j, "inbox", '{');
    json_number(j, "due", d->inbox_due);
    json_number(j, "deferred", d->inbox_deferred);
    json_number(j, "done", d->inbox_done);
    json_number(j, "dead", d->inbox_dead);
    json_number(j, "expired", d->inbox_expired);
    json_number(j, "claimed", d->inbox_claimed);
    json_number(j, "max_rows", d->inbox_max_rows);
    json_number(j, "bytes", d->inbox_bytes);
    json_number(j, "max_bytes", d->inbox_max_bytes);
    json_number(j, "forgotten", d->inbox_forgotten);
    json_maybe(j, "oldest_due_age_ms", s->database.oldest_due_age_ms,
        d->inbox_due > 0);
    json_text(j, "oldest_due_consumer",
        d->inbox_due > 0 ? s->database.oldest_due_consumer : NULL);
    json_number(j, "kept_replies", d->kept_replies);
    json_number(j, "kept_reply_age_ms", d->kept_reply_age_ms);
    j->is_unknown = 0;
    json_close(j, '}');
}

static void ledger_json(struct json *j, const struct postbag_status *s)
{
    json_number(j, "put", s->put);
    json_number(j, "pending", s->pending);
    json_number(j, "sending", s->sending);
    json_number(j, "delivered", s->delivered);
    json_number(j, "held", s->held);
    json_number(j, "held_retry", s->held_retry);
    json_number(j, "held_behind", s->held_behind);
    json_number(j, "held_suspect", s->held_suspect);
    json_number(j, "on_trial", s->on_trial);
    json_number(j, "dead", s->dead);
    json_number(j, "dropped", s->dropped);
    json_number(j, "dropped_ttl", s->dropped_ttl);
    json_number(j, "dropped_limit", s->dropped_limit);
    json_number(j, "dropped_coalesced", s->dropped_coalesced);
    json_number(j, "dropped_discarded", s->dropped_discarded);
    json_number(j, "dropped_other", s->dropped_other);
    json_number(j, "passed", s->passed);
    json_number(j, "replayed", s->replayed);
    json_number(j, "ledger_gap", s->ledger_gap);
    json_number(j, "put_bytes", s->put_bytes);
    json_number(j, "pending_bytes", s->pending_bytes);
    json_number(j, "held_bytes", s->held_bytes);
    json_number(j, "dead_bytes", s->dead_bytes);
}

static void relay_json(struct json *j, const struct report *r)
{
    const struct postbag_status *s = &r->status;
    const struct live *l = &r->live;
    int is_known = report_link_is_known(r);
    char owner[33];

    json_text(j, "relay", report_relay_name(r->relay));
    json_text(
        j, "lease", r->has_status ? report_lease_name(s->lease) : "unknown");
    json_text(j, "lease_owner",
        s->lease == POSTBAG_LEASE_NONE
            ? NULL
            : hex_of(owner, sizeof(owner), s->owner, sizeof(s->owner)));
    json_maybe(j, "epoch", s->epoch, r->has_status);
    json_maybe(j, "lease_left_ms", s->lease_left_ms,
        s->lease == POSTBAG_LEASE_VALID || s->lease == POSTBAG_LEASE_EXPIRED);
    json_text(j, "link", report_link_name(r));
    json_text(
        j, "link_error", is_known && l->error[0] != '\0' ? l->error : NULL);
    json_maybe(j, "link_attempts", l->link_attempts, is_known);
    json_maybe(j, "bytes_sent", l->bytes_sent, is_known);
    json_maybe(j, "bytes_received", l->bytes_received, is_known);
    json_maybe(j, "server", l->server, is_known && l->server != 0);
    json_time(j, "own_certificate_end",
        is_known ? l->own_certificate_end_s * 1000 : 0);
    json_time(j, "server_certificate_end",
        is_known ? l->server_certificate_end_s * 1000 : 0);
    json_maybe(j, "in_flight", l->stats.in_flight, is_known);
    json_maybe(j, "held_full", l->held_full, is_known);
    json_maybe(j, "bulk_waits", l->stats.bulk_waits, is_known);
    json_maybe(j, "bulk_rate", l->bulk_rate, is_known);
    json_maybe(j, "bulk_bytes_rate", l->bulk_bytes_rate, is_known);
    json_maybe(j, "pace_all", l->pace_all, is_known);
    json_text(
        j, "stalled", is_known && l->stalled[0] != '\0' ? l->stalled : NULL);
    json_text(j, "waiting_for", report_waiting_for(r));
    json_text(j, "last_refusal", report_refusal(r));
    json_time(j, "last_puback", l->last_puback_ms);
    json_text(j, "inbound", is_known ? l->inbound : NULL);
    json_text(j, "inbound_error",
        is_known && l->inbound_error[0] != '\0' ? l->inbound_error : NULL);
    json_maybe(j, "inbound_session_expiry_s", l->session_expiry_s,
        is_known && l->session_expiry_s >= 0);
    json_maybe(j, "inbound_accepted", l->stats.accepted, is_known);
    json_maybe(j, "inbound_duplicates", l->stats.duplicates, is_known);
    json_maybe(j, "inbound_nacks", l->stats.nacks, is_known);
    for (const struct problem *p = problems; p->name != NULL; p++)
        json_maybe(j, p->name, problem_count(p, r), problem_is_known(p, r));
}

static void dest_json(struct json *j, const struct report *r)
{
    const struct postbag_status *s = &r->status;
    int64_t drain = report_drain_rate(r);
    int64_t empty = report_empty_in_ms(r);

    json_open(j, NULL, '{');
    json_text(j, "dest", r->dest);
    json_text(j, "profile", s->profile[0] == '\0' ? NULL : s->profile);
    j->is_unknown = !r->has_status;
    json_number(j, "paused", s->paused);
    ledger_json(j, s);
    json_time(j, "oldest", s->oldest_ms);
    json_maybe(j, "oldest_age_ms", s->oldest_age_ms, s->oldest_ms != 0);
    json_maybe(j, "due_age_ms", r->due_age_ms, s->oldest_ms != 0);
    json_number(j, "receipts", s->receipts);
    json_number(j, "unconfirmed", s->unconfirmed);
    json_maybe(
        j, "unconfirmed_age_ms", s->unconfirmed_age_ms, s->unconfirmed != 0);
    json_maybe(j, "put_per_1000s", s->put_rate_milli, s->put_rate_milli >= 0);
    j->is_unknown = 0;
    json_maybe(j, "drain_per_1000s", drain, drain >= 0);
    json_maybe(j, "empty_in_ms", empty, r->has_status && empty >= 0);
    relay_json(j, r);
    json_close(j, '}');
}

static void survey_json(const struct survey *s)
{
    struct json j = {.to = stdout, .is_first = 1};

    json_open(&j, NULL, '{');
    database_json(&j, s);
    json_open(&j, "destinations", '[');
    for (int i = 0; i < s->count; i++)
        dest_json(&j, &s->dests[i]);
    json_close(&j, ']');
    json_text(&j, "damage", s->damage[0] == '\0' ? NULL : s->damage);
    json_close(&j, '}');
    (void)fputc('\n', stdout);
}

int cli_status(const struct args *args)
{
    struct survey s;
    int code = survey_take(&s, args);

    if (code == CLI_OK && args->format == FORMAT_TABLE)
        code = survey_take_failed(&s);
    survey_end(&s);
    if (code != CLI_OK)
        return code;
    if (s.may_be_encrypted && args->format == FORMAT_TABLE)
        return cli_complain(CLI_ERROR, "%s: %s", args->words[0], s.damage);
    if (args->format == FORMAT_TABLE)
        survey_plain(&s);
    else
        survey_json(&s);
    if (s.damage[0] == '\0')
        return CLI_OK;
    return cli_complain(
        CLI_ERROR, "%s: %s: run postbag doctor", args->words[0], s.damage);
}
