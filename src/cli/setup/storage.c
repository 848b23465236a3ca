/* SPDX-License-Identifier: MIT */
/* See storage.h. */
#include "setup/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "admin/admin.h"
#include "base/config.h"
#include "base/lesser.h"
#include "common/cli.h"
#include "db/db.h"
#include "db/file_format.h"
#include "db/transaction.h"
#include "outbox/prefix_store.h"
#include "outbox/receipt_options.h"
#include "outbox/receipt_store.h"
#include "postbag/linux.h"
#include "postbag/paho.h"
#include "postbag/port.h"
#include "state/relay_state.h"

enum { KIB = 1024, MIB = KIB * KIB };

/* max_bytes gets a quarter of the free space, within these bounds.  The database
 * file takes up to 2.3 times max_bytes (for messages of at least 50 bytes),
 * which still leaves room on the disk. */
enum { OUTBOX_SHARE = 4, OUTBOX_MIN = 256 * KIB, OUTBOX_MAX = 1024 * MIB };
/* inbox_max_bytes gets a sixteenth of the free space, within these bounds.
 * INBOX_MAX is that option's default. */
enum { INBOX_SHARE = 16, INBOX_MIN = 128 * KIB, INBOX_MAX = 64 * MIB };
/* The value of max_bytes for a fleet of devices, whose disk sizes are unknown.
 * production.ini has the same value. */
enum { FLEET_OUTBOX_BYTES = 100 * MIB };
/* The page size of a new database.  A commit writes whole pages, so small pages
 * wear the flash less. */
enum { NEW_PAGE_BYTES = KIB };
/* With this much free space, the WAL gets as many bytes as it has by default with pages
 * of 4 KiB. */
enum { LONG_WAL_ROOM = 32 * MIB };

/* Set `out` to the nearest ancestor of `path` that exists.  That ancestor is not
 * necessarily a folder. */
static void nearest_folder(const char *path, char out[PATH_MAX])
{
    struct stat info;

    (void)snprintf(out, PATH_MAX, "%s", path);
    do {
        char *slash = strrchr(out, '/');

        slash[slash == out] = '\0'; /* cut the last level, but keep the root */
    } while (lstat(out, &info) != 0 && strcmp(out, "/") != 0);
}

/* Check that `path` can be created in its nearest existing folder.  If not, print
 * an error with advice.  Two parameters supply the advice:
 * - `flag` is the command-line flag with which the user can choose another path.
 * - `get_access` says how to get permission, such as "run setup as root, or ".  It
 *   is printed only if a permission is missing. */
static int check_folder(
    const char *path, const char *flag, const char *get_access)
{
    char folder[PATH_MAX];
    struct stat info;

    nearest_folder(path, folder);
    if (stat(folder, &info) == 0 && !S_ISDIR(info.st_mode))
        errno = ENOTDIR;
    else if (access(folder, W_OK | X_OK) == 0)
        return CLI_OK;
    int cause = errno;
    return cli_error(CLI_ERROR,
        "cannot write to the folder %s: %s; %schoose another with %s", folder,
        strerror(cause), /* NOLINT(concurrency-mt-unsafe) */
        cause == EACCES ? get_access : "", flag);
}

int storage_check(const char *path, const char *flag)
{
    return check_folder(path, flag, "run setup as root, or ");
}

static int is_lasting(const char *path)
{
    const struct postbag_port *port = postbag_linux_port();
    struct postbag_room room = {0};
    char folder[PATH_MAX];
    struct statvfs disk;

    nearest_folder(path, folder);
    return statvfs(folder, &disk) == 0 && (disk.f_flag & ST_RDONLY) == 0 &&
           port->room(port->ctx, folder, &room) == POSTBAG_OK &&
           !room.is_in_ram;
}

void storage_choose_lasting(char db[PATH_MAX])
{
    static const char in_data[] = "/data/postbag/gateway.db";
    static const char in_srv[] = "/srv/postbag/gateway.db";
    struct stat root;
    struct stat data;

    if (access(db, F_OK) == 0 || is_lasting(db))
        return;
    /* Use /data only if a partition is mounted on it.  Otherwise a later mount
     * would hide the database. */
    int is_data_mounted = stat("/", &root) == 0 && stat("/data", &data) == 0 &&
                          root.st_dev != data.st_dev;
    if (is_data_mounted && is_lasting(in_data))
        memcpy(db, in_data, sizeof(in_data));
    else if (is_lasting(in_srv))
        memcpy(db, in_srv, sizeof(in_srv));
}

