/* SPDX-License-Identifier: MIT */
/** @file
 * The Linux port: clocks, wake-ups (eventfd, inotify), threads and libuuid. */
#ifndef POSTBAG_LINUX_H
#define POSTBAG_LINUX_H

#include "postbag/port.h"
#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/** Return the port's table, which is static.  Any thread. */
POSTBAG_API const struct postbag_port *postbag_linux_port(void);

/** Do not call these by name.  Programs copy the table, struct_size included, to
    replace a function.  Each table size therefore has its own symbol, and a
    binary gets the size that it was compiled for. */
POSTBAG_API const struct postbag_port *postbag_linux_port_v2(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v3(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v4(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v5(void);
/** @cond */
#define postbag_linux_port postbag_linux_port_v5
/** @endcond */

#ifdef __cplusplus
}
#endif
#endif
