/** Renders the table of shards and their health graph, for `skein shards status` and `skein status`. */
import type { ShardReading, ShardsReading } from '../../../features/shards/inspect.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import type { FleetShardReading } from '../../../operations/fleet-shards.ts';
import { type Cell, clean, type Style, table } from '../../shared/terminal.ts';

const HEAD = ['shard', 'state', 'pid', 'load', 'tasks', 'done', 'failed', 'latency', 'role', 'capabilities'];
const ALARMING: ReadonlySet<string> = new Set([
  'halted',
  'stopped',
  'unresponsive',
  'overloaded',
  'over budget',
  'degraded',
  'down',
]);

/**
 * Renders the standalone shards, and below them the health of each component that they report on. Empty if there is nothing to
 * show.
 */
export function shardLines({ shards, health, unreadable }: ShardsReading, style: Style): string[] {
  const isOneFleet = new Set(shards.map(({ fleet }) => fleet)).size <= 1;
  const qualified = (fleet: string, name: string): string => clean(isOneFleet ? name : `${fleet}/${name}`);
  const hasRoles = shards.some(({ role }) => role !== null);
  const head = HEAD.map((text): Cell => ({ text: text === 'role' && !hasRoles ? '' : text, tone: 'dim' }));
  const rows = shards.map((shard) => [{ text: qualified(shard.fleet, shard.name) }, ...shardCells(shard)]);
  const nodes = health.map(({ fleet, id, status, causes, dependsOn }): Cell[] => {
    const others = causes.filter((cause) => cause !== id);
    const why =
      others.length > 0 ? `because of ${others.join(', ')}` : dependsOn.length > 0 ? `needs ${dependsOn.join(', ')}` : '';
    return [{ text: qualified(fleet, id) }, stateCell(status), { text: clean(why), tone: 'dim' }];
  });
  const healthHead = ['component', 'health'].map((text): Cell => ({ text, tone: 'dim' }));
  return [
    ...(rows.length === 0 ? [] : table(style, [head, ...rows], [HEAD.length - 1])),
    ...(nodes.length === 0 ? [] : ['', ...table(style, [healthHead, ...nodes], [2])]),
    ...unreadable.map(({ detail }) => `  ${style.paint('alarm', 'unreadable:')} ${clean(detail)}`),
  ];
}

/** Renders the shards that fleets define. */
export function fleetShardLines(shards: readonly FleetShardReading[], style: Style): string[] {
  const head = ['fleet/shard', 'state', 'kind', 'scope', 'tasks', 'done', 'failed', 'offers'];
  const rows = shards.map(({ fleet, name, state, kind, scope, activeTasks, completed, failed, offers }): Cell[] => {
    const labels = Object.entries(scope).map((label) => label.join('='));
    const values = [kind, labels.join(',') || '-', activeTasks, completed, failed, offers.join(', ')];
    return [{ text: clean(`${fleet}/${name}`) }, stateCell(state), ...values.map((value) => ({ text: clean(String(value)) }))];
  });
  if (rows.length === 0) return [];
  const headCells = head.map((text): Cell => ({ text, tone: 'dim' }));
  return [...table(style, [headCells, ...rows], [head.length - 1]), ...shards.flatMap((shard) => instanceLines(shard))];
}

function instanceLines({ fleet, name, instances }: FleetShardReading): string[] {
  if (instances === undefined) return [];
  const { min, max, active, draining, roles, lastDecision: last } = instances;
  const withRole = (one: string): string => (roles[one] === undefined ? one : `${one} (for ${roles[one]})`);
  const names = [...active.map(withRole), ...draining.map((one) => `${one} (draining)`)].join(', ') || 'none';
  const lines = [`instances of ${fleet}/${name} (${min} to ${max}): ${names}`];
  if (last !== null) {
    lines.push(`last decision, ${new Date(last.at).toISOString()}: ${last.action} ${last.instance}: ${last.reason}`);
  }
  return ['', ...lines.map((line) => `  ${clean(line)}`)];
}

function shardCells({
  state,
  pid,
  load,
  activeTasks,
  completed,
  failed,
  averageLatencyMs,
  role,
  capabilities,
}: ShardReading): Cell[] {
  const percent = load === null ? null : `${Math.round(load * 100)}%`;
  const latency = averageLatencyMs === null ? null : formatDuration(averageLatencyMs);
  return [
    stateCell(state),
    ...[pid, percent, activeTasks, completed, failed, latency].map((value) => ({ text: String(value ?? '-') })),
    { text: clean(role ?? '') },
    { text: capabilities.join(', '), tone: 'dim' },
  ];
}

function stateCell(text: string): Cell {
  return { text, tone: ALARMING.has(text) ? 'alarm' : 'plain' };
}
