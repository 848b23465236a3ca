/* SPDX-License-Identifier: MIT */
#ifndef POSTBAG_CLI_NO_PROXY_H
#define POSTBAG_CLI_NO_PROXY_H

/* Unsets the variables http_proxy and https_proxy if they are empty, or if
 * no_proxy lists every broker in `uri`.  In those cases the variables should
 * have no effect.  But Paho would still use them, and postbag_paho_new would
 * therefore refuse the configuration.
 *
 * `uri` may be NULL.  Call this before postbag_paho_new, on the main thread. */
void no_proxy_apply(const char *uri);

#endif