int storage_awaits_receipts(const char *db)
{
    const struct args args = {.words = {db}};
    const struct postbag_admin_config config = cli_config(&args, 0);
    struct postbag_status status = {.struct_size = sizeof(status)};
    struct postbag_fault why = {0};
    struct postbag_admin *admin;

    if (access(db, F_OK) != 0 ||
        postbag_admin_open(&admin, &config, &why) != POSTBAG_OK)
        return 0;
    int err = postbag_admin_status(admin, "main", &status);
    postbag_admin_close(admin);
    return err == POSTBAG_OK && status.unconfirmed > 0;
}

/* ---- limits ------------------------------------------------------------- */

/* Returns the page size that the database has, or will get.  A connection could leave
 * side files with the wrong owner, so this reads the file's header. */
static uint32_t page_bytes(const char *db)
{
    unsigned char header[FORMAT_HEADER_BYTES];
    int fd = open(db, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

    if (fd < 0)
        return NEW_PAGE_BYTES;
    ssize_t len = read(fd, header, sizeof(header));
    (void)close(fd);
    if (len != (ssize_t)sizeof(header))
        return NEW_PAGE_BYTES;
    uint32_t bytes = postbag__format_u32(header + FORMAT_PAGE_SIZE_AT) >> 16;
    return bytes == 1 ? 64 * KIB : bytes;
}

int storage_set_limits(struct plan *p)
{
    char folder[PATH_MAX];
    struct statvfs disk;
    struct stat db;

    if (p->is_fleet) {
        p->max_bytes = FLEET_OUTBOX_BYTES;
        p->inbox_max_bytes = INBOX_MAX;
        p->has_long_wal = 1;
        return CLI_OK;
    }
    nearest_folder(p->db, folder);
    if (statvfs(folder, &disk) != 0)
        return cli_errno(CLI_ERROR, folder);
    int64_t room = (int64_t)disk.f_bavail * (int64_t)disk.f_frsize;
    /* An existing database's size counts as free space, since the backlog can
     * reuse its pages. */
    if (stat(p->db, &db) == 0)
        room += db.st_size;
    p->max_bytes = lesser(greater(room / OUTBOX_SHARE, OUTBOX_MIN), OUTBOX_MAX);
    p->inbox_max_bytes =
        lesser(greater(room / INBOX_SHARE, INBOX_MIN), INBOX_MAX);
    p->has_long_wal =
        room >= LONG_WAL_ROOM && page_bytes(p->db) <= NEW_PAGE_BYTES;
    return CLI_OK;
}

/* ---- creating ----------------------------------------------------------- */

/* Whether `folder` is /var/lib/postbag, is empty and belongs to root.  Setup may
 * then give it to the relay's user, as the systemd unit would. */
static int is_unclaimed(const char *folder)
{
    struct stat info;
    int entries = 0;

    if (strcmp(folder, PLAN_DB_FOLDER) != 0 || lstat(folder, &info) != 0 ||
        !S_ISDIR(info.st_mode) || info.st_uid != 0)
        return 0;
    DIR *list = opendir(folder);
    if (list == NULL)
        return 0;
    while (readdir(list) != NULL) /* NOLINT(concurrency-mt-unsafe) */
        entries++;
    (void)closedir(list);
    return entries <= 2;
}

int storage_make_folders(const char *path, const struct owner *owner)
{
    char folder[PATH_MAX] = "/";
    struct stat info;
    int is_new = 0;

    for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
        (void)snprintf(folder, sizeof(folder), "%.*s", (int)(end - path), path);
        if (end[-1] == '/')
            continue;
        is_new = stat(folder, &info) != 0;
        if (is_new && mkdir(folder, 0755) != 0)
            return cli_errno(CLI_ERROR, folder);
    }
    if (owner == NULL || owner->uid == geteuid() ||
        !(is_new || is_unclaimed(folder)))
        return CLI_OK;
    return lchown(folder, owner->uid, is_new ? owner->gid : (gid_t)-1) == 0
               ? CLI_OK
               : cli_errno(CLI_ERROR, folder);
}

static int has_application_tables(const char *path)
{
    sqlite3 *db = NULL;
    sqlite3_stmt *s = NULL;

    if (sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL) == SQLITE_OK)
        (void)sqlite3_prepare_v2(db,
            "SELECT 1 FROM sqlite_schema WHERE type = 'table'"
            " AND name NOT GLOB 'sqlite_*' AND name NOT GLOB 'outbox*'"
            " AND name NOT GLOB 'inbox*'",
            -1, &s, NULL);
    int has_tables = s != NULL && sqlite3_step(s) == SQLITE_ROW;
    (void)sqlite3_finalize(s);
    (void)sqlite3_close(db);
    return has_tables;
}

