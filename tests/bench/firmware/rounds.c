/* SPDX-License-Identifier: MIT */
/*
 * Firmware whose live topics take turns until it is killed, for live_resets.py.
 *
 *   rounds CONFIG PREFIX TOPICS BURST GAP_MS
 *
 * It publishes BURST values every GAP_MS.  A payload is the number of the call.
 */
#include <postbag/app.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

int main(int argc, char **argv)
{
    char topic[128];
    char payload[24];
    struct postbag_message m = {
        .struct_size = sizeof(m), .topic = topic, .payload = payload};
    struct postbag_app *app;

    if (argc != 6 || postbag_app_open_file(&app, argv[1], NULL) != POSTBAG_OK)
        return 1;
    long topics = strtol(argv[3], NULL, 10);
    long burst = strtol(argv[4], NULL, 10);
    long gap_ms = strtol(argv[5], NULL, 10);
    const struct timespec gap = {
        .tv_sec = gap_ms / 1000, .tv_nsec = gap_ms % 1000 * 1000000};

    for (long number = 0;; number++) {
        if (number % burst == 0)
            (void)nanosleep(&gap, NULL);
        (void)snprintf(
            topic, sizeof(topic), "%s/%ld", argv[2], number % topics);
        m.payload_len =
            (size_t)snprintf(payload, sizeof(payload), "%ld", number);
        (void)postbag_publish_live(app->engine, &m);
    }
}
