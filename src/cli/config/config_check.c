/* SPDX-License-Identifier: MIT */
/* See config_check.h. */
#include "config/config_check.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/error.h"
#include "config/databases.h"
#include "config/forward_check.h"
#include "config/no_proxy.h"
#include "ini/check.h"
#include "ini/command_line.h"

static int is_executable(const char *path)
{
    struct stat info;

    return stat(path, &info) == 0 && S_ISREG(info.st_mode) &&
           access(path, X_OK) == 0;
}

static int program_exists(const char *name)
{
    const char *at = getenv("PATH"); /* NOLINT(concurrency-mt-unsafe) */
    char path[PATH_MAX];

    if (strchr(name, '/') != NULL)
        return is_executable(name);
    for (at = at != NULL ? at : "/bin:/usr/bin";; at++) {
        int len = (int)strcspn(at, ":");

        (void)snprintf(
            path, sizeof(path), "%.*s%s%s", len, at, len > 0 ? "/" : "", name);
        if (is_executable(path))
            return 1;
        at += len;
        if (*at == '\0')
            return 0;
    }
}

void config_warn_of_programs(const struct config *c, const char *name)
{
    for (int i = 0; i < c->section_count; i++) {
        const struct section *s = &c->sections[i];

        if (s->type != SECTION_CONSUMER || s->keys.consumer.exec == NULL)
            continue;
        char **words = command_line_split(s->keys.consumer.exec, name);
        if (words != NULL && strstr(words[0], "%n") == NULL &&
            !program_exists(words[0]))
            (void)cli_error(CLI_OK,
                "%s:%d: warning: exec: %s is missing or not executable",
                c->path, s->line, words[0]);
        free((void *)words);
    }
}

int config_check(const struct config *c)
{
    static struct config one;
    int is_pattern = strchr(c->engine.db_path, '*') != NULL;
    int code = databases_check(c);

    if (code == CLI_OK)
        code = config_for(c, is_pattern ? "x" : "", &one);
    if (code == CLI_OK) {
        no_proxy_apply(one.mqtt.uri);
        code = cli_exit_code(ini_check_options(&one));
    }
    if (code == CLI_OK)
        code = forwards_check(&one);
    config_wipe(&one);
    if (code != CLI_OK)
        return code;
    ini_warn_of_files(c);
    config_warn_of_programs(c, "");
    return CLI_OK;
}
