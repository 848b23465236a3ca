/* SPDX-License-Identifier: MIT */
/* See relay_steps.h. */
#include "doctor/relay_steps.h"

#include <poll.h>
#include <string.h>
#include <sys/stat.h>

#include "base/lesser.h"
#include "common/when.h"

/* WAIT_MS is a little longer than the relay's timeout for a silent broker.  The
 * relay thus reports its own error before we stop waiting. */
enum { WAIT_MS = 15000, JITTER_MAX_MS = 60000, PAUSE_MS = 50 };

/* Whether the relay still waits for any of these:
 * - its connection
 * - its subscription
 * - the PUBACK of its health message
 * - the answer to a receipt request */
static int is_undecided(const struct config *c, const struct relay_state *l)
{
    if (!l->stats.connected)
        return l->error[0] == '\0';
    if (config_count(c, SECTION_CONSUMER) > 0 && l->inbound_down_ms != 0 &&
        l->inbound_error[0] == '\0' && l->stats.filters_refused.count == 0)
        return 1;
    return strcmp(l->health, "waiting") == 0 ||
           (strcmp(l->question, "open") == 0 && l->unanswered_ms == 0);
}

/* The result texts below avoid quoting values from the configuration file.  The
 * running relay may have read an older version of that file. */

/* Whether the broker seems to have refused a message and then closed the
 * connection.  Some brokers close it after every refusal. */
static int has_hung_up(const struct relay_state *l)
{
    enum { SOON_S = 5 };

    if (strstr(l->error, "hung up over a refused message") != NULL)
        return 1;
    return strstr(l->error, "connection was lost") != NULL &&
           ((l->refusal[0] != '\0' &&
                l->refusal_ms / 1000 + SOON_S >= l->stats.since_s) ||
               (strcmp(l->health, "refused") == 0 && l->stats.delivered == 0));
}

/* Whether the configuration file changed after the relay connected.  A reload makes
 * the relay reconnect, so an older connection means that the relay has not loaded
 * the change. */
static int is_file_newer(const struct config *c, const struct relay_state *l)
{
    int64_t connected_for_s = when_boot_ms() / 1000 - l->stats.since_s;
    struct stat file;

    if (stat(c->path, &file) != 0)
        return 0;
    int64_t file_age_s = when_wall_ms() / 1000 - file.st_mtime;
    return file_age_s >= 0 && file_age_s + 1 < connected_for_s;
}

/* If the relay is connected, record the results of the steps from the name
 * lookup to the login.  Otherwise record the step that failed. */
static void set_connection(struct steps *s, const struct relay_state *l)
{
    if (l->stats.connected) {
        steps_set(
            s, STEP_LOOKUP, LABEL_OK, "the running relay has found its broker");
        if (is_file_newer(s->config, l))
            steps_set(s, STEP_CONNECT, LABEL_WARN,
                "the relay connected before the file was changed; to test the "
                "change, reload or stop the relay");
        else
            steps_set(s, STEP_CONNECT, LABEL_OK, "the relay is connected");
        if (l->server_certificate_end_s != 0)
            steps_set(
                s, STEP_TLS, LABEL_OK, "it trusts the broker's certificate");
        steps_set(s, STEP_LOGIN, LABEL_OK, "the broker accepts it");
    } else if (has_hung_up(l)) {
        steps_refuse(s, STEP_PUBLISH,
            "the broker refuses a message and closes the connection",
            l->refusal[0] != '\0' ? l->refusal : "see the relay's log");
    } else {
        const char *error =
            l->error[0] != '\0' ? l->error : "it is not connected";
        const struct cause cause = steps_find_cause(error);

        steps_set(s, cause.step, LABEL_FAIL, "the running relay: %s%s", error,
            cause.remedy);
    }
}

static void set_publish(
    struct steps *s, const struct report *r, const struct relay_state *l)
{
    if (l->refusal[0] != '\0' && (report_has_refused(r) || r->status.dead > 0))
        steps_refuse(
            s, STEP_PUBLISH, "the broker refused a message", l->refusal);
    else if (strcmp(l->health, "refused") == 0 && l->stats.delivered > 0)
        steps_set(s, STEP_PUBLISH, LABEL_WARN,
            "the broker has accepted messages, but refused health_topic at the "
            "last try; if the ACL is right now, reload the relay to test it");
    else if (strcmp(l->health, "refused") == 0)
        steps_refuse(s, STEP_PUBLISH, "health_topic", "the broker refused it");
    else if (l->stats.delivered == 0 && strcmp(l->health, "accepted") != 0)
        steps_set(s, STEP_PUBLISH, LABEL_NONE,
            "not tested: the relay has sent no message yet");
    else if (l->stats.mqtt_version == 5)
        steps_set(s, STEP_PUBLISH, LABEL_OK,
            "the broker accepts the relay's messages");
    else
        steps_set(s, STEP_PUBLISH, LABEL_WARN,
            "messages are acknowledged, but MQTT 3.1.1 cannot report a "
            "refusal");
}

static void set_subscription(struct steps *s, const struct relay_state *l)
{
    if (l->stats.filters_refused.count > 0)
        steps_refuse(s, STEP_SUBSCRIBE, "a consumer's filter",
            "the broker refused it, and the relay's log names it");
    else if (l->inbound_down_ms != 0 || strcmp(l->inbound, "off") == 0)
        steps_set(s, STEP_SUBSCRIBE, LABEL_FAIL,
            "the relay is not subscribed (%s); see its log",
            l->inbound_error[0] == '\0' ? l->inbound : l->inbound_error);
    else if (l->stats.filters_qos0.count > 0)
        steps_set(s, STEP_SUBSCRIBE, LABEL_WARN,
            "the broker grants only QoS 0, which can lose commands");
    else
        steps_set(s, STEP_SUBSCRIBE, LABEL_OK, "the relay is subscribed");
}

static void set_receipt(struct steps *s, const struct relay_state *l)
{
    if (l->unanswered_ms != 0)
        steps_set(s, STEP_RECEIPT, LABEL_FAIL,
            "no back end has answered on %s for %s; " STEPS_BACK_END_REMEDY,
            s->config->engine.receipt_topic,
            AS_SPAN(when_boot_ms() - l->unanswered_ms));
    else if (strcmp(l->question, "answered") == 0)
        steps_set(s, STEP_RECEIPT, LABEL_OK,
            "the back end answered the relay's last question");
    else
        steps_set(s, STEP_RECEIPT, LABEL_NONE, "not tested: the relay %s",
            l->question[0] == '\0' ? "is too old to report its questions"
                                   : "has not asked for one yet");
}

void relay_steps(struct steps *s, const struct report *r)
{
    const struct config *c = s->config;
    struct relay_state l = r->state;
    int64_t end_ms = when_boot_ms() + WAIT_MS;

    if (l.jitter)
        end_ms += lesser(c->engine.start_jitter_ms, JITTER_MAX_MS);
    while (l.is_known && is_undecided(c, &l) && when_boot_ms() < end_ms) {
        (void)poll(NULL, 0, PAUSE_MS);
        relay_state_read(&l, r->state_path);
    }
    if (!l.is_known) {
        steps_set(s, STEP_CONNECT, LABEL_FAIL,
            "a relay is running, but its state is not in %s; give --run-dir, "
            "or stop the relay",
            report_run_dir(r));
        return;
    }
    set_connection(s, &l);
    if (!l.stats.connected)
        return;
    set_publish(s, r, &l);
    if (config_count(c, SECTION_CONSUMER) > 0)
        set_subscription(s, &l);
    if (config_has_receipts(c))
        set_receipt(s, &l);
}
