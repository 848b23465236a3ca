/* SPDX-License-Identifier: MIT */
/* The name in a client certificate, which brokers use as the user name. */
#ifndef POSTBAG_CLI_DOCTOR_CERTIFICATE_H
#define POSTBAG_CLI_DOCTOR_CERTIFICATE_H

/* A common name has up to 64 characters of up to 4 bytes. */
enum { CERTIFICATE_NAME_BYTES = 257 };

/* Reads the common name of the first certificate in a PEM file.  Returns NULL,
 * or why it cannot. */
const char *certificate_name(
    const char *path, char name[CERTIFICATE_NAME_BYTES]);

#endif
