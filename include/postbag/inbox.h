/* SPDX-License-Identifier: MIT */
/**
 * @file
 * More ways to receive commands than postbag_on(): slow handlers, options per
 * consumer, pulling, and requests that do not arrive over MQTT.
 *
 * Some of these calls run in your transaction.  If such a call returns EIO,
 * ENOSPC or ENOMEM, SQLite may have rolled the transaction back.
 *
 * A plain BEGIN, unlike BEGIN IMMEDIATE, does not take the write lock.  The
 * first call that writes then waits for that lock, up to the connection's busy
 * timeout.
 */
#ifndef POSTBAG_INBOX_H
#define POSTBAG_INBOX_H

#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Slow commands ----------------------------------------------------- */

/**
 * The slow part of a command, such as a device call or a download.  It runs
 * before the handler, with no transaction open.  So it does not hold up sending,
 * receiving or your commits.  Store any results in ctx, for the handler to read.
 * You may use a writer or connection that you opened for this thread.
 *
 * The slow part runs again on every retry, so it must be idempotent.  The
 * command's source and ID are the same in each run.  Each attempt is counted on disk
 * before it runs.  For work that must not repeat, use postbag_on_action().  Once an
 * attempt has begun, our back end shows any failure as `unknown`, unless the slow part
 * itself rejects the command in the first attempt.
 *
 * After the slow part, the handler is skipped in these cases:
 * - The process exits before the handler starts.
 * - Storage fails, or the write lock stays busy for about 10 s.  The command is
 *   then retried, and only its first attempt counts (but see has_outside_effect).
 * - Meanwhile, the command was discarded or another process handled it.
 * - Meanwhile, an older command with the same key was requeued and must go first.
 *   This case does not apply with the consumer option has_outside_effect.
 * @param cmd  valid until you return
 * @return POSTBAG_DONE to call the handler.  POSTBAG_RETRY and POSTBAG_REJECT
 *         skip the handler and count as the handler's result; see also
 *         postbag_reject().  Both count an attempt, as does a crash or an
 *         exit().
 * @note The consumer's thread.  postbag_stop() and postbag_close() wait until
 *       the slow part returns.
 */
typedef enum postbag_outcome (*postbag_slow_part)(
    void *ctx, const struct postbag_command *cmd);

/**
 * Subscribe a consumer as postbag_on() does, and add a slow part: a function
 * that runs before the handler, outside the transaction.  The consumer gets its
 * own thread and connection, so it does not delay other consumers.  The exception
 * is an engine that you drive with postbag_step() and postbag_work(): there, all
 * consumers run in turn on your thread.
 *
 * The consumer's thread takes one command at a time and calls the handler
 * directly after the slow part, so ctx needs no lock unless consumers share it.
 * A command's expiry is checked only before the slow part.
 *
 * Any other consumer whose filter matches gets the command too.  If its handler
 * rejects the command, the sender is not told.  If it replies, the sender gets two
 * answers.
 *
 * The handler may be skipped, so do not rely on it to free what the slow part
 * has left in ctx.  Free that in the next slow part, or after postbag_close().
 * @param slow     runs outside any transaction
 * @param handler  must be quick: all other writers wait
 * @param ctx      passed to both; borrowed until postbag_close()
 * @return as postbag_on()
 */
POSTBAG_API POSTBAG_CHECK int postbag_on_slow(struct postbag *p,
    const char *consumer, const char *filter, postbag_slow_part slow,
    postbag_handler handler, void *ctx);

/**
 * Return how many consumers postbag_on() and postbag_on_slow() have added.
 * @note The thread that opened the engine.  Does not block.
 */
POSTBAG_API size_t postbag_consumer_count(const struct postbag *p);

/* ---- Actions ----------------------------------------------------------- */

/**
 * The parts of an action, which moves hardware at most once for each command.  They
 * are called on the action's own thread, for one command at a time, so `ctx` needs no
 * lock unless others share it.  See "Actions" in docs/commands.md.
 */
