/* SPDX-License-Identifier: MIT */
/* Checks a configuration after its file has been read.  The checks open no database
 * and no network connection. */
#ifndef POSTBAG_INI_CHECK_H
#define POSTBAG_INI_CHECK_H

#include "ini/config.h"

/* Would an engine accept the options and the consumers?  Returns POSTBAG_OK, or
 * an error that it has logged. */
int ini_check_options(const struct config *c);
/* The part of that check which refuses clean_session beside a section that needs a
 * lasting session. */
int ini_check_session(const struct config *c);

/* Warns about each missing file that an option names. */
void ini_warn_of_files(const struct config *c);

#endif
