/* SPDX-License-Identifier: MIT */
/* TEMPORARY */
#include "inbox/versions/versions.h"
