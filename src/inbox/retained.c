/* SPDX-License-Identifier: MIT */
/* See retained.h. */
#include "inbox/retained.h"

#include <string.h>

#include "schema/meta_keys.h"
#include "schema/on_demand_sql.h"

/* The broker may resend a purged command as a retained message.  To recognise such
 * a command, we keep two short hashes: one of its content, and one of its id.
 *
 * The hashes are stored in blocks in outbox_meta.  A command's arrival number
 * selects a block and a slot in that block.  A block is small enough to need no
 * SQLite overflow page, even with 1 KiB pages. */
enum {
    CONTENT_BYTES = 8,
    NAME_BYTES = 4,
    SLOT_BYTES = CONTENT_BYTES + NAME_BYTES,
    BLOCK_SLOTS = 16,
    BLOCK_BYTES = BLOCK_SLOTS * SLOT_BYTES
};

/* The key of a block in outbox_meta.  ?1 is the arrival number that belongs to the
 * block's first slot. */
#define BLOCK_KEY "printf('" META_PURGED "%016x', ?1)"
#define TOPIC_KEY "'" META_RETAINED "' || hex(substr(?1, 1, 12))"
#define ALL_TOPICS \
    "main.outbox_meta" \
    " WHERE key > '" META_RETAINED "' AND key < '" META_RETAINED_END "'"
/* For each consumer and topic, outbox_meta has an entry that describes the last
 * retained message.  The entry is a text with three parts:
 * - the inbox's newest arrival number when the entry was written (16 digits);
 * - the hash of the message (32 digits);
 * - a random part. */
#define MESSAGE_HASH "hex(substr(?2, 1, 16))"

static void fill_slot(uint8_t slot[SLOT_BYTES], const char *consumer,
    const uint8_t content[SHA256_BYTES], const uint8_t name[SHA256_BYTES])
{
    uint8_t sum[SHA256_BYTES];

    postbag__sha256_pair(consumer, content, SHA256_BYTES, sum);
    memcpy(slot, sum, CONTENT_BYTES);
    memcpy(slot + CONTENT_BYTES, name, NAME_BYTES);
}

/* ---- purged commands --------------------------------------------------- */

/* Reads the block of purged commands' hashes that starts at arrival number
 * `first`.  Returns 1 if it exists, 0 if not, or an error. */
static int read_block(struct db *db, int64_t first, uint8_t out[BLOCK_BYTES])
{
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT value FROM main.outbox_meta WHERE key = " BLOCK_KEY,
        SQL_INT(first));

    if (found == 1)
        (void)postbag__col_copy(&s, 0, out, BLOCK_BYTES);
    postbag__finish(&s);
    return found;
}

int postbag__retained_note_purged(struct stmt *row)
{
    int64_t arrival = postbag__col_i64(row, 0);
    int64_t first = arrival - arrival % BLOCK_SLOTS;
    uint8_t block[BLOCK_BYTES] = {0};
    uint8_t name[SHA256_BYTES];
    size_t id_len;
    size_t content_len;
    const void *id = postbag__col_bytes(row, 3, &id_len);
    const void *content = postbag__col_bytes(row, 4, &content_len);
    int found;
    int err;

    /* Skip damaged rows.  Also skip rows without a topic, which come from
     * postbag_inbox_claim. */
    if (!postbag__col_i64(row, 5) || content_len != SHA256_BYTES || arrival < 0)
        return POSTBAG_OK;
    found = read_block(row->db, first, block);
    if (found < 0)
        return found;
    postbag__sha256_pair(postbag__col_text(row, 2), id, id_len, name);
    fill_slot(block + (size_t)(arrival - first) * SLOT_BYTES,
        postbag__col_text(row, 1), content, name);
    err = SQL_RUN(row->db,
        "REPLACE INTO main.outbox_meta VALUES (" BLOCK_KEY ", ?2)",
        SQL_INT(first), SQL_BLOB(block, BLOCK_BYTES));
    if (err != POSTBAG_OK || found || first <= RETAINED_PURGED_MAX)
        return err;
    return SQL_RUN(row->db,
        "DELETE FROM main.outbox_meta WHERE key > '" META_PURGED "'"
        " AND key < " BLOCK_KEY,
        SQL_INT(first - RETAINED_PURGED_MAX));
}

