/* SPDX-License-Identifier: MIT */
/* See config.h. */
#include "config/config.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "common/error.h"

uint32_t config_session_expiry_s(const struct postbag_config *engine)
{
    const char *standard = option_find("postbag", "session_expiry_s")->standard;

    if (engine->clean_session)
        return 0;
    return engine->session_expiry_s != 0
               ? engine->session_expiry_s
               : (uint32_t)strtoul(standard, NULL, 10);
}

/* ---- copies ------------------------------------------------------------ */

static int fill_in(struct config *c, const struct option_row *o,
    const char **field, const char *name)
{
    const char *mark = strcmp(o->name, "db") == 0 ? "*" : "%n";
    const char *text = *field;
    const char *at;
    int fits = 1;

    if (text == NULL)
        return 1;
    *field = c->texts + c->used;
    /* Do not replace %n in the option `exec`.  command_line_split replaces it
     * later, so that a database name with spaces stays one argument. */
    while (name[0] != '\0' && !option_is_secret(o) &&
           strcmp(o->name, "exec") != 0 && (at = strstr(text, mark)) != NULL) {
        fits &= config_append(c, text, (size_t)(at - text));
        fits &= config_append(c, name, strlen(name));
        text = at + strlen(mark);
    }
    return fits & config_append(c, text, strlen(text) + 1);
}

int config_for(const struct config *c, const char *name, struct config *out)
{
    int fits = 1;

    memcpy(out, c,
        offsetof(struct config, sections) +
            (size_t)c->section_count * sizeof(struct section));
    out->used = 0;
    for (const struct option_row *o = option_rows;
         o < option_rows + OPTION_COUNT; o++)
        fits &= !o->is_text || fill_in(out, o, config_field(out, o), name);
    for (int i = 0; i < out->section_count; i++) {
        const struct section *s = &out->sections[i];
        const struct section_kind *kind = &section_kinds[s->type];

        for (const struct option_row *o = kind->rows;
             o < kind->rows + kind->row_count; o++)
            fits &= !o->is_text ||
                    fill_in(out, o, config_section_field(s, o), name);
    }
    if (!fits)
        return cli_error(CLI_USAGE,
            "%s: the options are too long after %%n is replaced", name);
    return CLI_OK;
}

/* ---- digests ----------------------------------------------------------- */

static uint64_t hash_value(
    uint64_t hash, const struct option_row *o, const void *value)
{
    return o->is_text ? hash_text(hash, *(const char *const *)value)
                      : hash_bytes(hash, value, sizeof(uint32_t));
}

uint64_t config_section_digest(const struct section *s)
{
    const struct section_kind *kind = &section_kinds[s->type];
    uint64_t hash = hash_text(HASH_START, s->name);

    for (const struct option_row *o = kind->rows;
         o < kind->rows + kind->row_count; o++)
        hash = hash_value(hash, o, config_section_field(s, o));
    return hash;
}

static uint64_t add_sections(
    uint64_t hash, const struct config *c, enum section_type type)
{
    for (int i = 0; i < c->section_count; i++) {
        uint64_t one = config_section_digest(&c->sections[i]);

        if (c->sections[i].type == type)
            hash = hash_bytes(hash, &one, sizeof(one));
    }
    return hash;
}

uint64_t config_engine_digest(const struct config *c)
{
    uint64_t hash = HASH_START;

    for (const struct option_row *o = option_rows;
         o < option_rows + OPTION_COUNT; o++)
        hash = hash_value(hash, o, config_field(c, o));
    return add_sections(hash, c, SECTION_CONSUMER);
}

uint64_t config_digest(const struct config *c)
{
    return add_sections(config_engine_digest(c), c, SECTION_FORWARD);
}
