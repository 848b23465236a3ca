/* SPDX-License-Identifier: MIT */
/* Decides whether a row is sent as a CloudEvent, and whether it needs a receipt. */
#include "outbox/wire_form.h"

#include <string.h>

#include "base/topicfilter.h"

/* If `text` begins with `start`, returns the rest of `text`.  Otherwise returns
 * NULL. */
static const char *after(const char *text, const char *start)
{
    size_t len = strlen(start);

    return text != NULL && strncmp(text, start, len) == 0 ? text + len : NULL;
}

int postbag__is_forwarded(const struct row *row)
{
    return after(row->headers, FORWARDED) != NULL;
}

int postbag__is_raw(const char *raw_topics, const struct row *row)
{
    return after(row->headers, FORWARDED "\"own") != NULL ||
           postbag__filters_match(raw_topics, row->topic);
}

/* Returns 1 if wrapping the payload in a JSON envelope would change its meaning.
 * For example, an empty retained payload deletes the topic's retained message
 * (MQTT 3.1.1, 3.3.1.3). */
static int must_stay_bare(const struct wire_rules *rules, const struct row *row)
{
    return postbag__profile_rule(rules->profile, row->topic)->is_fixed_format ||
           (row->retain && row->payload_len == 0) || postbag__is_forwarded(row);
}

int postbag__is_event(const struct wire_rules *rules, const struct row *row)
{
    return !postbag__is_raw(rules->raw_topics, row) &&
           (rules->mqtt_version != 4 || !must_stay_bare(rules, row));
}

/* Returns 1 if a forwarded message cannot get a receipt.  That is the case if it
 * has either of these user properties:
 * - "sequence", with any value;
 * - "source", with a value other than ours (the parameter `source`, if that is not NULL).
 *
 * Such a property replaces Postbag's attribute of the same name.  The back end
 * would record the message under the property's value, and so could never confirm
 * our row.
 *
 * In `headers`, each property has the form ,"N:name":"value". */
static int has_foreign_name(const char *headers, const char *source)
{
    for (const char *at = headers; (at = strstr(at, ",\"")) != NULL; at++) {
        const char *name = at + 2 + strspn(at + 2, "0123456789");
        const char *value = after(name, ":source\":\"");

        if (after(name, ":sequence\":") != NULL ||
            (value != NULL && source != NULL &&
                after(after(value, source), "\"") == NULL))
            return 1;
    }
    return 0;
}

int postbag__has_own_sequence(const struct row *row)
{
    return postbag__is_forwarded(row) && has_foreign_name(row->headers, NULL);
}

int postbag__needs_receipt(
    const struct wire_rules *rules, const struct row *row)
{
    return postbag__filters_match(rules->receipt_topics, row->topic) &&
           postbag__is_event(rules, row) &&
           !(postbag__is_forwarded(row) &&
               has_foreign_name(row->headers, rules->source));
}

int postbag__wire_rules_equal(
    const struct wire_rules *a, const struct wire_rules *b)
{
    return strcmp(a->raw_topics, b->raw_topics) == 0 &&
           strcmp(a->receipt_topics, b->receipt_topics) == 0 &&
           strcmp(a->source, b->source) == 0 && a->profile == b->profile &&
           a->mqtt_version == b->mqtt_version;
}
