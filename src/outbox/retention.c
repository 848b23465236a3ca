/* SPDX-License-Identifier: MIT */
/* See retention.h. */
#include "outbox/retention.h"

#include <string.h>

#include "base/config.h"
#include "base/lesser.h"
#include "db/db.h"
#include "outbox/detach_store.h"
#include "schema/on_demand_sql.h"

enum { WEEK_S = 7 * 86400, RETRY_US = 60 * 1000 * 1000 };

#define COLUMNS \
    "keep_s, keep_rows, session_expiry_s, inbox_keep_s, inbox_done_max_rows," \
    " inbox_dead_max_rows, receipt_inherit, epoch"

struct stored {
    int64_t values[KEEP_OPTIONS], receipt_inherit, epoch;
};

static int has_table(struct db *db)
{
    return postbag__has_column(db, "outbox_retention", "inbox_keep_s");
}

static int64_t default_of(const int64_t *values, int option)
{
    if (option == KEEP_INBOX_S)
        return greater(values[KEEP_SESSION_S], WEEK_S);
    if (option == KEEP_DONE_ROWS)
        return postbag__config_number("inbox_done_max_rows");
    return option == KEEP_DEAD_ROWS
               ? postbag__config_number("inbox_dead_max_rows")
               : 0;
}

static int is_below_default(const int64_t *values, int option)
{
    return values[option] != 0 && values[option] < default_of(values, option);
}

/* Right after an upgrade, a destination has no row.  But delivery times for more
 * messages than a purge leaves show that it keeps them, unless a detach may have
 * written those times.  Until its service starts, assume the week of `postbag setup`. */
static int guess_keep_s(const struct dest *d, int64_t *out)
{
    struct detach_options detach = {0};
    int err = postbag__detach_store_tighten(d, &detach);

    if (err != POSTBAG_OK || detach.after_s != 0 || detach.after_bytes != 0)
        return err;
    return SQL_FIND(d->db,
        "SELECT ?2 FROM outbox_acks WHERE dest = ?1"
        " AND upto > (SELECT min(seq) + 255 FROM outbox)",
        SQL_TEXT(d->name), SQL_INT(WEEK_S), SQL_TO(out));
}

/* Reads a destination's row.  `epoch` is that of the destination's last relay. */
static int read_row(const struct retention *r, const char *dest, int64_t epoch,
    struct stored *out)
{
    struct db *db = r->lease->db;
    /* A relay that has its own values must not mistake a guess for a stored row. */
    int is_known = r->lease->is_owner && strcmp(dest, r->lease->dest) == 0 &&
                   (r->config->keep_s != 0 || r->config->keep_rows != 0);
    int64_t *v = out->values;
    int found = has_table(db);

    if (found)
        found = SQL_FIND(db,
            "SELECT " COLUMNS " FROM outbox_retention WHERE dest = ?1",
            SQL_TEXT(dest), SQL_TO(v), SQL_TO(v + 1), SQL_TO(v + 2),
            SQL_TO(v + 3), SQL_TO(v + 4), SQL_TO(v + 5),
            SQL_TO(&out->receipt_inherit), SQL_TO(&out->epoch));
    if (!is_known && (found == 0 || found == POSTBAG_ECORRUPT))
        found = guess_keep_s(&(struct dest){db, dest}, &v[KEEP_S]);
    for (int i = 0; i < KEEP_OPTIONS; i++)
        if (v[i] < 0 || v[i] > UINT32_MAX ||
            (out->epoch < epoch && is_below_default(v, i)))
            v[i] = 0;
    return found < 0 && found != POSTBAG_ECORRUPT ? found : POSTBAG_OK;
}

/* Returns the row that this relay's destination should have instead of `old`.  A
 * relay with receipt_inherit is a substitute only if the row is not its own. */
