# SPDX-License-Identifier: MIT
# promtool test rules: each alert fires for the database "bad", and only for it.
rule_files: [postbag.rules.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'postbag_due_age_seconds{db="bad"}'
        values: 0+120x40
      - series: 'postbag_due_age_seconds{db="good"}'
        values: 60x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagOldestTooOld
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: A message has been waiting for more than 15 minutes
              problem: age, paused

  - interval: 1m
    input_series:
      - series: 'postbag_unconfirmed_age_seconds{db="bad"}'
        values: 0+60x40
      - series: 'postbag_unconfirmed_age_seconds{db="good"}'
        values: 60x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagUnconfirmed
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: The consumer has not confirmed a message 15 minutes after the question
              problem: unconfirmed

  - interval: 1m
    input_series:
      - series: 'postbag_inbox_oldest_due_age_seconds{db="bad",consumer="a"}'
        values: 0+60x40
      - series: 'postbag_inbox_oldest_due_age_seconds{db="bad",consumer="b"}'
        values: 0x40
      - series: 'postbag_inbox_oldest_due_age_seconds{db="good",consumer="a"}'
        values: 60x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagCommandTooOld
        exp_alerts:
          - exp_labels: {db: bad, consumer: a, severity: warning}
            exp_annotations:
              summary: A command has been due for more than 15 minutes
              problem: command_age

  - interval: 1m
    input_series:
      - series: 'postbag_pending_messages{db="bad",lane="0"}'
        values: 0+500x40
      - series: 'postbag_pending_messages{db="good",lane="0"}'
        values: 30000-500x40
      - series: 'postbag_connected{db="bad"}'
        values: 1x40
      - series: 'postbag_connected{db="good"}'
        values: 1x40
      - series: 'postbag_pending_messages{db="closed",lane="0"}'
        values: 0+500x40
      - series: 'postbag_connected{db="closed"}'
        values: 1x40
      - series: 'postbag_bulk_waits{db="closed"}'
        values: 1x40
      - series: 'postbag_pending_messages{db="offline",lane="0"}'
        values: 0+500x40
      - series: 'postbag_connected{db="offline"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagBacklogGrowing
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: The backlog is growing although the relay is connected
              problem: None; see "The backlog is slow" in docs/troubleshooting.md

  - interval: 1m
    input_series:
      - series: 'postbag_dead_messages{db="bad"}'
        values: 1x40
      - series: 'postbag_dead_messages{db="good"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagDeadLetters
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: Messages are dead and no longer retried; see postbag dead ls
              problem: dead

  - interval: 1m
    input_series:
      - series: 'postbag_inbox_commands{db="bad",consumer="c",state="dead"}'
        values: 1x40
      - series: 'postbag_inbox_commands{db="good",consumer="c",state="dead"}'
        values: 0x40
      - series: 'postbag_inbox_commands{db="bad",consumer="c",state="done"}'
        values: 5x40
      - series: 'postbag_inbox_commands{db="good",consumer="c",state="done"}'
        values: 5x40
      - series: 'postbag_check_state{db="bad"}'
        values: 1x40
      - series: 'postbag_check_finding{db="bad",check="inbox"}'
        values: 1x40
      - series: 'postbag_inbox_commands{db="answered",consumer="c",state="dead"}'
        values: 1x40
      - series: 'postbag_check_state{db="answered"}'
        values: 1x40
      - series: 'postbag_check_finding{db="answered",check="wal"}'
        values: 1x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagInboxQuarantine
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: Commands are dead and no longer retried; see postbag inbox ls
              problem: inbox

  - interval: 1m
    input_series:
      - series: 'postbag_connected{db="bad"}'
        values: 0x40
      - series: 'postbag_connected{db="good"}'
        values: 1x34 0x5
      - series: 'postbag_build_info{job="j",instance="dead"}'
        values: 1x10 stale
      - series: 'up{job="j",instance="dead"}'
        values: 1x10 0x30
      - series: 'up{job="j",instance="no-gateway"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagNotConnected
        exp_alerts:
          - exp_labels: {job: j, instance: dead, severity: critical}
            exp_annotations:
              summary: The relay is not connected to the broker, or is not running
              problem: connection, lease
          - exp_labels: {db: bad, severity: critical}
            exp_annotations:
              summary: The relay is not connected to the broker, or is not running
              problem: connection, lease

  - interval: 1m
    input_series:
      - series: 'postbag_wal_used_bytes{db="bad"}'
        values: 0+1000000x40
      - series: 'postbag_wal_used_bytes{db="good"}'
        values: 1000000x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagWalLarge
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: The WAL exceeds 16 MiB because checkpoints are not completing
              problem: wal

  - interval: 1m
    input_series:
      - series: 'postbag_lease_takeover_age_seconds{db="bad"}'
        values: _x35 0+60x5
      - series: 'postbag_lease_takeover_age_seconds{db="good"}'
        values: 0+60x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagLeaseTakeover
        exp_alerts:
          - exp_labels: {db: bad, severity: info}
            exp_annotations:
              summary: A relay crashed or hung, and another took over its lease
              problem: lease

  - interval: 1m
    input_series:
      - series: 'postbag_fill_ratio{db="bad"}'
        values: 0.9x40
      - series: 'postbag_fill_ratio{db="good"}'
        values: 0.5x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagPressure
        exp_alerts:
          - exp_labels: {db: bad, severity: critical}
            exp_annotations:
              summary: The outbox is at least 80% full; new messages may be refused
              problem: pressure

  - interval: 1m
    input_series:
      - series: 'postbag_stalled{db="bad"}'
        values: 1x40
      - series: 'postbag_stalled{db="good"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagStalled
        exp_alerts:
          - exp_labels: {db: bad, severity: critical}
            exp_annotations:
              summary: The database is locked, full, failing or damaged
              problem: stalled, database

  - interval: 1m
    input_series:
      - series: 'postbag_clock_timestamp_seconds{db="bad"}'
        values: 0x40
      - series: 'postbag_clock_timestamp_seconds{db="good"}'
        values: 0+60x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagMetricsStale
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: The metrics are more than 10 minutes old, or the device clock is wrong
              problem: None; the job for postbag metrics has stopped, or the clock is wrong

  - interval: 1m
    input_series:
      - {series: postbag_attempts_total, values: 0+240x10}
      - {series: postbag_put_to_puback_seconds_count, values: 0+60x10}
      - {series: 'postbag_refused_total{reason="denied"}', values: 0+120x10}
      - {series: postbag_unanswered_total, values: 0+60x10}
    promql_expr_test:
      - expr: sum(postbag:attempts_per_message:ratio_rate5m)
        eval_time: 10m
        exp_samples: [{labels: '{}', value: 4}]
      - expr: sum(postbag:failures_per_attempt:ratio_rate5m)
        eval_time: 10m
        exp_samples: [{labels: '{}', value: 0.75}]

  - interval: 1m
    input_series:
      - series: 'postbag_relay_state_missing{db="bad"}'
        values: 1x40
      - series: 'postbag_relay_state_missing{db="good"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagStateMissing
        exp_alerts:
          - exp_labels: {db: bad, severity: warning}
            exp_annotations:
              summary: The relay's state file is missing, so outages are not detected
              problem: connection

  - interval: 1m
    input_series:
      - series: 'postbag_problem{db="bad",problem="qos0_lost",severity="critical"}'
        values: 1x40
      - series: 'postbag_problem{db="good",problem="qos0_lost",severity="critical"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagProblem
        exp_alerts:
          - exp_labels: {db: bad, problem: qos0_lost, severity: critical}
            exp_annotations:
              summary: Messages or commands are lost or refused; see postbag check
              problem: qos0_lost

  - interval: 1m
    input_series:
      - {series: 'postbag_inbound_connected{db="bad"}', values: 0x40}
      - {series: 'postbag_connected{db="bad"}', values: 1x40}
      - {series: 'postbag_inbound_connected{db="good"}', values: 1x40}
      - {series: 'postbag_connected{db="good"}', values: 1x40}
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagNotSubscribed
        exp_alerts:
          - exp_labels: {db: bad, severity: critical}
            exp_annotations:
              summary: The relay is connected but not subscribed, so no commands arrive
              problem: inbound

  - interval: 1m
    input_series:
      - series: 'postbag_check_finding{db="bad",dest="main",check="certificate"}'
        values: 1x40
      - series: 'postbag_check_finding{db="good",dest="main",check="certificate"}'
        values: 1x30 stale
      - series: 'postbag_check_finding{db="good",dest="main",check="paused"}'
        values: 1x40
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagCertificate
        exp_alerts:
          - exp_labels: {db: bad, dest: main, severity: warning}
            exp_annotations:
              summary: The gateway's certificate expires soon or has expired
              problem: certificate
