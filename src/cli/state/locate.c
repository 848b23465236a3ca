/* SPDX-License-Identifier: MIT */
/* See locate.h. */
#include "state/locate.h"

#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/error.h"
#include "config/config_read.h"
#include "setup/plan.h"

/* The search for a configuration file has failed.  Write the cause to `out`: the
 * folder is unreadable, has no such file, or has several. */
static void explain(char *out, size_t size, const glob_t *found)
{
    enum { NAMED = 8 };
    size_t count = found->gl_pathc;

    if (count == 0 && access(PLAN_CONFIG_FOLDER, R_OK | X_OK) != 0 &&
        errno == EACCES) {
        (void)snprintf(out, size, "cannot be read");
        return;
    }
    (void)snprintf(
        out, size, count == 0 ? "has no *.ini" : "has several files:");
    for (size_t i = 0; i < count && i <= NAMED; i++) {
        size_t len = strlen(out);

        if (i == NAMED)
            (void)snprintf(out + len, size - len, " and %zu more", count - i);
        else
            (void)snprintf(out + len, size - len, "%s %s", i == 0 ? "" : ",",
                found->gl_pathv[i] + sizeof(PLAN_CONFIG_FOLDER));
    }
}

int locate_config(struct args *args, const char *words)
{
    /* Static, because args->config will point to it. */
    static char path[PATH_MAX];
    glob_t found = {0};
    char why[320];
    int code = CLI_OK;

    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread runs yet */
    if (glob(PLAN_CONFIG_FOLDER "/*.ini", 0, NULL, &found) == 0 &&
        found.gl_pathc == 1) {
        (void)snprintf(path, sizeof(path), "%s", found.gl_pathv[0]);
        args->config = path;
    } else {
        explain(why, sizeof(why), &found);
        code = cli_error(CLI_USAGE,
            "missing argument: postbag %s %s; give %s--config FILE, "
            "because " PLAN_CONFIG_FOLDER " %s",
            args->command, words, strstr(words, "DB") != NULL ? "DB or " : "",
            why);
    }
    globfree(&found);
    return code;
}

int locate_database(struct args *args)
{
    static struct config c; /* static, because `args` will point into it */
    /* Most subcommands take their default for --dest from the configuration file.
     * `postbag put` does not, since a message goes to all destinations by
     * default.  `postbag init` takes that default only if --profile is given. */
    int takes_dest = strcmp(args->command, "init") == 0
                         ? args->profile != NULL
                         : strcmp(args->command, "put") != 0;
    int code = config_read_location(&c, args->config, 0);

    if (code != CLI_OK)
        return code;
    if (strchr(c.engine.db_path, '*') != NULL)
        return cli_error(CLI_USAGE,
            "%s: db has a *, so give the database in place of --config",
            args->config);
    args->words[0] = c.engine.db_path;
    if (args->run_dir == NULL)
        args->run_dir = c.engine.run_dir;
    if (args->dest == NULL && takes_dest)
        args->dest = c.engine.dest;
    args->single_process |= c.engine.single_process != 0;
    args->sector_padding |= c.engine.sector_padding != 0;
    return CLI_OK;
}
