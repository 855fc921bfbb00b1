# Unit tests of alerts.yml: promtool test rules alerts_test.yml
#
# In each test the cluster is healthy for 20 minutes, and then has a fault. The alert must be silent
# before the fault and until its `for` time has passed, and must then fire.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: RingfortPartitionsUnavailable
    interval: 1m
    input_series:
      - series: 'ringfort_partitions_unavailable{job="ringfort",instance="n1"}'
        values: 0x20 3x80
    alert_rule_test:
      - {alertname: RingfortPartitionsUnavailable, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortPartitionsUnavailable
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort}
            exp_annotations:
              summary: "Some partitions of ringfort have no quorum."
              runbook: docs/reference/prometheus-alerts.md#ringfortpartitionsunavailable

  - name: RingfortPartitionsUnderReplicated
    interval: 1m
    input_series:
      - series: 'ringfort_partitions_under_replicated{job="ringfort",instance="n1"}'
        values: 0x20 3x80
    alert_rule_test:
      - {alertname: RingfortPartitionsUnderReplicated, eval_time: 30m, exp_alerts: []}
      - alertname: RingfortPartitionsUnderReplicated
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "Some partitions of ringfort lack a replica."
              runbook: docs/reference/prometheus-alerts.md#ringfortpartitionsunderreplicated

  - name: RingfortNodeDown
    interval: 1m
    input_series:
      - series: 'up{job="ringfort",instance="n1"}'
        values: 1x20 0x80
    alert_rule_test:
      - {alertname: RingfortNodeDown, eval_time: 22m, exp_alerts: []}
      - alertname: RingfortNodeDown
        eval_time: 37m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "Prometheus cannot scrape n1."
              runbook: docs/reference/prometheus-alerts.md#ringfortnodedown

  - name: RingfortMemberUnreachable
    interval: 1m
    input_series:
      - series: 'ringfort_member_live{job="ringfort",instance="n1",member="n3"}'
        values: 1x20 0x80
    alert_rule_test:
      - {alertname: RingfortMemberUnreachable, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortMemberUnreachable
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, member: n3}
            exp_annotations:
              summary: "Member n3 does not respond to some of its peers."
              runbook: docs/reference/prometheus-alerts.md#ringfortmemberunreachable

  - name: RingfortRegionUnreachable
    interval: 1m
    input_series:
      - series: 'ringfort_region_members_live{job="ringfort",instance="n1",region="us"}'
        values: 3x20 0x80
    alert_rule_test:
      - {alertname: RingfortRegionUnreachable, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortRegionUnreachable
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, region: us}
            exp_annotations:
              summary: "Some nodes of ringfort reach no member of region us."
              runbook: docs/reference/prometheus-alerts.md#ringfortregionunreachable

  - name: RingfortRegionBehind
    interval: 1m
    input_series:
      - series: 'ringfort_region_lag_seconds{job="ringfort",instance="n1",region="us"}'
        values: 5x20 90x80
    alert_rule_test:
      - {alertname: RingfortRegionBehind, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortRegionBehind
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, region: us}
            exp_annotations:
              summary: "Region us of ringfort is more than a minute behind another region."
              runbook: docs/reference/prometheus-alerts.md#ringfortregionbehind

  - name: RingfortNodeNotReady
    interval: 1m
    input_series:
      - series: 'ringfort_ready{job="ringfort",instance="n1"}'
        values: 1x20 0x80
    alert_rule_test:
      - {alertname: RingfortNodeNotReady, eval_time: 35m, exp_alerts: []}
      - alertname: RingfortNodeNotReady
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 is not ready."
              runbook: docs/reference/prometheus-alerts.md#ringfortnodenotready

  - name: RingfortNodeRestarting
    interval: 1m
    input_series:
      - series: 'ringfort_starts_total{job="ringfort",instance="n1"}'
        values: 1x10 2x9 2+1x80
    alert_rule_test:
      - {alertname: RingfortNodeRestarting, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortNodeRestarting
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 has restarted more than twice in 30 minutes."
              runbook: docs/reference/prometheus-alerts.md#ringfortnoderestarting

  - name: RingfortNodeNeedsOperator
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="needs_recovery"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortNodeNeedsOperator, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortNodeNeedsOperator
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, instance: n1, kind: needs_recovery}
            exp_annotations:
              summary: "n1 cannot serve without an operator: needs_recovery."
              runbook: docs/reference/prometheus-alerts.md#ringfortnodeneedsoperator

  - name: RingfortMembershipNeedsAttention
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="handoff_stuck"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortMembershipNeedsAttention, eval_time: 35m, exp_alerts: []}
      - alertname: RingfortMembershipNeedsAttention
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, kind: handoff_stuck}
            exp_annotations:
              summary: "The membership of ringfort needs attention: handoff_stuck."
              runbook: docs/reference/prometheus-alerts.md#ringfortmembershipneedsattention

  - name: RingfortNeedsAttention
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="udp_blocked"}'
        values: 0x20 1x80
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="disk_hung"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortNeedsAttention, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortNeedsAttention
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, kind: udp_blocked}
            exp_annotations:
              summary: "ringfort needs attention: udp_blocked."
              runbook: docs/reference/prometheus-alerts.md#ringfortneedsattention

  - name: RingfortRequestsFailing
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="requests_failing"}'
        values: 0x9 1 0x9 1x20
      - series: 'ringfort_alert{job="ringfort",instance="n2",kind="requests_failing"}'
        values: 0x9 1 0x9 1x20
    alert_rule_test:
      - {alertname: RingfortRequestsFailing, eval_time: 10m, exp_alerts: []}
      - alertname: RingfortRequestsFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort}
            exp_annotations:
              summary: "A member of ringfort keeps failing or refusing requests."
              runbook: docs/reference/prometheus-alerts.md#ringfortrequestsfailing

  - name: RingfortRequestsStalled
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="requests_stalled"}'
        values: 0x9 1 0x9 1x20
    alert_rule_test:
      - {alertname: RingfortRequestsStalled, eval_time: 10m, exp_alerts: []}
      - alertname: RingfortRequestsStalled
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort}
            exp_annotations:
              summary: "A member of ringfort holds requests for longer than the request timeout."
              runbook: docs/reference/prometheus-alerts.md#ringfortrequestsstalled

  - name: RingfortOverloaded
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="overload"}'
        values: 0x9 1 0x9 1x20
    alert_rule_test:
      - {alertname: RingfortOverloaded, eval_time: 10m, exp_alerts: []}
      - alertname: RingfortOverloaded
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "A member of ringfort is overloaded: its requests wait too long, or are shed."
              runbook: docs/reference/prometheus-alerts.md#ringfortoverloaded

  - name: RingfortTooManyClients
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="max_clients"}'
        values: 0x9 1 0x9 1x20
    alert_rule_test:
      - {alertname: RingfortTooManyClients, eval_time: 10m, exp_alerts: []}
      - alertname: RingfortTooManyClients
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort}
            exp_annotations:
              summary: "A node has reached max-clients, and refuses new connections."
              runbook: docs/reference/prometheus-alerts.md#ringforttoomanyclients

  - name: RingfortRequestsSlow
    interval: 1m
    input_series:
      - series: 'ringfort_request_duration_seconds_bucket{job="ringfort",instance="n1",class="write",le="0.01"}'
        values: 0+600x20 12000x80
      - series: 'ringfort_request_duration_seconds_bucket{job="ringfort",instance="n1",class="write",le="1"}'
        values: 0+600x100
      - series: 'ringfort_request_duration_seconds_bucket{job="ringfort",instance="n1",class="write",le="+Inf"}'
        values: 0+600x100
    alert_rule_test:
      - {alertname: RingfortRequestsSlow, eval_time: 30m, exp_alerts: []}
      - alertname: RingfortRequestsSlow
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1, class: write}
            exp_annotations:
              summary: "The 99th percentile of write requests to n1 exceeds 250 ms."
              runbook: docs/reference/prometheus-alerts.md#ringfortrequestsslow

  - name: RingfortFsyncSlow
    interval: 1m
    input_series:
      - series: 'ringfort_fsync_duration_seconds_bucket{job="ringfort",instance="n1",le="0.005"}'
        values: 0+600x20 12000x80
      - series: 'ringfort_fsync_duration_seconds_bucket{job="ringfort",instance="n1",le="0.5"}'
        values: 0+600x100
      - series: 'ringfort_fsync_duration_seconds_bucket{job="ringfort",instance="n1",le="+Inf"}'
        values: 0+600x100
    alert_rule_test:
      - {alertname: RingfortFsyncSlow, eval_time: 30m, exp_alerts: []}
      - alertname: RingfortFsyncSlow
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "The 99th percentile of the fsyncs of n1 exceeds 100 ms."
              runbook: docs/reference/prometheus-alerts.md#ringfortfsyncslow

  - name: RingfortDiskHung
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="disk_hung"}'
        values: 0x9 1x10
    alert_rule_test:
      - {alertname: RingfortDiskHung, eval_time: 10m, exp_alerts: []}
      - alertname: RingfortDiskHung
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "The disk of a member of ringfort hangs or is too slow."
              runbook: docs/reference/prometheus-alerts.md#ringfortdiskhung

  - name: RingfortDiskStalled
    interval: 1m
    input_series:
      - series: 'ringfort_fsync_waiters{job="ringfort",instance="n1"}'
        values: 5x100
      - series: 'ringfort_fsync_duration_seconds_count{job="ringfort",instance="n1"}'
        values: 0+600x20 12000+0x80
    alert_rule_test:
      - {alertname: RingfortDiskStalled, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortDiskStalled
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 has completed no fsync for minutes, although writes are waiting."
              runbook: docs/reference/prometheus-alerts.md#ringfortdiskstalled

  - name: RingfortDiskSpaceLow
    interval: 1m
    input_series:
      - series: 'ringfort_disk_free_bytes{job="ringfort",instance="n1"}'
        values: 1000x20 990-10x80
      - series: 'ringfort_disk_reserve_bytes{job="ringfort",instance="n1"}'
        values: 100x100
    alert_rule_test:
      - {alertname: RingfortDiskSpaceLow, eval_time: 35m, exp_alerts: []}
      - alertname: RingfortDiskSpaceLow
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "The free disk space of n1 is close to disk-reserve, or will reach it within 4 hours."
              runbook: docs/reference/prometheus-alerts.md#ringfortdiskspacelow

  - name: RingfortDiskFull
    interval: 1m
    input_series:
      - series: 'ringfort_disk_free_bytes{job="ringfort",instance="n1"}'
        values: 1000x20 50x80
      - series: 'ringfort_disk_reserve_bytes{job="ringfort",instance="n1"}'
        values: 100x100
    alert_rule_test:
      - {alertname: RingfortDiskFull, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortDiskFull
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 has less than disk-reserve free, and stores no new data."
              runbook: docs/reference/prometheus-alerts.md#ringfortdiskfull

  - name: RingfortDiskEviction
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="disk_eviction"}'
        values: 0x20 1 0x80
    alert_rule_test:
      - {alertname: RingfortDiskEviction, eval_time: 20m, exp_alerts: []}
      - alertname: RingfortDiskEviction
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "A node of ringfort has evicted keys for lack of disk space."
              runbook: docs/reference/prometheus-alerts.md#ringfortdiskeviction
      - {alertname: RingfortDiskEviction, eval_time: 40m, exp_alerts: []}

  - name: RingfortCompactionBehind
    interval: 1m
    input_series:
      - series: 'ringfort_storage_write_stalled{job="ringfort",instance="n1"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortCompactionBehind, eval_time: 30m, exp_alerts: []}
      - alertname: RingfortCompactionBehind
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 delays or refuses writes because compaction is behind."
              runbook: docs/reference/prometheus-alerts.md#ringfortcompactionbehind

  - name: RingfortCommitQueueFull
    interval: 1m
    input_series:
      - series: 'ringfort_commit_queue_full{job="ringfort",instance="n1"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortCommitQueueFull, eval_time: 30m, exp_alerts: []}
      - alertname: RingfortCommitQueueFull
        eval_time: 45m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 refuses writes because its disk does not keep up with them."
              runbook: docs/reference/prometheus-alerts.md#ringfortcommitqueuefull

  - name: RingfortCorruption
    interval: 1m
    input_series:
      - series: 'ringfort_corrupt_records_total{job="ringfort",instance="n1"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortCorruption, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortCorruption
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "n1 reports corrupt data on itself or another member."
              runbook: docs/reference/prometheus-alerts.md#ringfortcorruption

  - name: RingfortHintsNotDelivered
    interval: 1m
    input_series:
      - series: 'ringfort_hints_oldest_age_seconds{job="ringfort",instance="n1"}'
        values: 60x20 4000x80
    alert_rule_test:
      - {alertname: RingfortHintsNotDelivered, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortHintsNotDelivered
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "The hints on n1 are more than an hour old, or close to their size limit."
              runbook: docs/reference/prometheus-alerts.md#ringforthintsnotdelivered

  - name: RingfortRepairBacklog
    interval: 1m
    input_series:
      - series: 'ringfort_repair_backlog_writes{job="ringfort",instance="n1",replica="local"}'
        values: 50x20 50000x80
    alert_rule_test:
      - {alertname: RingfortRepairBacklog, eval_time: 35m, exp_alerts: []}
      - alertname: RingfortRepairBacklog
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1, replica: local}
            exp_annotations:
              summary: "n1 has lacked more than 10,000 writes for 25 minutes."
              runbook: docs/reference/prometheus-alerts.md#ringfortrepairbacklog

  - name: RingfortScrubOverdue
    interval: 1m
    input_series:
      - series: 'ringfort_scrub_oldest_unverified_age_seconds{job="ringfort",instance="n1"}'
        values: 90000x20 300000x80
      - series: 'ringfort_scrub_period_seconds{job="ringfort",instance="n1"}'
        values: 86400x100
    alert_rule_test:
      - {alertname: RingfortScrubOverdue, eval_time: 80m, exp_alerts: []}
      - alertname: RingfortScrubOverdue
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "Some data on n1 has not been verified for three scrub periods."
              runbook: docs/reference/prometheus-alerts.md#ringfortscruboverdue

  - name: RingfortTransactionStuck
    interval: 1m
    input_series:
      - series: 'ringfort_transaction_oldest_lock_age_seconds{job="ringfort",instance="n1"}'
        values: 1x20 120x80
    alert_rule_test:
      - {alertname: RingfortTransactionStuck, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortTransactionStuck
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "A key on n1 has been locked for minutes."
              runbook: docs/reference/prometheus-alerts.md#ringforttransactionstuck

  - name: RingfortClockSkew
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="clock_skew"}'
        values: 0x20 1x80
    alert_rule_test:
      - {alertname: RingfortClockSkew, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortClockSkew
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "The clock of a member of ringfort differs from the others."
              runbook: docs/reference/prometheus-alerts.md#ringfortclockskew

  - name: RingfortCertificateExpiring
    interval: 1m
    input_series:
      - series: 'ringfort_certificate_expiry_timestamp_seconds{job="ringfort",instance="n1"}'
        values: 1210800x100
    alert_rule_test:
      - {alertname: RingfortCertificateExpiring, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortCertificateExpiring
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: n1}
            exp_annotations:
              summary: "A TLS certificate of n1 expires within 14 days."
              runbook: docs/reference/prometheus-alerts.md#ringfortcertificateexpiring

  - name: RingfortCertificateExpiringToday
    interval: 1m
    input_series:
      - series: 'ringfort_certificate_expiry_timestamp_seconds{job="ringfort",instance="n1"}'
        values: 87600x100
    alert_rule_test:
      - {alertname: RingfortCertificateExpiringToday, eval_time: 21m, exp_alerts: []}
      - alertname: RingfortCertificateExpiringToday
        eval_time: 36m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, instance: n1}
            exp_annotations:
              summary: "A TLS certificate of n1 expires within a day, or has expired."
              runbook: docs/reference/prometheus-alerts.md#ringfortcertificateexpiringtoday

  - name: RingfortBackupOverdue
    interval: 1m
    input_series:
      - series: 'ringfort_alert{job="ringfort",instance="n1",kind="backup_overdue"}'
        values: 0x20 1x80
      - series: 'ringfort_alert{job="ringfort",instance="n2",kind="backup_overdue"}'
        values: 1x101
    alert_rule_test:
      - {alertname: RingfortBackupOverdue, eval_time: 25m, exp_alerts: []}
      - alertname: RingfortBackupOverdue
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "The latest backup of ringfort is damaged, or older than backup-max-age-s."
              runbook: docs/reference/prometheus-alerts.md#ringfortbackupoverdue

  - name: RingfortBackupMissing
    interval: 1m
    input_series:
      - series: 'ringfort_serving{job="ringfort",instance="n1"}'
        values: 1x3000
      - series: 'ringfort_serving{job="ringfort-saved",instance="n2"}'
        values: 1x3000
      - series: 'ringfort_backup_age_seconds{job="ringfort-saved",instance="n2"}'
        values: 60x3000
    alert_rule_test:
      - {alertname: RingfortBackupMissing, eval_time: 47h, exp_alerts: []}
      - alertname: RingfortBackupMissing
        eval_time: 49h
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "ringfort has never been backed up."
              runbook: docs/reference/prometheus-alerts.md#ringfortbackupmissing
