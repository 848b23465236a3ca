/* SPDX-License-Identifier: MIT */
/* The table of all scenarios. */
#include "scenarios.h"

const struct scenario *const torture_scenarios[] = {&scenario_texts,
    &scenario_ids,
#ifdef TORTURE_PAHO
    &scenario_paho,
#endif
    &scenario_writer_open, &scenario_put, &scenario_put_beside_engine,
    &scenario_roll_back, &scenario_own_transaction, &scenario_ask,
    &scenario_claim, &scenario_claim_repeated, &scenario_pull,
    &scenario_pull_and_keep, &scenario_put_off, &scenario_put_off_for_good,
    &scenario_inbox_add, &scenario_open, &scenario_open_bare, &scenario_relay,
    &scenario_relay_large, &scenario_relay_refused, &scenario_relay_json,
    &scenario_relay_upkeep, &scenario_versions, &scenario_commands,
    &scenario_action, &scenario_threads, &scenario_init, &scenario_init_bare,
    &scenario_admin_open, &scenario_admin_open_writable, &scenario_destinations,
    &scenario_database, &scenario_status, &scenario_list, &scenario_show,
    &scenario_inbox_list, &scenario_inbox_show, &scenario_lost_list,
    &scenario_live_path, &scenario_verify, &scenario_set_profile,
    &scenario_dest_add, &scenario_dest_remove, &scenario_admin_put,
    &scenario_requeue, &scenario_discard, &scenario_discard_topic,
    &scenario_replay, &scenario_archive, &scenario_purge,
    &scenario_inbox_requeue, &scenario_inbox_discard, &scenario_arguments,
    &scenario_inspect, &scenario_resend, &scenario_vacuum, &scenario_prepare,
    &scenario_prepare_new, &scenario_salvage, &scenario_backlog,
    &scenario_consumers, &scenario_resume, &scenario_schema, &scenario_receipts,
    &scenario_receipts_batched, &scenario_receipts_bundled, &scenario_batches,
    &scenario_receipts_off, &scenario_receipts_narrowed,
    &scenario_command_forms, &scenario_kept_replies, &scenario_feedback_loop,
    &scenario_jobs, &scenario_purge_short, &scenario_init_dropped, NULL};
