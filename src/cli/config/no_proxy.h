/* SPDX-License-Identifier: MIT */
#ifndef POSTBAG_CLI_NO_PROXY_H
#define POSTBAG_CLI_NO_PROXY_H

/* Unset http_proxy and https_proxy where the environment asks for no proxy:
 * the variable is empty, or no_proxy covers every broker of option uri (which
 * may be NULL).  Paho would use them regardless, so the library would refuse.
 * Call before postbag_paho_new, on the main thread. */
void no_proxy_apply(const char *uri);

#endif
