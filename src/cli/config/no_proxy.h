/* SPDX-License-Identifier: MIT */
#ifndef POSTBAG_CLI_NO_PROXY_H
#define POSTBAG_CLI_NO_PROXY_H

/* Unsets http_proxy and https_proxy when they should have no effect.  A variable
 * should have none if it is empty, or if no_proxy lists every broker in `uri`.
 * Paho would use such a variable anyway, so postbag_paho_new would refuse the
 * configuration.
 *
 * `uri` may be NULL.  Call this before postbag_paho_new, on the main thread. */
void no_proxy_apply(const char *uri);

#endif
