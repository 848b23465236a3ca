/* SPDX-License-Identifier: MIT */
/* Kept for compatibility. */
#include "postbag/stats.h"
