/** Renders the table of shards, for `skein shards status`. */
import type { FleetShardReading } from '../../../operations/fleet-shards.ts';
import { type Cell, clean, type Style, table } from '../../shared/terminal.ts';

const ALARMING: ReadonlySet<string> = new Set([
  'halted',
  'stopped',
  'unresponsive',
  'overloaded',
  'over budget',
  'degraded',
  'down',
]);

export function fleetShardLines(shards: readonly FleetShardReading[], style: Style): string[] {
  const head = ['fleet/shard', 'state', 'kind', 'scope', 'tasks', 'done', 'failed', 'offers'];
  const rows = shards.map(
    ({ fleet, name, state, kind, scope, activeTasks, completed, failed, offers }): Cell[] => {
      const labels = Object.entries(scope).map((label) => label.join('='));
      const values = [
        kind,
        labels.join(',') || '-',
        activeTasks,
        completed,
        failed,
        offers.join(', '),
      ];
      return [
        { text: clean(`${fleet}/${name}`) },
        stateCell(state),
        ...values.map((value) => ({ text: clean(String(value)) })),
      ];
    },
  );
  if (rows.length === 0) return [];
  const headCells = head.map((text): Cell => ({ text, tone: 'dim' }));
  return [
    ...table(style, [headCells, ...rows], [head.length - 1]),
    ...shards.flatMap((shard) => instanceLines(shard)),
  ];
}

function instanceLines({ fleet, name, instances }: FleetShardReading): string[] {
  if (instances === undefined) return [];
  const { min, max, active, draining, roles, lastDecision: last } = instances;
  const withRole = (one: string): string =>
    roles[one] === undefined ? one : `${one} (for ${roles[one]})`;
  const names =
    [...active.map(withRole), ...draining.map((one) => `${one} (draining)`)].join(', ') || 'none';
  const lines = [`instances of ${fleet}/${name} (${min} to ${max}): ${names}`];
  if (last !== null) {
    lines.push(
      `last decision, ${new Date(last.at).toISOString()}: ${last.action} ${last.instance}: ${last.reason}`,
    );
  }
  return ['', ...lines.map((line) => `  ${clean(line)}`)];
}

function stateCell(text: string): Cell {
  return { text, tone: ALARMING.has(text) ? 'alarm' : 'plain' };
}
