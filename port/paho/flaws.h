/* SPDX-License-Identifier: MIT */
/*
 * Finds a *flaw*: a mistake in the TLS or login files that waiting cannot cure.  A
 * file that is missing, unreadable, empty or half written is no flaw, and neither is
 * a key that does not fit its certificate, as in the middle of a renewal.
 *
 * These are flaws:
 * - A path has the wrong type, such as a folder in ca_file or a file in ca_path.
 * - A certificate or key is DER, PKCS#12 or UTF-16, or is larger than 1 MiB.
 * - A key stands where a certificate belongs, or the reverse.  But a file that is named
 *   as both may still lack its certificate.
 * - An encrypted key lacks key_password.  A wrong key_password is no flaw.
 * - A pkcs11: URI names a module, or has invalid percent-encoding in its PIN.
 *
 * `postbag relay` refuses to start with a flaw.  The transport itself only retries,
 * because firmware must go on storing its messages.
 */
#ifndef POSTBAG_PAHO_FLAWS_H
#define POSTBAG_PAHO_FLAWS_H

#include "postbag/paho.h"

/* Returns 1 and sets why->text if the options have a flaw. */
int postbag__paho_has_flaw(
    const struct postbag_paho_config *c, struct postbag_fault *why);

#endif
