/* SPDX-License-Identifier: MIT */
/*
 * Reads the live state.  A killed relay leaves its state file behind, so only
 * the lock, which the kernel releases, shows whether a relay runs.
 */
#include "state/live.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hex.h"
#include "common/out.h"
#include "postbag/linux.h"

static const struct {
    const char *key;
    size_t offset;
    size_t size; /* size of a text field; 0: a number */
} fields[] = {
#define NUMBER(key, name) \
    { \
        key, offsetof(struct live, name), 0 \
    }
#define TEXT(key, name) \
    { \
        key, offsetof(struct live, name), sizeof(((struct live *)0)->name) \
    }
    TEXT("boot", boot),
    TEXT("lease_owner", lease_owner),
    TEXT("link", link),
    TEXT("inbound", inbound),
    TEXT("error", error),
    TEXT("stalled", stalled),
    TEXT("inbound_error", inbound_error),
    NUMBER("inbound_down_ms", inbound_down_ms),
    NUMBER("session_expiry_s", session_expiry_s),
    NUMBER("link_attempts", link_attempts),
    NUMBER("bytes_sent", bytes_sent),
    NUMBER("bytes_received", bytes_received),
    NUMBER("put_seq", put_seq),
    NUMBER("next_try_ms", next_try_ms),
    NUMBER("last_puback_ms", last_puback_ms),
    NUMBER("rate_delivered_milli", rate_milli),
    NUMBER("mono_ms", written_ms),
    NUMBER("heartbeat_ms", heartbeat_ms),
    NUMBER("server", server),
    NUMBER("ram_chosen", ram_chosen),
    TEXT("refusal", refusal),
    TEXT("wrong_name", wrong_name),
    NUMBER("refusal_ms", refusal_ms),
    NUMBER("has_refused", has_refused),
    NUMBER("jitter", jitter),
    NUMBER("needs_receipts", needs_receipts),
    NUMBER("unanswered_ms", unanswered_ms),
    NUMBER("asked_ms", asked_ms),
    TEXT("question", question),
    TEXT("health", health),
    NUMBER("unsaved", unsaved),
    NUMBER("save_ms", save_ms),
    NUMBER("held_full", held_full),
    NUMBER("bulk_rate", bulk_rate),
    NUMBER("bulk_bytes_rate", bulk_bytes_rate),
    NUMBER("batch_wait_ms", batch_wait_ms),
    NUMBER("pace_all", pace_all),
    NUMBER("own_certificate_end_s", own_certificate_end_s),
    NUMBER("server_certificate_end_s", server_certificate_end_s),
};

static void take_number(void *field, const char *value)
{
    *(uint32_t *)field = (uint32_t)strtoul(value, NULL, 10);
}

static void take_problem(void *field, const char *value)
{
    struct postbag_problem *out = field;
    char *rest;

    out->count = (uint32_t)strtoul(value, &rest, 10);
    out->last_s = (uint32_t)strtoul(rest, NULL, 10);
}

static void take_histogram(void *field, const char *value)
{
    struct postbag_histogram *out = field;
    char *rest;

    out->sum_ms = strtoull(value, &rest, 10);
    for (int i = 0; i < POSTBAG_BUCKETS; i++)
        out->buckets[i] = (uint32_t)strtoul(rest, &rest, 10);
}

static const struct {
    const char *key;
    size_t offset;
    void (*take)(void *field, const char *value);
} figures[] = {
#define ROW(name, take) {#name, offsetof(struct live, stats.name), take},
#define FIGURE(name, meaning) ROW(name, take_number)
#define HISTOGRAM(name, meaning) ROW(name, take_histogram)
#define PROBLEM(name, kind, severity, meaning) ROW(name, take_problem)
    POSTBAG_STATS_MAP(FIGURE) POSTBAG_HISTOGRAM_MAP(HISTOGRAM)
        POSTBAG_PROBLEM_MAP(PROBLEM)};

static void take_figure(struct live *out, const char *key, const char *value)
{
    for (size_t i = 0; i < sizeof(figures) / sizeof(figures[0]); i++) {
        if (strcmp(key, figures[i].key) == 0)
            figures[i].take((char *)out + figures[i].offset, value);
    }
}

static void take(struct live *out, const char *key, const char *value)
{
    take_figure(out, key, value);
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        char *field = (char *)out + fields[i].offset;

        if (strcmp(key, fields[i].key) != 0)
            continue;
        if (fields[i].size > 0)
            (void)snprintf(field, fields[i].size, "%s", value);
        else
            *(int64_t *)(void *)field = strtoll(value, NULL, 10);
    }
}

static struct {
    struct postbag_port port; /* port.boot_id is NULL until one is adopted */
    uint8_t boot[16];
} adopted;

