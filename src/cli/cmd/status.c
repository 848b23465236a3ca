/* SPDX-License-Identifier: MIT */
/* The command status: the database, and each destination with its relay. */
#include "state/report.h"

int cli_status(const struct args *args)
{
    struct survey s;
    int code = survey_take(&s, args);

    survey_end(&s);
    if (code != CLI_OK)
        return code;
    if (args->format == FORMAT_TABLE)
        survey_plain(&s);
    else
        survey_json(&s);
    if (s.damage[0] == '\0')
        return CLI_OK;
    return cli_complain(
        CLI_ERROR, "%s: %s: run postbag doctor", args->words[0], s.damage);
}