static struct stored wanted_row(
    const struct retention *r, const struct stored *old)
{
    const struct postbag_config *c = r->config;
    int is_substitute =
        r->has_no_file || r->lease->has_stood_by ||
        (c->receipt_inherit ? !old->receipt_inherit : r->inherits_receipts);
    struct stored row = {
        .values = {c->keep_s, c->keep_rows,
            c->session_expiry_s > WEEK_S ? c->session_expiry_s : 0,
            c->inbox_keep_s, c->inbox_done_max_rows, c->inbox_dead_max_rows}};
    int inherits = 0;

    for (int i = 0; i < KEEP_OPTIONS; i++) {
        inherits |= is_substitute && old->values[i] != 0;
        /* A standby's own values count only once it takes over. */
        if (is_substitute && (row.values[i] == 0 ||
                                 (r->lease->is_standby && old->values[i] != 0)))
            row.values[i] = old->values[i];
        if (row.values[i] != 0)
            row.receipt_inherit =
                inherits ? old->receipt_inherit : c->receipt_inherit;
        if (is_below_default(row.values, i))
            row.epoch = r->lease->epoch;
    }
    return row;
}

int postbag__retention_read(struct retention *r)
{
    const struct lease *l = r->lease;
    int64_t all[KEEP_OPTIONS] = {0};
    struct stmt s;
    int err = SQL_SELECT(l->db, &s,
        "SELECT name, epoch - (name = ?1 AND ?2), name = ?1 FROM outbox_dest",
        SQL_TEXT(l->dest), SQL_INT(l->is_owner && !r->is_saved));

    for (; err == 1; err = postbag__row(&s)) {
        struct stored row = {0};

        err = read_row(
            r, postbag__col_string(&s, 0), postbag__col_i64(&s, 1), &row);
        if (err != POSTBAG_OK)
            break;
        if (postbag__col_i64(&s, 2)) {
            row = wanted_row(r, &row);
            memcpy(r->own, row.values, sizeof(r->own));
        }
        for (int i = 0; i < KEEP_OPTIONS; i++)
            all[i] = greater(all[i], row.values[i]);
    }
    postbag__finish(&s);
    for (int i = 0; i < KEEP_OPTIONS && err == POSTBAG_OK; i++)
        r->all[i] = all[i] != 0 ? all[i] : default_of(all, i);
    return err;
}

int postbag__retention_begin(struct retention *r)
{
    r->is_saved = 0;
    r->retry_us = 0;
    return postbag__retention_read(r);
}

static int write_row(struct lease *l, const struct stored *row)
{
    const int64_t *v = row->values;
    int err = postbag__lease_begin(l, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__exec(l->db, CREATE_OUTBOX_RETENTION);
    if (err == POSTBAG_OK)
        err = SQL_RUN(l->db,
            "REPLACE INTO outbox_retention(dest, " COLUMNS ")"
            " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
            SQL_TEXT(l->dest), SQL_INT(v[0]), SQL_INT(v[1]), SQL_INT(v[2]),
            SQL_INT(v[3]), SQL_INT(v[4]), SQL_INT(v[5]),
            SQL_INT(row->receipt_inherit), SQL_INT(row->epoch));
    return postbag__lease_end(l, err);
}

int postbag__retention_step(struct retention *r, int64_t now_us)
{
    struct lease *l = r->lease;
    struct stored old = {0};

    if (r->is_saved || now_us < r->retry_us)
        return POSTBAG_OK;
    int err = read_row(r, l->dest, l->epoch - 1, &old);
    const struct stored row = wanted_row(r, &old);
    if (err == POSTBAG_OK && memcmp(&row, &old, sizeof(row)) != 0)
        err = write_row(l, &row);
    r->is_saved = err == POSTBAG_OK;
    if (r->is_saved || err == POSTBAG_EBUSY || err == POSTBAG_EFENCED)
        return err;
    if (r->retry_us == 0)
        postbag__log(l->log, POSTBAG_LOG_WARNING, err,
            "cannot store how long messages and commands are kept, so another"
            " relay may delete them early: %s",
            l->db->fault.text);
    r->retry_us = now_us + RETRY_US;
    return POSTBAG_OK;
}

int postbag__retention_skip_epoch(
    struct db *db, const char *dest, int64_t epoch)
{
    if (!has_table(db))
        return POSTBAG_OK;
    int err = SQL_RUN(db,
        "UPDATE outbox_retention SET epoch = ?2"
        " WHERE dest = ?1 AND epoch = ?2 - 1",
        SQL_TEXT(dest), SQL_INT(epoch));

    return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
}

int postbag__retention_forget(struct db *db, const char *dest)
{
    return has_table(db)
               ? SQL_RUN(db, "DELETE FROM outbox_retention WHERE dest = ?1",
                     SQL_TEXT(dest))
               : POSTBAG_OK;
}
