# Prometheus alerting rules for Ringfort. List this file under rule_files in prometheus.yml.
#
# The rules expect one scrape job per cluster, with a name that starts with "ringfort". The
# annotation `runbook` names the section of the documentation that says what to do.
groups:
  - name: ringfort
    rules:
      - alert: RingfortPartitionsUnavailable
        expr: max by (job) (ringfort_partitions_unavailable) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Some partitions of {{ $labels.job }} have no quorum."
          runbook: docs/reference/prometheus-alerts.md#ringfortpartitionsunavailable

      - alert: RingfortPartitionsUnderReplicated
        expr: max by (job) (ringfort_partitions_under_replicated) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Some partitions of {{ $labels.job }} lack a replica."
          runbook: docs/reference/prometheus-alerts.md#ringfortpartitionsunderreplicated

      - alert: RingfortNodeDown
        expr: up{job=~"ringfort.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/reference/prometheus-alerts.md#ringfortnodedown

      - alert: RingfortMemberUnreachable
        expr: min by (job, member) (ringfort_member_live) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.member }} does not respond to some of its peers."
          runbook: docs/reference/prometheus-alerts.md#ringfortmemberunreachable

      - alert: RingfortRegionUnreachable
        expr: min by (job, region) (ringfort_region_members_live) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Some nodes of {{ $labels.job }} reach no member of region {{ $labels.region }}."
          runbook: docs/reference/prometheus-alerts.md#ringfortregionunreachable

      - alert: RingfortRegionBehind
        expr: max by (job, region) (ringfort_region_lag_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Region {{ $labels.region }} of {{ $labels.job }} is more than a minute behind another region."
          runbook: docs/reference/prometheus-alerts.md#ringfortregionbehind

      - alert: RingfortNodeNotReady
        expr: ringfort_ready == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          runbook: docs/reference/prometheus-alerts.md#ringfortnodenotready

      - alert: RingfortNodeRestarting
        expr: changes(ringfort_starts_total[30m]) > 2
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has restarted more than twice in 30 minutes."
          runbook: docs/reference/prometheus-alerts.md#ringfortnoderestarting

      - alert: RingfortNodeNeedsOperator
        expr: ringfort_alert{kind=~"needs_recovery|duplicate_node|cluster_split"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot serve without an operator: {{ $labels.kind }}."
          runbook: docs/reference/prometheus-alerts.md#ringfortnodeneedsoperator

      - alert: RingfortMembershipNeedsAttention
        expr: max by (job, kind) (ringfort_alert{kind=~"changes_blocked|too_few_.+|unequal_options|handoff_.+"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The membership of {{ $labels.job }} needs attention: {{ $labels.kind }}."
          runbook: docs/reference/prometheus-alerts.md#ringfortmembershipneedsattention

      # The kinds that no other rule covers, so that no alert of `ringfort status` goes unnoticed.
      - alert: RingfortNeedsAttention
        expr: |
          max by (job, kind) (ringfort_alert{kind!~"no_quorum|member_down|region_down|needs_recovery|duplicate_node|cluster_split|changes_blocked|too_few_.+|unequal_options|handoff_.+|requests_.+|overload|max_clients|disk_.+|corruption|clock_skew|certificate_expiry|backup_overdue"})
            > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} needs attention: {{ $labels.kind }}."
          runbook: docs/reference/prometheus-alerts.md#ringfortneedsattention

      - alert: RingfortRequestsFailing
        expr: max by (job) (ringfort_alert{kind="requests_failing"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A member of {{ $labels.job }} keeps failing or refusing requests."
          runbook: docs/reference/prometheus-alerts.md#ringfortrequestsfailing

      - alert: RingfortRequestsStalled
        expr: max by (job) (ringfort_alert{kind="requests_stalled"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A member of {{ $labels.job }} holds requests for longer than the request timeout."
          runbook: docs/reference/prometheus-alerts.md#ringfortrequestsstalled

      - alert: RingfortOverloaded
        expr: max by (job) (ringfort_alert{kind="overload"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A member of {{ $labels.job }} is overloaded: its requests wait too long, or are shed."
          runbook: docs/reference/prometheus-alerts.md#ringfortoverloaded

      - alert: RingfortTooManyClients
        expr: max by (job) (ringfort_alert{kind="max_clients"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A node has reached max-clients, and refuses new connections."
          runbook: docs/reference/prometheus-alerts.md#ringforttoomanyclients

      - alert: RingfortRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, class, le) (rate(ringfort_request_duration_seconds_bucket{class!="other"}[5m])))
            > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of {{ $labels.class }} requests to {{ $labels.instance }} exceeds 250 ms."
          runbook: docs/reference/prometheus-alerts.md#ringfortrequestsslow

      - alert: RingfortFsyncSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(ringfort_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The 99th percentile of the fsyncs of {{ $labels.instance }} exceeds 100 ms."
          runbook: docs/reference/prometheus-alerts.md#ringfortfsyncslow

      - alert: RingfortDiskHung
        expr: max by (job) (ringfort_alert{kind="disk_hung"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The disk of a member of {{ $labels.job }} hangs or is too slow."
          runbook: docs/reference/prometheus-alerts.md#ringfortdiskhung

      - alert: RingfortDiskStalled
        expr: ringfort_fsync_waiters > 0 and rate(ringfort_fsync_duration_seconds_count[2m]) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has completed no fsync for minutes, although writes are waiting."
          runbook: docs/reference/prometheus-alerts.md#ringfortdiskstalled

      - alert: RingfortDiskSpaceLow
        expr: |
          ringfort_disk_free_bytes < 2 * ringfort_disk_reserve_bytes
            or predict_linear(ringfort_disk_free_bytes[1h], 4 * 3600) < ringfort_disk_reserve_bytes
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The free disk space of {{ $labels.instance }} is close to disk-reserve, or will reach it within 4 hours."
          runbook: docs/reference/prometheus-alerts.md#ringfortdiskspacelow

      - alert: RingfortDiskFull
        expr: ringfort_disk_free_bytes < ringfort_disk_reserve_bytes
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has less than disk-reserve free, and stores no new data."
          runbook: docs/reference/prometheus-alerts.md#ringfortdiskfull

      - alert: RingfortDiskEviction
        expr: max by (job) (max_over_time(ringfort_alert{kind="disk_eviction"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "A node of {{ $labels.job }} has evicted keys for lack of disk space."
          runbook: docs/reference/prometheus-alerts.md#ringfortdiskeviction

      - alert: RingfortCompactionBehind
        expr: avg_over_time(ringfort_storage_write_stalled[5m]) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} delays or refuses writes because compaction is behind."
          runbook: docs/reference/prometheus-alerts.md#ringfortcompactionbehind

      - alert: RingfortCommitQueueFull
        expr: avg_over_time(ringfort_commit_queue_full[5m]) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses writes because its disk does not keep up with them."
          runbook: docs/reference/prometheus-alerts.md#ringfortcommitqueuefull

      - alert: RingfortCorruption
        expr: |
          ringfort_alert{kind="corruption"} > 0
            or ignoring (kind) increase(ringfort_corrupt_records_total[1h]) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} reports corrupt data on itself or another member."
          runbook: docs/reference/prometheus-alerts.md#ringfortcorruption

      - alert: RingfortHintsNotDelivered
        expr: |
          ringfort_hints_oldest_age_seconds > 3600
            or ringfort_hints_pending_bytes > 0.8 * ringfort_hints_limit_bytes
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The hints on {{ $labels.instance }} are more than an hour old, or close to their size limit."
          runbook: docs/reference/prometheus-alerts.md#ringforthintsnotdelivered

      - alert: RingfortRepairBacklog
        expr: min_over_time(ringfort_repair_backlog_writes{replica="local"}[10m]) > 10000
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has lacked more than 10,000 writes for 25 minutes."
          runbook: docs/reference/prometheus-alerts.md#ringfortrepairbacklog

      - alert: RingfortScrubOverdue
        expr: ringfort_scrub_oldest_unverified_age_seconds > 3 * ringfort_scrub_period_seconds
        for: 60m
        labels:
          severity: warning
        annotations:
          summary: "Some data on {{ $labels.instance }} has not been verified for three scrub periods."
          runbook: docs/reference/prometheus-alerts.md#ringfortscruboverdue

      - alert: RingfortTransactionStuck
        expr: ringfort_transaction_oldest_lock_age_seconds > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A key on {{ $labels.instance }} has been locked for minutes."
          runbook: docs/reference/prometheus-alerts.md#ringforttransactionstuck

      - alert: RingfortClockSkew
        expr: max by (job) (ringfort_alert{kind="clock_skew"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of a member of {{ $labels.job }} differs from the others."
          runbook: docs/reference/prometheus-alerts.md#ringfortclockskew

      - alert: RingfortCertificateExpiring
        expr: ringfort_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires within 14 days."
          runbook: docs/reference/prometheus-alerts.md#ringfortcertificateexpiring

      - alert: RingfortCertificateExpiringToday
        expr: ringfort_certificate_expiry_timestamp_seconds - time() < 86400
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A TLS certificate of {{ $labels.instance }} expires within a day, or has expired."
          runbook: docs/reference/prometheus-alerts.md#ringfortcertificateexpiringtoday

      - alert: RingfortBackupOverdue
        expr: min by (job) (ringfort_alert{kind="backup_overdue"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The latest backup of {{ $labels.job }} is damaged, or older than backup-max-age-s."
          runbook: docs/reference/prometheus-alerts.md#ringfortbackupoverdue

      - alert: RingfortBackupMissing
        expr: count by (job) (ringfort_serving) unless count by (job) (ringfort_backup_age_seconds)
        for: 2d
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has never been backed up."
          runbook: docs/reference/prometheus-alerts.md#ringfortbackupmissing
