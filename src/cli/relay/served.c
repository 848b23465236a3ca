/* SPDX-License-Identifier: MIT */
/* See served.h. */
#include "relay/served.h"

#include <assert.h>
#include <limits.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/lesser.h"
#include "base/mem.h"
#include "common/error.h"
#include "common/journal.h"
#include "common/progress.h"
#include "common/when.h"
#include "config/config_check.h"
#include "config/config_read.h"
#include "config/forward_check.h"
#include "config/no_proxy.h"
#include "config/rules.h"
#include "engine/postbag.h"
#include "ini/check.h"
#include "ini/new_database.h"
#include "ini/production.h"
#include "ini/transports.h"
#include "postbag/linux.h"
#include "postbag/stats.h"
#include "remote.h"
#include "run_dir.h"

enum { GRACE_MS = 5000, PROBE_WAIT_MS = 2000, HURRY_MS = 10 };

void relay_log(const char *name, int level, const char *format, ...)
{
    char text[4096]; /* journal_write cuts a longer line anyway */
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    progress_hide();
    journal_write(level, name, text);
}

/* The log callback of the engine and of forwarding.  It also notes refusals and
 * fatal storage errors for the main thread.  Any thread may call it. */
static void log_line(void *ctx, const struct postbag_log_line *line)
{
    struct served *d = ctx;

    if (line->code == POSTBAG_EREFUSED)
        atomic_store(&d->is_refused, 1);
    if (line->level <= POSTBAG_LOG_NOTICE || d->config.engine.log_attempts)
        relay_log(d->name, line->level, "%s", line->text);
    if (line->code == POSTBAG_ESTORAGE && line->level == POSTBAG_LOG_ERROR) {
        atomic_store(&d->needs_restart, 1);
        /* SIGCHLD serves only to wake the main thread, which then sees
         * needs_restart. */
        (void)kill(getpid(), SIGCHLD);
    }
}

/* ---- --once ------------------------------------------------------------ */

static int read_status(struct served *d, struct postbag_status *out)
{
    /* With --once, d->admin is opened and closed together with the engine. */
    assert(d->admin != NULL);
    *out = (struct postbag_status){.struct_size = sizeof(*out)};
    if (postbag_admin_status(d->admin, d->config.engine.dest, out) !=
        POSTBAG_OK)
        return cli_fail("status", postbag_admin_fault(d->admin));
    return CLI_OK;
}

/* Return the progress of --once.  Both the engine and the database count delivered
 * messages, and the higher count is used.  The engine's count is more recent, but
 * it lacks the deliveries of another relay.  After an error, this returns the
 * result of the previous call. */
struct served_count served_count(struct served *d)
{
    struct postbag_status s = {.struct_size = sizeof(s)};
    struct postbag_stats own = {.struct_size = sizeof(own)};

    if (d->admin == NULL || postbag_stats(d->postbag, &own) != POSTBAG_OK ||
        postbag_admin_status(d->admin, d->config.engine.dest, &s) != POSTBAG_OK)
        return d->count;
    int64_t saved = s.delivered - d->delivered_before;
    int64_t total = saved + s.pending + s.held;
    d->count.delivered = lesser(greater(own.delivered, saved), total);
    d->count.left = total - d->count.delivered;
    d->count.unconfirmed = s.unconfirmed;
    return d->count;
}

/* The facts from which served_outcome decides whether `relay --once` can exit. */
struct backlog {
    struct postbag_status status;
    /* The relay may not send bulk messages now (option bulk_hours). */
    int is_bulk_blocked;
    /* Bulk is blocked, and no urgent message is pending. */
    int has_only_blocked;
    int untried_count; /* held messages that await their first attempt */
    /* Every held message that can be sent has had an attempt, so --once need not
     * wait for held messages. */
    int were_held_all_tried;
};

/* Count the held messages that could be sent, but have had no attempt since they
 * were last requeued. */
static int count_untried(void *ctx, const struct postbag_row *row)
{
    struct backlog *b = ctx;
    int is_blocked = b->is_bulk_blocked && row->priority == 0;

    b->untried_count += row->attempts == 0 && !is_blocked;
    return 0;
}

/* Whether --once should still wait for the messages that were already held when the
 * engine started.
 *
 * Just after connecting, the engine sends the retries and probes that are due.
 * This function assumes that those sends are over once both of these are true:
 * - No message is in flight.
 * - PROBE_WAIT_MS have passed since the first connection, and since the latest
 *   delivery. */
