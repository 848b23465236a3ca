/* SPDX-License-Identifier: MIT */
/*
 * Lets the benchmark measure Postbag. Any Postbag option can be given as
 * NAME=VALUE. The benchmark can choose between two systems:
 *
 * - `postbag` runs as in a firmware, with its own thread, Paho and a broker. With
 *   commands=1, it receives commands, and the benchmark counts each handled command
 *   as it would count a PUBACK.
 * - `stepped` has no thread, so that its counts are the same in every run. It calls
 *   postbag_step after each commit, and uses the mock port and transport of sink.h.
 *   With offline=1, it never connects.
 *
 * sqlite_version=N overrides the SQLite version that Postbag sees.
 */
#include <stdio.h>
#include <unistd.h>

#include "cmd/sink.h"
#include "postbag/linux.h"
#include "postbag/paho.h"
#include "postbag/stats.h"
#include "work.h"

static struct postbag *engine;
static struct postbag_port port;
static struct postbag_fault why;

int real_version(void) __asm__("__real_sqlite3_libversion_number");
int claimed_version(void) __asm__("__wrap_sqlite3_libversion_number");

int claimed_version(void)
{
    return (int)number_of("sqlite_version", real_version());
}

/* ---- the engine, with a wrapper that counts its PUBACKs ---- */

static const struct postbag_transport_ops *real;
static const struct postbag_transport_events *up;

static void overhear(
    void *ctx, uint32_t token, int err, int reason, const char *text)
{
    must(err, "no PUBACK");
    acks_note();
    up->settled(ctx, token, err, reason, text);
}

static int connect_overheard(struct postbag_transport *t,
    const struct postbag_connect *c,
    const struct postbag_transport_events *events)
{
    static struct postbag_transport_events overheard;

    up = events;
    overheard = *events;
    overheard.settled = overhear;
    return real->connect(t, c, &overheard);
}

static void open_engine(struct postbag_config *c)
{
    static struct postbag_transport_ops ops;

#define TAKE_U32(name) c->name = (uint32_t)number_of(#name, 0);
#define TAKE_STR(name) c->name = text_of(#name, NULL);
#define TAKE(kind, name, ...) TAKE_##kind(name)
    POSTBAG_OPTION_MAP(TAKE)
    c->struct_size = sizeof(*c);
    c->db_path = text_of("db", "");
    c->port = &port;
    c->run_dir = "none";
    real = c->transport->ops;
    ops = *real;
    ops.connect = connect_overheard;
    c->transport->ops = &ops;
    must(postbag_open(&engine, c, &why), why.text);
}

static void close_engine(void)
{
    must(postbag_stop(engine, 60000), "stop");
    postbag_close(engine);
}

/* ---- the writer ---- */

static void make_tables(void)
{
    const struct postbag_admin_config c = {
        .struct_size = sizeof(c), .db_path = text_of("db", ""), .port = &port};

    port = *postbag_linux_port();
    must(postbag_admin_init(&c, 0, &why), why.text);
}

static void join(struct writer *w)
{
    const struct postbag_writer_config c = {
        .struct_size = sizeof(c), .db = w->db, .port = &port, .engine = engine};
    struct postbag_writer *writer;

    sql_exec(w->db, "PRAGMA cache_size = -64");
    if (number_of("relay", 1))
        sql_exec(w->db, "PRAGMA wal_autocheckpoint = 0");
    must(postbag_writer_open(&writer, &c, NULL), "writer");
    w->own = writer;
}

static void begin(struct writer *w)
{
    must(postbag_begin(w->own), postbag_writer_fault(w->own)->text);
}

static void put(struct writer *w)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = TOPIC,
        .payload = w->payload,
        .payload_len = w->payload_len,
        .key = w->key,
        .priority = w->priority};

    must(postbag_put(w->own, &m, NULL), postbag_writer_fault(w->own)->text);
}

static void commit(struct writer *w)
{
    must(postbag_commit(w->own), postbag_writer_fault(w->own)->text);
}

static void leave(struct writer *w)
{
    postbag_writer_close(w->own);
}

/* ---- with Paho ---- */

static struct postbag_transport *new_paho(const char *client_id)
{
    const struct postbag_paho_config c = {.struct_size = sizeof(c),
        .uri = text_of("uri", ""),
        .client_id = client_id};
    struct postbag_transport *t;

    must(postbag_paho_new(&t, &c, &why), why.text);
    return t;
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    sql_exec(postbag_writer_db(w), "UPDATE state SET readings = readings + 1");
    acks_note();
    return POSTBAG_DONE;
}

/* Returns a client id that contains the pid, because several benchmark processes
 * may share a broker. */
static const char *own_client_id(void)
{
    static char id[16];

    (void)snprintf(id, sizeof(id), "b%07d", (int)getpid());
    return id;
}

static void start_thread(void)
{
    struct postbag_config c = {.transport = new_paho(own_client_id())};
    struct postbag_stats stats = {.struct_size = sizeof(stats)};

    if (number_of("commands", 0))
        c.inbound = new_paho("bench-in");
    open_engine(&c);
    if (c.inbound != NULL)
        must(postbag_on(engine, "bench", "commands", handle, NULL), "on");
    must(postbag_start(engine), "start");
    while (!stats.connected) {
        pause_us(200);
        must(postbag_stats(engine, &stats), "stats");
        must((int)(stats.lost_network + stats.lost_refused), "no broker");
    }
}

const struct system system_postbag = {.name = "postbag",
    .open = make_tables,
    .start = start_thread,
    .join = join,
    .begin = begin,
    .put = put,
    .commit = commit,
    .leave = leave,
    .close = close_engine};

/* ---- the system `stepped`: no thread, and a mock transport ---- */

static void step(void)
{
    int64_t next_us;

    must(postbag_step(engine, &next_us), "step");
    costs_note_heap();
}

static void start_stepped(void)
{
    static struct sink sink;
    struct postbag_config c = {.transport = &sink.transport};

    sink_init(&sink);
    sink.is_offline = number_of("offline", 0) != 0;
    port = sink.port;
    open_engine(&c);
    /* Step three times: to take the lease, to pass the random start delay, and to
     * connect. */
    for (int i = 0; i < 3; i++)
        step();
}

static void commit_and_step(struct writer *w)
{
    commit(w);
    step();
}

static void drive(long acks)
{
    for (long steps = 0; acks_count() < acks; steps++) {
        must(steps > acks + 1000, "it does not get on");
        step();
    }
}

const struct system system_stepped = {.name = "stepped",
    .open = make_tables,
    .start = start_stepped,
    .join = join,
    .begin = begin,
    .put = put,
    .commit = commit_and_step,
    .leave = leave,
    .drive = drive,
    .close = close_engine};
