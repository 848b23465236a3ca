/* SPDX-License-Identifier: MIT */
/*
 * Lets a test check that a public function returns only documented errors.
 *
 * The functions and their errors are parsed from the comments in include/postbag,
 * so there is no second list to keep up to date.
 */
#ifndef POSTBAG_TORTURE_CONTRACT_H
#define POSTBAG_TORTURE_CONTRACT_H

#include <stddef.h>

/* The functions are numbered from 0 to contract_count() - 1, header by
 * header. */
size_t contract_count(void);
const char *contract_name(size_t i);
/* Returns the function's index, or -1 if there is no such function. */
int contract_find(const char *function);

/*
 * Returns 1 if `function` may return `err`. That is so in these cases:
 * - The function's comment names the error.
 * - The comment says "as postbag_x", and postbag_x may return the error.
 * - The function is in admin.h, which lists the error for all its functions.
 * - The comment names no error at all.
 */
int contract_allows(const char *function, int err);

#endif
