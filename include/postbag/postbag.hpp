/* SPDX-License-Identifier: MIT */
/** @file
 * Helpers for C++11 and later, with exceptions.  Without exceptions, use
 * postbag_end().  docs/guides/c.md has an example.
 */
#ifndef POSTBAG_POSTBAG_HPP
#define POSTBAG_POSTBAG_HPP

#include <cstdio>
#include <stdexcept>

#include "postbag/postbag.h"

/** A failed transaction.  what() names the cause. */
class postbag_exception : public std::runtime_error
{
  public:
    explicit postbag_exception(const postbag_fault &why)
        : std::runtime_error(why.text), code_(why.code)
    {
    }

    /** An enum postbag_error, as from postbag_end(). */
    int code() const noexcept
    {
        return code_;
    }

  private:
    int code_;
};

/**
 * A transaction that rolls back unless commit() is reached.  Transactions do not
 * nest.  A command handler already runs in a transaction, so it cannot use this
 * class.
 */
class postbag_transaction
{
  public:
    /** Begin, or throw postbag_exception and leave the connection as it is. */
    explicit postbag_transaction(postbag_writer *w) : writer_(w)
    {
        check(postbag_begin(w));
    }

    postbag_transaction(const postbag_transaction &) = delete;
    postbag_transaction &operator=(const postbag_transaction &) = delete;

    ~postbag_transaction()
    {
        if (writer_ != nullptr)
            postbag_rollback(writer_);
    }

    /**
     * Check the result of a Postbag or SQLite call.  If it is nonzero, roll back and
     * throw postbag_exception.  For sqlite3_step(), pass `result != SQLITE_DONE`.
     */
    void check(int result)
    {
        if (result != 0)
            end(1);
    }

    /** Commit, or throw postbag_exception. */
    void commit()
    {
        end(0);
    }

  private:
    void end(int failed)
    {
        postbag_writer *w = writer_;

        writer_ = nullptr;
        if (w == nullptr)
            throw postbag_exception(
                postbag_fault{POSTBAG_ENOTXN, 0, "the transaction has ended"});
        if (postbag_end(w, failed) != POSTBAG_OK)
            throw postbag_exception(*postbag_writer_fault(w));
    }

    postbag_writer *writer_; /* nullptr: ended */
};

/**
 * Register `postbag_catching<handler>` in place of a handler that may throw.
 * This wrapper catches an exception, prints it to stderr and returns
 * POSTBAG_RETRY.  An uncaught exception in a handler or in any other callback
 * aborts the process.
 */
template <postbag_handler handler>
postbag_outcome postbag_catching(
    void *ctx, const postbag_command *cmd, postbag_writer *w)
{
    try {
        return handler(ctx, cmd, w);
    } catch (const std::exception &e) {
        (void)std::fprintf(
            stderr, "postbag: consumer %s: %s\n", cmd->consumer, e.what());
    } catch (...) {
        (void)std::fprintf(
            stderr, "postbag: consumer %s: unknown exception\n", cmd->consumer);
    }
    return POSTBAG_RETRY;
}

/**
 * Return a Postbag struct with struct_size set and all else at its default.
 * A designated initializer does the same, but g++ -Wextra then warns about each
 * omitted field.
 */
template <typename T> T postbag_defaults() noexcept
{
    T value = T();

    value.struct_size = sizeof(value);
    return value;
}

#endif
