/* SPDX-License-Identifier: MIT */
/* What setup is going to write: its flags, checked and with their defaults. */
#ifndef POSTBAG_CLI_SETUP_PLAN_H
#define POSTBAG_CLI_SETUP_PLAN_H

#include <limits.h>
#include <sys/types.h>

#include "common/args.h"
#include "postbag/paho.h"

/* The systemd unit has these two folders too. */
#define PLAN_CONFIG_FOLDER "/etc/postbag"
#define PLAN_DB_FOLDER "/var/lib/postbag"
/* The name in a file for a whole fleet. */
#define PLAN_FLEET_NAME "${device}"
/* With this --name, the certificate gives that variable its value. */
#define PLAN_CERTIFIED_NAME "${certificate}"
/* Where a device without a machine id keeps that name. */
#define PLAN_NAME_FILE PLAN_CONFIG_FOLDER "/name"

enum init { INIT_SYSTEMD, INIT_PROCD, INIT_BUSYBOX, INIT_SYSV, INIT_OTHER };

/* Texts that are not used are empty. */
struct plan {
    const char *url;
    char name[POSTBAG_PAHO_NAME_SIZE];
    char username[1024];
    /* The identity that the broker's ACL sees: the user name, or the
     * certificate's name. */
    char acl_user[1024];
    /* Absolute, since a service starts in another folder. */
    char config[PATH_MAX], db[PATH_MAX];
    char ca_file[PATH_MAX], cert_file[PATH_MAX], key_file[PATH_MAX];
    char password_file[PATH_MAX];
    /* The user that owns the database and runs the relay.  An empty name means
     * the current user. */
    struct owner {
        char name[256];
        uid_t uid;
        gid_t gid;
    } owner;
    enum init init;
    int is_fleet, is_metered, has_receipts;
    /* Where a fleet's devices get their names. */
    enum { NAME_MACHINE_ID, NAME_FILE, NAME_CERTIFICATE } name_source;
    int is_mqtt_311;
    int may_move_db; /* db is the default, and the target is like this system */
    /* Not set by plan_make. */
    int64_t max_bytes, inbox_max_bytes;
};

/* Changes nothing on disk.  Returns an exit code. */
int plan_make(struct plan *p, const struct args *args);

#endif
