/* SPDX-License-Identifier: MIT */
/* Carries out the server's requests, whose format is in docs/wire-format.md.  A
 * request runs again if the process dies before its reply is stored, so each
 * operation is safe to repeat. */
#include <stdio.h>
#include <string.h>

#include "admin/admin.h"
#include "admin/resend_store.h"
#include "base/error.h"
#include "base/lesser.h"
#include "inbox/arguments.h"
#include "inbox/command_id.h"
#include "inbox/withdrawal/withdrawal.h"
#include "postbag/inbox.h"
#include "schema/meta_keys.h"

enum { MOST_LISTED = 10 };

struct request {
    struct postbag_admin *admin;
    struct dest dest;
    const char *consumer, *source;
    const char *json; /* the arguments */
    /* The operation's only argument, as a number and as text; 0 and "" if absent. */
    int64_t number;
    char text[48];
    char *reply;
    size_t size; /* the most bytes of the reply, with its NUL */
};

/* ---- replies ---- */

/* Takes the reply from a query that has returned `err`, and finishes the query. */
static int take_reply(struct request *r, struct stmt *s, int err)
{
    const char *text = err == POSTBAG_OK ? postbag__col_string(s, 0) : "";

    if ((size_t)snprintf(r->reply, r->size, "%s", text) >= r->size)
        err = postbag__fail(&r->dest.db->fault, POSTBAG_ETOOBIG,
            "the reply exceeds max_payload");
    postbag__finish(s);
    return err;
}

static int reply_count(struct request *r, const char *name, int64_t n, int err)
{
    (void)snprintf(r->reply, r->size, "{\"%s\":%lld}", name, (long long)n);
    return err;
}

/* ---- inspect ---- */

/* These give a JSON array of the first ?2 rows. */
#define LIST(members, rows) \
    "json((SELECT json_group_array(json(entry)) FROM (SELECT" \
    " json_object(" members ") entry FROM " rows " LIMIT ?2)))"
#define DETAILS \
    " 'topic', substr(topic, 1, 200), 'state', state," \
    " 'reason', substr(error, 1, 200), 'attempts', attempts, 'time_ms',"
#define MESSAGES(which) \
    LIST("'id', lower(printf('%.8s-%.4s-%.4s-%.4s-%s', hex(id)," \
         " substr(hex(id), 9), substr(hex(id), 13), substr(hex(id), 17)," \
         " substr(hex(id), 21)))," DETAILS " created_ms", \
        "outbox_held WHERE dest = ?1 AND " which)
#define COMMANDS(which) \
    LIST("'id', substr(iif(typeof(id) = 'blob', lower(hex(id)), id)," \
         " 1, 64)," DETAILS " received_ms", \
        which)
/* The requests themselves, whose consumer is ?3, are left out. */
#define DEAD "inbox WHERE state = 'dead' AND consumer <> ?3"
#define DUE "inbox WHERE state IN ('due', 'deferred') AND consumer <> ?3"

static int describe(struct request *r, const struct postbag_status *n, int most)
{
    struct stmt s;
    /* clang-format off */
    int err = SQL_GET_ROW(r->dest.db, &s,
        "SELECT json_object('counts', json_object('pending', ?4, 'held', ?5,"
        "  'dead', ?6, 'dropped', ?7, 'unconfirmed', ?8,"
        "  'due_commands', (SELECT count(*) FROM " DUE "),"
        "  'dead_commands', (SELECT count(*) FROM " DEAD ")),"
        " 'dead', " MESSAGES("state = 'dead' ORDER BY seq DESC") ","
        " 'blocked', " MESSAGES("state IN ('retry', 'suspect')"
            " AND error NOT NULL ORDER BY state DESC, attempts DESC, seq") ","
        " 'dead_commands', " COMMANDS(DEAD " ORDER BY arrival DESC") ","
        " 'due_commands', " COMMANDS(DUE " ORDER BY +arrival") ","
        " 'losses', " LIST(
            "'reason', reason, 'messages', sum(n), 'time_ms', max(at_ms)",
            "outbox_lost WHERE dest = ?1 AND n > 0 GROUP BY reason") ")",
        SQL_TEXT(r->dest.name), SQL_INT(most), SQL_TEXT(r->consumer),
        SQL_INT(n->pending), SQL_INT(n->held), SQL_INT(n->dead),
        SQL_INT(n->dropped), SQL_INT(n->unconfirmed));
    /* clang-format on */

    return take_reply(r, &s, err);
}

