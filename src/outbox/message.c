/* SPDX-License-Identifier: MIT */
/* Validates a message before it is inserted.  It checks what the SQL triggers
 * cannot check (UTF-8), and what they would report less clearly. */
#include "outbox/message.h"

#include <string.h>

#include "base/error.h"
#include "base/utf8.h"
#include "postbag/transport.h"

enum { STRING_MAX = 65535 }; /* see section 1.5.4 of the MQTT 5 standard */

static int check_text(
    const char *field, const char *text, struct postbag_fault *why)
{
    size_t len = strlen(text);

    if (len > STRING_MAX)
        return postbag__fail(why, POSTBAG_EINVAL,
            "%s has %zu bytes, MQTT allows 65535", field, len);
    if (postbag_is_mqtt_text(text, len))
        return POSTBAG_OK;
    if (!postbag__utf8_is_valid(text, len))
        return postbag__fail(
            why, POSTBAG_EINVAL, "%s is not well-formed UTF-8", field);
    /* Control characters are allowed only in `headers`, because JSON may have
     * line ends between its tokens. */
    if (strcmp(field, "headers") != 0)
        return postbag__fail(
            why, POSTBAG_EINVAL, "%s has a control character", field);
    return POSTBAG_OK;
}

static int check_topic(const char *topic, struct postbag_fault *why)
{
    if (topic == NULL || topic[0] == '\0')
        return postbag__fail(why, POSTBAG_EINVAL, "topic is empty");
    if (strpbrk(topic, "+#") != NULL)
        return postbag__fail(
            why, POSTBAG_EINVAL, "topic must not contain + or #");
    return check_text("topic", topic, why);
}

static int check_texts(
    const struct postbag_message *m, struct postbag_fault *why)
{
    const struct {
        const char *field, *text;
    } all[] = {
        {"key", m->key},
        {"type", m->type},
        {"content_type", m->content_type},
        {"headers", m->headers},
        {"dest", m->dest},
        {"coalesce", m->coalesce},
    };

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        int err = all[i].text == NULL
                      ? POSTBAG_OK
                      : check_text(all[i].field, all[i].text, why);

        if (err != POSTBAG_OK)
            return err;
    }
    return POSTBAG_OK;
}

int postbag__message_check(
    const struct postbag_message *m, struct postbag_fault *why)
{
    int err = check_topic(m->topic, why);

    if (err == POSTBAG_OK)
        err = check_texts(m, why);
    if (err != POSTBAG_OK)
        return err;
    if (m->payload == NULL && m->payload_len != 0)
        return postbag__fail(
            why, POSTBAG_EINVAL, "payload is NULL but has a length");
    if (m->is_text && m->payload_len != 0 &&
        !postbag__utf8_is_valid(m->payload, m->payload_len))
        return postbag__fail(
            why, POSTBAG_EINVAL, "payload is marked as text but is not UTF-8");
    if (m->priority > 3)
        return postbag__fail(why, POSTBAG_EINVAL, "priority must be 0..3");
    if (m->ttl_ms < 0 || m->key_version < 0)
        return postbag__fail(
            why, POSTBAG_EINVAL, "ttl_ms and key_version must not be negative");
    return POSTBAG_OK;
}