struct postbag_action {
    size_t struct_size;
    /** Moves the hardware, with no transaction open.  It may begin and end its own
        with the writer, but must not reply.  Return POSTBAG_DONE after a success,
        postbag_reject() only if nothing has moved, and otherwise POSTBAG_RETRY,
        which the sender sees as `unknown`.  It is never called again. */
    postbag_handler run;
    /** Optional.  A handler that stores a success, and may reply.  After a storage
        error or with a full outbox, it is called again.  If it rejects the command,
        the sender sees `unknown`. */
    postbag_handler record;
    /** Optional.  Takes the place of `run` after a kill, up to three times.  It asks
        the hardware what has happened, and returns as `run` would have.  A counter in
        the device helps: let `run` commit its value with the command's ID before it
        moves, and reject the command if that commit fails. */
    postbag_handler recover;
    void *ctx; /**< passed to each part; borrowed until postbag_close() */
};

/**
 * Make the commands `name` of the consumer "commands" an action.  That consumer needs a
 * handler, which gets all other commands.  A command without a deadline is rejected.
 * The action gets its own thread and connection, as a slow part does.  That takes three
 * descriptors and up to 1 MiB of RAM, so raise RLIMIT_NOFILE for hundreds of actions.
 *
 * - No action begins until a relay of 0.13.0 or later has checked the database for a
 *   restore.  Commands wait meanwhile, and can expire.
 * - A command that waits for a busy action still expires at its deadline.  To keep a
 *   movement from ending late, pass cmd->expires_in_ms on to your driver.
 * - Only the action answers its command.  To watch its commands, give a second consumer
 *   the same filter.  With yield_to_narrower, a narrower filter takes them away.
 * - A hung action raises no alarm on the gateway, but `postbag status` shows it.
 *   Discarding its command does not stop it, and loses its result.
 * - The lock file DATABASE-actions guards only one database, so lock the hardware too.
 * - If you remove an action, a command that it had begun becomes `unknown`, and its
 *   waiting commands go to the handler.  If no program has that handler any more, run
 *   `UPDATE inbox_action SET is_registered = 0, checked_version = NULL`.  Until then, no
 *   other consumer can answer commands of that name.
 * @param action  copied
 * @return POSTBAG_OK, EINVAL, ESTATE (running), EBUSY (another program has actions on
 *         this database), EIO, EVERSION, ENOMEM.  The log has the cause.
 * @note The thread that opened the engine.  Waits for up to 1 s.  postbag_stop() and
 *       postbag_close() wait for running actions, and handle no command meanwhile, so
 *       none can stop the action.
 */
POSTBAG_API POSTBAG_CHECK int postbag_on_action(
    struct postbag *p, const char *name, const struct postbag_action *action);

/* ---- Kept replies ------------------------------------------------------- */

/**
 * Like postbag_reply(), but it also succeeds when the outbox is full.  So the
 * command's effect does not depend on room for its answer.
 *
 * If the outbox is full, the reply is stored in another table, in the open
 * transaction.  An engine moves this *kept reply* to the outbox when there is
 * room.  The reply's ttl_ms counts from this call.  Kept replies count against
 * inbox_max_rows and inbox_max_bytes.  Messages that you put later can overtake
 * them.  If the disk is full and hundreds of replies are kept, further commands wait.
 * @return as postbag_reply(), but never EFULL
 */
POSTBAG_API POSTBAG_CHECK int postbag_reply_or_keep(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m);

/**
 * Make the engine queue the replies that postbag_reply_text() or
 * postbag_reply_or_keep() has kept.  Only an engine without consumers needs this call;
 * any other engine queues them anyway.  Call it before postbag_start() or the
 * first postbag_step().
 * @return POSTBAG_OK, EINVAL, ESTATE (running)
 * @note The thread that opened the engine.  Does not block.
 */
POSTBAG_API POSTBAG_CHECK int postbag_queue_kept_replies(struct postbag *p);

/* ---- Version rules ----------------------------------------------------- */

/** Overrides for the `version_*` options.  NULL keeps the option's value. */
struct postbag_version_rules {
    size_t struct_size;
    /** What to do with a command that skips a version: "accept", "defer" or
        "refuse". */
    const char *gap;
    /** What to do with a command that repeats the last version: "accept" or
        "refuse". */
    const char *repeat;
    /** What to do with a command that has a lower version than the last:
        "accept" or "refuse". */
    const char *back;
};

