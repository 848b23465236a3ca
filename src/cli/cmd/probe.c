/* SPDX-License-Identifier: MIT */
/* See probe.h. */
#include "cmd/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "config/no_proxy.h"
#include "postbag/linux.h"
#include "postbag/port.h"

static int64_t now_us(void)
{
    return postbag_linux_port()->mono_us(postbag_linux_port()->ctx);
}

/* ---- storage ----------------------------------------------------------- */

enum { SYNCS = 9 };

static int by_size(const void *a, const void *b)
{
    const int64_t *x = a;
    const int64_t *y = b;

    return (*x > *y) - (*x < *y);
}

/* In place, as a commit does in a WAL that is kept.  errno, or 0. */
static int measure(int fd, int64_t *median_us)
{
    static const char page[4096] = "postbag doctor";
    int64_t took_us[SYNCS];

    for (int i = 0; i < SYNCS; i++) {
        int64_t begun_us = now_us();

        if (pwrite(fd, page, sizeof(page), 0) < 0 || fdatasync(fd) != 0)
            return errno;
        took_us[i] = now_us() - begun_us;
    }
    qsort(took_us, SYNCS, sizeof(took_us[0]), by_size);
    *median_us = took_us[SYNCS / 2];
    return 0;
}

void probe_storage(const char *db_path, struct storage_probe *out)
{
    char real[PATH_MAX];
    char path[PATH_MAX + 16];
    struct statfs fs = {0};
    int fd = -1;

    if (realpath(db_path, real) != NULL && statfs(real, &fs) == 0) {
        (void)snprintf(path, sizeof(path), "%s-doctor-XXXXXX", real);
        fd = mkostemp(path, O_CLOEXEC);
    }
    *out = (struct storage_probe){
        .is_in_ram = fs.f_type == TMPFS_MAGIC, .cause = errno};
    if (fd < 0)
        return;
    (void)unlink(path);
    out->cause = measure(fd, &out->sync_us);
    (void)close(fd);
}

/* ---- the broker -------------------------------------------------------- */

/* Events fill it; it is read when disconnect has returned. */
struct call {
    struct broker_probe *out;
    struct postbag_wake *answer;
    int err;
};

static void ring(struct call *c)
{
    postbag_linux_port()->wake(postbag_linux_port()->ctx, c->answer);
}

static void up(void *ctx, uint32_t generation, const struct postbag_link *link)
{
    struct call *c = ctx;

    (void)generation;
    c->out->link = *link;
    ring(c);
}

static void lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct call *c = ctx;

    (void)generation;
    (void)reason;
    c->err = err;
    (void)snprintf(c->out->error, sizeof(c->out->error), "%s", text);
    ring(c);
}

/* The broker keeps it. */
static int arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *f)
{
    (void)ctx;
    (void)generation;
    (void)f;
    return POSTBAG_ESTATE;
}

static void try_once(struct postbag_transport *t, struct call *c,
    const struct postbag_connect *wish)
{
    const struct postbag_port *port = postbag_linux_port();
    const struct postbag_transport_events events = {
        .ctx = c, .up = up, .lost = lost, .arrived = arrived};
    int err;

    c->err = POSTBAG_OK;
    (void)snprintf(c->out->error, sizeof(c->out->error),
        "no connection within %lu ms", (unsigned long)wish->timeout_ms);
    err = t->ops->connect(t, wish, &events);
    if (err != POSTBAG_OK) {
        lost(c, 0, err, 0, postbag_error_text(err));
        return;
    }
    (void)port->wait(
        port->ctx, c->answer, now_us() + (int64_t)wish->timeout_ms * 1000);
    t->ops->disconnect(t, 0);
}

/* A name may have several addresses, and each attempt takes the next. */
static void try_some(struct postbag_transport *t, struct call *c,
    const struct postbag_config *of)
{
    enum { TRIES = 3, TIMEOUT_MS = 10000 };
    struct postbag_connect wish = {
        .timeout_ms = TIMEOUT_MS, .will_payload = "{\"state\":\"offline\"}"};

    if (of->connect_timeout_ms != 0)
        wish.timeout_ms = of->connect_timeout_ms;
    if (of->health_topic != NULL && of->health_topic[0] != '\0')
        wish.will_topic = of->health_topic;
    do {
        wish.generation++;
        try_once(t, c, &wish);
    } while (c->out->link.mqtt_version == 0 && wish.generation < TRIES &&
             c->err != POSTBAG_EREFUSED && c->err != POSTBAG_OK);
}

void probe_broker(const struct config *config, struct broker_probe *out)
{
    const struct postbag_port *port = postbag_linux_port();
    struct postbag_fault why = {0};
    struct postbag_transport *t;
    struct call c = {.out = out};

    *out = (struct broker_probe){
        .error = "cannot create a file descriptor to wait on"};
    no_proxy_apply(config->mqtt.uri);
    if (postbag_paho_new(&t, &config->mqtt, &why) != POSTBAG_OK) {
        (void)snprintf(out->error, sizeof(out->error), "%s", why.text);
        return;
    }
    if (port->wake_new(port->ctx, &c.answer) == POSTBAG_OK) {
        try_some(t, &c, &config->engine);
        port->wake_free(port->ctx, c.answer);
    }
    t->ops->destroy(t);
}
