/* SPDX-License-Identifier: MIT */
/* The results of the end-to-end test, one for each step of a message's way. */
#ifndef POSTBAG_CLI_DOCTOR_STEPS_H
#define POSTBAG_CLI_DOCTOR_STEPS_H

#include "common/mark.h"
#include "config/config.h"

#define STEPS_BACK_END_REMEDY \
    "start postbag-backend, and let it read and write the device's topics in " \
    "the broker's ACL"

/* In the order in which they happen. */
enum step {
    STEP_LOOKUP,
    STEP_CONNECT,
    STEP_TLS,
    STEP_LOGIN,
    STEP_PUBLISH,
    STEP_SUBSCRIBE,
    STEP_RECEIPT,
    STEP_COUNT
};

/* The caller sets the first three fields and zeroes the rest. */
struct steps {
    const struct config *config;
    int prints; /* print each result as soon as it is known */
    int has_color;
    struct step_result {
        int is_done;
        enum mark mark;
        char text[900];
    } results[STEP_COUNT];
};

__attribute__((format(printf, 4, 5))) void steps_set(
    struct steps *s, enum step step, enum mark mark, const char *format, ...);

/* What a transport's error means. */
struct cause {
    const char *words; /* part of the error's text */
    enum step step;
    int proves_earlier; /* the steps before it have passed */
    const char *remedy; /* to append; "": the error's text already has one */
};

struct cause steps_find_cause(const char *error);

/* Sets the steps up to the login.  error is the transport's text, or NULL if the
 * broker has accepted the connection.  path_warning may be NULL. */
void steps_set_connection(
    struct steps *s, const char *error, const char *path_warning);

/* What a relay's error suggests about the path, or NULL. */
const char *steps_path_warning(const char *error);

/* Fails a step because the broker refused `what`, and names the ACL. */
void steps_refuse(
    struct steps *s, enum step step, const char *what, const char *why);

/* The first step that has failed, or STEP_COUNT. */
enum step steps_failed(const struct steps *s);
/* Returns CLI_OK, or reports the failed step and returns CLI_REFUSED. */
int steps_exit_code(const struct steps *s);

/* Print the results as the JSON member "steps". */
void steps_json(const struct steps *s, struct json *j);

#endif
