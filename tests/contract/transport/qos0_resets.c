/* SPDX-License-Identifier: MIT */
/*
 * Sends until each connection is reset, for test_qos0_resets.py.  It drives the
 * transport itself, because the engine would pause live values after a reset.
 *
 *   qos0_resets URI CA_FILE CONNECTIONS stored|live|mixed
 *
 * Every other value is retained.  It prints the number of sends with each QoS.  With AddressSanitizer, it also prints
 * by how many bytes the heap has grown.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "postbag/paho.h"
#include "recorder.h"

enum { BYTES = 200, LARGE_BYTES = 1 << 20, WINDOW = 64 };

size_t __sanitizer_get_current_allocated_bytes(void) __attribute__((weak));

static struct recorder recorder;
static unsigned long sends[2];

static void demand(int holds, const char *what)
{
    if (holds)
        return;
    (void)fprintf(stderr, "qos0_resets: %s\n", what);
    exit(1);
}

static long heap_bytes(void)
{
    return __sanitizer_get_current_allocated_bytes == NULL
               ? 0
               : (long)__sanitizer_get_current_allocated_bytes();
}

static unsigned read_count(const unsigned *counter)
{
    (void)pthread_mutex_lock(&recorder.lock);
    unsigned count = *counter;
    (void)pthread_mutex_unlock(&recorder.lock);
    return count;
}

/* In a mix, large messages fill the socket, so that some writes are partial. */
static void send_until_lost(struct postbag_transport *t, const char *kind)
{
    static const char payload[LARGE_BYTES];
    const int is_mixed = strcmp(kind, "mixed") == 0;
    struct postbag_frame f = {.topic = "t", .payload = payload};
    uint32_t stored = 0;
    int err = POSTBAG_OK;

    for (unsigned i = 0; err != POSTBAG_ELINK; i++) {
        int qos = is_mixed ? i % 4 == 3 : strcmp(kind, "stored") == 0;
        int is_large = is_mixed && qos == 1 && sends[1] % 16 == 0;

        f.payload_len = is_large ? LARGE_BYTES : BYTES;
        f.retain = qos == 0 && i % 2 == 0;
        if (qos == 0)
            err = t->ops->send_qos0(t, &f);
        else if (stored - read_count(&recorder.settled) < WINDOW)
            err = t->ops->send(t, &f, stored % RECORDER_TOKENS);
        else
            err = POSTBAG_EAGAIN;
        if (err == POSTBAG_EAGAIN)
            (void)nanosleep(&(struct timespec){.tv_nsec = 200000}, NULL);
        demand(
            err == POSTBAG_OK || err == POSTBAG_EAGAIN || err == POSTBAG_ELINK,
            "a send has failed");
        sends[qos] += err == POSTBAG_OK;
        stored += err == POSTBAG_OK && qos == 1;
    }
    t->ops->disconnect(t, 1);
    demand(recorder.settled == stored, "a send has no result, or a value has");
    recorder.settled = 0;
}

int main(int argc, char **argv)
{
    struct postbag_paho_config config = {.struct_size = sizeof(config)};
    struct postbag_connect connect = {.timeout_ms = 30000};
    struct postbag_transport *t = NULL;
    long heap = 0;

    demand(argc == 5, "usage: URI CA_FILE CONNECTIONS stored|live|mixed");
    config.uri = argv[1];
    config.ca_file = argv[2][0] == '\0' ? NULL : argv[2];
    config.client_id = "gw";
    demand(postbag_paho_new(&t, &config, NULL) == POSTBAG_OK, "no transport");
    recorder_init(&recorder);
    while (recorder.ups < strtoul(argv[3], NULL, 10)) {
        unsigned ups = recorder.ups;
        unsigned losts = recorder.losts;

        connect.generation++;
        demand(t->ops->connect(t, &connect, &recorder.events) == POSTBAG_OK,
            "connect has failed");
        demand(recorder_wait_attempt(&recorder, ups + 1, losts + 1),
            recorder.lost_text);
        send_until_lost(t, argv[4]);
        /* The first connections allocate what Paho and OpenSSL keep. */
        if (recorder.ups == 3)
            heap = heap_bytes();
    }
    printf("qos0=%lu qos1=%lu growth=%ld\n", sends[0], sends[1],
        heap_bytes() - heap);
    t->ops->destroy(t);
    recorder_destroy(&recorder);
    return 0;
}
