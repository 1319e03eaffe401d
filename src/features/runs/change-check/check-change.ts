/**
 * Judges a change with the activities of a run, and writes nothing to the user's repository: git
 * objects go to a private git directory, and state goes to Skein's cache. Cached check results are
 * shared with the repository's runs.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Halts } from '../../../platform/halt/halts.ts';
import { registerCheck } from '../../../platform/halt/running-checks.ts';
import { haltsOfOtherTrees } from '../../../platform/halt/working-trees.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Problem } from '../../../platform/types.ts';
import { type Lock, lockFile } from '../../../runtime/embedded/file-lock.ts';
import { isHaltPending } from '../../../runtime/embedded/halt/pending.ts';
import {
  ActivityError,
  createStateDirectory,
  direct,
  InterruptedError,
  type Places,
  repositoryPlaces,
} from '../../../runtime/embedded/index.ts';
import { createUnrecordedRun, removeRunDirectories } from '../workspace/unrecorded-run-files.ts';
import { readCommit } from '../workspace/io/repository/commits.ts';
import { repositoryAt, withRepository } from '../workspace/io/repository/git.ts';
import { createPrivateRepository, snapshotWorkingTree } from './private-repository.ts';
import { openReportCache } from './report-cache.ts';
import type { CheckJob, CheckReport } from './types.ts';
import { hasHaltRecord } from '../../../runtime/embedded/halt/copy.ts';

const CONCURRENT_CHECKS_MAX = 256;
const HALT_POLL_MS = 200;
const INTERRUPTED: Problem = {
  kind: 'policy',
  what: 'the check was interrupted',
  details: [],
  next: 'repeat the command',
};

/**
 * Throws `ProblemError` if the check is halted or interrupted, or if nothing can judge the change.
 */
export async function checkChange(job: CheckJob): Promise<CheckReport> {
  const registration = registerCheck(job.request.cwd);
  return checkUntilHalted(job, registration).finally(registration.leave);
}

async function checkUntilHalted(
  job: CheckJob,
  registration: ReturnType<typeof registerCheck>,
): Promise<CheckReport> {
  const repository = job.request.cwd;
  const shared = repositoryPlaces(repository);
  const places = repositoryPlaces(repository, process.env, join(dirname(shared.verdicts), 'check'));
  const scopes: string[] = [];
  const readHalt = haltReader(shared, scopes);
  const halted = await readHalt();
  if (halted !== null) throw new ProblemError(halted);

  createStateDirectory(places.home);
  const { run, lock } = claimRunName(places);
  const stop = new AbortController();
  const signal = AbortSignal.any([
    stop.signal,
    ...(job.options.signal === undefined ? [] : [job.options.signal]),
  ]);
  const watching = waitForHalt(readHalt, signal).finally(() => stop.abort());
  try {
    // A killed check left it.
    if (existsSync(places.runDirectory(run))) await removeRunDirectories(run, places);
    await createUnrecordedRun(run, places);

    const io = { exec: direct, signal };
    const own = createPrivateRepository(
      await repositoryAt(io, repository),
      join(places.workspaces(run), 'repository.git'),
    );
    const { commit } = job.range.change;
    const change =
      commit === null
        ? await snapshotWorkingTree(io, own)
        : {
            tree: (await readCommit(io, commit, { cwd: repository, asUser: true })).tree,
            nested: [],
          };

    const cache = await openReportCache(places, job, change);
    const cached = await cache.get();
    signal.throwIfAborted();
    if (cached !== null) return cached;

    // The activities take longer to load than a cached report takes to find.
    const { judgeChange } = await import('./judge-change.ts');
    const prepared = await job.prepare();
    if (prepared.spec.reviewer !== undefined) {
      scopes.push(
        ...(await import('../halt-scopes.ts')).haltScopes(prepared.spec, [prepared.spec.reviewer]),
      );
      registration.setScopes(scopes);
      const refusal = await readHalt();
      if (refusal !== null) throw new ProblemError(refusal);
    }
    const report = await withRepository(own, () =>
      judgeChange({ places, run, gitObjectDirectory: own.objects, signal }, job, prepared, change),
    );

    signal.throwIfAborted(); // a program that was stopped may have looked like a failure
    await cache.put(
      report,
      prepared.spec.checks.map(({ directory }) => directory),
    );
    return report;
  } catch (error) {
    if (signal.aborted) throw new ProblemError((await watching) ?? INTERRUPTED);
    if (error instanceof InterruptedError) {
      throw new ProblemError({ kind: 'policy', what: error.message, next: INTERRUPTED.next });
    }
    throw error instanceof ActivityError
      ? new ProblemError({
          kind: 'missing',
          what: error.message,
          next: 'fix the cause, then repeat the command',
        })
      : error;
  } finally {
    stop.abort();
    await watching;
    registration.leave(); // a halt need not wait for the removal of large checkouts
    await removeRunDirectories(run, places).finally(() => lock.close());
  }
}

/**
 * Takes the first name that no other check is using. The name is part of the path of each checkout,
 * and build caches such as Go's only hit if that path is the same as last time.
 */
function claimRunName({ home }: Places): { readonly run: string; readonly lock: Lock } {
  const locks = join(home, 'locks');
  mkdirSync(locks, { recursive: true });
  for (let slot = 0; slot < CONCURRENT_CHECKS_MAX; slot += 1) {
    const lock = lockFile(join(locks, String(slot)), 0);
    if (lock !== null) return { run: `checking-${slot}`, lock };
  }
  const what = `no lock in ${locks} is free: ${CONCURRENT_CHECKS_MAX} checks are running, or its files cannot be written`;
  throw new ProblemError({
    kind: 'missing',
    what,
    next: 'wait for the other checks, or correct the permissions or the space on that disk',
  });
}

/**
 * The halt record is polled, because registering in it like a run would create or modify `.skein`.
 */
function haltReader(places: Places, scopes: readonly string[]): () => Promise<Problem | null> {
  const halts = new Halts(places);
  const mayBeHalted = (): boolean =>
    hasHaltRecord(places.haltRecord) ||
    isHaltPending(places.haltRecord) ||
    haltsOfOtherTrees(places.home).length > 0;
  return async () => (mayBeHalted() ? halts.refusal(scopes) : null);
}

/** Resolves with the first halt, or with null once `signal` aborts. */
async function waitForHalt(
  readHalt: () => Promise<Problem | null>,
  signal: AbortSignal,
): Promise<Problem | null> {
  while (await sleep(HALT_POLL_MS, true, { signal }).catch(() => false)) {
    const halted = await readHalt().catch((error: unknown): Problem => {
      return {
        ...INTERRUPTED,
        what: `the halt record cannot be read: ${(error as Error).message}`,
      };
    });
    if (halted !== null) return halted;
  }
  return null;
}
