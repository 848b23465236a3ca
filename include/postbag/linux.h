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

/** Do not call the numbered functions by name; use postbag_linux_port().  They
    exist because the port's table grows between releases.  A program may copy
    the table in order to replace one function, and the copied struct_size must
    match the struct that the program was compiled with.  So each size of the
    table has its own function. */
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
