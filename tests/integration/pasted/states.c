/* SPDX-License-Identifier: MIT */
/* A daemon that publishes 300 retained states after each connect, and repeats no call.
 * Each payload is the number of connects.  It is appended to the function open_mqtt of
 * the guide for existing firmware. */
#include <poll.h>
#include <postbag/stats.h>
#include <stdio.h>
#include <string.h>

static void publish_states(struct postbag_app *app, unsigned connects)
{
    char topic[64];
    char text[16];

    (void)snprintf(text, sizeof(text), "%u", connects);
    for (int i = 0; i < 300; i++) {
        (void)snprintf(topic, sizeof(topic), "acme/M42/state/%d", i);
        const struct postbag_message m = {.struct_size = sizeof(m),
            .topic = topic,
            .payload = text,
            .payload_len = strlen(text),
            .retain = 1};

        (void)postbag_publish_live(app->engine, &m);
    }
    (void)printf("published %u\n", connects);
    (void)fflush(stdout);
}

static int subscribe(void *ctx, struct postbag_app *app)
{
    return postbag_on(app->engine, "set", "acme/M42/+/set", NULL, ctx);
}

int main(void)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    struct postbag_app *app = open_mqtt("", "", subscribe);
    uint32_t announced = 0;

    while (app != NULL && postbag_stats(app->engine, &stats) == POSTBAG_OK) {
        if (stats.connects != announced)
            publish_states(app, stats.connects);
        announced = stats.connects;
        (void)poll(NULL, 0, 20);
    }
    return 1;
}
