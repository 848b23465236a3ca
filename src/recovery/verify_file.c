/* SPDX-License-Identifier: MIT */
/* See verify_file.h. */
#include "recovery/verify_file.h"

#include "db/db.h"
#include "db/page_check.h"

static const char *const tables[] = {"outbox_meta", "outbox_dest",
    "outbox_cursor", "outbox", "outbox_sum", "outbox_acks", "outbox_late",
    "outbox_held", "outbox_lost", "outbox_seen", "outbox_receipt",
    "outbox_owed", "inbox", "inbox_key", "inbox_sum"};

static int report_pages(void *v, const char *text)
{
    return postbag__verify_report(v, "file", NULL, text);
}

/* Findings on pages start with asterisks, and have been reported. */
static int check_table(
    struct db *db, const struct postbag_verify *v, const char *table)
{
    struct stmt s;
    int result = 0;
    int got = SQL_SELECT(db, &s,
        "SELECT iif(t LIKE '% index %', 'index', 'file'), t FROM (SELECT"
        " integrity_check AS t FROM pragma_integrity_check(?1))"
        " WHERE t <> 'ok' AND t NOT LIKE '*%' LIMIT ?2",
        SQL_TEXT(table), SQL_INT(VERIFY_MOST));

    while (got == 1 &&
           (result = postbag__verify_report(v, postbag__col_string(&s, 0), NULL,
                postbag__col_string(&s, 1))) == 0)
        got = postbag__row(&s);
    postbag__finish(&s);
    /* ESCHEMA: the table is absent, or the application has indexed it with a
       collation or function of its own */
    return got >= 0 || got == POSTBAG_ESCHEMA
               ? result
               : postbag__verify_unreadable(db, v, "index", NULL, got);
}

int postbag__verify_file(struct db *db, const struct postbag_verify *v)
{
    struct postbag_verify listener = *v;
    struct page_check check = {.finding = report_pages, .ctx = &listener};
    int err = postbag__check_pages(db, &check);

    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]) && err == 0; i++)
        err = check_table(db, v, tables[i]);
    return err;
}
