/* SPDX-License-Identifier: MIT */
/*
 * The version after this one, which does not exist yet.  Linked before the
 * library it takes the place of src/schema/migrations.c, with one migration more:
 * each row of the log gets its size, and each table that may grow a column.
 */
#include "schema/migrations.h"

int real_count(void);
const struct migration *real_migration(int64_t to);
#define postbag__migration_count real_count
#define postbag__migration real_migration
#include "schema/migration_count.c" /* NOLINT(bugprone-suspicious-include) */
#include "schema/migrations.c"      /* NOLINT(bugprone-suspicious-include) */
#undef postbag__migration
#undef postbag__migration_count

#define SET_SIZE "UPDATE outbox SET size = length(CAST(payload AS BLOB))"

static int expand(struct db *db)
{
    return postbag__exec(db,
        "ALTER TABLE outbox ADD size INTEGER;"
        "DROP TRIGGER outbox_frozen;"
        "CREATE TRIGGER outbox_frozen BEFORE UPDATE OF seq, id, topic, payload"
        " ON outbox BEGIN SELECT RAISE(ABORT, 'postbag: not changed'); END;"
        "CREATE TRIGGER outbox_size AFTER INSERT ON outbox"
        " BEGIN " SET_SIZE " WHERE seq = NEW.seq; END;"
        "ALTER TABLE outbox_dest ADD next INTEGER;"
        "ALTER TABLE outbox_cursor ADD next INTEGER;"
        "ALTER TABLE outbox_held ADD next INTEGER;"
        "ALTER TABLE outbox_lost ADD next INTEGER;"
        "ALTER TABLE inbox ADD next INTEGER");
}

static const struct migration next = {
    .expand = expand,
    .fill = SET_SIZE " WHERE seq = (SELECT min(seq) FROM outbox WHERE seq > ?1)"
                     " RETURNING seq, size",
    .contract = "DROP VIEW outbox_status",
};

int postbag__migration_count(void)
{
    return real_count() + 1;
}

const struct migration *postbag__migration(int64_t to)
{
    return to <= real_count() ? real_migration(to) : &next;
}
