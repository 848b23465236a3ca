/* SPDX-License-Identifier: MIT */
/* postbag__printable is declared in utf8.h: include that. */
#include "base/utf8.h"
