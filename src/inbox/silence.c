/* SPDX-License-Identifier: MIT */
/* See silence.h. */
#include "inbox/silence.h"

#include <assert.h>
#include <string.h>

#include "db/db.h"
#include "inbox/identity/identity.h"
#include "inbox/inbox_errors.h"
#include "inbox/reply_store.h"

enum { DONE = 1, EXPIRED = 2, FAILED = 4 };

/* A duplicate by some other id, such as one in the payload, may be a command that the
 * back end sends for the first time. */
static int is_repeat_by_back_end(
    const struct postbag_frame *f, const struct inbox_arrival *a)
{
    const char *source = postbag__frame_property(f, "source");
    const char *id = postbag__frame_property(f, "id");

    return source != NULL && strcmp(source, "postbag-backend") == 0 &&
           id != NULL && strlen(id) == a->id_len &&
           memcmp(id, a->id, a->id_len) == 0;
}

/* Reads the rows of all consumers, since one of another relay may still reply.  A done
 * row with an error was discarded or dropped.  A handler's own error may begin with
 * "expired" too, but then the command has an attempt. */
int postbag__silence_find(struct db *db, const struct postbag_frame *f,
    const struct inbox_arrival *a, unsigned *endings)
{
    struct stmt s;
    int is_silent = 1;

    if (!is_repeat_by_back_end(f, a))
        return 0;
    /* clang-format off */
    int found = SQL_SELECT(db, &s,
        POSTBAG__INBOX_CONSUMERS
        " SELECT arrival, state = 'done' AND error IS NULL,"
        "  attempts = 0 AND " INBOX_HAS_EXPIRED
        " FROM c CROSS JOIN main.inbox"
        " ON consumer = name AND source = ?2 AND id = ?3",
        POSTBAG__INBOX_NAME(a));
    /* clang-format on */

    for (; found == 1 && is_silent == 1; found = postbag__row(&s)) {
        is_silent = postbag__reply_is_missing(db, postbag__col_i64(&s, 0));
        *endings |= postbag__col_i64(&s, 1)   ? DONE
                    : postbag__col_i64(&s, 2) ? EXPIRED
                                              : FAILED;
    }
    postbag__finish(&s);
    return found < 0 ? found : is_silent;
}

/* "expired" promises that nothing has run, so a mix of endings counts as failed. */
const char *postbag__silence_headers(unsigned endings)
{
    assert(endings != 0);
    return endings == DONE      ? "{\"status\":\"done\"}"
           : endings == EXPIRED ? "{\"status\":\"expired\"}"
                                : "{\"status\":\"failed\"}";
}
