/* SPDX-License-Identifier: MIT */
/* See failure.h. */
#include "inbox/replies/failure.h"

#include <assert.h>
#include <string.h>

#include "base/error.h"
#include "inbox/actions/actions.h"
#include "inbox/consumer_store.h"
#include "inbox/inbox_store.h"
#include "inbox/statements.h"

#define SAYS_BEGUN(reason) \
    "ifnull(" reason ", '') GLOB '" FAILURE_HAS_BEGUN "*'"
#define WITH_OUTSIDE_EFFECT \
    "(SELECT j.key" CONSUMER_KINDS " AND j.value = 'exec')"
#define IS_REMOVED "+other.consumer NOT IN (SELECT j.key" CONSUMER_KINDS ")"

/* Whether the row `other` was stored with the row `own`.  Such copies follow each other,
 * but their sources and ids differ if the consumers have different settings of
 * `identity`.  The last condition excludes other commands of the same millisecond. */
#define IS_COPY \
    "other.arrival BETWEEN ?1 - 32 AND ?1 + 32" \
    " AND +other.consumer <> own.consumer AND +other.topic = own.topic" \
    " AND +other.received_ms = own.received_ms AND NOT EXISTS (SELECT 1" \
    " FROM main.inbox WHERE consumer = own.consumer AND source = own.source" \
    " AND id = other.id AND arrival <> ?1)"

/* Whether the row `other`, of the consumer `name`, has the id of the row `own`.  This
 * finds a copy that a repeat has brought to a new consumer. */
#define HAS_SAME_ID \
    "other.consumer = name AND name <> own.consumer" \
    " AND other.source = own.source AND other.id = own.id" \
    " AND +other.topic = own.topic"

/* Whether the row `other` has a stored reply which says that it has had no effect. */
#define HAS_DENIAL \
    "EXISTS (SELECT 1 FROM main.inbox_dead_reply r" \
    " WHERE r.arrival = other.arrival AND other.state = 'dead'" \
    " AND r.dead_ms = other.processed_ms AND NOT " SAYS_BEGUN("r.reason") ")"

#define IS_ANSWERER(has_denial) \
    "(+other.consumer IN " WITH_OUTSIDE_EFFECT \
    " AND own.consumer NOT IN " WITH_OUTSIDE_EFFECT \
    " OR (+other.consumer IN " WITH_OUTSIDE_EFFECT " OR " IS_REMOVED ")" \
    " AND (+other.state IN ('due', 'deferred')" \
    "  OR other.attempts > 0 AND NOT " has_denial "))"

/* clang-format off */
#define SELECT_OTHER(condition) \
    POSTBAG__INBOX_CONSUMERS \
    " SELECT 1 FROM main.inbox own CROSS JOIN main.inbox other" \
    " WHERE own.arrival = ?1 AND other.arrival IN (" \
    "  SELECT other.arrival FROM main.inbox other WHERE " IS_COPY " UNION ALL" \
    "  SELECT other.arrival FROM c CROSS JOIN main.inbox other ON " HAS_SAME_ID ")" \
    " AND " condition
/* clang-format on */

/* Returns 1 if another consumer is to answer for the command, 0, or an error.  None
 * answers for an action. */
static int has_other_answerer(struct db *db, int64_t arrival)
{
    int is_action = postbag__action_has_row(db, arrival);

    if (is_action != 0)
        return is_action < 0 ? is_action : 0;
    int has_replies = postbag__has_column(db, "inbox_dead_reply", "status");
    return SQL_FIND(db,
        has_replies ? SELECT_OTHER(IS_ANSWERER(HAS_DENIAL))
                    : SELECT_OTHER(IS_ANSWERER("0")),
        SQL_INT(arrival));
}

int postbag__is_left_to_action(
    struct db *db, const char *consumer, int64_t arrival)
{
    if (!has_action_table(db) ||
        (consumer != NULL && strcmp(consumer, ACTION_CONSUMER) == 0))
        return 0;
    /* This spares a gateway without actions the large statement. */
    int found = SQL_FIND(db, "SELECT 1 FROM main.inbox_action");
    return found != 1 ? found
                      : SQL_FIND(db, SELECT_OTHER(ACTION_HAS_ROW("other")),
                            SQL_INT(arrival));
}

/* A command whose row is gone may have had any number of attempts.  Invalid headers stay
 * as they are, so that the put refuses them. */
int postbag__failure_judge(struct db *db, int64_t arrival, const char *headers,
    int64_t harmless, struct failure *out)
{
    assert(harmless >= 0);
    *out = (struct failure){0};
    /* clang-format off */
    int err = SQL_GET_ROW(db, &out->row,
        "SELECT has_begun OR " SAYS_BEGUN("reason") ","
        " iif(has_begun AND json_valid(given) AND NOT " SAYS_BEGUN("reason") ","
        "  json_set(given, '$.reason',"
        "   '" FAILURE_HAS_BEGUN "' || ifnull('; ' || nullif(reason, ''), '')),"
        "  given)"
        " FROM (SELECT ifnull(?2, '{}') AS given,"
        "  iif(json_valid(?2), json_extract(?2, '$.reason'), NULL) AS reason,"
        "  ifnull((SELECT attempts FROM main.inbox WHERE arrival = ?1), 1 << 32)"
        "   > ?3 OR " INBOX_WAS_RESTORED("?1") " AS has_begun)",
        SQL_INT(arrival), SQL_TEXT(headers), SQL_INT(harmless));
    /* clang-format on */

    if (err != POSTBAG_OK)
        return err;
    out->has_begun = postbag__col_i64(&out->row, 0) != 0;
    out->headers = postbag__col_text(&out->row, 1);
    if (out->headers == NULL)
        return postbag__fail(
            &db->fault, POSTBAG_ENOMEM, "no memory for a reply");
    int found = out->has_begun ? 0 : has_other_answerer(db, arrival);
    out->is_withheld = found == 1;
    return found < 0 ? found : POSTBAG_OK;
}
