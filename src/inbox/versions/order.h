/* SPDX-License-Identifier: MIT */
/* Compares a command's version with the previous version of its key.  A consumer's
 * rules then decide whether a gap, a repeat or a step back is refused.  This module
 * does no I/O. */
#ifndef POSTBAG_SRC_INBOX_VERSIONS_ORDER_H
#define POSTBAG_SRC_INBOX_VERSIONS_ORDER_H

#include "inbox/versions/versions.h"

/* Returns the error text to store if the rules refuse a command with this
 * `order`, such as a gap or a repeated version.  Otherwise returns NULL. */
const char *postbag__order_refusal(
    const struct order_rules *r, enum postbag_order order);

#endif
