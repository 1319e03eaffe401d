/**
 * Shows the conflicts, incidents and unfinished work that a standalone mesh of a release up to
 * 0.7.0 has left.
 */
import { resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { printFindings } from '../../../surfaces/cli/mesh/findings.ts';
import type { Parsed } from '../../../surfaces/shared/flags.ts';
import { resolveHome } from '../../../surfaces/shared/home.ts';
import { iso } from '../../../surfaces/shared/iso-time.ts';
import { type Surface, wantsJson } from '../../../surfaces/shared/surface.ts';
import { findMeshStores } from '../../operations/ledger/mesh-stores.ts';
import {
  isMeshBackup,
  type MeshRecords,
  readMeshBackup,
  readMeshStore,
  type StoredConflict,
} from '../../operations/ledger/mesh-records.ts';

const HOUR_MS = 3_600_000;

type Command = 'conflicts' | 'incidents';

interface Listing {
  readonly title: string;
  readonly lines: readonly string[];
  readonly data: object;
}

/**
 * Prints the records of the store or backup that `target` names. If there is no fleet to ask, the
 * default is every such store. Returns false if the command is meant for a fleet.
 */
export async function printStandaloneMesh(
  command: Command,
  target: string | undefined,
  flags: Parsed,
  surface: Surface,
): Promise<boolean> {
  const sources = await selectSources(command, target, flags, surface);
  if (sources.length === 0) return false;

  const listings = sources.map(([name, records]) => ({
    name,
    ...(command === 'conflicts'
      ? listConflicts(records, flags, surface.now())
      : listIncidents(records)),
  }));
  const says = listings.flatMap(({ name, title, lines }) => [
    { text: `standalone ${name}: ${title}`, tone: 'strong' } as const,
    ...lines.map((text) => ({ text })),
  ]);
  const meshes = listings.map(({ name, data }) => ({ name, ...data }));
  printFindings(
    command,
    { fleet: null, says, data: { meshes } },
    surface,
    wantsJson(surface, flags.on('json')),
  );
  return true;
}

/** Such a file has no ledger and nothing that could run, so it is read in place. */
export function refuseMeshBackup(file: string, surface: Surface): void {
  if (!isMeshBackup(resolve(surface.cwd, file))) return;
  throw new ProblemError({
    kind: 'usage',
    what: `${file} is the backup of a standalone mesh, which is read without a restore`,
    next: `skein mesh conflicts ${shellWord(file)}; skein mesh incidents ${shellWord(file)}`,
  });
}

async function selectSources(
  command: Command,
  target: string | undefined,
  flags: Parsed,
  surface: Surface,
): Promise<readonly (readonly [name: string, MeshRecords])[]> {
  if (flags.text('fleet') !== null || flags.text('store') !== null) return [];
  const stores = findStores(flags, surface);

  if (target !== undefined && target !== 'mesh') {
    const store = stores.get(target);
    if (store !== undefined) return [[target, readMeshStore(store)]];
    const file = resolve(surface.cwd, target);
    return isMeshBackup(file) ? [[target, readMeshBackup(file)]] : [];
  }

  const { hasFleet } = await import('../../../surfaces/cli/mesh/members.ts');
  if (stores.size > 0 && (await hasFleet(flags, surface))) {
    for (const name of stores.keys()) {
      surface.stderr.write(
        `note: for those of the standalone mesh: skein mesh ${command} ${name}\n`,
      );
    }
    return [];
  }
  return [...stores].map(([name, path]) => [name, readMeshStore(path)]);
}

function findStores(flags: Parsed, surface: Surface): ReadonlyMap<string, string> {
  const home = resolveHome(flags, surface);
  return home.ok ? findMeshStores(home.value) : new Map();
}

function listConflicts(records: MeshRecords, flags: Parsed, now: number): Listing {
  const type = flags.text('type')?.toUpperCase().replaceAll('-', '_');
  const since = now - (flags.number('hours') ?? Infinity) * HOUR_MS;
  const conflicts = records.conflicts.filter(
    (each) =>
      each.at >= since &&
      each.type === (type ?? each.type) &&
      (each.settled === null || !flags.on('open')),
  );

  const open = conflicts.filter(({ settled }) => settled === null);
  return {
    title: `${plural(conflicts.length, 'conflict')}, ${open.length} open`,
    lines: conflicts.map(formatConflict),
    data: { conflicts },
  };
}

function formatConflict({ at, agent, type, expected, received, settled }: StoredConflict): string {
  const state = settled === null ? 'open' : `resolved by ${settled.by}: ${settled.how}`;
  return `${iso(at)}  agent ${agent}, ${type}: expected ${expected}, received ${received}; ${state}`;
}

function listIncidents({ incidents, jobs, interrupted }: MeshRecords): Listing {
  const unfinished = jobs.filter((job) => job.ended_at === null);
  const lines = [
    ...unfinished.map(
      ({ at, job, capability, text }) =>
        `${iso(at)}  job ${job} (${capability}) is unfinished: ${text}`,
    ),
    ...interrupted.map(
      (operation) =>
        `the operation ${operation} was interrupted: some agents may have committed it`,
    ),
    ...incidents.map(
      ({ at, where, failure, agents, done }) =>
        `${iso(at)}  ${where}, ${failure}, ${plural(agents, 'agent')}: ${done}`,
    ),
  ];
  const title = `${plural(incidents.length, 'incident')}, ${plural(unfinished.length, 'unfinished job')}`;
  return { title, lines, data: { incidents, jobs, interrupted } };
}
