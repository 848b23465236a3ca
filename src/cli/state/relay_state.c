/* SPDX-License-Identifier: MIT */
/* Reads a relay's state file, and tests the relay's lock file.  Only the lock shows
 * whether the relay is running: a killed relay leaves its state file behind, but
 * the kernel releases its lock. */
#include "state/relay_state.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hex.h"
#include "common/out.h"
#include "postbag/linux.h"

/* How a value is stored in struct relay_state. */
enum type { INT64, STRING, UINT32, PROBLEM, HISTOGRAM };

/* clang-format off */
#define NUMBER_ROW(name) {#name, INT64, offsetof(struct relay_state, name), 0},
#define TEXT_ROW(name, size) {#name, STRING, offsetof(struct relay_state, name), size},
#define STATS_ROW(name, type) {#name, type, offsetof(struct relay_state, stats.name), 0},
#define UINT32_ROW(name, meaning) STATS_ROW(name, UINT32)
#define HISTOGRAM_ROW(name, meaning) STATS_ROW(name, HISTOGRAM)
#define PROBLEM_ROW(name, kind, severity, meaning) STATS_ROW(name, PROBLEM)

static const struct field {
    const char *key;
    enum type type;
    size_t offset;
    size_t size; /* buffer size, for the type STRING */
} fields[] = {
    {"mono_ms", INT64, offsetof(struct relay_state, written_ms), 0},
    TEXT_ROW(boot, 33)
    STATE_FIRST_KEYS(NUMBER_ROW, NUMBER_ROW, TEXT_ROW)
    POSTBAG_STATS_MAP(UINT32_ROW)
    POSTBAG_HISTOGRAM_MAP(HISTOGRAM_ROW)
    POSTBAG_PROBLEM_MAP(PROBLEM_ROW)
    STATE_LAST_KEYS(NUMBER_ROW, NUMBER_ROW, TEXT_ROW)
    NUMBER_ROW(bytes_sent)
    NUMBER_ROW(bytes_received)
    NUMBER_ROW(heartbeat_ms)
};
/* clang-format on */

/* Parse the value from one line of the state file into the field `f` of `out`. */
static void take(struct relay_state *out, const struct field *f, char *value)
{
    void *to = (char *)out + f->offset;

    if (f->type == INT64) {
        *(int64_t *)to = strtoll(value, NULL, 10);
    } else if (f->type == STRING) {
        (void)snprintf(to, f->size, "%s", value);
    } else if (f->type == UINT32) {
        *(uint32_t *)to = (uint32_t)strtoul(value, NULL, 10);
    } else if (f->type == PROBLEM) {
        struct postbag_problem *problem = to;

        problem->count = (uint32_t)strtoul(value, &value, 10);
        problem->last_s = (uint32_t)strtoul(value, NULL, 10);
    } else {
        struct postbag_histogram *histogram = to;

        histogram->sum_ms = strtoull(value, &value, 10);
        for (int i = 0; i < POSTBAG_BUCKETS; i++)
            histogram->buckets[i] = (uint32_t)strtoul(value, &value, 10);
    }
}

static struct {
    /* A copy of the Linux port, changed to report a relay's boot id instead of
     * ours.  Until adopt_relay_boot sets up the copy, port.boot_id is NULL and the
     * copy is unused. */
    struct postbag_port port;
    uint8_t boot[16];
} adopted;

static int adopted_boot_id(void *ctx, uint8_t out[16])
{
    (void)ctx;
    memcpy(out, adopted.boot, sizeof(adopted.boot));
    return POSTBAG_OK;
}

const struct postbag_port *relay_boot_port(void)
{
    return adopted.port.boot_id == NULL ? postbag_linux_port() : &adopted.port;
}

static int is_this_boot(const char *text)
{
    const struct postbag_port *port = relay_boot_port();
    uint8_t boot[16];
    char hex[33];

    return port->boot_id(port->ctx, boot) == POSTBAG_OK &&
           strcmp(hex_of(hex, sizeof(hex), boot, sizeof(boot)), text) == 0;
}

int adopt_relay_boot(const char *boot)
{
    uint8_t id[sizeof(adopted.boot)];

    if (is_this_boot(boot) || !postbag__hex_decode(id, boot, sizeof(id)))
        return 0;
    memcpy(adopted.boot, id, sizeof(id));
    adopted.port = *postbag_linux_port();
    adopted.port.boot_id = adopted_boot_id;
    return 1;
}

void relay_state_read(struct relay_state *out, const char *path)
{
    /* O_NONBLOCK keeps open from blocking if the path is a FIFO. */
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    char line[512];
    int is_owner = 0;

    *out = (struct relay_state){STATE_UNKNOWN};
    if (fd >= 0 && file == NULL)
        (void)close(fd);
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
        for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
            if (strcmp(line, fields[i].key) == 0)
                take(out, &fields[i], value);
    }
    (void)fclose(file);
    out->is_known = is_owner && is_this_boot(out->boot);
}

int relay_state_find(const char *folder, const char *lease_owner, char *path,
    size_t size, char boot[33])
{
    DIR *all = opendir(folder);
    const struct dirent *entry;
    struct relay_state state;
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
        relay_state_read(&state, path);
        is_found = strcmp(state.lease_owner, lease_owner) == 0;
    }
    (void)closedir(all);
    if (is_found)
        memcpy(boot, state.boot, sizeof(state.boot));
    return is_found;
}

/* Test whether a relay holds the lock file whose path is `db`, `middle` and
 * `dest` concatenated.  Returns an enum relay_life. */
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

int relay_life_of(const char *db_path, const char *dest)
{
    char real[PATH_MAX];
    int life;

    if (realpath(db_path, real) == NULL)
        return RELAY_UNKNOWN;
    life = state_of_lock(real, "-relay-", dest);
    return life == RELAY_STOPPED ? state_of_lock(real, "-relay2-", dest) : life;
}

int relay_life_of_any(const char *db_path)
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
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): the stream is this thread's */
    while (life != RELAY_RUNS && (entry = readdir(folder)) != NULL)
        if (strncmp(entry->d_name, base, len) == 0 &&
            strncmp(entry->d_name + len, "-relay", 6) == 0)
            life = state_of_lock(real, "/", entry->d_name);
    (void)closedir(folder);
    return life;
}
