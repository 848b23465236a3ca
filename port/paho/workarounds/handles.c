/* SPDX-License-Identifier: MIT */
/*
 * Workarounds for faults in how Paho creates and destroys client handles.  The
 * faults were seen in 1.3.12, and the workarounds are used with every version.
 *
 * A handle that lost its connection keeps acknowledgements, queued commands and
 * packet IDs that would mix with the next session, and it leaks (issues 1383,
 * 1406, 1615).  So each attempt gets a new handle.
 *
 * When a process destroys its last handle, Paho stops its threads and releases
 * its mutex meanwhile.  A connect at that moment would rely on threads that are
 * ending.  The receive thread can also crash (issues 1219, 1669).  So handles
 * are created and destroyed under one lock, and never within a callback.
 *
 * Some leaks remain.  Each start of Paho's TLS variant takes an OpenSSL ex_data
 * index, 56 bytes, even for tcp://.  Over 500 connections the resident size
 * grew by 0 to 92 bytes each over TCP, 51 to 240 with mutual TLS, and 40 in a
 * build without TLS (a bare Paho program: 90 to 98, and 8 without TLS).
 * test_paho_long checks this; the engine's backoff keeps reconnects rare.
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
