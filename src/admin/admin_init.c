/* SPDX-License-Identifier: MIT */
/* postbag_admin_init: the file, its page size, our tables. */
#include <stdio.h>

#include "admin/admin.h"
#include "base/error.h"
#include "base/side_file.h"
#include "schema/schema.h"

static int is_page_size(size_t bytes)
{
    return bytes >= 512 && bytes <= 65536 && (bytes & (bytes - 1)) == 0;
}

/* It holds for a file that is empty, from its first write on. */
static int wish_page_size(struct db *db, const struct postbag_admin_config *c)
{
    char sql[80];
    int err = postbag__db_open_backed(db, c->port, c->db_path,
        DB_SCRATCH | POSTBAG__TRAITS(c), DB_FULL, c->busy_ms);

    (void)snprintf(sql, sizeof(sql),
        "PRAGMA page_size=%zu; BEGIN IMMEDIATE; COMMIT", c->page_bytes);
    return err == POSTBAG_OK ? postbag__exec(db, sql) : err;
}

/* The first connection ends beside the second: as the last one it would delete
 * a WAL that was laid out. */
static int open_new(struct db *db, const struct postbag_admin_config *c)
{
    struct db first = {0};
    int err = c->page_bytes == 0 ? POSTBAG_OK : wish_page_size(&first, c);

    *db = (struct db){.fault = first.fault};
    if (err == POSTBAG_OK)
        err = postbag__db_open_backed(db, c->port, c->db_path,
            DB_CREATE | POSTBAG__TRAITS(c), DB_FULL, c->busy_ms);
    postbag__db_close(&first);
    return err;
}

static int check_page_size(struct db *db, size_t wanted)
{
    int64_t bytes = 0;
    int err = postbag__db_pragma(db, "main.page_size", &bytes);

    if (err != POSTBAG_OK || bytes == (int64_t)wanted)
        return err;
    return postbag__fail(&db->fault, POSTBAG_EINVAL,
        "the database has pages of %lld bytes, and keeps them",
        (long long)bytes);
}

int postbag_admin_init(const struct postbag_admin_config *config,
    uint32_t max_payload, struct postbag_fault *why)
{
    struct postbag_admin_config c;
    struct db db;
    int err = postbag__admin_adopt(&c, config, why);

    if (err != POSTBAG_OK)
        return err;
    if (c.page_bytes != 0 && !is_page_size(c.page_bytes))
        return postbag__fail(why, POSTBAG_EINVAL,
            "the page size must be a power of two in 512..65536");
    err = postbag__storage_check(c.port, c.db_path, why);
    if (err != POSTBAG_OK)
        return err;
    err = open_new(&db, &c);
    if (err == POSTBAG_OK && c.page_bytes != 0)
        err = check_page_size(&db, c.page_bytes);
    if (err == POSTBAG_OK)
        err = postbag__schema_ensure(&db, max_payload);
    postbag__db_close(&db);
    return err == POSTBAG_OK ? err : postbag__pass(why, &db.fault);
}
