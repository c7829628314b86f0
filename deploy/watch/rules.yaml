# Prometheus rules for Seamlog. docs/operating/alerts.md has the labels that they expect from a
# scrape, and the remedy for each alert.
#
# Only metad's leader knows the copies, and the other members show 0. Rules on copies therefore take
# the maximum of a cluster.
groups:
- name: seamlog
  rules:
  # The comparison drops the NaN of an idle topic.
  - record: namespace_topic:router_topic_ack_seconds:p99
    expr: |
      histogram_quantile(0.99,
        sum by (namespace, topic, le) (rate(router_topic_ack_seconds_bucket[1m]))) >= 0
  # These two show the Unix time for a minute after the event, and otherwise 0.
  - record: instance:seamlog_tls_rejection:time
    expr: |
      (rate({__name__=~"(segd|router|seam_metad)_tls_reload_failures_total"}[1m]) > bool 0) * time()
  - record: instance:seamlog_tls_reload:time
    expr: |
      (rate({__name__=~"(segd|router|seam_metad)_tls_reloads_total"}[1m]) > bool 0) * time()

  # The left side keeps the alert alive when no member answers.
  - alert: SeamlogNoLeader
    expr: |
      count by (namespace) (up{job=~"seamlog-.+"})
      unless max by (namespace) (seam_metad_leader) == 1
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: "No member of metad leads."
      runbook_url: docs/operating/alerts.md#seamlognoleader

  - alert: SeamlogSegmentsUnreadable
    expr: max by (namespace) (seam_metad_segments_unreadable) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "No live node can read {{ $value }} segments."
      runbook_url: docs/operating/alerts.md#seamlogsegmentsunreadable

  - alert: SeamlogRecordsLost
    expr: max by (namespace) (seam_metad_losses_unacknowledged) > 0
    labels: {severity: critical}
    annotations:
      summary: "The cluster has lost records."
      runbook_url: docs/operating/alerts.md#seamlogrecordslost

  - alert: SeamlogDiskFull
    expr: segd_disk_level == 2 or seam_metad_disk_level == 2
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "The disk of {{ $labels.instance }} is full."
      runbook_url: docs/operating/alerts.md#seamlogdiskfull

  # The window is much shorter than the delay, so a single burst does not fire.
  - alert: SeamlogAppendsFailing
    expr: sum by (namespace, topic) (rate(router_topic_append_failures_total[1m])) > 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: "Appends to {{ $labels.topic }} keep failing."
      runbook_url: docs/operating/alerts.md#seamlogappendsfailing

  - alert: SeamlogTargetDown
    expr: up{job=~"seamlog-.+"} == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} does not answer Prometheus."
      runbook_url: docs/operating/alerts.md#seamlogtargetdown

  # Filling a new disk or zone can take many hours, so progress keeps this quiet.
  - alert: SeamlogCopiesLacking
    expr: |
      max by (namespace) (seam_metad_copies_healthy) == 0
      and max by (namespace) (seam_metad_leader) == 1
      unless sum by (namespace) (rate(segd_repair_bytes_total[5m])) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "Segments lack copies, and no node is making them."
      runbook_url: docs/operating/alerts.md#seamlogcopieslacking

  - alert: SeamlogRepairBlocked
    expr: max by (namespace) (seam_metad_segments_blocked) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} segments lack a node for another copy."
      runbook_url: docs/operating/alerts.md#seamlogrepairblocked

  - alert: SeamlogRepairFailing
    expr: max by (namespace) (seam_metad_segments_failing) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The repair of {{ $value }} segments keeps failing."
      runbook_url: docs/operating/alerts.md#seamlogrepairfailing

  - alert: SeamlogDamageRecurs
    expr: increase(segd_corruption_found_total[1d]) >= 2
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has found corrupt files more than once in a day."
      runbook_url: docs/operating/alerts.md#seamlogdamagerecurs

  - alert: SeamlogDiskLow
    expr: segd_disk_level == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The disk of {{ $labels.instance }} has little room."
      runbook_url: docs/operating/alerts.md#seamlogdisklow

  # The forecast is too early on a node that takes over copies from others.
  - alert: SeamlogDiskFilling
    expr: |
      segd_disk_full_in_seconds >= 0 < 3 * 86400
      unless rate(segd_repair_bytes_total[5m]) > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: "The disk of {{ $labels.instance }} is full in {{ $value | humanizeDuration }}."
      runbook_url: docs/operating/alerts.md#seamlogdiskfilling

  - alert: SeamlogBucketFailing
    expr: max by (namespace) (seam_metad_bucket_failing_nodes) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "{{ $value }} nodes cannot use the bucket."
      runbook_url: docs/operating/alerts.md#seamlogbucketfailing

  - alert: SeamlogBucketReadOnly
    expr: max by (namespace) (seam_metad_bucket_read_only) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The cluster only reads its bucket, and uploads nothing."
      runbook_url: docs/operating/alerts.md#seamlogbucketreadonly

  - alert: SeamlogObjectsDamaged
    expr: max by (namespace) (seam_metad_bucket_bad_objects) > 0
    labels: {severity: warning}
    annotations:
      summary: "The bucket has lost or corrupted {{ $value }} objects."
      runbook_url: docs/operating/alerts.md#seamlogobjectsdamaged

  # With the defaults, the loss rises to an hour and a few minutes before each upload.
  - alert: SeamlogRestoreLossHigh
    expr: max by (namespace) (seam_metad_bucket_restore_loss_seconds) > 2 * 3600
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "A restore from the bucket would lose more than two hours of records."
      runbook_url: docs/operating/alerts.md#seamlogrestorelosshigh

  - alert: SeamlogManySegments
    expr: |
      min by (namespace) (seam_metad_segments_seconds_left) < 180 * 86400
      or max by (namespace) (seam_metad_segments_known / seam_metad_segments_limit) >= 0.5
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The segments will outgrow the memory of the services."
      runbook_url: docs/operating/alerts.md#seamlogmanysegments

  - alert: SeamlogAcksSlow
    expr: |
      namespace_topic:router_topic_ack_seconds:p99 > 0.1
      > 4 * quantile_over_time(0.5, namespace_topic:router_topic_ack_seconds:p99[1d])
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "The p99 of the acks of {{ $labels.topic }} is {{ $value | humanizeDuration }}."
      runbook_url: docs/operating/alerts.md#seamlogacksslow

  # The window is shorter than the delay, so the recoveries after one lost node do not fire.
  - alert: SeamlogRollsFelt
    expr: |
      sum by (namespace, topic) (rate(router_topic_roll_pause_seconds_sum[15m]))
      / sum by (namespace, topic) (rate(router_topic_roll_pause_seconds_count[15m])) > 0.05
      > 10 * sum by (namespace, topic) (rate(router_topic_ack_seconds_sum[15m]))
      / sum by (namespace, topic) (rate(router_topic_ack_seconds_count[15m]))
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "A roll of {{ $labels.topic }} holds appends for {{ $value | humanizeDuration }}."
      runbook_url: docs/operating/alerts.md#seamlogrollsfelt

  # The lag rises between any two commits, so this compares its low points.
  - alert: SeamlogLagGrowing
    expr: |
      min by (namespace, group, topic) (min_over_time(seam_group_lag_records[5m]))
      > min by (namespace, group, topic) (min_over_time(seam_group_lag_records[5m] offset 10m))
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "The group {{ $labels.group }} keeps falling behind on {{ $labels.topic }}."
      runbook_url: docs/operating/alerts.md#seamloglaggrowing

  - alert: SeamlogLagUnknown
    expr: seam_sample_complete == 0 or time() - seam_sample_timestamp_seconds > 300
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} cannot measure the lag of all groups."
      runbook_url: docs/operating/alerts.md#seamloglagunknown

  - alert: SeamlogReadersOvertaken
    expr: sum by (namespace) (increase(router_tails_trimmed_total[15m])) > 0
    labels: {severity: warning}
    annotations:
      summary: "Retention has deleted records before a reader got them."
      runbook_url: docs/operating/alerts.md#seamlogreadersovertaken

  - alert: SeamlogTransactionOld
    expr: max by (namespace) (router_oldest_transaction_seconds) > 15 * 60
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "A transaction has held its readers back for {{ $value | humanizeDuration }}."
      runbook_url: docs/operating/alerts.md#seamlogtransactionold

  - alert: SeamlogCertificateExpiring
    expr: |
      {__name__=~"(segd|router|seam_metad)_tls_certificate_expires_in_seconds"} < 14 * 86400
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The certificate of {{ $labels.instance }} has less than two weeks left."
      runbook_url: docs/operating/alerts.md#seamlogcertificateexpiring

  # A process may reject a half-written pair of files and then load the whole one. So this compares
  # the times of the last rejection and the last reload. The last line ends the alert when the
  # process that rejected the files stops or restarts, because its counter goes away with it.
  - alert: SeamlogCertificateRejected
    expr: |
      max_over_time(instance:seamlog_tls_rejection:time[1h])
      > max_over_time(instance:seamlog_tls_reload:time[1h])
      and {__name__=~"(segd|router|seam_metad)_tls_reload_failures_total"} > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has rejected its new certificate files."
      runbook_url: docs/operating/alerts.md#seamlogcertificaterejected

  - alert: SeamlogUdpDrops
    expr: rate({__name__=~"(segd|router)_udp_drops_total"}[1m]) > 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "The kernel keeps dropping datagrams for {{ $labels.instance }}."
      runbook_url: docs/operating/alerts.md#seamlogudpdrops

  - alert: SeamlogMixedReleases
    expr: |
      count by (namespace) (count by (namespace, version) (
        {__name__=~"(segd|router|seam_metad|seam)_build_info"}
      )) > 1
    for: 1d
    labels: {severity: warning}
    annotations:
      summary: "The services have run different releases for a day."
      runbook_url: docs/operating/alerts.md#seamlogmixedreleases
