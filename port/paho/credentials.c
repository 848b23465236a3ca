/* SPDX-License-Identifier: MIT */
/*
 * The user name and password for one connection attempt.  They come from the
 * options, from the current contents of password_file, or from the
 * application's callback.
 *
 * If a DNS lookup is needed, the attempt continues later, on the resolver's
 * thread.  So we keep copies of the user name and password until we have passed
 * them to Paho, and then wipe them.  Paho does not wipe its own copy.
 *
 * postbag__paho_credentials_take and the callback run on the engine's thread.
 */
#include <string.h>

#include "paho_transport.h"
#include "text.h"

static int copy(
    char **out, const char *option, const char *text, struct postbag_fault *why)
{
    if (text == NULL)
        return POSTBAG_OK;
    if (strlen(text) > STRING_MAX)
        return postbag__paho_refuse(
            why, POSTBAG_ELINK, "%s: is longer than 65535 bytes", option);
    *out = strdup(text);
    if (*out == NULL)
        return postbag__paho_no_memory(why);
    return POSTBAG_OK;
}

static int ask(const struct postbag_paho_config *c,
    struct postbag_paho_credentials *given, struct postbag_fault *why)
{
    if (c->credentials == NULL)
        return POSTBAG_OK;
    int err = c->credentials(c->credentials_ctx, given);
    if (err >= 0)
        return POSTBAG_OK;
    return postbag__paho_refuse(why, POSTBAG_ELINK,
        "the credentials callback failed: %s", postbag_error_name(err));
}

static unsigned is_padded(const char *text)
{
    size_t len = text == NULL ? 0 : strlen(text);

    for (size_t at = 0; at < len; at++) {
        size_t blank = text_blank(text + at, len - at);

        if (blank > 0 && (at == 0 || at + blank == len))
            return 1;
    }
    return 0;
}

int postbag__paho_credentials_take(struct paho *t, struct postbag_fault *why)
{
    const struct postbag_paho_config *c = &t->config;
    struct postbag_paho_credentials given = {.struct_size = sizeof(given)};
    struct bytes file = {0};
    int err = ask(c, &given, why);
    const char *username =
        given.username != NULL ? given.username : c->username;
    const char *password =
        given.password != NULL ? given.password : c->password;
    if (err == POSTBAG_OK && given.password == NULL &&
        c->password_file != NULL) {
        char buffer[PATH_MAX];
        err = postbag__paho_secret_read(&file, "password_file",
            postbag__paho_locate(t->first_folder, c->password_file, buffer),
            why);
        password = (const char *)file.data;
    }
    if (err == POSTBAG_OK && username != NULL &&
        !postbag_is_mqtt_text(username, strlen(username)))
        err = postbag__paho_refuse(why, POSTBAG_ELINK,
            "username: is not UTF-8, or has control characters");
    if (err == POSTBAG_OK)
        err = copy(&t->username, "username", username, why);
    if (err == POSTBAG_OK)
        err = copy(&t->password, "password", password, why);
    t->has_padded_password = is_padded(t->password);
    /* MQTT 3.1.1 (3.1.2.9) forbids a password without a user name. */
    if (err == POSTBAG_OK && !postbag__paho_is_v5(t) && t->username == NULL &&
        t->password != NULL)
        err = postbag__paho_refuse(why, POSTBAG_ELINK,
            "password: needs username when mqtt_version is 4");
    postbag__paho_bytes_free(&file);
    return err;
}

void postbag__paho_credentials_wipe(struct paho *t)
{
    postbag__paho_secret_free(t->username);
    postbag__paho_secret_free(t->password);
    t->username = t->password = NULL;
}
