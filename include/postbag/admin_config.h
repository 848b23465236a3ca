/* SPDX-License-Identifier: MIT */
/* This header remains so that programs which include it still compile. */
#include "postbag/admin.h"
