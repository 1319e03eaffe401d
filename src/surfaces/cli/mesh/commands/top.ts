/**
 * `skein top` for a running fleet. It reads the totals of each sector, cluster and agent, and lists
 * no members.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { FleetConnection } from '../../../../features/fleet/index.ts';
import type { FlowStatus } from '../../../../features/fleet/engine/index.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, streamStyle, type Surface } from '../../../shared/surface.ts';
import { clean, type Style, table } from '../../../shared/terminal.ts';
import { withFleet } from '../../fleet/running-fleet.ts';
import { Painter } from '../../run/progress.ts';
import { clusterLines, healthLines, type MeshHealth } from '../members.ts';

const REFRESH_MS = 1_000;

interface Snapshot extends Pick<FlowStatus, 'agents' | 'budget'> {
  readonly fleet: string;
  readonly at: number;
  readonly health: MeshHealth;
}

export function topCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('top', flags, surface, async (connection, json) => {
    if (json || flags.on('once')) {
      const snapshot = await readSnapshot(connection, surface);
      emit(surface, json, { schema: 'skein.mesh-top.v1', ...snapshot }, (style) =>
        snapshotLines(snapshot, style),
      );
      return 0;
    }
    const painter = new Painter((text) => surface.stdout.write(text));
    const style = streamStyle(surface, surface.stdout);
    const stopped = new AbortController();
    const stopListening = surface.onSignal(() => stopped.abort());
    let wake = (): void => {};
    const stopTicking = surface.every(REFRESH_MS, () => wake());
    stopped.signal.addEventListener('abort', () => wake());
    try {
      while (!stopped.signal.aborted) {
        const tick = new Promise<void>((resolve) => (wake = resolve));
        const lines = snapshotLines(await readSnapshot(connection, surface, stopped.signal), style);
        // Lines that scroll out of the terminal cannot be redrawn.
        const rowsMax = Math.max(3, surface.stdout.rows - 2);
        const more = `and ${lines.length - rowsMax} more lines; --once prints all`;
        painter.paint([], lines.length > rowsMax ? [...lines.slice(0, rowsMax), more] : lines);
        await tick;
      }
    } catch (error) {
      if (!stopped.signal.aborted) throw error;
    } finally {
      stopTicking();
      stopListening();
    }
    return 0;
  });
}

async function readSnapshot(
  connection: FleetConnection,
  surface: Surface,
  signal?: AbortSignal,
): Promise<Snapshot> {
  const [health, { agents, budget }] = await Promise.all([
    connection.request({ op: 'mesh', do: 'status' }, signal) as Promise<MeshHealth>,
    connection.request({ op: 'status' }, signal),
  ]);
  return { fleet: connection.fleet.name, at: surface.now(), health, agents, budget };
}

function snapshotLines({ fleet, health, agents, budget }: Snapshot, style: Style): string[] {
  const section = (
    header: readonly string[],
    rows: readonly (readonly (string | number)[])[],
  ): string[] => {
    const cells = [header, ...rows].map((row, i) =>
      row.map((cell) => ({ text: clean(String(cell)), tone: i === 0 ? 'dim' : 'plain' }) as const),
    );
    return rows.length === 0 ? [] : table(style, cells, [0]);
  };
  const spent =
    budget && `spent ${budget.used.tokens} tokens and ${budget.used.usd.toFixed(2)} USD`;
  return [
    style.paint(
      'strong',
      `fleet ${fleet}: mode ${health.mode}, ${health.active} of ${plural(health.members, 'member')} active`,
    ),
    ...(spent === null
      ? []
      : [
          budget?.exhausted === true
            ? style.paint('alarm', `${spent}: the budget is exhausted`)
            : spent,
        ]),
    ...healthLines(health).map((line) => style.paint('alarm', clean(line))),
    ...section(
      ['sector', 'members', 'active', 'quarantined', 'lost', 'clusters', 'breaker'],
      health.sectors.map((one) => [
        one.name,
        one.members,
        one.active,
        one.quarantined,
        one.lost,
        one.clusters,
        one.breaker,
      ]),
    ),
    ...section(
      ['agent', 'queued', 'running', 'waiting', 'completed', 'failed'],
      agents.map((one) => [
        one.name,
        one.waiting,
        one.running,
        one.suspended,
        one.done,
        one.given_up,
      ]),
    ),
    ...clusterLines(
      health.sectors.flatMap(({ clusterSummaries = [] }) => clusterSummaries),
      style,
    ),
  ];
}
