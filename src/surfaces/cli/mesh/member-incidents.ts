/** `skein mesh conflicts`, `resolve`, `incidents` and `report` for a running fleet. */
import { writeFile } from 'node:fs/promises';
import { plural } from '../../../core/kernel/plural.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import type { FleetConnection } from '../../../features/fleet/index.ts';
import type { History } from '../../../features/fleet/mesh/history.ts';
import {
  ARRIVAL_MS_MAX,
  ARRIVAL_STEP_MS,
  formatIncident,
  type Incident,
  listArrivals,
  listIncidents,
} from '../../../features/fleet/mesh/incidents.ts';
import { meshKpis } from '../../../features/fleet/mesh/reports.ts';
import { fleetMeshPage } from '../../report/fleet-mesh-page.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { withFleet } from '../fleet/running-fleet.ts';
import type { MeshHealth } from './members.ts';
import { printFindings } from './findings.ts';

const LINES_MAX = 50;
const LOG_HOURS = 24;
const HOUR_MS = 3_600_000;

/** `target` is the name of a member, or of a sector for open conflicts. */
export function printConflicts(
  target: string | undefined,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const hours = flags.number('hours') ?? LOG_HOURS;
    if (hours > LOG_HOURS && !flags.on('open')) {
      return usage(
        `a fleet keeps its conflict log for ${LOG_HOURS} hours`,
        `skein mesh conflicts --hours ${LOG_HOURS}`,
      ).problem;
    }

    const [history, health] = await readMesh(connection);
    const type = flags.text('type')?.toUpperCase().replaceAll('-', '_');
    const since = surface.now() - (flags.number('hours') ?? Infinity) * HOUR_MS;
    const isWanted = (at: number, conflict: string | undefined, ...names: string[]): boolean =>
      at >= since &&
      (type ?? conflict) === conflict &&
      (target === undefined || target === 'mesh' || names.includes(target));

    const open = health.conflicts.filter((each) =>
      isWanted(each.at, each.type, each.member, each.sector),
    );
    const { incidents, omitted } = listIncidents(history);
    if (
      target !== undefined &&
      target !== 'mesh' &&
      !(await isKnownName(target, connection, health, incidents))
    ) {
      const what = `the fleet ${connection.fleet.name} has no member or sector "${target}"`;
      return { kind: 'missing', what, details: [], next: 'skein mesh members' };
    }

    const events = incidents.filter(
      ({ at, conflict, name }) => conflict !== undefined && isWanted(at, conflict, name),
    );
    const reported = events.filter(({ kind }) => kind === 'conflict' || kind === 'contradicted');
    const log = flags.on('open') ? [] : events;

    const texts = [
      ...open.map(formatOpenConflict),
      ...incidentTexts(log, flags.on('open') ? 0 : omitted),
    ];
    const logged = flags.on('open') ? '' : `, and ${reported.length} reported in ${hours} h`;
    const title = plural(open.length, 'open conflict') + logged;
    return print('conflicts', connection, [title, ...texts], { open, log, omitted }, surface, json);
  });
}

export function resolveConflict(
  member: string,
  note: string,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    await createMeshClient(connection).resolve(member, note);
    return print(
      'resolve',
      connection,
      [`resolved the conflict of ${member}, and ended its quarantine`],
      { member },
      surface,
      json,
    );
  });
}

export function printIncidents(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const { incidents, omitted } = listIncidents(await readHistory(connection));
    const title = `${plural(incidents.length + omitted, 'incident')} in 24 h`;
    return print(
      'incidents',
      connection,
      [title, ...incidentTexts(incidents, omitted)],
      { incidents, omitted },
      surface,
      json,
    );
  });
}

export function writeReport(file: string, flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const [history, health] = await readMesh(connection);
    const { name: fleet } = connection.fleet;
    const { incidents, omitted } = listIncidents(history);
    const page = fleetMeshPage({
      ...health,
      fleet,
      at: surface.now(),
      kpis: meshKpis(history).rows,
      arrivals: { bins: listArrivals(history), stepMs: ARRIVAL_STEP_MS, limitMs: ARRIVAL_MS_MAX },
      conflicts: health.conflicts.map(formatOpenConflict),
      incidents: incidentTexts(incidents, omitted),
    });

    await writeFile(file, page);
    emit(surface, json, { schema: 'skein.mesh-report.v1', file, fleet }, () => [file]);
    return 0;
  });
}

/** A member that has left is known for as long as it has an incident. */
async function isKnownName(
  target: string,
  connection: FleetConnection,
  { sectors, conflicts }: MeshHealth,
  incidents: readonly Incident[],
): Promise<boolean> {
  const isTarget = ({ name }: { readonly name: string }): boolean => name === target;
  if (
    sectors.some(isTarget) ||
    incidents.some(isTarget) ||
    conflicts.some(({ member }) => member === target)
  ) {
    return true;
  }
  return (await createMeshClient(connection).members()).some(isTarget);
}

function readHistory(connection: FleetConnection): Promise<History> {
  return connection.request({ op: 'mesh-2', do: 'history' }) as Promise<History>;
}

function readMesh(connection: FleetConnection): Promise<[History, MeshHealth]> {
  return Promise.all([readHistory(connection), createMeshClient(connection).status()]);
}

function formatOpenConflict({
  member,
  type,
  detail,
  escalatedAt,
}: MeshHealth['conflicts'][number]): string {
  return `${escalatedAt === undefined ? 'open' : 'escalated'}: ${member}, ${type}: ${detail}`;
}

function incidentTexts(incidents: readonly Incident[], omitted: number): string[] {
  const texts = incidents.map(
    (incident) => `${new Date(incident.at).toISOString()}  ${formatIncident(incident)}`,
  );
  return omitted === 0
    ? texts
    : [...texts, `${plural(omitted, 'further incident')} came too fast to be listed`];
}

function print(
  command: string,
  { fleet }: FleetConnection,
  [title, ...texts]: readonly string[],
  data: object,
  surface: Surface,
  json: boolean,
): ExitCode {
  const more =
    texts.length > LINES_MAX ? [`and ${texts.length - LINES_MAX} more; --json lists all`] : [];
  const says = [
    { text: `fleet ${fleet.name}: ${title}`, tone: 'strong' } as const,
    ...[...texts.slice(0, LINES_MAX), ...more].map((text) => ({ text, tone: 'plain' }) as const),
  ];
  printFindings(command, { fleet: fleet.name, says, data }, surface, json);
  return 0;
}
