/* SPDX-License-Identifier: MIT */
#include "engine/settings.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/lesser.h"
#include "db/padding.h"
#include "disk/disk.h"
#include "inbox/identity/identity.h"
#include "inbox/inbox_limit.h"
#include "outbox/dest_store.h"
#include "outbox/limit_store.h"
#include "outbox/prefix_store.h"
#include "outbox/profile_store.h"
#include "outbox/receipt_store.h"
#include "postbag/transport.h"
#include "schema/meta_keys.h"
#include "schema/schema.h"
#include "sender/receipts/receipts.h"

/* ---- checking ---- */

static int check_dest(const struct engine_context *ctx)
{
    const struct postbag_config *c = ctx->config;
    enum postbag_from from;

    if (c->dest_from[0] != '\0' &&
        postbag__dest_from(c->dest_from, &from) != POSTBAG_OK)
        return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
            "option dest_from is %s; it must be now or oldest", c->dest_from);
    return postbag__dest_check_name(c->dest, &ctx->db->fault);
}

/* Checks the inbox options.
 *
 * If inbox_keep_s is below session_expiry_s, the broker can redeliver a command
 * after the inbox has forgotten it.  That setting causes only a warning, for two
 * reasons: such late redeliveries are rare, and the disk may be too small to keep
 * commands longer. */
static int check_inbox(
    const struct engine_context *ctx, struct order_rules *order)
{
    const struct postbag_config *c = ctx->config;
    int err = postbag__identity_check_options(
        c->identity, c->no_identity, &ctx->db->fault);

    if ((c->inbound != NULL || c->single_connection) && c->inbox_keep_s != 0 &&
        c->inbox_keep_s < c->session_expiry_s && !c->clean_session)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "inbox_keep_s (%lu) is less than session_expiry_s (%lu): a command"
            " that is redelivered after a longer outage is handled twice",
            (unsigned long)c->inbox_keep_s, (unsigned long)c->session_expiry_s);
    if (err != POSTBAG_OK)
        return err;
    order->defer_ms = c->version_defer_ms;
    order->defer_rows = c->version_defer_rows;
    return postbag__order_rules_read(order, c->version_gap, c->version_repeat,
        c->version_back, &ctx->db->fault);
}

static int check_profile_limits(
    const struct engine_context *ctx, const struct postbag_profile *p)
{
    const struct postbag_config *c = ctx->config;

    if (p->max_inflight != 0 && c->window > p->max_inflight)
        return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
            "option window is %lu; profile %s: at most %lu messages without"
            " PUBACK",
            (unsigned long)c->window, p->name, (unsigned long)p->max_inflight);
    if (c->batch_max > 1 && !postbag__profile_takes_batches(p))
        return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
            "option batch_max: profile %s takes no batches", p->name);
    return POSTBAG_OK;
}

/* Lets the transport check its settings against the broker profile.  A transport
 * that was built against an older header has no `check`, and passes. */
static int check_transport(const struct engine_context *ctx,
    struct postbag_transport *t, const struct postbag_profile *p)
{
    const struct postbag_transport_ops *ops = t == NULL ? NULL : t->ops;
    struct postbag_fault why = {.text = ""};
    int err;

    if (ops == NULL || !POSTBAG__TRANSPORT_HAS(ops, check))
        return POSTBAG_OK;
    err = ops->check(t, p, &why);
    return err == POSTBAG_OK
               ? POSTBAG_OK
               : postbag__fail(&ctx->db->fault, err, "%s", why.text);
}

/* Fails if the outbound and the inbound connection have the same client id.  That
 * easily happens when a configuration is copied, and brokers do not report the
 * mistake. */
static int check_client_ids(const struct engine_context *ctx)
{
    const struct postbag_transport *out = ctx->config->transport;
    const struct postbag_transport *in = ctx->config->inbound;
    const struct postbag_transport_ops *ops = out->ops;

    if (in == NULL || ops == NULL || ops != in->ops ||
        !POSTBAG__TRANSPORT_HAS(ops, is_rival) || !ops->is_rival(out, in))
        return POSTBAG_OK;
    return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
        "inbound: has the client id of the other connection, so the two"
        " would keep disconnecting each other");
}

/* A delayed will keeps the session alive for that time, with its queue. */
static int needs_session(struct postbag_transport *t)
{
    return t != NULL && POSTBAG__TRANSPORT_HAS(t->ops, session_expiry) &&
           t->ops->session_expiry(t) != 0;
}

