/* SPDX-License-Identifier: MIT */
/* `postbag config` prints the device's name and the database path from the
 * configuration file, so that firmware in any language can read them. */
#include <string.h>

#include "cmd/cmd.h"
#include "config/config_read.h"
#include "state/locate.h"

int cli_print_config(const struct args *args)
{
    static struct config c;
    struct args located = *args;
    const char *key = args->word_count > 0 ? args->words[0] : "";
    int wants_name = strcmp(key, "db") != 0;
    int wants_db = strcmp(key, "name") != 0;

    if (wants_name && wants_db && args->word_count > 0)
        return cli_error(CLI_USAGE, "give name or db, not \"%s\"", key);
    int code =
        located.config == NULL ? locate_config(&located, "[name|db]") : CLI_OK;
    if (code == CLI_OK)
        code = config_read_location(&c, located.config, wants_name);
    if (code != CLI_OK)
        return code;
    const char *name = c.mqtt.client_id;
    const char *db = c.engine.db_path;
    if (strchr(db, '*') != NULL)
        return cli_error(CLI_USAGE,
            "%s: db has a *, so the file is for several devices",
            located.config);
    if (wants_name && name == NULL)
        return cli_error(CLI_USAGE,
            "%s: client_id is missing in [mqtt], so the device has no name",
            located.config);
    if (args->format != FORMAT_TABLE) {
        struct json j = {.to = stdout, .is_first = 1};

        json_open(&j, NULL, '{');
        json_text(&j, "name", name);
        json_text(&j, "db", db);
        json_end(&j, '}');
    } else if (wants_name && wants_db) {
        (void)printf("name  %s\ndb    %s\n", name, db);
    } else {
        (void)puts(wants_name ? name : db);
    }
    return CLI_OK;
}