/**
 * Set one consumer's version rules, after its postbag_on() and before
 * postbag_start() or the first postbag_step().  The last call wins.
 *
 * When a command arrives, the rules accept, defer or refuse it.  An accepted command
 * reaches the handler with its field `order` set.  The handler is not called to
 * defer or refuse a command.  A deferred command waits for the versions that it
 * skipped.  The options version_defer_ms and version_defer_rows limit deferring,
 * and apply to all consumers.
 *
 * Changing the rules does not release commands that are already deferred.  For
 * example, version 5 of a key is deferred, and you then set `gap` to "accept".
 * Version 5 stays deferred.  If version 7 of that key arrives now, it is deferred
 * too, so that it cannot overtake version 5.
 * @param rules  copied
 * @return POSTBAG_OK, or with the rules unchanged: EINVAL (NULL, or an unknown
 *         word, which is logged), ENOTFOUND (unknown consumer), ESTATE
 *         (running), EVERSION
 * @note Call this on the thread that opened the engine.  It does not block.
 */
POSTBAG_API POSTBAG_CHECK int postbag_on_versions(struct postbag *p,
    const char *consumer, const struct postbag_version_rules *rules);

/* ---- Ids and reply topics per consumer ---------------------------------- */

/**
 * Options of one consumer.  A NULL field keeps the setting from the engine's
 * options, or from the broker's profile (option `profile`).
 */
struct postbag_consumer_options {
    size_t struct_size;
    const char *identity;    /**< overrides the option identity */
    const char *no_identity; /**< overrides the option no_identity */
    /** The response topic for all of the consumer's commands.  It overrides a
        command's own response topic.  Option reply_topics must allow it.

        The topic may contain placeholders, as in `res/{topic:3}/{json:$.ticket}`.
        They use the syntax of option `identity`.  Each is replaced by a value from
        the command, such as the `ticket` in its JSON payload.

        A command gets no response topic if such a value is missing, has over 255
        bytes, starts with `$`, or contains a control character or one of
        `/ + # ? & = %`. */
    const char *reply_topic;
    /** Called with the consumer's ctx, on its thread, directly after the slow
        part of a command (postbag_on_slow()) has failed.  Returns the reason to
        put in `inbox.error` and the log, or NULL for a general reason.  Up to
        199 bytes are copied. */
    const char *(*slow_error)(void *ctx);
    /** Overrides the option max_attempts; 0 keeps the option's value.  Setting
        this field for a consumer without a handler is an error. */
    uint32_t max_attempts;
    /** Set this to nonzero if the slow part (postbag_on_slow()) must not be repeated
        because a storage error, such as a full disk, prevents the commit.  The
        consumer then waits, and calls only the handler again, with the same ctx.
        That handler should reply with postbag_reply_or_keep().  This does not
        prevent a repeat after a kill. */
    uint32_t has_outside_effect;
    /** An optional lock around each command.  Set both functions or neither.
        They are called with the consumer's ctx, on its thread.  The consumer
        starts on a command only after try_lock has returned nonzero; otherwise
        it calls try_lock again after 100 ms.  It calls `unlock` once it has
        recorded the command's result, or has given up recording it. */
    int (*try_lock)(void *ctx);
    void (*unlock)(void *ctx);
    /** The priority, from 0 to 3, for replies that do not set their own.  It is
        stored in the database, so it also applies to commands that other
        programs pull. */
    uint32_t reply_priority;
    uint32_t reserved_1; /**< ignored; older programs have padding here */
    /** Set this to nonzero to leave a command to another consumer whose filter
        matches it and is strictly narrower, as `cmd/valve` is beside `cmd/#`.
        Filters that are equal or merely overlap still get a copy each.  Once set,
        also by a configuration file, this stays set. */
    uint32_t yield_to_narrower;
};

/**
 * Set one consumer's options, after its postbag_on() and before postbag_start()
 * or the first postbag_step().  The last call wins.  It also replaces the options
 * from a configuration file, and logs a warning if it drops one.  Only
 * yield_to_narrower is kept.
 * @param options  copied
 * @return POSTBAG_OK, or with the options unchanged: EINVAL (the log says why),
 *         ENOTFOUND (unknown consumer), ESTATE (running), EVERSION, ENOMEM
 * @note Call this on the thread that opened the engine.  It does not block.
 */
POSTBAG_API POSTBAG_CHECK int postbag_on_options(struct postbag *p,
    const char *consumer, const struct postbag_consumer_options *options);

/**
 * Validate a consumer's options without an engine.  Any thread.
 * @return POSTBAG_OK, EINVAL (the fault names the option), EVERSION
 */
POSTBAG_API POSTBAG_CHECK int postbag_consumer_options_check(
    const struct postbag_consumer_options *options, struct postbag_fault *why);

