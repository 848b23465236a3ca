/* SPDX-License-Identifier: MIT */
/* Kept so that older programs still compile.  Use postbag/stats.h instead. */
#include "postbag/stats.h"
