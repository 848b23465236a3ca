/* SPDX-License-Identifier: MIT */
/* The text of setup's configuration file.  It has the settings of
 * port/dist/production.ini and cellular.ini; a test compares them. */
#ifndef POSTBAG_CLI_SETUP_TEMPLATE_H
#define POSTBAG_CLI_SETUP_TEMPLATE_H

#include <stdio.h>

#include "setup/plan.h"

void template_print(FILE *to, const struct plan *p);

#endif
