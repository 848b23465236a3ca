/* SPDX-License-Identifier: MIT */
/*
 * Deduplicates requests that do not arrive by MQTT.  Each such request is stored
 * as an inbox row that no worker handles.  The functions run in the caller's
 * transaction, on the caller's connection and thread.
 *
 * A row's state goes from `claimed` to `done`.  inbox_retention.h describes when
 * done rows are deleted.
 *
 * A single INSERT claims a request.  If the request was claimed earlier, the
 * table's UNIQUE constraint makes that same statement detect it.  So no other
 * writer can come between the check and the claim.
 */
#include "postbag/inbox.h"

#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/sha256.h"
#include "base/utf8.h"
#include "db/query.h"
#include "inbox/identity/identity.h"
#include "outbox/writer.h"

enum { CONSUMER_MAX = 64, NAME_MAX_BYTES = 255 };

/* ---- validation ---------------------------------------------------------- */

static int is_between(const char *text, size_t least, size_t most)
{
    size_t len = text == NULL ? 0 : strnlen(text, most + 1);

    return len >= least && len <= most &&
           (len == 0 || postbag__utf8_is_valid(text, len));
}

static int check(const struct postbag_request *r, struct postbag_fault *why)
{
    if (!is_between(r->consumer, 1, CONSUMER_MAX))
        return postbag__fail(why, POSTBAG_EINVAL,
            "request: consumer must be 1..64 bytes of UTF-8");
    if (!is_between(r->source, 0, NAME_MAX_BYTES))
        return postbag__fail(why, POSTBAG_EINVAL,
            "request: source must be at most 255 bytes of UTF-8");
    if (r->id == NULL || r->id_len < 1)
        return postbag__fail(
            why, POSTBAG_EINVAL, "request: id must not be empty");
    if (r->content == NULL && r->content_len > 0)
        return postbag__fail(
            why, POSTBAG_EINVAL, "request: content is NULL, but has a length");
    return POSTBAG_OK;
}

/* ---- claim ------------------------------------------------------------- */

/* Copies the request's stored result to c->result.  A copy is needed because SQLite
 * frees the row's data when the statement is finished. */
static int copy_result(
    struct postbag_writer *w, struct stmt *s, struct postbag_claim *c)
{
    size_t len;
    const void *bytes = postbag__col_bytes(s, 4, &len);

    if (postbag__col_is_null(s, 4))
        return POSTBAG_OK;
    if (postbag__arena_add(&w->result, len > 0 ? bytes : "", len) < 0)
        return postbag__fail(
            &w->db.fault, POSTBAG_ENOMEM, "no memory for a result");
    c->result = w->result.bytes;
    c->result_len = len;
    return POSTBAG_OK;
}

static int read_claim(
    struct postbag_writer *w, struct stmt *s, struct postbag_claim *c)
{
    int is_new = postbag__col_i64(s, 1) == 1;
    int is_done = postbag__col_i64(s, 2) != 0;

    c->arrival = postbag__col_i64(s, 0);
    c->claimed_ms = postbag__col_i64(s, 3);
    c->is = is_new    ? POSTBAG_CLAIM_NEW
            : is_done ? POSTBAG_CLAIM_DONE
                      : POSTBAG_CLAIM_IN_PROGRESS;
    return is_done ? copy_result(w, s, c) : POSTBAG_OK;
}

/* Stores the request's id.  If the id was claimed earlier, reads that claim
 * instead.  If the earlier claim has other content, the statement returns no row,
 * and c->is stays POSTBAG_CLAIM_CONFLICT. */
static int claim(struct postbag_writer *w, const struct postbag_request *r,
    struct postbag_claim *c)
{
    const struct postbag_port *port = w->port;
    struct identity name = {0};
    struct stmt s;
    int err;

    postbag__identity_set_id(&name, r->id, r->id_len, 1);
    postbag__sha256(r->content, r->content_len, name.content);
    c->is = POSTBAG_CLAIM_CONFLICT;
    err = SQL_SELECT(&w->db, &s,
        "INSERT INTO main.inbox(consumer, source, id, content_hash, state,"
        " received_ms, boot, mono_ms) VALUES (?1, ?2, ?3, ?4, 'claimed', ?5, "
        "?6,"
        " ?7) ON CONFLICT(consumer, source, id) DO UPDATE SET seen = seen + 1"
        " WHERE content_hash IS excluded.content_hash"
        " RETURNING arrival, seen, state = 'done', received_ms, result",
        SQL_TEXT(r->consumer), SQL_TEXT(r->source == NULL ? "" : r->source),
        SQL_TEXT_OR_BLOB(name.id_is_text, name.id, name.id_len),
        SQL_BLOB(name.content, SHA256_BYTES), SQL_INT(port->wall_ms(port->ctx)),
        SQL_BLOB(w->boot, sizeof(w->boot)),
        SQL_INT(port->mono_us(port->ctx) / 1000));
    if (err == 1) {
        err = read_claim(w, &s, c);
        if (err == POSTBAG_OK) /* complete the INSERT, which can still fail */
            err = postbag__row(&s);
    }
    postbag__finish(&s);
    return err;
}

int postbag_inbox_claim(struct postbag_writer *w,
    const struct postbag_request *r, struct postbag_claim *out)
{
    struct postbag_request mine;
    struct postbag_claim found;
    int err;

    if (w == NULL || r == NULL || out == NULL)
        return POSTBAG_EINVAL;
    err = postbag__adopt(&mine, sizeof(mine), r);
    if (err == POSTBAG_OK)
        err = postbag__adopt(&found, sizeof(found), out);
    if (err != POSTBAG_OK)
        return postbag__fail(&w->db.fault, err,
            "claim: struct_size is not set, or unknown fields are set");
    memset(&found, 0, sizeof(found));
    postbag__arena_free(&w->result);
    err = check(&mine, &w->db.fault);
    if (err == POSTBAG_OK)
        err = postbag__writer_check_transaction(w, "a claim");
    if (err == POSTBAG_OK)
        err = claim(w, &mine, &found);
    if (err == POSTBAG_OK)
        postbag__hand_back(out, &found, sizeof(found));
    return err;
}

/* ---- finish ------------------------------------------------------------ */

int postbag_inbox_finish(struct postbag_writer *w, int64_t arrival,
    const void *result, size_t result_len)
{
    int err;

    if (w == NULL || (result == NULL && result_len > 0))
        return POSTBAG_EINVAL;
    if (result_len > POSTBAG_RESULT_MAX)
        return postbag__fail(&w->db.fault, POSTBAG_ETOOBIG,
            "a result must be at most %d bytes", POSTBAG_RESULT_MAX);
    err = postbag__writer_check_transaction(w, "a claim");
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(&w->db,
        "UPDATE main.inbox SET state = 'done', result = ?2, processed_ms = ?3,"
        " boot = ?4, mono_ms = ?5,"
        " attempts = attempts + 1 WHERE arrival = ?1 AND state = 'claimed'",
        SQL_INT(arrival), SQL_BLOB_IF(result != NULL, result, result_len),
        SQL_INT(w->port->wall_ms(w->port->ctx)),
        SQL_BLOB(w->boot, sizeof(w->boot)),
        SQL_INT(w->port->mono_us(w->port->ctx) / 1000));
    if (err == POSTBAG_OK && postbag__changes(&w->db) == 0)
        err = postbag__fail(&w->db.fault, POSTBAG_ENOTFOUND,
            "no request of that number is in progress");
    return err;
}
