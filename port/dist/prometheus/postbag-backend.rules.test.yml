# SPDX-License-Identifier: MIT
# promtool test rules: each alert fires once for a fault, and never for "good".
rule_files: [postbag-backend.rules.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="postbag-backend",instance="bad"}'
        values: 1x30 0x30
      - series: 'up{job="postbag-backend",instance="good"}'
        values: 1x58 0 1
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendDown
        exp_alerts:
          - exp_labels: {job: postbag-backend, instance: bad, severity: critical}
            exp_annotations:
              summary: A worker does not answer
              problem: worker_dead

  - interval: 1m
    input_series:
      - series: 'postbag_backend_workers_behind{instance="a",consumer="bad"}'
        values: 1x57 0 1 1
      - series: 'postbag_backend_workers_behind{instance="a",consumer="good"}'
        values: 0x56 1x3
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendBehind
        exp_alerts:
          - exp_labels: {consumer: bad, severity: warning}
            exp_annotations:
              summary: The workers are behind; add some, or speed up the handler or the database
              problem: behind

  - interval: 1m
    input_series:
      - series: 'up{job="other"}'
        values: 1x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendDown
        exp_alerts:
          - exp_labels: {job: postbag-backend, severity: critical}
            exp_annotations:
              summary: A worker does not answer
              problem: worker_dead

  - interval: 1m
    input_series:
      - series: 'postbag_backend_worker_ready{instance="bad"}'
        values: 0x60
      - series: 'postbag_backend_database_up{instance="bad"}'
        values: 0x60
      - series: 'postbag_backend_worker_ready{instance="good"}'
        values: 1x57 0 0 0
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendStalled
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: A worker waits for the broker, the database or its handler
              problem: worker_stalled

  - interval: 1m
    input_series:
      - series: 'postbag_backend_workers{instance="a",consumer="bad",state="running"}'
        values: 0x60
      - series: 'postbag_backend_workers{instance="a",consumer="good",state="running"}'
        values: 1x60
      - series: 'postbag_backend_workers{instance="a",consumer="good",state="dead"}'
        values: 0x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendNoWorker
        exp_alerts:
          - exp_labels: {consumer: bad, severity: critical}
            exp_annotations:
              summary: A consumer has no running worker, so receipts wait
              problem: no_worker

  - interval: 1m
    input_series:
      - series: 'postbag_backend_foreign_answers{job="bad",instance="a"}'
        values: 1x60
      - series: 'postbag_backend_foreign_answers{job="bad",instance="b"}'
        values: 1x60
      - series: 'postbag_backend_foreign_answers{job="good",instance="a"}'
        values: 0x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendNotAlone
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations:
              summary: Another back end answers receipts, so messages can be lost
              problem: another_back_end

  - interval: 1m
    input_series:
      - series: 'postbag_backend_fleet_lost_confirmed{job="bad",instance="a"}'
        values: 3x60
      - series: 'postbag_backend_fleet_lost_confirmed{job="bad",instance="b"}'
        values: 3x60
      - series: 'postbag_backend_fleet_lost_confirmed{job="good",instance="a"}'
        values: 0x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendLostMessages
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations:
              summary: The database lacks messages that it has confirmed
              problem: lost_confirmed

  - interval: 1m
    input_series:
      - series: 'postbag_backend_fleet_may_lack{job="bad",instance="a"}'
        values: 3x60
      - series: 'postbag_backend_fleet_may_lack{job="good",instance="a"}'
        values: 0x54 1x5
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendMayLackMessages
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: The database may lack messages, if it was restored
              problem: may_lack

  - interval: 1m
    input_series:
      - series: 'postbag_backend_fleet_dead_letters{job="bad",instance="a"}'
        values: 1x60
      - series: 'postbag_backend_fleet_dead_letters{job="bad",instance="b"}'
        values: 1x60
      - series: 'postbag_backend_fleet_dead_letters{job="good",instance="a"}'
        values: 0x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendDeadLetters
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: Some messages could not be applied
              problem: dead_letters

  - interval: 1m
    input_series:
      - series: 'postbag_backend_oldest_online_command_age_seconds{job="bad",instance="a"}'
        values: 1000+60x60
      - series: 'postbag_backend_oldest_online_command_age_seconds{job="bad",instance="b"}'
        values: 1000+60x60
      - series: 'postbag_backend_oldest_online_command_age_seconds{job="good",instance="a"}'
        values: 0+50x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendCommandTooOld
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: A command has been waiting for more than an hour
              problem: None; see "Delays" in docs/backend/troubleshooting.md

  - interval: 1m
    input_series:
      - series: 'postbag_backend_put_to_commit_seconds_bucket{job="bad",le="900"}'
        values: 0+1x60
      - series: 'postbag_backend_put_to_commit_seconds_bucket{job="bad",le="3600"}'
        values: 0+9x60
      - series: 'postbag_backend_put_to_commit_seconds_bucket{job="bad",le="+Inf"}'
        values: 0+9x60
      - series: 'postbag_backend_put_to_commit_seconds_bucket{job="good",le="900"}'
        values: 0+8x60
      - series: 'postbag_backend_put_to_commit_seconds_bucket{job="good",le="3600"}'
        values: 0+9x60
      - series: 'postbag_backend_put_to_commit_seconds_bucket{job="good",le="+Inf"}'
        values: 0+9x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendLate
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: Most messages are committed more than 15 minutes after their put
              problem: None; see "Delays" in docs/backend/troubleshooting.md

  - interval: 1m
    input_series:
      - series: 'postbag_backend_workers{job="j",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_online{job="j",instance="a",gateway="bad"}'
        values: 1x30 0x30
      - series: 'postbag_backend_online{job="j",instance="b",gateway="bad"}'
        values: 1x30 0x30
      - series: 'postbag_backend_online{job="j",instance="a",gateway="good"}'
        values: 1x50 0x10
      - series: 'postbag_backend_workers{job="idle",instance="a",consumer="",state="running"}'
        values: 0x60
      - series: 'postbag_backend_online{job="idle",instance="a",gateway="good"}'
        values: 0x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagGatewayDark
        exp_alerts:
          - exp_labels: {job: j, gateway: bad, severity: warning}
            exp_annotations:
              summary: The gateway has been away for 15 minutes
              problem: away

  - interval: 1m
    input_series:
      - series: 'postbag_backend_workers{job="bad",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_fleet_away{job="bad",instance="a"}'
        values: 2x60
      - series: 'postbag_backend_online{job="bad",instance="a",gateway="x"}'
        values: 0x60
      - series: 'postbag_backend_workers{job="none",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_fleet_away{job="none",instance="a"}'
        values: 1x60
      - series: 'postbag_backend_workers{job="good",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_fleet_away{job="good",instance="a"}'
        values: 1x60
      - series: 'postbag_backend_online{job="good",instance="a",gateway="x"}'
        values: 0x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagGatewaysUnlisted
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: More gateways are away than --limit lets the metrics name
              problem: away
          - exp_labels: {job: none, severity: warning}
            exp_annotations:
              summary: More gateways are away than --limit lets the metrics name
              problem: away

  - interval: 1m
    input_series:
      - series: 'postbag_backend_severity{instance="a",gateway="bad"}'
        values: 2x60
      - series: 'postbag_backend_severity{instance="a",gateway="good"}'
        values: 1x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagGatewayCritical
        exp_alerts:
          - exp_labels: {gateway: bad, severity: critical}
            exp_annotations:
              summary: The gateway has a critical problem
              problem: The one that postbag-backend status names

  - interval: 1m
    input_series:
      - series: 'postbag_backend_push_up{job="bad",instance="a"}'
        values: 0x60
      - series: 'postbag_backend_push_up{job="bad",instance="b"}'
        values: 0x60
      - series: 'postbag_backend_push_up{job="good"}'
        values: 1x57 0 0 0
      - series: 'postbag_backend_push_oldest_age_seconds{job="bad",instance="a"}'
        values: 0+60x60
      - series: 'postbag_backend_push_oldest_age_seconds{job="good"}'
        values: 0x46 0+60x14
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagBackendNoPusher
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: No pusher is running, so its queue grows
              problem: no_pusher
      - eval_time: 60m
        alertname: PostbagBackendPushLate
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations:
              summary: A message has waited more than 15 minutes for the endpoint
              problem: None; see "Delays" in docs/backend/troubleshooting.md

  - interval: 1m
    input_series:
      - series: 'postbag_backend_problem{instance="a",gateway="bad",problem="settings_differ"}'
        values: 1x60
      - series: 'postbag_backend_online{instance="a",gateway="bad"}'
        values: 1x60
      - series: 'postbag_backend_problem{instance="a",gateway="good",problem="settings_differ"}'
        values: 1x60
      - series: 'postbag_backend_online{instance="a",gateway="good"}'
        values: 0x55 1x5
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagGatewaySettingsDiffer
        exp_alerts:
          - exp_labels: {gateway: bad, severity: warning}
            exp_annotations:
              summary: The gateway is online, but its settings differ from the server's
              problem: settings_differ

  - interval: 1m
    input_series:
      - series: 'postbag_backend_fleet_certificates_expiring{job="bad",instance="a"}'
        values: 3x40
      - series: 'postbag_backend_fleet_certificates_expiring{job="good",instance="a"}'
        values: 3x30 0x10
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagGatewayCertificate
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: A gateway's certificate expires soon or has expired
              problem: certificate

  - interval: 1m
    input_series:
      - series: 'postbag_backend_fleet_no_messages{job="bad",instance="a"}'
        values: 1x40
      - series: 'postbag_backend_fleet_no_messages{job="good",instance="a"}'
        values: 0x30 1x10
    alert_rule_test:
      - eval_time: 40m
        alertname: PostbagGatewayNoMessages
        exp_alerts:
          - exp_labels: {job: bad, severity: warning}
            exp_annotations:
              summary: A gateway is in contact, but sends no messages
              problem: no_messages

  - interval: 1m
    input_series:
      - series: 'postbag_backend_workers{job="bad",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_fleet_away{job="bad",instance="a"}'
        values: 6000x60
      - series: 'postbag_backend_fleet_gateways{job="bad",instance="a"}'
        values: 50000x60
      - series: 'postbag_backend_workers{job="good",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_fleet_away{job="good",instance="a"}'
        values: 2500x60
      - series: 'postbag_backend_fleet_gateways{job="good",instance="a"}'
        values: 50000x60
      - series: 'postbag_backend_workers{job="small",instance="a",consumer="",state="running"}'
        values: 1x60
      - series: 'postbag_backend_fleet_away{job="small",instance="a"}'
        values: 2x60
      - series: 'postbag_backend_fleet_gateways{job="small",instance="a"}'
        values: 3x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagFleetAway
        exp_alerts:
          - exp_labels: {job: bad, severity: critical}
            exp_annotations:
              summary: A large part of the fleet is away
              problem: away

  - interval: 1m
    input_series:
      - series: 'postbag_backend_losing{job="j",instance="a",gateway="bad"}'
        values: 1x60
      - series: 'postbag_backend_losing{job="j",instance="b",gateway="bad"}'
        values: 1x60
      - series: 'postbag_backend_losing{job="j",instance="a",gateway="good"}'
        values: 0x60
      - series: 'postbag_backend_fleet_losing{job="j",instance="a"}'
        values: 1x60
    alert_rule_test:
      - eval_time: 60m
        alertname: PostbagGatewayLosing
        exp_alerts:
          - exp_labels: {job: j, gateway: bad, severity: warning}
            exp_annotations:
              summary: A gateway has lost messages, or its messages are dead or refused
              problem: limit_drops, dead, refused, recreated, replies_dropped, receipts_expired