static void log_transport_warning(const struct engine_context *ctx)
{
    struct postbag_transport *t = ctx->config->transport;
    const char *text = t->ops != NULL && POSTBAG__TRANSPORT_HAS(t->ops, warning)
                           ? t->ops->warning(t)
                           : NULL;

    if (text != NULL)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK, "%s", text);
}

static int check_health(
    const struct engine_context *ctx, const struct postbag_profile *p)
{
    const struct profile_subject m = {
        .topic = ctx->config->health_topic, .retain = 1};
    struct postbag_fault why;

    if (m.topic[0] == '\0' || postbag__profile_check(p, &m, &why) == POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(
        &ctx->db->fault, POSTBAG_EINVAL, "option health_topic: %s", why.text);
}

/* Returns 1 if the two transports connect to different brokers, or log in as
 * different devices.  For example, a gateway may send to a cloud service and take
 * commands from another broker. */
static int has_two_devices(const struct postbag_config *c)
{
    const struct postbag_transport_ops *ops = c->transport->ops;

    return c->inbound != NULL && c->inbound->ops == ops &&
           POSTBAG__TRANSPORT_HAS(ops, is_other_device) &&
           ops->is_other_device(c->transport, c->inbound);
}

static int check_profile(struct settings *s)
{
    const struct engine_context *ctx = s->ctx;
    const struct postbag_profile *p = s->profile;
    int err = check_profile_limits(ctx, p);

    if (p->one_connection && !has_two_devices(ctx->config))
        s->is_single = 1;
    if (err == POSTBAG_OK)
        err = check_health(ctx, p);
    if (err == POSTBAG_OK)
        err = check_transport(ctx, ctx->config->transport, p);
    if (err == POSTBAG_OK && !s->is_single)
        err = check_transport(ctx, ctx->config->inbound, p);
    return err;
}

static int check_broker_options(struct settings *s)
{
    const struct engine_context *ctx = s->ctx;
    int err = POSTBAG_OK;

    log_transport_warning(ctx);
    if (ctx->config->clean_session && (needs_session(ctx->config->transport) ||
                                          needs_session(ctx->config->inbound)))
        return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
            "option clean_session: will_delay_s needs a lasting session");
    s->is_single = ctx->config->single_connection != 0;
    if (ctx->config->profile[0] != '\0')
        err = postbag__profile_named(
            ctx->config->profile, &s->profile, &ctx->db->fault);
    if (err == POSTBAG_OK && s->profile != NULL)
        err = check_profile(s);
    return err == POSTBAG_OK && !s->is_single ? check_client_ids(ctx) : err;
}

static int check_overflow(const struct engine_context *ctx)
{
    const char *name = ctx->config->overflow;
    struct limits l;

    if (postbag__overflow_parse(name, &l) == POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
        "option overflow is %s; it must be reject or drop_oldest", name);
}

static int check_compress(const struct engine_context *ctx)
{
    if (strcmp(ctx->config->compress, "deflate") != 0 ||
        POSTBAG__PORT_HAS(ctx->port, deflate))
        return POSTBAG_OK;
    return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
        "option compress is deflate, but this program was built or linked"
        " without zlib (POSTBAG_WITH_ZLIB)");
}

/* With a wrong name in bundle_topic, nothing would be bundled, and only the bill would
 * tell. */
static int check_prefixes(const struct engine_context *ctx)
{
    const struct postbag_config *c = ctx->config;
    const char *slash = strrchr(c->bundle_topic, '/');
    int err = postbag__prefixes_check(c->topic_prefixes, &ctx->db->fault);

    if (err != POSTBAG_OK || slash == NULL ||
        postbag__prefixes_allow_some(c->topic_prefixes, c->bundle_topic,
            (size_t)(slash + 1 - c->bundle_topic)))
        return err;
    return postbag__fail(&ctx->db->fault, POSTBAG_EINVAL,
        "option bundle_topic %s would bundle no topic that topic_prefixes "
        "allows",
        c->bundle_topic);
}

int postbag__settings_check(
    struct settings *s, const struct engine_context *ctx)
{
    int err = check_dest(ctx);

    s->ctx = ctx;
    if (err == POSTBAG_OK)
        err = check_inbox(ctx, &s->order);
    if (err == POSTBAG_OK)
        err = check_broker_options(s);
    if (err == POSTBAG_OK)
        err = check_compress(ctx);
    if (err == POSTBAG_OK)
        err = check_prefixes(ctx);
    return err == POSTBAG_OK ? check_overflow(ctx) : err;
}

/* ---- storing ---- */

static void log_change(const struct engine_context *ctx, const char *name,
    const char *was, const char *now)
{
    if (strcmp(was, now) != 0)
        postbag__log(ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "%s of the database was %s, and is %s from now on", name, was, now);
}

