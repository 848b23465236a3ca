/* SPDX-License-Identifier: MIT */
/*
 * Since Paho 1.3.17, MQTTAsync_destroy sends no DISCONNECT, so the broker would publish
 * the last will at a clean stop.  Such a Paho gets a call of MQTTAsync_disconnect first.
 *
 * Earlier versions do without that call, because their send thread can miss its signal
 * and sleep for a second.
 */
#include <time.h>

#include "workarounds.h"

/* The DISCONNECT waits behind unfinished writes, which can take long. */
#define LIMIT_MS 1000

static void on_closed(void *ctx, MQTTAsync_successData *d)
{
    struct paho *t = ctx;
    (void)d;
    t->is_open_in_paho = 0;
}

static unsigned does_destroy_disconnect(void)
{
    const char *version = postbag_paho_version(NULL);
    return strcmp(version, "unknown") != 0 && strverscmp(version, "1.3.17") < 0;
}

void postbag__paho_say_goodbye(struct paho *t)
{
    const struct timespec millisecond = {.tv_nsec = 1000000};
    MQTTAsync_disconnectOptions o = MQTTAsync_disconnectOptions_initializer;
    if (!t->is_open_in_paho || postbag__paho_socket_is_shut(t) ||
        does_destroy_disconnect())
        return;
    o.onSuccess = on_closed;
    o.context = t;
    if (MQTTAsync_disconnect(t->handle, &o) != MQTTASYNC_SUCCESS)
        return;
    for (int ms = 0; t->is_open_in_paho && ms < LIMIT_MS; ms++)
        (void)nanosleep(&millisecond, NULL);
}
