/* SPDX-License-Identifier: MIT */
/* Validates and matches MQTT topic filters (MQTT 5, 4.7 and 4.8.2).  In a shared
 * subscription, "$share/<group>/<filter>", only <filter> is matched. */
#ifndef POSTBAG_SRC_TOPICFILTER_H
#define POSTBAG_SRC_TOPICFILTER_H

/* Returns 1 if the filter has 1 to 65535 bytes, each + or # is alone in its
 * level, and # is last.  Otherwise 0. */
int postbag__filter_is_valid(const char *filter);
/* Returns 1 if the valid `filter` matches the topic, and 0 otherwise.  A wildcard
 * in the first level does not match a topic that begins with $.  An invalid topic
 * (empty, or with + or #) never matches. */
int postbag__filter_matches(const char *filter, const char *topic);
/* Returns the filter without "$share/<group>/".  postbag__filter_covers and
 * postbag__filters_overlap need valid filters without that prefix. */
const char *postbag__filter_topics(const char *filter);
/* Does `filter` match every topic that `other` matches? */
int postbag__filter_covers(const char *filter, const char *other);
/* Does `other` match every topic that `filter` matches, and more?  Both may have
 * the prefix of a shared subscription. */
int postbag__filter_is_narrower(const char *filter, const char *other);
/* Returns 1 if some topic matches both filters.  `output` describes the topics that
 * a bridge publishes: it is the bridge's prefix followed by a filter.  So it may
 * have text before a wildcard in the same level, as in "site-+/temp". */
int postbag__filters_overlap(const char *output, const char *filter);
/* Returns 1 if any filter in the comma-separated list matches the topic, and 0
 * otherwise.  Spaces around a filter are ignored.  An invalid filter matches
 * nothing. */
int postbag__filters_match(const char *list, const char *topic);
/* Returns 1 if every filter in the comma-separated list is valid, or if the list is
 * empty. */
int postbag__filters_are_valid(const char *list);

#endif
