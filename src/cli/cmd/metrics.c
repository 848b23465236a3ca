/* SPDX-License-Identifier: MIT */
/* The `postbag metrics` command, which prints metrics for Prometheus.  An unknown
 * value is left out, because printing 0 would look like a counter reset or an empty
 * outbox.  Labels never contain a topic or an id. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/lesser.h"
#include "cmd/check.h"
#include "cmd/cmd.h"
#include "common/when.h"
#include "postbag/admin.h"
#include "postbag/stats.h"
#include "postbag/transport.h"
#include "state/problems.h"
#include "state/report.h"

/* ---- Prometheus text format 0.0.4 --------------------------------------- */

struct exposition {
    FILE *to;
    const char *db;
    const char *name; /* name of the current metric family */
    /* The name (`of`) and value (`which`) of a label that each sample gets.
     * There is no such label if `of` is NULL. */
    const char *of, *which;
};

/* Start a metric family. */
static void expose_typed_family(
    struct exposition *x, const char *name, const char *help, const char *type)
{
    x->name = name;
    x->of = NULL;
    (void)fprintf(x->to, "# HELP postbag_%s %s.\n# TYPE postbag_%s %s\n", name,
        help, name, type);
}

/* Start a metric family.  Its type is "counter" if the name ends in _total, and
 * otherwise "gauge". */
static void expose_family(
    struct exposition *x, const char *name, const char *help)
{
    expose_typed_family(
        x, name, help, strstr(name, "_total") != NULL ? "counter" : "gauge");
}

/* Print name="value".  If the value is not valid text, its unprintable and
 * non-ASCII bytes are escaped.  Invalid UTF-8 in one label would make the
 * Prometheus collector reject the whole file. */
static void put_label(FILE *to, const char *name, const char *value)
{
    int is_text = postbag_is_mqtt_text(value, strlen(value));

    (void)fprintf(to, "%s=\"", name);
    for (; *value != '\0'; value++) {
        unsigned char c = (unsigned char)*value;

        if (!is_text && (c < ' ' || c > '~'))
            (void)fprintf(to, "\\\\x%02x", c);
        else
            (void)fprintf(to, "%s%c", c == '"' || c == '\\' ? "\\" : "", c);
    }
    (void)fputc('"', to);
}

static void put_sample(const struct exposition *x, const char *suffix,
    const char *labels, double value)
{
    (void)fprintf(x->to, "postbag_%s%s{", x->name, suffix);
    put_label(x->to, "db", x->db);
    if (x->of != NULL) {
        (void)fputc(',', x->to);
        put_label(x->to, x->of, x->which);
    }
    if (labels != NULL)
        (void)fprintf(x->to, ",%s", labels);
    (void)fprintf(x->to, "} %.15g\n", value);
}

/* Print a sample.  `labels` has further labels, already formatted, or is NULL. */
static void expose(const struct exposition *x, const char *labels, double value)
{
    put_sample(x, "", labels, value);
}

/* ---- the collected values ----------------------------------------------- */

/* At most this many consumers get their own time series.  A limit is needed because
 * a client can use any consumer name when it claims a request. */
enum { CONSUMERS = 64 };

struct metrics {
    struct survey survey;
    /* An entry whose struct_size is 0 could not be read. */
    struct postbag_backlog backlogs[SURVEY_DESTS];
    /* The first CONSUMERS consumers have an entry each.  The last entry has the
     * sums for all the others. */
    struct postbag_consumer consumers[CONSUMERS + 1];
    char names[CONSUMERS][65];
    int consumer_count;
    struct exposition x;
};

/* ---- per-destination metrics from a table ------------------------------ */

/* Metric values that are derived from a destination's report.  A negative value
 * means unknown. */
struct computed {
    int64_t relay_up, state_missing, connected, inbound_connected;
    int64_t session_expiry_s, stalled, takeover_age_s;
};

static struct computed compute(const struct report *r)
{
    const struct relay_state *l = &r->state;
    struct computed c = {-1, -1, -1, -1, -1, -1, -1};