/* Returns 1 if this command arrived after the arrival number `since` and has been
 * purged, 0 if not, or an error. */
static int was_purged(struct db *db, const char *consumer,
    const struct identity *identity, int64_t since)
{
    size_t compared = identity->is_random ? CONTENT_BYTES : SLOT_BYTES;
    uint8_t name[SHA256_BYTES];
    uint8_t stable[SLOT_BYTES];
    uint8_t exact[SLOT_BYTES];
    struct stmt s;
    int is_match = 0;
    int err;

    postbag__sha256_pair(
        identity->source, identity->id, identity->id_len, name);
    fill_slot(stable, consumer, identity->stable, name);
    fill_slot(exact, consumer, identity->content, name);
    err = SQL_SELECT(db, &s,
        "SELECT value, iif(key = " BLOCK_KEY ", ?2, 0) FROM main.outbox_meta"
        " WHERE key >= " BLOCK_KEY " AND key < '" META_PURGED_END "'",
        SQL_INT(since + 1 - (since + 1) % BLOCK_SLOTS),
        SQL_INT((since + 1) % BLOCK_SLOTS));
    for (; err == 1; err = postbag__row(&s)) {
        size_t len;
        const uint8_t *block = postbag__col_bytes(&s, 0, &len);

        for (size_t at = (size_t)postbag__col_i64(&s, 1) * SLOT_BYTES;
             at + SLOT_BYTES <= len; at += SLOT_BYTES)
            is_match |= memcmp(block + at, stable, compared) == 0 ||
                        memcmp(block + at, exact, compared) == 0;
        if (is_match)
            break;
    }
    postbag__finish(&s);
    return err;
}

/* Creates an index on the content hash, to speed up the search in is_in_inbox.  The
 * index costs one page write for each new command.  So it is created only if that
 * search would read many rows and the disk has ample space. */
static int index_contents(
    struct db *db, const struct postbag_port *port, int64_t since)
{
    enum { LONG_SEARCH_ROWS = 1500, AMPLE_BYTES_PER_ROW = 64 };
    int64_t rows = 0;
    int found = SQL_FIND(db,
        "SELECT open_rows + done_rows + (SELECT count(*) FROM main.inbox"
        " WHERE state = 'dead') FROM main.inbox_sum WHERE NOT EXISTS"
        " (SELECT 1 FROM main.sqlite_schema WHERE name = 'inbox_content')"
        " AND (SELECT max(arrival) FROM main.inbox) > ?1",
        SQL_INT(since + LONG_SEARCH_ROWS), SQL_TO(&rows));
    int err;

    if (found != 1 || rows < LONG_SEARCH_ROWS)
        return found < 0 ? found : POSTBAG_OK;
    err = postbag__db_check_room(db, port, rows * AMPLE_BYTES_PER_ROW);
    if (err != POSTBAG_OK)
        return err == POSTBAG_ENOSPC ? POSTBAG_OK : err;
    err = postbag__exec(db, CREATE_INBOX_CONTENT);
    return err == POSTBAG_OK ? postbag__rollback_prepare(db) : err;
}

/* Returns 1 if the inbox has a command with this content and an arrival number
 * above `since`, 0 if not, or an error.  This search is for commands with a random
 * id, which can be recognised only by their content. */
static int is_in_inbox(struct db *db, const char *consumer,
    const struct identity *identity, int64_t since)
{
    return SQL_FIND(db,
        "SELECT 1 FROM main.inbox WHERE arrival > ?1 AND +content_hash = ?2"
        " AND substr(content_hash, 1, 4) = substr(?2, 1, 4)"
        " AND +consumer = ?3 ORDER BY arrival DESC",
        SQL_INT(since), SQL_BLOB(identity->content, SHA256_BYTES),
        SQL_TEXT(consumer));
}

/* ---- the last retained message of a topic ------------------------------ */

struct topic {
    uint8_t key[SHA256_BYTES];
    uint8_t message[SHA256_BYTES];
    int exists;
    int64_t is_same;
    /* The inbox's newest arrival number at the time when the topic's last retained
     * message was recorded. */
    int64_t arrival;
};

