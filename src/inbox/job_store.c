/* SPDX-License-Identifier: MIT */
/* See job_store.h. */
#include "inbox/job_store.h"

#include "db/db.h"
#include "inbox/template.h"
#include "mqtt/service.h"

/* SQL fragments for withdrawing the jobs that the AWS Jobs service no longer
 * lists.  The column expires_ms is a job's lifetime.  Withdrawing a job sets it
 * to 1, so that the job expires at once.  That value also marks the job as
 * withdrawn.  No other job has the value 1, because decoder.c gives none so short a
 * lifetime. */
#define DUE_JOBS \
    " WHERE consumer = ?1 AND state IN ('due', 'deferred') AND topic = ?4"
#define IS_NEXT "(?5 AND source = ?2 AND id = ?3)"

int postbag__jobs_withdraw_others(
    struct db *db, const struct inbox_arrival *a, int has_id)
{
    /* `a` announces the job that should run next.  If we have withdrawn that
     * job, undo the withdrawal.  A job can be withdrawn by mistake when the
     * broker redelivers an old announcement of another job. */
    int err = SQL_RUN(db,
        "UPDATE main.inbox SET expires_ms = NULL" DUE_JOBS " AND " IS_NEXT
        " AND expires_ms = 1",
        POSTBAG__INBOX_NAME(a), SQL_TEXT(a->topic), SQL_INT(has_id));

    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "UPDATE main.inbox SET expires_ms = 1" DUE_JOBS " AND NOT " IS_NEXT
            " AND expires_ms IS NOT 1",
            POSTBAG__INBOX_NAME(a), SQL_TEXT(a->topic), SQL_INT(has_id));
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
    job = postbag__topic_segment(m->topic, rule->job_level, &len);
    /* Read the execution number from the command's id, which normally has the form
     * JOB/NUMBER or JOB/NUMBER/MORE.  The option `identity` can give the id another
     * form.  The query then returns no row, and the message stays unchanged. */
    err = SQL_SELECT(db, s,
        "SELECT json_insert(?1, '$.executionNumber', n)"
        " FROM (SELECT CAST(substr(?2, length(?3) + 2) AS INTEGER) AS n)"
        " WHERE instr(?2 || '/', ?3 || '/' || n || '/') = 1"
        " AND CASE WHEN json_valid(?1) THEN json_type(?1) = 'object' END",
        SQL_TEXT_N(m->payload, m->payload_len),
        SQL_TEXT_N(cmd->id, cmd->id_len), SQL_TEXT_N(job, len));
    if (err != 1)
        return err;
    m->payload = postbag__col_bytes(s, 0, &m->payload_len);
    return POSTBAG_OK;
}