    if (r->relay != RELAY_UNKNOWN)
        c.relay_up = r->relay == RELAY_RUNS;
    /* An outage shows only in the relay's state file.  If that file is missing, an
     * outage would go unnoticed, so a separate metric reports the missing file. */
    c.state_missing = r->relay != RELAY_STOPPED && !l->is_known;
    if (r->relay == RELAY_STOPPED)
        c.connected = 0;
    if (!report_link_is_known(r))
        return c;
    c.connected = l->stats.connected;
    if (strcmp(l->inbound, "off") != 0)
        c.inbound_connected = strcmp(l->inbound, "up") == 0;
    c.session_expiry_s = l->session_expiry_s;
    c.stalled = r->is_hung || l->stalled[0] != '\0';
    /* Report how long ago this relay took over the lease.  A count of takeovers
     * would be useless for alerts, because each relay counts only its own.  If
     * relay A took over once and relay B then takes over, the count stays at
     * 1. */
    if (l->stats.takeovers != 0)
        c.takeover_age_s = when_boot_ms() / 1000 - l->stats.takeover_s;
    return c;
}

/* Where a value comes from. */
enum source { OF_STATUS, OF_STATS, OF_STATE, OF_RECEIPTS, OF_COMPUTED };

static const struct series {
    /* The metric's name and help text.  Both are NULL in a row of this table that
     * adds another sample to the previous row's metric. */
    const char *name, *help;
    const char *labels;
    size_t
        /* The value's offset: in struct computed for OF_COMPUTED, otherwise in
         * struct report. */
        offset;
    enum source source;
    /* The value is divided by this, such as 1000 to turn ms into seconds. */
    int per;
} series[] = {
#define STATUS(field, per) offsetof(struct report, status.field), OF_STATUS, per
#define STATS(field) offsetof(struct report, state.stats.field), OF_STATS, 1
#define RELAY(field, per) offsetof(struct report, state.field), OF_STATE, per
#define COMPUTED(field) offsetof(struct computed, field), OF_COMPUTED, 1
#define ALSO NULL, NULL
#define REASON(word) "reason=\"" #word "\""
#define STATE(word) "state=\"" #word "\""
    {"oldest_age_seconds", "Age of the oldest pending or held message", NULL,
        STATUS(oldest_age_ms, 1000)},
    {"due_age_seconds",
        "Age of the oldest message, excluding its wait for the bulk window",
        NULL, offsetof(struct report, due_age_ms), OF_STATUS, 1000},
    {"unconfirmed_messages", "Delivered messages that wait for a receipt", NULL,
        STATUS(unconfirmed, 1)},
    {"unconfirmed_age_seconds",
        "Longest wait for a receipt, from the relay's first question", NULL, 0,
        OF_RECEIPTS, 1000},
    {"bulk_waits", "Whether the bulk window is closed", NULL,
        STATS(bulk_waits)},
    {"put_total", "Messages queued in the database", NULL, STATUS(put, 1)},
    {"published_total", "Messages acknowledged by the broker", NULL,
        STATUS(delivered, 1)},
    {"passed_total",
        "Messages skipped because they were for another destination", NULL,
        STATUS(passed, 1)},
    {"dropped_total", "Messages dropped by a rule or an operator", REASON(ttl),
        STATUS(dropped_ttl, 1)},
    {ALSO, REASON(limit), STATUS(dropped_limit, 1)},
    {ALSO, REASON(coalesced), STATUS(dropped_coalesced, 1)},
    {ALSO, REASON(discarded), STATUS(dropped_discarded, 1)},
    {ALSO, REASON(other), STATUS(dropped_other, 1)},
    {"held_messages", "Messages set aside to be sent later", STATE(retry),
        STATUS(held_retry, 1)},
    {ALSO, STATE(behind), STATUS(held_behind, 1)},
    {ALSO, STATE(suspect), STATUS(held_suspect, 1)},
    {"dead_messages", "Dead messages waiting to be requeued or discarded", NULL,
        STATUS(dead, 1)},
    {"paused", "Whether the destination is paused", NULL, STATUS(paused, 1)},
    {"lease_epoch", "Number of times a relay has acquired the lease", NULL,
        STATUS(epoch, 1)},
    {"lease_takeovers_total",
        "Leases taken over from a relay that did not shut down cleanly", NULL,
        STATS(takeovers)},
    {"attempts_total", "Publish attempts, including retries", NULL,
        STATS(sent)},
    {"refused_total", "Publish attempts that the broker refused in its PUBACK",
        REASON(denied), STATS(refused_denied)},
    {ALSO, REASON(invalid), STATS(refused_invalid)},
    {ALSO, REASON(throttled), STATS(refused_throttled)},
    {ALSO, REASON(other), STATS(refused_other)},
    {"unanswered_total",
        "Publish attempts whose connection closed before the PUBACK", NULL,
        STATS(unanswered)},
    {"dead_total", "Messages that became dead letters", REASON(refused),
        STATS(dead_refused)},
    {ALSO, REASON(unsendable), STATS(dead_unsendable)},
    {"in_flight_messages", "Messages sent and waiting for a PUBACK", NULL,
        STATS(in_flight)},
    {"connects_total", "Connections established", NULL, STATS(connects)},
    {"reconnects_total", "Lost connections and failed connection attempts",
        REASON(network), STATS(lost_network)},
    {ALSO, REASON(refused), STATS(lost_refused)},
    {ALSO, REASON(timeout), STATS(lost_timeout)},
    {"sent_bytes_total", "Bytes sent to the broker, with TCP/IP headers", NULL,
        RELAY(bytes_sent, 1)},
    {"received_bytes_total",
        "Bytes received from the broker, with TCP/IP headers", NULL,
        RELAY(bytes_received, 1)},
    {"last_puback_timestamp_seconds", "Time of the last successful PUBACK",
        NULL, RELAY(last_puback_ms, 1000)},
    {"certificate_end_timestamp_seconds", "Expiry time of the certificate",
        "whose=\"own\"", RELAY(own_certificate_end_s, 1)},
    {ALSO, "whose=\"broker\"", RELAY(server_certificate_end_s, 1)},
    {"inbox_accepted_total", "Commands stored", NULL, STATS(accepted)},
    {"inbox_duplicates_total",
        "Commands received again and recognized as duplicates", NULL,
        STATS(duplicates)},
    {"inbox_conflicts_total",
        "Commands that reused an id with different content", NULL,
        STATS(conflicts)},
    {"inbox_nacks_total",
        "Commands not acknowledged, so that the broker keeps them", NULL,
        STATS(nacks)},
    {"relay_up", "Whether a relay is running for the destination", NULL,
        COMPUTED(relay_up)},
    {"relay_state_missing",
        "Whether a relay may be running but has no state file in --run-dir",
        NULL, COMPUTED(state_missing)},
    {"connected", "Whether the relay is connected to the broker", NULL,
        COMPUTED(connected)},
    {"inbound_connected",
        "Whether the connection for commands is up and subscribed", NULL,
        COMPUTED(inbound_connected)},
    {"inbound_session_expiry_seconds",
        "How long the broker keeps commands while the device is offline", NULL,
        COMPUTED(session_expiry_s)},
    {"stalled", "Whether a storage problem or a hang prevents sending", NULL,
        COMPUTED(stalled)},
    {"lease_takeover_age_seconds", "Time since the last lease takeover", NULL,
        COMPUTED(takeover_age_s)},
};

