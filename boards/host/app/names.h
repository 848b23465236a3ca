/* SPDX-License-Identifier: MIT */
/* Names on the wire.  A real gateway would use its serial number for "host". */
#ifndef DEMO_NAMES_H
#define DEMO_NAMES_H

#define DEVICE "gw/host"
#define SOURCE "/gateways/host"

#define TOPIC_EVENTS DEVICE "/evt/"
#define TOPIC_ALARMS DEVICE "/alarm/"
#define TOPIC_SET_INTERVAL DEVICE "/cmd/set-interval"
#define TOPIC_RESET_COUNTER DEVICE "/cmd/reset-counter"
#define TOPIC_DOSE DEVICE "/cmd/dose"
/* A command's sender chooses the reply topic, but the reply is published with this
 * device's credentials. So only these topics are allowed. */
#define REPLY_TOPICS DEVICE "/cmd/+/res"

#endif
