/* SPDX-License-Identifier: MIT */
/* Chooses the page size of the database that a configuration file names. */
#ifndef POSTBAG_INI_NEW_DATABASE_H
#define POSTBAG_INI_NEW_DATABASE_H

#include "postbag/postbag.h"

/* Gives a missing or empty database the small pages of `postbag setup`, unless
 * sector_padding is set.  Call postbag_open next, which reports any fault. */
void postbag__choose_page_size(const struct postbag_config *c);

#endif
