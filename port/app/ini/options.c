/* SPDX-License-Identifier: MIT */
/* The table of options, with one row for each.  The X-macros that define the
 * configuration structs also generate these rows. */
#include "ini/options.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#define IS_TEXT_U32 0
#define IS_TEXT_STR 1
#define STANDARD_U32(def) #def
#define STANDARD_STR(def) def
#define ROW(section, type, kind, name, def, min, max, unit, help) \
    {section, #name, IS_TEXT_##kind, offsetof(struct type, name), min, max, \
        STANDARD_##kind(def), unit, help},
#define ENGINE_ROW(kind, name, def, min, max, unit, help) \
    ROW("postbag", postbag_config, kind, name, def, min, max, unit, help)
#define PAHO_ROW(kind, name, def, min, max, unit, help) \
    ROW("mqtt", postbag_paho_config, kind, name, def, min, max, unit, help)

const struct option_row option_rows[OPTION_COUNT] = {
    {"postbag", "db", 1, offsetof(struct postbag_config, db_path), 1, 4095, "",
        "", "the application's database; required"},
    POSTBAG_OPTION_MAP(ENGINE_ROW) POSTBAG_PAHO_OPTION_MAP(PAHO_ROW)
    /* The offset of an [mqtt] option counts from the start of the member `mqtt`
     * of `struct config`.  No public struct has inbound_client_id, so `struct
     * config` stores it directly after `mqtt`.  Its offset is therefore the
     * size of `mqtt`. */
    {"mqtt", "inbound_client_id", 1, sizeof(struct postbag_paho_config), 1, 255,
        "", "",
        "only in a file: client ID of the connection for commands; unset: "
        "client_id followed by -commands"}};

enum { NAME_BYTES = 64 };

static int fold(char c)
{
    return c == '-' ? '_' : tolower((unsigned char)c);
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Levenshtein distance. */
static size_t distance(const char *typed, const char *name)
{
    size_t len = strnlen(name, NAME_BYTES);
    size_t row[NAME_BYTES + 1];

    for (size_t j = 0; j <= len; j++)
        row[j] = j;
    for (; *typed != '\0'; typed++) {
        size_t diagonal = row[0]++;

        for (size_t j = 1; j <= len; j++) {
            size_t replaced = diagonal + (fold(*typed) != name[j - 1]);

            diagonal = row[j];
            row[j] = least(replaced, least(row[j], row[j - 1]) + 1);
        }
    }
    return row[len];
}

const struct option_row *option_among(
    const struct option_row *rows, int count, const char *name)
{
    for (int i = 0; i < count; i++)
        if (strlen(name) == strlen(rows[i].name) &&
            distance(name, rows[i].name) == 0)
            return &rows[i];
    return NULL;
}

const struct option_row *option_find(const char *section, const char *name)
{
    const struct option_row *o = option_among(option_rows, OPTION_COUNT, name);

    return o != NULL && strcasecmp(section, o->section) == 0 ? o : NULL;
}

const struct option_row *option_nearest(const char *name)
{
    return option_nearest_among(option_rows, OPTION_COUNT, name);
}

const struct option_row *option_nearest_among(
    const struct option_row *rows, int count, const char *name)
{
    const struct option_row *nearest = NULL;
    size_t len = strlen(name);
    size_t best = 2 + len / 3;

    for (int i = 0; i < count; i++) {
        const char *known = rows[i].name;
        size_t d = distance(name, known);

        /* `d` is the edit distance, which can be large even for related names.
         * So if one name begins with the other, cap `d` at 2.  Examples are
         * "user" for username, and "db_path" for db.  If the user has only left
         * out a unit such as _ms, cap `d` at 1. */
        if (len > 2 && strncasecmp(name, known, least(len, strlen(known))) == 0)
            d = least(d, strlen(known) > len && known[len] == '_' &&
                                 strlen(known) - len <= strlen("_ms")
                             ? 1
                             : 2);
        if (d < best) {
            best = d;
            nearest = &rows[i];
        }
    }
    return nearest;
}

enum quantity option_quantity(const struct option_row *o)
{
    if (strcmp(o->unit, "ms") == 0)
        return QUANTITY_MS;
    if (strcmp(o->unit, "s") == 0)
        return QUANTITY_SECONDS;
    if (strncmp(o->unit, "bytes", strlen("bytes")) == 0)
        return QUANTITY_BYTES;
    if (strcmp(o->name, "mqtt_version") == 0)
        return QUANTITY_MQTT_VERSION;
    return o->max == 1 ? QUANTITY_BOOLEAN : QUANTITY_COUNT;
}

int option_unlimited(const struct option_row *o, uint32_t *out)
{
    enum { BEYOND_ANY_DEVICE = 100000000 };

    if (strstr(o->name, "_rate") != NULL || strstr(o->name, "ttl_ms") != NULL ||
        strstr(o->name, "detach_after") != NULL)
        *out = 0;
    else if ((strstr(o->name, "max_") != NULL ||
                 strstr(o->name, "_limit") != NULL) &&
             o->max >= BEYOND_ANY_DEVICE)
        *out = o->max;
    else
        return 0;
    return 1;
}

int option_is_keyword(const struct option_row *o)
{
    static const char *const names[] = {"dest_from", "envelope", "overflow",
        "no_identity", "version_gap", "version_repeat", "version_back",
        "profile", "bulk_hours"};

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (strcmp(o->name, names[i]) == 0)
            return 1;
    return 0;
}

int option_is_filter(const struct option_row *o)
{
    return strcmp(o->name, "filter") == 0;
}

int option_is_secret(const struct option_row *o)
{
    return strstr(o->name, "password") != NULL &&
           strstr(o->name, "_file") == NULL;
}
