/* SPDX-License-Identifier: MIT */
/*
 * Admin calls that show one command, the dropped messages, and statistics by
 * lane and consumer.  They run on the caller's thread.
 */
#include "admin/admin.h"
#include "base/abi.h"
#include "base/error.h"
#include "inbox/actions/actions.h"
#include "inbox/consumer_store.h"
#include "query/inspect_store.h"
#include "query/report_store.h"
#include "query/status_store.h"
#include "schema/schema.h"

int postbag_admin_inbox_show(struct postbag_admin *a, int64_t arrival,
    const void *id, size_t id_len,
    int (*each)(void *ctx, const struct postbag_inbox_detail *command),
    void *ctx)
{
    int err;

    if (arrival == 0 && id == NULL)
        return postbag__fail(&a->db.fault, POSTBAG_EINVAL,
            "inbox: choose a command by arrival or by id");
    err = postbag__pin(&a->db);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__show_commands(&a->db, arrival, id, id_len, each, ctx);
    postbag__rollback(&a->db);
    return err;
}

int postbag_admin_lost_list(struct postbag_admin *a,
    const struct postbag_lost_filter *filter,
    int (*each)(void *ctx, const struct postbag_lost *lost), void *ctx)
{
    struct postbag_lost_filter f;
    int err = postbag__adopt(&f, sizeof(f), filter);

    if (err != POSTBAG_OK)
        return postbag__fail(
            &a->db.fault, err, "lost: struct_size is unset or unsupported");
    f.dest = postbag__admin_dest(f.dest);
    err = postbag__pin(&a->db);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_find_dest(&a->db, f.dest);
    if (err == POSTBAG_OK)
        err = postbag__list_lost(&a->db, &f, each, ctx);
    postbag__rollback(&a->db);
    return err;
}

int postbag_admin_backlog(
    struct postbag_admin *a, const char *dest, struct postbag_backlog *out)
{
    const struct moment now = postbag__moment_now(a->port, a->boot);
    struct postbag_status status = {0};
    struct postbag_backlog full = {0};
    int err = postbag__pin(&a->db);

    if (err != POSTBAG_OK)
        return err;
    dest = postbag__admin_dest(dest);
    err = postbag__status_read(&a->db, dest, &now, &status);
    if (err == POSTBAG_OK)
        err = postbag__backlog_read(&a->db, dest, &status, &full);
    if (err == POSTBAG_OK)
        err = postbag__urgent_age_read(&a->db, dest, &now, &full.urgent_age_ms);
    postbag__rollback(&a->db);
    if (err != POSTBAG_OK)
        return err;
    return postbag__admin_hand_out(a, out, &full, sizeof(full));
}

int postbag_admin_consumers(struct postbag_admin *a,
    int (*each)(void *ctx, const struct postbag_consumer *consumer), void *ctx)
{
    const struct moment now = postbag__moment_now(a->port, a->boot);
    struct action_survey actions;
    int err = postbag__actions_survey(&a->db, &now, &actions);

    if (err != POSTBAG_OK)
        return err;
    return postbag__consumers_read(&a->db, &now, actions.waiting_ms, each, ctx);
}

int postbag_admin_consumer_known(struct postbag_admin *a, const char *name)
{
    if (name == NULL)
        return postbag__fail(
            &a->db.fault, POSTBAG_EINVAL, "consumer: the name is NULL");
    return postbag__consumer_check_known(&a->db, name);
}
