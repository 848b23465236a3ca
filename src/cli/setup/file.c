/* SPDX-License-Identifier: MIT */
/* See file.h. */
#include "setup/file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/error.h"
#include "config/config_read.h"
#include "ini/reader.h"
#include "setup/template.h"

#define DRAFT_SUFFIX ".new-XXXXXX"

enum { DRAFT_BYTES = PATH_MAX + sizeof(DRAFT_SUFFIX) };

/* A user name without other credentials, or a URL's query, may be a token. */
static int may_hold_secret(const struct plan *p)
{
    return strchr(p->url, '?') != NULL ||
           strstr(p->key_file, "pin-value=") != NULL ||
           (p->username[0] != '\0' && p->password_file[0] == '\0' &&
               p->cert_file[0] == '\0');
}

static int fill(FILE *to, const struct plan *p)
{
    int fd = fileno(to);

    /* Some file systems have no modes; the reader then refuses a secret. */
    if (!may_hold_secret(p))
        (void)fchmod(fd, 0644);
    else if (p->owner.uid != geteuid() &&
             fchown(fd, p->owner.uid, p->owner.gid) != 0)
        return -1;
    template_print(to, p);
    return fflush(to) != 0 || ferror(to) ? -1 : fsync(fd);
}

/* Writes a temporary file beside the real one, and sets its path. */
static int write_draft(const struct plan *p, char path[DRAFT_BYTES])
{
    (void)snprintf(path, DRAFT_BYTES, "%s" DRAFT_SUFFIX, p->config);
    int fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0)
        return cli_errno(CLI_ERROR, p->config);
    FILE *to = fdopen(fd, "w");
    int code =
        to != NULL && fill(to, p) == 0 ? CLI_OK : cli_errno(CLI_ERROR, path);
    (void)(to != NULL ? fclose(to) : close(fd));
    if (code != CLI_OK)
        (void)unlink(path);
    return code;
}

/* ---- trying ------------------------------------------------------------- */

static int check_values(const struct plan *p, const struct config *c)
{
    char topic[sizeof(p->name) + 16];

    (void)snprintf(topic, sizeof(topic), "gw/%s/health", p->name);
    const char *const values[][3] = {
        {"the URL", p->url, c->mqtt.uri},
        {"the name", p->name, c->mqtt.client_id},
        {"the name", topic, c->engine.health_topic},
        {"--username", p->username, c->mqtt.username},
        {"--db", p->db, c->engine.db_path},
        {"--ca-file", p->ca_file, c->mqtt.ca_file},
        {"--cert-file", p->cert_file, c->mqtt.cert_file},
        {"--key-file", p->key_file, c->mqtt.key_file},
        {"--password-file", p->password_file, c->mqtt.password_file},
    };

    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++)
        if (strcmp(values[i][1], values[i][2] ? values[i][2] : "") != 0)
            return cli_complain(CLI_USAGE,
                "%s cannot be written to the file: leave out blanks at its "
                "ends, and a ; after a blank",
                values[i][0]);
    return CLI_OK;
}

/* The reader's lines begin with the draft's path, which is gone by then. */
static void print_line(void *ctx, const struct postbag_log_line *line)
{
    const struct plan *p = ctx;
    const char *text = line->text;

    if (strncmp(text, p->config, strlen(p->config)) == 0 &&
        strstr(text + strlen(p->config), ": ") != NULL)
        text = strstr(text + strlen(p->config), ": ") + strlen(": ");
    (void)cli_complain(CLI_OK, "%s", text);
}

int file_try(const struct plan *p, struct config *out)
{
    static struct plan draft;
    /* setup writes nothing that firmware refuses */
    const struct ini_reader reader = {
        .log = print_line, .log_ctx = &draft, .is_firmware = 1};
    char path[DRAFT_BYTES];

    draft = *p;
    draft.has_receipts = 1;
    /* The machine that builds a fleet's image may have no machine id. */
    if (p->is_fleet)
        (void)snprintf(draft.name, sizeof(draft.name), "device");
    draft.is_fleet = 0;
    int code = write_draft(&draft, path);
    if (code != CLI_OK)
        return code;
    code = config_exit_code(ini_read(out, path, &reader));
    out->path = p->config;
    (void)unlink(path);
    return code == CLI_OK ? check_values(&draft, out) : code;
}

/* ---- creating ----------------------------------------------------------- */

/* Unlike rename, link replaces no file.  FAT has no links. */
static int move_into_place(const char *draft, const char *path)
{
    struct stat info;

    if (link(draft, path) == 0)
        return 0;
    return errno == EPERM && lstat(path, &info) != 0 ? rename(draft, path) : -1;
}

static void sync_folder(const char *path)
{
    char copy[PATH_MAX];

    (void)snprintf(copy, sizeof(copy), "%s", path);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only the main thread comes here */
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)fsync(fd);
    (void)close(fd);
}

int file_create(const struct plan *p)
{
    char draft[DRAFT_BYTES];
    int code = write_draft(p, draft);

    if (code != CLI_OK)
        return code;
    if (move_into_place(draft, p->config) != 0)
        code = cli_errno(CLI_ERROR, p->config);
    (void)unlink(draft);
    sync_folder(p->config);
    return code;
}