/* Make the following samples carry destination i as their `dest` label.  Returns
 * that destination's report. */
static const struct report *turn_to(struct metrics *m, int i)
{
    m->x.of = "dest";
    m->x.which = m->survey.dests[i].dest;
    return &m->survey.dests[i];
}

/* Read one destination's value of a series.  Returns whether it is known. */
static int read_value(
    const struct series *s, const struct report *r, int64_t *value)
{
    const struct computed computed = compute(r);
    const void *base = s->source == OF_COMPUTED ? (const void *)&computed : r;
    const void *field = (const char *)base + s->offset;

    if (s->source == OF_RECEIPTS)
        *value = problem_unconfirmed_ms(r);
    else if (s->source == OF_STATS)
        *value = *(const uint32_t *)field;
    else
        *value = *(const int64_t *)field;
    if (s->source == OF_COMPUTED)
        return *value >= 0;
    if (s->source == OF_STATUS || s->source == OF_RECEIPTS)
        return r->has_status;
    /* OF_STATS and OF_STATE values come from the relay's state file, so they are
     * known only if that file is current.  An OF_STATE value of 0 means unknown
     * too. */
    return report_link_is_known(r) && (s->source == OF_STATS || *value != 0);
}

/* Print one histogram for each destination.  `offset` is the histogram's
 * position in struct report. */
