/* SPDX-License-Identifier: MIT */
/* Kept so that older programs still compile.  Use postbag/inbox.h instead. */
#include "postbag/inbox.h"
