/* SPDX-License-Identifier: MIT */
/* A port with the required functions, and room(). */
#include <stdlib.h>
#include <string.h>

#include "firmware.h"

struct postbag_wake {
    unsigned reasons;
};

struct postbag_gate {
    int is_held;
};

struct postbag_lock {
    int unused;
};

struct machine {
    struct postbag_port port;
    unsigned char guard[GUARD_BYTES];
    int64_t now_us, free_bytes;
    uint32_t seed;
};

static int64_t mono_us(void *ctx)
{
    return ((struct machine *)ctx)->now_us;
}

static int64_t wall_ms(void *ctx)
{
    return POSTBAG_CLOCK_IS_SET_MS + mono_us(ctx) / 1000;
}

static int boot_id(void *ctx, uint8_t out[16])
{
    (void)ctx;
    memset(out, 1, 16);
    return POSTBAG_OK;
}

static int random_bytes(void *ctx, void *buf, size_t len)
{
    struct machine *m = ctx;

    for (size_t i = 0; i < len; i++) {
        m->seed = m->seed * 1664525U + 1013904223U;
        ((uint8_t *)buf)[i] = (uint8_t)(m->seed >> 24);
    }
    return POSTBAG_OK;
}

static int uuid(void *ctx, uint8_t out[16])
{
    int err = random_bytes(ctx, out, 16);

    out[6] = (uint8_t)((out[6] & 0x0f) | 0x40);
    out[8] = (uint8_t)((out[8] & 0x3f) | 0x80);
    return err;
}

static int wake_new(void *ctx, struct postbag_wake **out)
{
    (void)ctx;
    *out = calloc(1, sizeof(**out));
    return *out == NULL ? POSTBAG_ENOMEM : POSTBAG_OK;
}

static void wake_free(void *ctx, struct postbag_wake *w)
{
    (void)ctx;
    free(w);
}

static void wake(void *ctx, struct postbag_wake *w)
{
    (void)ctx;
    w->reasons |= POSTBAG_WOKEN;
}

static unsigned wait_until(void *ctx, struct postbag_wake *w, int64_t until_us)
{
    struct machine *m = ctx;
    unsigned reasons = w->reasons;

    w->reasons = 0;
    if (reasons == 0 && until_us > m->now_us)
        m->now_us = until_us;
    return reasons;
}

static int gate_new(void *ctx, struct postbag_gate **out)
{
    (void)ctx;
    *out = calloc(1, sizeof(**out));
    return *out == NULL ? POSTBAG_ENOMEM : POSTBAG_OK;
}

static void gate_free(void *ctx, struct postbag_gate *g)
{
    (void)ctx;
    free(g);
}

static int gate_enter(void *ctx, struct postbag_gate *g, int64_t until_us)
{
    (void)ctx;
    (void)until_us;
    if (g->is_held)
        return POSTBAG_EBUSY;
    g->is_held = 1;
    return POSTBAG_OK;
}

static void gate_leave(void *ctx, struct postbag_gate *g)
{
    (void)ctx;
    g->is_held = 0;
}

/* Nobody else uses the database. */
static int lock_file(void *ctx, const char *path, struct postbag_lock **out)
{
    (void)ctx;
    (void)path;
    *out = calloc(1, sizeof(**out));
    return *out == NULL ? POSTBAG_ENOMEM : POSTBAG_OK;
}

static void unlock_file(void *ctx, struct postbag_lock *l)
{
    (void)ctx;
    free(l);
}

/* Nobody reads these files. */
static int replace_file(
    void *ctx, const char *path, const void *buf, size_t len)
{
    (void)ctx;
    (void)path;
    (void)buf;
    (void)len;
    return POSTBAG_OK;
}

static int storage_check(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
    return POSTBAG_OK;
}

static int room(void *ctx, const char *path, struct postbag_room *out)
{
    (void)path;
    *out = (struct postbag_room){
        .free_bytes = ((struct machine *)ctx)->free_bytes,
        .size_bytes = INT64_C(1) << 31,
        .free_files = -1,
    };
    return POSTBAG_OK;
}

const struct postbag_port *own_port(int64_t free_bytes)
{
    static struct machine m;

    m.now_us = 1000000;
    m.free_bytes = free_bytes;
    m.port = (struct postbag_port){
        .struct_size = sizeof(m.port),
        .ctx = &m,
        .wall_ms = wall_ms,
        .mono_us = mono_us,
        .boot_id = boot_id,
        .random = random_bytes,
        .uuid = uuid,
        .wake_new = wake_new,
        .wake_free = wake_free,
        .wake = wake,
        .wait = wait_until,
        .gate_new = gate_new,
        .gate_free = gate_free,
        .gate_enter = gate_enter,
        .gate_leave = gate_leave,
        .lock_file = lock_file,
        .unlock_file = unlock_file,
        .replace_file = replace_file,
        .storage_check = storage_check,
        .room = room,
    };
    memset(m.guard, GUARD, sizeof(m.guard));
    return &m.port;
}
