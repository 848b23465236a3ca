/* SPDX-License-Identifier: MIT */
/* What to do about each finding of `postbag check`.  The build takes the texts
 * from port/backend/postbag_backend/remedies.ini, which explains the fields. */
#ifndef POSTBAG_CLI_REMEDIES_H
#define POSTBAG_CLI_REMEDIES_H

/* Only `name` and `remedy` are never NULL. */
struct remedy {
    const char *name, *shown_as, *event, *remedy, *gateway;
};

enum { REMEDY_TEXT_BYTES = 640 };

/* Return the row of this name, which must exist. */
const struct remedy *remedy_find(const char *name);
/* Return the problem's name in the output and in the metrics. */
const char *remedy_problem(const struct remedy *r);
/* Write the remedy for a reader on the gateway to `text`.  Returns `text`. */
const char *remedy_text(const struct remedy *r, char text[REMEDY_TEXT_BYTES]);

#endif