static void put_histogram(
    struct metrics *m, const char *name, const char *help, size_t offset)
{
    static const double bounds_ms[] = {POSTBAG_BUCKET_BOUNDS_MS};

    expose_typed_family(&m->x, name, help, "histogram");
    for (int i = 0; i < m->survey.count; i++) {
        const struct report *r = turn_to(m, i);
        const struct postbag_histogram *h =
            (const void *)((const char *)r + offset);
        double count = 0;

        if (!report_link_is_known(r))
            continue;
        for (int k = 0; k < POSTBAG_BUCKETS; k++) {
            char le[32] = "le=\"+Inf\"";

            if (k < POSTBAG_BUCKETS - 1)
                (void)snprintf(
                    le, sizeof(le), "le=\"%g\"", bounds_ms[k] / 1000);
            count += h->buckets[k];
            put_sample(&m->x, "_bucket", le, count);
        }
        put_sample(&m->x, "_sum", NULL, (double)h->sum_ms / 1000);
        put_sample(&m->x, "_count", NULL, count);
    }
}

static void put_dests(struct metrics *m)
{
    int64_t value;

    for (size_t k = 0; k < sizeof(series) / sizeof(series[0]); k++) {
        const struct series *s = &series[k];

        if (s->name != NULL)
            expose_family(&m->x, s->name, s->help);
        for (int i = 0; i < m->survey.count; i++)
            if (read_value(s, turn_to(m, i), &value))
                expose(&m->x, s->labels, (double)value / s->per);
    }
#define HISTOGRAM(name, meaning) \
    put_histogram(m, #name "_seconds", meaning, \
        offsetof(struct report, state.stats.name));
    POSTBAG_HISTOGRAM_MAP(HISTOGRAM)
}

static void put_problems(struct metrics *m)
{
    char labels[96];

    for (const struct problem *p = problems; p->name != NULL; p++) {
        expose_family(&m->x, p->metric, p->meaning);
        for (int i = 0; i < m->survey.count; i++) {
            const struct report *r = turn_to(m, i);

            if (problem_is_known(p, r))
                expose(&m->x, NULL, problem_count(p, r));
        }
    }
    expose_family(&m->x, "problem",
        "Whether postbag check currently reports this problem");
    for (const struct problem *p = problems; p->name != NULL; p++) {
        (void)snprintf(labels, sizeof(labels), "problem=\"%s\",severity=\"%s\"",
            p->name, p->severity == GRADE_CRITICAL ? "critical" : "warning");
        for (int i = 0; i < m->survey.count; i++) {
            const struct report *r = turn_to(m, i);

            if (p->severity != GRADE_OK && problem_is_known(p, r))
                expose(&m->x, labels, problem_is_active(p, r));
        }
    }
}

static void put_finding(
    void *ctx, const char *check, const char *dest, int code)
{
    struct exposition *x = ctx;
    char labels[64];

    x->of = dest == NULL ? NULL : "dest";
    x->which = dest;
    (void)snprintf(labels, sizeof(labels), "check=\"%s\"", check);
    expose(x, labels, code);
}

/* ---- per-lane and per-consumer metrics --------------------------------- */

/* Print one field of struct postbag_backlog for each destination.  The field is
 * at `offset` and has `count` values: either a single value, or one per lane. */
static void put_backlogs(struct metrics *m, size_t offset, int count)
{
    for (int i = 0; i < m->survey.count; i++) {
        const struct postbag_backlog *b = &m->backlogs[i];
        const int64_t *values = (const void *)((const char *)b + offset);

        (void)turn_to(m, i);
        for (int k = 0; k < count && b->struct_size != 0; k++) {
            char lane[24];

            (void)snprintf(lane, sizeof(lane), "lane=\"%d\"", k);
            expose(&m->x, count == 1 ? NULL : lane, (double)values[k]);
        }
    }
}

