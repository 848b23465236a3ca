/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.16, which leaks two descriptors each time it starts.
 *
 * Paho starts when a process creates its first handle, and stops when the last
 * handle is destroyed.  Each start opens a socket pair that is never closed.  We
 * use a new handle for each connection attempt, so each attempt could leak a pair.
 *
 * To prevent that, we keep Paho running with an idle handle, which never connects.
 * The idle handle exists from a transport's first attempt until the last transport
 * that uses it is destroyed.
 *
 * Earlier versions of Paho normally get no idle handle, because it would slow them
 * down.  They have no socket pair to wake their poll().  If they kept running, they
 * would take a second or two to notice a new connection.
 *
 * At process exit (tls_exit.c), every version gets an idle handle.  It keeps Paho
 * from starting or stopping, which would call OpenSSL while OpenSSL cleans up.
 *
 * Call these functions with the lock of handles.c held.
 */
#include "workarounds.h"

static MQTTAsync idle_handle;
static unsigned users;

int postbag__paho_idle_handle_acquire(struct paho *t)
{
    if (t->has_idle_handle ||
        (postbag__paho_exit_phase() == EXIT_NONE &&
            strverscmp(postbag_paho_version(NULL), "1.3.16") < 0))
        return POSTBAG_OK;
    if (users == 0) {
        int rc = MQTTAsync_create(&idle_handle, "tcp://127.0.0.1:1", "idle",
            MQTTCLIENT_PERSISTENCE_NONE, NULL);
        if (rc != MQTTASYNC_SUCCESS)
            return postbag__paho_error(rc);
    }
    users++;
    t->has_idle_handle = 1;
    return POSTBAG_OK;
}

void postbag__paho_idle_handle_release(struct paho *t)
{
    if (t->has_idle_handle && --users == 0)
        MQTTAsync_destroy(&idle_handle);
    t->has_idle_handle = 0;
}
