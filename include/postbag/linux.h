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

/** Call postbag_linux_port() instead of naming a numbered version (_v2, _v3 and
    so on).  A macro selects the right version.

    There is one version for each size of struct postbag_port, which grows between
    releases.  The size matters because a program may copy the table to replace one
    function in it.  The copy is valid only if its struct_size matches the struct
    that the program was compiled with. */
POSTBAG_API const struct postbag_port *postbag_linux_port_v2(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v3(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v4(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v5(void);
/** @copydoc postbag_linux_port_v2 */
POSTBAG_API const struct postbag_port *postbag_linux_port_v6(void);
/** @cond */
#define postbag_linux_port postbag_linux_port_v6
/** @endcond */

#ifdef __cplusplus
}
#endif
#endif
