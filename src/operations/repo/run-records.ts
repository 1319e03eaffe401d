/**
 * Finds and reads the runs of a repository: from the host while a run is live, otherwise from its
 * store.
 */
import { existsSync } from 'node:fs';
import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../features/runs/contracts/index.ts';
import { NewerStoreError, StoreError } from '../../core/ports/store.ts';
import type { Places, StoreReading } from '../../runtime/embedded/index.ts';
import type { GitIo } from '../../features/runs/workspace/io/index.ts';
import { callHost } from '../../runtime/embedded/control/host-file.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import {
  claimedRuns,
  emptyRunClaimTime,
  readTombstone,
  workingTrees,
} from '../../features/runs/workspace/io/repository/run-claims.ts';
import { readStore } from '../../runtime/embedded/store/reading.ts';
import { writeAtomic } from '../../runtime/embedded/atomic-file.ts';
import { Halts } from '../../platform/halt/halts.ts';
import { nextStep } from '../../platform/next-step.ts';
import { refuse } from '../../platform/problem.ts';
import type { RunOutline } from './run-outline.ts';
import { runGauges, viewFromRecords } from '../../features/runs/projection.ts';
import { directorySize } from '../../features/runs/plan/disk-space.ts';
import type { Outcome, Problem } from '../../platform/types.ts';
import type {
  AgentMemory,
  LiveProcess,
  RunEvidence,
  RunReading,
  RunRow,
  RunView,
} from '../../features/runs/types.ts';
import type { ReviewSite } from '../../features/runs/delivery/review-run.ts';

/** The repository that the run operations work on, with its paths (`places`) and its halts. */
export interface Site {
  readonly io: GitIo;
  /** Absolute path of the top of the working tree. */
  readonly repository: string;
  /** False for a state directory outside git, where `repository` is only its parent. */
  readonly hasGit: boolean;
  readonly places: Places;
  readonly halts: Halts;
  /** The memory that agents use instead of the repository's. */
  readonly memory?: AgentMemory;
  /** The option `sandbox` of `openRuns`. */
  readonly sandbox?: boolean | undefined;
}

export interface StoredRun {
  /** The run and its tasks, as parsed from the records. */
  readonly view: RunView;
  /**
   * The raw records. `reading.owner` is the id of the process that has the store open, or null if
   * there is none.
   */
  readonly reading: StoreReading;
}

export const HOST_TIMEOUT_MS = 3000;
// A run without a record is reported as starting for this long, and as dead afterwards.
const STARTING_MS = 30_000;

/** Lists the runs, newest first. */
export async function listRuns(
  site: Site,
  isListed: (run: string) => boolean = () => true,
): Promise<readonly RunRow[]> {
  const claimed = await claimsWithoutDirectory(site);
  const runs = [...new Set([...(await storedRunNumbers(site)), ...claimed])].toSorted(
    (a, b) => Number(b) - Number(a),
  );
  const rows: RunRow[] = [];
  for (const run of runs.filter(isListed)) {
    const outline = await readOutline(site, run);
    const empty = { startedAt: 0, tasks: 0, landed: 0, branch: `skein/${run}` };
    // The directory names the run, even if its store is a copy of another's.
    rows.push(
      outline.ok
        ? { ...outline.value.row, run }
        : { run, phase: 'unreadable', reason: outline.problem.what, ...empty },
    );
  }
  return rows;
}

/** The runs that have a directory, newest first. */
export async function storedRunNumbers({ places }: Site): Promise<string[]> {
  const names = await readdir(join(places.home, 'runs')).catch(() => [] as string[]);
  return names
    .filter((name) => /^[1-9]\d{0,8}$/.test(name))
    .toSorted((a, b) => Number(b) - Number(a));
}

const loadCacheModules = () =>
  Promise.all([
    import('../../features/runs/history/reputation/archive.ts'),
    import('../../features/runs/history/run-cache.ts'),
  ]);
/** Kept, because even a repeated `import()` is slow for hundreds of runs. */
let cacheModules: ReturnType<typeof loadCacheModules> | undefined;