/* ---- Pulling commands -------------------------------------------------- */

/**
 * Get a consumer's next command: the oldest due command that has no older
 * unfinished command with the same key.  The same command is returned again
 * until it is done or postponed.
 *
 * Subscribe with postbag_on() and a NULL handler in the engine's process, then
 * pull in any process (for plain SQL see docs/database-format.md).  Commands
 * that nobody pulls count against inbox_max_rows.  At that limit, new commands
 * are refused.
 * @code
 * // Commits the effect, the reply and the done mark, or nothing.
 * int pull(struct postbag_writer *w, const char *sql)
 * {
 *     struct postbag_command cmd = {.struct_size = sizeof(cmd)};
 *     struct postbag_message empty = {.struct_size = sizeof(empty)};
 *     int err = postbag_inbox_next(w, "valve", &cmd);
 *
 *     if (err != POSTBAG_OK)
 *         return err; // ENOTFOUND: none is due
 *     err = postbag_end(w, postbag_begin(w) ||
 *         sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) ||
 *         (cmd.response_topic && postbag_reply_or_keep(w, &cmd, &empty)) ||
 *         postbag_inbox_done(w, cmd.arrival));
 *     if (err == POSTBAG_EINVAL || err == POSTBAG_ETOOBIG) {
 *         // Do not let cmd block later commands.
 *         struct postbag_fault why = *postbag_writer_fault(w);
 *         struct postbag_put_off how = {.struct_size = sizeof(how),
 *             .why = why.text, .reason = "cannot apply the command"};
 *
 *         return postbag_inbox_put_off(w, cmd.arrival, &how, NULL);
 *     }
 *     return err;
 * }
 * @endcode
 * - If the effect fails, roll back and call postbag_inbox_put_off().  If the
 *   outbox is full or storage fails, roll back and retry later; no attempt is
 *   counted.  After a crash or a failed commit the command is either done or
 *   returned again.
 * - Crashes are not counted, so a command that crashes your program does so after
 *   every restart.  Prefer a handler, or count each attempt in advance with
 *   postbag_inbox_put_off().
 * - Outside a transaction this call keeps no lock, so slow work can precede
 *   postbag_begin().  That work may then be repeated or wasted, because another
 *   process can take the same command or an operator can discard it.
 * - There is no notification: poll, or watch PRAGMA data_version.
 * - This call dead-letters and skips commands that are expired, damaged or part of
 *   a feedback loop (option inbox_loop_limit).  It uses your transaction for that.
 *   If none is open, it starts its own, and then blocks like postbag_begin().
 * - An expired command gets the reply `expired` only if nothing has fetched it
 *   (docs/guides/programs.md).  For that proof, poll outside a transaction.  The
 *   call then records each fetch in an unsynced commit, for which it waits up to
 *   50 ms.  It returns the command even if that commit fails.
 * @param out  its pointers are valid until the next call of this function for
 *             w, or postbag_writer_close()
 * @return POSTBAG_OK, ENOTFOUND (none is due), EINVAL, EVERSION, EBUSY, EIO,
 *         ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_inbox_next(struct postbag_writer *w,
    const char *consumer, struct postbag_command *out);

/**
 * Mark a command as done.  Call it in the open transaction that makes the
 * command's changes.  With `synchronous` below FULL, a power cut may undo that
 * transaction, including the done mark.
 * @param arrival  the command's arrival number.  A command that waits for its
 *                 retry time is accepted too.
 * @return POSTBAG_OK, ENOTXN, ENOTFOUND (already done or dead: roll back),
 *         EINVAL, EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_inbox_done(
    struct postbag_writer *w, int64_t arrival);

/** Why a command is postponed, and for how long. */
struct postbag_put_off {
    size_t struct_size;
    /** A text for operators that says why the attempt failed, of at most 199 bytes.
        If NULL, `reason` is used, or else a default text. */
    const char *why;
    unsigned for_good; /**< nonzero: dead-letter it now */
    /** The retry backoff and the limit on attempts.  These three fields have
        the ranges and defaults of the options with the same names. */
    uint32_t retry_base_ms, retry_cap_ms, max_attempts;
    /** A reason for the command's sender, as in postbag_reject().  If
        postbag_inbox_put_off() makes the command dead, an engine with option
        reply_dead sends the reason in a reply.  With NULL, no reply is sent. */
    const char *reason;
};

