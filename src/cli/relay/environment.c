/* SPDX-License-Identifier: MIT */
/* See environment.h. */
#include "relay/environment.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/out.h"
#include "postbag/transport.h"
#include "relay/survivors.h"

/* Nobody adds to the environment, so it is never reallocated. */
static const char *inherit(const char *name)
{
    return getenv(name); /* NOLINT(concurrency-mt-unsafe) */
}

static void put_text(FILE *to, const char *name, const char *value)
{
    if (value != NULL)
        (void)fprintf(to, "%s=%s%c", name, value, '\0');
}

static void put_number(FILE *to, const char *name, int64_t value)
{
    (void)fprintf(to, "%s=%lld%c", name, (long long)value, '\0');
}

static void put_id(
    FILE *to, const char *name, const struct postbag_command *cmd, int is_text)
{
    (void)fprintf(to, "%s=", name);
    if (is_text)
        (void)fwrite(cmd->id, 1, cmd->id_len, to);
    else
        hex_print(to, cmd->id, cmd->id_len);
    (void)fputc('\0', to);
}

static void put_command(FILE *to, const struct postbag_command *cmd)
{
    put_id(to, "POSTBAG_ID", cmd, postbag_is_mqtt_text(cmd->id, cmd->id_len));
    put_id(to, "POSTBAG_ID_HEX", cmd, 0);
    put_text(to, "POSTBAG_SOURCE", cmd->source);
    put_text(to, "POSTBAG_CONSUMER", cmd->consumer);
    put_text(to, "POSTBAG_TOPIC", cmd->topic);
    put_text(to, "POSTBAG_CONTENT_TYPE", cmd->content_type);
    put_text(to, "POSTBAG_HEADERS", cmd->headers);
    put_text(to, "POSTBAG_RESPONSE_TOPIC", cmd->response_topic);
    put_text(to, "POSTBAG_KEY", cmd->key);
    put_number(to, "POSTBAG_ATTEMPT", cmd->attempt);
    put_number(to, "POSTBAG_ARRIVAL", cmd->arrival);
    if (cmd->order != POSTBAG_ORDER_NONE)
        put_number(to, "POSTBAG_KEY_VERSION", cmd->key_version);
    if (cmd->order != POSTBAG_ORDER_NONE && cmd->order != POSTBAG_ORDER_FIRST)
        put_number(to, "POSTBAG_PREVIOUS_VERSION", cmd->previous_version);
}

int environment_make(struct environment *out, const struct postbag_command *cmd,
    const char *db_path, const char *run_id)
{
    static const char *const inherited[] = {"PATH", "HOME", "USER", "LOGNAME",
        "LANG", "LC_ALL", "LC_CTYPE", "TZ", "TMPDIR"};
    size_t len = 0;

    *out = (struct environment){0};
    FILE *to = open_memstream(&out->text, &len);
    if (to == NULL)
        return ENOMEM;
    put_command(to, cmd);
    put_text(to, "POSTBAG_DB", db_path);
    put_text(to, RUN_VARIABLE, run_id);
    for (size_t i = 0; i < sizeof(inherited) / sizeof(inherited[0]); i++)
        put_text(to, inherited[i], inherit(inherited[i]));
    int has_failed = ferror(to);
    if (fclose(to) != 0 || has_failed || out->text == NULL)
        return ENOMEM;
    for (size_t at = 0, i = 0; at < len && i < ENVIRONMENT_MOST; i++) {
        out->variables[i] = out->text + at;
        at += strlen(out->text + at) + 1;
    }
    return 0;
}
