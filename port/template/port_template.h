/* SPDX-License-Identifier: MIT */
/* FILL: "The NAME port: what it builds on."  In a port of your own this header
 * becomes port_NAME.h and the function postbag_NAME_port. */
#ifndef POSTBAG_TEMPLATE_H
#define POSTBAG_TEMPLATE_H

#include "postbag/port.h"
#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Returns this port's function table, which stays valid for ever.  Any thread. */
POSTBAG_API const struct postbag_port *postbag_template_port(void);

#ifdef __cplusplus
}
#endif
#endif