static int inspect(struct request *r)
{
    struct postbag_status status = {.struct_size = sizeof(status)};
    int64_t max_payload = 0;
    int err = postbag_admin_status(r->admin, r->dest.name, &status);

    if (err == POSTBAG_OK)
        err = SQL_GET(r->dest.db,
            "SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "'",
            SQL_TO(&max_payload));
    if (err != POSTBAG_OK)
        return err;
    r->size =
        (size_t)lesser(POSTBAG_ANSWER_SIZE - 1, greater(max_payload, 0)) + 1;
    for (int most = MOST_LISTED;; most /= 2) {
        err = describe(r, &status, most);
        if (err != POSTBAG_ETOOBIG || most == 0)
            return err;
    }
}

/* ---- changes ---- */

static int requeue(struct request *r)
{
    int64_t count = 0;
    int err = postbag_admin_requeue(r->admin, r->dest.name, 0, NULL, &count);

    return reply_count(r, "requeued", count, err);
}

/* A message is named by its id, because a restored gateway reuses a seq. */
static int discard(struct request *r)
{
    struct postbag_id id;

    if (postbag_id_parse(&id, r->text) != POSTBAG_OK)
        return postbag__fail(&r->dest.db->fault, POSTBAG_EINVAL,
            "discard needs a message's id, as inspect shows it");
    int err = postbag_admin_discard(r->admin, r->dest.name, 0, &id);
    return reply_count(r, "discarded", err == POSTBAG_OK,
        err == POSTBAG_ENOTFOUND ? POSTBAG_OK : err);
}

static int dismiss(struct request *r)
{
    int64_t count = 0;
    int err = postbag_admin_inbox_discard(r->admin, NULL, &count);

    return reply_count(r, "dismissed", count, err);
}

/* keep_rows (?4) leaves a quiet lane's last rows for ever, so they prove nothing
 * about other lanes unless keep_s (?5) covers them.  The order is by seq, because
 * an alarm can have overtaken rows that are now purged. */
#define OLDEST_MS \
    "(SELECT at_ms FROM outbox_acks WHERE dest = ?1 AND at_ms >= ?3 AND" \
    " (?4 = 0 OR ?6 - at_ms BETWEEN 0 AND ?5 * 1000 - 1 OR upto + ?4 >=" \
    " (SELECT max(acked) FROM outbox_cursor WHERE dest = ?1)) ORDER BY upto)"
/* Coalescing and limits delete rows too.  Gaps in the log count as purged unless
 * those drops explain them exactly.  The first test avoids reading an old log. */
#define IS_PURGED \
    "(SELECT iif((SELECT min(seq) FROM outbox) - first_seq > drops" \
    " OR (SELECT max(seq) FROM outbox) - first_seq + 1" \
    "  - (SELECT count(*) FROM outbox WHERE seq >= first_seq)" \
    "  NOT IN (0, drops), 'true', 'false')" \
    " FROM outbox_dest, (SELECT total(n) AS drops FROM outbox_lost" \
    "  WHERE dest = ?1 AND (NOT exact OR reason = 'limit')) WHERE name = ?1)"

static int resend(struct request *r)
{
    const struct postbag_port *port = r->admin->port;
    struct postbag_status status = {.struct_size = sizeof(status)};
    int64_t keep_rows = 0;
    int64_t keep_s = 0;
    struct stmt s;
    int err = postbag__resend(&r->dest, r->number);

    if (err == POSTBAG_OK)
        err = postbag_admin_status(r->admin, r->dest.name, &status);
    if (err == POSTBAG_OK &&
        postbag__has_column(r->dest.db, "outbox_retention", "keep_rows"))
        err = SQL_GET(r->dest.db,
            "SELECT max(keep_rows), max(keep_s) FROM outbox_retention",
            SQL_TO(&keep_rows), SQL_TO(&keep_s));
    if (err != POSTBAG_OK)
        return err;
    err = SQL_GET_ROW(r->dest.db, &s,
        "SELECT json_object('messages', ?2, 'oldest_ms', " OLDEST_MS
        ", 'purged', json(" IS_PURGED "))",
        SQL_TEXT(r->dest.name), SQL_INT(status.unconfirmed),
        SQL_INT(POSTBAG_CLOCK_IS_SET_MS), SQL_INT(keep_rows), SQL_INT(keep_s),
        SQL_INT(port->wall_ms(port->ctx)));
    return take_reply(r, &s, err);
}

