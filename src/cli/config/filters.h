/* SPDX-License-Identifier: MIT */
/* Comparisons of valid MQTT topic filters (MQTT 5, 4.7).  A topic is a filter
 * without wildcards.  Pure. */
#ifndef POSTBAG_CLI_FILTERS_H
#define POSTBAG_CLI_FILTERS_H

/* + and # stand for a whole level, and # only for the last. */
int filter_is_valid(const char *filter);

/* Without "$share/GROUP/". */
const char *filter_topics(const char *filter);

/* Does `filter` match every topic that `other` matches? */
int filter_covers(const char *filter, const char *other);

/* Can a topic match both?  Because of a prefix, a wildcard of `output` may
 * follow other characters in its level. */
int filters_overlap(const char *output, const char *filter);

#endif
