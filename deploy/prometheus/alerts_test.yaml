# Tests of the alert rules: promtool test rules alerts_test.yaml
# Each test compares all alerts that fire before an event with those that fire after it.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a node ends
    interval: 15s
    input_series:
      - { series: 'up{job="tally", instance="n1"}', values: 1x40 }
      - { series: 'up{job="tally", instance="n2"}', values: 1x10 0x30 }
      - { series: 'up{job="other", instance="x"}', values: 0x40 }
      - { series: 'tally_cluster_member_reachable{job="tally", instance="n1", member="n2"}', values: 1x10 0x30 }
    promql_expr_test:
      - { eval_time: 2m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})' }
      - { eval_time: 8m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNodeDown"}', value: 1 }] }

  - name: a node is cut off from the others, which continue
    interval: 15s
    input_series:
      - { series: 'up{job="tally", instance="n1"}', values: 1x40 }
      - { series: 'up{job="tally", instance="n2"}', values: 1x40 }
      - { series: 'tally_cluster_ready{job="tally", instance="n1"}', values: 1x40 }
      - { series: 'tally_cluster_ready{job="tally", instance="n2"}', values: 1x10 0x30 }
      - { series: 'tally_cluster_member_reachable{job="tally", instance="n1", member="n2"}', values: 1x10 0x30 }
      - { series: 'tally_cluster_member_reachable{job="tally", instance="n1", member="n3"}', values: 1x40 }
      # What the node says about the others, and about the archive, does not count.
      - { series: 'tally_cluster_member_reachable{job="tally", instance="n2", member="n1"}', values: 1x10 0x30 }
      - { series: 'tally_archive_interval_seconds{job="tally", instance="n2"}', values: 1x40 }
      - { series: 'tally_archive_lag_seconds{job="tally", instance="n2"}', values: 0x10 0+15x30 }
      # The node also falls behind, but that is not a second problem.
      - { series: 'tally_cluster_member_behind_entries{job="tally", instance="n1", member="n2"}', values: 0x10 0+5000x30 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing }
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyNodeNotReady"}', value: 1 }
          - { labels: '{alertname="TallyMemberUnreachable"}', value: 1 }

  - name: a follower is slow, and later hangs
    interval: 1m
    input_series:
      - { series: 'tally_cluster_ready{job="tally", instance="n2"}', values: 0x20 }
      - { series: 'tally_cluster_condition{job="tally", instance="n2", condition="slow"}', values: 1x10 0x10 }
      - { series: 'tally_cluster_condition{job="tally", instance="n2", condition="hung"}', values: 0x10 1x10 }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing }
      - { eval_time: 15m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNodeNotReady"}', value: 1 }] }

  - name: a slow follower later fails another readiness check too
    interval: 1m
    input_series:
      - { series: 'tally_cluster_ready{job="tally", instance="n2"}', values: 0x20 }
      - { series: 'tally_cluster_condition{job="tally", instance="n2", condition="slow"}', values: 1x10 0x10 }
      - { series: 'tally_cluster_condition{job="tally", instance="n2", condition="unready"}', values: 0x10 1x10 }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing }
      - { eval_time: 15m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNodeNotReady"}', value: 1 }] }

  - name: a node restarts twice, and then a third time
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="tally", instance="n1"}', values: 0x4 300x4 600x4 900x40 }
      - { series: 'process_start_time_seconds{job="other", instance="x"}', values: 0+60x55 }
    promql_expr_test:
      - { eval_time: 14m, expr: *firing }
      - { eval_time: 16m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNodeRestarts"}', value: 1 }] }
      - { eval_time: 40m, expr: *firing }

  - name: one replacement is finished, and the next one is not
    interval: 1m
    input_series:
      - { series: 'tally_cluster_voters{job="tally", instance="n1"}', values: 2x20 3x5 2x40 }
      - { series: 'tally_cluster_ready{job="tally", instance="n1"}', values: 1x70 }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing }
      - { eval_time: 60m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyTwoVoters"}', value: 1 }] }

  - name: a member is slow
    interval: 15s
    input_series:
      - { series: 'tally_cluster_member_reachable{job="tally", instance="n1", member="n2"}', values: 1x60 }
      - { series: 'tally_cluster_member_behind_entries{job="tally", instance="n1", member="n2"}', values: 900x20 0+5000x40 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing }
      - { eval_time: 15m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyMemberBehind"}', value: 1 }] }

  - name: there is no leader, and then there are two
    interval: 15s
    input_series:
      - { series: 'tally_cluster_leader{job="tally", instance="n1"}', values: 1x10 0x10 1x30 }
      - { series: 'tally_cluster_leader{job="tally", instance="n2"}', values: 0x20 1x20 0x10 }
      - { series: 'tally_cluster_leader{job="tally-test", instance="n1"}', values: 1x50 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing }
      - { eval_time: 4m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNoLeader"}', value: 1 }] }
      - { eval_time: 9m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNoLeader"}', value: 1 }] }
      - { eval_time: 12m, expr: *firing }

  - name: leaders change because of slow disks, and in another cluster because of restarts
    interval: 1m
    input_series:
      - { series: 'up{job="tally", instance="n1"}', values: 1x60 }
      - { series: 'process_start_time_seconds{job="tally", instance="n1"}', values: 100x60 }
      - { series: 'tally_cluster_step_downs_total{job="tally", instance="n1"}', values: 1x40 2x5 3x15 }
      - { series: 'up{job="tally-test", instance="n1"}', values: 1x60 }
      - { series: 'process_start_time_seconds{job="tally-test", instance="n1"}', values: 100x40 2500x20 }
      - { series: 'tally_cluster_step_downs_total{job="tally-test", instance="n1"}', values: 1x40 2x5 3x15 }
    promql_expr_test:
      - { eval_time: 42m, expr: *firing }
      - { eval_time: 50m, expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', exp_samples: [{ labels: '{alertname="TallyLeaderChanges", job="tally"}', value: 1 }] }

  - name: a follower that is behind lacks memory
    interval: 1m
    input_series:
      - { series: 'tally_admission_refused_total{job="tally", instance="n3", queue="memory"}', values: 0x10 600+600x10 }
      - { series: 'tally_cluster_lagging{job="tally", instance="n3"}', values: 1x20 }
    promql_expr_test:
      - { eval_time: 18m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyOverloaded"}', value: 1 }] }

  - name: one disk becomes slow, and another stalls once
    interval: 1m
    input_series:
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n1", le="0.064"}', values: 0+100x10 1090+90x19 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n1", le="0.256"}', values: 0+100x30 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n1", le="+Inf"}', values: 0+100x30 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n2", le="0.064"}', values: 0+1x10 10+1x19 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n2", le="0.256"}', values: 0+1x30 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n2", le="+Inf"}', values: 0+1x30 }
    promql_expr_test:
      - { eval_time: 14m, expr: *firing }
      - { eval_time: 22m, expr: *firing, exp_samples: [{ labels: '{alertname="TallySlowSyncs"}', value: 1 }] }

  - name: a quiet node has single syncs of 70 ms, and later all of them take 100 ms
    interval: 1m
    input_series:
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n1", le="0.064"}', values: 0+5x20 100x20 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n1", le="0.128"}', values: 0+6x41 }
      - { series: 'tally_storage_store_logs_seconds_bucket{job="tally", instance="n1", le="+Inf"}', values: 0+6x41 }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing }
      - { eval_time: 40m, expr: *firing, exp_samples: [{ labels: '{alertname="TallySlowSyncs"}', value: 1 }] }

  - name: a follower refuses reads because it is behind
    interval: 1m
    input_series:
      - { series: 'tally_admission_refused_total{job="tally", instance="n3", queue="services"}', values: 0x10 600+600x10 }
      - { series: 'tally_cluster_lagging{job="tally", instance="n3"}', values: 1x20 }
    promql_expr_test:
      - { eval_time: 10m, expr: *firing }
      - eval_time: 18m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyOverloaded"}', value: 1 }
          - { labels: '{alertname="TallyLagRefusesReads"}', value: 1 }

  - name: an overloaded node is also behind now and then
    interval: 1m
    input_series:
      - { series: 'tally_admission_refused_total{job="tally", instance="n3", queue="services"}', values: 0+600x20 }
      - { series: 'tally_cluster_lagging{job="tally", instance="n3"}', values: 1 0x3 1 0x3 1 0x3 1 0x4 }
    promql_expr_test:
      - { eval_time: 15m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyOverloaded"}', value: 1 }] }
      - { eval_time: 19m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyOverloaded"}', value: 1 }] }

  - name: the lists of peers differ during a rolling update, and later for good
    interval: 1m
    input_series:
      - { series: 'tally_cluster_peers_mismatch{job="tally", instance="n1"}', values: 1x20 0x9 1x40 }
    promql_expr_test:
      - { eval_time: 45m, expr: *firing }
      - { eval_time: 65m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyPeersDiffer"}', value: 1 }] }

  - name: the data of one node differs
    interval: 15s
    input_series:
      - { series: 'tally_cluster_member_diverged{job="tally", instance="n1", member="n2"}', values: 0x40 }
      - { series: 'tally_cluster_member_diverged{job="tally", instance="n1", member="n3"}', values: 0x10 1x30 }
    promql_expr_test:
      - { eval_time: 2m, expr: *firing }
      - { eval_time: 3m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyDataDiffers"}', value: 1 }] }

  - name: a disk and the memory for counters fill up
    interval: 1m
    input_series:
      - { series: 'tally_cluster_disk_reserve_bytes{job="tally", instance="n1"}', values: 100x40 }
      - { series: 'tally_storage_free_bytes{job="tally", instance="n1"}', values: 1000-20x40 }
      - { series: 'tally_cluster_state_max_bytes{job="tally", instance="n1"}', values: 1000x40 }
      - { series: 'tally_fsm_bytes{job="tally", instance="n1"}', values: 0+30x40 }
      # Without limits
      - { series: 'tally_cluster_disk_reserve_bytes{job="tally-test", instance="n1"}', values: 0x40 }
      - { series: 'tally_storage_free_bytes{job="tally-test", instance="n1"}', values: 1000x40 }
      - { series: 'tally_cluster_state_max_bytes{job="tally-test", instance="n1"}', values: 0x40 }
      - { series: 'tally_fsm_bytes{job="tally-test", instance="n1"}', values: 0+30x40 }
    promql_expr_test:
      - { eval_time: 26m, expr: *firing }
      - eval_time: 40m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyDiskNearlyFull"}', value: 1 }
          - { labels: '{alertname="TallyStateNearlyFull"}', value: 1 }

  - name: a tenant fills its quota
    interval: 1m
    input_series:
      - { series: 'tally_cluster_fullest_quota_ratio{job="tally", instance="n1"}', values: 0.79x10 0.8x10 1.2x10 0.1x10 }
      - { series: 'tally_cluster_fullest_quota_ratio{job="tally", instance="n2"}', values: 0x43 }
    promql_expr_test:
      - { eval_time: 14m, expr: *firing }
      - { eval_time: 20m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyQuotaNearlyFull"}', value: 1 }] }
      - { eval_time: 30m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyQuotaNearlyFull"}', value: 1 }] }
      - { eval_time: 40m, expr: *firing }

  - name: disks corrupt data
    interval: 1m
    input_series:
      # n1 finds corruption while it runs, and cannot repair it for 20 minutes.
      - { series: 'tally_storage_corruptions_total{job="tally", instance="n1", part="log"}', values: 0x70 1x130 }
      - { series: 'tally_storage_corrupt{job="tally", instance="n1"}', values: 0x70 1x20 0x110 }
      - { series: 'process_start_time_seconds{job="tally", instance="n1"}', values: 0x200 }
      # n2 finds corruption at each of two starts, so its counter does not change.
      - { series: 'tally_storage_corruptions_total{job="tally", instance="n2", part="log"}', values: 1x200 }
      - { series: 'process_start_time_seconds{job="tally", instance="n2"}', values: 0x140 8460x60 }
    promql_expr_test:
      - { eval_time: 65m, expr: *firing }
      - eval_time: 85m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyDiskCorruptsData"}', value: 1 }
          - { labels: '{alertname="TallyDataStaysCorrupt"}', value: 1 }
      - { eval_time: 135m, expr: *firing }
      - { eval_time: 145m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyDiskCorruptsData"}', value: 1 }] }

  - name: there are too many clients
    interval: 15s
    input_series:
      - { series: 'tally_watch_refused_total{job="tally", instance="n1"}', values: 5x40 6x20 }
      - { series: 'tally_http_connections_evicted_total{job="tally", instance="n1"}', values: 5x40 6x20 }
    promql_expr_test:
      - { eval_time: 10m, expr: *firing }
      - eval_time: 12m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyWatchesRefused"}', value: 1 }
          - { labels: '{alertname="TallyConnectionsEvicted"}', value: 1 }

  - name: a Redis client sends an unsupported value once, and again an hour later
    interval: 1m
    input_series:
      - { series: 'tally_redis_unsupported_total{job="tally", instance="n1", command="other", reason="command"}', values: 0x100 }
      - { series: 'tally_redis_unsupported_total{job="tally", instance="n1", command="SET", reason="value"}', values: _x20 1x59 2x20 }
    promql_expr_test:
      - { eval_time: 10m, expr: *firing }
      - { eval_time: 21m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyRedisUnsupported"}', value: 1 }] }
      - { eval_time: 60m, expr: *firing }
      - { eval_time: 82m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyRedisUnsupported"}', value: 1 }] }

  - name: a node serves a backup, then restarts, and no other backup follows
    interval: 5m
    input_series:
      - { series: 'tally_http_last_backup_time_seconds{job="tally", instance="n1"}', values: 0 600x10 0x600 }
      - { series: 'tally_http_last_backup_time_seconds{job="tally", instance="n2"}', values: 0x610 }
    promql_expr_test:
      - { eval_time: 48h, expr: *firing }
      - { eval_time: 50h, expr: *firing, exp_samples: [{ labels: '{alertname="TallyNoBackup"}', value: 1 }] }

  - name: an archive replaces nightly backups
    interval: 5m
    input_series:
      - { series: 'tally_http_last_backup_time_seconds{job="tally", instance="n1"}', values: 0x610 }
      - { series: 'tally_archive_enabled{job="tally", instance="n1"}', values: 1x610 }
    promql_expr_test:
      - { eval_time: 50h, expr: *firing }

  - name: the bucket is away, and returns after the log is gone
    interval: 1m
    input_series:
      - { series: 'tally_archive_interval_seconds{job="tally", instance="n1"}', values: 1x100 }
      - { series: 'tally_archive_lag_seconds{job="tally", instance="n1"}', values: 9x10 60+60x10 9x80 }
      - { series: 'tally_archive_gaps_total{job="tally", instance="n1"}', values: 0x21 1x80 }
    promql_expr_test:
      - { eval_time: 15m, expr: *firing }
      - { eval_time: 19m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyArchiveBehind"}', value: 1 }] }
      - { eval_time: 25m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyArchiveGap"}', value: 1 }] }
      - { eval_time: 90m, expr: *firing }

  - name: uploads are an hour apart, and the second one is overdue
    interval: 1m
    input_series:
      - { series: 'tally_archive_interval_seconds{job="tally", instance="n1"}', values: 3600x140 }
      - { series: 'tally_archive_lag_seconds{job="tally", instance="n1"}', values: 0+60x59 0+60x80 }
    promql_expr_test:
      - { eval_time: 59m, expr: *firing }
      - { eval_time: 125m, expr: *firing }
      - { eval_time: 128m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyArchiveBehind"}', value: 1 }] }

  - name: keys that are no UUIDv7 are evicted early
    interval: 1m
    input_series:
      - { series: 'tally_fsm_idempotency_early_eviction_age_seconds{job="tally", instance="n1"}', values: 0x5 28x10 0x5 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing }
      - { eval_time: 7m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyKeysForgotten"}', value: 1 }] }
      - { eval_time: 20m, expr: *firing }

  - name: an object of the archive is lost, and later pruning is refused
    interval: 1m
    input_series:
      - { series: 'tally_archive_loss{job="tally", instance="n1"}', values: 0x5 1x10 0x60 }
      - { series: 'tally_archive_maintenance_failing{job="tally", instance="n1"}', values: 0x20 1x55 }
    promql_expr_test:
      - { eval_time: 10m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyArchiveLoss"}', value: 1 }] }
      - { eval_time: 40m, expr: *firing }
      - { eval_time: 60m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyArchiveMaintenanceFails"}', value: 1 }] }

  - name: certificates expire, and the new ones are broken
    interval: 1m
    input_series:
      - { series: 'tally_peer_tls_expiry_seconds{job="tally", instance="n1", certificate="node"}', values: 2600000x10 2500000x20 }
      - { series: 'tally_peer_tls_lifetime_seconds{job="tally", instance="n1", certificate="node"}', values: 31536000x30 }
      # A node of 0.10.0 reports no lifetime.
      - { series: 'tally_http_tls_expiry_seconds{job="tally", instance="n2", certificate="node"}', values: 2600000x10 2500000x20 }
      - { series: 'tally_peer_tls_files_broken{job="tally", instance="n1"}', values: 0x10 1x20 }
      - { series: 'tally_http_tls_files_broken{job="tally", instance="n2"}', values: 0x10 1x20 }
    promql_expr_test:
      - { eval_time: 10m, expr: *firing }
      - eval_time: 28m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyCertificateExpires"}', value: 2 }
          - { labels: '{alertname="TallyCertificateBroken"}', value: 2 }

  - name: a reload fails, and a later one succeeds
    interval: 1m
    input_series:
      - { series: 'tally_cluster_reload_failed{job="tally", instance="n1"}', values: 0x5 1x5 0x5 }
    promql_expr_test:
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyReloadFailed"}', value: 1 }
      - { eval_time: 15m, expr: *firing }

  - name: nobody reads the output of a node for a while
    interval: 1m
    input_series:
      - { series: 'tally_log_lines_dropped_total{job="tally", instance="n1"}', values: 0x5 40x70 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing }
      - { eval_time: 10m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyLogLinesDropped"}', value: 1 }] }
      - { eval_time: 70m, expr: *firing }

  - name: certificates are renewed in time, and later they are not
    interval: 1m
    input_series:
      # Valid for 90 days: 29 are left, then 89, then 8.
      - { series: 'tally_peer_tls_expiry_seconds{job="tally", instance="n1", certificate="node"}', values: 2505600x20 7689600x10 691200x20 }
      - { series: 'tally_peer_tls_lifetime_seconds{job="tally", instance="n1", certificate="node"}', values: 7776000x55 }
      # Valid for 24 hours: 8 are left, then 23, then 2.
      - { series: 'tally_http_tls_expiry_seconds{job="tally", instance="n2", certificate="node"}', values: 28800x20 82800x10 7200x20 }
      - { series: 'tally_http_tls_lifetime_seconds{job="tally", instance="n2", certificate="node"}', values: 86400x55 }
      # Valid for a year, and renewed 30 days before the end. The new files arrive ten minutes later.
      - { series: 'tally_peer_tls_expiry_seconds{job="tally", instance="n3", certificate="node"}', values: 2600000x10 2591000x10 31535000x35 }
      - { series: 'tally_peer_tls_lifetime_seconds{job="tally", instance="n3", certificate="node"}', values: 31536000x55 }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing }
      - { eval_time: 50m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyCertificateExpires"}', value: 2 }] }

  - name: the identity provider fails briefly, and then for good
    interval: 1m
    input_series:
      - { series: 'tally_identity_provider_failing{job="tally", instance="n1"}', values: 1x3 0x5 1x10 }
    promql_expr_test:
      - { eval_time: 3m, expr: *firing }
      - { eval_time: 16m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyProviderFailing"}', value: 1 }] }

  - name: a new node fetches its history, and later corruption leaves a gap
    interval: 1m
    input_series:
      - { series: 'tally_history_fetching{job="tally", instance="n1"}', values: 1x20 0x100 }
      - { series: 'tally_history_gaps{job="tally", instance="n1"}', values: 0x40 1x80 }
      - { series: 'tally_history_problems_total{job="tally", instance="n1", kind="corruption"}', values: 0x40 1x80 }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing }
      - { eval_time: 45m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyHistoryFailing"}', value: 1 }] }
      - { eval_time: 110m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyHistoryIncomplete"}', value: 1 }] }

  - name: clocks are wrong
    interval: 1m
    input_series:
      - { series: 'tally_cluster_clock_skew_seconds{job="tally", instance="n1"}', values: 1x20 -60x20 }
      - { series: 'tally_cluster_log_time_ahead_seconds{job="tally", instance="n1"}', values: -300x20 60x20 }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing }
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TallyClockWrong"}', value: 1 }
          - { labels: '{alertname="TallyLogTimeAhead"}', value: 1 }

  - name: a short surge, and later a long one
    interval: 1m
    input_series:
      - { series: 'tally_admission_refused_total{job="tally", instance="n1", queue="users"}', values: 0x2 9000x7 9000+9000x10 }
    promql_expr_test:
      - { eval_time: 6m, expr: *firing }
      - { eval_time: 18m, expr: *firing, exp_samples: [{ labels: '{alertname="TallyOverloaded"}', value: 1 }] }
