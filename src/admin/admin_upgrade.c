/* SPDX-License-Identifier: MIT */
/* See postbag/admin.h. */
#include "admin/admin.h"
#include "base/error.h"
#include "schema/schema.h"

int postbag_admin_schema(struct postbag_admin *a, struct postbag_schema *out)
{
    struct postbag_schema full = {0};
    int err = postbag__schema_read(&a->db, &full);

    if (err != POSTBAG_OK)
        return err;
    return postbag__admin_hand_out(a, out, &full, sizeof(full));
}

static int contract(struct db *db)
{
    struct postbag_schema found;
    int err = postbag__schema_check(db);

    if (err == POSTBAG_OK)
        err = postbag__schema_read(db, &found);
    if (err != POSTBAG_OK || found.oldest == found.known)
        return err;
    if (found.filled < found.known)
        return postbag__fail(&db->fault, POSTBAG_ESTATE,
            "the backfill has not ended: let a relay of this version run");
    return postbag__schema_contract(db, found.oldest, found.known);
}

int postbag_admin_contract(
    const struct postbag_admin_config *config, struct postbag_fault *why)
{
    struct postbag_admin_config c;
    struct db db;
    int err = postbag__admin_adopt(&c, config, why);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__db_open(
        &db, c.db_path, DB_ALONE | POSTBAG__TRAITS(&c), DB_FULL, c.busy_ms);
    if (err == POSTBAG_OK)
        err = contract(&db);
    if (err == POSTBAG_EBUSY)
        (void)postbag__fail(&db.fault, err,
            "somebody has the database open, perhaps an older version");
    postbag__db_close(&db);
    return err == POSTBAG_OK ? err : postbag__pass(why, &db.fault);
}
