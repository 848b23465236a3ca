/* SPDX-License-Identifier: MIT */
/* See steps.h. */
#include "doctor/steps.h"

#include <errno.h>
#include <netdb.h>
#include <stdarg.h>
#include <string.h>
#include <strings.h>

#include "common/error.h"
#include "text.h"

static const struct {
    const char *key, *label;
} names[STEP_COUNT] = {
    [STEP_LOOKUP] = {"lookup", "name lookup"},
    [STEP_CONNECT] = {"connect", "connection"},
    [STEP_TLS] = {"tls", "TLS"},
    [STEP_LOGIN] = {"login", "login"},
    [STEP_PUBLISH] = {"publish", "publish"},
    [STEP_SUBSCRIBE] = {"subscribe", "subscription"},
    [STEP_RECEIPT] = {"receipt", "receipt"},
};

void steps_set(
    struct steps *s, enum step step, enum label label, const char *format, ...)
{
    struct step_result *r = &s->results[step];
    va_list args;

    r->is_done = 1;
    r->label = label;
    va_start(args, format);
    (void)vsnprintf(r->text, sizeof(r->text), format, args);
    va_end(args);
    if (!s->prints)
        return;
    label_print(label);
    out_line(stdout, "%s: %s", names[step].label, r->text);
    (void)fflush(stdout);
}

/* Describe the identity that the broker's ACL sees, such as: user "gw1". */
static const char *identity(const struct config *c, char *out, size_t size)
{
    char name[POSTBAG_PAHO_NAME_SIZE];

    /* A user name without a password may be a secret token, so do not print it. */
    if (c->mqtt.username != NULL && c->mqtt.password == NULL &&
        c->mqtt.password_file == NULL)
        return "the user of option username";
    if (c->mqtt.username != NULL)
        (void)snprintf(out, size, "user \"%s\"", c->mqtt.username);
    else if (c->mqtt.cert_file != NULL &&
             postbag_paho_certificate_name(c->mqtt.cert_file, name, NULL) ==
                 POSTBAG_OK)
        (void)snprintf(out, size, "the certificate's name \"%s\"", name);
    else
        return "a client without a user name";
    return out;
}

void steps_refuse(
    struct steps *s, enum step step, const char *what, const char *why)
{
    const struct postbag_paho_config *mqtt = &s->config->mqtt;
    char name[POSTBAG_PAHO_NAME_SIZE];
    char who[320];

    if (mqtt->client_id != NULL && mqtt->cert_file != NULL &&
        postbag_paho_certificate_name(mqtt->cert_file, name, NULL) ==
            POSTBAG_OK &&
        strcmp(name, mqtt->client_id) != 0)
        steps_set(s, step, LABEL_FAIL,
            "%s: %s; the device's name \"%s\" differs from the certificate's "
            "name \"%s\": correct that, or else the broker's ACL",
            what, why, mqtt->client_id, name);
    else
        steps_set(s, step, LABEL_FAIL,
            "%s: %s; allow this topic for %s in the broker's ACL, or correct "
            "the device's name",
            what, why, identity(s->config, who, sizeof(who)));
}

/* ---- the steps of a connection ------------------------------------------ */

#define MTU_ADVICE \
    "if this repeats, the path probably drops large packets: check the " \
    "interface's MTU"

const char *steps_path_warning(const char *error)
{
    return strstr(error, "no PUBACK in time") != NULL ||
                   strstr(error, "no SUBACK within") != NULL
               ? MTU_ADVICE
               : NULL;
}

struct cause steps_find_cause(const char *error)
{
    static const char dns[] = "; check the host name and this device's DNS";
    const char *file =
        strstr(error, strerror(EACCES)) /* NOLINT(concurrency-mt-unsafe) */
            ? "; give it to the relay's user with chown, in a folder that this "
              "user can enter"
            : "";
    static const char network[] =
        "; check the host and port, that the broker runs, and the firewall";
    const struct cause causes[] = {
        {"the handshake stalls", STEP_CONNECT, 1, ""},
        {"no PUBACK in time", STEP_CONNECT, 0, "; " MTU_ADVICE},
        {"refused the connection", STEP_LOGIN, 1, ""},
        {"see server_name", STEP_TLS, 1, ", or connect to one of its names"},
        {"TLS: ", STEP_TLS, 1, ""},
        {"during the TLS handshake", STEP_TLS, 1, ""},
        {"closed after CONNECT", STEP_LOGIN, 1, ""},
        {"the broker ", STEP_LOGIN, 1, ""},
        {"password_file: ", STEP_LOGIN, 0, file},
        {"_file: ", STEP_TLS, 0, file},
        {"ca_path: ", STEP_TLS, 0, file},
        {gai_strerror(EAI_NONAME), STEP_LOOKUP, 0, dns},
        {gai_strerror(EAI_NODATA), STEP_LOOKUP, 0, dns},
        {gai_strerror(EAI_AGAIN), STEP_LOOKUP, 0, dns},
        {gai_strerror(EAI_FAIL), STEP_LOOKUP, 0, dns},
        {"DNS lookup", STEP_LOOKUP, 0, dns},
        {"not reachable", STEP_CONNECT, 1, network},
    };

