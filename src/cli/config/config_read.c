/* SPDX-License-Identifier: MIT */
/* See config_read.h. */
#include "config/config_read.h"

#include "common/error.h"
#include "config/rules.h"
#include "ini/reader.h"

static void print_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)cli_error(cli_exit_code(line->code), "%s", line->text);
}

static const struct ini_reader for_relay = {.log = print_line,
    .topic_objection = rules_topic_objection,
    .exclude_objection = rules_exclude_objection};

int config_read(struct config *out, const char *path)
{
    return cli_exit_code(ini_read(out, path, &for_relay));
}

int config_read_location(struct config *out, const char *path, int needs_name)
{
    const struct ini_reader reader = {
        .log = print_line, .is_location = 1, .needs_name = needs_name};

    return cli_exit_code(ini_read(out, path, &reader));
}

int config_read_envelope(struct config *out, const char *path)
{
    const struct ini_reader reader = {
        .log = print_line, .is_location = 1, .needs_envelope = 1};

    return cli_exit_code(ini_read(out, path, &reader));
}

int config_of_args(struct config *out, const struct args *args)
{
    const char *db = args->words[0];

    if (args->config != NULL && (db != NULL || args->uri != NULL))
        return cli_error(
            CLI_USAGE, "--config FILE cannot be combined with DB or --uri");
    if (args->config != NULL && (args->single_process || args->sector_padding))
        return cli_error(CLI_USAGE,
            "with --config, set single_process and sector_padding in the file");
    if (args->config != NULL)
        return config_read(out, args->config);
    if (db == NULL || args->uri == NULL)
        return cli_error(CLI_USAGE, "give --config FILE, or DB and --uri URI");
    ini_begin(out, "command line", &for_relay);
    out->engine.db_path = db;
    out->engine.single_process = (uint32_t)args->single_process;
    out->engine.sector_padding = (uint32_t)args->sector_padding;
    out->mqtt.uri = args->uri;
    return CLI_OK;
}

int config_fail(
    const struct config *c, const char *what, const struct postbag_fault *why)
{
    if (config_line_of(c, why) == 0)
        return cli_fail(what, why);
    return cli_exit_code(config_report_fault(c, what, why));
}
