/* SPDX-License-Identifier: MIT */
/* Runs one consistency rule and reports its findings; see verify_rule.h. */
#include "recovery/verify_rule.h"

#include <stdio.h>

int postbag__verify_report(const struct postbag_verify *v, const char *check,
    const char *dest, const char *text)
{
    return v->finding == NULL ? 0 : v->finding(v->ctx, check, dest, text);
}

int postbag__verify_unreadable(struct db *db, const struct postbag_verify *v,
    const char *check, const char *dest, int err)
{
    char text[sizeof(db->fault.text)];

    if (err != POSTBAG_ECORRUPT && err != POSTBAG_ESCHEMA &&
        err != POSTBAG_ENOTFOUND)
        return err;
    (void)snprintf(text, sizeof(text), "%s", db->fault.text);
    return postbag__verify_report(v, check, dest, text);
}

int postbag__verify_run(struct db *db, const struct postbag_verify *v,
    const struct verify_rule *rule)
{
    struct stmt s;
    int result = 0;
    int count = 0;
    int err = SQL_SELECT(db, &s, rule->sql);

    for (; err == 1; err = postbag__row(&s)) {
        result = postbag__verify_report(v, rule->check,
            postbag__col_text(&s, 0), postbag__col_string(&s, 1));
        if (result != 0 || ++count == VERIFY_MOST)
            break;
    }
    postbag__finish(&s);
    return err < 0 ? postbag__verify_unreadable(db, v, rule->check, NULL, err)
                   : result;
}
