# Alert rules for Prometheus. docs/monitoring.md#runbook says what to do for each.
# critical: clients get errors, or the next failure brings them. warning: look at it today.
groups:
  - name: seshat
    rules:
      - alert: SeshatNodeDown
        expr: up{job="seshat"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            The node has stopped, or its machine cannot be reached. Clients of the other nodes go on while these are a
            majority. Start it again with the same flags; if it stops again, its last log lines say why.
          runbook: docs/monitoring.md#node-down

      - alert: SeshatFewNodesHealthy
        expr: >-
          max by (job) (cluster_nodes_healthy) < max by (job) (cluster_nodes)
          and max by (job) (cluster_nodes_healthy) * 2 <= max by (job) (cluster_nodes) + 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} healthy nodes are left: one more failure stops all writes"
          description: >-
            Bring back the nodes that are down or cut off. One that is lost for good is replaced with `seshat node replace`.
          runbook: docs/monitoring.md#node-down

      - alert: SeshatNoLeader
        expr: min by (job) (max by (job, raft_group) (raft_is_leader)) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node leads: nothing can be written"
          description: >-
            Fewer than a majority of the nodes run and reach each other. Start those that are missing; nothing that was acknowledged is
            lost meanwhile.
          runbook: docs/monitoring.md#no-leader-or-quorum

      - alert: SeshatNoQuorum
        expr: min by (job, node_id) (raft_has_quorum) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} has no quorum: its clients get errors"
          description: >-
            The node runs but knows of no leader with a majority behind it. If other nodes do, the network between it and them is broken:
            `seshat status` on it says whom it does not reach, and why.
          runbook: docs/monitoring.md#no-leader-or-quorum

      - alert: SeshatReplicaBehind
        expr: max by (job, node_id) (raft_lag_entries) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} is {{ $value }} log entries behind"
          description: >-
            Its reads wait, and it cannot take over soon. After a long absence it catches up by itself. Otherwise its disk or processor is
            too slow for what is written.
          runbook: docs/monitoring.md#replica-behind

      - alert: SeshatDiskFillsUp
        expr: storage_disk_free_bytes < 2 * storage_disk_free_min_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of node {{ $labels.node_id }} is filling up"
          description: >-
            {{ $value | humanize1024 }}B are free. Before half of that is used up, the node will refuse writes. Make room or enlarge the disk.
          runbook: docs/monitoring.md#disk-full

      - alert: SeshatDiskFull
        expr: storage_disk_free_bytes < storage_disk_free_min_bytes
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node_id }} refuses writes: its disk is almost full"
          description: >-
            {{ $value | humanize1024 }}B are free. Reads go on. Make room; writes come back within 2 s.
          runbook: docs/monitoring.md#disk-full

      - alert: SeshatSlowDisk
        expr: max by (job, node_id) (raft_log_sync_seconds) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Log writes of node {{ $labels.node_id }} take {{ $value | humanizeDuration }} to reach its disk"
          description: >-
            Every write waits for the disks of a majority. A leader gives way to a node with a better disk, if there is one. Find out what
            else uses this disk, and whether it is dying.
          runbook: docs/monitoring.md#slow-disk

      - alert: SeshatWritesStall
        expr: rate(storage_write_stall_seconds_total[5m]) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes on node {{ $labels.node_id }} wait for the database to tidy up"
          description: >-
            More is written than flushes and compactions can follow. Write less at a time, or give the node a faster disk. The dashboard's
            row "Disks" shows how many compactions run and wait.
          runbook: docs/monitoring.md#slow-writes

      - alert: SeshatReplicasDiffer
        expr: max by (job, shard, replica) (state_mismatches_total) > 0
        labels: {severity: critical}
        annotations:
          summary: "Replica {{ $labels.replica }} holds other data than the majority"
          description: >-
            The node has stopped and is in quarantine. Keep its directory for an examination and replace the node. Replica "?" means that
            no majority agrees: stop writing, and compare backups. The alert ends once the nodes that report it have been restarted.
          runbook: docs/monitoring.md#replicas-differ

      - alert: SeshatClientsRefused
        expr: rate(client_connections_rejected_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} refuses clients"
          description: >-
            It has as many connections as `limits.clients_max` or its open files allow, or they come from elsewhere and no password is set.
            The clients are told which. Look for programs that open connections and never close them.
          runbook: docs/monitoring.md#client-errors

      - alert: SeshatManyErrors
        expr: >-
          sum by (job, node_id) (rate(requests_total{status="error"}[5m]))
          / (sum by (job, node_id) (rate(requests_total[5m])) > 1) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} answers {{ $value | humanizePercentage }} of all requests with an error"
          description: >-
            `redis-cli INFO errorstats` counts them by kind. CLUSTERDOWN, MISCONF, OOM and UNKNOWN are the cluster's; most others are
            mistakes of a program.
          runbook: docs/monitoring.md#client-errors

      - alert: SeshatMemoryNearLimit
        expr: memory_allocated_bytes > 0.9 * memory_limit_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} has used up 90 % of its memory"
          description: >-
            {{ $value | humanize1024 }}B are in use. Beyond `maxmemory` writes are refused; without one, the system may kill the node at
            the end of the machine's memory. `memory_bytes` says what holds it.
          runbook: docs/monitoring.md#memory-near-the-limit

      - alert: SeshatSnapshotsFail
        expr: storage_snapshot_failed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node_id }} cannot take snapshots"
          description: >-
            Its log grows until one succeeds. Its log lines "could not take a snapshot" say why: mostly too little free disk.
          runbook: docs/monitoring.md#disk-full

      - alert: SeshatClockJumps
        expr: max by (job, node_id) (increase(raft_clock_drifts_total[1h])) > 2
        labels: {severity: warning}
        annotations:
          summary: "The wall clock of node {{ $labels.node_id }} jumps again and again"
          description: >-
            More than twice within an hour it moved by over half a second. Data is safe, and keys live as long as they should; times in
            logs are wrong. Look at the machine's time synchronization.
          runbook: docs/monitoring.md#clock-jumps
