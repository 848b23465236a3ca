/* SPDX-License-Identifier: MIT */
/* The Linux port: clocks, wake-ups (eventfd, inotify), threads, libuuid. */
#ifndef POSTBAG_LINUX_H
#define POSTBAG_LINUX_H

#include "postbag/port.h"
#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The table of this port, for ever valid.  Any thread. */
POSTBAG_API const struct postbag_port *postbag_linux_port(void);

/* Programs copy the table, struct_size included, to replace a function.  So
   each size of it has a symbol, and a binary gets the size that it was compiled
   for.  Call postbag_linux_port. */
POSTBAG_API const struct postbag_port *postbag_linux_port_v2(void);
#define postbag_linux_port postbag_linux_port_v2

#ifdef __cplusplus
}
#endif
#endif