static int is_retrying_held(struct served *d)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    if (!d->had_held || postbag_stats(d->postbag, &s) != POSTBAG_OK)
        return 0;
    if (s.connects == 0 || s.delivered != d->delivered) {
        d->delivered = s.delivered;
        d->quiet_since_ms = when_boot_ms();
    }
    return s.in_flight > 0 ||
           when_boot_ms() - d->quiet_since_ms < PROBE_WAIT_MS;
}

/* Fill `b` from the database.  The caller sets b->is_bulk_blocked and zeroes the
 * rest.  Returns an exit code. */
static int read_backlog(struct served *d, struct backlog *b)
{
    const char *dest = d->config.engine.dest;

    if (b->is_bulk_blocked) {
        struct postbag_backlog lanes = {.struct_size = sizeof(lanes)};

        if (postbag_admin_backlog(d->admin, dest, &lanes) != POSTBAG_OK)
            return cli_fail("status", postbag_admin_fault(d->admin));
        b->has_only_blocked =
            lanes.rows[1] + lanes.rows[2] + lanes.rows[3] == 0;
    }
    int code = read_status(d, &b->status);
    if (code != CLI_OK)
        return code;

    /* --once waits until each held message has had one attempt.  If the broker
     * refuses that attempt, --once does not wait for the next retry. */
    int64_t held_before = b->status.held;
    if (held_before != 0 && !b->status.paused && is_retrying_held(d))
        return CLI_OK;
    const struct postbag_row_filter held = {
        .struct_size = sizeof(held), .dest = dest, .state = POSTBAG_ROW_RETRY};
    if (postbag_admin_list(d->admin, &held, count_untried, b) != POSTBAG_OK)
        return cli_fail("held messages", postbag_admin_fault(d->admin));
    if (b->untried_count > 0)
        return CLI_OK;

    /* A held message may have been delivered during the listing above.  So trust
     * b->untried_count only if the number of held messages has not changed. */
    code = read_status(d, &b->status);
    b->were_held_all_tried = b->status.held == held_before;
    return code;
}

/* Log a warning such as "3 messages are dead", with the postbag command that
 * lists them.  Logs nothing if `count` is 0. */
static void log_count(
    struct served *d, int64_t count, const char *state, const char *command)
{
    const struct postbag_config *c = &d->config.engine;
    char text[512];

    if (count == 0)
        return;
    (void)snprintf(text, sizeof(text),
        "%jd message%s %s: see postbag %s %s%s%s", count,
        count == 1 ? " is" : "s are", state, command, c->db_path,
        c->dest == NULL ? "" : " --dest ", c->dest == NULL ? "" : c->dest);
    relay_log(d->name, POSTBAG_LOG_WARNING, "%s", text);
}

int served_outcome(struct served *d)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};

    if (postbag_stats(d->postbag, &stats) != POSTBAG_OK)
        return cli_error(CLI_ERROR, "cannot read the relay's statistics");
    struct backlog b = {.is_bulk_blocked = stats.bulk_waits != 0};
    int code = read_backlog(d, &b);
    if (code != CLI_OK)
        return code;
    const struct postbag_status *s = &b.status;

    /* --once ends when nothing is left to wait for, or when the engine has
     * logged a refusal by the broker.
     *
     * It does not wait for bulk messages that are blocked (option bulk_hours),
     * since they may stay blocked for hours.  So the result can be CLI_OK while
     * bulk messages are still pending; a later run sends them.  While bulk is
     * blocked, --once does not wait for receipts either, because it could not
     * resend a bulk message that the back end lacks. */
    int awaits_pending = s->pending != 0 && !b.has_only_blocked;
    int awaits_receipts = s->unconfirmed != 0 && !b.is_bulk_blocked;
    int is_finished =
        !awaits_pending && !awaits_receipts && b.were_held_all_tried;
    int has_undelivered = s->held > 0 || s->dead > d->dead_before;
    if (atomic_load(&d->is_refused) || (is_finished && has_undelivered)) {
        log_count(d, s->dead - d->dead_before, "dead", "dead ls");
        log_count(d, s->held, "held", "ls");
        log_count(d, s->pending, "not sent", "ls");
        return CLI_REFUSED;
    }
    if (is_finished)
        return CLI_OK;

    /* Report an error if the destination is paused, since --once would wait for
     * ever.
     *
     * One kind of pause ends by itself.  With receipts on, an SQL trigger may have
     * paused the destination, to stop an older relay that does not support
     * receipts.  Our engine lifts such a pause before it first tries to connect.
     * So with receipts on, report a pause only after that first attempt. */
    int has_tried_to_connect = stats.connects > 0 || stats.lost_network > 0 ||
                               stats.lost_refused > 0 || stats.lost_timeout > 0;
    int may_resume_itself = s->receipts && !has_tried_to_connect;
    if (s->paused && !may_resume_itself)
        return cli_error(CLI_ERROR, "%s: paused: see postbag resume",
            d->config.engine.db_path);

    /* Calling postbag_drain ends two waits.  If another relay holds the lease, it
     * may be keeping bulk messages back for up to its batch_wait_ms.  And once all
     * is sent, the last question for receipts may wait for receipt_s.  The call
     * waits only HURRY_MS, and a timeout is no error.  The caller polls for the
     * delivery. */
    int is_all_sent =
        !awaits_pending ||
        stats.delivered >= s->delivered - d->delivered_before + s->pending;
    if ((!postbag_is_owner(d->postbag) || (s->receipts && is_all_sent)) &&
        postbag_drain(d->postbag, HURRY_MS) == POSTBAG_ENOMEM)
        return cli_error(CLI_ERROR, "out of memory");
    return SERVED_NOT_YET;
}

