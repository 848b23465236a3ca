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

/** Do not call the functions that end in _v2, _v3 and so on by name.  Call
    postbag_linux_port(), which a macro maps to the right one.

    They exist because struct postbag_port grows between releases, and a program
    may copy that table to replace one function in it.  The copy is valid only if
    its struct_size matches the struct that the program was compiled with.  So
    there is one function for each size of the table. */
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
