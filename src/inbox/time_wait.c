/* SPDX-License-Identifier: MIT */
/* See time_wait.h. */
#include "inbox/time_wait.h"

#include <stdio.h>
#include <string.h>

#include "base/lesser.h"
#include "base/rfc3339.h"
#include "db/db.h"
#include "inbox/actions/actions.h"
#include "inbox/consumers.h"
#include "inbox/statements.h"

/* SQL that is true if the row's due_ms ends a wait for the time.  A retry has an error. */
#define IS_WAITING " state = 'due' AND attempts = 0 AND error IS NULL"

/* A lifetime of 0 means no limit, and 1 marks a withdrawn job (job_store.c). */
enum { SHORTEST_LIFE_MS = 2 };

struct deadline_ruling postbag__time_wait_rule(
    struct shared *shared, int64_t end_ms, const struct inbox_now *now)
{
    struct deadline_ruling r = {.left_ms = INT64_MAX};

    if (shared == NULL || end_ms == INT64_MAX ||
        postbag__clock_state(shared->port) == CLOCK_TRUSTED)
        return r;
    struct server_clock *c = &shared->server_clock;
    /* An answer may arrive between these calls, so the bounds are read last. */
    int is_awaited = postbag__server_clock_is_awaited(c, now->mono_ms);
    int is_sure = postbag__server_clock_is_sure(c, now->mono_ms);
    int64_t server_ms = postbag__server_clock_ms(c, now->mono_ms);
    int is_fast =
        !postbag__server_clock_may_have_reached(c, now->wall_ms, now->mono_ms);
    int may_be_valid = end_ms > server_ms;

    r.must_wait = is_awaited && may_be_valid &&
                  (is_fast || postbag__server_clock_may_have_reached(
                                  c, end_ms, now->mono_ms));
    if (is_sure && is_fast && may_be_valid)
        r.true_ms = server_ms;
    if (r.true_ms != 0 || (server_ms != 0 && server_ms > now->wall_ms))
        r.left_ms = end_ms - server_ms;
    return r;
}

void postbag__time_wait_apply(struct inbox_arrival *a, struct deadline_ruling r)
{
    if (r.true_ms != 0)
        a->now.wall_ms = r.true_ms;
    /* Date the arrival back, so that even the shortest lifetime ends in time. */
    if (r.left_ms < SHORTEST_LIFE_MS) {
        r.left_ms = SHORTEST_LIFE_MS;
        a->now.mono_ms -= SHORTEST_LIFE_MS;
    }
    if (r.left_ms < (a->expires_ms == 0 ? INT64_MAX : a->expires_ms))
        a->expires_ms = r.left_ms;
    if (r.must_wait)
        a->due_ms = a->now.mono_ms + TIME_WAIT_MS;
}

int postbag__time_wait_follow(
    struct shared *shared, struct db *db, struct inbox_arrival *a)
{
    if (!shared->server_clock.is_expected || a->key != NULL || a->due_ms != 0)
        return POSTBAG_OK;
    int found = SQL_FIND(db,
        "SELECT due_ms FROM main.inbox WHERE consumer = ?1 AND due_boot = ?2"
        " AND due_ms > ?3 AND due_ms <= ?3 + ?4 AND +key IS NULL"
        " AND" IS_WAITING " ORDER BY due_ms DESC",
        SQL_TEXT(a->consumer), SQL_BLOB(a->now.boot, 16),
        SQL_INT(a->now.mono_ms), SQL_INT(TIME_WAIT_MS), SQL_TO(&a->due_ms));

    return found < 0 ? found : POSTBAG_OK;
}

/* The answer may have come during the transaction, whose row no review has seen. */
void postbag__time_wait_begin(struct shared *shared, int64_t end_ms)
{
    const struct postbag_port *port = shared->port;
    const struct inbox_now now = postbag__inbox_now(port, NULL);

    if (postbag__time_wait_rule(shared, end_ms, &now).must_wait)
        shared->server_clock.must_ask = 1;
    else
        shared->server_clock.must_review = 1;
    port->wake(port->ctx, shared->wake);
}

/* ---- the review ---- */

struct review {
    const struct lease *lease;
    struct inbox_now now;
    int may_write;
    /* The consumer of the last command without a key that still waits, or "". */
    char held_up[CONSUMER_NAME_BYTES + 1];
};

/* A consumer recognizes the row that it has taken by received_ms.  So that column may change
 * only if no consumer can take the row before the review's commit. */
#define IS_OUT_OF_REACH \
    " state = 'deferred' OR" IS_WAITING " AND due_ms > ?2 + 3000"
#define REVIEWED \
    "SELECT arrival, mono_ms, expires_ms," IS_WAITING " AND due_ms > ?2," \
    " iif(json_valid(headers), json_extract(headers, '$.expirytime'), NULL)," \
    " iif(key IS NULL, consumer, NULL)," IS_OUT_OF_REACH " FROM main.inbox" \
    " WHERE boot = ?1 AND mono_ms BETWEEN 0 AND ?2"
