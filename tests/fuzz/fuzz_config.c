/* SPDX-License-Identifier: MIT */
/* Fuzzes the relay's configuration file. Either it is accepted with every value in
 * range, or exactly one error is reported. */
#include "config/config_read.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../src/base/config.h"
#include "common/cli.h"
#include "fuzz.h"
#include "ini/ini_line.h"
#include "ini/options.h"
#include "postbag/linux.h"

/* ---- replaces common/error.c -------------------------------------------- */

static unsigned complaints;

int cli_error(int exit_code, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    MUST(vsnprintf(text, sizeof(text), format, args) > 0);
    va_end(args);
    complaints += exit_code != CLI_OK; /* warnings do not count */
    return exit_code;
}

int cli_errno(int exit_code, const char *what)
{
    return cli_error(exit_code, "%s", what);
}

int cli_fail(const char *what, const struct postbag_fault *fault)
{
    return cli_error(CLI_ERROR, "%s: %s", what, fault->text);
}

/* ---- the target -------------------------------------------------------- */

static void check_value(const struct config *c, const struct option_row *o)
{
    const char *base = strcmp(o->section, "mqtt") == 0
                           ? (const char *)&c->mqtt
                           : (const char *)&c->engine;

    if (o->is_text) {
        const char *text = *(const char *const *)(base + o->offset);

        MUST(text == NULL ||
             (text >= c->texts && text + strlen(text) < c->texts + c->used));
        MUST(
            text == NULL || (strlen(text) >= o->min && strlen(text) <= o->max));
    } else {
        uint32_t n = *(const uint32_t *)(base + o->offset);

        MUST(n == 0 || (n >= o->min && n <= o->max));
    }
}

/* The engine must accept the configuration or explain its refusal. */
static void check_engine(struct config *c)
{
    struct postbag_config copy = {0};
    struct postbag_fault why = {0};
    int err;

    c->engine.port = postbag_linux_port();
    err = postbag__config_copy(&copy, &c->engine, &why);
    MUST(err == POSTBAG_OK || (err == why.code && why.text[0] != '\0'));
    if (err == POSTBAG_OK)
        postbag__config_free(&copy);
}

static void check_span(struct span s, const char *line)
{
    MUST(s.text >= line && s.text + s.len <= line + strlen(line));
}

/* Passes the fuzzer's input directly to each function that parses a value in an INI
 * file. Fuzzing whole files would rarely reach these functions, because the input
 * would need a valid key before the value. */
static void check_parts(const uint8_t *data, size_t size)
{
    size_t len = size < 256 ? size : 256;
    char padded[257] = "";
    char *line = strdup(memcpy(padded, data, len));
    int is_quoted;
    int64_t n;

    MUST(line != NULL);
    check_span(ini_literal(line), line);
    check_span(ini_name(line, &is_quoted), line);
    check_span(ini_value(line, 0, &is_quoted), line);
    check_span(ini_value(line, 1, &is_quoted), line);
    for (int kind = QUANTITY_COUNT; kind <= QUANTITY_MQTT_VERSION; kind++)
        MUST(quantity_read((enum quantity)kind, line, &n) != 0 || n >= 0);
    free(line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config c;
    static const char *path;
    int code;
    int fd;

    if (path == NULL)
        path = fuzz_path("relay.conf");
    fd = open(path, O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC, 0600);
    MUST(fd >= 0 && write(fd, data, size) == (ssize_t)size);
    MUST(close(fd) == 0);
    check_parts(data, size);
    complaints = 0;
    code = config_read(&c, path);
    MUST(complaints == (code != CLI_OK));
    for (int i = 0; code == CLI_OK && i < OPTION_COUNT; i++)
        check_value(&c, &option_rows[i]);
    if (code == CLI_OK)
        check_engine(&c);
    config_wipe(&c);
    return 0;
}
