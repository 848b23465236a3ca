/* SPDX-License-Identifier: MIT */
/* All scenarios, grouped by source file. torture_scenarios lists them. */
#ifndef POSTBAG_TORTURE_SCENARIOS_H
#define POSTBAG_TORTURE_SCENARIOS_H

#include "torture.h"

/* scenarios_writer.c */
extern const struct scenario scenario_writer_open, scenario_put,
    scenario_put_beside_engine, scenario_roll_back, scenario_own_transaction,
    scenario_ask;
/* scenarios_inbox.c */
extern const struct scenario scenario_claim, scenario_claim_repeated,
    scenario_pull, scenario_pull_and_keep, scenario_put_off, scenario_inbox_add,
    scenario_put_off_for_good;
/* scenarios_engine.c */
extern const struct scenario scenario_open, scenario_open_bare, scenario_relay,
    scenario_relay_large, scenario_relay_refused, scenario_relay_json,
    scenario_commands, scenario_action, scenario_threads;
/* scenarios_upkeep.c */
extern const struct scenario scenario_relay_upkeep, scenario_versions;
/* scenarios_receipts.c */
extern const struct scenario scenario_receipts, scenario_receipts_batched,
    scenario_receipts_bundled, scenario_batches, scenario_receipts_off,
    scenario_receipts_narrowed;
/* scenarios_requests.c */
extern const struct scenario scenario_command_forms, scenario_kept_replies,
    scenario_feedback_loop, scenario_jobs;
/* scenarios_admin.c */
extern const struct scenario scenario_init, scenario_init_bare,
    scenario_admin_open, scenario_admin_open_writable, scenario_destinations,
    scenario_database, scenario_status, scenario_list, scenario_show,
    scenario_inbox_list, scenario_inbox_show, scenario_lost_list,
    scenario_backlog, scenario_consumers, scenario_live_path, scenario_verify,
    scenario_init_dropped;
/* scenarios_repair.c */
extern const struct scenario scenario_set_profile, scenario_resume,
    scenario_dest_add, scenario_dest_remove, scenario_admin_put,
    scenario_requeue, scenario_discard, scenario_discard_topic, scenario_replay,
    scenario_archive, scenario_purge, scenario_purge_short,
    scenario_inbox_requeue, scenario_inbox_discard, scenario_vacuum,
    scenario_schema, scenario_prepare, scenario_prepare_new;
/* scenarios_remote.c */
extern const struct scenario scenario_arguments, scenario_inspect,
    scenario_resend;
/* scenarios_salvage.c */
extern const struct scenario scenario_salvage;
/* scenarios_texts.c */
extern const struct scenario scenario_texts, scenario_ids, scenario_paho;

#endif
