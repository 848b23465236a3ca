/* SPDX-License-Identifier: MIT */
/*
 * From the log to the transport and back to the cursor.
 *
 *   scan --> lane ring --> fetch, envelope, send --> window --> settled
 *                 |                                                |
 *            saved lazily <-- acked <------------------------------+
 *
 * Rules: nothing above sent_hi is handed to the transport; no transaction is
 * open while the transport is called; the cursor is the settled prefix; a
 * key has one message in flight, and none while an older one of it is held;
 * what is held is bounded, by leaving in the log what would come on top.
 * Engine thread only.
 */
#ifndef POSTBAG_SRC_SENDER_H
#define POSTBAG_SRC_SENDER_H

#include "base/burst.h"
#include "mqtt/link.h"
#include "mqtt/mailbox.h"
#include "mqtt/profile.h"
#include "outbox/coalesce_store.h"
#include "outbox/held_store.h"
#include "outbox/lease.h"
#include "outbox/outbox_store.h"
#include "sender/bound.h"
#include "sender/bucket.h"
#include "sender/chooser.h"
#include "sender/envelope.h"
#include "sender/patience.h"
#include "sender/schedule.h"
#include "sender/suspicion.h"
#include "sender/trial_store.h"
#include "sender/ttl_store.h"
#include "sender/window.h"

struct cork_watch {
    struct burst pubacks;
    uint32_t delivered; /* at the last step */
    int64_t until_us;   /* unless another PUBACK comes */
    unsigned is_on;     /* as the transport was told */
};

struct sender {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    struct lease *lease;
    struct link *link;
    struct outbox_store outbox[1];
    struct lost_store lost[1];
    struct held_store held[1];
    struct trial_store trials[1];
    struct coalesce_store coalesce[1];
    struct ttl_store ttl[1];
    struct envelope envelope[1];
    enum envelope_kind envelope_kind;
    struct schedule schedule;
    int64_t dead_us, over_us; /* no log line about such rows before */
    const struct postbag_config *options;
    const struct postbag_profile *profile;
    uint8_t boot[16];

    struct lane lanes[POSTBAG__LANES];
    struct window window;
    struct arena row_arena;
    struct held_stats held_stats;
    struct bound bound;           /* of what is held */
    int64_t newest;               /* seq, as last read */
    uint32_t allowed;             /* window now: Receive Maximum, throttling */
    int64_t pause_us;             /* throttled: send nothing before */
    int64_t unsaved_us;           /* when the first unsaved ack came; 0: none */
    struct patience patience;     /* with the broker's PUBACKs */
    struct overtaking overtaking; /* of the oldest in flight */
    int64_t held_due_ms;          /* next held row; INT64_MAX: none */
    int64_t revive_ms;            /* next dead row that comes back; likewise */
    int64_t retry_us;       /* the database was busy or failed: not before */
    int64_t turned_down_us; /* by the transport, with nothing in flight, again
                               and again since then; 0: it takes sends */
    int again;              /* a pass ended early: there is more to do now */
    struct cork_watch cork;
    struct suspicion suspicion;
    struct trial trial;
    /* a held row that was turned down without a verdict; seq 0: none */
    struct entry watched;
    int is_trying;       /* one row at a time since the start: told */
    int is_idle;         /* nothing is in flight, and was, or may have been */
    int is_alone;        /* a suspect flies or waits: nothing beside it */
    int is_in_the_way;   /* another found no room beside what is in flight */
    int is_confused;     /* a PUBACK said that our packet id is in use */
    int yields;          /* who was turned down lets others go first ... */
    int has_yielded;     /* ... and did */
    uint32_t newly_dead; /* not told yet */
    char last_dead[160]; /* why the last of them is */
    uint32_t overflowed; /* dead ones dropped for room, not told yet */
    int may_trim; /* since they were trimmed the cursor passed dead ones */
    uint32_t newly_over;    /* dropped, their ttl_ms being over; not told yet */
    uint32_t newly_damaged; /* dropped, being damaged; not told yet */
    uint32_t delivered;     /* since start */
    int64_t last_puback_ms; /* wall */

