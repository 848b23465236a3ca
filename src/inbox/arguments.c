/* SPDX-License-Identifier: MIT */
/* See arguments.h. */
#include "inbox/arguments.h"

#include <string.h>

#include "base/error.h"
#include "outbox/writer.h"

int postbag__arguments_read(
    struct db *db, const struct postbag_command *cmd, struct arena *out)
{
    struct stmt s;
    /* A sender that names no content type puts the JSON into a string, which
     * json_extract unquotes.  char(65279) is a byte order mark. */
    int found = SQL_SELECT(db, &s,
        "SELECT a FROM (SELECT ltrim(CASE WHEN NOT json_valid(p) THEN NULL"
        "  WHEN json_type(p, '$.specversion') IS NULL THEN p"
        "  WHEN json_type(p, '$.data') IN ('true', 'false', 'null')"
        "  THEN json_type(p, '$.data') ELSE json_extract(p, '$.data') END,"
        "  char(65279)) a FROM (SELECT ltrim(?1, char(65279)) p))"
        " WHERE json_valid(a)",
        SQL_TEXT_N(cmd->payload, cmd->payload_len));
    const char *text = found == 1 ? postbag__col_text(&s, 0) : NULL;

    postbag__arena_reset(out);
    if (found == 0)
        found = postbag__fail(
            &db->fault, POSTBAG_EINVAL, "the arguments are not JSON");
    else if (found == 1 &&
             (text == NULL || postbag__arena_add(out, text, strlen(text)) < 0))
        found = postbag__fail(&db->fault, POSTBAG_ENOMEM, "no memory");
    return postbag__sql_end(&s, found);
}

const char *postbag_arguments(
    struct postbag_writer *w, const struct postbag_command *cmd)
{
    int err = postbag__arguments_read(&w->db, cmd, &w->arguments);

    return err == POSTBAG_OK ? w->arguments.bytes : NULL;
}