enum { ARRIVAL, ARRIVED_MS, LIFE_MS, WAITS, EXPIRY, KEYLESS_OF, OUT_OF_REACH };

/* Returns 1 if the current row waits, and need not do so any longer. */
static int may_release(struct review *v, struct stmt *s, int must_wait)
{
    const char *consumer = postbag__col_text(s, KEYLESS_OF);

    if (postbag__col_i64(s, WAITS) == 0)
        return 0;
    if (consumer == NULL)
        return !must_wait;
    if (must_wait)
        (void)snprintf(v->held_up, sizeof(v->held_up), "%s", consumer);
    return !must_wait && strcmp(v->held_up, consumer) != 0;
}

/* Returns 1 if the current row needs a change, and makes that change if may_write is set.
 * A claimed row has its deadline in due_ms too. */
static int review_row(struct review *v, struct stmt *s)
{
    enum { NEGLIGIBLE_MS = 1000 };
    const char *expiry = postbag__col_text(s, EXPIRY);
    int64_t now_ms = v->now.mono_ms;
    int64_t arrived_ms = postbag__col_i64(s, ARRIVED_MS);
    int64_t life_ms = postbag__col_i64(s, LIFE_MS);
    int64_t end_ms;
    struct deadline_ruling r = {.left_ms = INT64_MAX};

    if (expiry != NULL && postbag__iso8601_read(expiry, &end_ms))
        r = postbag__time_wait_rule(v->lease->shared, end_ms, &v->now);
    int is_released = may_release(v, s, r.must_wait);
    int is_replaced = r.true_ms != 0 && postbag__col_i64(s, OUT_OF_REACH) != 0;
    int64_t most_ms =
        r.left_ms == INT64_MAX
            ? INT64_MAX
            : greater(now_ms - arrived_ms + r.left_ms, SHORTEST_LIFE_MS);
    int64_t gain_ms = (life_ms <= 0 ? INT64_MAX : life_ms) - most_ms;

    if (!is_released && !is_replaced && gain_ms <= NEGLIGIBLE_MS)
        return 0;
    if (!v->may_write)
        return 1;
    int err = SQL_RUN(v->lease->db,
        "UPDATE main.inbox SET expires_ms = ifnull(?2, expires_ms),"
        " due_ms = iif(state = 'claimed', min(due_ms, mono_ms + ?2),"
        " ifnull(?3, due_ms)), received_ms = ifnull(?4, received_ms),"
        " headers = iif(?4 IS NULL, headers,"
        " json_remove(headers, '$.expirytime')) WHERE arrival = ?1",
        SQL_INT(postbag__col_i64(s, ARRIVAL)), SQL_INT_IF(gain_ms > 0, most_ms),
        SQL_INT_IF(is_released, greater(now_ms, arrived_ms + SHORTEST_LIFE_MS)),
        SQL_INT_IF(is_replaced, r.true_ms - (now_ms - arrived_ms)));
    return err == POSTBAG_OK ? 1 : err;
}

/* Reviews the rows of a query whose first step has returned `found`, and finishes it.  A
 * row that it meets again after the update needs no further change. */
static int review_each(struct review *v, struct stmt *s, int found)
{
    int result = 0;

    for (; found == 1; found = postbag__row(s)) {
        int changed = review_row(v, s);

        result = changed != 0 ? changed : result;
        if (result < 0 || (result == 1 && !v->may_write))
            break;
    }
    postbag__finish(s);
    return found < 0 ? found : result;
}

static int review_rows(const struct lease *lease, int may_write)
{
    struct review v = {.lease = lease,
        .now = postbag__inbox_now(lease->shared->port, lease->boot),
        .may_write = may_write};
    struct stmt s;
    int queued = review_each(&v, &s,
        SQL_SELECT(lease->db, &s,
            REVIEWED
            " AND state IN ('due', 'deferred') ORDER BY consumer, arrival",
            SQL_BLOB(v.now.boot, 16), SQL_INT(v.now.mono_ms)));

    if (queued < 0)
        return queued;
    int claimed = review_each(&v, &s,
        SQL_SELECT(lease->db, &s,
            REVIEWED " AND attempts = 0 AND " INBOX_IS_CLAIMED,
            SQL_BLOB(v.now.boot, 16), SQL_INT(v.now.mono_ms)));

    return claimed != 0 ? claimed : queued;
}

int postbag__time_wait_review(struct lease *lease)
{
    int err = review_rows(lease, 0);

    if (err != 1)
        return err;
    err = postbag__lease_begin(lease, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(
            lease, (int)lesser(review_rows(lease, 1), POSTBAG_OK));
    return err == POSTBAG_OK ? 1 : err;
}