    struct chooser chooser;              /* whose turn it is */
    struct bucket pace_rows, pace_bytes; /* of bulk, or of all */
    int64_t sweep_us; /* something may be too old then; INT64_MAX: nothing */
    struct sightings seen;
    int is_seen_unsaved;
    int64_t see_us;     /* the next mark not before */
    int64_t swept;      /* held rows up to here were looked at, 0: all were */
    int64_t paced_us;   /* a row waits for them until then; INT64_MAX: none */
    int is_held_back;   /* a held row that is due found no room */
    unsigned held_last; /* bit i: what lane i sent last was a held row */
    int must_look;      /* the last look failed */
    int is_paused;      /* by an operator, as last read ... */
    int may_be_paused;  /* ... or it could not be read */
    int bulk_waits;     /* for its window: lane 0 sends nothing */
    uint32_t aside;     /* frames in flight that are no rows: they take room */
};

/* What the sender borrows from the engine. */
struct sender_setup {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    struct lease *lease;
    struct link *link;
    const struct postbag_profile *profile;
};

/* A snapshot; the engine reads no field of struct sender. */
struct sender_status {
    uint32_t in_flight;      /* messages that wait for their PUBACK */
    uint32_t delivered;      /* PUBACKs since the start */
    uint64_t sends;          /* on this connection */
    int64_t newest;          /* highest seq of the log at the last refresh */
    int64_t last_puback_ms;  /* wall clock */
    int64_t held, dead;      /* rows of outbox_held */
    int is_held_full;        /* new bulk messages wait in the log */
    int is_paused;           /* by an operator */
    int bulk_waits;          /* the bulk window is closed */
    int has_unsaved;         /* a cursor has moved since it was saved */
    int has_dropped_damaged; /* since postbag__sender_log_losses */
    int has_id_conflict;     /* the broker says that a packet id is in use */
};

/* The token of a frame from postbag__sender_send_aside. */
#define SENDER_ASIDE_TOKEN WINDOW_NO_SLOT

/* Check and borrow the options; touches no file.  *s must be all zeros. */
POSTBAG_CHECK int postbag__sender_configure(struct sender *s,
    const struct postbag_config *config, struct postbag_fault *why);
POSTBAG_CHECK int postbag__sender_open(
    struct sender *s, const struct sender_setup *setup);
/* Also after a failed configure or open. */
void postbag__sender_close(struct sender *s);
struct sender_status postbag__sender_status(const struct sender *s);
/* Read the database again if it has changed or a refresh is owed. */
POSTBAG_CHECK int postbag__sender_refresh(struct sender *s, int has_changed);
void postbag__sender_refresh_after_commit(struct sender *s);
/* Make the next refresh read the database. */
void postbag__sender_invalidate(struct sender *s);
/* Expire old messages, then send what the window allows. */
POSTBAG_CHECK int postbag__sender_step(struct sender *s, int64_t now_us);
/* Open or close the bulk window. */
void postbag__sender_follow_schedule(struct sender *s, int64_t now_us);
/* See postbag_allow_bulk.  Any thread. */
void postbag__sender_allow_bulk(
    struct sender *s, int is_allowed, uint32_t for_s);
/* Log dead and dropped messages; rate-limited unless is_final. */
void postbag__sender_log_losses(struct sender *s, int64_t now_us, int is_final);
int64_t postbag__sender_log_deadline(const struct sender *s);
int postbag__sender_can_send_aside(const struct sender *s);
/* Is one of this connection's first `sends` messages still in flight? */
int postbag__sender_awaits(const struct sender *s, uint64_t sends);

/* The lease is ours: start behind the saved cursors. */
POSTBAG_CHECK int postbag__sender_load(struct sender *s);
/* Now, as deadlines of held rows are read. */
struct due postbag__sender_due_now(const struct sender *s, int64_t now_us);
/* The database changed: look at the newest seq and at what is held. */
POSTBAG_CHECK int postbag__sender_look(struct sender *s);
/* After a commit, which stands whatever comes of this: if it fails the next
 * step looks. */
void postbag__sender_look_after(struct sender *s);
/* The lease is lost: what is known of the log is stale. */
void postbag__sender_abandon(struct sender *s);
/* An orderly end, nothing is in flight: save what is not saved, forget what
 * only matters after a crash, and give the lease back. */