static void log_limit_change(const struct engine_context *ctx, const char *name,
    int64_t was, int64_t now)
{
    char before[24] = "no limit";
    char after[24] = "no limit";

    if (was != 0)
        (void)snprintf(before, sizeof(before), "%lld", (long long)was);
    if (now != 0)
        (void)snprintf(after, sizeof(after), "%lld", (long long)now);
    log_change(ctx, name, before, after);
}

static int store_min_free(const struct engine_context *ctx)
{
    int64_t now = ctx->config->min_free_bytes;
    int64_t was = 0;
    int err = postbag__db_meta(ctx->db, META_MIN_FREE_BYTES, &was);

    if (err == POSTBAG_OK)
        err = postbag__room_set(ctx->db, (uint32_t)now);
    if (err == POSTBAG_OK)
        log_limit_change(ctx, "min_free_bytes", was, now);
    return err;
}

static int store_inbox_limits(const struct engine_context *ctx)
{
    const struct postbag_config *c = ctx->config;
    struct inbox_fill was;
    struct inbox_fill now;
    int err = postbag__inbox_limits_take(
        ctx->db, c->inbox_max_rows, c->inbox_max_bytes, &was, &now);

    if (err != POSTBAG_OK)
        return err;
    log_limit_change(ctx, "inbox_max_rows", was.max_rows, now.max_rows);
    log_limit_change(ctx, "inbox_max_bytes", was.max_bytes, now.max_bytes);
    return POSTBAG_OK;
}

/* Warns if a size limit allows more data than fits into `space` bytes.  A byte
 * limit is doubled, because a row can take twice its size in the file.  A row limit
 * is multiplied by 128 bytes, because a row seldom takes less. */
static void warn_if_too_large(const struct engine_context *ctx, int64_t space,
    const char *prefix, uint32_t rows, uint32_t bytes)
{
    int has_bytes = bytes != 0 && bytes != POSTBAG__NO_LIMIT;
    int has_rows = rows != 0 && rows != POSTBAG__NO_LIMIT;

    if (has_bytes ? 2 * (int64_t)bytes > space
                  : has_rows && 128 * (int64_t)rows > space)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%smax_%s (%lu) may not fit: the disk has %lld bytes for the "
            "database, so it can be full first",
            prefix, has_bytes ? "bytes" : "rows",
            (unsigned long)(has_bytes ? bytes : rows), (long long)space);
}

/* Warns if the database is in RAM, or if a size limit allows more data than may fit
 * on the disk.  A database in RAM is allowed, because it avoids flash wear and
 * still survives a crash of the process. */
static void warn_of_disk(
    const struct engine_context *ctx, const struct limits *l)
{
    const struct postbag_config *c = ctx->config;
    const struct postbag_port *port = ctx->port;
    struct postbag_room room = {0};
    int64_t space = 0;

    if (port->room == NULL ||
        port->room(port->ctx, postbag__db_path(ctx->db), &room) != POSTBAG_OK)
        return;
    if (room.is_in_ram)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_ESTORAGE,
            "the database is in RAM: a reboot loses queued messages");
    if (postbag__wal_bytes(ctx->db, &space) != POSTBAG_OK)
        return;
    space += room.free_bytes + postbag__db_file_bytes(ctx->db) +
             postbag__resize_spare(port, ctx->db, -1);
    space = greater(space - c->min_free_bytes, 0);
    warn_if_too_large(ctx, space, "", l->max_rows, l->max_bytes);
    warn_if_too_large(ctx, space, "held_", c->held_max_rows, c->held_max_bytes);
    warn_if_too_large(
        ctx, space, "inbox_", c->inbox_max_rows, c->inbox_max_bytes);
}

static void warn_if_inherited(const struct engine_context *ctx,
    const char *name, uint32_t option, int64_t stored)
{
    if (option == 0 && stored != 0)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%s is not set, but the stored limit of %lld applies", name,
            (long long)stored);
}

static int store_limits(const struct engine_context *ctx)
{
    const struct limit_options options = {.max_rows = ctx->config->max_rows,
        .max_bytes = ctx->config->max_bytes,
        .overflow = ctx->config->overflow};
    struct limits was;
    struct limits now;
    int err = postbag__limits_take(ctx->db, &options, &was, &now);

    if (err != POSTBAG_OK)
        return err;
    warn_of_disk(ctx, &now);
    warn_if_inherited(ctx, "max_rows", ctx->config->max_rows, now.max_rows);
    warn_if_inherited(ctx, "max_bytes", ctx->config->max_bytes, now.max_bytes);
    log_limit_change(ctx, "max_rows", was.max_rows, now.max_rows);
    log_limit_change(ctx, "max_bytes", was.max_bytes, now.max_bytes);
    log_change(ctx, "overflow", overflow_of(&was), overflow_of(&now));
    err = store_inbox_limits(ctx);
    if (err != POSTBAG_OK)
        return err;
    return ctx->config->min_free_bytes == 0 ? POSTBAG_OK : store_min_free(ctx);
}