/**
 * Count a failed attempt, and postpone the command by a random backoff.  After
 * the last attempt, the command becomes dead instead.  This call uses its own
 * transaction, so roll yours back first.  If how->reason is NULL, no reply is
 * sent, even with option reply_dead.  So give a reason, or the sender may wait in
 * vain.  Unless you reject the command in its first attempt, the reply says that
 * its work had begun.
 *
 * You can also count an attempt in advance.  Call this function before you start on
 * a command, and finish with postbag_inbox_done() as usual.  That helps in two cases:
 * - The command might crash the process.  For a pulled command, a crash counts as
 *   an attempt only if you have counted the attempt in advance.
 * - Several processes pull for one consumer.  Until the retry time, no process gets
 *   this command, or a later one with the same key.
 *
 * If you count attempts in advance, the last one does not run: the call that
 * reaches max_attempts makes the command dead before you start on it.
 * @param how          copied; NULL: defaults
 * @param is_dead_out  optional; 1 if the command is now dead
 * @return POSTBAG_OK, ESTATE (a transaction is open), ENOTFOUND (not due),
 *         EINVAL, EVERSION, EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 * @note Blocks like postbag_begin() and postbag_commit().
 */
POSTBAG_API POSTBAG_CHECK int postbag_inbox_put_off(struct postbag_writer *w,
    int64_t arrival, const struct postbag_put_off *how, int *is_dead_out);

/**
 * Add a message to the inbox, in the open transaction, for a consumer that
 * pulls its commands.  The message gets a new ID, so it is never treated as a
 * duplicate.  Postbag uses this function to forward messages between brokers.
 * @param cmd     copied: consumer, topic, payload, content_type, response_topic,
 *                correlation and headers; the rest is ignored
 * @param ttl_ms  the time until the message expires; 0: it never expires
 * @return POSTBAG_OK, or with nothing stored: ENOTXN, EINVAL, ETOOBIG (over
 *         max_payload), EFULL (inbox_max_rows or inbox_max_bytes), EVERSION,
 *         ESTORAGE (the database was moved), EBUSY, EIO, ENOSPC, ENOMEM,
 *         ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_inbox_add(struct postbag_writer *w,
    const struct postbag_command *cmd, int64_t ttl_ms);

/* ---- Idempotent requests from other channels --------------------------- */

/** Largest stored result, in bytes. */
enum { POSTBAG_RESULT_MAX = 65536 };

/** A request, identified by consumer, source and ID. */
struct postbag_request {
    size_t struct_size;
    /** A name of 1..64 bytes for the scope in which the IDs are unique.  For
        example, use one name for each channel and client.  It must differ from
        the consumer names that you pass to postbag_on(). */
    const char *consumer;
    /** The issuer of the ID, at most 255 bytes; NULL means "". */
    const char *source;
    /** The request's ID, of at least 1 byte.  It is stored as text if it is
        UTF-8 without NUL, and otherwise as a blob.  For an ID of over 255
        bytes, its SHA-256 is stored as a blob. */
    const void *id;
    size_t id_len;
    /** All that defines the request, such as method, path and body.  Only its
        SHA-256 is stored.  May be NULL if the length is 0. */
    const void *content;
    size_t content_len;
};

/** The state of a request's ID. */
enum postbag_claim_is {
    /** The ID is new: act on the request, then call postbag_inbox_finish(). */
    POSTBAG_CLAIM_NEW = 0,
    /** The request is already finished: only answer with the stored result. */
    POSTBAG_CLAIM_DONE = 1,
    /** An earlier claim of the ID has committed, but is not finished. */
    POSTBAG_CLAIM_IN_PROGRESS = 2,
    POSTBAG_CLAIM_CONFLICT = 3 /**< the ID was used with other content */
};

/** The result of postbag_inbox_claim(). */
struct postbag_claim {
    size_t struct_size;
    int is; /**< enum postbag_claim_is */
    /** The number to pass to postbag_inbox_finish(); 0 after a conflict. */
    int64_t arrival;
    int64_t claimed_ms; /**< wall clock of the first claim; 0 on conflict */
    /** For POSTBAG_CLAIM_DONE, the stored result or NULL.  Valid until the next
        claim on this writer, or postbag_writer_close(). */
    const void *result;
    size_t result_len;
};

