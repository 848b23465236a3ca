/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.12 to 1.3.15, whose MQTTAsync_destroy can crash after a
 * partial write.  It is used with every version.
 *
 * If the socket is still open, MQTTAsync_destroy searches Paho's list of unfinished
 * writes without that list's lock.  The receive thread may be removing an entry at
 * that moment, and the search then reads a null pointer.
 *
 * The end of a connection causes both: the write fails, and we destroy the handle.
 * So we let Paho close a dead socket first, which usually takes under 100 ms.
 *
 * A clean disconnect cannot wait, because Paho never closes a working socket.  It can
 * still meet the fault if a partial write ends in the same microsecond.
 */
#include <time.h>

#include "workarounds.h"

/* Through a tunnel, Paho first finishes its write, which can take long. */
#define LIMIT_MS 1000

void postbag__paho_await_close(struct paho *t)
{
    const struct timespec millisecond = {.tv_nsec = 1000000};
    if (t->is_open_in_paho && postbag__paho_socket_ready(t) == POSTBAG_ELINK)
        postbag__paho_socket_shut(t);
    /* On any other socket, Paho would go on acknowledging messages while we wait. */
    if (!postbag__paho_socket_is_shut(t))
        return;
    for (int ms = 0; t->is_open_in_paho && ms < LIMIT_MS; ms++)
        (void)nanosleep(&millisecond, NULL);
}