POSTBAG_CHECK int postbag__sender_release(struct sender *s);
/* A new connection; or the old one is gone (every send has settled). */
void postbag__sender_link_up(struct sender *s, int64_t now_us);
void postbag__sender_link_down(struct sender *s);
/* The connection ended so, and every send has settled: what that says of a row
 * that was in flight.  Before postbag__sender_link_down. */
POSTBAG_CHECK int postbag__sender_judge(
    struct sender *s, enum suspicion_end end);
/* The storage may take it later: EBUSY, ENOSPC, EIO, ENOMEM. */
int postbag__sender_may_settle_later(int err);
/* One settled send.  After an error of that kind it is still in flight; call
 * again with the same letter.  Others leave the row as it was. */
POSTBAG_CHECK int postbag__sender_settle(
    struct sender *s, const struct settled *letter, int64_t now_us);
/* Tell the transport whether it may keep frames back; at each step, and at that
 * deadline, also where nothing more is sent. */
void postbag__sender_cork(struct sender *s, int64_t now_us);
int64_t postbag__sender_cork_deadline(const struct sender *s);
/* Send what the window allows. */
POSTBAG_CHECK int postbag__sender_fill(struct sender *s, int64_t now_us);
/* Send a frame that is no row, where there is room for it.  Errors as of a
 * transport's send; EINVAL also for what the broker is known not to take. */
POSTBAG_CHECK int postbag__sender_send_aside(
    struct sender *s, const struct postbag_frame *frame);
/* Drop what became too old, whether the link is up or not: at the head of each
 * lane, and what is held. */
POSTBAG_CHECK int postbag__sender_sweep(struct sender *s, int64_t now_us);
/* Rows came, or left: sweep soon. */
void postbag__sender_plan_sweep(struct sender *s);
/* Save the cursors if they are due, or at once if force. */
POSTBAG_CHECK int postbag__sender_save(
    struct sender *s, int64_t now_us, int force);

/* A lane's turn to send. */
struct turn {
    int lane;
    int is_owed; /* it goes before higher lanes that wait */
    int64_t now_us;
};
/* What came of trying a row; or an error. */
enum fate {
    FATE_OVER = 1, /* nothing more leaves in this step */
    FATE_ENDED,    /* nothing more of this lane */
    FATE_GO_ON,    /* the next row may be tried */
    FATE_GONE,     /* the same, also of its key: this one is settled */
    FATE_SENT
};
/* Between the sender's own files: hand over a row of the log, or a held one. */
POSTBAG_CHECK int postbag__sender_send(
    struct sender *s, const struct turn *t, struct entry *e);
POSTBAG_CHECK int postbag__sender_send_held(
    struct sender *s, const struct turn *t, const struct row *row);
/* An attempt has its outcome, and its row is still where it was: count it, and
 * tell it if that is asked for. */
void postbag__sender_note_attempt(struct sender *s, const struct slot *slot,
    const struct settled *letter, int64_t now_us);
/* A row was given up with this error: count it, and keep it for the log. */
void postbag__sender_note_dead(struct sender *s, const char *error);
/* How the error of a row begins that the broker has refused. */
#define SENDER_REFUSED "refused: "
/* Will this lane send nothing for long? */
int postbag__sender_rests(const struct sender *s, const struct lane *l);
/* Give back what such lanes have reserved and not sent. */
POSTBAG_CHECK int postbag__sender_take_back(struct sender *s);
/* Between the sender's own files: allow sending up to seq (one write if the
 * reservation is used up); start the clock of the lazy save. */
POSTBAG_CHECK int postbag__sender_reserve(
    struct sender *s, int lane, int64_t seq);
void postbag__sender_note_gain(struct sender *s);
/* After the cursors were loaded: may the last owner have died of a message?
 * Look whether the trial that began then is over. */
POSTBAG_CHECK int postbag__sender_begin_trial(struct sender *s);
void postbag__sender_end_trial(struct sender *s);
/* This row of a lane, or held one, is sent next: write its mark, if it must
 * have one. */
POSTBAG_CHECK int postbag__sender_mark(
    struct sender *s, int which, int64_t seq, int deaths);
/* A row of the log: OK, or FATE_ENDED: it ended the process too often, and is
 * set aside. */
POSTBAG_CHECK int postbag__sender_weigh(
    struct sender *s, int lane, struct entry *e);
/* A held row: OK, or FATE_GONE: it is dead now.  deaths_out: of the process,
 * with it in flight. */
