/* SPDX-License-Identifier: MIT */
/* See time_wait.h. */
#include "inbox/time_wait.h"

#include "base/lesser.h"
#include "base/rfc3339.h"
#include "db/db.h"

/* A lifetime of 0 means no limit, and 1 marks a withdrawn job (job_store.c). */
enum { SHORTEST_LIFE_MS = 2 };

struct deadline_ruling {
    int64_t
        left_ms; /* by the server's clock, or INT64_MAX if that is not needed */
    int must_wait;
};

static struct deadline_ruling rule_on_deadline(
    struct shared *shared, int64_t end_ms, const struct inbox_now *now)
{
    struct server_clock *c = &shared->server_clock;
    struct deadline_ruling r = {.left_ms = INT64_MAX};

    if (postbag__clock_state(shared->port) == CLOCK_TRUSTED)
        return r;
    /* An answer may arrive between these two calls, so their order matters. */
    r.must_wait = end_ms > now->wall_ms &&
                  postbag__server_clock_cannot_judge(c, end_ms, now->mono_ms);
    int64_t server_ms = postbag__server_clock_ms(c, now->mono_ms);

    if (server_ms != 0 && server_ms > now->wall_ms)
        r.left_ms = end_ms - server_ms;
    return r;
}

void postbag__time_wait_apply(
    struct shared *shared, struct inbox_arrival *a, int64_t end_ms)
{
    struct deadline_ruling r = rule_on_deadline(shared, end_ms, &a->now);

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

/* The answer may have come during the transaction, whose row no review has seen. */
void postbag__time_wait_begin(struct shared *shared, int64_t end_ms)
{
    const struct postbag_port *port = shared->port;
    const struct inbox_now now = postbag__inbox_now(port, NULL);

    if (rule_on_deadline(shared, end_ms, &now).must_wait)
        shared->server_clock.must_ask = 1;
    else
        shared->server_clock.must_review = 1;
    port->wake(port->ctx, shared->wake);
}

/* Reviews the current row of review_rows' query.  Returns 1 if it needs a change, and makes
 * that change if may_write is set. */
static int review_row(const struct lease *lease, struct stmt *s,
    const struct inbox_now *now, int may_write)
{
    enum { NEGLIGIBLE_MS = 1000 };
    int64_t arrived_ms = postbag__col_i64(s, 1);
    int64_t life_ms = postbag__col_i64(s, 2);
    int64_t end_ms;

    if (!postbag__iso8601_read(postbag__col_text(s, 4), &end_ms))
        return 0;
    struct deadline_ruling r = rule_on_deadline(lease->shared, end_ms, now);
    int is_released = postbag__col_i64(s, 3) != 0 && !r.must_wait;
    int64_t most_ms =
        r.left_ms == INT64_MAX
            ? INT64_MAX
            : greater(now->mono_ms - arrived_ms + r.left_ms, SHORTEST_LIFE_MS);
    int64_t gain_ms = (life_ms <= 0 ? INT64_MAX : life_ms) - most_ms;

    if (!is_released && gain_ms <= NEGLIGIBLE_MS)
        return 0;
    if (!may_write)
        return 1;
    int err = SQL_RUN(lease->db,
        "UPDATE main.inbox SET expires_ms = ifnull(?2, expires_ms),"
        " due_ms = ifnull(?3, due_ms) WHERE arrival = ?1",
        SQL_INT(postbag__col_i64(s, 0)), SQL_INT_IF(gain_ms > 0, most_ms),
        SQL_INT_IF(
            is_released, greater(now->mono_ms, arrived_ms + SHORTEST_LIFE_MS)));
    return err == POSTBAG_OK ? 1 : err;
}

/* The updates change no column by which the query finds its rows. */
static int review_rows(const struct lease *lease, int may_write)
{
    const struct inbox_now now =
        postbag__inbox_now(lease->shared->port, lease->boot);
    struct stmt s;
    int result = 0;
    int found = SQL_SELECT(lease->db, &s,
        "SELECT arrival, mono_ms, expires_ms, state = 'due' AND attempts = 0"
        " AND due_ms = mono_ms + ?2 AND due_ms > ?3,"
        " iif(json_valid(headers), json_extract(headers, '$.expirytime'), NULL)"
        " FROM main.inbox WHERE state IN ('due', 'deferred') AND boot = ?1"
        " AND typeof(headers) = 'text' AND mono_ms BETWEEN 0 AND ?3",
        SQL_BLOB(now.boot, 16), SQL_INT(TIME_WAIT_MS), SQL_INT(now.mono_ms));

    for (; found == 1; found = postbag__row(&s)) {
        int changed = review_row(lease, &s, &now, may_write);

        result = changed != 0 ? changed : result;
        if (result < 0 || (result == 1 && !may_write))
            break;
    }
    postbag__finish(&s);
    return found < 0 ? found : result;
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
