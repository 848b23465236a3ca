/* SPDX-License-Identifier: MIT */
/* Fuzzes the code that wraps an outbox row in its envelope. The code must either
 * refuse the row or build an MQTT message that carries the row's payload and id.
 * Each message is built twice, and both results are checked. */
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "frames.h"
#include "inbox/identity/identity.h"
#include "outbox/wire_form.h"
#include "postbag/linux.h"
#include "sender/envelope/envelope.h"

static void feed_row(struct feed *f, struct row *r)
{
    memset(r, 0, sizeof(*r));
    r->seq = feed_i64(f) & INT64_MAX;
    r->topic = feed_text(f);
    r->topic_len = strlen(r->topic);
    r->key = feed_maybe(f);
    r->type = feed_maybe(f);
    r->content_type = feed_maybe(f);
    r->headers = feed_maybe(f);
    r->is_text = feed_byte(f) & 1;
    r->key_version = feed_i64(f);
    r->ttl_ms = feed_i64(f) & INT64_MAX;
    r->created_ms = feed_i64(f);
    r->mono_ms = feed_i64(f);
    r->boot[0] = feed_byte(f) & 1;
    r->is_replay = feed_byte(f) & 1;
    memset(r->id.b, 0x5a, sizeof(r->id.b));
    r->payload = r->is_text ? (const void *)feed_text(f)
                            : feed_bytes(f, &r->payload_len);
    if (r->is_text)
        r->payload_len = strlen(r->payload);
}

static void check_texts(const struct postbag_frame *f)
{
    MUST(postbag__utf8_is_valid(f->topic, strlen(f->topic)));
    for (size_t i = 0; i < f->property_count; i++) {
        const struct postbag_property *p = &f->properties[i];

        MUST(postbag__utf8_is_valid(p->name, strlen(p->name)));
        MUST(postbag__utf8_is_valid(p->value, strlen(p->value)));
    }
    MUST(postbag__frame_size(f) >= strlen(f->topic) + f->payload_len);
}

/* ---- checks of the message that was built ------------------------------ */

static int is_same(sqlite3_stmt *s, int column, const struct row *r)
{
    const void *bytes = sqlite3_column_blob(s, column);

    return (size_t)sqlite3_column_bytes(s, column) == r->payload_len &&
           memcmp(bytes, r->payload, r->payload_len) == 0;
}

