/* SPDX-License-Identifier: MIT */
/* Faults: a code with a text that names what is wrong. */
#ifndef POSTBAG_SRC_ERROR_H
#define POSTBAG_SRC_ERROR_H

#include "postbag/postbag.h"

/* Fill *why (may be NULL) and return code. */
#if defined(__GNUC__)
__attribute__((format(printf, 3, 4)))
#endif
int postbag__fail(struct postbag_fault *why, int code, const char *format, ...);

/* Like postbag__fail, with the text "<what>: <path>: <strerror(errnum)>".  errnum is
 * stored in why->cause.  Pass 0 if it is unknown; the text then ends with the path.
 * A path that is too long is cut at the front.  `what` may point to why->text. */
int postbag__fail_file(struct postbag_fault *why, int code, const char *what,
    const char *path, int errnum);

/* Copy a fault to *why (may be NULL) and return its code. */
int postbag__pass(struct postbag_fault *why, const struct postbag_fault *from);

/* These two distinguish a fault of the current transaction from one that is left
 * from an earlier transaction.  postbag__fault_set_old marks the fault as old, and
 * keeps its code and text.  postbag__fault_is_new returns 1 once a later failure
 * has filled the fault again. */
void postbag__fault_set_old(struct postbag_fault *fault);
int postbag__fault_is_new(const struct postbag_fault *fault);

/* These two let a thread read its error after another thread has begun to use the
 * fault `of`.  postbag__fault_keep copies *value for this thread, or drops the copy
 * if `value` is NULL.  postbag__fault_own returns that copy, or else `of`.  A thread
 * has one copy at a time, and drops it when it fills `of` again. */
void postbag__fault_keep(
    const struct postbag_fault *of, const struct postbag_fault *value);
const struct postbag_fault *postbag__fault_own(const struct postbag_fault *of);

/*
 * Keeps the most important error from a series of operations.  The series goes on
 * after a failure, so a later operation may overwrite the fault in *last.  The fault
 * of the most important error is therefore copied to `kept`.
 *
 * EFENCED is the most important error, and EBUSY the least.  Among the other errors,
 * the first one is kept.
 */
struct worst {
    struct postbag_fault *last; /* the fault that the operations fill */
    struct postbag_fault kept;
    int err;
};
/* Records an operation's result.  Results of 0 or more are ignored. */
void postbag__worst_note(struct worst *w, int err);
/* Returns the most important error, and copies its fault back to *w->last. */
int postbag__worst(const struct worst *w);

/* Returns 1 if the error is about the message itself, so that no retry can store
 * it.  Such a message is dropped, or it would block those behind it forever. */
static inline int error_is_permanent(int err)
{
    return err == POSTBAG_EINVAL || err == POSTBAG_ETOOBIG;
}

#endif
