/* SPDX-License-Identifier: MIT */
/* See options.h. */
#include "config/options.h"

#include <stdio.h>
#include <string.h>

#include "ini/sections.h"

static void print_row(const struct option_row *o)
{
    const char *quote = o->is_text ? "" : "`";

    (void)printf("| `%s` | ", o->name);
    if (o->standard[0] != '\0')
        (void)printf("`%s`", o->standard);
    (void)printf(" | %s%lu..%lu%s%s%s | %s |\n", quote, (unsigned long)o->min,
        (unsigned long)o->max, quote, o->is_text ? " bytes" : " ",
        o->is_text ? "" : o->unit, o->help);
}

void options_print_rows(const struct option_row *rows, int count)
{
    const char *section = "";

    for (int i = 0; i < count; i++) {
        const struct option_row *o = &rows[i];

        if (strcmp(section, o->section) != 0) {
            (void)printf("%s`[%s]`\n\n"
                         "| key | default | range | meaning |\n"
                         "| --- | --- | --- | --- |\n",
                section[0] == '\0' ? "" : "\n", o->section);
            section = o->section;
        }
        print_row(o);
    }
}

void sections_print(void)
{
    for (int type = 0; type < SECTION_TYPES; type++) {
        (void)putchar('\n');
        options_print_rows(
            section_kinds[type].rows, section_kinds[type].row_count);
    }
}
