/* SPDX-License-Identifier: MIT */
/*
 * The values of the column inbox.error that have a meaning to the code.  Other
 * releases read this column too, so the values are part of the database format.
 * statements.sql has those that the clients use too.  Below, "..." means that more text
 * may follow.
 *
 *   What happened to the command        state  error
 *   its attempt has left no result      due    INBOX_CRASHED
 *   nor has the attempt before it       due    INBOX_CRASHED_AGAIN
 *   no attempt could start its program  due    INBOX_UNSTARTED...
 *   a column had an impossible value    dead   INBOX_DAMAGED...
 *   its Message Expiry passed           dead   INBOX_EXPIRED...
 *   it arrived without a usable id      dead   INBOX_NO_ID...
 *   an operator discarded it            done   INBOX_DISCARDED
 *   the server withdrew it unseen       done   INBOX_WITHDRAWN
 *   dropped, as too many were dead      done   INBOX_DROPPED + its old error
 *   its reply was deleted (disk full)   done   INBOX_REPLY_DELETED
 *   its reply was sent, but not stored  done   INBOX_REPLY_TOO_LARGE
 */
#ifndef POSTBAG_SRC_INBOX_INBOX_ERRORS_H
#define POSTBAG_SRC_INBOX_INBOX_ERRORS_H

#include <string.h>

#include "inbox/statements.h"

/* Returns the error as people should read it.  INBOX_CRASHED is stored before an
 * attempt begins, so a command that has it may well be running. */
static inline const char *inbox_error_shown(const char *error)
{
    return error != NULL && (strcmp(error, INBOX_CRASHED) == 0 ||
                                strcmp(error, INBOX_CRASHED_AGAIN) == 0)
               ? "its attempt is still running, or was interrupted"
               : error;
}

#define INBOX_UNSTARTED "no attempt has started: "

#define INBOX_DAMAGED "damaged in the database:"
#define INBOX_IS_UNDAMAGED "ifnull(error, '') NOT GLOB '" INBOX_DAMAGED "*'"

/* If a message expires while it waits to be forwarded between brokers, its error is
 * just INBOX_EXPIRED.  An expired command gets the longer INBOX_COMMAND_EXPIRED. */
#define INBOX_EXPIRED "expired"
/* A handler's own error may begin with "expired" too, but it always counts an attempt.
 * A program in plain SQL words the rest of the text itself. */
#define INBOX_HAS_EXPIRED \
    "(error = '" INBOX_COMMAND_EXPIRED "' OR error GLOB '" INBOX_EXPIRED \
    "*' AND (attempts = 0 OR consumer GLOB 'forward/*'))"

/* The error of a command without an id begins with this text.  A colon and the
 * reason may follow. */
#define INBOX_NO_ID "no id"
#define INBOX_ID_IS_ELSEWHERE \
    INBOX_NO_ID ": it is only in the payload or the correlation data"

static inline int inbox_error_is_no_id(const char *error)
{
    return strncmp(error, INBOX_NO_ID, strlen(INBOX_NO_ID)) == 0;
}

#define INBOX_DISCARDED "discarded"
/* Do not change this condition.  Existing databases have it in the partial index
 * inbox_discarded.  SQLite uses that index only if the query has the same
 * condition. */
#define INBOX_IS_DISCARDED "state = 'done' AND error = '" INBOX_DISCARDED "'"

#define INBOX_WITHDRAWN "withdrawn"

#define INBOX_DROPPED "dropped: "

#define INBOX_REPLY_DELETED "reply deleted"
#define INBOX_HAS_LOST_REPLY "error = '" INBOX_REPLY_DELETED "'"

#endif
