/* SPDX-License-Identifier: MIT */
/* See config.h. */
#include "ini/config.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void *config_field(const struct config *c, const struct option_row *o)
{
    const char *base = strcmp(o->section, "mqtt") == 0
                           ? (const char *)&c->mqtt
                           : (const char *)&c->engine;

    return (void *)(uintptr_t)(base + o->offset);
}

void *config_section_field(const struct section *s, const struct option_row *o)
{
    return (void *)(uintptr_t)((const char *)&s->keys + o->offset);
}

int config_append(struct config *c, const char *text, size_t len)
{
    if (len > sizeof(c->texts) - c->used)
        return 0;
    memcpy(c->texts + c->used, text, len);
    c->used += len;
    return 1;
}

void config_drop_will(struct postbag_paho_config *mqtt)
{
    mqtt->will_topic = NULL;
    mqtt->will_payload = NULL;
    mqtt->will_retain = 0;
    mqtt->will_delay_s = 0;
}

struct postbag_paho_config config_inbound_mqtt(
    const struct config *c, char id[INBOUND_ID_BYTES])
{
    struct postbag_paho_config mqtt = c->mqtt;

    (void)snprintf(id, INBOUND_ID_BYTES, "%s-commands", mqtt.client_id);
    mqtt.client_id = c->inbound_client_id != NULL ? c->inbound_client_id : id;
    /* Only the connection that sends has a last will. */
    config_drop_will(&mqtt);
    return mqtt;
}

void config_wipe(struct config *c)
{
    explicit_bzero(c->texts, c->used);
}

/* ---- queries ---- */

int config_has_receipts(const struct config *c)
{
    const char *topic = c->engine.receipt_topic;

    return topic != NULL && topic[0] != '\0' &&
           strcmp(topic, POSTBAG_NO_RECEIPTS) != 0;
}

int config_count(const struct config *c, enum section_type type)
{
    int count = 0;

    for (int i = 0; i < c->section_count; i++)
        count += c->sections[i].type == type;
    return count;
}

int config_uses_variable(const struct config *c, const char *key)
{
    return c->uses_variable[option_among(option_rows, OPTION_COUNT, key) -
                            option_rows];
}

int config_has_single_connection(const struct config *c)
{
    const struct postbag_profile *profile =
        c->engine.profile != NULL ? postbag_profile_find(c->engine.profile)
                                  : NULL;

    return c->engine.single_connection ||
           (profile != NULL && profile->one_connection);
}

/* ---- messages ---------------------------------------------------------- */

int config_report(const struct config *c, int err, const char *format, ...)
{
    char text[512];
    const struct postbag_log_line line = {
        err == POSTBAG_OK ? POSTBAG_LOG_WARNING : POSTBAG_LOG_ERROR, err, 0,
        text};
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    c->log(c->log_ctx, &line);
    return err;
}

/* Finds the option by its name in the fault's text.  When the library refuses an
 * option, that text begins with "NAME" or "option NAME". */
int config_line_of(const struct config *c, const struct postbag_fault *why)
{
    const char *name = why->text;

    if (strncmp(name, "option ", strlen("option ")) == 0)
        name += strlen("option ");
    const struct span key = {name, strcspn(name, ": ")};
    for (int i = 0; why->code == POSTBAG_EINVAL && i < OPTION_COUNT; i++)
        if (c->lines[i] != 0 && span_is(key, option_rows[i].name))
            return c->lines[i];
    return 0;
}

int config_report_fault(
    const struct config *c, const char *what, const struct postbag_fault *why)
{
    int line = config_line_of(c, why);

    if (line == 0)
        return config_report(c, why->code, "%s: %s", what, why->text);
    return config_report(c, why->code, "%s:%d: %s", c->path, line, why->text);
}
