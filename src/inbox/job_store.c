/* SPDX-License-Identifier: MIT */
/* See job_store.h. */
#include "inbox/job_store.h"

#include "db/db.h"
#include "inbox/identity.h"

/* A lifetime of 1 ms marks a withdrawn job; real ones are whole seconds. */
#define DUE_JOBS \
    " WHERE consumer = ?1 AND state IN ('due', 'deferred') AND topic = ?4"
#define IS_NEXT "(?5 AND source = ?2 AND id = ?3)"

static const char withdraw_sql[] =
    "UPDATE main.inbox SET expires_ms = 1" DUE_JOBS " AND NOT " IS_NEXT
    " AND expires_ms IS NOT 1";
/* In case the message that withdrew it was an old one, delivered again. */
static const char restore_sql[] =
    "UPDATE main.inbox SET expires_ms = NULL" DUE_JOBS " AND " IS_NEXT
    " AND expires_ms = 1";

/* ?1 is the payload, ?2 the command's id and ?3 the job's.  No row unless the id
 * is JOB/NUMBER or JOB/NUMBER/..., which option identity can change. */
static const char execution_sql[] =
    "SELECT json_insert(?1, '$.executionNumber', n)"
    " FROM (SELECT CAST(substr(?2, length(?3) + 2) AS INTEGER) AS n)"
    " WHERE instr(?2 || '/', ?3 || '/' || n || '/') = 1"
    " AND CASE WHEN json_valid(?1) THEN json_type(?1) = 'object' END";

static int update(
    struct db *db, const char *sql, const struct inbox_arrival *a, int has_id)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, sql);

    if (err != POSTBAG_OK)
        return err;
    postbag__inbox_bind_name(&s, a);
    postbag__bind_text(&s, 4, a->topic);
    postbag__bind_i64(&s, 5, has_id);
    err = postbag__run(&s);
    postbag__finish(&s);
    return err;
}

int postbag__jobs_withdraw_others(
    struct db *db, const struct inbox_arrival *a, int has_id)
{
    int err = update(db, restore_sql, a, has_id);

    if (err == POSTBAG_OK)
        err = update(db, withdraw_sql, a, has_id);
    return err == POSTBAG_OK ? (int)postbag__changes(db) : err;
}

int postbag__job_name_execution(struct db *db, struct stmt *s,
    const struct postbag_command *cmd, struct postbag_message *m)
{
    const struct reply_rule *rule = postbag__reply_rule(m->topic);
    const char *job;
    size_t len;
    int err;

    if (rule == NULL || rule->job_level == 0 || cmd->id == NULL ||
        m->payload == NULL)
        return POSTBAG_OK;
    err = postbag__prepare(db, s, execution_sql);
    if (err != POSTBAG_OK)
        return err;
    job = postbag__topic_segment(m->topic, rule->job_level, &len);
    postbag__bind_text_n(s, 1, m->payload, m->payload_len);
    postbag__bind_text_n(s, 2, cmd->id, cmd->id_len);
    postbag__bind_text_n(s, 3, job, len);
    err = postbag__row(s);
    if (err != 1)
        return err;
    m->payload = postbag__col_bytes(s, 0, &m->payload_len);
    return POSTBAG_OK;
}
