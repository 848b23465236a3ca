/* SPDX-License-Identifier: MIT */
/* The doctor command: tests the storage, the clock and the broker, then runs
 * check and verify. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cmd/check.h"
#include "cmd/cmd.h"
#include "common/when.h"
#include "config/config_read.h"
#include "config/databases.h"
#include "config/forward_check.h"
#include "config/no_proxy.h"
#include "postbag/admin.h"
#include "postbag/linux.h"
#include "postbag/port.h"
#include "postbag/transport.h"
#include "state/report.h"

struct storage_probe {
    int is_in_ram;   /* tmpfs: a power cut loses everything */
    int64_t sync_us; /* median time to write and sync one page */
    int cause;       /* errno; 0: it was measured */
};

struct broker_probe {
    struct postbag_link link; /* mqtt_version 0: there was no connection */
    char error[280];
};

static int64_t now_us(void)
{
    return postbag_linux_port()->mono_us(postbag_linux_port()->ctx);
}

/* ---- storage ----------------------------------------------------------- */

enum { SYNCS = 9 };

static int by_size(const void *a, const void *b)
{
    const int64_t *x = a;
    const int64_t *y = b;

    return (*x > *y) - (*x < *y);
}

/* Overwrite in place, as a commit does in a reused WAL.  Returns errno or 0. */
static int measure(int fd, int64_t *median_us)
{
    static const char page[4096] = "postbag doctor";
    int64_t took_us[SYNCS];

    for (int i = 0; i < SYNCS; i++) {
        int64_t begun_us = now_us();

        if (pwrite(fd, page, sizeof(page), 0) < 0 || fdatasync(fd) != 0)
            return errno;
        took_us[i] = now_us() - begun_us;
    }
    qsort(took_us, SYNCS, sizeof(took_us[0]), by_size);
    *median_us = took_us[SYNCS / 2];
    return 0;
}

/* Time fsync on a temporary file beside the database. */
static void probe_storage(const char *db_path, struct storage_probe *out)
{
    char real[PATH_MAX];
    char path[PATH_MAX + 16];
    struct statfs fs = {0};
    int fd = -1;

    if (realpath(db_path, real) != NULL && statfs(real, &fs) == 0) {
        (void)snprintf(path, sizeof(path), "%s-doctor-XXXXXX", real);
        fd = mkostemp(path, O_CLOEXEC);
    }
    *out = (struct storage_probe){
        .is_in_ram = fs.f_type == TMPFS_MAGIC, .cause = errno};
    if (fd < 0)
        return;
    (void)unlink(path);
    out->cause = measure(fd, &out->sync_us);
    (void)close(fd);
}

/* ---- the broker -------------------------------------------------------- */

/* Written by transport events; read after disconnect has returned. */
struct call {
    struct broker_probe *out;
    struct postbag_wake *answer;
    int err;
};

static void ring(struct call *c)
{
    postbag_linux_port()->wake(postbag_linux_port()->ctx, c->answer);
}

static void up(void *ctx, uint32_t generation, const struct postbag_link *link)
{
    struct call *c = ctx;

    (void)generation;
    c->out->link = *link;
    ring(c);
}

static void lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct call *c = ctx;

    (void)generation;
    (void)reason;
    c->err = err;
    (void)snprintf(c->out->error, sizeof(c->out->error), "%s", text);
    ring(c);
}

/* Refuse incoming messages, so that the broker keeps them. */
static int arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *f)
{
    (void)ctx;
    (void)generation;
    (void)f;
    return POSTBAG_ESTATE;
}

enum { QUIET_MS = 13000, SLOW_QUIET_MS = 60000, SLOW_TRIP_MS = 400 };
enum { LONGEST_MS = 600000 }; /* without connect_timeout_ms */

/* How much longer to wait for a handshake that may still be moving. */
static int64_t patience_ms(struct postbag_transport *t)
{
    struct postbag_path path = {0};

    t->ops->inspect(t, &path);
    return (path.round_trip_ms < SLOW_TRIP_MS ? QUIET_MS : SLOW_QUIET_MS) -
           (int64_t)path.quiet_ms;
}

