/* SPDX-License-Identifier: MIT */
/* Message ids on the command line. */
#ifndef POSTBAG_CLI_IDS_H
#define POSTBAG_CLI_IDS_H

#include "postbag/admin.h"

/* An exit code; the error says what an id looks like. */
int ids_read(struct postbag_id *out, const char *text);

/* After a put with an id of the user's: is m what is stored under that id?  An
 * exit code; the error names what differs. */
int ids_check_stored(struct postbag_admin *a, const struct postbag_message *m);

#endif
