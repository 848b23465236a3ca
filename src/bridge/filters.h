/* SPDX-License-Identifier: MIT */
/* Comparisons of valid MQTT topic filters (MQTT 5, 4.7).  A topic is a filter
 * without wildcards.  Pure. */
#ifndef POSTBAG_SRC_BRIDGE_FILTERS_H
#define POSTBAG_SRC_BRIDGE_FILTERS_H

/* Without "$share/GROUP/". */
const char *filter_topics(const char *filter);

/* Does `filter` match every topic that `other` matches? */
int filter_covers(const char *filter, const char *other);

/* Can a topic match both?  Because of a prefix, a wildcard of `output` may
 * follow other characters in its level. */
int filters_overlap(const char *output, const char *filter);

#endif
