/* SPDX-License-Identifier: MIT */
/* TEMPORARY */
#include "disk/disk.h"