/* ---- forwarding -------------------------------------------------------- */

_Static_assert((int)SECTIONS_MOST <= (int)BRIDGE_SECTIONS_MAX &&
                   (int)SECTION_NAME_MAX == (int)ROUTE_NAME_MAX,
    "the bridge's limits");

/* Fill *o from the [forward] section `s`.  Returns 0 if memory runs out.  The
 * caller must free *o even then. */
static int read_route_options(const struct section *s, struct route_options *o)
{
    const struct forward_keys *k = &s->keys.forward;

    *o = (struct route_options){.digest = config_section_digest(s),
        .state_topic = {postbag__copy(k->state_topic),
            postbag__copy(k->remote_state_topic)},
        .has_prefix = k->prefix != NULL,
        .priority = k->priority,
        .ttl_ms = k->ttl_ms,
        .topic_as_key = k->topic_as_key,
        .retain = k->retain,
        .coalesce = k->coalesce,
        .drop_qos0 = k->drop_qos0,
        .mark_incoming = k->mark_incoming};
    memcpy(o->name, s->name, sizeof(o->name));
    return rules_read(&o->rules, k) == 0 &&
           (o->state_topic[LOCAL] != NULL || k->state_topic == NULL) &&
           (o->state_topic[REMOTE] != NULL || k->remote_state_topic == NULL);
}

static int start_section(
    struct bridge *b, const struct config *c, const struct section *s)
{
    const char *id = s->keys.forward.mqtt.client_id;
    struct postbag_transport *t;
    char standard[SECTION_NAME_MAX + 32];

    bridge_default_client_id(b, s->name, standard, sizeof(standard));
    id = id != NULL ? id : standard;
    int code = forward_transport(c, s, id, &t);
    if (code == CLI_OK && bridge_start_section(b, s->name, t, id) != POSTBAG_OK)
        return cli_error(CLI_ERROR, "cannot start a forward's thread");
    return code;
}

/* Pass the [forward] sections to the bridge, which forwards messages between local
 * brokers and the remote one.  Then connect to the local brokers, unless is_once is
 * set.  Returns an exit code.  If the database is busy, this returns CLI_LOCKED and
 * logs nothing. */
static int configure_forwarding(
    struct bridge *b, const struct config *c, int is_once)
{
    struct route_options list[SECTIONS_MOST];
    struct postbag_fault why;
    size_t count = 0;
    int code = CLI_OK;

    for (int i = 0; i < c->section_count; i++) {
        if (c->sections[i].type != SECTION_FORWARD ||
            read_route_options(&c->sections[i], &list[count++]))
            continue;
        while (count > 0)
            route_options_free(&list[--count]);
        return cli_error(CLI_ERROR, "out of memory");
    }
    for (size_t i = 0; i < count; i++)
        list[i].keeps_session = list[i].retain && c->mqtt.client_id != NULL;
    /* An empty list would remove the [forward] sections that an earlier run has
     * stored in the database.  A --once run must leave them there. */
    if (is_once && count == 0)
        return CLI_OK;
    int err = bridge_configure(b, list, count, &why);
    if (err != POSTBAG_OK)
        return err == POSTBAG_EBUSY ? CLI_LOCKED
                                    : cli_fail(c->engine.db_path, &why);
    for (int i = 0; i < c->section_count && code == CLI_OK && !is_once; i++)
        if (c->sections[i].type == SECTION_FORWARD)
            code = start_section(b, c, &c->sections[i]);
    return code;
}

/* ---- start and stop ---------------------------------------------------- */

