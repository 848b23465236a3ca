/* SPDX-License-Identifier: MIT */
/*
 * The engine: everything below put together, one step at a time.
 * No thread, clock, randomness or socket of its own.
 *
 *   transport events --> flags, mailbox --+
 *   in-process commits --> wake ----------+--> step: drain, look, lease,
 *   other processes --> watch on -wal ----+    send, save, keep house
 */
#ifndef POSTBAG_SRC_ENGINE_H
#define POSTBAG_SRC_ENGINE_H

#include "db/watch.h"
#include "engine/health.h"
#include "engine/live.h"
#include "engine/standstill.h"
#include "inbox/consumers.h"
#include "inbox/order.h"
#include "inbox/qos0_queue.h"
#include "inbox/receiver.h"
#include "inbox/session.h"
#include "maintenance/alarm.h"
#include "maintenance/detach.h"
#include "maintenance/housekeeper.h"
#include "maintenance/witness.h"
#include "recovery/recovery.h"
#include "sender/sender.h"

struct engine {
    const struct postbag_config *config; /* borrowed: postbag.c's copy */
    const struct postbag_port *port;
    struct log log;
    struct shared shared;
    struct db db;
    struct lease lease;
    struct sender sender;
    struct detach detach;
    struct housekeeper housekeeper;
    struct live live;
    struct health health;
    struct alarm alarm;
    struct watch watch;
    struct file_witness witness;
    struct link outbound, inbound;
    struct session session; /* of inbound */
    struct qos0_queue qos0;
    struct mailbox mailbox;
    struct settled letter; /* the one that is being settled ... */
    int has_letter;        /* ... again, once the database is not busy */
    struct postbag_transport_events outbound_events, inbound_events;
    uint32_t max_payload; /* the database's */
    const struct postbag_profile *profile;
    struct receiver *receiver;         /* NULL: no commands */
    struct order_rules order;          /* of consumers without their own */
    const struct consumers *consumers; /* borrowed */
    int is_watching;  /* the port sees writes of other processes */
    int is_draining;  /* postbag_stop: take no new rows */
    uint32_t commits; /* of our connection, as last seen */
    int last_error;   /* told already */
    int64_t told_us;
    int64_t damage_us; /* when damage was met last; 0: never */
    int64_t damage_pause_us;
    int64_t refused_us;  /* more to tell of commands no handler will see */
    int64_t backfill_us; /* the next batch of a migration */
    int64_t moved_us;    /* look again whether the file is still there */
    int has_moved;       /* it is not: nothing is sent */
    struct standstill standstill;
    struct recovery recovery;
    int is_reload_told; /* the log says why the relay reloads */
};

POSTBAG_CHECK int postbag__engine_open(struct engine *e,
    const struct postbag_config *config, const struct consumers *consumers,
    struct postbag_fault *why);
void postbag__engine_close(struct engine *e);
/* reasons: what ended the last wait; all bits if unknown. */
POSTBAG_CHECK int postbag__engine_step(
    struct engine *e, unsigned reasons, int64_t *next_us_out);
/* Nothing is in flight and nothing unsaved. */
int postbag__engine_is_drained(const struct engine *e);
/* Save what can be saved, disconnect, give the lease back. */
void postbag__engine_shut(struct engine *e);

/* Of engine_recover.c.  reload: the anchor has found a change, and the links
 * are stopped; forget what is in memory and contend for the lease again.
 * recover: look for damage and missing rows, if that is due. */
POSTBAG_CHECK int postbag__engine_reload(struct engine *e, int64_t now_us);
POSTBAG_CHECK int postbag__engine_recover(struct engine *e, int64_t now_us);
/* Bring problem state database_damage up to date. */
POSTBAG_CHECK int postbag__engine_read_damage(struct engine *e);
/* Of engine_report.c: bring the meter and the live state up to date.  stalled:
 * why nothing can be saved; "": it can. */
void postbag__engine_report(
    struct engine *e, int64_t now_us, const char *stalled);
/* The destination has become ours. */
void postbag__engine_note_office(struct engine *e, int64_t now_us);
/* Between the engine's own files.  take: what does not fit option profile, or
 * any broker, is refused before the file is touched.  open: store that profile;
 * without the option the destination's holds for us, too. */
POSTBAG_CHECK int postbag__engine_take_profile(struct engine *e);
POSTBAG_CHECK int postbag__engine_open_profile(struct engine *e);
/* Likewise of what may wait: the options before the file is touched; then what
 * they give is stored and told, and the rest stays as the database has it. */
POSTBAG_CHECK int postbag__engine_check_limits(struct engine *e);
POSTBAG_CHECK int postbag__engine_open_limits(struct engine *e);

#endif
