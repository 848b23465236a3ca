/* SPDX-License-Identifier: MIT */
/* See config_check.h. */
#include "config/config_check.h"

#include <stdlib.h>
#include <string.h>

#include "common/error.h"
#include "common/exec_check.h"
#include "config/databases.h"
#include "config/forward_check.h"
#include "config/no_proxy.h"
#include "flaws.h"
#include "ini/check.h"
#include "ini/command_line.h"

static void warn_of_program(const char *path, int line, char *const *words)
{
    struct exec_check f;

    exec_check_program(words, &f);
    if (f.kind == EXEC_PROBLEM_NONE || strstr(f.name, "%n") != NULL)
        return;
    if (f.kind == EXEC_PROBLEM_MISSING)
        (void)cli_error(CLI_OK,
            "%s:%d: warning: exec: %s is missing or not executable", path, line,
            f.name);
    else
        (void)cli_error(CLI_OK, "%s:%d: warning: exec: %s cannot start: %s",
            path, line, f.name, f.cause);
}

void config_warn_of_programs(const struct config *c, const char *name)
{
    for (int i = 0; i < c->section_count; i++) {
        const struct section *s = &c->sections[i];

        if (s->type != SECTION_CONSUMER || s->keys.consumer.exec == NULL)
            continue;
        char **words = command_line_split(s->keys.consumer.exec, name);
        if (words != NULL)
            warn_of_program(c->path, s->line, words);
        free((void *)words);
    }
}

int config_check_uplink_files(const struct config *c)
{
    struct postbag_fault why;

    if (!postbag__paho_has_flaw(&c->mqtt, &why))
        return CLI_OK;
    why.code = POSTBAG_EINVAL;
    return cli_exit_code(config_report_fault(c, c->path, &why));
}

int config_check_files(const struct config *c)
{
    struct postbag_fault why;
    int code = config_check_uplink_files(c);

    for (int i = 0; i < c->section_count && code == CLI_OK; i++) {
        const struct section *s = &c->sections[i];

        if (s->type == SECTION_FORWARD &&
            postbag__paho_has_flaw(&s->keys.forward.mqtt, &why))
            return cli_error(CLI_USAGE, "%s:%d: [forward %s]: %s", c->path,
                s->line, s->name, why.text);
    }
    return code;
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
    if (code == CLI_OK)
        code = config_check_files(&one);
    if (code == CLI_OK && is_pattern)
        code = databases_check_each(c, config_check_files);
    config_wipe(&one);
    if (code != CLI_OK)
        return code;
    ini_warn_of_files(c);
    config_warn_of_programs(c, "");
    return CLI_OK;
}