POSTBAG_CHECK int postbag__sender_weigh_held(
    struct sender *s, const struct row *row, int *deaths_out);
/* May one that is suspect of it go now, if alone? */
int postbag__sender_may_try_killer(const struct sender *s, int64_t now_us);
/* The marks' part of a save, in its transaction. */
POSTBAG_CHECK int postbag__sender_save_marks(struct sender *s);
/* The window is meant to be: Receive Maximum, isolation. */
uint32_t postbag__sender_full_window(const struct sender *s);
/* Is there room for this row of the lane, should it have to be held? */
int postbag__sender_may_hold(struct sender *s, int lane, const struct entry *e);
/* May a suspect row go now, if alone? */
int postbag__sender_may_try_suspect(const struct sender *s, int64_t at_us);
/* Settle a row of the log by copying it to outbox_held. */
POSTBAG_CHECK int postbag__sender_hold(struct sender *s, int lane,
    struct entry *e, const char *state, const char *error);
/* Drop what is dead beyond its bound, a piece of it, if some may go by now:
 * what the saved cursor has not passed stays until then.
 * must_trim: there is more. */
POSTBAG_CHECK int postbag__sender_trim_dead(struct sender *s);
int postbag__sender_must_trim(const struct sender *s);
/* At an orderly end: hold what acknowledged rows have overtaken, as far as
 * there is room, so that the cursor passes those. */
POSTBAG_CHECK int postbag__sender_keep_acks(struct sender *s);
/* A held row is given up; is_mendable: the broker may take it another day. */
POSTBAG_CHECK int postbag__sender_bury(struct sender *s, const struct row *row,
    const char *error, int is_mendable);
/* Dead rows that come back by themselves: plan those of another boot; when one
 * that dies now does (NULL: never); those whose time has come. */
POSTBAG_CHECK int postbag__sender_plan_revivals(struct sender *s);
const struct due *postbag__sender_comes_back(
    const struct sender *s, int is_mendable, struct due *out);
POSTBAG_CHECK int postbag__sender_revive(struct sender *s, int64_t now_us);

/* In how many ms a row's ttl_ms is over; 0: it is. */
int64_t postbag__sender_over_in_ms(
    const struct sender *s, const struct row *row, int64_t now_us);
/* A row of the log whose time is over: settle it, unless older ones are not
 * yet settled; then it waits for them, unsent. */
POSTBAG_CHECK int postbag__sender_expire(
    struct sender *s, int lane, struct entry *e);
/* The same of one that was read and is damaged: no table would take it. */
POSTBAG_CHECK int postbag__sender_drop_damaged(
    struct sender *s, int lane, struct entry *e);
/* Look ahead in a lane as far as its ring has room. */
POSTBAG_CHECK int postbag__sender_scan(struct sender *s, int lane);
/* A held row is tried again after retry_cap_ms: once others had a turn. */
POSTBAG_CHECK int postbag__sender_put_off(struct sender *s, int64_t seq,
    enum db_sync sync, const char *error, held_planner *plan);
/* Drop a held row that is not in flight; reason as in outbox_lost. */
POSTBAG_CHECK int postbag__sender_drop_held(
    struct sender *s, const struct row *row, const char *reason);

/* May this row of the log go now?  Of its coalesce only the newest does, and
 * drops older ones that are held.  OK, or FATE_GONE, FATE_GO_ON. */
POSTBAG_CHECK int postbag__sender_coalesce(
    struct sender *s, int lane, struct entry *e);
/* A held row that is due: OK, or FATE_GONE: dropped for a newer one. */
POSTBAG_CHECK int postbag__sender_replace_held(
    struct sender *s, const struct row *row);

/* How long a PUBACK may take, from the last progress on. */
int64_t postbag__sender_ack_timeout_us(const struct sender *s);
/* Why the connection must end: no PUBACK for too long, ...  NULL: it must not.
 */
const char *postbag__sender_gives_up(struct sender *s, int64_t now_us);
/* Rows wait to be sent or settled, or what was settled to be saved. */
int postbag__sender_has_work(const struct sender *s);
/* Is all in flight that the log has for us? */
int postbag__sender_keeps_up(const struct sender *s);
int64_t postbag__sender_deadline(const struct sender *s, int64_t now_us);

#endif
