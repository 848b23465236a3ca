/* SPDX-License-Identifier: MIT */
/*
 * The public functions, and the errors that each one's comment documents. They
 * are parsed from the headers in include/postbag, so that there is no second
 * list to keep up to date.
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

/* Returns 1 if the function's comment documents this error. A comment that says "as
 * postbag_x" also documents the errors of postbag_x. The errors that admin.h lists
 * for all its calls count too. If the comment names no error, every error is
 * allowed. */
int contract_allows(const char *function, int err);

#endif
