/* SPDX-License-Identifier: MIT */
/* This header remains so that older programs still compile.  Use admin.h. */
#include "postbag/admin.h"
