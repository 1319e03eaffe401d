# Prometheus rules for a cluster, in addition to those of `skein metrics --rules`. They assume one scrape job per fleet.
groups:
  - name: skein-cluster
    rules:
      - alert: SkeinNoNode
        # The first part finds a silent fleet beside others. The second also fires if no fleet has ever reported.
        expr: >-
          (group by (job) (last_over_time(skein_cluster_lease_held[7d])) unless group by (job) (skein_cluster_lease_held))
          or absent_over_time(skein_cluster_lease_held[7d])
        for: 1m
        labels: { severity: page }
        annotations: { summary: No node of a fleet reports metrics }
      - alert: SkeinPartitionUnowned
        expr: max by (job) (skein_cluster_partitions_unowned) > 0
        for: 1m
        labels: { severity: page }
        annotations: { summary: A partition has no node and its messages wait }
      - alert: SkeinNoLease
        expr: skein_cluster_lease_held == 0
        for: 1m
        labels: { severity: page }
        annotations: { summary: A node cannot renew its lease in PostgreSQL }
      - alert: SkeinNatsDisconnected
        expr: skein_cluster_nats_connected == 0 and on (job, instance) skein_cluster_nodes > 1
        for: 1m
        labels: { severity: page }
        annotations: { summary: A node is not connected to NATS }
      - alert: SkeinLeaseFlapping
        expr: increase(skein_cluster_leases_lost_total[30m]) > 2
        labels: { severity: ticket }
        annotations: { summary: A node keeps losing its lease }
      - alert: SkeinClockSkew
        expr: abs(skein_cluster_clock_skew_ms) > 2000
        for: 5m
        labels: { severity: ticket }
        annotations: { summary: The clocks of a node and PostgreSQL differ }
      - alert: SkeinStoreGrowing
        expr: max by (job) (skein_store_bytes) > 1e10 and max by (job) (skein_store_bytes) > 2 * max by (job) (skein_store_bytes offset 7d)
        for: 1h
        labels: { severity: ticket }
        annotations: { summary: The store is above 10 GB and has doubled within a week }
