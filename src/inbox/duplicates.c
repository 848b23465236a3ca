/* SPDX-License-Identifier: MIT */
#include "inbox/duplicates.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "inbox/rpc.h"

/* Returns 1 for a new command, more for a duplicate, no row for a conflict. */
static const char insert_sql[] =
    "INSERT INTO main.inbox(consumer, source, id, content_hash, state,"
    " error, topic, payload, content_type, key, key_version,"
    " response_topic, correlation_data, headers, received_ms, boot,"
    " mono_ms, previous_version, expires_ms) VALUES (?1, ?2, ?3, ?4,"
    " iif(?5 IS NULL, 'due', 'dead'), ?5,"
    " ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18)"
    " ON CONFLICT(consumer, source, id) DO UPDATE SET seen = seen + 1"
    " WHERE content_hash IS excluded.content_hash RETURNING seen";

static const char stored_sql[] =
    "SELECT topic, content_hash FROM main.inbox"
    " WHERE consumer = ?1 AND source = ?2 AND id = ?3";

/* If the topic has changed, an unfinished command takes the response topic and
 * correlation data of this delivery. */
static const char repeat_sql[] =
    "UPDATE main.inbox SET seen = seen + 1, content_hash = ?4, topic = ?5,"
    " response_topic = iif(topic = ?5 OR state = 'done', response_topic,"
    "  ?6), correlation_data = iif(topic = ?5 OR state = 'done',"
    "  correlation_data, ?7)"
    " WHERE consumer = ?1 AND source = ?2 AND id = ?3";

static void bind_arrival(struct stmt *s, const struct inbox_arrival *a)
{
    postbag__inbox_bind_name(s, a);
    postbag__bind_blob(s, 4, a->content_hash, 32);
    postbag__bind_text(s, 5, a->dead);
    postbag__bind_text(s, 6, a->topic);
    if (a->payload == NULL)
        postbag__bind_null(s, 7);
    else if (a->payload_is_text)
        postbag__bind_text_n(s, 7, a->payload, a->payload_len);
    else
        postbag__bind_blob(s, 7, a->payload, a->payload_len);
    postbag__bind_text(s, 8, a->content_type);
    postbag__bind_text(s, 9, a->key);
    if (a->has_key_version)
        postbag__bind_i64(s, 10, a->key_version);
    else
        postbag__bind_null(s, 10);
    postbag__bind_text(s, 11, a->response_topic);
    if (a->correlation_len > 0)
        postbag__bind_blob(s, 12, a->correlation, a->correlation_len);
    else
        postbag__bind_null(s, 12);
    postbag__bind_text(s, 13, a->headers);
    postbag__bind_i64(s, 14, a->now.wall_ms);
    postbag__bind_blob(s, 15, a->now.boot, 16);
    postbag__bind_i64(s, 16, a->now.mono_ms);
    if (a->has_previous_version)
        postbag__bind_i64(s, 17, a->previous_version);
    else
        postbag__bind_null(s, 17);
    if (a->expires_ms > 0)
        postbag__bind_i64(s, 18, a->expires_ms);
    else
        postbag__bind_null(s, 18);
}

int postbag__inbox_accept(struct inbox_store *s, const struct inbox_arrival *a,
    enum inbox_accepted *out)
{
    struct stmt *insert;
    int64_t seen = 0;
    int err = postbag__inbox_statement(s, INBOX_INSERT, insert_sql, &insert);

    if (err != POSTBAG_OK)
        return err;
    bind_arrival(insert, a);
    err = postbag__row(insert);
    if (err == 1) {
        seen = postbag__col_i64(insert, 0);
        err = postbag__run(insert);
    }
    *out = seen == 0 ? INBOX_CONFLICT : seen == 1 ? INBOX_NEW : INBOX_DUPLICATE;
    return err;
}

/* The hashes differ, but it is still the same command if an earlier release
 * computed the stored hash, or if only the topic's request number differs. */
static int compare_with_stored(struct inbox_store *s,
    const struct inbox_arrival *a, const struct identifier *identifier,
    int *is_same)
{
    const char *topic;
    const void *hash;
    size_t len;
    struct stmt *stored;
    int err = postbag__inbox_statement(s, INBOX_STORED, stored_sql, &stored);

    if (err != POSTBAG_OK)
        return err;
    postbag__inbox_bind_name(stored, a);
    err = postbag__only_row(stored);
    if (err != POSTBAG_OK)
        return err;
    topic = postbag__col_string(stored, 0);
    hash = postbag__col_bytes(stored, 1, &len);
    if (!postbag__rpc_is_same_call(topic, a->topic))
        topic = a->topic;
    *is_same = len == SHA256_BYTES &&
               postbag__identity_matches(identifier, topic, hash);
    postbag__reset(stored);
    return POSTBAG_OK;
}

static int count_duplicate(struct inbox_store *s, const struct inbox_arrival *a)
{
    struct stmt *repeat;
    int err = postbag__inbox_statement(s, INBOX_REPEAT, repeat_sql, &repeat);

    if (err != POSTBAG_OK)
        return err;
    postbag__inbox_bind_name(repeat, a);
    postbag__bind_blob(repeat, 4, a->content_hash, 32);
    postbag__bind_text(repeat, 5, a->topic);
    postbag__bind_text(repeat, 6, a->response_topic);
    if (a->correlation_len > 0)
        postbag__bind_blob(repeat, 7, a->correlation, a->correlation_len);
    return postbag__run(repeat);
}

/* The stored error names the original id if that is text.  Otherwise an
 * operator finds it by the correlation data. */
static int store_conflict(struct inbox_store *s, struct inbox_arrival a,
    const struct identity *identity, enum inbox_accepted *out)
{
    char name[160] = "conflict with ";
    char origin[IDENTITY_ORIGIN_SIZE];
    char why[sizeof(name) + sizeof(origin) + 2];
    char id[IDENTITY_MAX + 1] = "";
    struct identity derived;
    int err;

    memcpy(id, identity->id, identity->id_len);
    postbag__printable(name + strlen(name), sizeof(name) - strlen(name), id);
    postbag__identity_origin(origin, identity->place);
    (void)snprintf(why, sizeof(why), "%s (%s)",
        identity->id_is_text ? name : "conflict", origin);
    a.dead = why;
    postbag__identity_derive(identity, &derived);
    a.id = derived.id;
    a.id_len = derived.id_len;
    a.id_is_text = derived.id_is_text;
    a.content_hash = derived.stable;
    err = postbag__inbox_accept(s, &a, out);
    *out = *out == INBOX_NEW ? INBOX_CONFLICT : INBOX_DUPLICATE_CONFLICT;
    return err;
}

int postbag__store_unless_duplicate(struct inbox_store *s,
    const struct inbox_arrival *a, const struct identifier *identifier,
    const struct identity *identity, enum inbox_accepted *out)
{
    int is_same = 0;
    int err = postbag__inbox_accept(s, a, out);

    if (err != POSTBAG_OK || *out != INBOX_CONFLICT)
        return err;
    err = compare_with_stored(s, a, identifier, &is_same);
    if (err != POSTBAG_OK)
        return err;
    if (!is_same)
        return store_conflict(s, *a, identity, out);
    *out = INBOX_DUPLICATE;
    return count_duplicate(s, a);
}
