/* SPDX-License-Identifier: MIT */
/* See old_name.h. */
#include "setup/old_name.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "admin/admin.h"
#include "common/cli.h"
#include "common/error.h"
#include "db/db.h"
#include "outbox/receipt_store.h"
#include "outbox/row.h"
#include "setup/advice.h"

enum { NAME_SIZE = POSTBAG_PAHO_NAME_SIZE };

struct search {
    char last[NAME_SIZE],
        previous[NAME_SIZE]; /* of the relays; "" if unknown */
    /* The name and seq of the oldest message that the server may lack, if any. */
    char oldest[NAME_SIZE];
    int64_t seq;
    int has_last; /* such a message has the name `last` */
};

static void consider(struct search *s, int64_t seq, const char *topic)
{
    char name[NAME_SIZE];

    if (strncmp(topic, "gw/", strlen("gw/")) != 0)
        return;
    topic += strlen("gw/");
    size_t len = strcspn(topic, "/");
    if (len == 0 || len >= sizeof(name) || topic[len] != '/')
        return;
    (void)snprintf(name, sizeof(name), "%.*s", (int)len, topic);
    s->has_last |= strcmp(name, s->last) == 0;
    if (s->oldest[0] == '\0' || seq < s->seq) {
        memcpy(s->oldest, name, len + 1);
        s->seq = seq;
    }
}

static int consider_row(void *ctx, const struct row *row)
{
    consider(ctx, row->seq, row->topic);
    return 0;
}

static int read_names(struct db *db, struct search *s)
{
    struct stmt row;

    if (!postbag__has_column(db, "outbox_name", "previous"))
        return POSTBAG_OK;
    int found = SQL_SELECT(
        db, &row, "SELECT name, previous FROM outbox_name WHERE dest = 'main'");
    if (found == 1) {
        (void)snprintf(s->last, NAME_SIZE, "%s", postbag__col_string(&row, 0));
        (void)snprintf(
            s->previous, NAME_SIZE, "%s", postbag__col_string(&row, 1));
    }
    return postbag__sql_end(&row, found);
}

/* Considers the rows of a query whose start has returned `found`, and finishes it. */
static int consider_all(struct search *s, struct stmt *rows, int found)
{
    for (; found == 1; found = postbag__row(rows))
        consider(s, postbag__col_i64(rows, 0), postbag__col_string(rows, 1));
    return postbag__sql_end(rows, found);
}

static int search(struct db *db, struct search *s)
{
    const struct dest dest = {db, "main"};
    struct stmt rows;
    int err = read_names(db, s);

    if (err == POSTBAG_OK)
        err = postbag__receipt_list_all(&dest, 0, INT64_MAX, consider_row, s);
    if (err == POSTBAG_OK)
        err = consider_all(s, &rows,
            SQL_SELECT(db, &rows,
                "SELECT seq, topic FROM outbox_status WHERE dest = 'main'"
                " AND state NOT IN ('published', 'passed', 'dropped')"));
    /* Kept replies have yet to enter the outbox. */
    if (err == POSTBAG_OK &&
        postbag__has_column(db, "inbox_reply", "response_topic"))
        err = consider_all(s, &rows,
            SQL_SELECT(db, &rows, "SELECT ?1, response_topic FROM inbox_reply",
                SQL_INT(INT64_MAX)));
    return err;
}

/* Returns the name that must be served before `name`, or "".  If messages wait under
 * several names, exactly one comes first, or each would be refused for another. */
static const char *old_name(const struct search *s, const char *name)
{
    int was_renamed = strcmp(s->oldest, s->previous) == 0;
    const char *first = s->has_last && !was_renamed ? s->last : s->oldest;

    /* A gateway that keeps its name may also publish for other devices. */
    if (strcmp(name, s->last) == 0 && !was_renamed)
        return "";
    return strcmp(name, first) == 0 ? "" : first;
}

int old_name_check(const struct plan *p)
{
    const struct args args = {.words = {p->db}};
    const struct postbag_admin_config config = cli_config(&args, 0);
    struct postbag_fault why = {0};
    struct postbag_admin *admin;
    struct search s = {0};

    /* A later step adds our tables to such a file, or says what is wrong with it. */
    if (access(p->db, F_OK) != 0 ||
        postbag_admin_open(&admin, &config, &why) != POSTBAG_OK)
        return CLI_OK;
    int err = search(&admin->db, &s);
    why = admin->db.fault;
    postbag_admin_close(admin);
    if (err != POSTBAG_OK)
        return cli_fail(p->db, &why);
    /* If no relay has had a name, only receipts give the topics a meaning. */
    if (s.last[0] == '\0' && !p->has_receipts)
        return CLI_OK;
    const char *old = old_name(&s, p->name);
    if (old[0] == '\0')
        return CLI_OK;
    advice_old_name(p, old);
    (void)fflush(stdout);
    return cli_error(CLI_ERROR,
        "%s has messages under the name \"%s\" that the server may lack, and "
        "a gateway named \"%s\" cannot get them confirmed; deliver them first",
        p->db, old, p->name);
}
