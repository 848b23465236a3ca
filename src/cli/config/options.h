/* SPDX-License-Identifier: MIT */
/* relay --options: the keys as Markdown tables, for docs/configuration.md. */
#ifndef POSTBAG_CLI_OPTIONS_H
#define POSTBAG_CLI_OPTIONS_H

#include "ini/options.h"

void options_print_rows(const struct option_row *rows, int count);

/* One table for each kind of section with a name. */
void sections_print(void);

#endif
