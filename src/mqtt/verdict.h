/* SPDX-License-Identifier: MIT */
/*
 * Classifies and names the broker's reason codes.  The code in a PUBACK decides
 * what happens to the message.  The code in a CONNACK or DISCONNECT decides what
 * happens to the link.
 *
 * After an unknown PUBACK code the message is retried, because brokers also send
 * codes that the standard does not list.
 */
#ifndef POSTBAG_SRC_VERDICT_H
#define POSTBAG_SRC_VERDICT_H

enum verdict {
    VERDICT_DEAD,     /* the message can never be accepted */
    VERDICT_RETRY,    /* retry: someone may fix the cause, such as an ACL */
    VERDICT_THROTTLE, /* slow down; does not count as an attempt */
    VERDICT_RECONNECT /* reconnect; does not count as an attempt */
};

enum link_verdict {
    LINK_AGAIN,        /* reconnect after the usual backoff */
    LINK_SERVER_BUSY,  /* like LINK_AGAIN, but no message is the cause */
    LINK_SLOW,         /* back off longer: quick retries only do harm */
    LINK_OTHER_SERVER, /* try the next server at once */
    LINK_TAKEN_OVER,   /* another client uses our client id */
    LINK_BLAMES_ROWS,  /* a sent message may have caused the disconnect */
    LINK_QUOTA         /* like LINK_SLOW, but a message may be the cause */
};

/* Classifies a PUBACK code of 0x80 or more (MQTT 5, 2.4). */
enum verdict postbag__verdict(int reason);
/* Returns 1 if the code of a PUBACK or DISCONNECT says that the topic is forbidden.
 * Most brokers say so with 0x87 (not authorized), and ejabberd with 0x90 (topic
 * name invalid). */
int postbag__is_denial(int reason);
/* Classifies a CONNACK code: either an MQTT 5 code, or one of MQTT 3.1.1's codes 1
 * to 5. */
enum link_verdict postbag__connack_verdict(int reason);
/* Classifies the code of a broker's DISCONNECT, or of a refusing SUBACK. */
enum link_verdict postbag__disconnect_verdict(int reason);

/* postbag_reason_text (transport.h) returns the name of a code. */

#endif
