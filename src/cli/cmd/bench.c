/* SPDX-License-Identifier: MIT */
/* bench: what messages cost on this storage, and what that is in a year. */
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/wear.h"
#include "common/cli.h"
#include "common/out.h"

/* The device's bytes where it tells them; -1: nobody does. */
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
        (void)printf("%-22s%28s\n", name, "the kernel does not tell");
    else
        (void)printf("%-22s%12.*f%16.*f\n", name, digits, (double)alone / unit,
            digits, (double)both / unit);
}

static void print_table(const struct wear_plan *plan, const struct wear *alone,
    const struct wear *both)
{
    (void)printf("%lld commits a day, messages of %lld bytes from put to "
                 "purge\n\n%34s%16s\n",
        (long long)plan->per_day, (long long)plan->payload_bytes, "state alone",
        "with a message");
    print_line("a commit, ms", alone->commit_us, both->commit_us, 1e3);
    print_line("the slowest, ms", alone->slowest_us, both->slowest_us, 1e3);
    print_line("bytes to files", alone->file_bytes, both->file_bytes, 1);
    print_line(
        "bytes to the device", alone->device_bytes, both->device_bytes, 1);
    print_line("terabytes a year", in_a_year(plan, alone),
        in_a_year(plan, both), 1e12);
    (void)puts("\nThe TBW of the data sheet, for small random writes, divided "
               "by the last line\n"
               "is its life in years.  What other programs wrote meanwhile "
               "counts for the device.");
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

/* So that the scratch folder is removed; nohup stays what it is. */
static void catch_signals(void)
{
    static const int ends[] = {SIGINT, SIGTERM, SIGHUP};

    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++)
        if (signal(ends[i], note_signal) == SIG_IGN)
            (void)signal(ends[i], SIG_IGN);
}

static int64_t or_else(int64_t given, int64_t otherwise)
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
        .commits = or_else(args->count, 1024),
        .per_day = or_else(args->per_day, 86400),
        .payload_bytes = or_else(args->size, 256),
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
    code = wear_measure(&plan, &alone, &both);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    if (nftw(folder, remove_one, 1, FTW_DEPTH | FTW_PHYS) != 0)
        return cli_errno(CLI_ERROR, folder);
    if (code == CLI_OK)
        (args->format == FORMAT_TABLE ? print_table : print_json)(
            &plan, &alone, &both);
    return code;
}