static const struct postbag_consumer *turn_to_consumer(struct metrics *m, int i)
{
    m->x.of = "consumer";
    m->x.which = i < CONSUMERS ? m->names[i] : "(others)";
    return &m->consumers[i];
}

static void put_consumers(struct metrics *m)
{
    expose_family(&m->x, "inbox_commands", "Commands stored in the inbox");
    for (int i = 0; i < m->consumer_count; i++) {
        const struct postbag_consumer *c = turn_to_consumer(m, i);

        expose(&m->x, STATE(due), (double)c->due);
        expose(&m->x, STATE(deferred), (double)c->deferred);
        expose(&m->x, STATE(done), (double)c->done);
        expose(&m->x, STATE(dead), (double)c->dead);
        expose(&m->x, STATE(claimed), (double)c->claimed);
    }
    expose_family(&m->x, "inbox_oldest_due_age_seconds",
        "Waiting time of the oldest due command");
    for (int i = 0; i < m->consumer_count; i++) {
        const struct postbag_consumer *c = turn_to_consumer(m, i);

        expose(&m->x, NULL, (double)c->oldest_due_age_ms / 1000);
    }
}

/* ---- metrics of the whole database ------------------------------------- */

static void put_one(
    struct metrics *m, const char *name, const char *help, int64_t value)
{
    expose_family(&m->x, name, help);
    expose(&m->x, NULL, (double)value);
}

static void put_files(struct metrics *m)
{
    const struct postbag_database *d = &m->survey.database;

    put_one(m, "db_bytes", "Size of the database", d->db_bytes);
    put_one(m, "db_free_bytes", "Size of the unused pages in the database",
        d->free_bytes);
    put_one(m, "wal_bytes", "Size of the WAL file, including unused space",
        d->wal_bytes);
    put_one(m, "wal_used_bytes", "Size of the part of the WAL that is in use",
        d->wal_used_bytes);
    put_one(m, "inbox_kept_replies", "Replies that wait to enter the outbox",
        d->kept_replies);
    if (d->room_bytes >= 0)
        put_one(m, "room_bytes", "Space available for writing", d->room_bytes);
    expose_family(&m->x, "fill_ratio",
        "Highest usage of the row, byte and free-space limits; at 1, puts of "
        "priority 0 are refused");
    expose(&m->x, NULL, (double)database_fill(d) / 1000);
}

static void put_all(struct metrics *m, FILE *to)
{
    char versions[80];
    unsigned has_bug;

    m->x.to = to;
    (void)snprintf(versions, sizeof(versions), "version=\"%s\",sqlite=\"%s\"",
        postbag_version(), postbag_sqlite_version(&has_bug));
    expose_family(&m->x, "build_info",
        "Postbag and SQLite versions of the postbag command");
    expose(&m->x, versions, 1);
    put_one(m, "clock_timestamp_seconds",
        "Time when these metrics were collected", when_wall_ms() / 1000);
    put_one(m, "clock_set", "Whether the wall clock was set", when_is_set());
    put_one(m, "clock_synchronized",
        "Whether the kernel reports the clock as synchronized",
        when_is_synchronized());
    put_one(m, "damaged",
        "Whether database corruption prevented reading some metrics",
        m->survey.damage[0] != '\0');
    if (m->survey.has_database)
        put_files(m);
    expose_family(&m->x, "pending_messages", "Messages waiting to be sent");
    put_backlogs(m, offsetof(struct postbag_backlog, rows), POSTBAG_LANES);
    expose_family(&m->x, "pending_bytes",
        "Size of the topics and payloads of pending messages");
    put_backlogs(m, offsetof(struct postbag_backlog, bytes), POSTBAG_LANES);
    expose_family(&m->x, "purge_lag_messages",
        "Messages between the oldest stored message and the cursor");
    put_backlogs(m, offsetof(struct postbag_backlog, purge_lag), 1);
    put_dests(m);
    put_problems(m);
    expose_family(&m->x, "check_finding",
        "A finding of postbag check: 1 warning, 2 critical, 3 unknown");
    int code = check_list(&m->survey, put_finding, &m->x);
    put_one(m, "check_state", "The exit code of postbag check", code);
    put_consumers(m);
}