    for (size_t i = 0; i < sizeof(causes) / sizeof(causes[0]); i++)
        if (strstr(error, causes[i].words) != NULL)
            return causes[i];
    return (struct cause){"", STEP_CONNECT, 0, network};
}

/* Whether the brokers in `uri` use TLS.  Testing the first is enough, because a
 * list cannot mix brokers with and without TLS. */
static int has_tls(const char *uri)
{
    uri += strspn(uri, " \t");
    return strncasecmp(uri, "tcp:", 4) != 0 &&
           strncasecmp(uri, "mqtt:", 5) != 0 && strncasecmp(uri, "ws:", 3) != 0;
}

static void pass_connection_steps(
    struct steps *s, enum step end, const char *path_warning)
{
    const struct postbag_paho_config *mqtt = &s->config->mqtt;
    const char *scheme_end = strstr(mqtt->uri, "://");
    const char *host = scheme_end == NULL ? mqtt->uri : scheme_end + 3;
    int host_len = (int)strcspn(host, ":/?, ");
    char who[320];

    if (end > STEP_LOOKUP && host[0] != '[' &&
        strspn(host, "0123456789.") != (size_t)host_len)
        steps_set(s, STEP_LOOKUP, LABEL_OK, "%.*s", host_len, host);
    if (path_warning != NULL)
        steps_set(s, STEP_CONNECT, LABEL_WARN, "%s", path_warning);
    else if (end > STEP_CONNECT)
        steps_set(s, STEP_CONNECT, LABEL_OK, "%.*s", (int)strcspn(host, "/?, "),
            host);
    if (end > STEP_TLS && has_tls(mqtt->uri))
        steps_set(s, STEP_TLS, LABEL_OK, "%s",
            mqtt->psk_file != NULL ? "the broker has the same key"
                                   : "the broker's certificate is trusted");
    if (end > STEP_LOGIN)
        steps_set(s, STEP_LOGIN, LABEL_OK, "the broker accepts %s",
            identity(s->config, who, sizeof(who)));
}

void steps_set_connection(
    struct steps *s, const char *error, const char *path_warning)
{
    if (error == NULL) {
        pass_connection_steps(s, STEP_PUBLISH, path_warning);
        return;
    }
    const struct cause cause = steps_find_cause(error);
    if (cause.proves_earlier)
        pass_connection_steps(s, cause.step, NULL);
    /* Drop the prefixes that repeat the step's label. */
    error += text_prefix(error, strlen(error), "TLS: ");
    error += text_prefix(error, strlen(error), "no connection: ");
    steps_set(s, cause.step, LABEL_FAIL, "%s%s", error, cause.remedy);
}

/* ---- the result --------------------------------------------------------- */

enum step steps_failed(const struct steps *s)
{
    enum step step = STEP_LOOKUP;

    while (step < STEP_COUNT && s->results[step].label != LABEL_FAIL)
        step++;
    return step;
}

int steps_exit_code(const struct steps *s)
{
    enum step step = steps_failed(s);

    if (step == STEP_COUNT)
        return CLI_OK;
    /* If a terminal already shows the failed step's line, the error only names the
     * step.  Otherwise the error gives the details too, because a script may keep
     * only stderr. */
    if (s->prints && label_is_shown())
        return cli_error(
            CLI_REFUSED, "the step \"%s\" failed", names[step].label);
    return cli_error(
        CLI_REFUSED, "%s: %s", names[step].label, s->results[step].text);
}

void steps_json(const struct steps *s, struct json *j)
{
    static const char *const states[] = {[LABEL_NONE] = "untested",
        [LABEL_OK] = "ok",
        [LABEL_WARN] = "warning",
        [LABEL_FAIL] = "failed"};

    json_open(j, "steps", '[');
    for (int step = 0; step < STEP_COUNT; step++) {
        const struct step_result *r = &s->results[step];

        if (!r->is_done)
            continue;
        json_open(j, NULL, '{');
        json_text(j, "step", names[step].key);
        json_text(j, "state", states[r->label]);
        json_text(j, "text", r->text);
        json_close(j, '}');
    }
    json_close(j, ']');
}
