/* SPDX-License-Identifier: MIT */
/* The table of all scenarios. */
#include "lives.h"

const struct life *const torture_lives[] = {&life_texts, &life_ids,
#ifdef TORTURE_PAHO
    &life_paho,
#endif
    &life_writer_open, &life_put, &life_put_beside_engine, &life_roll_back,
    &life_own_transaction, &life_ask, &life_claim, &life_claim_repeated,
    &life_pull, &life_pull_and_keep, &life_put_off, &life_put_off_for_good,
    &life_inbox_add, &life_open, &life_open_bare, &life_relay,
    &life_relay_large, &life_relay_refused, &life_relay_json,
    &life_relay_upkeep, &life_versions, &life_commands, &life_threads,
    &life_init, &life_init_bare, &life_admin_open, &life_admin_open_writable,
    &life_destinations, &life_database, &life_status, &life_list, &life_show,
    &life_inbox_list, &life_inbox_show, &life_lost_list, &life_live_path,
    &life_verify, &life_set_profile, &life_dest_add, &life_dest_remove,
    &life_admin_put, &life_requeue, &life_discard, &life_discard_topic,
    &life_replay, &life_archive, &life_purge, &life_inbox_requeue,
    &life_inbox_discard, &life_vacuum, &life_prepare, &life_prepare_new,
    &life_salvage, &life_backlog, &life_consumers, &life_resume, &life_schema,
    &life_contract, &life_receipts, &life_receipts_batched, &life_batches,
    &life_receipts_off, &life_receipts_narrowed, &life_command_forms,
    &life_kept_replies, &life_feedback_loop, &life_jobs, &life_purge_short,
    &life_init_dropped, NULL};
