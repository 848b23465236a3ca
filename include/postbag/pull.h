/* SPDX-License-Identifier: MIT */
/* This header exists only so that older programs that include it still
 * compile. */
#include "postbag/inbox.h"
