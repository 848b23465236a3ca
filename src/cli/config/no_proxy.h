/* SPDX-License-Identifier: MIT */
#ifndef POSTBAG_CLI_NO_PROXY_H
#define POSTBAG_CLI_NO_PROXY_H

/* Unsets the variables http_proxy and https_proxy if no_proxy lists every broker in
 * `uri`.  Also unsets either variable if it is empty.  In both cases the user wants
 * no proxy.  But Paho would still use the variable, and so postbag_paho_new would
 * refuse the configuration.
 *
 * `uri` may be NULL.  Call this before postbag_paho_new, on the main thread. */
void no_proxy_apply(const char *uri);

#endif
