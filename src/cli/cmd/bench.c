/* SPDX-License-Identifier: MIT */
/* The bench command: estimates flash wear.  It runs a small firmware and its
 * relay in a scratch directory, and counts the bytes written per message from
 * put to purge. */
#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "cmd/cmd.h"
#include "cmd/sink.h"
#include "common/progress.h"
#include "postbag/linux.h"

struct wear_plan {
    struct postbag_admin_config database; /* the database to create */
    const char *folder; /* the working directory, as the user named it */
    const volatile sig_atomic_t *is_interrupted;
    int64_t commits, per_day, payload_bytes, ack_delay_ms;
};

/* Averages per commit.  -1: the kernel does not report it. */
struct wear {
    int64_t file_bytes;
    int64_t device_bytes; /* includes other processes' writes */
    int64_t commit_us, slowest_us;
};

/* After WARM_COMMITS the WAL has its final size and is overwritten in place. */
enum { WARM_COMMITS = 600, SECTOR = 512 };

struct firmware {
    const struct wear_plan *plan;
    struct sink sink;
    struct postbag *relay;
    sqlite3 *db;
    struct postbag_writer *writer;
    int64_t commits; /* so far, in all runs */
};

/* ---- kernel counters ---- */

/* The n-th number in the file; -1: there is no such file. */
static int64_t number_in(const char *path, int n)
{
    char text[256] = "";
    char *at = text;
    FILE *file = fopen(path, "re");
    int64_t number = -1;

    if (file == NULL)
        return -1;
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    for (; n > 0; n--)
        number = strtoll(at + strcspn(at, "0123456789"), &at, 10);
    return number;
}

/* Bytes written by this thread, which excludes the progress bar's output. */
static int64_t bytes_written(void)
{
    enum { WCHAR = 2 };

    return number_in("/proc/thread-self/io", WCHAR);
}

static int64_t sectors_written(void)
{
    enum { WRITE_SECTORS = 7 };
    int fd = open(".", O_RDONLY | O_CLOEXEC);
    char path[64] = "";
    struct stat st;

    if (fd < 0)
        return -1;
    if (syncfs(fd) == 0 && fstat(fd, &st) == 0)
        (void)snprintf(path, sizeof(path), "/sys/dev/block/%u:%u/stat",
            major(st.st_dev), minor(st.st_dev));
    (void)close(fd);
    return number_in(path, WRITE_SECTORS);
}

/* ---- the firmware ---- */

static int run_sql(struct firmware *f, const char *sql)
{
    if (sqlite3_exec(f->db, sql, NULL, NULL, NULL) == 0)
        return CLI_OK;
    return cli_complain(
        CLI_ERROR, "%s: %s", f->plan->folder, sqlite3_errmsg(f->db));
}

static int open_relay(struct firmware *f)
{
    const struct postbag_admin_config *database = &f->plan->database;
    const struct postbag_config options = {.struct_size = sizeof(options),
        .db_path = database->db_path,
        .port = &f->sink.port,
        .transport = &f->sink.transport,
        .run_dir = "none",
        .ack_delay_ms = (uint32_t)f->plan->ack_delay_ms,
        .single_process = database->single_process,
        .sector_padding = database->sector_padding};
    struct postbag_fault why = {0};

    sink_init(&f->sink);
    if (postbag_admin_init(database, 0, &why) != POSTBAG_OK ||
        postbag_open(&f->relay, &options, &why) != POSTBAG_OK)
        return cli_fail(f->plan->folder, &why);
    return CLI_OK;
}

static int open_writer(struct firmware *f)
{
    struct postbag_writer_config config = {.struct_size = sizeof(config),
        .port = &f->sink.port,
        .engine = f->relay,
        .allow_no_busy_timeout = 1};
    struct postbag_fault why = {0};
    const struct postbag_admin_config *database = &f->plan->database;
    char uri[80];
    int code;

    (void)snprintf(uri, sizeof(uri), "file:%s?psow=%d", database->db_path,
        !database->sector_padding);
    /* run_sql reports a failure to open */
    (void)sqlite3_open_v2(uri, &f->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
        database->single_process ? "unix-excl" : NULL);
    config.db = f->db;
    code =
        run_sql(f, "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;"
                   "CREATE TABLE state AS SELECT 0 AS readings");
    if (code == CLI_OK &&
        postbag_writer_open(&f->writer, &config, &why) != POSTBAG_OK)
        return cli_fail(f->plan->folder, &why);
    return code;
}

