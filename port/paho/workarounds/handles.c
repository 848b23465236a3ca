/* SPDX-License-Identifier: MIT */
/*
 * Workarounds for faults in how Paho creates and destroys client handles.  The
 * faults were seen in 1.3.12, and the workarounds are used with every version.
 *
 * Each connection attempt gets a new handle, because a handle that has lost its
 * connection leaks memory.  Such a handle also keeps old acknowledgements, queued
 * commands and packet IDs, which would get mixed into the next session (Paho issues
 * 1383, 1406, 1615).
 *
 * Handles are created and destroyed under one lock, and never within a callback.
 * The lock is needed when a process destroys its last handle.  Paho then stops its
 * threads, and unlocks its own mutex while it does.  A connect at that moment would
 * rely on threads that are ending.  Paho's receive thread could also crash (Paho
 * issues 1219, 1669).
 *
 * Some small leaks remain.  For example, each time Paho's TLS build starts up, it
 * allocates an OpenSSL ex_data index of 56 bytes, even for tcp://.  The engine's
 * backoff keeps reconnects rare, and test_paho_long checks the growth.  Measured
 * over 500 connections, the resident size grew by this much per connection:
 *
 *                        Postbag          a bare Paho program
 *   TCP                  0 to 92 bytes    90 to 98 bytes
 *   mutual TLS           51 to 240 bytes
 *   build without TLS    40 bytes         8 bytes
 */
#include "workarounds.h"

static pthread_mutex_t handles_lock = PTHREAD_MUTEX_INITIALIZER;

void postbag__paho_handles_lock(struct sigpipe *s)
{
    pthread_mutex_lock(&handles_lock);
    postbag__paho_sigpipe_block(s);
}

void postbag__paho_handles_unlock(const struct sigpipe *s)
{
    postbag__paho_sigpipe_restore(s);
    pthread_mutex_unlock(&handles_lock);
}