/* Hashes everything that the publisher has set in the message.  The hash is
 * independent of Postbag's options.  The Message Expiry Interval is left out,
 * because the broker counts it down. */
static void hash_message(
    const struct postbag_frame *f, uint8_t out[SHA256_BYTES])
{
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, f->payload, f->payload_len);
    postbag__sha256_field(&h, f->correlation, f->correlation_len);
    postbag__sha256_text(&h, f->content_type);
    postbag__sha256_text(&h, f->response_topic);
    for (size_t i = 0; i < f->property_count; i++) {
        postbag__sha256_text(&h, f->properties[i].name);
        postbag__sha256_text(&h, f->properties[i].value);
    }
    postbag__sha256_end(&h, out);
}

static int read_topic(struct db *db, struct topic *t)
{
    int found = SQL_FIND(db,
        "SELECT max(CAST(substr(value, 1, 16) AS INTEGER), 0),"
        " substr(value, 17, 32) = " MESSAGE_HASH
        " FROM main.outbox_meta WHERE key = " TOPIC_KEY,
        SQL_BLOB(t->key, SHA256_BYTES), SQL_BLOB(t->message, SHA256_BYTES),
        SQL_TO(&t->arrival), SQL_TO(&t->is_same));

    t->exists = found == 1;
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__retained_has_topic(
    struct db *db, const char *consumer, const char *topic)
{
    struct topic t = {0};
    int err;

    postbag__sha256_pair(consumer, topic, strlen(topic), t.key);
    err = read_topic(db, &t);
    return err == POSTBAG_OK ? t.exists : err;
}

int postbag__retained_note(struct db *db, const struct postbag_port *port,
    const char *consumer, const struct postbag_frame *f,
    const struct identity *identity, int *is_known)
{
    struct topic t = {0};
    int found;
    int err;

    postbag__sha256_pair(consumer, f->topic, strlen(f->topic), t.key);
    hash_message(f, t.message);
    err = read_topic(db, &t);
    if (err != POSTBAG_OK)
        return err;
    /* Find out whether we have received this message before.  If it equals the
     * topic's last recorded message, it is a repeat.
     *
     * Otherwise the message is newer than the recorded one.  But if we were
     * subscribed when the message was published, the broker has already sent it
     * to us without the RETAIN flag.  So search for it among the earlier
     * commands.
     *
     * Only commands with an arrival number above t.arrival count.  The others
     * came before the recorded message.  They are too old to be this message,
     * even if they have the same content. */
    found = t.is_same ? 1 : was_purged(db, consumer, identity, t.arrival);
    if (found == 0 && identity->is_random)
        found = index_contents(db, port, t.arrival);
    if (found == 0 && identity->is_random)
        found = is_in_inbox(db, consumer, identity, t.arrival);
    if (found < 0)
        return found;
    *is_known = found;
    /* If RETAINED_TOPICS_MAX topics are stored, drop the one whose retained
       message arrived longest ago. */
    if (!t.exists)
        err = SQL_RUN(db,
            "DELETE FROM main.outbox_meta WHERE key IN"
            " (SELECT key FROM " ALL_TOPICS
            " AND (SELECT count(*) FROM " ALL_TOPICS ") >= ?1"
            " ORDER BY value LIMIT 1)",
            SQL_INT(RETAINED_TOPICS_MAX));
    if (err != POSTBAG_OK)
        return err;
    /* The topic's entry must be on disk before the PUBACK is sent.  An earlier
     * commit may have written the same entry, but failed to sync it.  SQLite would
     * skip an identical write, and this commit would then not sync either.  So the
     * entry ends with random bytes, which make every write differ. */
    return SQL_RUN(db,
        "REPLACE INTO main.outbox_meta SELECT " TOPIC_KEY ","
        " printf('%016d', ifnull(max(arrival), 0)) || " MESSAGE_HASH
        " || hex(randomblob(4)) FROM main.inbox",
        SQL_BLOB(t.key, SHA256_BYTES), SQL_BLOB(t.message, SHA256_BYTES));
}
