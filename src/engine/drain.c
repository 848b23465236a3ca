/* SPDX-License-Identifier: MIT */
/* postbag_drain reads the backlog from the database, on its own connection.  So
 * it also works while another relay has the lease. */
#include "base/lesser.h"
#include "engine/postbag.h"

enum { READ_BUSY_MS = 100, POLL_MIN_US = 2000, POLL_MAX_US = 200000 };
/* A shorter drain could end before bulk has stopped waiting for the server's time. */
enum { SHORT_DRAIN_MS = 20000 };

struct drain {
    struct postbag *p;
    struct db db;
    struct postbag_wake *timer; /* never signalled; used only to sleep */
    int64_t upto; /* the newest seq when postbag_drain was called */
};

static int report_losses(struct drain *d)
{
    struct loss_summary before = d->p->losses;
    struct loss_summary now;
    int err = postbag__loss_summary_read(&d->db, d->p->config.dest, &now);

    if (err != POSTBAG_OK)
        return err;
    d->p->losses = now;
    return now.dropped > before.dropped ||
                   (now.dead != 0 && now.dead != before.dead)
               ? POSTBAG_EREFUSED
               : POSTBAG_OK;
}

/* Returns POSTBAG_EAGAIN while messages up to d->upto are still to be delivered,
 * and otherwise the final result of postbag_drain. */
static int check_backlog(struct drain *d)
{
    int result = postbag__pin(&d->db);

    if (result == POSTBAG_OK)
        result = postbag__has_backlog(&d->db, d->p->config.dest, d->upto);
    if (result == 0)
        result = report_losses(d);
    postbag__rollback(&d->db);
    return result == 1 || result == POSTBAG_EBUSY ? POSTBAG_EAGAIN : result;
}

/* Waits until until_us.  If the engine has no thread, this runs its steps
 * meanwhile.  The engine logs and retries its own errors, so they are not
 * returned. */
static void let_engine_work(struct drain *d, int64_t until_us)
{
    const struct postbag_port *port = d->p->config.port;

    do {
        int64_t next_us = until_us;

        if (!d->p->is_running) {
            if (postbag_step(d->p, &next_us) != POSTBAG_OK)
                next_us = until_us;
            else
                next_us =
                    lesser(next_us, port->mono_us(port->ctx) + POLL_MIN_US);
        }
        (void)port->wait(port->ctx, d->timer, lesser(next_us, until_us));
    } while (port->mono_us(port->ctx) < until_us);
}

static int wait_for_delivery(struct drain *d, uint32_t timeout_ms)
{
    const struct postbag_port *port = d->p->config.port;
    int64_t begun_us = port->mono_us(port->ctx);
    int64_t end_us = begun_us + (int64_t)timeout_ms * 1000;

    for (;;) {
        int err = check_backlog(d);
        int64_t now_us = port->mono_us(port->ctx);
        int64_t pause_us =
            lesser(POLL_MIN_US + (now_us - begun_us) / 8, POLL_MAX_US);

        if (err != POSTBAG_EAGAIN || now_us >= end_us)
            return err;
        let_engine_work(d, lesser(now_us + pause_us, end_us));
    }
}

int postbag_drain(struct postbag *p, uint32_t timeout_ms)
{
    struct drain d = {.p = p};
    const struct postbag_port *port;
    int err;

    if (p == NULL)
        return POSTBAG_EINVAL;
    if (postbag__refuse_fork(p) || atomic_load(&p->stop))
        return POSTBAG_ESTATE;
    port = p->config.port;
    err = postbag__db_open(&d.db, p->db_path, DB_READ | p->engine.shared.traits,
        DB_NORMAL, READ_BUSY_MS);
    if (err == POSTBAG_OK)
        err = SQL_GET(&d.db, "SELECT max(seq) FROM outbox", SQL_TO(&d.upto));
    if (err == POSTBAG_OK)
        err = port->wake_new(port->ctx, &d.timer);
    if (err == POSTBAG_OK) {
        atomic_store(&p->engine.is_drain_short, timeout_ms < SHORT_DRAIN_MS);
        atomic_store(&p->engine.is_awaited, 1);
        postbag_wake(p);
        err = wait_for_delivery(&d, timeout_ms);
        atomic_store(&p->engine.is_awaited, 0);
        port->wake_free(port->ctx, d.timer);
    }
    postbag__db_close(&d.db);
    return err;
}
