/* SPDX-License-Identifier: MIT */
/* See session_store.h. */
#include "inbox/session_store.h"

#include <string.h>

#include "base/mem.h"

#define KEY "'session/' || ?1 || '/' || ?2"

static int prepare(
    const struct lease *lease, uint32_t server, struct stmt *s, const char *sql)
{
    int err = postbag__prepare(lease->db, s, sql);

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_text(s, 1, lease->dest);
    postbag__bind_i64(s, 2, server);
    return POSTBAG_OK;
}

/* With one more NUL, in case the value is damaged. */
static int copy_list(struct stmt *s, struct filter_list *out)
{
    size_t len = 0;
    const void *bytes = postbag__col_bytes(s, 0, &len);

    out->bytes = postbag__alloc(len + 1);
    if (out->bytes == NULL)
        return POSTBAG_ENOMEM;
    if (len > 0)
        memcpy(out->bytes, bytes, len);
    out->len = len;
    return POSTBAG_OK;
}

int postbag__session_load(
    const struct lease *lease, uint32_t server, struct filter_list *out)
{
    struct stmt s = {0};
    int err = prepare(
        lease, server, &s, "SELECT value FROM outbox_meta WHERE key = " KEY);

    *out = (struct filter_list){0};
    if (err == POSTBAG_OK)
        err = postbag__row(&s);
    if (err == 1)
        err = copy_list(&s, out);
    postbag__finalize(&s);
    return err;
}

int postbag__session_save(
    struct lease *lease, uint32_t server, const struct filter_list *list)
{
    struct stmt s = {0};
    int err = postbag__lease_begin(lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = prepare(lease, server, &s,
        "REPLACE INTO outbox_meta(key, value) VALUES (" KEY ", ?3)");
    if (err == POSTBAG_OK) {
        postbag__bind_blob(&s, 3, list->bytes, list->len);
        err = postbag__run(&s);
    }
    postbag__finalize(&s);
    if (err == POSTBAG_OK)
        return postbag__lease_commit(lease);
    postbag__lease_rollback(lease);
    return err;
}
