/* SPDX-License-Identifier: MIT */
/*
 * How much may wait, at postbag_open: what an option gives is stored,
 * for every writer, and what changes is told; what is not given stays.  Once
 * per engine, on the thread that opens it.
 */
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "engine/engine.h"
#include "inbox/inbox_limit.h"
#include "outbox/limit_store.h"
#include "outbox/room.h"

int postbag__engine_check_limits(struct engine *e)
{
    const char *name = e->config->overflow;
    struct limits l;

    if (postbag__overflow_parse(name, &l) == POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(&e->db.fault, POSTBAG_EINVAL,
        "option overflow is %s; it must be reject or drop_oldest", name);
}

/* ---- what changed ---- */

struct number {
    char text[24];
};

static const char *words(struct number *out, int64_t limit)
{
    if (limit == 0)
        return "no limit";
    (void)snprintf(out->text, sizeof(out->text), "%lld", (long long)limit);
    return out->text;
}

static const char *policy(const struct limits *l)
{
    return l->drop_oldest ? "drop_oldest" : "reject";
}

static void tell(
    struct engine *e, const char *name, const char *was, const char *now)
{
    if (strcmp(was, now) != 0)
        postbag__log(&e->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "%s of the database was %s, and is %s from now on", name, was, now);
}

static void tell_number(
    struct engine *e, const char *name, int64_t was, int64_t now)
{
    struct number before;
    struct number after;

    tell(e, name, words(&before, was), words(&after, now));
}

/* ---- setting them ---- */

static int set_room(struct engine *e)
{
    int64_t now = e->config->min_free_bytes;
    int64_t was = 0;
    int err = postbag__query_i64(&e->db,
        "SELECT ifnull((SELECT value FROM outbox_meta"
        " WHERE key = 'min_free_bytes'), 0)",
        &was);

    if (err == POSTBAG_OK)
        err = postbag__room_set(&e->db, (uint32_t)now);
    if (err == POSTBAG_OK)
        tell_number(e, "min_free_bytes", was, now);
    return err;
}

static int set_inbox(struct engine *e)
{
    const struct postbag_config *c = e->config;
    struct inbox_fill was;
    struct inbox_fill now;
    int err = postbag__inbox_limits_take(
        &e->db, c->inbox_max_rows, c->inbox_max_bytes, &was, &now);

    if (err != POSTBAG_OK)
        return err;
    tell_number(e, "inbox_max_rows", was.max_rows, now.max_rows);
    tell_number(e, "inbox_max_bytes", was.max_bytes, now.max_bytes);
    return POSTBAG_OK;
}

/* Not refused: who spares the flash on purpose still outlives a crash.  That
 * the file system cannot be looked at is told by those who need its room. */
static void warn_of_ram(const struct engine *e)
{
    const struct postbag_port *port = e->port;
    struct postbag_room room = {0};

    if (port->room != NULL &&
        port->room(port->ctx, postbag__db_path(&e->db), &room) == POSTBAG_OK &&
        room.is_in_ram)
        postbag__log(&e->log, POSTBAG_LOG_WARNING, POSTBAG_ESTORAGE,
            "the database is in RAM (tmpfs): a reboot takes all that waits");
}

/* The transport buffers a whole packet before we can check its size, so ask the
 * broker to send no huge one (MQTT 5).  It drops those without telling us, so
 * the limit is generous: a command that is somewhat too large still arrives and
 * becomes a dead letter. */
static void limit_inbound_packets(struct engine *e)
{
    enum { HEADROOM = 4 << 20 };
    uint64_t bytes = 2 * (uint64_t)e->max_payload + HEADROOM;

    e->inbound.options.max_packet = bytes > UINT32_MAX ? 0 : (uint32_t)bytes;
    e->outbound.options.max_packet = e->inbound.options.max_packet;
}

int postbag__engine_open_limits(struct engine *e)
{
    const struct limit_options options = {.max_rows = e->config->max_rows,
        .max_bytes = e->config->max_bytes,
        .overflow = e->config->overflow};
    struct limits was;
    struct limits now;
    int err = postbag__limits_take(&e->db, &options, &was, &now);

    if (err != POSTBAG_OK)
        return err;
    warn_of_ram(e);
    limit_inbound_packets(e);
    tell_number(e, "max_rows", was.max_rows, now.max_rows);
    tell_number(e, "max_bytes", was.max_bytes, now.max_bytes);
    tell(e, "overflow", policy(&was), policy(&now));
    err = set_inbox(e);
    if (err != POSTBAG_OK)
        return err;
    return e->config->min_free_bytes == 0 ? POSTBAG_OK : set_room(e);
}