export async function readOutline(site: Site, run: string): Promise<Outcome<RunOutline>> {
  const [{ storeVersion }, { runCache }] = await (cacheModules ??= loadCacheModules());
  const version = storeVersion(site.places.store(run));
  const cache = runCache<RunOutline>(site.places, run, 'outline', version);
  const cached = cache.get();
  if (cached !== undefined) return { ok: true, value: cached };
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const isLive = stored.value.reading.owner !== null;
  const outline = await (
    await import('./run-outline.ts')
  ).outlineRun(site, stored.value.view, { version, isLive });
  // A process can die without a commit, so the version does not tell whether the run is still live.
  if (!isLive) cache.put(outline);
  return { ok: true, value: outline };
}

export async function readRun(site: Site, run: string): Promise<Outcome<RunReading>> {
  const disk = await diskUsage(site, run);
  const reply = await callHost(site.places.hostFile(run), { verb: 'status' }, HOST_TIMEOUT_MS);
  if (reply.kind === 'answer' && reply.answer.ok && reply.answer.view !== null) {
    const { view, asOf, processes } = reply.answer as unknown as {
      view: RunView;
      asOf: number;
      processes: LiveProcess[];
    };
    return { ok: true, value: { view, state: 'live', asOf, processes, disk } };
  }
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { view, reading } = stored.value;
  // A host that is starting or hung does not answer, but still owns the run.
  const state = reading.owner === null ? 'stored' : 'live';
  return { ok: true, value: { view, state, asOf: reading.asOf, processes: [], disk } };
}

export async function runMetrics(site: Site, run: string): Promise<Outcome<string>> {
  const reply = await callHost(site.places.hostFile(run), { verb: 'metrics' }, HOST_TIMEOUT_MS);
  if (reply.kind === 'answer' && reply.answer.ok) {
    return { ok: true, value: (reply.answer as unknown as { text: string }).text };
  }
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { formatPrometheus, Metrics } = await import('../../runtime/embedded/metrics.ts');
  const metrics = new Metrics();
  metrics.gauges(() => runGauges(stored.value.view));
  return { ok: true, value: formatPrometheus(metrics.read()) };
}

export async function runEvidence(
  site: Site,
  run: string,
  commits: readonly string[],
): Promise<RunEvidence> {
  const { readEvidence } = await import('../../features/runs/history/evidence.ts');
  return readEvidence(
    site.io,
    site.repository,
    site.places.store(run),
    site.places.witness,
    commits,
  );
}

export async function saveReport(site: Site, run: string, page: string): Promise<Outcome<string>> {
  const path = reportPath(site, run);
  try {
    await writeAtomic(path, page);
    return { ok: true, value: path };
  } catch (error) {
    return refuse({
      kind: 'missing',
      what: `the report of run ${run} could not be written: ${(error as Error).message}`,
      next: '',
    });
  }
}

export async function savedReport(site: Site, run: string): Promise<string | null> {
  const path = reportPath(site, run);
  return (await stat(path).catch(() => null)) === null ? null : path;
}

function reportPath(site: Site, run: string): string {
  return join(site.places.runDirectory(run), 'report.html');
}

export async function storedRun(site: Site, run: string): Promise<Outcome<StoredRun>> {
  const path = site.places.store(run);
  if ((await stat(path).catch(() => null)) === null) return missingRun(site, run);
  try {
    const reading = readStore(path);
    const view = viewFromRecords(reading.records);
    if (view === null) return await notStarted(site, run);
    return { ok: true, value: { view, reading } };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    const next =
      error instanceof NewerStoreError
        ? 'upgrade Skein; the run is intact'
        : `skein runs drop ${run} --force removes it; its commits stay on skein/${run} until then`;
    return refuse({
      kind: 'missing',
      what: `the records of run ${run} cannot be read: ${error.message}`,
      next,
    });
  }
}

/**
 * Returns what a command needs in order to act on one run: the repository, its paths, and a
 * function that reads the run's state.
 */
export function runAccess(site: Site, run: string): Omit<ReviewSite, 'open'> {
  const read: ReviewSite['read'] = async () => {
    const stored = await storedRun(site, run);
    return stored.ok
      ? { ok: true, value: { view: stored.value.view, live: stored.value.reading.owner !== null } }
      : stored;
  };
  return { repository: site.repository, places: site.places, read };
}

