/* SPDX-License-Identifier: MIT */
/* The results of the end-to-end test, which has one step for each stage between
 * the device and the back end. */
#ifndef POSTBAG_CLI_DOCTOR_STEPS_H
#define POSTBAG_CLI_DOCTOR_STEPS_H

#include "common/label.h"
#include "config/config.h"

#define STEPS_BACK_END_REMEDY \
    "start postbag-backend, and let it read and write the device's topics in " \
    "the broker's ACL"

/* The steps of the end-to-end test, in the order in which they run. */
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

/* The caller sets the first two fields and zeroes the rest. */
struct steps {
    const struct config *config;
    int prints; /* print each result as soon as it is known */
    struct step_result {
        int is_done;
        enum label label;
        char text[900];
    } results[STEP_COUNT];
    /* The configuration has bundles, and the back end says that it reads them. */
    int has_bundles;
};

__attribute__((format(printf, 4, 5))) void steps_set(
    struct steps *s, enum step step, enum label label, const char *format, ...);

/* Maps the text of a connection error to the step that failed and to a remedy. */
struct cause {
    const char *words; /* the error's text contains this */
    enum step step;
    /* The error proves that the steps before `step` have passed. */
    int proves_earlier;
    /* Advice to append to the error's text.  It is "" if that text already has
     * advice. */
    const char *remedy;
};

struct cause steps_find_cause(const char *error);

/* Records the results of the steps from the name lookup to the login.  `error`
 * is the transport's error text, or NULL if the broker has accepted the
 * connection.  `path_warning` is a warning about the network path, or NULL. */
void steps_set_connection(
    struct steps *s, const char *error, const char *path_warning);

/* Return advice about the MTU if the relay's error suggests that the network
 * drops large packets, and otherwise NULL. */
const char *steps_path_warning(const char *error);

/* Marks `step` as failed because the broker refused `what`.  The result's text
 * tells the user what to check in the broker's ACL. */
void steps_refuse(
    struct steps *s, enum step step, const char *what, const char *why);

/* The first step that has failed, or STEP_COUNT. */
enum step steps_failed(const struct steps *s);
/* Returns CLI_OK, or reports the failed step and returns CLI_REFUSED. */
int steps_exit_code(const struct steps *s);

/* Print the results as the JSON member "steps". */
void steps_json(const struct steps *s, struct json *j);

#endif