static void try_once(struct postbag_transport *t, struct call *c,
    const struct postbag_connect *wish)
{
    const struct postbag_port *port = postbag_linux_port();
    const struct postbag_transport_events events = {
        .ctx = c, .up = up, .lost = lost, .arrived = arrived};
    int is_fixed = wish->timeout_ms != LONGEST_MS;
    int64_t wait_ms = is_fixed ? wish->timeout_ms : QUIET_MS;
    int err;

    c->err = POSTBAG_OK;
    (void)snprintf(c->out->error, sizeof(c->out->error),
        "no connection within %lu ms", (unsigned long)wait_ms);
    err = t->ops->connect(t, wish, &events);
    if (err != POSTBAG_OK) {
        lost(c, 0, err, 0, postbag_error_text(err));
        return;
    }
    while (wait_ms > 0 &&
           port->wait(port->ctx, c->answer, now_us() + wait_ms * 1000) == 0)
        wait_ms = is_fixed ? 0 : patience_ms(t);
    t->ops->disconnect(t, 0);
}

/* A name may have several addresses, and each attempt takes the next. */
static void try_some(
    struct postbag_transport *t, struct call *c, const struct config *config)
{
    const struct postbag_config *of = &config->engine;
    enum { TRIES = 3 };
    struct postbag_connect wish = {
        .timeout_ms = LONGEST_MS, .will_payload = "{\"state\":\"offline\"}"};

    /* A clean session would delete what the broker keeps for the relay. */
    if (forwards_keep_session(config) ||
        (config_has_single_connection(config) &&
            config_count(config, SECTION_CONSUMER) > 0))
        wish.session_expiry_s = config_session_expiry_s(of);

    if (of->connect_timeout_ms != 0)
        wish.timeout_ms = of->connect_timeout_ms;
    if (of->health_topic != NULL && of->health_topic[0] != '\0')
        wish.will_topic = of->health_topic;
    do {
        wish.generation++;
        try_once(t, c, &wish);
    } while (c->out->link.mqtt_version == 0 && wish.generation < TRIES &&
             c->err != POSTBAG_EREFUSED && c->err != POSTBAG_OK);
}

/* Connect to the first server as the relay would, then disconnect cleanly.  The
 * broker disconnects any other client with this client id. */
static void probe_broker(const struct config *config, struct broker_probe *out)
{
    const struct postbag_port *port = postbag_linux_port();
    struct postbag_fault why = {0};
    struct postbag_transport *t;
    struct call c = {.out = out};

    *out = (struct broker_probe){
        .error = "cannot create a file descriptor to wait on"};
    no_proxy_apply(config->mqtt.uri);
    if (postbag_paho_new(&t, &config->mqtt, &why) != POSTBAG_OK) {
        (void)snprintf(out->error, sizeof(out->error), "%s", why.text);
        return;
    }
    if (port->wake_new(port->ctx, &c.answer) == POSTBAG_OK) {
        try_some(t, &c, config);
        port->wake_free(port->ctx, c.answer);
    }
    t->ops->destroy(t);
}

/* ---- finding out -------------------------------------------------------- */

struct doctor {
    struct survey survey;
    struct storage_probe storage;
    struct broker_probe brokers[SURVEY_DESTS];
    enum delivery delivery;
    int is_refused; /* the broker of --config could not be reached */
};

static void ask_relay(const struct report *r, struct broker_probe *out)
{
    const struct postbag_stats *s = &r->live.stats;
    const char *why = r->live.error[0] == '\0' ? r->live.link : r->live.error;

    if (r->relay == RELAY_STOPPED)
        why = "not tested: no relay is running (use --config)";
    else if (!r->live.is_known)
        why = "not tested: the relay's state was not found (see --run-dir)";
    else if (s->connected)
        out->link = (struct postbag_link){.mqtt_version = s->mqtt_version,
            .receive_max = s->receive_max,
            .max_packet = s->max_packet,
            .keepalive_s = s->keepalive_s,
            .own_certificate_end_s = r->live.own_certificate_end_s,
            .server_certificate_end_s = r->live.server_certificate_end_s};
    (void)snprintf(out->error, sizeof(out->error), "%s", why);
}

/* Never probe while a relay may be running: the broker would disconnect it. */
static void ask_broker(struct doctor *d, const struct config *c)
{
    const struct report *r = &d->survey.dests[0];

    if (r->relay == RELAY_STOPPED)
        probe_broker(c, d->brokers);
    else if (!r->live.is_known)
        return;
    d->is_refused = d->brokers[0].link.mqtt_version == 0;
}

static int examine(struct doctor *d, const struct args *args)
{
    int code = survey_take(&d->survey, args);

    survey_end(&d->survey);
    if (code != CLI_OK)
        return code;
    d->delivery = check_diagnose(&d->survey);
    probe_storage(args->words[0], &d->storage);
    for (int i = 0; i < d->survey.count; i++)
        ask_relay(&d->survey.dests[i], &d->brokers[i]);
    return CLI_OK;
}

