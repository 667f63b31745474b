# Alert rules for Prometheus. docs/monitoring.md#runbook says what to do for each.
# critical: clients get errors, or will after one more failure. warning: look at it today.
# Seshat's metrics have no prefix, so every selector names the job.
groups:
  - name: seshat
    rules:
      - alert: SeshatNodeDown
        expr: up{job="seshat"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: >-
            Prometheus cannot scrape the node. Its shards stay available while they have a majority.
            Restart it with the same flags. If it exits again, read its last log lines.
          runbook: docs/monitoring.md#node-down

      - alert: SeshatFewNodesHealthy
        expr: >-
          count by (job) (
            max by (job, raft_group) (
              cluster_voters_live{job="seshat"} - floor(cluster_voters{job="seshat"} / 2)) == 1
            and max by (job, raft_group) (
              cluster_voters_live{job="seshat"} - cluster_voters{job="seshat"}) < 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "One more node failure can stop {{ $value }} Raft group(s)"
          description: >-
            Some voters of these groups are down, and the others are exactly a majority. Restart the
            missing nodes or fix the network. Replace a lost node with `seshat node replace`.
          runbook: docs/monitoring.md#node-down

      - alert: SeshatZoneLossNotTolerated
        expr: >-
          max by (job) (cluster_fault_tolerance{job="seshat",kind="zones"}) == 0
          and max by (job) (cluster_zones{job="seshat"}) >= 3
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster would not survive the loss of a zone"
          description: >-
            The cluster has three or more zones, but a Raft group needs one of them for its
            majority. `seshat status` names the group.
          runbook: docs/monitoring.md#zone-loss-not-tolerated

      - alert: SeshatNoLeader
        expr: >-
          count by (job) (
            max by (job, raft_group) (raft_is_leader{job="seshat"}) == 0
            or max by (job, raft_group) (
              2 * cluster_voters_live{job="seshat"} - cluster_voters{job="seshat"}) <= 0)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} Raft group(s) have no leader"
          description: >-
            Commands on the keys of these groups fail, because a majority of their voters is down or
            unreachable. Restart the missing nodes or fix the network. Acknowledged writes are kept.
          runbook: docs/monitoring.md#no-leader-or-quorum

      - alert: SeshatNoQuorum
        expr: min by (job, node_id) (raft_has_quorum{job="seshat"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} has no quorum"
          description: >-
            The node is running but cannot reach a leader with a majority, so its clients get
            errors. `seshat status` on that node shows which nodes it cannot reach, and why.
          runbook: docs/monitoring.md#no-leader-or-quorum

      - alert: SeshatReplicaBehind
        expr: max by (job, node_id) (raft_lag_entries{job="seshat"}) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} is {{ $value }} log entries behind"
          description: >-
            Reads on this node wait until it catches up. That is normal after an outage. Otherwise
            its disk or CPU is too slow for the write load.
          runbook: docs/monitoring.md#replica-behind

      - alert: SeshatDiskFillsUp
        expr: storage_disk_free_bytes{job="seshat"} < 2 * storage_disk_free_min_bytes{job="seshat"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.node_id }} is filling up"
          description: >-
            {{ $value | humanize1024 }}B are free, less than twice the minimum below which the node
            refuses writes. Free some space or enlarge the disk.
          runbook: docs/monitoring.md#disk-full

      - alert: SeshatDiskFull
        expr: storage_disk_free_bytes{job="seshat"} < storage_disk_free_min_bytes{job="seshat"}
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The disk of node {{ $labels.node_id }} is almost full"
          description: >-
            {{ $value | humanize1024 }}B are free. Shards that need this node for a majority refuse
            writes. Free some space; writes resume within 2 s.
          runbook: docs/monitoring.md#disk-full

      - alert: SeshatNodeUnfit
        expr: max by (job, member, reason) (cluster_node_unfit{job="seshat"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.member }} is unfit to lead: {{ $labels.reason }}"
          description: >-
            Other nodes lead its shards if they can. Check the node's disk and network.
          runbook: docs/monitoring.md#unfit-node

      - alert: SeshatSlowDisk
        expr: max by (job, node_id) (raft_log_sync_seconds{job="seshat"}) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Log writes on node {{ $labels.node_id }} take {{ $value | humanizeDuration }}"
          description: >-
            Every write waits for the disks of a majority. Check what else uses this disk, and
            whether it is failing.
          runbook: docs/monitoring.md#slow-disk

      - alert: SeshatWritesStall
        expr: rate(storage_write_stall_seconds_total{job="seshat"}[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes on node {{ $labels.node_id }} are stalled by compaction"
          description: >-
            Flushes and compactions cannot keep up with the write load. Reduce the load, or use a
            faster disk. The dashboard row "Disks" shows running and pending compactions.
          runbook: docs/monitoring.md#slow-writes

      - alert: SeshatReplicasDiffer
        expr: max by (job, shard, replica) (state_mismatches_total{job="seshat"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "Replica {{ $labels.replica }} of shard {{ $labels.shard }} differs from the majority"
          description: >-
            The node has stopped and quarantined its directory. Keep the directory for analysis, and
            replace the node. Replica "?" means that no majority agrees: stop writing and compare
            backups. The alert ends when the nodes that report it are restarted.
          runbook: docs/monitoring.md#replicas-differ

      - alert: SeshatClientsRefused
        expr: rate(client_connections_rejected_total{job="seshat"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} refuses clients"
          description: >-
            The node has reached `limits.clients_max` or its limit on open files, or remote clients
            connect while no password is set. The error sent to the clients says which. Check for
            applications that leak connections.
          runbook: docs/monitoring.md#client-errors

      - alert: SeshatManyErrors
        expr: >-
          sum by (job, node_id) (rate(requests_total{job="seshat",status="error"}[5m]))
          / (sum by (job, node_id) (rate(requests_total{job="seshat"}[5m])) > 1) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to node {{ $labels.node_id }} fail"
          description: >-
            `redis-cli INFO errorstats` counts the errors by kind. CLUSTERDOWN, MISCONF, OOM and
            UNKNOWN come from the cluster; most others come from the application.
          runbook: docs/monitoring.md#client-errors

      - alert: SeshatMemoryNearLimit
        expr: memory_allocated_bytes{job="seshat"} > 0.9 * memory_limit_bytes{job="seshat"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} uses over 90% of its memory"
          description: >-
            {{ $value | humanize1024 }}B are in use. Above `maxmemory` the node refuses writes.
            Without that setting, the kernel may kill it when memory runs out. `memory_bytes` shows
            what holds the memory.
          runbook: docs/monitoring.md#memory-near-the-limit

      - alert: SeshatSnapshotsFail
        expr: storage_snapshot_failed{job="seshat"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} cannot take snapshots"
          description: >-
            Its Raft log grows until a snapshot succeeds. The log line "could not take a snapshot"
            gives the reason, usually too little disk space.
          runbook: docs/monitoring.md#disk-full

      - alert: SeshatClockJumps
        expr: max by (job, node_id) (increase(raft_clock_drifts_total{job="seshat"}[1h])) > 2
        labels: {severity: warning}
        annotations:
          summary: "The wall clock of node {{ $labels.node_id }} keeps jumping"
          description: >-
            It jumped by over 500 ms more than twice in the last hour. Data and TTLs are not
            affected, but log timestamps are. Fix the machine's time synchronization.
          runbook: docs/monitoring.md#clock-jumps

      - alert: SeshatLinkDown
        expr: transport_peer_relay{job="seshat"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The link from node {{ $labels.node_id }} to node {{ $labels.peer }} is down"
          description: >-
            Node {{ $value }} relays the traffic, which adds latency and load. Check the routes and
            firewalls between the two nodes.
          runbook: docs/monitoring.md#link-down

      - alert: SeshatClockSkew
        expr: abs(cluster_clock_skew_seconds{job="seshat"}) > 5
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A shard's clock differs from the wall clock of node {{ $labels.node_id }}"
          description: >-
            The difference is {{ $value | humanizeDuration }}. Keys with an absolute expiration may
            expire early or late. Check the nodes' wall clocks, then run `seshat clock correct`.
          runbook: docs/monitoring.md#clock-skew

      - alert: SeshatCertificateExpiresSoon
        expr: tls_certificate_expiry_timestamp_seconds{job="seshat"} - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 14 days"
          description: >-
            Renew the certificate and replace its files. The node loads them without a restart.
          runbook: docs/monitoring.md#certificate-expiry

      - alert: SeshatCertificateExpiryImminent
        expr: tls_certificate_expiry_timestamp_seconds{job="seshat"} - time() < 2 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 2 days, or has expired"
          description: >-
            Clients and other nodes refuse new connections that use an expired certificate. Renew it
            now and replace its files. The node loads them without a restart.
          runbook: docs/monitoring.md#certificate-expiry

      - alert: SeshatCertificateReloadFailed
        expr: tls_reload_failed{job="seshat"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its certificate files"
          description: >-
            The node keeps using its previous certificate, but cannot restart with these files. Its
            log says what is wrong with them.
          runbook: docs/monitoring.md#certificate-reload-failed

      - alert: SeshatSecretReloadFailed
        expr: cluster_secret_reload_failed{job="seshat"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its cluster secret"
          description: >-
            The node keeps using its previous secrets, but cannot restart with these files. Its log
            says what is wrong with them.
          runbook: docs/monitoring.md#secret-reload-failed

      # The largest age, because that of a node which knows no moment begins at its start.
      - alert: SeshatArchiveBehind
        expr: max(archive_age_seconds{job="seshat"}) > 180
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The newest restorable moment is {{ $value | humanizeDuration }} old"
          description: >-
            Later writes are not in the archive yet. `seshat status` shows the cause.
          runbook: docs/monitoring.md#archive-behind

      - alert: SeshatArchiveProblem
        expr: max(archive_problem{job="seshat"}) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The archive has had a problem for 30 minutes"
          description: >-
            For example, old objects cannot be deleted. `seshat status` shows the cause.
          runbook: docs/monitoring.md#archive-problem