/* ---- the command ------------------------------------------------------- */

static int add_consumer(void *ctx, const struct postbag_consumer *c)
{
    struct metrics *m = ctx;
    int i = m->consumer_count;
    struct postbag_consumer *sum;

    /* A consumer normally gets its own entry in m->consumers.  In two cases, its
     * counts are added to the previous entry instead:
     * - m->consumers is full.
     * - c->name, when cut to fit m->names, equals the previous entry's name. */
    if (i > CONSUMERS || (i > 0 && strncmp(m->names[i - 1], c->name,
                                       sizeof(m->names[0]) - 1) == 0))
        i--;
    if (i < CONSUMERS)
        (void)snprintf(m->names[i], sizeof(m->names[i]), "%s", c->name);
    m->consumer_count = i + 1;
    sum = &m->consumers[i];
    sum->due += c->due;
    sum->deferred += c->deferred;
    sum->done += c->done;
    sum->dead += c->dead;
    sum->claimed += c->claimed;
    sum->oldest_due_age_ms =
        greater(sum->oldest_due_age_ms, c->oldest_due_age_ms);
    return 0;
}

static int gather(struct metrics *m, const struct args *args)
{
    struct survey *s = &m->survey;
    int code = survey_take(s, args);

    if (code != CLI_OK || s->admin == NULL)
        return code;
    code = survey_note(s, postbag_admin_consumers(s->admin, add_consumer, m));
    for (int i = 0; i < s->count && code == CLI_OK; i++) {
        struct postbag_backlog b = {.struct_size = sizeof(b)};
        int err = postbag_admin_backlog(s->admin, s->dests[i].dest, &b);

        if (err == POSTBAG_OK)
            m->backlogs[i] = b;
        code = survey_note(s, err);
    }
    return code;
}

/* Whether `path` is the database or a file that belongs to it, such as its -wal. */
static int is_the_database(const char *db, const char *path)
{
    char real[PATH_MAX];
    size_t len = strlen(db);

    return realpath(path, real) != NULL && strncmp(real, db, len) == 0 &&
           strchr("-", real[len]) != NULL;
}

/* Replace the file atomically, since the collector may read it at any time.  It
 * is not synced, because the next run replaces it anyway. */
static int replace(struct metrics *m, const char *path)
{
    char fresh[PATH_MAX + 32];
    struct stat there;
    FILE *to;
    int is_bad;

    if (lstat(path, &there) == 0 && !S_ISREG(there.st_mode))
        return cli_error(CLI_ERROR, "%s: is not a file", path);
    if (is_the_database(m->x.db, path))
        return cli_error(CLI_USAGE,
            "%s: would overwrite the database or one of its files", path);
    (void)snprintf(fresh, sizeof(fresh), "%s.%ld", path, (long)getpid());
    /* A killed run with the same pid may have left this file behind. */
    (void)unlink(fresh);
    to = fopen(fresh, "wxe");
    if (to == NULL)
        return cli_errno(CLI_ERROR, path);
    put_all(m, to);
    is_bad = ferror(to);
    is_bad |= fclose(to);
    if (!is_bad && rename(fresh, path) == 0)
        return CLI_OK;
    (void)cli_errno(CLI_ERROR, path);
    (void)unlink(fresh);
    return CLI_ERROR;
}

int cli_metrics(const struct args *args)
{
    static struct metrics m;
    static char real[PATH_MAX];
    int code = gather(&m, args);

    survey_end(&m.survey);
    if (code != CLI_OK)
        return code;
    m.x.db = realpath(args->words[0], real);
    if (m.x.db == NULL)
        return cli_errno(CLI_ERROR, args->words[0]);
    if (args->out != NULL)
        return replace(&m, args->out);
    put_all(&m, stdout);
    return CLI_OK;
}
