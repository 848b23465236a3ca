/* SPDX-License-Identifier: MIT */
/* See databases.h. */
#include "config/databases.h"

#include <glob.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cli.h"

static int lacks_name(const char *option)
{
    return option != NULL && option[0] != '\0' && strstr(option, "%n") == NULL;
}

int databases_check(const struct config *c)
{
    const char *star = strchr(c->engine.db_path, '*');

    if (star == NULL)
        return CLI_OK;
    if (star[1] == '\0' || strchr(star + 1, '*') != NULL ||
        strpbrk(c->engine.db_path, "?[") != NULL)
        return cli_error(CLI_USAGE,
            "a pattern in db needs exactly one *, not at the end "
            "(it would match -wal files), and no ? or [");
    if (lacks_name(c->mqtt.client_id) || lacks_name(c->engine.health_topic))
        return cli_error(CLI_USAGE,
            "with a * in db, client_id and health_topic need %%n: "
            "each database needs its own value");
    if (lacks_name(c->inbound_client_id))
        return cli_error(
            CLI_USAGE, "with a * in db, inbound_client_id needs %%n");
    return CLI_OK;
}

/* Whether the file has Postbag's tables.  A locked or damaged file is assumed to
 * have them, so that its engine starts and reports the problem. */
static int has_outbox(const struct config *c, const char *path)
{
    const struct args args = {
        .words = {path}, .single_process = c->engine.single_process != 0};
    const struct postbag_admin_config config = cli_config(&args, 0);
    struct postbag_fault why = {0};
    struct postbag_admin *a;
    int err = postbag_admin_open(&a, &config, &why);

    postbag_admin_close(a);
    if (err != POSTBAG_ESCHEMA)
        return 1;
    return cli_error(0, "%s: skipped: %s", path, why.text);
}

/* Copies the part of `path` that the * in option `db` matched to the zeroed `name`.
 * Returns 0 if that part is empty or too long. */
static int take_name(
    char name[DATABASE_NAME], const struct config *c, const char *path)
{
    const char *pattern = c->engine.db_path;
    size_t len = strlen(path) + 1 - strlen(pattern);

    if (len == 0 || len >= DATABASE_NAME)
        return 0;
    memcpy(name, path + strcspn(pattern, "*"), len);
    return 1;
}

/* Adds the database at `path` to the list `out`.  Returns 1 if it was added, and 0
 * if it was skipped. */
static int add(struct databases *out, const struct config *c, const char *path)
{
    char name[DATABASE_NAME] = "";

    if (!take_name(name, c, path) || out->count == DATABASES_MOST)
        return cli_error(0,
            "%s: skipped: a * must match 1 to %d bytes, and at most %d "
            "databases",
            path, DATABASE_NAME - 1, DATABASES_MOST);
    if (!has_outbox(c, path))
        return 0;
    memcpy(out->names[out->count++], name, sizeof(name));
    return 1;
}

int databases_check_each(
    const struct config *c, int (*check)(const struct config *one))
{
    static struct config one;
    glob_t found = {0};
    int code = CLI_OK;

    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no ~ is looked up */
    (void)glob(c->engine.db_path, GLOB_NOESCAPE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && code == CLI_OK; i++) {
        char name[DATABASE_NAME] = "";

        if (!take_name(name, c, found.gl_pathv[i]))
            continue;
        code = config_for(c, name, &one);
        if (code == CLI_OK)
            code = check(&one);
        config_wipe(&one);
    }
    globfree(&found);
    return code;
}

int databases_find(const struct config *c, struct databases *out)
{
    const char *pattern = c->engine.db_path;
    dev_t disks[DATABASES_MOST] = {0};
    glob_t found = {0};
    struct stat info;

    memset(out, 0, sizeof(*out));
    if (strchr(pattern, '*') == NULL) {
        out->count = 1;
        return CLI_OK;
    }
    if (databases_check(c) != CLI_OK)
        return CLI_USAGE;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no ~ is looked up */
    if (glob(pattern, GLOB_NOESCAPE, NULL, &found) == 0)
        for (size_t i = 0; i < found.gl_pathc; i++)
            if (add(out, c, found.gl_pathv[i]) &&
                stat(found.gl_pathv[i], &info) == 0)
                disks[out->count - 1] = info.st_dev;
    globfree(&found);
    for (int i = 0; i < out->count; i++)
        for (int j = 0; j < out->count; j++)
            out->neighbors[i] += i != j && disks[i] == disks[j];
    if (out->count == 0)
        return cli_error(
            CLI_NOT_FOUND, "%s: no Postbag database matches", pattern);
    return CLI_OK;
}

static int is_same_file(const char *a, const char *b)
{
    struct stat x;
    struct stat y;

    return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_ino == y.st_ino &&
           x.st_dev == y.st_dev;
}

int databases_pick(const struct config *c, const char *path, struct config *out)
{
    struct databases all;
    int code = databases_find(c, &all);

    for (int i = 0; i < all.count; i++) {
        code = config_for(c, all.names[i], out);
        if (code != CLI_OK || is_same_file(out->engine.db_path, path))
            return code;
    }
    if (code != CLI_OK)
        return code;
    return cli_error(CLI_USAGE, "the configuration is for %s, not for %s",
        c->engine.db_path, path);
}
