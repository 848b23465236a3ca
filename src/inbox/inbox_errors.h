/* SPDX-License-Identifier: MIT */
/*
 * The texts in the inbox's column `error` that have a meaning for the code.
 *
 *   The command                        state  error
 *   had an impossible value            dead   INBOX_DAMAGED...
 *   waited beyond its Message Expiry   dead   INBOX_EXPIRED...
 *   arrived without a usable id        dead   INBOX_NO_ID...
 *   was discarded by an operator       done   INBOX_DISCARDED
 *   was one dead command too many      done   INBOX_DROPPED and its old error
 *   lost its reply to a full disk      done   INBOX_REPLY_DELETED
 *
 * Other releases read these rows, so the texts are part of the database format.
 */
#ifndef POSTBAG_SRC_INBOX_INBOX_ERRORS_H
#define POSTBAG_SRC_INBOX_INBOX_ERRORS_H

#include <string.h>

#define INBOX_DAMAGED "damaged in the database:"
#define INBOX_IS_UNDAMAGED "ifnull(error, '') NOT GLOB '" INBOX_DAMAGED "*'"

/* If a message expires while it waits to be forwarded between brokers, its error is
 * just INBOX_EXPIRED.  An expired command gets the longer INBOX_COMMAND_EXPIRED. */
#define INBOX_EXPIRED "expired"
#define INBOX_COMMAND_EXPIRED \
    INBOX_EXPIRED ": it was valid for a shorter time than it waited"
#define INBOX_HAS_EXPIRED "error GLOB '" INBOX_EXPIRED "*'"

/* The error of a command without an id begins with this text.  A colon and the
 * reason may follow. */
#define INBOX_NO_ID "no id"

static inline int inbox_error_is_no_id(const char *error)
{
    return strncmp(error, INBOX_NO_ID, strlen(INBOX_NO_ID)) == 0;
}

#define INBOX_DISCARDED "discarded"
/* The index inbox_discarded in existing databases has this same condition, so the
 * two must stay equal. */
#define INBOX_IS_DISCARDED "state = 'done' AND error = '" INBOX_DISCARDED "'"

#define INBOX_DROPPED "dropped: "

#define INBOX_REPLY_DELETED "reply deleted"
#define INBOX_HAS_LOST_REPLY "error = '" INBOX_REPLY_DELETED "'"

#endif