/* Take the destination and run_dir from the configuration. */
static int examine_configured(struct doctor *d, const struct args *args)
{
    static struct config read;
    static struct config c;
    static struct args its;
    int code = config_read(&read, args->config);

    if (code == CLI_OK)
        code = databases_pick(&read, args->words[0], &c);
    its = *args;
    its.dest = c.engine.dest == NULL ? "main" : c.engine.dest;
    if (its.run_dir == NULL)
        its.run_dir = c.engine.run_dir;
    if (code == CLI_OK)
        code = examine(d, &its);
    if (code == CLI_OK)
        ask_broker(d, &c);
    config_wipe(&read);
    config_wipe(&c);
    return code;
}

/* ---- for people -------------------------------------------------------- */

static void files_plain(const struct postbag_database *d)
{
    struct words disk;
    struct words room;
    struct words least;

    (void)printf("schema %lld, %lld bytes (%lld free) in pages of %lld,"
                 " WAL %lld bytes\n",
        (long long)d->schema_version, (long long)d->db_bytes,
        (long long)d->free_bytes, (long long)d->page_bytes,
        (long long)d->wal_bytes);
    (void)printf("pragmas: journal_mode %s; auto_vacuum %s\n",
        d->is_wal ? "wal" : "is NOT wal: a relay sets it",
        d->auto_vacuum == 0 ? "none" : "is on, and writes more to flash");
    if (d->room_bytes >= 0)
        (void)printf(
            "disk: %s available; %s of room for puts, min_free_bytes %s%s\n",
            words_bytes(&disk, d->disk_free_bytes),
            words_bytes(&room, d->room_bytes),
            words_bytes(&least, d->min_free_bytes),
            d->room_bytes <= d->min_free_bytes ? "; FULL" : "");
}

static const char *why_not(const struct storage_probe *s)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only the main thread comes here */
    return s->cause == 0 ? NULL : strerror(s->cause);
}

static void machine_plain(const struct storage_probe *s)
{
    static const char *const kept[] = {"not synchronized", "synchronized"};
    struct words w;

    if (s->is_in_ram)
        (void)puts("fsync: no effect: the database is in RAM (tmpfs), so a "
                   "power cut loses ALL data");
    else if (s->cause != 0)
        (void)printf("fsync: not measured: %s\n", why_not(s));
    else
        (void)printf("fsync: %.2f ms per commit with synchronous=FULL\n",
            (double)s->sync_us / 1000);
    (void)printf("clock: %s, %s\n", words_time(&w, when_wall_ms()),
        when_is_set() ? kept[when_is_synchronized()]
                      : "NOT SET: certificates will be rejected");
}

static void limit_plain(const char *name, uint32_t value)
{
    if (value != 0)
        (void)printf(", %s %lu", name, (unsigned long)value);
}

static void broker_plain(const char *dest, const struct broker_probe *b)
{
    (void)fputs("broker of ", stdout);
    out_plain(stdout, dest, strlen(dest));
    (void)fputs(": ", stdout);
    if (b->link.mqtt_version == 0)
        out_plain(stdout, b->error, strlen(b->error));
    else
        (void)fputs(
            b->link.mqtt_version == 5 ? "MQTT 5" : "MQTT 3.1.1", stdout);
    limit_plain("Receive Maximum", b->link.receive_max);
    limit_plain("Maximum Packet Size", b->link.max_packet);
    limit_plain("Server Keep Alive", b->link.keepalive_s);
    (void)fputc('\n', stdout);
    certificate_plain("ours", b->link.own_certificate_end_s);
    certificate_plain("the broker's", b->link.server_certificate_end_s);
}

static void paho_plain(void)
{
    unsigned is_high_performance;
    const char *version = postbag_paho_version(&is_high_performance);

    (void)printf("Paho %s%s%s\n", version,
        strcmp(version, "1.3.11") == 0
            ? " (Debian's 1.3.12 reports this number too)"
        : strverscmp(version, "1.3.10") < 0
            ? " (it loses commands, so subscribing is refused; install 1.3.12"
              " or later)"
            : "",
        is_high_performance
            ? ": built with PAHO_HIGH_PERFORMANCE; this command is safe, but"
              " over tcp:// a connection reset can abort a program that uses"
              " the library without postbag_paho_writev"
            : "");
}

