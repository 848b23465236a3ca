/* SPDX-License-Identifier: MIT */
/* See mark.h. */
#include "common/mark.h"

#include <unistd.h>

static int is_shown, is_colored;

void mark_print(enum mark mark)
{
    static const struct {
        const char *text, *color;
    } marks[] = {
        [MARK_NONE] = {"[ -- ]", ""},
        [MARK_OK] = {"[ ok ]", "done"},
        [MARK_WARN] = {"[warn]", "retry"},
        [MARK_FAIL] = {"[FAIL]", "dead"},
    };

    int has_color = is_colored && mark != MARK_NONE;
    (void)printf("%s%s%s ", out_color(has_color, marks[mark].color),
        marks[mark].text, out_color_end(has_color));
}

void mark_lines(const struct args *args)
{
    is_shown = isatty(STDOUT_FILENO);
    is_colored = out_has_color(args);
}

void mark_line(enum mark mark)
{
    if (is_shown)
        mark_print(mark);
}

int mark_is_shown(void)
{
    return is_shown;
}
