# Alert rules for Prometheus, for one cluster that is scraped as the job "actorum". Adjust the limits to your load.
# docs/operate.md describes the metrics.
groups:
  - name: actorum-cluster
    rules:
      - alert: ActorumNodeDown
        expr: up{job="actorum"} == 0 or actorum_healthy == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not serve. Its log has the reason."
      # The other critical alerts read the nodes' own metrics, so they end when the last node goes down.
      - alert: ActorumClusterDown
        expr: absent(up{job="actorum"} == 1)
        for: 30s
        labels: { severity: critical, job: actorum }
        annotations:
          summary: Prometheus reaches no node. All are down, or the job "actorum" has no targets or no valid token.
      - alert: ActorumNoLeader
        expr: max by (job) (actorum_raft_is_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The cluster has no leader and cannot accept writes. Bring a majority of its nodes back.
      - alert: ActorumCertificateExpiring
        expr: actorum_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "A certificate in {{ $labels.option }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
      - alert: ActorumStaleCredentials
        expr: actorum_credentials_stale == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use a changed certificate or token file. Its log has the reason."
      - alert: ActorumFrequentElections
        expr: max by (job) (changes(actorum_raft_term[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: The leader changes often. Check the network, the disks and the step times.
      - alert: ActorumSlowDisk
        expr: histogram_quantile(0.99, rate(actorum_disk_sync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Syncs of {{ $labels.instance }} take {{ $value | humanizeDuration }}."
      - alert: ActorumDiskFilling
        expr: actorum_disk_room_bytes < 0.1 * actorum_disk_total_bytes or predict_linear(actorum_disk_room_bytes[1h], 4 * 3600) < 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will soon be full. Delete data, or enlarge the disk."
      - alert: ActorumDiskFull
        expr: actorum_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full. Delete data, or enlarge the disk."
      - alert: ActorumSlowFollower
        expr: actorum_raft_too_slow == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot catch up. Its log has the rates. Do not stop another node."
      - alert: ActorumClockSkew
        expr: abs(actorum_clock_skew_seconds) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs by {{ $value | humanizeDuration }} from the leader's or the database's."

  - name: actorum-conflict-store
    rules:
      - alert: ActorumPartition
        expr: actorum_conflict_store_reachable == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}. If both run, their writes can conflict."
      - alert: ActorumReplicationLag
        expr: actorum_conflict_store_lag_seconds > 60 and actorum_conflict_store_reachable == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.peer }} have not completed a comparison for {{ $value | humanizeDuration }}."
      - alert: ActorumPeerClockSkew
        expr: abs(actorum_conflict_store_clock_skew_seconds) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of {{ $labels.instance }} and {{ $labels.peer }} differ by {{ $value | humanizeDuration }}. In mode lww, that loses writes."
      - alert: ActorumKeyLimit
        expr: actorum_conflict_store_key_memory_ratio > 0.9
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit for keys. Enlarge its heap."

  - name: actorum-postgres
    rules:
      - alert: ActorumNoLease
        expr: actorum_worker_has_lease == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot use the database. Its log has the reason."
      - alert: ActorumUnownedPartitions
        expr: sum by (job) (actorum_worker_partitions) < 256
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Some actors have no worker, and take no events.
      - alert: ActorumDatabaseRollback
        expr: sum by (job) (increase(actorum_database_rollbacks_total[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: The database has lost confirmed commits. Some actors are in earlier states.
      - alert: ActorumOldTransaction
        expr: max by (job) (actorum_database_oldest_transaction_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}, and slows all events. The log of a worker names its session."

  - name: actorum-actors
    rules:
      - alert: ActorumSuspendedActors
        expr: max by (job, type) (actorum_actors{status="error"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} actors are suspended. GET /actors/{{ $labels.type }}?status=error lists them."
      - alert: ActorumFailingSteps
        expr: sum by (job) (increase(actorum_actor_failures_total[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: The code of an actor fails. The log of the leader names the actor.
      - alert: ActorumSlowSteps
        expr: histogram_quantile(0.99, sum by (job, type, le) (rate(actorum_actor_step_duration_seconds_bucket[5m]))) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Steps of {{ $labels.type }} block the leader for {{ $value | humanizeDuration }}."
      - alert: ActorumLateTimers
        expr: histogram_quantile(0.9, sum by (job, type, le) (rate(actorum_actor_timer_lag_seconds_bucket[5m]))) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Timers of {{ $labels.type }} fire {{ $value | humanizeDuration }} late."
      - alert: ActorumWaitingInvocations
        expr: sum by (job, source) (actorum_invocations{state="waiting"}) > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} invocations of {{ $labels.source }} wait. Its service is slow, or its concurrency too low."
      - alert: ActorumFailingInvocations
        expr: >
          sum by (job, source) (rate(actorum_invocation_duration_seconds_count{outcome=~"rejected|timeout"}[5m]))
          / sum by (job, source) (rate(actorum_invocation_duration_seconds_count[5m])) > 0.2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the attempts of {{ $labels.source }} fail."
      - alert: ActorumWaitingEvents
        expr: sum by (job) (actorum_outbox_events) > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} events wait for actors that are slow, suspended, paused or not created."
      - alert: ActorumDeadLetters
        expr: sum by (job) (actorum_dead_letters) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} dead letters are waiting, because their receivers cannot handle them."