static int tell_plain(const struct doctor *d, const struct args *args)
{
    struct json unused = {.to = stdout, .is_first = 1};
    unsigned has_bug;
    const char *version = postbag_sqlite_version(&has_bug);

    (void)printf("SQLite %s%s\n", version,
        has_bug ? ": has the WAL-reset bug, which a running relay works around "
                  "for all writers"
                : "");
    paho_plain();
    if (d->survey.has_database)
        files_plain(&d->survey.database);
    machine_plain(&d->storage);
    for (int i = 0; i < d->survey.count; i++)
        broker_plain(d->survey.dests[i].dest, &d->brokers[i]);
    check_repeat(NULL);
    return cli_findings(args, &unused, NULL, d->delivery);
}

/* ---- for programs ------------------------------------------------------ */

static void files_json(struct json *j, const struct survey *s)
{
    const struct postbag_database *d = &s->database;

    j->is_unknown = !s->has_database;
    json_number(j, "schema", d->schema_version);
    json_number(j, "page_bytes", d->page_bytes);
    json_number(j, "db_bytes", d->db_bytes);
    json_number(j, "free_bytes", d->free_bytes);
    json_number(j, "wal_bytes", d->wal_bytes);
    json_number(j, "journal_mode_wal", d->is_wal);
    json_number(j, "auto_vacuum", d->auto_vacuum);
    json_maybe(j, "room_bytes", d->room_bytes, d->room_bytes >= 0);
    json_maybe(j, "disk_free_bytes", d->disk_free_bytes, d->room_bytes >= 0);
    j->is_unknown = 0;
}

static void broker_json(
    struct json *j, const char *dest, const struct broker_probe *b)
{
    const struct postbag_link *l = &b->link;

    json_open(j, NULL, '{');
    json_text(j, "dest", dest);
    json_text(j, "error", l->mqtt_version == 0 ? b->error : NULL);
    json_maybe(j, "mqtt_version", l->mqtt_version, l->mqtt_version != 0);
    json_maybe(j, "receive_max", l->receive_max, l->receive_max != 0);
    json_maybe(j, "max_packet", l->max_packet, l->max_packet != 0);
    json_maybe(j, "keepalive_s", l->keepalive_s, l->keepalive_s != 0);
    json_time(j, "own_certificate_end", l->own_certificate_end_s * 1000);
    json_time(j, "server_certificate_end", l->server_certificate_end_s * 1000);
    json_close(j, '}');
}

static int tell_json(const struct doctor *d, const struct args *args)
{
    struct json j = {.to = stdout, .is_first = 1};
    unsigned has_bug;
    unsigned is_high_performance;
    int code;

    json_open(&j, NULL, '{');
    json_text(&j, "sqlite", postbag_sqlite_version(&has_bug));
    json_bool(&j, "wal_reset_bug", has_bug != 0);
    json_text(&j, "paho", postbag_paho_version(&is_high_performance));
    json_bool(&j, "paho_high_performance", is_high_performance != 0);
    files_json(&j, &d->survey);
    json_bool(&j, "in_ram", d->storage.is_in_ram);
    json_maybe(&j, "fsync_us", d->storage.sync_us, d->storage.cause == 0);
    json_text(&j, "fsync_error", why_not(&d->storage));
    json_bool(&j, "clock_set", when_is_set());
    json_bool(&j, "clock_synchronized", when_is_synchronized());
    json_open(&j, "brokers", '[');
    for (int i = 0; i < d->survey.count; i++)
        broker_json(&j, d->survey.dests[i].dest, &d->brokers[i]);
    json_close(&j, ']');
    check_repeat(&j);
    code = cli_findings(args, &j, "verify", d->delivery);
    json_close(&j, '}');
    (void)fputc('\n', stdout);
    return code;
}

int cli_doctor(const struct args *args)
{
    static struct doctor d;
    int code = cli_find(args);

    if (code != CLI_OK)
        return code;
    if (args->salvage != NULL)
        return cli_salvage(args);
    code =
        args->config == NULL ? examine(&d, args) : examine_configured(&d, args);
    if (code != CLI_OK)
        return code;
    code = args->format == FORMAT_TABLE ? tell_plain(&d, args)
                                        : tell_json(&d, args);
    if (code == CLI_OK && !d.is_refused && d.delivery == DELIVERY_STALLED)
        return CLI_UNSOUND;
    if (code != CLI_OK || !d.is_refused)
        return code;
    if (args->format == FORMAT_TABLE)
        (void)puts("the broker test FAILED");
    return cli_complain(CLI_REFUSED, "%s", d.brokers[0].error);
}
