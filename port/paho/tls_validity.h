/* SPDX-License-Identifier: MIT */
/* The transport's operation `validity` (tls_files.c), which reads cert_file. */
#ifndef POSTBAG_PAHO_TLS_VALIDITY_H
#define POSTBAG_PAHO_TLS_VALIDITY_H

#include "postbag/transport.h"

void postbag__paho_validity(
    struct postbag_transport *t, int64_t *start_s, int64_t *end_s);

#endif
