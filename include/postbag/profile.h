/* SPDX-License-Identifier: MIT */
/* This header remains so that programs which include it still compile.  Its
 * declarations are in postbag/transport.h. */
#include "postbag/transport.h"