static int commit(struct firmware *f, const struct postbag_message *m)
{
    int err = postbag_begin(f->writer);

    if (err == POSTBAG_OK &&
        run_sql(f, "UPDATE state SET readings = readings + 1") != CLI_OK)
        return CLI_ERROR;
    if (err == POSTBAG_OK && m != NULL)
        err = postbag_put(f->writer, m, NULL);
    if (err == POSTBAG_OK)
        err = postbag_commit(f->writer);
    return err == POSTBAG_OK
               ? CLI_OK
               : cli_fail(f->plan->folder, postbag_writer_fault(f->writer));
}

/* Let the relay send and take the PUBACK, then advance the clock to the next
 * commit.  At a lower message rate, fewer messages share one cursor write. */
static int step_relay(struct firmware *f)
{
    int64_t then_us = f->sink.now_us + INT64_C(86400000000) / f->plan->per_day;
    int64_t next_us;
    int err = POSTBAG_OK;

    for (int i = 0; i < 3 && err == POSTBAG_OK; i++) {
        if (i == 2) /* the interval is longer than the first two steps */
            f->sink.now_us = then_us;
        err = postbag_step(f->relay, &next_us);
    }
    return err == POSTBAG_OK ? CLI_OK
                             : cli_complain(CLI_ERROR, "%s: %s",
                                   f->plan->folder, postbag_error_text(err));
}

static int run_commits(struct firmware *f, const struct postbag_message *m,
    int64_t commits, struct wear *out)
{
    const struct postbag_port *real = postbag_linux_port();
    int64_t sectors = sectors_written();
    int64_t bytes = bytes_written();
    /* --count has no upper limit, so a huge one leaves the total unknown. */
    int64_t total =
        f->plan->commits > INT32_MAX ? 0 : WARM_COMMITS + 2 * f->plan->commits;
    int code = CLI_OK;

    *out = (struct wear){.file_bytes = -1, .device_bytes = -1};
    for (int64_t i = 0; i < commits && code == CLI_OK; i++) {
        int64_t took_us = -real->mono_us(real->ctx);

        if (*f->plan->is_interrupted)
            return cli_complain(CLI_ERROR, "interrupted");
        code = commit(f, m);
        took_us += real->mono_us(real->ctx);
        out->commit_us += took_us;
        if (took_us > out->slowest_us)
            out->slowest_us = took_us;
        if (code == CLI_OK)
            code = step_relay(f);
        progress_set(++f->commits, total);
    }
    out->commit_us /= commits;
    if (bytes >= 0)
        out->file_bytes = (bytes_written() - bytes) / commits;
    if (sectors >= 0)
        out->device_bytes = (sectors_written() - sectors) * SECTOR / commits;
    return code;
}

/* Measure two cases.  For `alone`, each commit updates a row of application
 * state.  For `both`, it also queues a message.  Returns an exit code. */
static int wear_measure(
    const struct wear_plan *plan, struct wear *alone, struct wear *both)
{
    static char payload[BENCH_MAX_PAYLOAD];
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "gw/gw1/evt/readings",
        .payload = payload,
        .payload_len = (size_t)plan->payload_bytes};
    struct firmware f = {.plan = plan};
    int code = open_relay(&f);

    sqlite3_randomness(sizeof(payload), payload);
    if (code == CLI_OK)
        code = open_writer(&f);
    if (code == CLI_OK)
        code = run_commits(&f, &m, WARM_COMMITS, both);
    if (code == CLI_OK)
        code = run_commits(&f, &m, plan->commits, both);
    if (code == CLI_OK)
        code = run_commits(&f, NULL, plan->commits, alone);
    postbag_writer_close(f.writer);
    (void)sqlite3_close(f.db);
    postbag_close(f.relay);
    return code;
}

/* ---- output ---- */

/* Bytes per year: the device's if known, else the files'.  -1: unknown. */
static int64_t in_a_year(const struct wear_plan *plan, const struct wear *w)
{
    int64_t bytes = w->device_bytes >= 0 ? w->device_bytes : w->file_bytes;

    return bytes < 0 ? -1 : bytes * plan->per_day * 365;
}

