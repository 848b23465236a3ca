/* SPDX-License-Identifier: MIT */
/* Compares the versions of a key, and applies a consumer's rules.  Pure. */
#ifndef POSTBAG_SRC_INBOX_VERSIONS_ORDER_H
#define POSTBAG_SRC_INBOX_VERSIONS_ORDER_H

#include "inbox/versions/versions.h"

/* The error to store if the rules refuse a command of this order, else NULL. */
const char *postbag__order_refusal(
    const struct order_rules *r, enum postbag_order order);

#endif