/* Decodes `text` without the product's help, and compares it with the payload. */
static void check_base64(const char *text, const struct row *r)
{
    static const char digits[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    const uint8_t *payload = r->payload;
    size_t len = 0;
    unsigned bits = 0;
    unsigned count = 0;

    MUST(strlen(text) == (r->payload_len + 2) / 3 * 4);
    for (; *text != '\0' && *text != '='; text++) {
        const char *digit = strchr(digits, *text);

        MUST(digit != NULL);
        bits = (bits & 0xff) << 6 | (unsigned)(digit - digits);
        count += 6;
        if (count < 8)
            continue;
        count -= 8;
        MUST(len < r->payload_len && payload[len] == (uint8_t)(bits >> count));
        len++;
    }
    MUST(len == r->payload_len);
}

/* Checks that the payload is a CloudEvents JSON document with the row's id and
 * payload. As for a receiver, `datacontenttype` says whether `data` is JSON. */
static void check_json(const struct postbag_frame *f, const struct row *r)
{
    enum { ID, MEMBERS, BASE64, IS_JSON, IS_SAME_JSON, TEXT };
    static sqlite3_stmt *s;
    const char *id = "5a5a5a5a-5a5a-5a5a-5a5a-5a5a5a5a5a5a";

    if (s == NULL)
        MUST(sqlite3_prepare_v2(fuzz_db()->handle,
                 "SELECT ?1 ->> '$.id', (?1 -> '$.data' NOT NULL)"
                 " + (?1 -> '$.data_base64' NOT NULL), ?1 ->> '$.data_base64',"
                 " lower(rtrim(substr(type, 1, instr(type, ';') - 1)))"
                 "  GLOB '*[/+]json',"
                 " iif(json_valid(?2), ?1 -> '$.data' = json(?2), 0),"
                 " iif(json_type(?1, '$.data') = 'text', ?1 ->> '$.data', '')"
                 " FROM (SELECT ifnull(?1 ->> '$.datacontenttype',"
                 "  'application/json') || ';' AS type)",
                 -1, &s, NULL) == SQLITE_OK);
    MUST(sqlite3_bind_text(s, 1, f->payload, (int)f->payload_len,
             SQLITE_STATIC) == SQLITE_OK);
    MUST(sqlite3_bind_text(s, 2, r->payload, (int)r->payload_len,
             SQLITE_STATIC) == SQLITE_OK);
    MUST(sqlite3_step(s) == SQLITE_ROW);
    MUST(strcmp((const char *)sqlite3_column_text(s, ID), id) == 0);
    MUST(sqlite3_column_int(s, MEMBERS) == (r->payload_len > 0));
    if (sqlite3_column_type(s, BASE64) != SQLITE_NULL)
        check_base64((const char *)sqlite3_column_text(s, BASE64), r);
    else if (r->payload_len > 0)
        MUST(sqlite3_column_int(s, IS_JSON)
                 ? sqlite3_column_int(s, IS_SAME_JSON)
                 : is_same(s, TEXT, r));
    (void)sqlite3_reset(s);
}

/* Checks the id that Postbag's inbox would extract if it received this message. */
static void check_id(const struct postbag_frame *f, enum envelope_kind kind)
{
    static struct identifier *by_property;
    static struct identifier *by_member;
    static int is_open;
    int is_structured = kind == ENVELOPE_CLOUDEVENTS && f->property_count == 0;
    struct identity i;

    if (!is_open) {
        MUST(postbag__identifier_open(&by_property, fuzz_db(),
                 postbag_linux_port(), "id", "dead", 0) == POSTBAG_OK);
        MUST(postbag__identifier_open(&by_member, fuzz_db(),
                 postbag_linux_port(), "json:$.id", "dead", 0) == POSTBAG_OK);
        is_open = 1;
    }
    if (kind == ENVELOPE_RAW ||
        (kind != ENVELOPE_CLOUDEVENTS && f->property_count == 0))
        return;
    MUST(postbag__identify(is_structured ? by_member : by_property, f, &i) ==
         POSTBAG_OK);
    MUST(i.found && i.id_is_text && i.id_len == 36);
    MUST(memcmp(i.id, "5a5a5a5a-5a5a", 13) == 0);
}

static void check_frame(const struct postbag_frame *f, const struct row *r,
    enum envelope_kind kind, unsigned version)
{
    const struct topic_rule *rule =
        postbag__profile_rule(postbag_profile_find("any"), r->topic);

    /*
     * Two kinds of message get no envelope, so check them as ENVELOPE_RAW:
     *
     * - an MQTT 3.1.1 message on a topic whose payload format the profile fixes;
     * - a message forwarded from another broker, which may have its own id.
     */
    if ((version == 4 && rule->is_fixed_format) || postbag__is_forwarded(r))
        kind = ENVELOPE_RAW;
    MUST(strcmp(f->topic, r->topic) == 0);
    check_texts(f);
    if (version == 4 && kind == ENVELOPE_CLOUDEVENTS)
        check_json(f, r);
    else
        MUST(f->payload_len == r->payload_len &&
             (f->payload_len == 0 ||
                 memcmp(f->payload, r->payload, f->payload_len) == 0));
    check_id(f, kind);
}

/* ---- the target -------------------------------------------------------- */

static void build(struct envelope *e, const struct row *r, unsigned version)
{
    static const struct moment now = {
        .wall_ms = INT64_C(1800000000000), .mono_ms = 60000};
    struct postbag_frame f;
    size_t len;
    int err = postbag__envelope_build(e, r, version, &now, &f);

    MUST(err == POSTBAG_OK || err == POSTBAG_EINVAL);
    if (err != POSTBAG_OK)
        return;
    check_frame(&f, r, e->kind, version);
    len = postbag__frame_size(&f);
    MUST(postbag__envelope_build(e, r, version, &now, &f) == POSTBAG_OK);
    MUST(postbag__frame_size(&f) == len);
    check_frame(&f, r, e->kind, version);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct envelope all[3];
    static int is_open;
    struct feed f;
    struct row r;

    for (int i = 0; !is_open && i < 3; i++) {
        MUST(postbag__envelope_open(&all[i], fuzz_db()) == POSTBAG_OK);
        all[i].kind = (enum envelope_kind)i;
        all[i].source = "/gw/7";
    }
    is_open = 1;
    feed_begin(&f, data, size);
    feed_row(&f, &r);
    for (int i = 0; i < 3; i++) {
        build(&all[i], &r, 4);
        build(&all[i], &r, 5);
    }
    feed_end(&f);
    return 0;
}