static int adopted_boot_id(void *ctx, uint8_t out[16])
{
    (void)ctx;
    memcpy(out, adopted.boot, sizeof(adopted.boot));
    return POSTBAG_OK;
}

const struct postbag_port *live_port(void)
{
    return adopted.port.boot_id == NULL ? postbag_linux_port() : &adopted.port;
}

static int is_this_boot(const char *text)
{
    const struct postbag_port *port = live_port();
    uint8_t boot[16];
    char hex[33];

    return port->boot_id(port->ctx, boot) == POSTBAG_OK &&
           strcmp(hex_of(hex, sizeof(hex), boot, sizeof(boot)), text) == 0;
}

int live_adopt_boot(const char *boot)
{
    uint8_t id[sizeof(adopted.boot)];

    if (is_this_boot(boot) || !postbag__hex_decode(id, boot, sizeof(id)))
        return 0;
    memcpy(adopted.boot, id, sizeof(id));
    adopted.port = *postbag_linux_port();
    adopted.port.boot_id = adopted_boot_id;
    return 1;
}

/* O_NONBLOCK, here and below, keeps open from blocking if the path is a FIFO. */
static FILE *open_state(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");

    if (fd >= 0 && file == NULL)
        (void)close(fd);
    return file;
}

void live_read(struct live *out, const char *path)
{
    FILE *file = open_state(path);
    char line[512];
    int is_owner = 0;

    *out = (struct live){LIVE_UNKNOWN};
    if (file == NULL)
        return;
    while (fgets(line, sizeof(line), file) != NULL) {
        char *value = strchr(line, '=');

        line[strcspn(line, "\n")] = '\0';
        if (value == NULL)
            continue;
        *value++ = '\0';
        if (strcmp(line, "role") == 0)
            is_owner = strcmp(value, "owner") == 0;
        else
            take(out, line, value);
    }
    (void)fclose(file);
    out->is_known = is_owner && is_this_boot(out->boot);
}

int live_find(const char *folder, const char *lease_owner, char *path,
    size_t size, char boot[33])
{
    DIR *all = opendir(folder);
    const struct dirent *entry;
    struct live live;
    int is_found = 0;

    if (all == NULL)
        return 0;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): the stream is this thread's */
    while (!is_found && (entry = readdir(all)) != NULL) {
        const char *suffix = strrchr(entry->d_name, '.');

        if (suffix == NULL || strcmp(suffix, ".state") != 0 ||
            (size_t)snprintf(path, size, "%s/%s", folder, entry->d_name) >=
                size)
            continue;
        live_read(&live, path);
        is_found = strcmp(live.lease_owner, lease_owner) == 0;
    }
    (void)closedir(all);
    if (is_found)
        memcpy(boot, live.boot, sizeof(live.boot));
    return is_found;
}

static int state_of_lock(const char *db, const char *middle, const char *dest)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    char path[PATH_MAX + 300];
    int life = RELAY_UNKNOWN;
    int fd;

    (void)snprintf(path, sizeof(path), "%s%s%s", db, middle, dest);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return errno == ENOENT ? RELAY_STOPPED : RELAY_UNKNOWN;
    if (fcntl(fd, F_OFD_GETLK, &lock) == 0)
        life = lock.l_type == F_UNLCK ? RELAY_STOPPED : RELAY_RUNS;
    (void)close(fd);
    return life;
}

int live_relay(const char *db_path, const char *dest)
{
    char real[PATH_MAX];
    int life;

    if (realpath(db_path, real) == NULL)
        return RELAY_UNKNOWN;
    life = state_of_lock(real, "-relay-", dest);
    return life == RELAY_STOPPED ? state_of_lock(real, "-relay2-", dest) : life;
}

int live_any_relay(const char *db_path)
{
    char real[PATH_MAX];
    char *base;
    size_t len;
    int life = RELAY_STOPPED;
    const struct dirent *entry;
    DIR *folder;

    if (realpath(db_path, real) == NULL)
        return RELAY_UNKNOWN;
    base = strrchr(real, '/');
    *base++ = '\0';
    len = strlen(base);
    folder = opendir(base - 1 == real ? "/" : real);
    if (folder == NULL)
        return RELAY_UNKNOWN;
    while (life != RELAY_RUNS) {
        /* No other thread reads this directory stream. */
        entry = readdir(folder); /* NOLINT(concurrency-mt-unsafe) */
        if (entry == NULL)
            break;
        if (strncmp(entry->d_name, base, len) == 0 &&
            strncmp(entry->d_name + len, "-relay", 6) == 0)
            life = state_of_lock(real, "/", entry->d_name);
    }
    (void)closedir(folder);
    return life;
}
