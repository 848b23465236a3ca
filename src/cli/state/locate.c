/* SPDX-License-Identifier: MIT */
/* See locate.h. */
#include "state/locate.h"

#include <string.h>

#include "common/error.h"
#include "config/config_read.h"

/* A put is for all destinations, and init needs one only for a profile. */
static int takes_dest(const struct args *args)
{
    if (strcmp(args->command, "init") == 0)
        return args->profile != NULL;
    return strcmp(args->command, "put") != 0;
}

int locate_database(struct args *args)
{
    static struct config c; /* args points into it */
    int code = config_read_location(&c, args->config);

    if (code != CLI_OK)
        return code;
    if (strchr(c.engine.db_path, '*') != NULL)
        return cli_complain(CLI_USAGE,
            "%s: db has a *, so give the database in place of --config",
            args->config);
    args->words[0] = c.engine.db_path;
    if (args->run_dir == NULL)
        args->run_dir = c.engine.run_dir;
    if (args->dest == NULL && takes_dest(args))
        args->dest = c.engine.dest;
    args->single_process |= c.engine.single_process != 0;
    args->sector_padding |= c.engine.sector_padding != 0;
    return CLI_OK;
}
