/* SPDX-License-Identifier: MIT */
/* This header exists only so that older programs still compile. */
#include "postbag/stats.h"
