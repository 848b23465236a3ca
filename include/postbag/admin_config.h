/* SPDX-License-Identifier: MIT */
/* Kept for compatibility. */
#include "postbag/admin.h"
