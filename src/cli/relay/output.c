/* SPDX-License-Identifier: MIT */
/* See output.h. */
#include "relay/output.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "inbox/replies/reply_store.h"
#include "outbox/profile_store.h"
#include "outbox/writer.h"
#include "postbag/stats.h"
#include "postbag/transport.h"
#include "schema/meta_keys.h"

void output_route_init(struct output_route *route, const struct postbag *engine,
    const struct postbag_config *c)
{
    route->engine = engine;
    route->is_raw = c->envelope != NULL && strcmp(c->envelope, "raw") == 0;
    (void)snprintf(route->dest, sizeof(route->dest), "%s",
        c->dest != NULL ? c->dest : "main");
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Cuts the payload to at most `most` bytes, but not inside a UTF-8 character.  The
 * remainder is no longer a document of its content type. */
static void cut(struct postbag_message *m, size_t most)
{
    const unsigned char *bytes = m->payload;
    size_t len = most;

    if (m->payload_len <= most)
        return;
    while (len > 0 && most - len < 3 && (bytes[len] & 0xc0) == 0x80)
        len--;
    int is_utf8 = postbag__utf8_is_valid(m->payload, len);
    m->payload_len = is_utf8 ? len : most;
    m->is_text = postbag_is_mqtt_text(m->payload, m->payload_len) != 0;
    m->content_type = is_utf8 ? "text/plain" : "application/octet-stream";
    m->headers = "{\"truncated\":\"true\"}";
}

/* Returns an upper bound on the payload's size in the JSON envelope of MQTT 3.1.1. */
static size_t wrapped_size(const struct postbag_message *m)
{
    const unsigned char *bytes = m->payload;
    size_t base64 = (m->payload_len + 2) / 3 * 4;
    size_t escaped = m->payload_len;

    if (!postbag__utf8_is_valid(m->payload, m->payload_len))
        return base64;
    for (size_t i = 0; i < m->payload_len; i++)
        if (bytes[i] < 0x20 || bytes[i] == '"' || bytes[i] == '\\')
            escaped += strchr("\b\f\n\r\t\"\\", bytes[i]) != NULL ? 1 : 5;
    /* The outbox counts a blob as base64, and a content type can cause that form. */
    return escaped > base64 || (m->is_text && m->content_type == NULL) ? escaped
                                                                       : base64;
}

/* Returns an upper bound on the bytes of a reply's packet besides the payload.  The
 * correlation data is sent twice, and it and the id may be in hex. */
static size_t overhead(const struct postbag_command *cmd)
{
    return POSTBAG__ENVELOPE_BYTES + strlen(cmd->response_topic) +
           (cmd->headers != NULL ? strlen(cmd->headers) : 0) +
           3 * cmd->correlation_len + 2 * cmd->id_len;
}

/* Cuts the reply to the packet size that the broker and its profile allow. */
static int fit_packet(const struct output_route *route, struct db *db,
    const struct postbag_command *cmd, struct postbag_message *m)
{
    struct postbag_stats link = {.struct_size = sizeof(link)};
    const struct postbag_profile *profile;
    int err = postbag__profile_read(db, route->dest, &profile);

    if (err == POSTBAG_OK)
        err = postbag_stats(route->engine, &link);
    if (err != POSTBAG_OK)
        return err;
    size_t packet = least(link.max_packet != 0 ? link.max_packet : SIZE_MAX,
        profile->max_packet != 0 ? profile->max_packet : SIZE_MAX);
    int is_wrapped =
        profile->no_mqtt5 || (link.mqtt_version != 5 && !route->is_raw);
    /* The overhead is an estimate, so it may exceed a small packet that would do. */
    size_t room = packet - least(overhead(cmd), packet - packet / 8);

    for (;;) {
        size_t size = is_wrapped ? wrapped_size(m) : m->payload_len;

        if (size <= room)
            return POSTBAG_OK;
        cut(m, (size_t)((uint64_t)m->payload_len * room / size));
    }
}

/* The inbox stores no long reply, so a cut reply is cut further for repeats. */
static int store_for_repeats(struct postbag_writer *w,
    const struct postbag_command *cmd, struct postbag_message m)
{
    struct postbag_id id;

    if (m.payload_len <= POSTBAG_RESULT_MAX)
        return POSTBAG_OK;
    cut(&m, POSTBAG_RESULT_MAX);
    int err = postbag_id_new(w->port, &id);
    return err == POSTBAG_OK
               ? postbag__reply_store(&w->db, cmd->arrival, &m, &id)
               : err;
}

int output_reply(const struct output_route *route, struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *whole,
    size_t most_bytes, int *is_cut_out)
{
    struct postbag_message m = *whole;
    int64_t max_payload = POSTBAG_RESULT_MAX;

    *is_cut_out = 0;
    if (cmd->response_topic == NULL)
        return POSTBAG_OK;
    int err = SQL_FIND(&w->db,
        "SELECT value FROM main.outbox_meta WHERE key = '" META_MAX_PAYLOAD "'",
        SQL_TO(&max_payload));
    if (err < 0)
        return err;
    cut(&m, least(most_bytes, (size_t)max_payload));
    err = fit_packet(route, &w->db, cmd, &m);
    if (err == POSTBAG_OK)
        err = postbag_reply_or_keep(w, cmd, &m);
    *is_cut_out = m.payload_len < whole->payload_len;
    return err == POSTBAG_OK && *is_cut_out ? store_for_repeats(w, cmd, m)
                                            : err;
}