static void json_wear(struct json *j, const char *name,
    const struct wear_plan *plan, const struct wear *w)
{
    json_open(j, name, '{');
    json_number(j, "commit_us", w->commit_us);
    json_number(j, "slowest_us", w->slowest_us);
    json_maybe(j, "file_bytes", w->file_bytes, w->file_bytes >= 0);
    json_maybe(j, "device_bytes", w->device_bytes, w->device_bytes >= 0);
    json_maybe(
        j, "bytes_per_year", in_a_year(plan, w), in_a_year(plan, w) >= 0);
    json_close(j, '}');
}

static void print_json(const struct wear_plan *plan, const struct wear *alone,
    const struct wear *both)
{
    struct json j = {.to = stdout, .is_first = 1};

    json_open(&j, NULL, '{');
    json_number(&j, "payload_bytes", plan->payload_bytes);
    json_number(&j, "per_day", plan->per_day);
    json_wear(&j, "state_alone", plan, alone);
    json_wear(&j, "with_message", plan, both);
    json_close(&j, '}');
    (void)putchar('\n');
}

static void print_line(
    const char *name, int64_t alone, int64_t both, double unit)
{
    int digits = unit > 1 ? 3 : 0;

    if (both < 0)
        (void)printf("%-22s%28s\n", name, "not reported by the kernel");
    else
        (void)printf("%-22s%12.*f%16.*f\n", name, digits, (double)alone / unit,
            digits, (double)both / unit);
}

static void print_table(const struct wear_plan *plan, const struct wear *alone,
    const struct wear *both)
{
    (void)printf("%lld commits a day with messages of %lld bytes, measured "
                 "from put to purge\n\n%34s%16s\n",
        (long long)plan->per_day, (long long)plan->payload_bytes, "state alone",
        "with a message");
    print_line("mean commit, ms", alone->commit_us, both->commit_us, 1e3);
    print_line("slowest commit, ms", alone->slowest_us, both->slowest_us, 1e3);
    print_line("bytes to files", alone->file_bytes, both->file_bytes, 1);
    print_line(
        "bytes to the device", alone->device_bytes, both->device_bytes, 1);
    print_line("terabytes a year", in_a_year(plan, alone),
        in_a_year(plan, both), 1e12);
    (void)puts("\nTo get the lifetime in years, divide the data sheet's TBW "
               "for small random\n"
               "writes by the last line. Device bytes include other programs' "
               "writes.");
}

static int remove_one(
    const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st;
    (void)kind;
    (void)where;
    return remove(path);
}

static volatile sig_atomic_t is_interrupted;

static void note_signal(int number)
{
    is_interrupted = number;
}

/* Catch signals to remove the scratch directory.  Ignored ones (nohup) stay
 * ignored. */
static void catch_signals(void)
{
    static const int ends[] = {SIGINT, SIGTERM, SIGHUP};

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++)
        if (signal(ends[i], note_signal) == SIG_IGN)
            (void)signal(ends[i], SIG_IGN);
}

static int64_t or_default(int64_t given, int64_t otherwise)
{
    return given != 0 ? given : otherwise;
}

int cli_bench(const struct args *args)
{
    char folder[] = "postbag-bench-XXXXXX";
    char path[sizeof(folder) + sizeof("/db")];
    struct wear_plan plan = {
        .database = cli_config(args, 1),
        .is_interrupted = &is_interrupted,
        .folder = args->words[0],
        .commits = or_default(args->count, 1024),
        .per_day = or_default(args->per_day, 86400),
        .payload_bytes = or_default(args->size, 256),
        .ack_delay_ms = args->ack_delay_ms,
    };
    struct wear alone;
    struct wear both;
    int code;

    catch_signals();
    if (chdir(plan.folder) != 0 || mkdtemp(folder) == NULL)
        return cli_errno(CLI_ERROR, plan.folder);
    (void)snprintf(path, sizeof(path), "%s/db", folder);
    plan.database.db_path = path;
    progress_begin("bench");
    code = wear_measure(&plan, &alone, &both);
    progress_end();
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    if (nftw(folder, remove_one, 1, FTW_DEPTH | FTW_PHYS) != 0)
        return cli_errno(CLI_ERROR, folder);
    if (code == CLI_OK)
        (args->format == FORMAT_TABLE ? print_table : print_json)(
            &plan, &alone, &both);
    return code;
}
