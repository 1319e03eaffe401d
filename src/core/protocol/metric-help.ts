/** The `# HELP` and `# TYPE` lines of the Prometheus text format. */

/** By name, without the prefix `skein_`. */
const HELP: Readonly<Record<string, string>> = {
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
  cluster_partitions_unowned: 'Partitions without a node',
  flow_approvals_waiting: 'Messages that wait for approval',
  flow_budget_exhausted: 'Is 1 while the budget is exhausted',
  flow_ms: 'Latency of an agent or of the whole flow',
  flow_rolled_back_total: 'Canary versions that were rolled back',
  flow_slo_ms: 'Target for the p95 latency of an agent or of the whole flow',
  flow_spent_tokens: 'Tokens used',
  flow_spent_usd: 'USD spent',
  halt_silent_hosts: 'Running hosts that have not acknowledged a halt',
  host_dead_letters_total: 'Messages that became dead letters',
  host_disk_full_total: 'Writes that failed because the disk was full',
  host_duplicate_messages_total: 'Messages that were recognised as duplicates',
  host_durable_ms: 'Commit latency of messages',
  host_durable_slo_ms: 'Target for the p95 commit latency of messages',
  host_late_outcomes_total: 'Outcomes of activities that arrived too late to be used',
  host_loop_lag_p99_ms: 'Delay of the event loop, 99th percentile',
  host_refused_messages_total: 'Messages that the host rejected',
  host_room_failures_total: 'Errors after which an actor was reloaded',
  host_shed_messages_total: 'Low-priority messages that were shed under load',
  host_up: 'Is 0 for a host that is stopped, has failed or does not answer',
  inference_auction_credits_total: 'Credits that the winners of auctions paid',
  inference_auctions_total: 'Requests that were admitted by winning an auction',
  inference_cached_tokens_total: 'Prompt tokens that the server reported as cached',
  inference_expected_cached_tokens_total: 'Estimated cached tokens, for responses that do not report them',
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
  mesh_agents: 'Agents of the mesh',
  mesh_lost_permille: 'Lost agents per thousand',
  mesh_synthetic_agents: 'Agents that run no user code',
  metrics_beyond_total: 'Sum of the counters beyond the limit on series',
  node_up: 'Is 0 for a node that does not answer',
  run_agents: 'Attempts in progress',
  run_agents_over_limit_total: 'Agents that were stopped for exceeding a limit',
  run_cost_usd_total: 'USD that the run has spent',
  run_landed_total: 'Changes that landed',
  run_tasks: 'Tasks by state',
  run_tokens_total: 'Tokens used, by agent',
  run_unknown_costs_total: 'Attempts whose cost is unknown',
  warden_restarts_total: 'Restarts of the process supervisor',
};

/** The two lines before the samples of `metric`. One that is not listed is described by the words of its name. */
export function metricHeader(metric: string): string {
  const name = metric.replace(/^skein_/, '');
  const [, measured = name, percent] = /^(.+)_p(\d\d)_ms$/.exec(name) ?? [];
  const quantile =
    percent === undefined ? undefined : `${helpOf(`${measured}_ms`)}, ${percent}th percentile of the last interval`;
  const help = Object.hasOwn(HELP, name) || quantile === undefined ? helpOf(name) : quantile;
  return `# HELP ${metric} ${help}\n# TYPE ${metric} ${metric.endsWith('_total') ? 'counter' : 'gauge'}`;
}

function helpOf(name: string): string {
  return Object.hasOwn(HELP, name) ? HELP[name]! : name.replace(/_(?:total|ms)$/, '').replaceAll('_', ' ');
}
