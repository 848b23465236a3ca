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

/* The average cost of one commit.  The byte counts are -1 if the kernel does not
 * report them. */
struct wear {
    int64_t file_bytes;
    int64_t device_bytes; /* includes other processes' writes */
    /* Bytes written per year: from device_bytes if that is known, else from
     * file_bytes. */
    int64_t year_bytes;
    int64_t commit_us, slowest_us;
};

/* The first WARM_COMMITS commits are not measured.  After them, the WAL has its
 * final size and is overwritten in place. */
enum { WARM_COMMITS = 600, SECTOR = 512 };

struct bench {
    struct postbag_admin_config database; /* the database to create */
    const char *folder; /* the working directory, as the user named it */
    int64_t commits, per_day, payload_bytes, ack_delay_ms;
    struct sink sink;
    struct postbag *relay;
    sqlite3 *db;
    struct postbag_writer *writer;
    int64_t commits_done; /* counts all runs, for the progress bar */
    /* The cost of a commit that only updates a row of application state. */
    struct wear alone;
    /* The cost of a commit that updates that row and queues a message. */
    struct wear both;
};

static volatile sig_atomic_t is_interrupted;

/* ---- kernel counters ---- */

/* Returns the n-th number in the file, or -1 if the file cannot be opened. */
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

/* Return the bytes that this thread has written.  The progress bar has its own
 * thread, so its output is not counted. */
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

static int run_sql(struct bench *b, const char *sql)
{
    if (sqlite3_exec(b->db, sql, NULL, NULL, NULL) == 0)
        return CLI_OK;
    return cli_error(CLI_ERROR, "%s: %s", b->folder, sqlite3_errmsg(b->db));
}

static int open_relay(struct bench *b)
{
    const struct postbag_config options = {.struct_size = sizeof(options),
        .db_path = b->database.db_path,
        .port = &b->sink.port,
        .transport = &b->sink.transport,
        .run_dir = "none",
        .ack_delay_ms = (uint32_t)b->ack_delay_ms,
        .single_process = b->database.single_process,
        .sector_padding = b->database.sector_padding};
    struct postbag_fault why = {0};

    sink_init(&b->sink);
    if (postbag_admin_init(&b->database, 0, &why) != POSTBAG_OK ||
        postbag_open(&b->relay, &options, &why) != POSTBAG_OK)
        return cli_fail(b->folder, &why);
    return CLI_OK;
}

static int open_writer(struct bench *b)
{
    struct postbag_writer_config config = {.struct_size = sizeof(config),
        .port = &b->sink.port,
        .engine = b->relay,
        .allow_no_busy_timeout = 1};
    struct postbag_fault why = {0};
    char uri[80];

    (void)snprintf(uri, sizeof(uri), "file:%s?psow=%d", b->database.db_path,
        !b->database.sector_padding);
    /* If the open fails, run_sql below reports the error. */
    (void)sqlite3_open_v2(uri, &b->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
        b->database.single_process ? "unix-excl" : NULL);
    config.db = b->db;
    int code =
        run_sql(b, "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;"
                   "CREATE TABLE state AS SELECT 0 AS readings");
    if (code == CLI_OK &&
        postbag_writer_open(&b->writer, &config, &why) != POSTBAG_OK)
        return cli_fail(b->folder, &why);
    return code;
}

static int commit(struct bench *b, const struct postbag_message *m)
{
    int err = postbag_begin(b->writer);

    if (err == POSTBAG_OK &&
        run_sql(b, "UPDATE state SET readings = readings + 1") != CLI_OK)
        return CLI_ERROR;
    if (err == POSTBAG_OK && m != NULL)
        err = postbag_put(b->writer, m, NULL);
    if (err == POSTBAG_OK)
        err = postbag_commit(b->writer);
    return err == POSTBAG_OK
               ? CLI_OK
               : cli_fail(b->folder, postbag_writer_fault(b->writer));
}

/* Let the relay send the message and handle its PUBACK.  Then advance the
 * simulated clock to the time of the next commit.  The pause between commits
 * affects the wear, because the relay saves its cursor after a delay.  With
 * longer pauses, fewer messages share one such write. */
static int step_relay(struct bench *b)
{
    int64_t then_us = b->sink.now_us + INT64_C(86400000000) / b->per_day;
    int64_t next_us;
    int err = POSTBAG_OK;

    for (int i = 0; i < 3 && err == POSTBAG_OK; i++) {
        /* Before the last step, set the clock to the time of the next commit.
         * The clock never goes back here, because the first two steps take less
         * simulated time than the pause between commits. */
        if (i == 2)
            b->sink.now_us = then_us;
        err = postbag_step(b->relay, &next_us);
    }
    return err == POSTBAG_OK ? CLI_OK
                             : cli_error(CLI_ERROR, "%s: %s", b->folder,
                                   postbag_error_text(err));
}

