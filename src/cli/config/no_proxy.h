/* SPDX-License-Identifier: MIT */
#ifndef POSTBAG_CLI_NO_PROXY_H
#define POSTBAG_CLI_NO_PROXY_H

/* Unset http_proxy and https_proxy if they should not apply.  A variable should
 * not apply if it is empty, or if no_proxy lists every broker in `uri`.  `uri`
 * may be NULL.  Paho would use the variables even then, and so postbag_paho_new
 * would refuse the configuration.  Call this before postbag_paho_new, on the
 * main thread. */
void no_proxy_apply(const char *uri);

#endif
