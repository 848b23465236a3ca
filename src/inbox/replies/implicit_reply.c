/* SPDX-License-Identifier: MIT */
/* See implicit_reply.h. */
#include "inbox/replies/implicit_reply.h"

#include <assert.h>

#include "db/db.h"
#include "inbox/actions/actions.h"
#include "inbox/duplicates.h"
#include "inbox/fetch_record.h"
#include "inbox/inbox_errors.h"
#include "inbox/replies/failure.h"
#include "inbox/replies/reply_store.h"

/* ACTED is the success of a slow part with one attempt, and BEGUN a failure that may have had
 * an effect. */
enum { DONE = 1, EXPIRED = 2, FAILED = 4, BEGUN = 8, ACTED = 16 };

/* Returns 1 if the row's attempts have only changed the database, 0, or an error. */
static int is_plain(struct db *db, const struct consumer *who, int64_t arrival)
{
    if (who == NULL || who->handler == NULL || who->slow != NULL)
        return 0;
    int is_action = postbag__action_has_row(db, arrival);
    return is_action < 0 ? is_action : !is_action;
}

/* Adds the ending of a row that has failed or expired, as `ending` says.  Returns 1 if
 * the row has no reply or a withheld one, 0, or an error.  `who` is NULL for a consumer
 * of another relay. */
static int add_failure(struct db *db, const struct consumer *who,
    int64_t arrival, unsigned ending, unsigned *endings)
{
    struct failure f;
    int is_silent = postbag__reply_is_missing(db, arrival);
    /* A reply that is stored says for itself whether the work had begun. */
    int is_harmless = is_silent == 1 ? is_plain(db, who, arrival) : 1;

    if (is_silent < 0 || is_harmless < 0)
        return is_silent < 0 ? is_silent : is_harmless;
    int err = postbag__failure_judge(
        db, arrival, NULL, is_harmless ? FAILURE_ALL_HARMLESS : 0, &f);
    postbag__finish(&f.row);
    *endings |= f.has_begun ? BEGUN : ending;
    return err != POSTBAG_OK ? err : is_silent || f.is_withheld;
}

/* Returns the ending of a command that has expired without an attempt, or an error.
 *
 * A puller counts no attempt before it acts.  With reply_dead, the clients always report an
 * expiry, and a puller does if it has a proof.  So silence then means that there is none. */
static int ending_of_expired(struct db *db, const struct inbox_config *config,
    const uint8_t *boot, const struct consumer *who, int64_t arrival)
{
    int is_silent = postbag__reply_is_missing(db, arrival);

    if (is_silent != 1 || (who != NULL && who->handler != NULL))
        return is_silent < 0 ? is_silent : EXPIRED;
    if (config->reply_dead)
        return BEGUN;
    int verdict = postbag__fetch_record_judge(db, config->port, boot, arrival);
    return verdict < 0 ? verdict : verdict == FETCH_POSSIBLE ? BEGUN : EXPIRED;
}

/* Reads the rows of all consumers, since one of another relay may still reply.  A done
 * row with an error was discarded or dropped. */
int postbag__implicit_reply_find(struct db *db,
    const struct inbox_config *config, const uint8_t *boot,
    const struct postbag_frame *f, const struct inbox_arrival *a,
    unsigned *endings)
{
    struct stmt s;
    int is_silent = 1;

    if (!postbag__has_back_end_id(f, a))
        return 0;
    /* clang-format off */
    int found = SQL_SELECT(db, &s,
        POSTBAG__INBOX_CONSUMERS
        " SELECT arrival, consumer, state = 'dead' OR state = 'done'"
        "  AND error NOT NULL AND result IS NULL"
        "  AND error NOT IN ('" INBOX_REPLY_DELETED "', '" INBOX_REPLY_TOO_LARGE "'),"
        "  attempts = 0 AND " INBOX_HAS_EXPIRED
        " FROM c CROSS JOIN main.inbox"
        " ON consumer = name AND source = ?2 AND id = ?3",
        POSTBAG__INBOX_NAME(a));
    /* clang-format on */

    for (; found == 1 && is_silent == 1; found = postbag__row(&s)) {
        int64_t arrival = postbag__col_i64(&s, 0);
        const struct consumer *who = postbag__consumers_find(
            config->consumers, postbag__col_string(&s, 1));

        if (postbag__col_i64(&s, 2)) {
            int ending = postbag__col_i64(&s, 3)
                             ? ending_of_expired(db, config, boot, who, arrival)
                             : FAILED;

            is_silent = ending < 0 ? ending
                                   : add_failure(db, who, arrival,
                                         (unsigned)ending, endings);
        } else {
            is_silent = postbag__reply_is_missing(db, arrival);
            *endings |=
                who != NULL && consumer_acts_once(config->consumers, who)
                    ? ACTED
                    : DONE;
        }
    }
    postbag__finish(&s);
    return found < 0 ? found : is_silent;
}

/* "expired" promises that nothing has run, so a mix of endings counts as failed. */
const char *postbag__implicit_reply_headers(unsigned endings)
{
    assert(endings != 0);
    if (endings == DONE || (endings & ACTED) != 0)
        return "{\"status\":\"done\"}";
    if ((endings & (DONE | BEGUN)) != 0)
        return "{\"status\":\"failed\",\"reason\":\"" FAILURE_HAS_BEGUN "\"}";
    return endings == EXPIRED ? "{\"status\":\"expired\"}"
                              : "{\"status\":\"failed\"}";
}