/* Log why the engine cannot start yet, and return CLI_LOCKED.  The start is
 * retried again and again, so a reason is logged only if it differs from the
 * last one. */
static int wait_because(struct served *d, const char *reason)
{
    char text[sizeof(d->waits_for)];

    (void)snprintf(text, sizeof(text), "%s: waiting for it", reason);
    if (strcmp(text, d->waits_for) != 0)
        relay_log(d->name, POSTBAG_LOG_WARNING, "%s", text);
    memcpy(d->waits_for, text, sizeof(text));
    return CLI_LOCKED;
}

static int subscribe_remote(struct served *d, const struct postbag_config *c)
{
    for (int i = 0; i < d->config.section_count; i++) {
        const struct section *s = &d->config.sections[i];

        if (postbag__remote_is_section(s) &&
            postbag__remote_subscribe(&d->remote, d->postbag, c, s) != 0)
            return cli_error(CLI_ERROR, "%s:%d: cannot use [consumer postbag]",
                d->config.path, s->line);
    }
    return CLI_OK;
}

/* Open the engine, but do not start it. */
static int open_engine(struct served *d)
{
    int has_consumers = config_count(&d->config, SECTION_CONSUMER) > 0;
    struct postbag_fault why = {0};
    char folder[RUN_DIR_BYTES];
    char path[PATH_MAX];

    /* Adjust a copy of the options, so that d->config still matches the
     * configuration file.  Otherwise the next reload would see a difference and
     * restart the engine. */
    struct postbag_config c = d->config.engine;
    no_proxy_apply(d->config.mqtt.uri);
    if (ini_transports_new(&c, &d->config, has_consumers, &why) != POSTBAG_OK)
        return config_fail(&d->config, d->config.path, &why);
    c.port = postbag_linux_port();
    c.log = log_line;
    c.log_ctx = d;
    if (c.run_dir == NULL)
        c.run_dir = postbag__run_dir_fallback(folder);
    if (d->args->once && c.batch_max > 1)
        c.batch_wait_ms = 0;
    /* The random delay before connecting is meant for a power-up, so skip it
     * after a reload. */
    if (d->has_run)
        c.start_jitter_ms = 1;

    atomic_store(&d->needs_restart, 0);
    int is_new = access(c.db_path, F_OK) != 0;
    if (d->args->config != NULL)
        postbag__choose_page_size(&c);
    int err = postbag_open(&d->postbag, &c, &why);
    if (err == POSTBAG_OK && c.run_dir == folder)
        relay_log(d->name, POSTBAG_LOG_NOTICE,
            RUN_DIR_DEFAULT " is not writable, so the live state is in %s",
            folder);
    /* A missing database is simply created, because services rely on that.  But
     * log a warning, since the cause may be a mistyped path. */
    if (is_new && realpath(c.db_path, path) != NULL)
        relay_log(
            d->name, POSTBAG_LOG_WARNING, "created a new database: %s", path);

    if (err == POSTBAG_EBUSY)
        return wait_because(d, "another writer keeps the database locked");
    /* SQLITE_READONLY here means that the database is writable, but its -wal or
     * -shm file is not.  Wait for that to be fixed, except with --once. */
    if (err == POSTBAG_EIO && (why.cause & 0xff) == SQLITE_READONLY &&
        !d->args->once)
        return wait_because(d, why.text);
    return err == POSTBAG_OK ? subscribe_remote(d, &c)
                             : config_fail(&d->config, c.db_path, &why);
}

/* Open the connection that --once uses to watch the backlog, and record the
 * initial counts.  Call this after open_engine, which creates missing tables. */
static int open_admin(struct served *d)
{
    const struct args args = {.words = {d->config.engine.db_path},
        .single_process = d->config.engine.single_process != 0};
    struct postbag_status s = {0};
    int code = cli_open(&d->admin, &args, 0);

    if (code == CLI_OK)
        code = read_status(d, &s);
    d->dead_before = s.dead;
    d->delivered_before = s.delivered;
    d->had_held = s.held > 0;
    d->quiet_since_ms = when_boot_ms();
    return code;
}

static void close_engine(struct served *d)
{
    bridge_detach(d->bridge);
    postbag_admin_close(d->admin);
    postbag_close(d->postbag);
    consumers_free(&d->handlers);
    free(d->remote);
    d->remote = NULL;
    d->admin = NULL;
    d->postbag = NULL;
}

void served_share_disk(struct served *d, unsigned neighbors)
{
    d->neighbors = neighbors;
    if (d->postbag != NULL)
        atomic_store(&postbag__engine_shared(d->postbag)->neighbors, neighbors);
}

