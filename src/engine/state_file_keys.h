/* SPDX-License-Identifier: MIT */
/*
 * Lists the values that the relay reports in its state file, in the file's order.
 * The engine writes them (state_file.h), and the `postbag` command reads them.  Each name
 * is a key in that file and has been released, so it must not change.
 *
 *     NUMBER(name)      an int64_t
 *     FLAG(name)        0 or 1; the field in struct state_facts is is_<name>
 *     TEXT(name, size)  one line of text; a reader keeps at most size - 1 bytes
 *
 * Times in ms count from boot, except for last_puback_ms.
 */
#ifndef POSTBAG_SRC_STATE_FILE_KEYS_H
#define POSTBAG_SRC_STATE_FILE_KEYS_H

/* clang-format off */
/* In the state file, these values come before the counters of stats.h. */
#define STATE_FIRST_KEYS(NUMBER, FLAG, TEXT) \
    TEXT(link, 16)         /* "up", "connecting" or "down" */ \
    NUMBER(link_attempts)  /* failed attempts to connect */ \
    NUMBER(next_try_ms)    /* time of the next attempt to connect, or 0 */ \
    NUMBER(last_puback_ms) /* time of the last PUBACK, by the wall clock */ \
    NUMBER(put_seq)        /* seq of the newest message that the relay has seen */ \
    /* The delivery rate in messages per 1000 s, or -1 if not measured yet. */ \
    NUMBER(rate_delivered_milli) \
    TEXT(error, 280)       /* why the link is down; "": no error */ \
    /* The inbound link: "up", "subscribing", "connecting", "down" or "off". */ \
    TEXT(inbound, 16) \
    NUMBER(wal_frames) \
    /* The connected broker's position in the server list, from 1; 0 if none. */ \
    NUMBER(server) \
    NUMBER(own_certificate_end_s)    /* expiry time; 0 if unknown */ \
    NUMBER(server_certificate_end_s) /* expiry time; 0 if unknown */ \
    FLAG(held_full)        /* held_max_rows or held_max_bytes is reached */ \
    TEXT(stalled, 16)      /* why database writes fail, or "" */ \
    /* The next three values are those of the options with the same names. */ \
    NUMBER(bulk_rate) \
    NUMBER(bulk_bytes_rate) \
    NUMBER(pace_all)

/* In the state file, these values come after the counters of stats.h. */
#define STATE_LAST_KEYS(NUMBER, FLAG, TEXT) \
    TEXT(lease_owner, 33)  /* the relay's id in outbox_dest, in hex */ \
    /* The database is meant to be in RAM: it is under /tmp, /run or /dev/shm. */ \
    FLAG(ram_chosen) \
    TEXT(inbound_error, 280) /* why the inbound link is down */ \
    /* When the inbound link's outage began; 0 while it is subscribed or off. */ \
    NUMBER(inbound_down_ms) \
    NUMBER(session_expiry_s) /* as granted by the broker; -1 if unknown */ \
    FLAG(jitter)           /* the first connect still waits for start_jitter_ms */ \
    TEXT(refusal, 200)     /* topic and reason of the last refusal, or "" */ \
    NUMBER(refusal_ms)     /* the time of that refusal */ \
    NUMBER(needs_receipts) /* 1 if a lane needs receipts before it sends more */ \
    /* When the open receipt request was first sent.  It is 0 unless that */ \
    /* request had to be repeated for lack of an answer. */ \
    NUMBER(unanswered_ms) \
    /* How many messages are delivered, but not yet marked so in the database. */ \
    NUMBER(unsaved) \
    NUMBER(save_ms)        /* when those messages will be marked as delivered */ \
    NUMBER(batch_wait_ms)  /* the value of the option batch_wait_ms */ \
    NUMBER(asked_ms)       /* when a missing receipt was first requested, or 0 */ \
    /* State of the last receipt request: "none", "open" or "answered". */ \
    TEXT(question, 16) \
    /* State of the health message; see postbag__health_state. */ \
    TEXT(health, 16) \
    NUMBER(has_refused)    /* some pending messages were refused */ \
    /* If the device's name seems wrong, a text that says why; otherwise "". */ \
    TEXT(wrong_name, 256) \
    NUMBER(probe_ms)       /* when a refused topic is probed next, or 0 */ \
    NUMBER(resume_s)       /* the end of the back end's latest pause, or 0 */ \
    /* A flaw of the broker's certificate, or "". */ \
    TEXT(certificate_warning, 160) \
    NUMBER(own_certificate_start_s) /* notBefore; 0 if unknown or not needed yet */
/* clang-format on */

#endif
