/** The `# HELP` and `# TYPE` lines of the Prometheus text format. */

/** The help text of each metric, keyed by its name without the prefix `skein_`. */
export const METRIC_HELP: Readonly<Record<string, string>> = {
  agent_awaiting_budget: 'Messages that are suspended until a budget has room',
  agent_breaker_open: 'Is 1 while the circuit breaker of the agent is open',
  agent_completed_total: 'Messages that the agent completed',
  agent_dead_letters_total: 'Messages of the agent that became dead letters',
  agent_failed_attempts_total: 'Attempts that failed',
  agent_running: 'Handlers in progress',
  agent_waiting: 'Messages in the queue of the agent',
  backlog_stalled_seconds:
    'How long the fleet has been unable to take queued messages. Absent while it can',
  bus_away: 'Is 1 while the message bus is unreachable',
  bus_broken_connections_total: 'Connections between hosts that were rejected or broken',
  bus_undelivered_messages_total: 'Messages that the bus could not deliver',
  cluster_budgets_exhausted: 'Budgets of the cluster that are exhausted',
  cluster_clock_skew_ms: "How far the node's clock is ahead of PostgreSQL's",
  cluster_halt_lease_held: 'Is 1 while the node has a current copy of the halts',
  cluster_lease_held: 'Is 1 while the node holds its lease',
  cluster_leases_lost_total: 'Times that the node lost its lease',
  cluster_mesh_root: 'Is 1 while the node runs the root of the mesh',
  cluster_nats_connected: 'Is 1 while the node is connected to NATS',
  cluster_nodes: 'Live nodes',
  cluster_partitions_acquired_total: 'Partitions that the node has opened',
  cluster_partitions_held: 'Partitions that the node has open',
  cluster_partitions_unowned:
    'Partitions without a node, which needs attention if it stays above 0',
  connector_failing: '1 while a source or sink fails and is retried',
  connector_lag: 'Records that a source or sink has yet to pass. Absent if that is unknown',
  connector_stalled_seconds: 'How long a source or sink has had a lag without moving a record',
  flow_approvals_waiting: 'Messages that wait for approval',
  flow_budget_exhausted: 'Is 1 while the budget is exhausted',
  flow_ms: 'Latency of an agent or of the whole flow',
  flow_rolled_back_total: 'Canary versions that were rolled back',
  flow_slo_ms: 'Target for the p95 latency of an agent or of the whole flow',
  flow_spent_tokens: 'Tokens used',
  flow_spent_usd: 'USD spent',
  flow_stalled_seconds:
    'How long a message of the agent has made no progress without a reason to wait. Absent if there is none',
  flow_undelivered_seconds:
    'How long messages have been unable to reach the partition. Absent while they can',
  halt_silent_hosts: 'Running hosts that have not acknowledged a halt',
  host_clock_ahead_ms: 'How far the time of the host is ahead of the system clock',
  host_dead_letters_total: 'Messages that became dead letters',
  host_invalid_records_total: 'Records of a source that did not match its contract',
  host_disk_full_total: 'Writes that failed because the disk was full',
  host_duplicate_messages_total: 'Messages that were recognised as duplicates',
  host_durable_ms: 'Commit latency of messages',
  host_durable_slo_ms: 'Target for the p95 commit latency of messages',
  host_failed_commits_total: 'Commits that the store rejected',
  host_late_outcomes_total: 'Outcomes of activities that arrived too late to be used',
  host_loop_lag_p99_ms: 'Delay of the event loop, 99th percentile',
  host_refused_messages_total: 'Messages that the host rejected',
  host_room_failures_total: 'Errors after which an actor was reloaded',
  host_shed_messages_total: 'Low-priority messages that were shed under load',
  host_store_failing: 'Is 1 while the store rejects commits',
  host_up: 'Is 0 for a host that is stopped, has failed or does not answer',
  inference_auction_credits_total: 'Credits that the winners of auctions paid',
  inference_auctions_total: 'Requests that were admitted by winning an auction',
  inference_cached_tokens_total: 'Prompt tokens that the server reported as cached',
  inference_expected_cached_tokens_total:
    'Estimated cached tokens, for responses that do not report them',
  inference_first_word_ms: 'Time to the first token of a stream',
  inference_kv_budget_tokens: 'KV-cache budget of the server',
  inference_kv_reserved_tokens: 'KV-cache tokens that requests in progress have reserved',
  inference_prompt_tokens_total: 'Prompt tokens that the server reported',
  inference_refused_total: 'Requests that were rejected without reaching a server',
  inference_requests_total: 'Requests by how they ended at the server',
  inference_running: 'Requests in progress at the server',
  inference_uncounted_answers_total: 'Responses without token counts',
  inference_up: 'Is 0 while the server is down',
  inference_waiting: 'Queued requests',
  memory_conflicts_resolved_total: 'Conflicts that were resolved',
  memory_conflicts_total: 'Conflicts that were detected',
  memory_cut_operations_total: 'Operations that compaction removed from the logs',
  memory_damaged_records_total: 'Stored records that could not be read',
  memory_peers: 'Known peers',
  memory_received_bytes_total: 'Bytes received from peers',
  memory_replication_lag_ms: 'Replication lag',
  memory_replication_lag_seconds: 'Longest time since a replica was known to be equal',
  memory_round_trip_ms: 'Round-trip time to peers',
  memory_sent_bytes_total: 'Bytes sent to peers',
  memory_sync_failures_total: 'Comparisons with a peer that did not end equal',
  memory_sync_health: 'Sync health: 0 healthy, 1 degraded, 2 unhealthy',
  memory_sync_ms: 'Duration of a comparison with a peer',
  memory_sync_time_ms_total: 'Total duration of comparisons with peers',
  memory_synced_operations_total: 'Operations sent and received, without those in snapshots',
  memory_syncs_total: 'Comparisons of one scope with one peer',
  memory_withheld_logs: 'Scopes in which a peer reports operations that it has not sent',
  mesh_actions_total: 'Coordinated actions, by decision',
  mesh_commits_outside_window_total: 'Members that acted outside the time window',
  mesh_escalated_conflicts: 'Open conflicts of members that wait for a person',
  mesh_conflicts_total:
    'Conflicts of members, by event: reported, contradicted, escalated or resolved',
  mesh_member_outcomes_total: 'Outcomes of the members in coordinated actions',
  metrics_beyond_total: 'Sum of the counters beyond the limit on series',
  node_up: 'Is 0 for a node that does not answer',
  run_agents: 'Attempts in progress',
  run_agents_over_limit_total: 'Agents that were stopped for exceeding a limit',
  run_cost_usd_total: 'USD that the run has spent',
  run_landed_total: "Changes that were committed to a run's branch",
  run_tasks: 'Tasks by state',
  run_tokens_total: 'Tokens used, by agent',
  run_unknown_costs_total: 'Attempts whose cost is unknown',
  source_skipped_records_total:
    'Records that a source skipped: tombstones, records of erased users, and those for which decode returned undefined',
  store_bytes: "The size of a fleet's files, or of Skein's tables in PostgreSQL",
  store_free_bytes: 'The free space on the disk of an embedded fleet',
  warden_restarts_total: 'Restarts of the process supervisor',
  work_stale_outcomes_total: 'Outcomes of replaced activities that were ignored',
};

/**
 * The `# HELP` and `# TYPE` lines for `metric`. The help text of an unlisted metric is derived from
 * its name.
 */
export function metricHeader(metric: string): string {
  const name = metric.replace(/^skein_/, '');
  const [, measured = name, percent] = /^(.+)_p(\d\d)_ms$/.exec(name) ?? [];
  const quantile =
    percent === undefined
      ? undefined
      : `${helpText(`${measured}_ms`)}, ${percent}th percentile of the last interval`;
  const help =
    Object.hasOwn(METRIC_HELP, name) || quantile === undefined ? helpText(name) : quantile;
  return `# HELP ${metric} ${help}\n# TYPE ${metric} ${metric.endsWith('_total') ? 'counter' : 'gauge'}`;
}

function helpText(name: string): string {
  return Object.hasOwn(METRIC_HELP, name)
    ? METRIC_HELP[name]!
    : name.replace(/_(?:total|ms)$/, '').replaceAll('_', ' ');
}