/* Open the engine, add its consumers and forwarding, and start it.  After a
 * failure, the caller closes whatever was opened. */
static int start_engine(struct served *d)
{
    const struct config *c = &d->config;
    struct postbag_fault why;
    int code = open_engine(d);

    if (code != CLI_OK)
        return code;
    served_share_disk(d, d->neighbors);
    postbag__engine_shared(d->postbag)->is_run_once = d->args->once != 0;
    d->postbag->engine.retention.has_no_file = d->args->config == NULL;
    config_warn_of_programs(c, d->name);
    production_warn_of_replies(c);
    code = consumers_subscribe(&d->handlers, d->postbag, c, d->name);
    if (code == CLI_OK && d->args->once)
        code = open_admin(d);
    if (code != CLI_OK)
        return code;

    if (d->bridge == NULL)
        d->bridge = bridge_new(postbag_linux_port(), (struct log){log_line, d});
    if (d->bridge == NULL)
        return cli_error(CLI_ERROR, "out of memory");
    int err = bridge_attach(d->bridge, d->postbag, c->mqtt.uri, &why);
    if (err != POSTBAG_OK)
        return err == POSTBAG_EBUSY ? CLI_LOCKED
                                    : cli_fail(c->engine.db_path, &why);
    code = configure_forwarding(d->bridge, c, d->args->once);
    if (code == CLI_OK && postbag_start(d->postbag) != POSTBAG_OK)
        return cli_error(CLI_ERROR, "cannot start the relay's thread");
    return code;
}

int served_retry(struct served *d)
{
    int code = start_engine(d);

    if (code == CLI_OK) {
        d->has_run = 1;
        relay_log(d->name, POSTBAG_LOG_NOTICE, "relaying");
        return CLI_OK;
    }
    close_engine(d);
    if (code != CLI_LOCKED)
        served_stop(d);
    return code;
}

/* Stop and close the engine.  If a consumer's program is still running, the
 * engine waits for it, and keeps sending messages meanwhile. */
static void stop_engine(struct served *d)
{
    if (d->postbag == NULL)
        return;
    if (postbag_stop(d->postbag, GRACE_MS) != POSTBAG_OK)
        relay_log(d->name, POSTBAG_LOG_WARNING,
            "stopped with messages in flight; they will be sent again");
    relay_log(d->name, POSTBAG_LOG_NOTICE, "stopped");
    (void)served_count(d);
    close_engine(d);
}

void served_stop(struct served *d)
{
    bridge_stop(d->bridge);
    stop_engine(d);
    bridge_free(d->bridge);
    d->bridge = NULL;
}

/* Try to apply the configuration `c` without restarting the engine, and return 1 if
 * that worked.  Otherwise stop the engine and return 0. */
static int change_in_place(struct served *d, const struct config *c)
{
    const struct postbag_config *old = &d->config.engine;

    /* If one of these options has changed, both the engine and the bridge need a
     * new database connection.  So stop both. */
    if (d->postbag == NULL || strcmp(c->engine.db_path, old->db_path) != 0 ||
        c->engine.single_process != old->single_process ||
        c->engine.sector_padding != old->sector_padding) {
        served_stop(d);
        return 0;
    }
    int keeps_engine =
        config_engine_digest(c) == config_engine_digest(&d->config);
    /* Apply the [forward] sections now, even if the engine must restart.  Stopping
     * the engine may have to wait for a consumer's program, and the changes to
     * forwarding should not wait that long. */
    if (configure_forwarding(d->bridge, c, d->args->once) == CLI_OK &&
        keeps_engine)
        return 1;
    bridge_expect_restart(d->bridge);
    stop_engine(d);
    return 0;
}

int served_apply(struct served *d, const struct config *c)
{
    static struct config own;
    int code = config_for(c, d->name, &own);

    if (code == CLI_OK)
        code = cli_exit_code(ini_check_session(&own));
    if (code == CLI_OK)
        code = forwards_check(&own);
    if (code == CLI_OK && d->postbag == NULL)
        code = config_check_uplink_files(&own);
    /* An engine that keeps its configuration goes on, whatever its files are now. */
    else if (code == CLI_OK && config_digest(&own) != config_digest(&d->config))
        code = config_check_files(&own);
    int is_done = code != CLI_OK || change_in_place(d, &own);
    config_wipe(&own);
    if (is_done)
        return code;
    config_wipe(&d->config);
    d->waits_for[0] = '\0';
    code = config_for(c, d->name, &d->config);
    return code == CLI_OK ? served_retry(d) : code;
}
