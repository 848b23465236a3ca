/* SPDX-License-Identifier: MIT */
/*
 * Firmware that publishes live values until it is killed, for live_values.py.
 *
 *   values CONFIG GAP_US BYTES
 *
 * With a gap of 0, it waits only after a value that was refused.  A payload starts
 * with the number of the call.
 */
#include <postbag/app.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

int main(int argc, char **argv)
{
    static char payload[POSTBAG_LIVE_MAX];
    struct postbag_message m = {
        .struct_size = sizeof(m), .topic = "live/relay", .payload = payload};
    struct postbag_app *app;

    if (argc != 4 || postbag_app_open_file(&app, argv[1], NULL) != POSTBAG_OK)
        return 1;
    long gap_us = strtol(argv[2], NULL, 10);
    const struct timespec gap = {.tv_nsec = 1000 * (gap_us ? gap_us : 1000)};

    m.payload_len = strtoul(argv[3], NULL, 10);
    for (unsigned long number = 1;; number++) {
        (void)snprintf(payload, sizeof(payload), "%lu ", number);
        if (postbag_publish_live(app->engine, &m) != POSTBAG_OK || gap_us != 0)
            (void)nanosleep(&gap, NULL);
    }
}
