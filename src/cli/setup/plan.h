/* SPDX-License-Identifier: MIT */
/* The plan of what setup will write.  It holds the values of setup's flags,
 * validated and completed with defaults. */
#ifndef POSTBAG_CLI_SETUP_PLAN_H
#define POSTBAG_CLI_SETUP_PLAN_H

#include <limits.h>
#include <sys/types.h>

#include "common/args.h"
#include "postbag/paho.h"

/* The systemd unit uses the same two folders. */
#define PLAN_CONFIG_FOLDER "/etc/postbag"
#define PLAN_DB_FOLDER "/var/lib/postbag"
/* The variable that stands for the device's name in a configuration that a whole
 * fleet shares. */
#define PLAN_FLEET_NAME "${device}"
/* With this value for --name, each device takes ${device} from its own
 * certificate. */
#define PLAN_CERTIFIED_NAME "${certificate}"
/* In a fleet, a device without a machine id reads its name from this file. */
#define PLAN_NAME_FILE PLAN_CONFIG_FOLDER "/name"

enum init { INIT_SYSTEMD, INIT_PROCD, INIT_BUSYBOX, INIT_SYSV, INIT_OTHER };

/* A string that does not apply is empty. */
struct plan {
    const char *url;
    char name[POSTBAG_PAHO_NAME_SIZE];
    char username[1024];
    /* The identity that the broker's ACL sees: the user name, or the
     * certificate's name. */
    char acl_user[1024];
    /* These paths are absolute, since a service runs in another working
     * directory. */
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
    int is_fleet, is_metered, has_receipts, is_remote;
    /* Until the test of the back end has decided, this says what it is to try. */
    int has_bundles;
    /* Where a fleet's devices get their names. */
    enum { NAME_MACHINE_ID, NAME_FILE, NAME_CERTIFICATE } name_source;
    int is_mqtt_311;
    /* Set if setup may replace `db` with a path on persistent, writable storage.
     * Never set if --db was given.  For a fleet, set only if this machine is an
     * embedded system, because only then are its folders likely to match those of
     * the fleet's devices. */
    int may_move_db;
    /* The size limits of the outbox and the inbox.  storage_set_limits sets them
     * after plan_make. */
    int64_t max_bytes, inbox_max_bytes;
    /* Set by storage_set_limits if the database will have small pages, and its disk
     * has room for more of them in the WAL. */
    int has_long_wal;
};

/* Fills `p` from setup's arguments.  It changes nothing on disk.  Returns an
 * exit code. */
int plan_make(struct plan *p, const struct args *args);

#endif
