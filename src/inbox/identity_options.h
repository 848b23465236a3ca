/* SPDX-License-Identifier: MIT */
/* TEMPORARY */
#include "inbox/identity/identity.h"
