/* SPDX-License-Identifier: MIT */
/* Calls of the port that need a descriptor on Linux.  Each returns the port's result.
 * After a failure, *why has the system's reason, if the port has set errno. */
#ifndef POSTBAG_SRC_BASE_PORT_CALL_H
#define POSTBAG_SRC_BASE_PORT_CALL_H

#include <stdint.h>

#include "postbag/port.h"
#include "postbag/postbag.h"

POSTBAG_CHECK int postbag__boot_id(const struct postbag_port *port,
    uint8_t out[16], struct postbag_fault *why);
POSTBAG_CHECK int postbag__wake_new(const struct postbag_port *port,
    struct postbag_wake **out, struct postbag_fault *why);

#endif
