/* SPDX-License-Identifier: MIT */
/* FILL: replace this comment by one that names your port and says what it builds
 * on.  Rename this header to port_NAME.h, and its function to postbag_NAME_port. */
#ifndef POSTBAG_TEMPLATE_H
#define POSTBAG_TEMPLATE_H

#include "postbag/port.h"
#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Returns this port's function table, which stays valid for ever.  Any thread may
 * call this. */
POSTBAG_API const struct postbag_port *postbag_template_port(void);

#ifdef __cplusplus
}
#endif
#endif