static int run_commits(struct bench *b, const struct postbag_message *m,
    int64_t commits, struct wear *out)
{
    const struct postbag_port *real = postbag_linux_port();
    int64_t sectors = sectors_written();
    int64_t bytes = bytes_written();
    /* The progress bar's total.  A huge --count could overflow the sum, so the
     * total is then 0, which means unknown. */
    int64_t total = b->commits > INT32_MAX ? 0 : WARM_COMMITS + 2 * b->commits;
    int code = CLI_OK;

    *out = (struct wear){.file_bytes = -1, .device_bytes = -1};
    for (int64_t i = 0; i < commits && code == CLI_OK; i++) {
        int64_t took_us = -real->mono_us(real->ctx);

        if (is_interrupted)
            return cli_error(CLI_ERROR, "interrupted");
        code = commit(b, m);
        took_us += real->mono_us(real->ctx);
        out->commit_us += took_us;
        if (took_us > out->slowest_us)
            out->slowest_us = took_us;
        if (code == CLI_OK)
            code = step_relay(b);
        progress_set(++b->commits_done, total);
    }
    out->commit_us /= commits;
    if (bytes >= 0)
        out->file_bytes = (bytes_written() - bytes) / commits;
    if (sectors >= 0)
        out->device_bytes = (sectors_written() - sectors) * SECTOR / commits;
    int64_t per_commit =
        out->device_bytes >= 0 ? out->device_bytes : out->file_bytes;
    out->year_bytes = per_commit < 0 ? -1 : per_commit * b->per_day * 365;
    return code;
}

/* Run the benchmark, and store the results in b->alone and b->both.  Returns an
 * exit code. */
static int measure(struct bench *b)
{
    static char payload[BENCH_MAX_PAYLOAD];
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "gw/gw1/evt/readings",
        .payload = payload,
        .payload_len = (size_t)b->payload_bytes};
    int code = open_relay(b);

    sqlite3_randomness(sizeof(payload), payload);
    if (code == CLI_OK)
        code = open_writer(b);
    if (code == CLI_OK)
        code = run_commits(b, &m, WARM_COMMITS, &b->both);
    if (code == CLI_OK)
        code = run_commits(b, &m, b->commits, &b->both);
    if (code == CLI_OK)
        code = run_commits(b, NULL, b->commits, &b->alone);
    postbag_writer_close(b->writer);
    (void)sqlite3_close(b->db);
    postbag_close(b->relay);
    return code;
}

/* ---- output ---- */

static void json_wear(struct json *j, const char *name, const struct wear *w)
{
    json_open(j, name, '{');
    json_number(j, "commit_us", w->commit_us);
    json_number(j, "slowest_us", w->slowest_us);
    json_maybe(j, "file_bytes", w->file_bytes, w->file_bytes >= 0);
    json_maybe(j, "device_bytes", w->device_bytes, w->device_bytes >= 0);
    json_maybe(j, "bytes_per_year", w->year_bytes, w->year_bytes >= 0);
    json_close(j, '}');
}

static void print_json(const struct bench *b)
{
    struct json j = {.to = stdout, .is_first = 1};

    json_open(&j, NULL, '{');
    json_number(&j, "payload_bytes", b->payload_bytes);
    json_number(&j, "per_day", b->per_day);
    json_wear(&j, "state_alone", &b->alone);
    json_wear(&j, "with_message", &b->both);
    json_end(&j, '}');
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

static void print_table(const struct bench *b)
{
    (void)printf("%jd commits a day with messages of %jd bytes, measured "
                 "from put to purge\n\n%34s%16s\n",
        b->per_day, b->payload_bytes, "state alone", "with a message");
    print_line("mean commit, ms", b->alone.commit_us, b->both.commit_us, 1e3);
    print_line(
        "slowest commit, ms", b->alone.slowest_us, b->both.slowest_us, 1e3);
    print_line("bytes to files", b->alone.file_bytes, b->both.file_bytes, 1);
    print_line(
        "bytes to the device", b->alone.device_bytes, b->both.device_bytes, 1);
    print_line(
        "terabytes a year", b->alone.year_bytes, b->both.year_bytes, 1e12);
    (void)puts(
        "\nTo get the lifetime in years, divide the data sheet's TBW "
        "for small random\n"
        "writes by the last line. Device bytes include other programs' "
        "writes.\n\n"
        "This leaves out receipts, keep_s, and the file system's writes in\n"
        "real pauses. Rare messages can cost several times as much; see\n"
        "docs/benchmarks.md. For the settings of postbag setup, add\n"
        "--page-size 1024 --ack-delay 10000.");
}

static int remove_one(
    const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st;
    (void)kind;
    (void)where;
    return remove(path);
}

static void note_signal(int number)
{
    is_interrupted = number;
}

int cli_bench(const struct args *args)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    char folder[] = "postbag-bench-XXXXXX";
    char path[sizeof(folder) + sizeof("/db")];
    struct bench b = {
        .database = cli_config(args, 1),
        .folder = args->words[0],
        .commits = args->count != 0 ? args->count : 1024,
        .per_day = args->per_day != 0 ? args->per_day : 86400,
        .payload_bytes = args->size != 0 ? args->size : 256,
        .ack_delay_ms = args->ack_delay_ms,
    };

    /* Catch signals, so that the scratch directory can be removed before the
     * exit.  A signal that was ignored stays ignored, because nohup relies on
     * that. */
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        if (signal(signals[i], note_signal) == SIG_IGN)
            (void)signal(signals[i], SIG_IGN);
    if (chdir(b.folder) != 0 || mkdtemp(folder) == NULL)
        return cli_errno(CLI_ERROR, b.folder);
    (void)snprintf(path, sizeof(path), "%s/db", folder);
    b.database.db_path = path;
    progress_begin("bench");
    int code = measure(&b);
    progress_end();
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    if (nftw(folder, remove_one, 1, FTW_DEPTH | FTW_PHYS) != 0)
        return cli_errno(CLI_ERROR, folder);
    if (code == CLI_OK)
        (args->format == FORMAT_TABLE ? print_table : print_json)(&b);
    return code;
}
