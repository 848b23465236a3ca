/* SPDX-License-Identifier: MIT */
/* A daemon that follows the advice of the guide for existing firmware.  It is
 * appended to the guide's function open_mqtt. */
#include <poll.h>
#include <postbag/stats.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

static volatile sig_atomic_t is_stopping;

static int publish(struct postbag_app *app, const char *topic, const char *text)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len = strlen(text),
        .retain = 1};

    return postbag_publish_live(app->engine, &m);
}

static enum postbag_outcome print_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    (void)printf("%.*s\n", (int)cmd->payload_len, (const char *)cmd->payload);
    (void)fflush(stdout);
    return POSTBAG_DONE;
}

static int subscribe(void *ctx, struct postbag_app *app)
{
    return postbag_on(app->engine, "set", "acme/M42/+/set", print_command, ctx);
}

static void stop(int signal_number)
{
    (void)signal_number;
    is_stopping = 1;
}

int main(void)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    uint32_t announced = 0;

    (void)signal(SIGTERM, stop);
    struct postbag_app *app = open_mqtt("", "", subscribe);
    if (app == NULL)
        return 1;
    while (!is_stopping) {
        if (postbag_stats(app->engine, &stats) == POSTBAG_OK &&
            stats.connects != announced &&
            publish(app, "acme/M42/status", "online") == POSTBAG_OK)
            announced = stats.connects;
        (void)poll(NULL, 0, 20);
    }
    (void)publish(app, "acme/M42/status", "offline");
    return postbag_app_close(app, 5000) != POSTBAG_OK;
}
