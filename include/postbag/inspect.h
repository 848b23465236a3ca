/* SPDX-License-Identifier: MIT */
/* Kept so that older programs still compile.  Use postbag/admin.h instead. */
#include "postbag/admin.h"
