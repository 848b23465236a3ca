<abi-corpus version='2.1'>
  <elf-variable-symbols>
    <elf-symbol name='enum_postbag_claim_is' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_error' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_from' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_hint' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_lease' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_log_level' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_order' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_outcome' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_pressure_level' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_problem_id' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_row_state' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='enum_postbag_wake_reason' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_answer' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_archive' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_backlog' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_close' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_consumer_known' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_consumers' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_contract' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_database' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_dest_add' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_dest_remove' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_destinations' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_discard' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_discard_topic' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_fault' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_inbox_discard' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_inbox_list' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_inbox_requeue' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_inbox_show' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_init' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_init_sql' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_list' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_live_path' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_losses' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_lost_list' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_open' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_pause' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_purge' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_put' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_replay' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_requeue' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_salvage' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_schema' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_set_profile' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_show' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_status' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_vacuum' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_admin_verify' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_allow_bulk' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_app_close' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_app_on' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_app_open' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_app_open_file' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_arguments' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_begin' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_close' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_commit' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_consumer_count' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_consumer_options_check' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_drain' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_end' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_error_name' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_error_text' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_find' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_id_format' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_id_new' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_id_parse' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_inbox_add' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_inbox_claim' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_inbox_done' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_inbox_finish' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_inbox_next' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_inbox_put_off' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_is_mqtt_text' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_is_owner' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_late_s' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_link_hint' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_linux_port' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_linux_port_v2' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_linux_port_v3' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_linux_port_v4' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_linux_port_v5' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_on' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_on_options' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_on_slow' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_on_versions' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_open' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_paho_certificate_name' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_paho_check_file' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_paho_new' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_paho_note_read' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_paho_version' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_paho_writev' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_prepare' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_pressure' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_problem_add' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_profile_find' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_put' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_put_text' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_queue_kept_replies' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_reason_text' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_reconnect' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_reject' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_reply' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_reply_or_keep' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_reply_text' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_rollback' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_row_is_unconfirmed' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_row_state_name' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_sqlite_version' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_start' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_stats' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_step' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_stop' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_version' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_wake' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_work' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_writer_close' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_writer_db' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_writer_fault' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='function_postbag_writer_open' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_admin_config' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_app' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_app_config' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_archive' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_backlog' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_claim' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_command' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_config' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_connect' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_consumer' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_consumer_options' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_database' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_fault' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_frame' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_histogram' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_id' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_inbox_choice' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_inbox_detail' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_inbox_filter' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_inbox_row' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_link' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_log_line' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_lost' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_lost_filter' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_message' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_paho_config' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_paho_credentials' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_path' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_port' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_pressure' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_problem' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_profile' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_property' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_put_off' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_replay' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_request' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_room' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_row' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_row_filter' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_salvage' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_salvaged' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_schema' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_stats' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_status' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_subscription' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_transport' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_transport_events' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_transport_ops' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_verify' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_version_rules' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='struct_postbag_writer_config' size='8' type='object-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
  </elf-variable-symbols>
  <abi-instr address-size='64' path='probe.c' language='LANG_C11'>
    <type-decl name='char' size-in-bits='8' id='a84c031d'/>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='1024' id='e3204322'>
      <subrange length='128' type-id='f0981eeb' id='1eb1687a'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='1600' id='ed3da487'>
      <subrange length='200' type-id='f0981eeb' id='53119c2f'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='256' id='16dc656a'>
      <subrange length='32' type-id='f0981eeb' id='ae5bde82'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='264' id='12da2087'>
      <subrange length='33' type-id='f0981eeb' id='6a5934df'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='520' id='5ddd38d2'>
      <subrange length='65' type-id='f0981eeb' id='b50e2e4a'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='a84c031d' size-in-bits='576' id='8a77ef7e'>
      <subrange length='72' type-id='f0981eeb' id='62e54ff6'/>
    </array-type-def>
    <enum-decl name='postbag_claim_is' id='654937bc'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_CLAIM_NEW' value='0'/>
      <enumerator name='POSTBAG_CLAIM_DONE' value='1'/>
      <enumerator name='POSTBAG_CLAIM_IN_PROGRESS' value='2'/>
      <enumerator name='POSTBAG_CLAIM_CONFLICT' value='3'/>
    </enum-decl>
    <enum-decl name='postbag_error' id='f1d938f5'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_OK' value='0'/>
      <enumerator name='POSTBAG_EINVAL' value='-101'/>
      <enumerator name='POSTBAG_ENOTXN' value='-102'/>
      <enumerator name='POSTBAG_ESTATE' value='-103'/>
      <enumerator name='POSTBAG_EVERSION' value='-104'/>
      <enumerator name='POSTBAG_ENOTFOUND' value='-105'/>
      <enumerator name='POSTBAG_ETOOBIG' value='-106'/>
      <enumerator name='POSTBAG_EBUSY' value='-201'/>
      <enumerator name='POSTBAG_EAGAIN' value='-202'/>
      <enumerator name='POSTBAG_EFULL' value='-203'/>
      <enumerator name='POSTBAG_EFENCED' value='-204'/>
      <enumerator name='POSTBAG_EIO' value='-301'/>
      <enumerator name='POSTBAG_ENOSPC' value='-302'/>
      <enumerator name='POSTBAG_ENOMEM' value='-303'/>
      <enumerator name='POSTBAG_ESTORAGE' value='-304'/>
      <enumerator name='POSTBAG_ELINK' value='-401'/>
      <enumerator name='POSTBAG_EREFUSED' value='-402'/>
      <enumerator name='POSTBAG_EPROTO' value='-403'/>
      <enumerator name='POSTBAG_ECORRUPT' value='-901'/>
      <enumerator name='POSTBAG_ESCHEMA' value='-902'/>
      <enumerator name='POSTBAG_ESQLITE' value='-903'/>
    </enum-decl>
    <enum-decl name='postbag_from' id='6bc9b129'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_FROM_NOW' value='0'/>
      <enumerator name='POSTBAG_FROM_OLDEST' value='1'/>
    </enum-decl>
    <enum-decl name='postbag_hint' id='ba8e38d4'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_HINT_REPLAY' value='1'/>
      <enumerator name='POSTBAG_HINT_HAS_ID' value='2'/>
      <enumerator name='POSTBAG_HINT_OLD_ID' value='4'/>
      <enumerator name='POSTBAG_HINT_ANSWERED' value='8'/>
      <enumerator name='POSTBAG_HINT_NEW_ONLY' value='16'/>
    </enum-decl>
    <enum-decl name='postbag_lease' id='4fac4905'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_LEASE_NONE' value='0'/>
      <enumerator name='POSTBAG_LEASE_VALID' value='1'/>
      <enumerator name='POSTBAG_LEASE_EXPIRED' value='2'/>
      <enumerator name='POSTBAG_LEASE_OLD_BOOT' value='3'/>
    </enum-decl>
    <enum-decl name='postbag_log_level' id='85d86064'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_LOG_ERROR' value='3'/>
      <enumerator name='POSTBAG_LOG_WARNING' value='4'/>
      <enumerator name='POSTBAG_LOG_NOTICE' value='5'/>
      <enumerator name='POSTBAG_LOG_DEBUG' value='7'/>
    </enum-decl>
    <enum-decl name='postbag_order' id='a52f16c3'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_ORDER_NONE' value='0'/>
      <enumerator name='POSTBAG_ORDER_FIRST' value='1'/>
      <enumerator name='POSTBAG_ORDER_NEXT' value='2'/>
      <enumerator name='POSTBAG_ORDER_GAP' value='3'/>
      <enumerator name='POSTBAG_ORDER_REPEAT' value='4'/>
      <enumerator name='POSTBAG_ORDER_BACK' value='5'/>
    </enum-decl>
    <enum-decl name='postbag_outcome' id='ee67a5f7'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_DONE' value='0'/>
      <enumerator name='POSTBAG_RETRY' value='1'/>
      <enumerator name='POSTBAG_REJECT' value='2'/>
    </enum-decl>
    <enum-decl name='postbag_pressure_level' id='400a91eb'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_PRESSURE_NONE' value='0'/>
      <enumerator name='POSTBAG_PRESSURE_HALF' value='50'/>
      <enumerator name='POSTBAG_PRESSURE_HIGH' value='80'/>
      <enumerator name='POSTBAG_PRESSURE_CRITICAL' value='95'/>
      <enumerator name='POSTBAG_PRESSURE_FULL' value='100'/>
    </enum-decl>
    <enum-decl name='postbag_problem_id' id='e5eab708'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_PROBLEM_no_subscribers' value='0'/>
      <enumerator name='POSTBAG_PROBLEM_unsolicited' value='1'/>
      <enumerator name='POSTBAG_PROBLEM_filters_refused' value='2'/>
      <enumerator name='POSTBAG_PROBLEM_filters_qos0' value='3'/>
      <enumerator name='POSTBAG_PROBLEM_qos0_lost' value='4'/>
      <enumerator name='POSTBAG_PROBLEM_sessions_lost' value='5'/>
      <enumerator name='POSTBAG_PROBLEM_session_shortened' value='6'/>
      <enumerator name='POSTBAG_PROBLEM_commands_expired' value='7'/>
      <enumerator name='POSTBAG_PROBLEM_feedback_loops' value='8'/>
      <enumerator name='POSTBAG_PROBLEM_housekeeping_failing' value='9'/>
      <enumerator name='POSTBAG_PROBLEM_database_changes' value='10'/>
      <enumerator name='POSTBAG_PROBLEM_database_damage' value='11'/>
      <enumerator name='POSTBAG_PROBLEM_commands_blocked' value='12'/>
      <enumerator name='POSTBAG_PROBLEM_commands_unmatched' value='13'/>
      <enumerator name='POSTBAG_PROBLEM_receipts_unanswered' value='14'/>
      <enumerator name='POSTBAG_PROBLEM_receipts_resent' value='15'/>
      <enumerator name='POSTBAG_PROBLEM_receipts_lapsed' value='16'/>
      <enumerator name='POSTBAG_PROBLEM_receipts_ignored' value='17'/>
      <enumerator name='POSTBAG_PROBLEM_forwarded' value='18'/>
      <enumerator name='POSTBAG_PROBLEM_forward_duplicates' value='19'/>
      <enumerator name='POSTBAG_PROBLEM_forward_lost' value='20'/>
      <enumerator name='POSTBAG_PROBLEM_forward_loops' value='21'/>
      <enumerator name='POSTBAG_PROBLEM_forward_sessions_lost' value='22'/>
      <enumerator name='POSTBAG_PROBLEM_forwards_blocked' value='23'/>
      <enumerator name='POSTBAG_PROBLEM_receipts_expired' value='24'/>
      <enumerator name='POSTBAG_PROBLEM_commands_overtaken' value='25'/>
      <enumerator name='POSTBAG_PROBLEM_forwarded_in' value='26'/>
      <enumerator name='POSTBAG_PROBLEM_forward_repeats' value='27'/>
      <enumerator name='POSTBAG_PROBLEM_replies_dropped' value='28'/>
      <enumerator name='POSTBAG_PROBLEM_limit_drops' value='29'/>
      <enumerator name='POSTBAG_PROBLEM_receipts_exempt' value='30'/>
      <enumerator name='POSTBAG_PROBLEM_forward_guesses' value='31'/>
    </enum-decl>
    <enum-decl name='postbag_row_state' id='8f1744a5'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_ROW_ANY' value='0'/>
      <enumerator name='POSTBAG_ROW_PENDING' value='1'/>
      <enumerator name='POSTBAG_ROW_SENDING' value='2'/>
      <enumerator name='POSTBAG_ROW_PUBLISHED' value='3'/>
      <enumerator name='POSTBAG_ROW_RETRY' value='4'/>
      <enumerator name='POSTBAG_ROW_BEHIND' value='5'/>
      <enumerator name='POSTBAG_ROW_SUSPECT' value='6'/>
      <enumerator name='POSTBAG_ROW_DEAD' value='7'/>
      <enumerator name='POSTBAG_ROW_PASSED' value='8'/>
      <enumerator name='POSTBAG_ROW_DROPPED' value='9'/>
    </enum-decl>
    <enum-decl name='postbag_wake_reason' id='f6cbfdc6'>
      <underlying-type type-id='9cac1fee'/>
      <enumerator name='POSTBAG_WOKEN' value='1'/>
      <enumerator name='POSTBAG_FILE_CHANGED' value='2'/>
      <enumerator name='POSTBAG_ROUTE_ADDED' value='4'/>
      <enumerator name='POSTBAG_ADDRESS_REMOVED' value='8'/>
      <enumerator name='POSTBAG_RESUMED' value='16'/>
    </enum-decl>
    <type-decl name='int' size-in-bits='32' id='95e97e5e'/>
    <array-type-def dimensions='1' type-id='9da381c4' size-in-bits='256' id='e9de369f'>
      <subrange length='4' type-id='f0981eeb' id='16fe7105'/>
    </array-type-def>
    <type-decl name='long int' size-in-bits='64' id='95e97e5f'/>
    <class-decl name='iovec' size-in-bits='128' is-struct='yes' visibility='default' id='0f042891'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='iov_base' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='iov_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_admin_config' size-in-bits='576' is-struct='yes' visibility='default' id='750dcd76'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='db_path' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='port' type-id='1ee9d1dc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='writable' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='busy_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='single_process' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='288'>
        <var-decl name='sector_padding' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='page_bytes' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='log' type-id='fb662bdd' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='log_ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='auto_vacuum' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_app' size-in-bits='320' is-struct='yes' visibility='default' id='a16995bb'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='engine' type-id='825bcc77' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='db' type-id='4a985578' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='writer' type-id='243cde2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='device' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_app_config' size-in-bits='320' is-struct='yes' visibility='default' id='19bb40fa'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='options' type-id='e61a96ef' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='mqtt' type-id='afbd7518' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='setup' type-id='ff92156b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='setup_ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_archive' size-in-bits='320' is-struct='yes' visibility='default' id='06a0463e'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='row' type-id='0cde8597' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='sync' type-id='b9b212f5' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_backlog' size-in-bits='704' is-struct='yes' visibility='default' id='5b13d15b'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='rows' type-id='e9de369f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='bytes' type-id='e9de369f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='purge_lag' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='urgent_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_claim' size-in-bits='384' is-struct='yes' visibility='default' id='16749b6c'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='is' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='arrival' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='claimed_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='result' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='result_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_command' size-in-bits='1600' is-struct='yes' visibility='default' id='24a65a99'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='consumer' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='source' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='id' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='id_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='payload' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='payload_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='content_type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='key' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='response_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='correlation' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='correlation_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='headers' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='attempt' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='received_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='arrival' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='traceparent' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='tracestate' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='correlation_id' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='key_version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='previous_version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='order' type-id='a52f16c3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1440'>
        <var-decl name='reserved_1' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='reason' type-id='26a90f95' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_config' size-in-bits='3904' is-struct='yes' visibility='default' id='1cd7109e'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='db_path' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='port' type-id='1ee9d1dc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='transport' type-id='6ae1b1a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='inbound' type-id='6ae1b1a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='log' type-id='fb662bdd' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='log_ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='on_pressure' type-id='4c5c3e2a' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='pressure_ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='dest_from' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='source' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='envelope' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='window' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='864'>
        <var-decl name='window_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='lane_share' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='928'>
        <var-decl name='bulk_rate' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='bulk_bytes_rate' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='992'>
        <var-decl name='pace_all' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='ack_batch' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1056'>
        <var-decl name='ack_delay_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='connect_timeout_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1120'>
        <var-decl name='ack_timeout_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='reconnect_base_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1184'>
        <var-decl name='reconnect_cap_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='stable_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1248'>
        <var-decl name='start_jitter_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='first_server_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1312'>
        <var-decl name='retry_base_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='retry_cap_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1376'>
        <var-decl name='max_attempts' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='held_max_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1440'>
        <var-decl name='held_max_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='held_max_per_key' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1504'>
        <var-decl name='dead_max_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='dead_max_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1568'>
        <var-decl name='dead_requeue_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='lease_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1632'>
        <var-decl name='skip_sync_before_send' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1664'>
        <var-decl name='checkpoint_frames' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1696'>
        <var-decl name='keep_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1728'>
        <var-decl name='keep_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1760'>
        <var-decl name='poll_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1792'>
        <var-decl name='max_payload' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1824'>
        <var-decl name='max_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1856'>
        <var-decl name='max_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1888'>
        <var-decl name='min_free_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1920'>
        <var-decl name='overflow' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1984'>
        <var-decl name='detach_after_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2016'>
        <var-decl name='detach_after_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='niceness' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='run_dir' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='session_expiry_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2208'>
        <var-decl name='inbox_keep_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='inbox_done_max_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2272'>
        <var-decl name='inbox_max_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='inbox_max_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2336'>
        <var-decl name='inbox_dead_max_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2368'>
        <var-decl name='inbox_accept_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2432'>
        <var-decl name='identity' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2496'>
        <var-decl name='no_identity' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2560'>
        <var-decl name='version_gap' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2624'>
        <var-decl name='version_defer_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2656'>
        <var-decl name='version_defer_rows' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2688'>
        <var-decl name='version_repeat' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2752'>
        <var-decl name='version_back' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2816'>
        <var-decl name='reply_topics' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2880'>
        <var-decl name='reply_dead' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2944'>
        <var-decl name='profile' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3008'>
        <var-decl name='health_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3072'>
        <var-decl name='health_interval_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3104'>
        <var-decl name='log_attempts' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3136'>
        <var-decl name='bulk_hours' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3200'>
        <var-decl name='single_process' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3232'>
        <var-decl name='sector_padding' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3264'>
        <var-decl name='inbox_loop_limit' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3296'>
        <var-decl name='single_connection' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3328'>
        <var-decl name='raw_topics' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3392'>
        <var-decl name='receipt_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3456'>
        <var-decl name='receipt_topics' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3520'>
        <var-decl name='receipt_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3552'>
        <var-decl name='receipt_window' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3584'>
        <var-decl name='key_order' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3648'>
        <var-decl name='batch_max' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3712'>
        <var-decl name='compress' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3776'>
        <var-decl name='receipt_inherit' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3808'>
        <var-decl name='reserved_1' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3840'>
        <var-decl name='batch_wait_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3872'>
        <var-decl name='outage_retry_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_connect' size-in-bits='320' is-struct='yes' visibility='default' id='a3922f86'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='generation' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='session_expiry_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='receive_max' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='max_packet' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='timeout_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='server' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='will_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='will_payload' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_consumer' size-in-bits='448' is-struct='yes' visibility='default' id='79a5d7fc'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='due' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='deferred' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='done' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='dead' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='claimed' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='oldest_due_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_consumer_options' size-in-bits='576' is-struct='yes' visibility='default' id='544affe1'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='identity' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='no_identity' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='reply_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='slow_error' type-id='210f3c1d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='max_attempts' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='352'>
        <var-decl name='has_outside_effect' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='try_lock' type-id='b9b212f5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='unlock' type-id='b7f9d8e6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='reply_priority' type-id='8f92235e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_database' size-in-bits='5888' is-struct='yes' visibility='default' id='95f396bd'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='schema_version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='max_payload' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='max_rows' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='max_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='page_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='db_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='free_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='wal_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='inbox_due' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='inbox_deferred' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='inbox_done' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='inbox_dead' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='inbox_claimed' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='inbox_expired' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='waiting_rows' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='waiting_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='rows_dest' type-id='5ddd38d2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1608'>
        <var-decl name='bytes_dest' type-id='5ddd38d2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='rows_fill' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='bytes_fill' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='room_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2368'>
        <var-decl name='min_free_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2432'>
        <var-decl name='inbox_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2496'>
        <var-decl name='inbox_max_rows' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2560'>
        <var-decl name='inbox_max_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2624'>
        <var-decl name='inbox_forgotten' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2688'>
        <var-decl name='wal_used_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2752'>
        <var-decl name='is_wal' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2816'>
        <var-decl name='auto_vacuum' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2880'>
        <var-decl name='repairs' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2944'>
        <var-decl name='disk_free_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3008'>
        <var-decl name='kept_replies' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3072'>
        <var-decl name='kept_reply_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3136'>
        <var-decl name='missing' type-id='16dc656a' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3392'>
        <var-decl name='recreated' type-id='ed3da487' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4992'>
        <var-decl name='disk_fill' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='5056'>
        <var-decl name='lacks_room' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='5120'>
        <var-decl name='oldest_due_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='5184'>
        <var-decl name='oldest_due_consumer' type-id='8a77ef7e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='5760'>
        <var-decl name='inbox_dead_requests' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='5824'>
        <var-decl name='inbox_answered' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_fault' size-in-bits='1664' is-struct='yes' visibility='default' id='fe296504'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='code' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='cause' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='text' type-id='ed3da487' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_frame' size-in-bits='704' is-struct='yes' visibility='default' id='5cb5469d'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='payload' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='payload_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='content_type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='response_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='correlation' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='correlation_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='properties' type-id='521620ce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='property_count' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='expiry_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='608'>
        <var-decl name='retain' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='is_text' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='672'>
        <var-decl name='dup' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_histogram' size-in-bits='448' is-struct='yes' visibility='default' id='7d22d652'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='sum_ms' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='buckets' type-id='6267f95e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_id' size-in-bits='128' is-struct='yes' visibility='default' id='dfbb14ad'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='b' type-id='fa9986a5' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_inbox_choice' size-in-bits='320' is-struct='yes' visibility='default' id='d0110e1e'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='arrival' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='id' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='id_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='consumer' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_inbox_detail' size-in-bits='1664' is-struct='yes' visibility='default' id='a75cefac'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='row' type-id='fca132f3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='payload' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='is_text' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='content_type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='headers' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='key_version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='response_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='correlation' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='correlation_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='result' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='result_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='result_is_text' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_inbox_filter' size-in-bits='320' is-struct='yes' visibility='default' id='67dea48f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='consumer' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='state' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='after_arrival' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='limit' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_inbox_row' size-in-bits='960' is-struct='yes' visibility='default' id='fca132f3'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='arrival' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='consumer' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='source' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='id' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='id_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='id_is_text' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='state' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='key' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='error' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='attempts' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='seen' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='received_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='processed_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='payload_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_link' size-in-bits='320' is-struct='yes' visibility='default' id='4205fda0'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='receive_max' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='max_packet' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='keepalive_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='session_present' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='mqtt_version' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='server' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='own_certificate_end_s' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='server_certificate_end_s' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_log_line' size-in-bits='192' is-struct='yes' visibility='default' id='27426a25'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='level' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='code' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='cause' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='text' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_lost' size-in-bits='512' is-struct='yes' visibility='default' id='75fc4f46'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='reason' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='lo' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='hi' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='messages' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='exact' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='at_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_lost_filter' size-in-bits='320' is-struct='yes' visibility='default' id='4c8e4585'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='reason' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='after_hi' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='limit' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_message' size-in-bits='960' is-struct='yes' visibility='default' id='df2a8227'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='payload' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='payload_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='id' type-id='a704b5d6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='key' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='key_version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='content_type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='headers' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='coalesce' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='ttl_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='priority' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='864'>
        <var-decl name='retain' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='is_text' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_paho_config' size-in-bits='1408' is-struct='yes' visibility='default' id='76bb159d'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='credentials' type-id='12f537c9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='credentials_ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='uri' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='client_id' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='username' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='password' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='password_file' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='mqtt_version' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='544'>
        <var-decl name='keepalive_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='will_topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='will_payload' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='will_retain' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='736'>
        <var-decl name='will_delay_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='server_name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='ca_file' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='ca_path' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='cert_file' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='key_file' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='key_password' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='alpn' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='psk_identity' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='psk_file' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='proxy' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_paho_credentials' size-in-bits='192' is-struct='yes' visibility='default' id='fb77422f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='username' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='password' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_path' size-in-bits='1280' is-struct='yes' visibility='default' id='8574ba57'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='bytes_sent' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='bytes_received' type-id='9c313c2d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='quiet_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='round_trip_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='round' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='is_outage' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='peer' type-id='e3204322' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_port' size-in-bits='2624' is-struct='yes' visibility='default' id='8e0d678b'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='wall_ms' type-id='b9b212f6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='mono_us' type-id='b9b212f6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='boot_id' type-id='5759dc96' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='random' type-id='40a3f6a3' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='uuid' type-id='5759dc96' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='wake_new' type-id='d005c5e0' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='wake_free' type-id='7c03af55' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='wake_watch' type-id='5064fddf' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='wake' type-id='7c03af55' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='wait' type-id='2afe8628' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='gate_new' type-id='09dbf43f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='gate_free' type-id='5baa5e88' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='gate_enter' type-id='665c7534' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='gate_leave' type-id='5baa5e88' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='thread_start' type-id='44a5a3a9' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='thread_join' type-id='8940e2d5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='lock_file' type-id='d5a283be' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='unlock_file' type-id='37928cc8' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='replace_file' type-id='f857fd3c' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='storage_check' type-id='b98b07cc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='read_file' type-id='217a30c2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='machine_id' type-id='5759dc96' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='file_id' type-id='1a03817f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='hook' type-id='8102f025' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1664'>
        <var-decl name='reserve_pages' type-id='971dfe8b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1728'>
        <var-decl name='room' type-id='87b5d682' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1792'>
        <var-decl name='inherit_access' type-id='e60a2cfc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1856'>
        <var-decl name='make_directory' type-id='e60a2cfc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1920'>
        <var-decl name='deflate' type-id='07ecb603' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1984'>
        <var-decl name='is_copy_on_write' type-id='b98b07cc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='is_clock_unsynced' type-id='b9b212f5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='process_id' type-id='b9b212f6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='guard_new' type-id='4b80da50' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='guard_check' type-id='322b3c64' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='guard_free' type-id='bf7f1bfa' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2368'>
        <var-decl name='in_handler' type-id='1ed1e4cd' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2432'>
        <var-decl name='resize_spare' type-id='09fdfd4b' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2496'>
        <var-decl name='file_size' type-id='e320fe56' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2560'>
        <var-decl name='prepare_shm' type-id='b07dc7cc' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_pressure' size-in-bits='768' is-struct='yes' visibility='default' id='31d51f2b'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='rows' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='max_rows' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='max_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='rows_fill' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='bytes_fill' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='oldest_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='free_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='size_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='min_free_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='free_fill' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_problem' size-in-bits='64' is-struct='yes' visibility='default' id='b30d57e7'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='count' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='last_s' type-id='8f92235e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_profile' size-in-bits='576' is-struct='yes' visibility='default' id='80947d75'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='max_topic' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='max_slashes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='uncounted' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='topic_prefixes' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='max_packet' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='288'>
        <var-decl name='max_retained' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='max_inflight' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='352'>
        <var-decl name='max_inflight_bytes' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='min_keepalive_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='416'>
        <var-decl name='max_keepalive_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='max_client_id' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='480'>
        <var-decl name='no_mqtt5' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='one_connection' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_property' size-in-bits='128' is-struct='yes' visibility='default' id='28c1b6d9'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='value' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_put_off' size-in-bits='320' is-struct='yes' visibility='default' id='781e2817'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='why' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='for_good' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='retry_base_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='retry_cap_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='max_attempts' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='reason' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_replay' size-in-bits='448' is-struct='yes' visibility='default' id='a353234f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='from_seq' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='to_seq' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='from_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='to_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='max_rows' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_request' size-in-bits='448' is-struct='yes' visibility='default' id='64543bb1'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='consumer' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='source' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='id' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='id_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='content' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='content_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_room' size-in-bits='256' is-struct='yes' visibility='default' id='93bcddf3'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='free_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='size_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='free_files' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='is_in_ram' type-id='95e97e5e' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_row' size-in-bits='1280' is-struct='yes' visibility='default' id='45631414'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='seq' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='id' type-id='dfbb14ad' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='state' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='priority' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='topic' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='key' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='error' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='attempts' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='created_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='published_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='dead_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='payload_len' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='payload' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='content_type' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='headers' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='key_version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='ttl_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='retain' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1184'>
        <var-decl name='is_text' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='reason' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_row_filter' size-in-bits='384' is-struct='yes' visibility='default' id='b8952023'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='dest' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='state' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='after_seq' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='limit' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='topic_prefix' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_salvage' size-in-bits='384' is-struct='yes' visibility='default' id='4bcdfbf1'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='to' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='table' type-id='1fca03f8' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='lost' type-id='d1d5de92' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='left_out' type-id='194bf982' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_salvaged' size-in-bits='576' is-struct='yes' visibility='default' id='ea430b8f'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='messages' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='held' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='commands' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='rows' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='damaged' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='holes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='left_out' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='without_wal' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_schema' size-in-bits='320' is-struct='yes' visibility='default' id='574ee70b'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='known' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='version' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='filled' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='oldest' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_stats' size-in-bits='4352' is-struct='yes' visibility='default' id='4ed15703'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='put_to_puback' type-id='7d22d652' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='command_received_to_done' type-id='7d22d652' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='command_sent_to_done' type-id='7d22d652' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='sent' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1440'>
        <var-decl name='delivered' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='refused_denied' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1504'>
        <var-decl name='refused_invalid' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='refused_throttled' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1568'>
        <var-decl name='refused_other' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='unanswered' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1632'>
        <var-decl name='dead_refused' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1664'>
        <var-decl name='dead_unsendable' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1696'>
        <var-decl name='in_flight' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1728'>
        <var-decl name='connected' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1760'>
        <var-decl name='since_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1792'>
        <var-decl name='connects' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1824'>
        <var-decl name='lost_network' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1856'>
        <var-decl name='lost_refused' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1888'>
        <var-decl name='lost_timeout' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1920'>
        <var-decl name='mqtt_version' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1952'>
        <var-decl name='receive_max' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1984'>
        <var-decl name='max_packet' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2016'>
        <var-decl name='keepalive_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='takeovers' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2080'>
        <var-decl name='takeover_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='accepted' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2144'>
        <var-decl name='duplicates' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='conflicts' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2208'>
        <var-decl name='nacks' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='bulk_waits' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2272'>
        <var-decl name='bulk_began_s' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='no_subscribers' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2368'>
        <var-decl name='unsolicited' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2432'>
        <var-decl name='filters_refused' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2496'>
        <var-decl name='filters_qos0' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2560'>
        <var-decl name='qos0_lost' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2624'>
        <var-decl name='sessions_lost' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2688'>
        <var-decl name='session_shortened' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2752'>
        <var-decl name='commands_expired' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2816'>
        <var-decl name='feedback_loops' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2880'>
        <var-decl name='housekeeping_failing' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2944'>
        <var-decl name='database_changes' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3008'>
        <var-decl name='database_damage' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3072'>
        <var-decl name='commands_blocked' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3136'>
        <var-decl name='commands_unmatched' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3200'>
        <var-decl name='receipts_unanswered' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3264'>
        <var-decl name='receipts_resent' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3328'>
        <var-decl name='receipts_lapsed' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3392'>
        <var-decl name='receipts_ignored' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3456'>
        <var-decl name='forwarded' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3520'>
        <var-decl name='forward_duplicates' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3584'>
        <var-decl name='forward_lost' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3648'>
        <var-decl name='forward_loops' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3712'>
        <var-decl name='forward_sessions_lost' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3776'>
        <var-decl name='forwards_blocked' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3840'>
        <var-decl name='receipts_expired' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3904'>
        <var-decl name='commands_overtaken' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='3968'>
        <var-decl name='forwarded_in' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4032'>
        <var-decl name='forward_repeats' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4096'>
        <var-decl name='replies_dropped' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4160'>
        <var-decl name='limit_drops' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4224'>
        <var-decl name='receipts_exempt' type-id='b30d57e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='4288'>
        <var-decl name='forward_guesses' type-id='b30d57e7' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_status' size-in-bits='2688' is-struct='yes' visibility='default' id='8b9a2972'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='put' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='delivered' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='pending' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='held' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='dead' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='dropped' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='passed' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='replayed' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='ledger_gap' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='put_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='pending_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='sending' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='held_retry' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='held_behind' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='held_suspect' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='oldest_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='oldest_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='put_rate_milli' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='lease' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='epoch' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='lease_left_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='owner' type-id='fa9986a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='profile' type-id='12da2087' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1856'>
        <var-decl name='dropped_ttl' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1920'>
        <var-decl name='dropped_limit' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1984'>
        <var-decl name='dropped_coalesced' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2048'>
        <var-decl name='dropped_discarded' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2112'>
        <var-decl name='dropped_other' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2176'>
        <var-decl name='held_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2240'>
        <var-decl name='dead_bytes' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2304'>
        <var-decl name='on_trial' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2368'>
        <var-decl name='paused' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2432'>
        <var-decl name='receipts' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2496'>
        <var-decl name='unconfirmed' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2560'>
        <var-decl name='unconfirmed_age_ms' type-id='9da381c4' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='2624'>
        <var-decl name='held_refused' type-id='9da381c4' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_subscription' size-in-bits='256' is-struct='yes' visibility='default' id='616a7219'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='filter' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='unsubscribe' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='reason' type-id='95e97e5e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='transport_data' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='qos0' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='224'>
        <var-decl name='is_bridge' type-id='f0981eec' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_transport' size-in-bits='64' is-struct='yes' visibility='default' id='ff6fcdc5'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='ops' type-id='6ba0c629' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_transport_events' size-in-bits='384' is-struct='yes' visibility='default' id='ad1f96ab'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='up' type-id='0dd4f608' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='lost' type-id='9201c9c1' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='settled' type-id='9201c9c1' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='arrived' type-id='4d3af7e6' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='subscribed' type-id='76794904' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_transport_ops' size-in-bits='1664' is-struct='yes' visibility='default' id='da092d1e'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='connect' type-id='916c3f76' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='send' type-id='e2fa0e86' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='subscribe' type-id='164356e7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='disconnect' type-id='773cb9ae' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='destroy' type-id='c90dd674' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='check' type-id='ec4e60a7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='transfers' type-id='0ca47a60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='is_rival' type-id='955c2f35' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='cork' type-id='773cb9ae' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='warning' type-id='6450ac1d' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='update_subscriptions' type-id='6ef9c131' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='arrived_qos' type-id='53e2fa50' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='session_expiry' type-id='53e2fa50' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='withhold_puback' type-id='da4b20a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='is_other_device' type-id='955c2f35' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='arrived_filter' type-id='6c5a83ca' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='defer_pubacks' type-id='b3c7acc7' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='acknowledge' type-id='b3c7acc8' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='check_receiving' type-id='166d1016' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='engine_runs' type-id='773cb9ae' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1344'>
        <var-decl name='replay_hints' type-id='47dfefb2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1408'>
        <var-decl name='inspect' type-id='539b68ea' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1472'>
        <var-decl name='is_stranded' type-id='da4b20a5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1536'>
        <var-decl name='names' type-id='c90b64dc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1600'>
        <var-decl name='validity' type-id='dfd955d0' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_verify' size-in-bits='320' is-struct='yes' visibility='default' id='50f44b6d'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='ctx' type-id='eaa32e2f' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='finding' type-id='194bf982' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='ledger' type-id='4d2f6dc2' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='dropped' type-id='65db6181' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_version_rules' size-in-bits='256' is-struct='yes' visibility='default' id='ea158784'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='gap' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='repeat' type-id='80f4b756' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='back' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='postbag_writer_config' size-in-bits='384' is-struct='yes' visibility='default' id='a8d99f76'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='b59d7dce' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='db' type-id='4a985578' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='port' type-id='1ee9d1dc' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='engine' type-id='825bcc77' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='begin_timeout_ms' type-id='8f92235e' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='288'>
        <var-decl name='allow_no_busy_timeout' type-id='f0981eec' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='reply_topics' type-id='80f4b756' visibility='default'/>
      </data-member>
    </class-decl>
    <typedef-decl name='__int64_t' type-id='95e97e5f' id='0c9942d2'/>
    <typedef-decl name='__ssize_t' type-id='95e97e5f' id='41060289'/>
    <typedef-decl name='__uint32_t' type-id='f0981eec' id='62f1140c'/>
    <typedef-decl name='__uint64_t' type-id='f0981eeb' id='8910171f'/>
    <typedef-decl name='__uint8_t' type-id='002ac4a6' id='c51d6389'/>
    <typedef-decl name='int64_t' type-id='0c9942d2' id='9da381c4'/>
    <typedef-decl name='postbag_handler' type-id='fa14f063' id='2441f16b'/>
    <typedef-decl name='postbag_slow_part' type-id='1cf28b5b' id='a439c80c'/>
    <typedef-decl name='size_t' type-id='f0981eeb' id='b59d7dce'/>
    <typedef-decl name='ssize_t' type-id='41060289' id='79a0948f'/>
    <typedef-decl name='uint32_t' type-id='62f1140c' id='8f92235e'/>
    <typedef-decl name='uint64_t' type-id='8910171f' id='9c313c2d'/>
    <typedef-decl name='uint8_t' type-id='c51d6389' id='b96825af'/>
    <array-type-def dimensions='1' type-id='8f92235e' size-in-bits='384' id='6267f95e'>
      <subrange length='12' type-id='f0981eeb' id='84827bdc'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='b96825af' size-in-bits='128' id='fa9986a5'>
      <subrange length='16' type-id='f0981eeb' id='848d0938'/>
    </array-type-def>
    <type-decl name='unnamed-enum-underlying-type-32' is-anonymous='yes' size-in-bits='32' alignment-in-bits='32' id='9cac1fee'/>
    <type-decl name='unsigned char' size-in-bits='8' id='002ac4a6'/>
    <type-decl name='unsigned int' size-in-bits='32' id='f0981eec'/>
    <type-decl name='unsigned long int' size-in-bits='64' id='f0981eeb'/>
    <pointer-type-def type-id='a84c031d' size-in-bits='64' id='26a90f95'/>
    <qualified-type-def type-id='a84c031d' const='yes' id='9b45d938'/>
    <pointer-type-def type-id='9b45d938' size-in-bits='64' id='80f4b756'/>
    <pointer-type-def type-id='403dbc71' size-in-bits='64' id='e5f872ed'/>
    <pointer-type-def type-id='cacf0f16' size-in-bits='64' id='36b5e028'/>
    <pointer-type-def type-id='2669b370' size-in-bits='64' id='c1fb036a'/>
    <pointer-type-def type-id='791774b1' size-in-bits='64' id='6450ac1d'/>
    <pointer-type-def type-id='7fe21cba' size-in-bits='64' id='c90b64dc'/>
    <pointer-type-def type-id='6a6318d6' size-in-bits='64' id='ec6d5158'/>
    <pointer-type-def type-id='d6b1b381' size-in-bits='64' id='4d3131f5'/>
    <pointer-type-def type-id='ee0042e1' size-in-bits='64' id='210f3c1d'/>
    <qualified-type-def type-id='80f4b756' const='yes' id='b99c00c9'/>
    <pointer-type-def type-id='b99c00c9' size-in-bits='64' id='13956559'/>
    <pointer-type-def type-id='80f4b756' size-in-bits='64' id='7d3cd834'/>
    <qualified-type-def type-id='0f042891' const='yes' id='fb4943b2'/>
    <pointer-type-def type-id='fb4943b2' size-in-bits='64' id='2c556848'/>
    <qualified-type-def type-id='b119990f' const='yes' id='5fa42360'/>
    <pointer-type-def type-id='5fa42360' size-in-bits='64' id='d9638d7e'/>
    <qualified-type-def type-id='a684ac77' const='yes' id='684ef29c'/>
    <pointer-type-def type-id='684ef29c' size-in-bits='64' id='ea481482'/>
    <qualified-type-def type-id='750dcd76' const='yes' id='627ad82b'/>
    <pointer-type-def type-id='627ad82b' size-in-bits='64' id='08620993'/>
    <qualified-type-def type-id='19bb40fa' const='yes' id='34338ba3'/>
    <pointer-type-def type-id='34338ba3' size-in-bits='64' id='b624a8ab'/>
    <qualified-type-def type-id='06a0463e' const='yes' id='e490b71d'/>
    <pointer-type-def type-id='e490b71d' size-in-bits='64' id='06d06b95'/>
    <qualified-type-def type-id='24a65a99' const='yes' id='3751d08a'/>
    <pointer-type-def type-id='3751d08a' size-in-bits='64' id='b5cb6be0'/>
    <qualified-type-def type-id='1cd7109e' const='yes' id='d6d4de9f'/>
    <pointer-type-def type-id='d6d4de9f' size-in-bits='64' id='e61a96ef'/>
    <qualified-type-def type-id='a3922f86' const='yes' id='4cd73e21'/>
    <pointer-type-def type-id='4cd73e21' size-in-bits='64' id='01d6ab51'/>
    <qualified-type-def type-id='79a5d7fc' const='yes' id='ad0867a1'/>
    <pointer-type-def type-id='ad0867a1' size-in-bits='64' id='ef3affd1'/>
    <qualified-type-def type-id='544affe1' const='yes' id='f8da06b4'/>
    <pointer-type-def type-id='f8da06b4' size-in-bits='64' id='5d386aba'/>
    <qualified-type-def type-id='fe296504' const='yes' id='c00aa5e7'/>
    <pointer-type-def type-id='c00aa5e7' size-in-bits='64' id='1dc301b7'/>
    <pointer-type-def type-id='95d3dd57' size-in-bits='64' id='cc02a55b'/>
    <pointer-type-def type-id='0f4adeed' size-in-bits='64' id='ba1d3d51'/>
    <qualified-type-def type-id='5cb5469d' const='yes' id='9fe4fe0e'/>
    <pointer-type-def type-id='9fe4fe0e' size-in-bits='64' id='d97c12ac'/>
    <qualified-type-def type-id='dfbb14ad' const='yes' id='7c8ef0b8'/>
    <pointer-type-def type-id='7c8ef0b8' size-in-bits='64' id='a704b5d6'/>
    <qualified-type-def type-id='d0110e1e' const='yes' id='26d0cb2f'/>
    <pointer-type-def type-id='26d0cb2f' size-in-bits='64' id='1faf98df'/>
    <qualified-type-def type-id='a75cefac' const='yes' id='96221475'/>
    <pointer-type-def type-id='96221475' size-in-bits='64' id='b6a6118d'/>
    <qualified-type-def type-id='67dea48f' const='yes' id='6a6c3ba6'/>
    <pointer-type-def type-id='6a6c3ba6' size-in-bits='64' id='1461bd64'/>
    <qualified-type-def type-id='fca132f3' const='yes' id='4286e380'/>
    <pointer-type-def type-id='4286e380' size-in-bits='64' id='6458649e'/>
    <qualified-type-def type-id='4205fda0' const='yes' id='8d613851'/>
    <pointer-type-def type-id='8d613851' size-in-bits='64' id='0b0be9a1'/>
    <qualified-type-def type-id='27426a25' const='yes' id='593df370'/>
    <pointer-type-def type-id='593df370' size-in-bits='64' id='d68616ae'/>
    <qualified-type-def type-id='75fc4f46' const='yes' id='7193aee3'/>
    <pointer-type-def type-id='7193aee3' size-in-bits='64' id='947c266b'/>
    <qualified-type-def type-id='4c8e4585' const='yes' id='97e806f6'/>
    <pointer-type-def type-id='97e806f6' size-in-bits='64' id='fe42cc54'/>
    <qualified-type-def type-id='df2a8227' const='yes' id='76562b6c'/>
    <pointer-type-def type-id='76562b6c' size-in-bits='64' id='8fa61f32'/>
    <qualified-type-def type-id='76bb159d' const='yes' id='0d7045a2'/>
    <pointer-type-def type-id='0d7045a2' size-in-bits='64' id='afbd7518'/>
    <qualified-type-def type-id='8e0d678b' const='yes' id='4160801e'/>
    <pointer-type-def type-id='4160801e' size-in-bits='64' id='1ee9d1dc'/>
    <pointer-type-def type-id='8a1df553' size-in-bits='64' id='c648fd57'/>
    <qualified-type-def type-id='31d51f2b' const='yes' id='64e73dea'/>
    <pointer-type-def type-id='64e73dea' size-in-bits='64' id='98063540'/>
    <qualified-type-def type-id='80947d75' const='yes' id='aed3eb36'/>
    <pointer-type-def type-id='aed3eb36' size-in-bits='64' id='539b1d14'/>
    <pointer-type-def type-id='f40514b0' size-in-bits='64' id='395e7472'/>
    <qualified-type-def type-id='28c1b6d9' const='yes' id='37a49490'/>
    <pointer-type-def type-id='37a49490' size-in-bits='64' id='521620ce'/>
    <qualified-type-def type-id='781e2817' const='yes' id='540db9b8'/>
    <pointer-type-def type-id='540db9b8' size-in-bits='64' id='e39b20d6'/>
    <qualified-type-def type-id='a353234f' const='yes' id='afcbc6da'/>
    <pointer-type-def type-id='afcbc6da' size-in-bits='64' id='adca2bd0'/>
    <qualified-type-def type-id='64543bb1' const='yes' id='ac93b36a'/>
    <pointer-type-def type-id='ac93b36a' size-in-bits='64' id='ec832dc0'/>
    <qualified-type-def type-id='45631414' const='yes' id='504860a3'/>
    <pointer-type-def type-id='504860a3' size-in-bits='64' id='eaeff7ab'/>
    <qualified-type-def type-id='b8952023' const='yes' id='6f7831b6'/>
    <pointer-type-def type-id='6f7831b6' size-in-bits='64' id='16361894'/>
    <qualified-type-def type-id='4bcdfbf1' const='yes' id='9ab8daf2'/>
    <pointer-type-def type-id='9ab8daf2' size-in-bits='64' id='69008208'/>
    <qualified-type-def type-id='8b9a2972' const='yes' id='0853c997'/>
    <pointer-type-def type-id='0853c997' size-in-bits='64' id='d8e69487'/>
    <qualified-type-def type-id='ff6fcdc5' const='yes' id='8daf3c0a'/>
    <pointer-type-def type-id='8daf3c0a' size-in-bits='64' id='2adba660'/>
    <qualified-type-def type-id='ad1f96ab' const='yes' id='cbd671da'/>
    <pointer-type-def type-id='cbd671da' size-in-bits='64' id='d2955cd0'/>
    <qualified-type-def type-id='da092d1e' const='yes' id='1cf6def9'/>
    <pointer-type-def type-id='1cf6def9' size-in-bits='64' id='6ba0c629'/>
    <qualified-type-def type-id='50f44b6d' const='yes' id='dcf7356c'/>
    <pointer-type-def type-id='dcf7356c' size-in-bits='64' id='1f28dd32'/>
    <qualified-type-def type-id='ea158784' const='yes' id='607bd657'/>
    <pointer-type-def type-id='607bd657' size-in-bits='64' id='5ff2a6c7'/>
    <qualified-type-def type-id='2e1b8277' const='yes' id='c9ffb1c2'/>
    <pointer-type-def type-id='c9ffb1c2' size-in-bits='64' id='e5851038'/>
    <qualified-type-def type-id='a8d99f76' const='yes' id='ebec57c5'/>
    <pointer-type-def type-id='ebec57c5' size-in-bits='64' id='540e6d3d'/>
    <qualified-type-def type-id='8f92235e' const='yes' id='b9930aae'/>
    <pointer-type-def type-id='3ece71aa' size-in-bits='64' id='bbaccfb4'/>
    <pointer-type-def type-id='cbba8738' size-in-bits='64' id='868cd112'/>
    <pointer-type-def type-id='55f65fe7' size-in-bits='64' id='1cf28b5b'/>
    <pointer-type-def type-id='7c18bb77' size-in-bits='64' id='fa14f063'/>
    <pointer-type-def type-id='b4056e17' size-in-bits='64' id='4de03513'/>
    <pointer-type-def type-id='500699ac' size-in-bits='64' id='cb5cfe2e'/>
    <pointer-type-def type-id='e9a6aaf0' size-in-bits='64' id='d736266a'/>
    <pointer-type-def type-id='c8e27f90' size-in-bits='64' id='b097c532'/>
    <pointer-type-def type-id='78e6d1f6' size-in-bits='64' id='91ec7450'/>
    <pointer-type-def type-id='61826d75' size-in-bits='64' id='66ae71f1'/>
    <pointer-type-def type-id='d4eaf8c0' size-in-bits='64' id='b0af883a'/>
    <pointer-type-def type-id='104add1c' size-in-bits='64' id='1b58eb6e'/>
    <pointer-type-def type-id='f3d08c46' size-in-bits='64' id='619f9740'/>
    <pointer-type-def type-id='50ca660a' size-in-bits='64' id='27523e04'/>
    <pointer-type-def type-id='c2739443' size-in-bits='64' id='27df0267'/>
    <pointer-type-def type-id='9bfe7f80' size-in-bits='64' id='9513ffaa'/>
    <pointer-type-def type-id='e94312df' size-in-bits='64' id='5ba154db'/>
    <pointer-type-def type-id='7b0cd759' size-in-bits='64' id='955c2f35'/>
    <pointer-type-def type-id='89c091fb' size-in-bits='64' id='af0cca8f'/>
    <pointer-type-def type-id='39b06824' size-in-bits='64' id='1ab88f9e'/>
    <pointer-type-def type-id='7afa8123' size-in-bits='64' id='a12f6d67'/>
    <pointer-type-def type-id='b84c71a3' size-in-bits='64' id='5c077dd7'/>
    <pointer-type-def type-id='875a61c5' size-in-bits='64' id='24a03aa9'/>
    <pointer-type-def type-id='1e560bee' size-in-bits='64' id='21fbd590'/>
    <pointer-type-def type-id='a60b6c7c' size-in-bits='64' id='656fc2b6'/>
    <pointer-type-def type-id='4b3419e9' size-in-bits='64' id='00169bcd'/>
    <pointer-type-def type-id='18063501' size-in-bits='64' id='0aaf78c5'/>
    <pointer-type-def type-id='f3578408' size-in-bits='64' id='1f75eaaa'/>
    <pointer-type-def type-id='80848f98' size-in-bits='64' id='3f60668a'/>
    <pointer-type-def type-id='a39f377d' size-in-bits='64' id='daa37561'/>
    <pointer-type-def type-id='3dbd687d' size-in-bits='64' id='2383e8c9'/>
    <pointer-type-def type-id='4572252b' size-in-bits='64' id='79f54737'/>
    <pointer-type-def type-id='0452b8cd' size-in-bits='64' id='be906851'/>
    <pointer-type-def type-id='a9aee3f0' size-in-bits='64' id='df6b0d5a'/>
    <pointer-type-def type-id='deff9866' size-in-bits='64' id='5bf99538'/>
    <pointer-type-def type-id='594d63fe' size-in-bits='64' id='826377e8'/>
    <pointer-type-def type-id='7ffab33b' size-in-bits='64' id='cb82531f'/>
    <pointer-type-def type-id='3343e5c2' size-in-bits='64' id='c4437ecc'/>
    <pointer-type-def type-id='29f74a26' size-in-bits='64' id='24fcb840'/>
    <pointer-type-def type-id='cad50194' size-in-bits='64' id='492aad56'/>
    <pointer-type-def type-id='991a3656' size-in-bits='64' id='4d8e3210'/>
    <pointer-type-def type-id='e7a51bc7' size-in-bits='64' id='5e3f2763'/>
    <pointer-type-def type-id='cd2403e1' size-in-bits='64' id='98552d55'/>
    <pointer-type-def type-id='ef0e477b' size-in-bits='64' id='ef6a671f'/>
    <pointer-type-def type-id='61a9774e' size-in-bits='64' id='dd918110'/>
    <pointer-type-def type-id='0b7b2436' size-in-bits='64' id='97b94a28'/>
    <pointer-type-def type-id='29ee82f2' size-in-bits='64' id='61cd750c'/>
    <pointer-type-def type-id='322ff8ae' size-in-bits='64' id='68b5b4e0'/>
    <pointer-type-def type-id='b261a1c8' size-in-bits='64' id='f4cb6212'/>
    <pointer-type-def type-id='a028fcc8' size-in-bits='64' id='8f1df3b2'/>
    <pointer-type-def type-id='1dde866b' size-in-bits='64' id='c803a1f7'/>
    <pointer-type-def type-id='7d5170c1' size-in-bits='64' id='5b20c2b5'/>
    <pointer-type-def type-id='c8c77453' size-in-bits='64' id='07cdf627'/>
    <pointer-type-def type-id='16dde102' size-in-bits='64' id='0a3ff97c'/>
    <pointer-type-def type-id='d5733438' size-in-bits='64' id='0c21ff5a'/>
    <pointer-type-def type-id='b0b4c112' size-in-bits='64' id='8e95f6fc'/>
    <pointer-type-def type-id='63561f58' size-in-bits='64' id='4ba33b3a'/>
    <pointer-type-def type-id='dc300804' size-in-bits='64' id='5e4eec06'/>
    <pointer-type-def type-id='207e7bf1' size-in-bits='64' id='fd95fbed'/>
    <pointer-type-def type-id='07ebf944' size-in-bits='64' id='8bdad576'/>
    <pointer-type-def type-id='bbeeb6a1' size-in-bits='64' id='da4b20a5'/>
    <pointer-type-def type-id='c74076dd' size-in-bits='64' id='8ad48e89'/>
    <pointer-type-def type-id='5dadc3bb' size-in-bits='64' id='164356e7'/>
    <pointer-type-def type-id='ca06139c' size-in-bits='64' id='916c3f76'/>
    <pointer-type-def type-id='89f80d6c' size-in-bits='64' id='e2fa0e86'/>
    <pointer-type-def type-id='564b5e03' size-in-bits='64' id='ec4e60a7'/>
    <pointer-type-def type-id='7b218ae4' size-in-bits='64' id='166d1016'/>
    <pointer-type-def type-id='fd85297d' size-in-bits='64' id='6ef9c131'/>
    <pointer-type-def type-id='486d4063' size-in-bits='64' id='b3c7acc8'/>
    <pointer-type-def type-id='2dc36bc6' size-in-bits='64' id='0ca47a60'/>
    <pointer-type-def type-id='486d4064' size-in-bits='64' id='b3c7acc7'/>
    <pointer-type-def type-id='d8e6c725' size-in-bits='64' id='982c8a91'/>
    <pointer-type-def type-id='403d104a' size-in-bits='64' id='3f7a0e34'/>
    <pointer-type-def type-id='c0deacf3' size-in-bits='64' id='dc385c9f'/>
    <pointer-type-def type-id='93eac15a' size-in-bits='64' id='385170ec'/>
    <pointer-type-def type-id='47fd5ac3' size-in-bits='64' id='5be88477'/>
    <pointer-type-def type-id='e775f035' size-in-bits='64' id='c69962f1'/>
    <pointer-type-def type-id='2cc2675b' size-in-bits='64' id='22ed564f'/>
    <pointer-type-def type-id='92adc799' size-in-bits='64' id='ada50ca5'/>
    <pointer-type-def type-id='fc0d2614' size-in-bits='64' id='0844a226'/>
    <pointer-type-def type-id='2587046f' size-in-bits='64' id='f50961eb'/>
    <pointer-type-def type-id='b57c7106' size-in-bits='64' id='32fe7998'/>
    <pointer-type-def type-id='f5138731' size-in-bits='64' id='37ca7bcd'/>
    <pointer-type-def type-id='b57c7107' size-in-bits='64' id='32fe7999'/>
    <pointer-type-def type-id='ec51539c' size-in-bits='64' id='7d9e71ce'/>
    <pointer-type-def type-id='b8b77646' size-in-bits='64' id='8f181a68'/>
    <pointer-type-def type-id='2aaff3c1' size-in-bits='64' id='c5820fed'/>
    <pointer-type-def type-id='9efbfb11' size-in-bits='64' id='b9b212f5'/>
    <pointer-type-def type-id='fec2782a' size-in-bits='64' id='b98b07cc'/>
    <pointer-type-def type-id='7990c478' size-in-bits='64' id='194bf982'/>
    <pointer-type-def type-id='38973255' size-in-bits='64' id='65db6181'/>
    <pointer-type-def type-id='097bb408' size-in-bits='64' id='4d2f6dc2'/>
    <pointer-type-def type-id='b923d92c' size-in-bits='64' id='e320fe56'/>
    <pointer-type-def type-id='2a0e50ce' size-in-bits='64' id='4b80da50'/>
    <pointer-type-def type-id='597bf1b4' size-in-bits='64' id='d5a283be'/>
    <pointer-type-def type-id='81399570' size-in-bits='64' id='87b5d682'/>
    <pointer-type-def type-id='e8f1df48' size-in-bits='64' id='d1d5de92'/>
    <pointer-type-def type-id='0e7050c6' size-in-bits='64' id='1fca03f8'/>
    <pointer-type-def type-id='71809213' size-in-bits='64' id='1a03817f'/>
    <pointer-type-def type-id='c58a866a' size-in-bits='64' id='f857fd3c'/>
    <pointer-type-def type-id='b2d2ab30' size-in-bits='64' id='217a30c2'/>
    <pointer-type-def type-id='48763117' size-in-bits='64' id='b56f7d1b'/>
    <pointer-type-def type-id='fc88f0cb' size-in-bits='64' id='2b3e1e47'/>
    <pointer-type-def type-id='a7c672a8' size-in-bits='64' id='6f9e3c72'/>
    <pointer-type-def type-id='7f6c98c1' size-in-bits='64' id='aa80f385'/>
    <pointer-type-def type-id='1c3e30db' size-in-bits='64' id='0cde8597'/>
    <pointer-type-def type-id='cb417a1f' size-in-bits='64' id='ff92156b'/>
    <pointer-type-def type-id='be0f9a23' size-in-bits='64' id='09dbf43f'/>
    <pointer-type-def type-id='06ca23d2' size-in-bits='64' id='665c7534'/>
    <pointer-type-def type-id='2919ccaa' size-in-bits='64' id='322b3c64'/>
    <pointer-type-def type-id='c8b6f68d' size-in-bits='64' id='12f537c9'/>
    <pointer-type-def type-id='d0122cfd' size-in-bits='64' id='44a5a3a9'/>
    <pointer-type-def type-id='4fab2776' size-in-bits='64' id='d005c5e0'/>
    <pointer-type-def type-id='f8ad57cb' size-in-bits='64' id='5064fddf'/>
    <pointer-type-def type-id='aefd2f3c' size-in-bits='64' id='4d3af7e6'/>
    <pointer-type-def type-id='50f4579c' size-in-bits='64' id='5759dc96'/>
    <pointer-type-def type-id='ca4f66ef' size-in-bits='64' id='40a3f6a3'/>
    <pointer-type-def type-id='a0047d1f' size-in-bits='64' id='07ecb603'/>
    <pointer-type-def type-id='c3a36e2f' size-in-bits='64' id='971dfe8b'/>
    <pointer-type-def type-id='95e97e5e' size-in-bits='64' id='7292109c'/>
    <pointer-type-def type-id='9da381c4' size-in-bits='64' id='cb785ebf'/>
    <pointer-type-def type-id='b119990f' size-in-bits='64' id='825bcc77'/>
    <pointer-type-def type-id='825bcc77' size-in-bits='64' id='9382b667'/>
    <pointer-type-def type-id='a684ac77' size-in-bits='64' id='363c703f'/>
    <pointer-type-def type-id='363c703f' size-in-bits='64' id='7624710f'/>
    <pointer-type-def type-id='750dcd76' size-in-bits='64' id='44ec845c'/>
    <pointer-type-def type-id='a16995bb' size-in-bits='64' id='ac7742ab'/>
    <pointer-type-def type-id='ac7742ab' size-in-bits='64' id='00bdb113'/>
    <pointer-type-def type-id='19bb40fa' size-in-bits='64' id='02407b48'/>
    <pointer-type-def type-id='06a0463e' size-in-bits='64' id='4e194f04'/>
    <pointer-type-def type-id='5b13d15b' size-in-bits='64' id='f38d583b'/>
    <pointer-type-def type-id='16749b6c' size-in-bits='64' id='edea3b0a'/>
    <pointer-type-def type-id='654937bc' size-in-bits='64' id='e56fcd81'/>
    <pointer-type-def type-id='24a65a99' size-in-bits='64' id='2f370091'/>
    <pointer-type-def type-id='1cd7109e' size-in-bits='64' id='80d83da4'/>
    <pointer-type-def type-id='a3922f86' size-in-bits='64' id='654f8bbc'/>
    <pointer-type-def type-id='79a5d7fc' size-in-bits='64' id='e02c2f0a'/>
    <pointer-type-def type-id='544affe1' size-in-bits='64' id='2def5e69'/>
    <pointer-type-def type-id='95f396bd' size-in-bits='64' id='28acc36d'/>
    <pointer-type-def type-id='f1d938f5' size-in-bits='64' id='179c124c'/>
    <pointer-type-def type-id='fe296504' size-in-bits='64' id='f2b052e2'/>
    <pointer-type-def type-id='5cb5469d' size-in-bits='64' id='34ae460d'/>
    <pointer-type-def type-id='6bc9b129' size-in-bits='64' id='78f06ed6'/>
    <pointer-type-def type-id='4ee05387' size-in-bits='64' id='1c02158f'/>
    <pointer-type-def type-id='1c02158f' size-in-bits='64' id='bc4812bf'/>
    <pointer-type-def type-id='57177655' size-in-bits='64' id='6f9980f5'/>
    <pointer-type-def type-id='6f9980f5' size-in-bits='64' id='8da5df0d'/>
    <pointer-type-def type-id='ba8e38d4' size-in-bits='64' id='ef417d61'/>
    <pointer-type-def type-id='7d22d652' size-in-bits='64' id='06a9bd70'/>
    <pointer-type-def type-id='dfbb14ad' size-in-bits='64' id='1c6a67ed'/>
    <pointer-type-def type-id='d0110e1e' size-in-bits='64' id='759416b4'/>
    <pointer-type-def type-id='a75cefac' size-in-bits='64' id='5764589a'/>
    <pointer-type-def type-id='67dea48f' size-in-bits='64' id='2bd3efe7'/>
    <pointer-type-def type-id='fca132f3' size-in-bits='64' id='e5412703'/>
    <pointer-type-def type-id='4fac4905' size-in-bits='64' id='28351c94'/>
    <pointer-type-def type-id='4205fda0' size-in-bits='64' id='9a4e6bd6'/>
    <pointer-type-def type-id='70d3a4f7' size-in-bits='64' id='4b0489cf'/>
    <pointer-type-def type-id='4b0489cf' size-in-bits='64' id='fd25137f'/>
    <pointer-type-def type-id='85d86064' size-in-bits='64' id='f48dbaef'/>
    <pointer-type-def type-id='27426a25' size-in-bits='64' id='0f0de8b5'/>
    <pointer-type-def type-id='75fc4f46' size-in-bits='64' id='f94142dc'/>
    <pointer-type-def type-id='4c8e4585' size-in-bits='64' id='0de9e015'/>
    <pointer-type-def type-id='df2a8227' size-in-bits='64' id='81783aaf'/>
    <pointer-type-def type-id='a52f16c3' size-in-bits='64' id='b02125de'/>
    <pointer-type-def type-id='ee67a5f7' size-in-bits='64' id='6fb76472'/>
    <pointer-type-def type-id='76bb159d' size-in-bits='64' id='95b0c5fd'/>
    <pointer-type-def type-id='fb77422f' size-in-bits='64' id='25839117'/>
    <pointer-type-def type-id='8574ba57' size-in-bits='64' id='8116faaf'/>
    <pointer-type-def type-id='8e0d678b' size-in-bits='64' id='7f0a2e7b'/>
    <pointer-type-def type-id='31d51f2b' size-in-bits='64' id='2aa5050b'/>
    <pointer-type-def type-id='400a91eb' size-in-bits='64' id='1d71d400'/>
    <pointer-type-def type-id='b30d57e7' size-in-bits='64' id='9925a20f'/>
    <pointer-type-def type-id='e5eab708' size-in-bits='64' id='6ad65395'/>
    <pointer-type-def type-id='80947d75' size-in-bits='64' id='c4ad5705'/>
    <pointer-type-def type-id='28c1b6d9' size-in-bits='64' id='e5e78481'/>
    <pointer-type-def type-id='781e2817' size-in-bits='64' id='75caa88f'/>
    <pointer-type-def type-id='a353234f' size-in-bits='64' id='cfc065d7'/>
    <pointer-type-def type-id='64543bb1' size-in-bits='64' id='a3222149'/>
    <pointer-type-def type-id='93bcddf3' size-in-bits='64' id='dc5e0aa3'/>
    <pointer-type-def type-id='45631414' size-in-bits='64' id='c6dbccb2'/>
    <pointer-type-def type-id='b8952023' size-in-bits='64' id='d0886043'/>
    <pointer-type-def type-id='8f1744a5' size-in-bits='64' id='8f64cba0'/>
    <pointer-type-def type-id='4bcdfbf1' size-in-bits='64' id='d1ef9639'/>
    <pointer-type-def type-id='ea430b8f' size-in-bits='64' id='97e0b527'/>
    <pointer-type-def type-id='574ee70b' size-in-bits='64' id='54adfdab'/>
    <pointer-type-def type-id='4ed15703' size-in-bits='64' id='f601a0b3'/>
    <pointer-type-def type-id='8b9a2972' size-in-bits='64' id='c8ebec20'/>
    <pointer-type-def type-id='616a7219' size-in-bits='64' id='2113ce21'/>
    <pointer-type-def type-id='c2aad360' size-in-bits='64' id='d80db3c6'/>
    <pointer-type-def type-id='d80db3c6' size-in-bits='64' id='09923c84'/>
    <pointer-type-def type-id='ff6fcdc5' size-in-bits='64' id='6ae1b1a5'/>
    <pointer-type-def type-id='6ae1b1a5' size-in-bits='64' id='d04a841d'/>
    <pointer-type-def type-id='ad1f96ab' size-in-bits='64' id='10b0a22b'/>
    <pointer-type-def type-id='da092d1e' size-in-bits='64' id='4cb69a04'/>
    <pointer-type-def type-id='50f44b6d' size-in-bits='64' id='36db021d'/>
    <pointer-type-def type-id='ea158784' size-in-bits='64' id='1e7b6462'/>
    <pointer-type-def type-id='b4b1e6a0' size-in-bits='64' id='9be2f546'/>
    <pointer-type-def type-id='9be2f546' size-in-bits='64' id='d2485904'/>
    <pointer-type-def type-id='f6cbfdc6' size-in-bits='64' id='3924ccd9'/>
    <pointer-type-def type-id='2e1b8277' size-in-bits='64' id='243cde2f'/>
    <pointer-type-def type-id='243cde2f' size-in-bits='64' id='10d181df'/>
    <pointer-type-def type-id='a8d99f76' size-in-bits='64' id='f6b67a8c'/>
    <pointer-type-def type-id='b59d7dce' size-in-bits='64' id='78c01427'/>
    <pointer-type-def type-id='167072ba' size-in-bits='64' id='4a985578'/>
    <pointer-type-def type-id='8281ee93' size-in-bits='64' id='c961107f'/>
    <pointer-type-def type-id='9efbfb12' size-in-bits='64' id='b9b212f6'/>
    <pointer-type-def type-id='5919631f' size-in-bits='64' id='09fdfd4b'/>
    <pointer-type-def type-id='0f967817' size-in-bits='64' id='88456cf3'/>
    <pointer-type-def type-id='1143e402' size-in-bits='64' id='fd629d2c'/>
    <pointer-type-def type-id='0f967818' size-in-bits='64' id='88456cf4'/>
    <pointer-type-def type-id='9c313c2d' size-in-bits='64' id='5d6479ae'/>
    <pointer-type-def type-id='b96825af' size-in-bits='64' id='ae3e8ca6'/>
    <pointer-type-def type-id='1908bcd6' size-in-bits='64' id='53e2fa50'/>
    <pointer-type-def type-id='e8c519b0' size-in-bits='64' id='47dfefb2'/>
    <pointer-type-def type-id='674e9ec0' size-in-bits='64' id='6c5a83ca'/>
    <pointer-type-def type-id='6fe4f73e' size-in-bits='64' id='2afe8628'/>
    <pointer-type-def type-id='f0981eec' size-in-bits='64' id='807869d3'/>
    <pointer-type-def type-id='47599ee5' size-in-bits='64' id='c5593fa9'/>
    <pointer-type-def type-id='36616100' size-in-bits='64' id='158d324a'/>
    <pointer-type-def type-id='259ef444' size-in-bits='64' id='5fe5d056'/>
    <pointer-type-def type-id='35b6eb0d' size-in-bits='64' id='4e10b431'/>
    <pointer-type-def type-id='9cac9c17' size-in-bits='64' id='74ceb14b'/>
    <pointer-type-def type-id='e4bb4b98' size-in-bits='64' id='4430a192'/>
    <pointer-type-def type-id='b4e4bc4a' size-in-bits='64' id='c90dd674'/>
    <pointer-type-def type-id='9397236e' size-in-bits='64' id='dfd955d0'/>
    <pointer-type-def type-id='3d363ac0' size-in-bits='64' id='539b68ea'/>
    <pointer-type-def type-id='1fe769fc' size-in-bits='64' id='773cb9ae'/>
    <pointer-type-def type-id='c6267334' size-in-bits='64' id='79ca615e'/>
    <pointer-type-def type-id='c5c76c9c' size-in-bits='64' id='b7f9d8e6'/>
    <pointer-type-def type-id='fda39aa9' size-in-bits='64' id='8102f025'/>
    <pointer-type-def type-id='7cca9422' size-in-bits='64' id='e60a2cfc'/>
    <pointer-type-def type-id='10721eaa' size-in-bits='64' id='b07dc7cc'/>
    <pointer-type-def type-id='d7282ef9' size-in-bits='64' id='fb662bdd'/>
    <pointer-type-def type-id='2922fb19' size-in-bits='64' id='1ed1e4cd'/>
    <pointer-type-def type-id='6f14c298' size-in-bits='64' id='4c5c3e2a'/>
    <pointer-type-def type-id='471d209e' size-in-bits='64' id='5baa5e88'/>
    <pointer-type-def type-id='e5634478' size-in-bits='64' id='bf7f1bfa'/>
    <pointer-type-def type-id='999d25f6' size-in-bits='64' id='37928cc8'/>
    <pointer-type-def type-id='bdc9df79' size-in-bits='64' id='8940e2d5'/>
    <pointer-type-def type-id='b615ba01' size-in-bits='64' id='7c03af55'/>
    <pointer-type-def type-id='609191f2' size-in-bits='64' id='76794905'/>
    <pointer-type-def type-id='609191f3' size-in-bits='64' id='76794904'/>
    <pointer-type-def type-id='04dcd9a6' size-in-bits='64' id='0dd4f608'/>
    <pointer-type-def type-id='82d396b5' size-in-bits='64' id='9201c9c1'/>
    <pointer-type-def type-id='48b5725f' size-in-bits='64' id='eaa32e2f'/>
    <qualified-type-def type-id='b9930aae' volatile='yes' id='77d10988'/>
    <pointer-type-def type-id='77d10988' size-in-bits='64' id='40122a06'/>
    <qualified-type-def type-id='48b5725f' volatile='yes' id='b0b3cbf9'/>
    <pointer-type-def type-id='b0b3cbf9' size-in-bits='64' id='fe09dd29'/>
    <class-decl name='postbag' is-struct='yes' visibility='default' is-declaration-only='yes' id='b119990f'/>
    <class-decl name='postbag_admin' is-struct='yes' visibility='default' is-declaration-only='yes' id='a684ac77'/>
    <class-decl name='postbag_gate' is-struct='yes' visibility='default' is-declaration-only='yes' id='4ee05387'/>
    <class-decl name='postbag_guard' is-struct='yes' visibility='default' is-declaration-only='yes' id='57177655'/>
    <class-decl name='postbag_lock' is-struct='yes' visibility='default' is-declaration-only='yes' id='70d3a4f7'/>
    <class-decl name='postbag_thread' is-struct='yes' visibility='default' is-declaration-only='yes' id='c2aad360'/>
    <class-decl name='postbag_wake' is-struct='yes' visibility='default' is-declaration-only='yes' id='b4b1e6a0'/>
    <class-decl name='postbag_writer' is-struct='yes' visibility='default' is-declaration-only='yes' id='2e1b8277'/>
    <class-decl name='sqlite3' is-struct='yes' visibility='default' is-declaration-only='yes' id='167072ba'/>
    <type-decl name='void' id='48b5725f'/>
    <var-decl name='function_postbag_open' type-id='1ab88f9e' mangled-name='function_postbag_open' visibility='default' elf-symbol-id='function_postbag_open'/>
    <var-decl name='function_postbag_start' type-id='af0cca8f' mangled-name='function_postbag_start' visibility='default' elf-symbol-id='function_postbag_start'/>
    <var-decl name='function_postbag_writer_open' type-id='3f7a0e34' mangled-name='function_postbag_writer_open' visibility='default' elf-symbol-id='function_postbag_writer_open'/>
    <var-decl name='function_postbag_begin' type-id='982c8a91' mangled-name='function_postbag_begin' visibility='default' elf-symbol-id='function_postbag_begin'/>
    <var-decl name='function_postbag_put' type-id='0844a226' mangled-name='function_postbag_put' visibility='default' elf-symbol-id='function_postbag_put'/>
    <var-decl name='function_postbag_put_text' type-id='dc385c9f' mangled-name='function_postbag_put_text' visibility='default' elf-symbol-id='function_postbag_put_text'/>
    <var-decl name='function_postbag_end' type-id='32fe7998' mangled-name='function_postbag_end' visibility='default' elf-symbol-id='function_postbag_end'/>
    <var-decl name='function_postbag_commit' type-id='982c8a91' mangled-name='function_postbag_commit' visibility='default' elf-symbol-id='function_postbag_commit'/>
    <var-decl name='function_postbag_rollback' type-id='79ca615e' mangled-name='function_postbag_rollback' visibility='default' elf-symbol-id='function_postbag_rollback'/>
    <var-decl name='function_postbag_stop' type-id='0aaf78c5' mangled-name='function_postbag_stop' visibility='default' elf-symbol-id='function_postbag_stop'/>
    <var-decl name='function_postbag_writer_close' type-id='79ca615e' mangled-name='function_postbag_writer_close' visibility='default' elf-symbol-id='function_postbag_writer_close'/>
    <var-decl name='function_postbag_close' type-id='158d324a' mangled-name='function_postbag_close' visibility='default' elf-symbol-id='function_postbag_close'/>
    <var-decl name='function_postbag_writer_fault' type-id='ba1d3d51' mangled-name='function_postbag_writer_fault' visibility='default' elf-symbol-id='function_postbag_writer_fault'/>
    <var-decl name='function_postbag_error_text' type-id='36b5e028' mangled-name='function_postbag_error_text' visibility='default' elf-symbol-id='function_postbag_error_text'/>
    <var-decl name='function_postbag_error_name' type-id='36b5e028' mangled-name='function_postbag_error_name' visibility='default' elf-symbol-id='function_postbag_error_name'/>
    <var-decl name='function_postbag_on' type-id='a12f6d67' mangled-name='function_postbag_on' visibility='default' elf-symbol-id='function_postbag_on'/>
    <var-decl name='function_postbag_arguments' type-id='ec6d5158' mangled-name='function_postbag_arguments' visibility='default' elf-symbol-id='function_postbag_arguments'/>
    <var-decl name='function_postbag_reply' type-id='c69962f1' mangled-name='function_postbag_reply' visibility='default' elf-symbol-id='function_postbag_reply'/>
    <var-decl name='function_postbag_reply_text' type-id='868cd112' mangled-name='function_postbag_reply_text' visibility='default' elf-symbol-id='function_postbag_reply_text'/>
    <var-decl name='function_postbag_reject' type-id='bbaccfb4' mangled-name='function_postbag_reject' visibility='default' elf-symbol-id='function_postbag_reject'/>
    <var-decl name='function_postbag_writer_db' type-id='c961107f' mangled-name='function_postbag_writer_db' visibility='default' elf-symbol-id='function_postbag_writer_db'/>
    <var-decl name='function_postbag_id_new' type-id='9513ffaa' mangled-name='function_postbag_id_new' visibility='default' elf-symbol-id='function_postbag_id_new'/>
    <var-decl name='function_postbag_id_format' type-id='c5593fa9' mangled-name='function_postbag_id_format' visibility='default' elf-symbol-id='function_postbag_id_format'/>
    <var-decl name='function_postbag_id_parse' type-id='8bdad576' mangled-name='function_postbag_id_parse' visibility='default' elf-symbol-id='function_postbag_id_parse'/>
    <var-decl name='function_postbag_find' type-id='ada50ca5' mangled-name='function_postbag_find' visibility='default' elf-symbol-id='function_postbag_find'/>
    <var-decl name='function_postbag_step' type-id='00169bcd' mangled-name='function_postbag_step' visibility='default' elf-symbol-id='function_postbag_step'/>
    <var-decl name='function_postbag_work' type-id='656fc2b6' mangled-name='function_postbag_work' visibility='default' elf-symbol-id='function_postbag_work'/>
    <var-decl name='function_postbag_drain' type-id='0aaf78c5' mangled-name='function_postbag_drain' visibility='default' elf-symbol-id='function_postbag_drain'/>
    <var-decl name='function_postbag_wake' type-id='158d324a' mangled-name='function_postbag_wake' visibility='default' elf-symbol-id='function_postbag_wake'/>
    <var-decl name='function_postbag_link_hint' type-id='4e10b431' mangled-name='function_postbag_link_hint' visibility='default' elf-symbol-id='function_postbag_link_hint'/>
    <var-decl name='function_postbag_reconnect' type-id='158d324a' mangled-name='function_postbag_reconnect' visibility='default' elf-symbol-id='function_postbag_reconnect'/>
    <var-decl name='function_postbag_allow_bulk' type-id='74ceb14b' mangled-name='function_postbag_allow_bulk' visibility='default' elf-symbol-id='function_postbag_allow_bulk'/>
    <var-decl name='function_postbag_version' type-id='e5f872ed' mangled-name='function_postbag_version' visibility='default' elf-symbol-id='function_postbag_version'/>
    <var-decl name='function_postbag_admin_open' type-id='1f75eaaa' mangled-name='function_postbag_admin_open' visibility='default' elf-symbol-id='function_postbag_admin_open'/>
    <var-decl name='function_postbag_admin_close' type-id='4430a192' mangled-name='function_postbag_admin_close' visibility='default' elf-symbol-id='function_postbag_admin_close'/>
    <var-decl name='function_postbag_admin_fault' type-id='cc02a55b' mangled-name='function_postbag_admin_fault' visibility='default' elf-symbol-id='function_postbag_admin_fault'/>
    <var-decl name='function_postbag_admin_init' type-id='27523e04' mangled-name='function_postbag_admin_init' visibility='default' elf-symbol-id='function_postbag_admin_init'/>
    <var-decl name='function_postbag_admin_init_sql' type-id='c5820fed' mangled-name='function_postbag_admin_init_sql' visibility='default' elf-symbol-id='function_postbag_admin_init_sql'/>
    <var-decl name='function_postbag_prepare' type-id='619f9740' mangled-name='function_postbag_prepare' visibility='default' elf-symbol-id='function_postbag_prepare'/>
    <var-decl name='function_postbag_admin_database' type-id='5b20c2b5' mangled-name='function_postbag_admin_database' visibility='default' elf-symbol-id='function_postbag_admin_database'/>
    <var-decl name='function_postbag_admin_status' type-id='cb82531f' mangled-name='function_postbag_admin_status' visibility='default' elf-symbol-id='function_postbag_admin_status'/>
    <var-decl name='function_postbag_admin_live_path' type-id='2383e8c9' mangled-name='function_postbag_admin_live_path' visibility='default' elf-symbol-id='function_postbag_admin_live_path'/>
    <var-decl name='function_postbag_sqlite_version' type-id='4d3131f5' mangled-name='function_postbag_sqlite_version' visibility='default' elf-symbol-id='function_postbag_sqlite_version'/>
    <var-decl name='function_postbag_admin_destinations' type-id='8f1df3b2' mangled-name='function_postbag_admin_destinations' visibility='default' elf-symbol-id='function_postbag_admin_destinations'/>
    <var-decl name='function_postbag_admin_dest_add' type-id='df6b0d5a' mangled-name='function_postbag_admin_dest_add' visibility='default' elf-symbol-id='function_postbag_admin_dest_add'/>
    <var-decl name='function_postbag_admin_dest_remove' type-id='3f60668a' mangled-name='function_postbag_admin_dest_remove' visibility='default' elf-symbol-id='function_postbag_admin_dest_remove'/>
    <var-decl name='function_postbag_admin_set_profile' type-id='daa37561' mangled-name='function_postbag_admin_set_profile' visibility='default' elf-symbol-id='function_postbag_admin_set_profile'/>
    <var-decl name='function_postbag_admin_pause' type-id='4d8e3210' mangled-name='function_postbag_admin_pause' visibility='default' elf-symbol-id='function_postbag_admin_pause'/>
    <var-decl name='function_postbag_row_state_name' type-id='36b5e028' mangled-name='function_postbag_row_state_name' visibility='default' elf-symbol-id='function_postbag_row_state_name'/>
    <var-decl name='function_postbag_row_is_unconfirmed' type-id='5ba154db' mangled-name='function_postbag_row_is_unconfirmed' visibility='default' elf-symbol-id='function_postbag_row_is_unconfirmed'/>
    <var-decl name='function_postbag_admin_list' type-id='68b5b4e0' mangled-name='function_postbag_admin_list' visibility='default' elf-symbol-id='function_postbag_admin_list'/>
    <var-decl name='function_postbag_admin_show' type-id='24fcb840' mangled-name='function_postbag_admin_show' visibility='default' elf-symbol-id='function_postbag_admin_show'/>
    <var-decl name='function_postbag_admin_lost_list' type-id='dd918110' mangled-name='function_postbag_admin_lost_list' visibility='default' elf-symbol-id='function_postbag_admin_lost_list'/>
    <var-decl name='function_postbag_admin_put' type-id='97b94a28' mangled-name='function_postbag_admin_put' visibility='default' elf-symbol-id='function_postbag_admin_put'/>
    <var-decl name='function_postbag_admin_requeue' type-id='492aad56' mangled-name='function_postbag_admin_requeue' visibility='default' elf-symbol-id='function_postbag_admin_requeue'/>
    <var-decl name='function_postbag_admin_discard' type-id='c4437ecc' mangled-name='function_postbag_admin_discard' visibility='default' elf-symbol-id='function_postbag_admin_discard'/>
    <var-decl name='function_postbag_admin_discard_topic' type-id='79f54737' mangled-name='function_postbag_admin_discard_topic' visibility='default' elf-symbol-id='function_postbag_admin_discard_topic'/>
    <var-decl name='function_postbag_admin_replay' type-id='61cd750c' mangled-name='function_postbag_admin_replay' visibility='default' elf-symbol-id='function_postbag_admin_replay'/>
    <var-decl name='function_postbag_admin_archive' type-id='5e3f2763' mangled-name='function_postbag_admin_archive' visibility='default' elf-symbol-id='function_postbag_admin_archive'/>
    <var-decl name='function_postbag_admin_purge' type-id='0a3ff97c' mangled-name='function_postbag_admin_purge' visibility='default' elf-symbol-id='function_postbag_admin_purge'/>
    <var-decl name='function_postbag_admin_inbox_list' type-id='ef6a671f' mangled-name='function_postbag_admin_inbox_list' visibility='default' elf-symbol-id='function_postbag_admin_inbox_list'/>
    <var-decl name='function_postbag_admin_inbox_show' type-id='0c21ff5a' mangled-name='function_postbag_admin_inbox_show' visibility='default' elf-symbol-id='function_postbag_admin_inbox_show'/>
    <var-decl name='function_postbag_admin_inbox_requeue' type-id='98552d55' mangled-name='function_postbag_admin_inbox_requeue' visibility='default' elf-symbol-id='function_postbag_admin_inbox_requeue'/>
    <var-decl name='function_postbag_admin_inbox_discard' type-id='98552d55' mangled-name='function_postbag_admin_inbox_discard' visibility='default' elf-symbol-id='function_postbag_admin_inbox_discard'/>
    <var-decl name='function_postbag_admin_verify' type-id='f4cb6212' mangled-name='function_postbag_admin_verify' visibility='default' elf-symbol-id='function_postbag_admin_verify'/>
    <var-decl name='function_postbag_admin_vacuum' type-id='b0af883a' mangled-name='function_postbag_admin_vacuum' visibility='default' elf-symbol-id='function_postbag_admin_vacuum'/>
    <var-decl name='function_postbag_admin_salvage' type-id='66ae71f1' mangled-name='function_postbag_admin_salvage' visibility='default' elf-symbol-id='function_postbag_admin_salvage'/>
    <var-decl name='function_postbag_admin_schema' type-id='07cdf627' mangled-name='function_postbag_admin_schema' visibility='default' elf-symbol-id='function_postbag_admin_schema'/>
    <var-decl name='function_postbag_admin_contract' type-id='1b58eb6e' mangled-name='function_postbag_admin_contract' visibility='default' elf-symbol-id='function_postbag_admin_contract'/>
    <var-decl name='function_postbag_profile_find' type-id='395e7472' mangled-name='function_postbag_profile_find' visibility='default' elf-symbol-id='function_postbag_profile_find'/>
    <var-decl name='function_postbag_is_mqtt_text' type-id='d736266a' mangled-name='function_postbag_is_mqtt_text' visibility='default' elf-symbol-id='function_postbag_is_mqtt_text'/>
    <var-decl name='function_postbag_reason_text' type-id='c1fb036a' mangled-name='function_postbag_reason_text' visibility='default' elf-symbol-id='function_postbag_reason_text'/>
    <var-decl name='function_postbag_paho_new' type-id='8ad48e89' mangled-name='function_postbag_paho_new' visibility='default' elf-symbol-id='function_postbag_paho_new'/>
    <var-decl name='function_postbag_paho_certificate_name' type-id='4de03513' mangled-name='function_postbag_paho_certificate_name' visibility='default' elf-symbol-id='function_postbag_paho_certificate_name'/>
    <var-decl name='function_postbag_paho_check_file' type-id='cb5cfe2e' mangled-name='function_postbag_paho_check_file' visibility='default' elf-symbol-id='function_postbag_paho_check_file'/>
    <var-decl name='function_postbag_paho_version' type-id='4d3131f5' mangled-name='function_postbag_paho_version' visibility='default' elf-symbol-id='function_postbag_paho_version'/>
    <var-decl name='function_postbag_paho_writev' type-id='fd629d2c' mangled-name='function_postbag_paho_writev' visibility='default' elf-symbol-id='function_postbag_paho_writev'/>
    <var-decl name='function_postbag_paho_note_read' type-id='76794905' mangled-name='function_postbag_paho_note_read' visibility='default' elf-symbol-id='function_postbag_paho_note_read'/>
    <var-decl name='function_postbag_app_open' type-id='8e95f6fc' mangled-name='function_postbag_app_open' visibility='default' elf-symbol-id='function_postbag_app_open'/>
    <var-decl name='function_postbag_app_open_file' type-id='4ba33b3a' mangled-name='function_postbag_app_open_file' visibility='default' elf-symbol-id='function_postbag_app_open_file'/>
    <var-decl name='function_postbag_app_on' type-id='5e4eec06' mangled-name='function_postbag_app_on' visibility='default' elf-symbol-id='function_postbag_app_on'/>
    <var-decl name='function_postbag_app_close' type-id='fd95fbed' mangled-name='function_postbag_app_close' visibility='default' elf-symbol-id='function_postbag_app_close'/>
    <var-decl name='function_postbag_on_slow' type-id='5c077dd7' mangled-name='function_postbag_on_slow' visibility='default' elf-symbol-id='function_postbag_on_slow'/>
    <var-decl name='function_postbag_consumer_count' type-id='88456cf3' mangled-name='function_postbag_consumer_count' visibility='default' elf-symbol-id='function_postbag_consumer_count'/>
    <var-decl name='function_postbag_reply_or_keep' type-id='5be88477' mangled-name='function_postbag_reply_or_keep' visibility='default' elf-symbol-id='function_postbag_reply_or_keep'/>
    <var-decl name='function_postbag_queue_kept_replies' type-id='af0cca8f' mangled-name='function_postbag_queue_kept_replies' visibility='default' elf-symbol-id='function_postbag_queue_kept_replies'/>
    <var-decl name='function_postbag_on_versions' type-id='21fbd590' mangled-name='function_postbag_on_versions' visibility='default' elf-symbol-id='function_postbag_on_versions'/>
    <var-decl name='function_postbag_on_options' type-id='24a03aa9' mangled-name='function_postbag_on_options' visibility='default' elf-symbol-id='function_postbag_on_options'/>
    <var-decl name='function_postbag_consumer_options_check' type-id='27df0267' mangled-name='function_postbag_consumer_options_check' visibility='default' elf-symbol-id='function_postbag_consumer_options_check'/>
    <var-decl name='function_postbag_inbox_next' type-id='385170ec' mangled-name='function_postbag_inbox_next' visibility='default' elf-symbol-id='function_postbag_inbox_next'/>
    <var-decl name='function_postbag_inbox_done' type-id='32fe7999' mangled-name='function_postbag_inbox_done' visibility='default' elf-symbol-id='function_postbag_inbox_done'/>
    <var-decl name='function_postbag_inbox_put_off' type-id='7d9e71ce' mangled-name='function_postbag_inbox_put_off' visibility='default' elf-symbol-id='function_postbag_inbox_put_off'/>
    <var-decl name='function_postbag_inbox_add' type-id='22ed564f' mangled-name='function_postbag_inbox_add' visibility='default' elf-symbol-id='function_postbag_inbox_add'/>
    <var-decl name='function_postbag_inbox_claim' type-id='f50961eb' mangled-name='function_postbag_inbox_claim' visibility='default' elf-symbol-id='function_postbag_inbox_claim'/>
    <var-decl name='function_postbag_inbox_finish' type-id='8f181a68' mangled-name='function_postbag_inbox_finish' visibility='default' elf-symbol-id='function_postbag_inbox_finish'/>
    <var-decl name='function_postbag_admin_answer' type-id='be906851' mangled-name='function_postbag_admin_answer' visibility='default' elf-symbol-id='function_postbag_admin_answer'/>
    <var-decl name='function_postbag_linux_port' type-id='c648fd57' mangled-name='function_postbag_linux_port' visibility='default' elf-symbol-id='function_postbag_linux_port'/>
    <var-decl name='function_postbag_linux_port_v2' type-id='c648fd57' mangled-name='function_postbag_linux_port_v2' visibility='default' elf-symbol-id='function_postbag_linux_port_v2'/>
    <var-decl name='function_postbag_linux_port_v3' type-id='c648fd57' mangled-name='function_postbag_linux_port_v3' visibility='default' elf-symbol-id='function_postbag_linux_port_v3'/>
    <var-decl name='function_postbag_linux_port_v4' type-id='c648fd57' mangled-name='function_postbag_linux_port_v4' visibility='default' elf-symbol-id='function_postbag_linux_port_v4'/>
    <var-decl name='function_postbag_linux_port_v5' type-id='c648fd57' mangled-name='function_postbag_linux_port_v5' visibility='default' elf-symbol-id='function_postbag_linux_port_v5'/>
    <var-decl name='function_postbag_pressure' type-id='37ca7bcd' mangled-name='function_postbag_pressure' visibility='default' elf-symbol-id='function_postbag_pressure'/>
    <var-decl name='function_postbag_late_s' type-id='88456cf4' mangled-name='function_postbag_late_s' visibility='default' elf-symbol-id='function_postbag_late_s'/>
    <var-decl name='function_postbag_stats' type-id='91ec7450' mangled-name='function_postbag_stats' visibility='default' elf-symbol-id='function_postbag_stats'/>
    <var-decl name='function_postbag_problem_add' type-id='5fe5d056' mangled-name='function_postbag_problem_add' visibility='default' elf-symbol-id='function_postbag_problem_add'/>
    <var-decl name='function_postbag_is_owner' type-id='b097c532' mangled-name='function_postbag_is_owner' visibility='default' elf-symbol-id='function_postbag_is_owner'/>
    <var-decl name='function_postbag_admin_backlog' type-id='5bf99538' mangled-name='function_postbag_admin_backlog' visibility='default' elf-symbol-id='function_postbag_admin_backlog'/>
    <var-decl name='function_postbag_admin_losses' type-id='826377e8' mangled-name='function_postbag_admin_losses' visibility='default' elf-symbol-id='function_postbag_admin_losses'/>
    <var-decl name='function_postbag_admin_consumers' type-id='c803a1f7' mangled-name='function_postbag_admin_consumers' visibility='default' elf-symbol-id='function_postbag_admin_consumers'/>
    <var-decl name='function_postbag_admin_consumer_known' type-id='3f60668a' mangled-name='function_postbag_admin_consumer_known' visibility='default' elf-symbol-id='function_postbag_admin_consumer_known'/>
    <var-decl name='enum_postbag_wake_reason' type-id='3924ccd9' mangled-name='enum_postbag_wake_reason' visibility='default' elf-symbol-id='enum_postbag_wake_reason'/>
    <var-decl name='struct_postbag_room' type-id='dc5e0aa3' mangled-name='struct_postbag_room' visibility='default' elf-symbol-id='struct_postbag_room'/>
    <var-decl name='struct_postbag_port' type-id='7f0a2e7b' mangled-name='struct_postbag_port' visibility='default' elf-symbol-id='struct_postbag_port'/>
    <var-decl name='struct_postbag_message' type-id='81783aaf' mangled-name='struct_postbag_message' visibility='default' elf-symbol-id='struct_postbag_message'/>
    <var-decl name='struct_postbag_writer_config' type-id='f6b67a8c' mangled-name='struct_postbag_writer_config' visibility='default' elf-symbol-id='struct_postbag_writer_config'/>
    <var-decl name='enum_postbag_log_level' type-id='f48dbaef' mangled-name='enum_postbag_log_level' visibility='default' elf-symbol-id='enum_postbag_log_level'/>
    <var-decl name='struct_postbag_log_line' type-id='0f0de8b5' mangled-name='struct_postbag_log_line' visibility='default' elf-symbol-id='struct_postbag_log_line'/>
    <var-decl name='struct_postbag_config' type-id='80d83da4' mangled-name='struct_postbag_config' visibility='default' elf-symbol-id='struct_postbag_config'/>
    <var-decl name='enum_postbag_error' type-id='179c124c' mangled-name='enum_postbag_error' visibility='default' elf-symbol-id='enum_postbag_error'/>
    <var-decl name='struct_postbag_fault' type-id='f2b052e2' mangled-name='struct_postbag_fault' visibility='default' elf-symbol-id='struct_postbag_fault'/>
    <var-decl name='enum_postbag_order' type-id='b02125de' mangled-name='enum_postbag_order' visibility='default' elf-symbol-id='enum_postbag_order'/>
    <var-decl name='struct_postbag_command' type-id='2f370091' mangled-name='struct_postbag_command' visibility='default' elf-symbol-id='struct_postbag_command'/>
    <var-decl name='enum_postbag_outcome' type-id='6fb76472' mangled-name='enum_postbag_outcome' visibility='default' elf-symbol-id='enum_postbag_outcome'/>
    <var-decl name='struct_postbag_id' type-id='1c6a67ed' mangled-name='struct_postbag_id' visibility='default' elf-symbol-id='struct_postbag_id'/>
    <var-decl name='struct_postbag_admin_config' type-id='44ec845c' mangled-name='struct_postbag_admin_config' visibility='default' elf-symbol-id='struct_postbag_admin_config'/>
    <var-decl name='struct_postbag_database' type-id='28acc36d' mangled-name='struct_postbag_database' visibility='default' elf-symbol-id='struct_postbag_database'/>
    <var-decl name='enum_postbag_lease' type-id='28351c94' mangled-name='enum_postbag_lease' visibility='default' elf-symbol-id='enum_postbag_lease'/>
    <var-decl name='struct_postbag_status' type-id='c8ebec20' mangled-name='struct_postbag_status' visibility='default' elf-symbol-id='struct_postbag_status'/>
    <var-decl name='enum_postbag_from' type-id='78f06ed6' mangled-name='enum_postbag_from' visibility='default' elf-symbol-id='enum_postbag_from'/>
    <var-decl name='enum_postbag_row_state' type-id='8f64cba0' mangled-name='enum_postbag_row_state' visibility='default' elf-symbol-id='enum_postbag_row_state'/>
    <var-decl name='struct_postbag_row' type-id='c6dbccb2' mangled-name='struct_postbag_row' visibility='default' elf-symbol-id='struct_postbag_row'/>
    <var-decl name='struct_postbag_row_filter' type-id='d0886043' mangled-name='struct_postbag_row_filter' visibility='default' elf-symbol-id='struct_postbag_row_filter'/>
    <var-decl name='struct_postbag_lost' type-id='f94142dc' mangled-name='struct_postbag_lost' visibility='default' elf-symbol-id='struct_postbag_lost'/>
    <var-decl name='struct_postbag_lost_filter' type-id='0de9e015' mangled-name='struct_postbag_lost_filter' visibility='default' elf-symbol-id='struct_postbag_lost_filter'/>
    <var-decl name='struct_postbag_replay' type-id='cfc065d7' mangled-name='struct_postbag_replay' visibility='default' elf-symbol-id='struct_postbag_replay'/>
    <var-decl name='struct_postbag_archive' type-id='4e194f04' mangled-name='struct_postbag_archive' visibility='default' elf-symbol-id='struct_postbag_archive'/>
    <var-decl name='struct_postbag_inbox_row' type-id='e5412703' mangled-name='struct_postbag_inbox_row' visibility='default' elf-symbol-id='struct_postbag_inbox_row'/>
    <var-decl name='struct_postbag_inbox_filter' type-id='2bd3efe7' mangled-name='struct_postbag_inbox_filter' visibility='default' elf-symbol-id='struct_postbag_inbox_filter'/>
    <var-decl name='struct_postbag_inbox_detail' type-id='5764589a' mangled-name='struct_postbag_inbox_detail' visibility='default' elf-symbol-id='struct_postbag_inbox_detail'/>
    <var-decl name='struct_postbag_inbox_choice' type-id='759416b4' mangled-name='struct_postbag_inbox_choice' visibility='default' elf-symbol-id='struct_postbag_inbox_choice'/>
    <var-decl name='struct_postbag_verify' type-id='36db021d' mangled-name='struct_postbag_verify' visibility='default' elf-symbol-id='struct_postbag_verify'/>
    <var-decl name='struct_postbag_salvaged' type-id='97e0b527' mangled-name='struct_postbag_salvaged' visibility='default' elf-symbol-id='struct_postbag_salvaged'/>
    <var-decl name='struct_postbag_salvage' type-id='d1ef9639' mangled-name='struct_postbag_salvage' visibility='default' elf-symbol-id='struct_postbag_salvage'/>
    <var-decl name='struct_postbag_schema' type-id='54adfdab' mangled-name='struct_postbag_schema' visibility='default' elf-symbol-id='struct_postbag_schema'/>
    <var-decl name='struct_postbag_property' type-id='e5e78481' mangled-name='struct_postbag_property' visibility='default' elf-symbol-id='struct_postbag_property'/>
    <var-decl name='struct_postbag_frame' type-id='34ae460d' mangled-name='struct_postbag_frame' visibility='default' elf-symbol-id='struct_postbag_frame'/>
    <var-decl name='struct_postbag_link' type-id='9a4e6bd6' mangled-name='struct_postbag_link' visibility='default' elf-symbol-id='struct_postbag_link'/>
    <var-decl name='struct_postbag_transport_events' type-id='10b0a22b' mangled-name='struct_postbag_transport_events' visibility='default' elf-symbol-id='struct_postbag_transport_events'/>
    <var-decl name='struct_postbag_connect' type-id='654f8bbc' mangled-name='struct_postbag_connect' visibility='default' elf-symbol-id='struct_postbag_connect'/>
    <var-decl name='struct_postbag_subscription' type-id='2113ce21' mangled-name='struct_postbag_subscription' visibility='default' elf-symbol-id='struct_postbag_subscription'/>
    <var-decl name='enum_postbag_hint' type-id='ef417d61' mangled-name='enum_postbag_hint' visibility='default' elf-symbol-id='enum_postbag_hint'/>
    <var-decl name='struct_postbag_path' type-id='8116faaf' mangled-name='struct_postbag_path' visibility='default' elf-symbol-id='struct_postbag_path'/>
    <var-decl name='struct_postbag_transport_ops' type-id='4cb69a04' mangled-name='struct_postbag_transport_ops' visibility='default' elf-symbol-id='struct_postbag_transport_ops'/>
    <var-decl name='struct_postbag_transport' type-id='6ae1b1a5' mangled-name='struct_postbag_transport' visibility='default' elf-symbol-id='struct_postbag_transport'/>
    <var-decl name='struct_postbag_profile' type-id='c4ad5705' mangled-name='struct_postbag_profile' visibility='default' elf-symbol-id='struct_postbag_profile'/>
    <var-decl name='struct_postbag_paho_credentials' type-id='25839117' mangled-name='struct_postbag_paho_credentials' visibility='default' elf-symbol-id='struct_postbag_paho_credentials'/>
    <var-decl name='struct_postbag_paho_config' type-id='95b0c5fd' mangled-name='struct_postbag_paho_config' visibility='default' elf-symbol-id='struct_postbag_paho_config'/>
    <var-decl name='struct_postbag_app' type-id='ac7742ab' mangled-name='struct_postbag_app' visibility='default' elf-symbol-id='struct_postbag_app'/>
    <var-decl name='struct_postbag_app_config' type-id='02407b48' mangled-name='struct_postbag_app_config' visibility='default' elf-symbol-id='struct_postbag_app_config'/>
    <var-decl name='struct_postbag_version_rules' type-id='1e7b6462' mangled-name='struct_postbag_version_rules' visibility='default' elf-symbol-id='struct_postbag_version_rules'/>
    <var-decl name='struct_postbag_consumer_options' type-id='2def5e69' mangled-name='struct_postbag_consumer_options' visibility='default' elf-symbol-id='struct_postbag_consumer_options'/>
    <var-decl name='struct_postbag_put_off' type-id='75caa88f' mangled-name='struct_postbag_put_off' visibility='default' elf-symbol-id='struct_postbag_put_off'/>
    <var-decl name='struct_postbag_request' type-id='a3222149' mangled-name='struct_postbag_request' visibility='default' elf-symbol-id='struct_postbag_request'/>
    <var-decl name='enum_postbag_claim_is' type-id='e56fcd81' mangled-name='enum_postbag_claim_is' visibility='default' elf-symbol-id='enum_postbag_claim_is'/>
    <var-decl name='struct_postbag_claim' type-id='edea3b0a' mangled-name='struct_postbag_claim' visibility='default' elf-symbol-id='struct_postbag_claim'/>
    <var-decl name='struct_postbag_pressure' type-id='2aa5050b' mangled-name='struct_postbag_pressure' visibility='default' elf-symbol-id='struct_postbag_pressure'/>
    <var-decl name='enum_postbag_pressure_level' type-id='1d71d400' mangled-name='enum_postbag_pressure_level' visibility='default' elf-symbol-id='enum_postbag_pressure_level'/>
    <var-decl name='struct_postbag_problem' type-id='9925a20f' mangled-name='struct_postbag_problem' visibility='default' elf-symbol-id='struct_postbag_problem'/>
    <var-decl name='struct_postbag_histogram' type-id='06a9bd70' mangled-name='struct_postbag_histogram' visibility='default' elf-symbol-id='struct_postbag_histogram'/>
    <var-decl name='struct_postbag_stats' type-id='f601a0b3' mangled-name='struct_postbag_stats' visibility='default' elf-symbol-id='struct_postbag_stats'/>
    <var-decl name='enum_postbag_problem_id' type-id='6ad65395' mangled-name='enum_postbag_problem_id' visibility='default' elf-symbol-id='enum_postbag_problem_id'/>
    <var-decl name='struct_postbag_backlog' type-id='f38d583b' mangled-name='struct_postbag_backlog' visibility='default' elf-symbol-id='struct_postbag_backlog'/>
    <var-decl name='struct_postbag_consumer' type-id='e02c2f0a' mangled-name='struct_postbag_consumer' visibility='default' elf-symbol-id='struct_postbag_consumer'/>
    <function-type size-in-bits='64' id='403dbc71'>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='cacf0f16'>
      <parameter type-id='95e97e5e'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='2669b370'>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='f0981eec'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='791774b1'>
      <parameter type-id='6ae1b1a5'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='7fe21cba'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='7d3cd834'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='6a6318d6'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='b5cb6be0'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='d6b1b381'>
      <parameter type-id='807869d3'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='ee0042e1'>
      <parameter type-id='eaa32e2f'/>
      <return type-id='80f4b756'/>
    </function-type>
    <function-type size-in-bits='64' id='95d3dd57'>
      <parameter type-id='ea481482'/>
      <return type-id='1dc301b7'/>
    </function-type>
    <function-type size-in-bits='64' id='0f4adeed'>
      <parameter type-id='e5851038'/>
      <return type-id='1dc301b7'/>
    </function-type>
    <function-type size-in-bits='64' id='8a1df553'>
      <return type-id='1ee9d1dc'/>
    </function-type>
    <function-type size-in-bits='64' id='f40514b0'>
      <parameter type-id='80f4b756'/>
      <return type-id='539b1d14'/>
    </function-type>
    <function-type size-in-bits='64' id='3ece71aa'>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='80f4b756'/>
      <return type-id='ee67a5f7'/>
    </function-type>
    <function-type size-in-bits='64' id='cbba8738'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='80f4b756'/>
      <return type-id='ee67a5f7'/>
    </function-type>
    <function-type size-in-bits='64' id='55f65fe7'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b5cb6be0'/>
      <return type-id='ee67a5f7'/>
    </function-type>
    <function-type size-in-bits='64' id='7c18bb77'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='243cde2f'/>
      <return type-id='ee67a5f7'/>
    </function-type>
    <function-type size-in-bits='64' id='b4056e17'>
      <parameter type-id='80f4b756'/>
      <parameter type-id='26a90f95'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='500699ac'>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='f0981eec'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='e9a6aaf0'>
      <parameter type-id='80f4b756'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c8e27f90'>
      <parameter type-id='d9638d7e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='78e6d1f6'>
      <parameter type-id='d9638d7e'/>
      <parameter type-id='f601a0b3'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='61826d75'>
      <parameter type-id='08620993'/>
      <parameter type-id='69008208'/>
      <parameter type-id='97e0b527'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='f3d08c46'>
      <parameter type-id='08620993'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='d4eaf8c0'>
      <parameter type-id='08620993'/>
      <parameter type-id='cb785ebf'/>
      <parameter type-id='cb785ebf'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='104add1c'>
      <parameter type-id='08620993'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='50ca660a'>
      <parameter type-id='08620993'/>
      <parameter type-id='8f92235e'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c2739443'>
      <parameter type-id='5d386aba'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='9bfe7f80'>
      <parameter type-id='1ee9d1dc'/>
      <parameter type-id='1c6a67ed'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='e94312df'>
      <parameter type-id='eaeff7ab'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7b0cd759'>
      <parameter type-id='2adba660'/>
      <parameter type-id='2adba660'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='1143e402'>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='2c556848'/>
      <parameter type-id='95e97e5e'/>
      <return type-id='79a0948f'/>
    </function-type>
    <function-type size-in-bits='64' id='89c091fb'>
      <parameter type-id='825bcc77'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='39b06824'>
      <parameter type-id='9382b667'/>
      <parameter type-id='e61a96ef'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b84c71a3'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='a439c80c'/>
      <parameter type-id='2441f16b'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7afa8123'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='2441f16b'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='875a61c5'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='5d386aba'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='1e560bee'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='5ff2a6c7'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='a60b6c7c'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='7292109c'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='4b3419e9'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='18063501'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='8f92235e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='f3578408'>
      <parameter type-id='7624710f'/>
      <parameter type-id='08620993'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='80848f98'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='a39f377d'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='3dbd687d'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='26a90f95'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='4572252b'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='0452b8cd'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='26a90f95'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='a9aee3f0'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='6bc9b129'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='3343e5c2'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='a704b5d6'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='29f74a26'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='a704b5d6'/>
      <parameter type-id='0cde8597'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='cad50194'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='a704b5d6'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='deff9866'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='f38d583b'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='594d63fe'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='f601a0b3'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7ffab33b'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='c8ebec20'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='991a3656'>
      <parameter type-id='363c703f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='f0981eec'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='e7a51bc7'>
      <parameter type-id='363c703f'/>
      <parameter type-id='06d06b95'/>
      <parameter type-id='cb785ebf'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='cd2403e1'>
      <parameter type-id='363c703f'/>
      <parameter type-id='1faf98df'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='ef0e477b'>
      <parameter type-id='363c703f'/>
      <parameter type-id='1461bd64'/>
      <parameter type-id='6f9e3c72'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='61a9774e'>
      <parameter type-id='363c703f'/>
      <parameter type-id='fe42cc54'/>
      <parameter type-id='aa80f385'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='0b7b2436'>
      <parameter type-id='363c703f'/>
      <parameter type-id='8fa61f32'/>
      <parameter type-id='1c6a67ed'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='29ee82f2'>
      <parameter type-id='363c703f'/>
      <parameter type-id='adca2bd0'/>
      <parameter type-id='cb785ebf'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='322ff8ae'>
      <parameter type-id='363c703f'/>
      <parameter type-id='16361894'/>
      <parameter type-id='0cde8597'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b261a1c8'>
      <parameter type-id='363c703f'/>
      <parameter type-id='1f28dd32'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='a028fcc8'>
      <parameter type-id='363c703f'/>
      <parameter type-id='b98b07cc'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='1dde866b'>
      <parameter type-id='363c703f'/>
      <parameter type-id='b56f7d1b'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='16dde102'>
      <parameter type-id='363c703f'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='d5733438'>
      <parameter type-id='363c703f'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='2b3e1e47'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7d5170c1'>
      <parameter type-id='363c703f'/>
      <parameter type-id='28acc36d'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c8c77453'>
      <parameter type-id='363c703f'/>
      <parameter type-id='54adfdab'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b0b4c112'>
      <parameter type-id='00bdb113'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='b624a8ab'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='63561f58'>
      <parameter type-id='00bdb113'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='b624a8ab'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='dc300804'>
      <parameter type-id='ac7742ab'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='2441f16b'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='207e7bf1'>
      <parameter type-id='ac7742ab'/>
      <parameter type-id='8f92235e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='07ebf944'>
      <parameter type-id='1c6a67ed'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='bbeeb6a1'>
      <parameter type-id='6ae1b1a5'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c74076dd'>
      <parameter type-id='d04a841d'/>
      <parameter type-id='afbd7518'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='5dadc3bb'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='13956559'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='ca06139c'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='01d6ab51'/>
      <parameter type-id='d2955cd0'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='89f80d6c'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='d97c12ac'/>
      <parameter type-id='8f92235e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='564b5e03'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='539b1d14'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7b218ae4'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='fd85297d'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='2113ce21'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='2dc36bc6'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='5d6479ae'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='486d4063'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='486d4064'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='f0981eec'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='d8e6c725'>
      <parameter type-id='243cde2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='403d104a'>
      <parameter type-id='10d181df'/>
      <parameter type-id='540e6d3d'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c0deacf3'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='93eac15a'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='2f370091'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='47fd5ac3'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='8fa61f32'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='e775f035'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='8fa61f32'/>
      <parameter type-id='1c6a67ed'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='2cc2675b'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='b5cb6be0'/>
      <parameter type-id='9da381c4'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='92adc799'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='a704b5d6'/>
      <parameter type-id='7292109c'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='fc0d2614'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='8fa61f32'/>
      <parameter type-id='1c6a67ed'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='2587046f'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='ec832dc0'/>
      <parameter type-id='edea3b0a'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b57c7106'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='95e97e5e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b57c7107'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='9da381c4'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='ec51539c'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='e39b20d6'/>
      <parameter type-id='7292109c'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b8b77646'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='f5138731'>
      <parameter type-id='243cde2f'/>
      <parameter type-id='2aa5050b'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='2aaff3c1'>
      <parameter type-id='8f92235e'/>
      <parameter type-id='b98b07cc'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='f2b052e2'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='9efbfb11'>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='9efbfb12'>
      <parameter type-id='eaa32e2f'/>
      <return type-id='9da381c4'/>
    </function-type>
    <function-type size-in-bits='64' id='fec2782a'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7990c478'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='38973255'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='9da381c4'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='097bb408'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='d8e69487'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='5919631f'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <return type-id='9da381c4'/>
    </function-type>
    <function-type size-in-bits='64' id='e8f1df48'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='9da381c4'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='0e7050c6'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='9da381c4'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b923d92c'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='2a0e50ce'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='8da5df0d'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='597bf1b4'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='fd25137f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='81399570'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='dc5e0aa3'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='71809213'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='5d6479ae'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c58a866a'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='b2d2ab30'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='78c01427'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='48763117'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='ef3affd1'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='fc88f0cb'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b6a6118d'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='a7c672a8'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='6458649e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='7f6c98c1'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='947c266b'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='1c3e30db'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='eaeff7ab'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='cb417a1f'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='ac7742ab'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='be0f9a23'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='bc4812bf'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='06ca23d2'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='1c02158f'/>
      <parameter type-id='9da381c4'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='2919ccaa'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='6f9980f5'/>
      <parameter type-id='40122a06'/>
      <parameter type-id='8f92235e'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c8b6f68d'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='25839117'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='d0122cfd'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='09923c84'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='b7f9d8e6'/>
      <parameter type-id='eaa32e2f'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='4fab2776'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='d2485904'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='f8ad57cb'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='9be2f546'/>
      <parameter type-id='80f4b756'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='50f4579c'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='ae3e8ca6'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='aefd2f3c'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='8f92235e'/>
      <parameter type-id='d97c12ac'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='ca4f66ef'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='a0047d1f'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='78c01427'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='c3a36e2f'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='fe09dd29'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='95e97e5e'/>
    </function-type>
    <function-type size-in-bits='64' id='8281ee93'>
      <parameter type-id='243cde2f'/>
      <return type-id='4a985578'/>
    </function-type>
    <function-type size-in-bits='64' id='0f967817'>
      <parameter type-id='d9638d7e'/>
      <return type-id='b59d7dce'/>
    </function-type>
    <function-type size-in-bits='64' id='0f967818'>
      <parameter type-id='d9638d7e'/>
      <return type-id='8f92235e'/>
    </function-type>
    <function-type size-in-bits='64' id='1908bcd6'>
      <parameter type-id='6ae1b1a5'/>
      <return type-id='f0981eec'/>
    </function-type>
    <function-type size-in-bits='64' id='e8c519b0'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='f0981eec'/>
      <return type-id='f0981eec'/>
    </function-type>
    <function-type size-in-bits='64' id='674e9ec0'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='807869d3'/>
      <return type-id='f0981eec'/>
    </function-type>
    <function-type size-in-bits='64' id='6fe4f73e'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='9be2f546'/>
      <parameter type-id='9da381c4'/>
      <return type-id='f0981eec'/>
    </function-type>
    <function-type size-in-bits='64' id='47599ee5'>
      <parameter type-id='a704b5d6'/>
      <parameter type-id='26a90f95'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='36616100'>
      <parameter type-id='825bcc77'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='259ef444'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='e5eab708'/>
      <parameter type-id='95e97e5e'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='35b6eb0d'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='95e97e5e'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='9cac9c17'>
      <parameter type-id='825bcc77'/>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='8f92235e'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='e4bb4b98'>
      <parameter type-id='363c703f'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='b4e4bc4a'>
      <parameter type-id='6ae1b1a5'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='9397236e'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='cb785ebf'/>
      <parameter type-id='cb785ebf'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='3d363ac0'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='8116faaf'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='1fe769fc'>
      <parameter type-id='6ae1b1a5'/>
      <parameter type-id='f0981eec'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='c6267334'>
      <parameter type-id='243cde2f'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='c5c76c9c'>
      <parameter type-id='eaa32e2f'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='fda39aa9'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='7cca9422'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='80f4b756'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='10721eaa'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='80f4b756'/>
      <parameter type-id='95e97e5e'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='d7282ef9'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='d68616ae'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='2922fb19'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='95e97e5e'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='6f14c298'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='98063540'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='471d209e'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='1c02158f'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='e5634478'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='6f9980f5'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='999d25f6'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='4b0489cf'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='bdc9df79'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='d80db3c6'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='b615ba01'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='9be2f546'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='609191f2'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='b59d7dce'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='609191f3'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='8f92235e'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='04dcd9a6'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='8f92235e'/>
      <parameter type-id='0b0be9a1'/>
      <return type-id='48b5725f'/>
    </function-type>
    <function-type size-in-bits='64' id='82d396b5'>
      <parameter type-id='eaa32e2f'/>
      <parameter type-id='8f92235e'/>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='95e97e5e'/>
      <parameter type-id='80f4b756'/>
      <return type-id='48b5725f'/>
    </function-type>
  </abi-instr>
</abi-corpus>
