/* SPDX-License-Identifier: MIT */
/* All scenarios, grouped by source file. torture_lives lists them. */
#ifndef POSTBAG_TORTURE_LIVES_H
#define POSTBAG_TORTURE_LIVES_H

#include "torture.h"

/* lives_writer.c */
extern const struct life life_writer_open, life_put, life_put_beside_engine,
    life_roll_back, life_own_transaction, life_ask;
/* lives_inbox.c */
extern const struct life life_claim, life_claim_repeated, life_pull,
    life_pull_and_keep, life_put_off, life_inbox_add, life_put_off_for_good;
/* lives_engine.c */
extern const struct life life_open, life_open_bare, life_relay,
    life_relay_large, life_relay_refused, life_relay_json, life_commands,
    life_threads;
/* lives_upkeep.c */
extern const struct life life_relay_upkeep, life_versions;
/* lives_receipts.c */
extern const struct life life_receipts, life_receipts_batched, life_batches,
    life_receipts_off, life_receipts_narrowed;
/* lives_requests.c */
extern const struct life life_command_forms, life_kept_replies,
    life_feedback_loop, life_jobs;
/* lives_admin.c */
extern const struct life life_init, life_init_bare, life_admin_open,
    life_admin_open_writable, life_destinations, life_database, life_status,
    life_list, life_show, life_inbox_list, life_inbox_show, life_lost_list,
    life_backlog, life_consumers, life_live_path, life_verify,
    life_init_dropped;
/* lives_repair.c */
extern const struct life life_set_profile, life_resume, life_dest_add,
    life_dest_remove, life_admin_put, life_requeue, life_discard,
    life_discard_topic, life_replay, life_archive, life_purge, life_purge_short,
    life_inbox_requeue, life_inbox_discard, life_vacuum, life_schema,
    life_contract, life_prepare, life_prepare_new;
/* lives_salvage.c */
extern const struct life life_salvage;
/* lives_texts.c */
extern const struct life life_texts, life_ids, life_paho;

#endif
