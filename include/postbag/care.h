/* SPDX-License-Identifier: MIT */
/* Kept so that older programs still compile.  New code includes admin.h. */
#include "postbag/admin.h"