/**
 * Claim a request in the open transaction, so that it takes effect once.  A
 * repeated request gets the result of the first one.  Claims are meant for channels
 * such as BLE, serial lines, and HTTP with an Idempotency-Key.  If several claims of
 * an ID run concurrently, a table constraint ensures that only one is NEW.  With
 * postbag_begin() and a busy timeout, the later claims wait instead of failing.
 *
 * If the effect is in this database, use one transaction.  After a crash or a
 * failed commit, start over: the claim shows whether the effect happened.
 * @code
 * // After POSTBAG_OK, check claim->is.  For NEW, respond with `answer`.
 * // For DONE, respond with claim->result.
 * int serve(struct postbag_writer *w, const struct postbag_request *request,
 *     const char *sql, const char *answer, struct postbag_claim *claim)
 * {
 *     int failed = postbag_begin(w) || postbag_inbox_claim(w, request, claim);
 *
 *     if (!failed && claim->is == POSTBAG_CLAIM_NEW)
 *         failed = sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) ||
 *             postbag_inbox_finish(w, claim->arrival, answer, strlen(answer));
 *     return postbag_end(w, failed);
 * }
 * @endcode
 * If the effect is outside the database, use two transactions.  Commit the
 * claim, do the work, and then commit postbag_inbox_finish().  Between the two
 * commits, a repeat gets IN_PROGRESS.  A crash can leave a claim in that state.
 * So at startup, before you serve requests, list the unfinished claims
 * (docs/database-format.md).  Ask the external system what became of each, and
 * finish it.
 *
 * Commit even if the request is a repeat (DONE or IN_PROGRESS), so that the
 * repeat is counted.  With `synchronous` FULL, that commit also makes the
 * original request's commit durable, in case it was not synced.  Below FULL, a
 * power cut may undo the effect, the claim and the result together, even after
 * you have answered.
 *
 * Unfinished claims and unfinished commands count against option inbox_max_rows.
 * At that limit, new claims are refused but repeats are not.  The limit is 100000
 * until an engine stores its own setting in the database.
 *
 * A running relay deletes a finished claim after inbox_keep_s.  If there are more
 * than inbox_done_max_rows, it deletes the oldest sooner.  A repeat of a deleted
 * claim is NEW.
 * @param r  copied
 * @return POSTBAG_OK, or with nothing claimed: ENOTXN, EINVAL (the fault names
 *         the field), EFULL (the transaction stays open), EVERSION, EBUSY, EIO,
 *         ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_inbox_claim(struct postbag_writer *w,
    const struct postbag_request *r, struct postbag_claim *out);

/**
 * Store a request's result and mark the request as done.  Call it in the open
 * transaction that makes the request's changes.
 * @param arrival  from the claim
 * @param result   copied; may be NULL if the length is 0
 * @return POSTBAG_OK, ENOTXN, EINVAL (NULL with a length), ETOOBIG (over
 *         POSTBAG_RESULT_MAX), ENOTFOUND (not in progress: someone else
 *         finished it, so roll back), EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_inbox_finish(struct postbag_writer *w,
    int64_t arrival, const void *result, size_t result_len);

/* ---- The server's requests --------------------------------------------- */

struct postbag_admin;

/** The size of the buffer for postbag_admin_answer(). */
enum { POSTBAG_ANSWER_SIZE = 8192 };

/**
 * Carry out one of the server's requests `inspect`, `requeue`, `discard`, `dismiss`,
 * `resend` and `withdraw` (docs/wire-format.md).  `postbag relay` and
 * postbag_app_open_file() call this for the section `[consumer postbag]`.  Other
 * firmware can call it in the slow part of a consumer of that name, and send the
 * reply in its handler.
 *
 * After `resend`, the destination's relay reconnects.
 * @param a        a writable admin (admin.h)
 * @param dest     the destination; NULL means "main"
 * @param request  only its consumer, source, topic and payload are used
 * @param reply    receives a JSON object.  If the request is refused, its member
 *                 `error` says why.
 * @return POSTBAG_OK if there is a reply; ENOTFOUND (unknown destination), ETOOBIG
 *         (no reply fits max_payload), ECORRUPT.  After EAGAIN, EBUSY, EIO, ENOSPC
 *         or ENOMEM, repeat the call later.
 * @note Blocks for its commits.  Call it with no transaction open.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_answer(struct postbag_admin *a,
    const char *dest, const struct postbag_command *request,
    char reply[POSTBAG_ANSWER_SIZE]);

#ifdef __cplusplus
}
#endif
#endif