static int write_receipts(struct db *db, const struct postbag_config *c)
{
    const struct dest dest = {db, "main"};
    const struct receipt_options options = {
        .rules = {.raw_topics = postbag__config_default("raw_topics"),
            .receipt_topics = c->receipt_topics,
            .source = c->source,
            .profile = postbag_profile_find("any")},
        .topic = c->receipt_topic,
        .receipt_s = c->receipt_s,
        .window = postbag__config_number("receipt_window")};
    int64_t confirmed[POSTBAG__LANES];
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__receipt_on(&dest, confirmed);
    if (err == POSTBAG_OK)
        err = postbag__receipt_options_write(db, dest.name, &options, 1);
    return postbag__db_end(db, err);
}

/* A database that a relay has used may still serve a program with another file.  So it
 * keeps its rules, unless the one for topics excludes a new name. */
static int write_rules(
    struct postbag_admin *admin, const struct config *file, const char *name)
{
    struct db *db = &admin->db;
    const struct postbag_config *c = &file->engine;
    char own[sizeof("gw//") + POSTBAG_PAHO_NAME_SIZE];

    (void)snprintf(own, sizeof(own), "gw/%s/", name);
    int is_unused =
        SQL_FIND(db, "SELECT 1 FROM outbox_dest WHERE name = 'main'"
                     " AND (SELECT max(epoch) FROM outbox_dest) = 0");
    int needs_rule =
        is_unused != 0 ? is_unused : postbag__prefixes_exclude(db, "main", own);

    if (needs_rule != 1)
        return needs_rule;
    int err = is_unused && config_has_receipts(file) ? write_receipts(db, c)
                                                     : POSTBAG_OK;
    if (err != POSTBAG_OK)
        return err;
    return postbag__prefixes_set(db, admin->port, "main",
        c->topic_prefixes != NULL ? c->topic_prefixes : "", c->reply_topics);
}

/* Stores the file's receipts and its rule for topics, so that they also apply to a
 * program that puts or relays before the configured relay's first start. */
static int store_rules(const struct postbag_admin_config *config,
    const struct config *file, const char *name, struct postbag_fault *why)
{
    struct postbag_admin *admin;
    int err = postbag_admin_open(&admin, config, why);

    if (err != POSTBAG_OK)
        return err;
    err = write_rules(admin, file, name);
    *why = admin->db.fault;
    postbag_admin_close(admin);
    return err;
}

int storage_make_database(const struct plan *p, const struct config *file)
{
    struct stat info;
    int is_new = stat(p->db, &info) != 0 || info.st_size == 0;
    const struct args args = {
        .words = {p->db}, .page_size = is_new ? NEW_PAGE_BYTES : 0};
    const struct postbag_admin_config config = cli_config(&args, 1);
    struct postbag_fault why = {0};
    int code = check_folder(
        p->db, "--db", "give it to the user of --owner with chown, or ");

    if (code != CLI_OK)
        return code;
    if (access(p->db, R_OK | W_OK) != 0 && errno != ENOENT)
        return cli_error(CLI_ERROR,
            "cannot write the existing database %s: %s; give it to the relay's "
            "user with chown, or name its user with --owner",
            p->db, strerror(errno)); /* NOLINT(concurrency-mt-unsafe) */
    mode_t mask = umask(077);
    int err = postbag_admin_init(&config, 0, &why);
    if (err == POSTBAG_OK && relay_life_of_any(p->db) != RELAY_RUNS)
        err = store_rules(&config, file, p->name, &why);
    (void)umask(mask);
    if (err != POSTBAG_OK)
        return cli_fail(p->db, &why);

    if (stat(p->db, &info) == 0 && (info.st_mode & S_IRWXO) != 0)
        (void)cli_error(CLI_OK,
            "warning: all users can read the existing database; to change "
            "that, run chmod o= on %s and its -wal and -shm files",
            p->db);
    if (has_application_tables(p->db))
        (void)cli_error(CLI_OK,
            "warning: %s has an application's tables, and the relay is a "
            "second writer. Without a busy timeout and BEGIN IMMEDIATE, that "
            "application's writes can fail with \"database is locked\"; see "
            "docs/guides/existing-application.md",
            p->db);
    const struct postbag_port *port = postbag_linux_port();
    struct postbag_room room = {0};
    if (port->room(port->ctx, p->db, &room) == POSTBAG_OK && room.is_in_ram)
        (void)cli_error(CLI_OK,
            "warning: %s is in RAM, so a power cut loses all its data", p->db);
    return CLI_OK;
}
