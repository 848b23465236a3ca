# SPDX-License-Identifier: MIT
# Rules for what `postbag metrics` prints.  When an alert fires, run
# `postbag check` on the device, or look up the annotation `problem` in
# docs/troubleshooting.md.
# The thresholds suit a device that is always online: adjust those for message
# age and connection to your needs.
groups:
  - name: postbag
    rules:
      - record: postbag:attempts_per_message:ratio_rate5m
        expr: >-
          rate(postbag_attempts_total[5m])
          / (rate(postbag_put_to_puback_seconds_count[5m]) > 0)
      - record: postbag:failures_per_attempt:ratio_rate5m
        expr: >-
          (sum without (reason) (rate(postbag_refused_total[5m]))
          + rate(postbag_unanswered_total[5m]))
          / (rate(postbag_attempts_total[5m]) > 0)

      - alert: PostbagOldestTooOld
        expr: postbag_due_age_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A message has been waiting for more than 15 minutes
          problem: age, paused

      - alert: PostbagUnconfirmed
        expr: postbag_unconfirmed_age_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The consumer has not confirmed a message 15 minutes after the question
          problem: unconfirmed

      - alert: PostbagCommandTooOld
        expr: postbag_inbox_oldest_due_age_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A command has been due for more than 15 minutes
          problem: command_age

      - alert: PostbagBacklogGrowing
        expr: >-
          sum without (lane) (deriv(postbag_pending_messages[10m])) > 0
          and sum without (lane) (postbag_pending_messages) > 1000
          and postbag_connected == 1
          unless postbag_bulk_waits == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The backlog is growing although the relay is connected
          problem: None; see "The backlog is slow" in docs/troubleshooting.md

      - alert: PostbagDeadLetters
        expr: postbag_dead_messages > 0
        labels: {severity: warning}
        annotations:
          summary: Messages are dead and no longer retried; see postbag dead ls
          problem: dead

      # An answered rejection or rare expiry is dead too, but is no finding.
      - alert: PostbagInboxQuarantine
        expr: >-
          sum without (consumer, state) (postbag_inbox_commands{state="dead"}) > 0
          unless (postbag_check_state
          unless ignoring (check) postbag_check_finding{check="inbox"})
        labels: {severity: warning}
        annotations:
          summary: Commands are dead and no longer retried; see postbag inbox ls
          problem: inbox

      # A gateway without power has no series, so only its failed scrape shows it.
      - alert: PostbagNotConnected
        expr: >-
          postbag_connected == 0
          or (up == 0 and on (job, instance) last_over_time(postbag_build_info[7d]))
        for: 10m  # if devices are often away, exceed the longest usual absence
        labels: {severity: critical}
        annotations:
          summary: The relay is not connected to the broker, or is not running
          problem: connection, lease

      - alert: PostbagWalLarge
        expr: postbag_wal_used_bytes > 16 * 1024 * 1024
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The WAL exceeds 16 MiB because checkpoints are not completing
          problem: wal

      - alert: PostbagLeaseTakeover
        expr: postbag_lease_takeover_age_seconds < 900
        labels: {severity: info}
        annotations:
          summary: A relay crashed or hung, and another took over its lease
          problem: lease

      - alert: PostbagPressure
        expr: postbag_fill_ratio >= 0.8
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The outbox is at least 80% full; new messages may be refused
          problem: pressure

      - alert: PostbagStalled
        expr: postbag_stalled == 1 or postbag_damaged == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The database is locked, full, failing or damaged
          problem: stalled, database

      - alert: PostbagMetricsStale
        expr: abs(time() - postbag_clock_timestamp_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The metrics are more than 10 minutes old, or the device clock is wrong
          problem: None; the job for postbag metrics has stopped, or the clock is wrong

      - alert: PostbagStateMissing
        expr: postbag_relay_state_missing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The relay's state file is missing, so outages are not detected
          problem: connection

      - alert: PostbagProblem
        expr: postbag_problem == 1
        for: 2m
        annotations:
          summary: Messages or commands are lost or refused; see postbag check
          problem: "{{ $labels.problem }}"

      - alert: PostbagNotSubscribed
        expr: postbag_inbound_connected == 0 and postbag_connected == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The relay is connected but not subscribed, so no commands arrive
          problem: inbound

      - alert: PostbagCertificate
        expr: max without (check) (postbag_check_finding{check="certificate"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The gateway's certificate expires soon or has expired
          problem: certificate