/* Adds the destination to the database if it is new and dest_from is set.  Without
 * dest_from, an unknown name is refused, because it may be a typo.  If a misspelt
 * destination were added, messages would wait for it forever. */
static int store_dest(const struct engine_context *ctx)
{
    const char *dest = ctx->config->dest;
    enum postbag_from from;
    int err = postbag__schema_find_dest(ctx->db, dest);

    if (err != POSTBAG_ENOTFOUND)
        return err;
    if (postbag__dest_from(ctx->config->dest_from, &from) != POSTBAG_OK)
        return postbag__fail(&ctx->db->fault, POSTBAG_ENOTFOUND,
            "there is no destination %s: add it (postbag dest add), or set"
            " option dest_from",
            dest);
    err = postbag__dest_add(ctx->db, dest, from);
    if (err == POSTBAG_OK)
        postbag__log(ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "destination %s is new: from now on messages wait for it, too",
            dest);
    return err;
}

/* Stores the option `profile` for the destination.  If the option is not set, this
 * reads and checks the stored profile. */
static int store_profile(struct settings *s)
{
    const struct engine_context *ctx = s->ctx;
    int err;

    if (s->profile != NULL)
        return postbag__profile_set(ctx->db, ctx->config->dest, s->profile);
    err = postbag__profile_read(ctx->db, ctx->config->dest, &s->profile);
    return err == POSTBAG_OK ? check_profile(s) : err;
}

/* A relay without the option topic_prefixes removes the rule, unless it continues
 * the last relay's receipts, which the rule protects. */
static int store_prefixes(const struct settings *s)
{
    const struct postbag_config *c = s->ctx->config;
    const struct dest dest = {s->ctx->db, c->dest};

    if (c->topic_prefixes[0] == '\0' && postbag__receipts_may_inherit(c) &&
        s->profile == postbag_profile_find("any") &&
        postbag__receipt_is_used(&dest) == 1)
        return POSTBAG_OK;
    return postbag__prefixes_set(
        dest.db, s->ctx->port, dest.name, c->topic_prefixes, c->reply_topics);
}

/* Warns if sector_padding is on but a page is smaller than a sector.  Several pages
 * then share a sector.  A power cut while a checkpoint writes one of them can
 * damage the others, and the WAL has no copy of the others. */
static int warn_of_small_pages(const struct engine_context *ctx)
{
    enum { SECTOR_BYTES = 4096 };
    int64_t bytes = SECTOR_BYTES;
    int err = (ctx->db->traits & DB_PADDED) == 0
                  ? POSTBAG_OK
                  : postbag__db_pragma(ctx->db, "main.page_size", &bytes);

    if (err == POSTBAG_OK && bytes < SECTOR_BYTES)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "sector_padding needs pages of 4096 bytes, but the database has "
            "%lld: a damaged sector can still corrupt it; create it with "
            "postbag init",
            (long long)bytes);
    return err;
}

int postbag__settings_store(struct settings *s)
{
    int64_t max_payload = 0;
    int err = SQL_GET(s->ctx->db,
        "SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "'",
        SQL_TO(&max_payload));

    s->max_payload = (uint32_t)max_payload;
    if (err == POSTBAG_OK)
        err = store_dest(s->ctx);
    if (err == POSTBAG_OK)
        err = store_profile(s);
    if (err == POSTBAG_OK)
        err = store_prefixes(s);
    if (err == POSTBAG_OK)
        err = postbag__padding_store(s->ctx->db);
    if (err == POSTBAG_OK)
        err = warn_of_small_pages(s->ctx);
    return err == POSTBAG_OK ? store_limits(s->ctx) : err;
}

int postbag__settings_restore(const struct settings *s)
{
    const struct engine_context *ctx = s->ctx;
    int err = POSTBAG_OK;

    if (ctx->config->profile[0] != '\0')
        err = postbag__profile_set(ctx->db, ctx->config->dest, s->profile);
    if (err == POSTBAG_OK)
        err = store_prefixes(s);
    if (err == POSTBAG_OK)
        err = postbag__padding_store(ctx->db);
    return err == POSTBAG_OK ? store_limits(ctx) : err;
}