/** The runs that have a store, oldest first. */
export async function runsWithStore(site: Site): Promise<readonly string[]> {
  const runs = (await listRuns(site))
    .map(({ run }) => run)
    .filter((run) => existsSync(site.places.store(run)));
  return runs.toReversed();
}

export async function isKnownRun(site: Site, run: string): Promise<boolean> {
  if ((await stat(site.places.runDirectory(run)).catch(() => null)) !== null) return true;
  return (await claimsWithoutDirectory(site)).includes(run);
}

/**
 * The error for a run without a store: it is unknown, or was killed right after it got its number.
 */
export async function missingRun(
  site: Site,
  run: string,
): Promise<{ readonly ok: false; readonly problem: Problem }> {
  return (await isKnownRun(site, run)) ? notStarted(site, run) : unknownRun(site, run);
}

/** The run has a number but no record: it is starting now, or was killed while starting. */
async function notStarted(
  site: Site,
  run: string,
): Promise<{ readonly ok: false; readonly problem: Problem }> {
  const claimedAt = await emptyRunClaimTime(site.io, site.repository, run);
  if (claimedAt !== null && claimedAt > Date.now() - STARTING_MS) {
    return refuse({
      kind: 'refused',
      what: `run ${run} is still starting and has no record yet`,
      ...nextStep('show-run', run),
    });
  }
  return refuse({
    kind: 'refused',
    what: `run ${run} has no record: it never started, or its directory was removed`,

    next: `skein runs drop ${run}`,
  });
}

async function otherWorkingTrees(site: Site): Promise<readonly string[]> {
  if (!site.hasGit) return [];
  return (await workingTrees(site.io, site.repository)).filter((top) => top !== site.repository);
}

/**
 * Returns the run numbers that are reserved in git, but have no directory in any working tree of
 * the repository. A run reserves ("claims") its number by creating a ref.
 */
async function claimsWithoutDirectory(site: Site): Promise<readonly string[]> {
  if (!site.hasGit) return [];
  const claimed = (await claimedRuns(site.io, site.repository)).filter(
    (run) => !existsSync(site.places.runDirectory(run)),
  );
  const others = claimed.length === 0 ? [] : await otherWorkingTrees(site);
  return claimed.filter((run) =>
    others.every((top) => !existsSync(repositoryPlaces(top).runDirectory(run))),
  );
}

export async function diskUsage(site: Site, run: string): Promise<RunReading['disk']> {
  const free = await statfs(site.repository).then(
    (fs) => fs.bavail * fs.bsize,
    () => null,
  );
  return { usedBytes: await directorySize(site.places.workspaces(run)), freeBytes: free };
}

export function allRunAgents({
  agents,
  reviewer,
}: Pick<work.RunSpec, 'agents' | 'reviewer'>): readonly work.AgentSpec[] {
  return reviewer === undefined ? agents : [...agents, reviewer];
}

export function unknownRun(
  site: Site,
  run: string,
): { readonly ok: false; readonly problem: Problem } {
  if (run.startsWith('host/')) {
    return refuse({
      kind: 'usage',
      what: `there is no ledger ${run} in this state directory`,
      next: 'skein verify --all',
    });
  }
  const message = readTombstone(site.places.home, run);
  if (message === '') {
    return refuse({ kind: 'usage', what: `run ${run} was removed`, ...nextStep('list-runs') });
  }
  if (message !== null) {
    const where =
      'the fleet that started it can explain the work for as long as it keeps that history';
    return refuse({
      kind: 'usage',
      what: `run ${run} was removed`,
      details: [where],
      next: `skein explain ${message}`,
    });
  }
  return refuse({
    kind: 'usage',
    what: `there is no run ${run} in this repository`,
    ...nextStep('list-runs'),
  });
}

export function alreadyRunningProblem(
  run: string,
  pid: number | null,
): { readonly ok: false; readonly problem: Problem } {
  const who = pid === null ? 'another process' : `process ${pid}`;
  return refuse({
    kind: 'refused',
    what: `run ${run} is already running in ${who}`,
    ...nextStep('show-run', run),
  });
}
