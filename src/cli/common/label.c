/* SPDX-License-Identifier: MIT */
/* See label.h. */
#include "common/label.h"

#include <unistd.h>

static int is_shown, is_colored;

void label_print(enum label label)
{
    static const struct {
        const char *text, *color;
    } labels[] = {
        [LABEL_NONE] = {"[ -- ]", ""},
        [LABEL_OK] = {"[ ok ]", "done"},
        [LABEL_WARN] = {"[warn]", "retry"},
        [LABEL_FAIL] = {"[FAIL]", "dead"},
    };

    int has_color = is_colored && label != LABEL_NONE;
    (void)printf("%s%s%s ", out_color(has_color, labels[label].color),
        labels[label].text, out_color_end(has_color));
}

void label_lines(const struct args *args)
{
    is_shown = isatty(STDOUT_FILENO);
    is_colored = out_has_color(args);
}

void label_line(enum label label)
{
    if (is_shown)
        label_print(label);
}

int label_is_shown(void)
{
    return is_shown;
}
