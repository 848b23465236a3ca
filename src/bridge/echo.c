/* SPDX-License-Identifier: MIT */
#include "bridge/echo.h"

#include <string.h>

#include "bridge/frame.h"

int echo_needs_mark(
    const struct bridge_context *ctx, const struct route *r, const char *topic)
{
    for (const struct route *any = ctx->routes.first; any != NULL;
         any = any->next)
        if ((any != r || r->options.mark_incoming || r->local.may_echo) &&
            routes_take(&ctx->routes, any, LOCAL, topic))
            return 1;
    return 0;
}

static int starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

int echo_has_looped(
    const struct store *s, const struct route *r, const struct postbag_frame *f)
{
    const char *prefix =
        r->options.has_prefix ? r->options.rules.list[0].prefix[REMOTE] : NULL;

    if (frame_own_property(f, s->stream) != NULL ||
        store_is_relay_topic(s, f->topic))
        return 1;
    /* Forwarding adds `prefix` to each topic.  A local topic may begin with the
     * prefix once by coincidence.  But if it begins with the prefix twice, the
     * message has gone round a forwarding loop. */
    return prefix != NULL && starts_with(f->topic, prefix) &&
           starts_with(f->topic + strlen(prefix), prefix);
}

/* Compares `f` with the outbox row that is named by `sequence`, an attribute of
 * `f`.  Returns 1 if topic and payload both match, 0 if not, and -1 if the row is
 * gone or cannot be read.
 *
 * The attribute alone does not prove that `f` is ours, since a reply may copy the
 * attribute. */
static int equals_row(
    struct store *s, const struct postbag_frame *f, const char *sequence)
{
    int64_t is_equal = 0;
    int found = SQL_FIND(&s->db,
        "SELECT topic = ?2 AND CAST(payload AS BLOB) = ?3 FROM outbox"
        " WHERE seq = CAST(substr(?1, 34) AS INTEGER)",
        SQL_TEXT(sequence), SQL_TEXT(f->topic),
        SQL_BLOB(f->payload, f->payload_len), SQL_TO(&is_equal));

    return found == 1 ? is_equal != 0 : -1;
}

int echo_returns(struct bridge_context *ctx, const struct postbag_frame *f,
    const char *local)
{
    const char *sequence = frame_own_property(f, ctx->store.stream);
    int is_same = sequence != NULL ? equals_row(&ctx->store, f, sequence) : 0;
    struct mapping to;

    for (const struct route *r = ctx->routes.first; is_same != 0 && r != NULL;
         r = r->next)
        if (routes_map(&ctx->routes, r, LOCAL, local, &to) == MATCH_CROSSES &&
            mapping_equals(&to, f->topic))
            return 1;
    /* The current rules do not show that we sent `f`.  But we may have sent it
     * under a rule that has since been removed.  So count `f` as our own message if
     * both of these are true:
     * - `f` equals the outbox row that is named by `sequence`.
     * - No current rule can send to f->topic. */
    return is_same == 1 &&
           routes_count(&ctx->routes, NULL, LOCAL, RULE_REACHES, f->topic) == 0;
}
