/* SPDX-License-Identifier: MIT */
/* See session_store.h. */
#include "inbox/session_store.h"

#include <string.h>

#include "base/mem.h"
#include "db/db.h"

#define KEY "'session/' || ?1 || '/' || ?2"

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
    struct stmt s;
    int err = SQL_SELECT(lease->db, &s,
        "SELECT value FROM outbox_meta WHERE key = " KEY, SQL_TEXT(lease->dest),
        SQL_INT(server));

    *out = (struct filter_list){0};
    if (err == 1)
        err = copy_list(&s, out);
    postbag__finish(&s);
    return err;
}

int postbag__session_save(
    struct lease *lease, uint32_t server, const struct filter_list *list)
{
    int err = postbag__lease_begin(lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(lease->db,
        "REPLACE INTO outbox_meta(key, value) VALUES (" KEY ", ?3)",
        SQL_TEXT(lease->dest), SQL_INT(server),
        SQL_BLOB(list->bytes, list->len));
    return postbag__lease_end(lease, err);
}

int postbag__session_put_poll(struct lease *lease, const char *topic)
{
    int err = postbag__lease_begin(lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(lease->db,
        "INSERT INTO outbox(topic, payload, dest, priority, coalesce)"
        " VALUES (?1, '{}', ?2, 3, printf('%.255s', ?1))",
        SQL_TEXT(topic), SQL_TEXT(lease->dest));
    return postbag__lease_end(lease, err);
}