static int withdraw(struct request *r)
{
    static const char *const replies[] = {[WITHDRAWAL_DONE] = "\"withdrawn\"",
        [WITHDRAWAL_STORED] = "\"stored\"",
        [WITHDRAWAL_RUNNING] = "\"stored\",\"running\":true",
        [WITHDRAWAL_CHANGED] = "\"unknown\",\"reason\":\"changed\"",
        [WITHDRAWAL_PRUNED] = "\"unknown\",\"reason\":\"pruned\"",
        [WITHDRAWAL_UNCERTAIN] = "\"unknown\",\"reason\":\"identity\""};
    const struct withdrawal w = {r->dest.name, r->source, r->json,
        postbag__moment_now(r->admin->port, r->admin->boot)};
    /* The inbox would store a longer id as a hash. */
    int result = SQL_FIND(r->dest.db,
        "SELECT 1 FROM json_each(?1) WHERE key = 'id' AND ?2 <> ''"
        " AND length(CAST(value AS BLOB)) BETWEEN 1 AND ?3"
        " AND (SELECT count(*) FROM json_each(?1)) = 3",
        SQL_TEXT(r->json), SQL_TEXT(r->source), SQL_INT(IDENTITY_MAX));

    if (result == 0)
        return postbag__fail(&r->dest.db->fault, POSTBAG_EINVAL,
            "withdraw needs a source, and a command's id, topic and mark");
    if (result < 0 || (result = postbag__withdraw(r->dest.db, &w)) < 0)
        return result;
    (void)snprintf(r->reply, r->size, "{\"command\":%s}", replies[result]);
    return POSTBAG_OK;
}

/* ---- choosing the operation ---- */

static const struct operation {
    const char *name;
    int (*run)(struct request *r);
    const char *arguments; /* a JSON object of their JSON types */
} operations[] = {
    {"inspect", inspect, "{}"},
    {"requeue", requeue, "{}"},
    {"discard", discard, "{\"id\":\"text\"}"},
    {"dismiss", dismiss, "{}"},
    {"resend", resend, "{\"since_ms\":\"integer\"}"},
    {"withdraw", withdraw,
        "{\"id\":\"text\",\"topic\":\"text\",\"mark\":\"text\"}"},
};

/* An unknown argument is refused, since it may be meant to narrow the request. */
static int run(struct request *r, const struct operation *o, const char *json)
{
    struct stmt s;
    int found = SQL_SELECT(r->dest.db, &s,
        "SELECT * FROM (SELECT max(given.value), count(*) n,"
        " count(DISTINCT wanted.key) known FROM json_each(?1) given"
        " LEFT JOIN json_each(?2) wanted"
        " ON wanted.key = given.key AND wanted.value = given.type)"
        " WHERE json_type(?1) = 'object' AND n = known",
        SQL_TEXT(json), SQL_TEXT(o->arguments));

    r->json = json;
    if (found == 1) {
        r->number = postbag__col_i64(&s, 0);
        (void)snprintf(
            r->text, sizeof(r->text), "%s", postbag__col_string(&s, 0));
    }
    postbag__finish(&s);
    if (found == 0)
        return postbag__fail(&r->dest.db->fault, POSTBAG_EINVAL,
            "%s does not take these arguments", o->name);
    return found == 1 ? o->run(r) : found;
}

static int choose(struct request *r, const char *topic, const char *json)
{
    const char *slash = strrchr(topic, '/');

    for (size_t i = 0; i < sizeof(operations) / sizeof(*operations); i++)
        if (slash != NULL && strcmp(slash + 1, operations[i].name) == 0)
            return run(r, &operations[i], json);
    return postbag__fail(&r->dest.db->fault, POSTBAG_EINVAL,
        "this gateway's release does not know the request");
}

int postbag_admin_answer(struct postbag_admin *a, const char *dest,
    const struct postbag_command *request, char reply[POSTBAG_ANSWER_SIZE])
{
    struct request r = {.admin = a,
        .dest = {.db = &a->db, .name = postbag__admin_dest(dest)},
        .consumer = request->consumer,
        .source = request->source,
        .reply = reply,
        .size = POSTBAG_ANSWER_SIZE};
    struct arena json = {0};
    struct stmt s;
    int err = postbag__admin_writable(a);

    reply[0] = '\0';
    if (err == POSTBAG_OK)
        err = postbag__arguments_read(&a->db, request, &json);
    if (err == POSTBAG_OK)
        err = choose(&r, request->topic, json.bytes);
    postbag__arena_free(&json);
    if (err != POSTBAG_EINVAL && err != POSTBAG_ESTATE &&
        err != POSTBAG_ETOOBIG)
        return err;
    err = SQL_GET_ROW(&a->db, &s, "SELECT json_object('error', ?1)",
        SQL_TEXT(a->db.fault.text));
    return take_reply(&r, &s, err);
}
