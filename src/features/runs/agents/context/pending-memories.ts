/**
 * Stores the memory entries that wait for the outcome of an attempt, one file each. They are kept
 * out of the run's records and ledger, because they could not be erased from there. A file is
 * deleted once its entry is in the memory store ("learned"), so that no fork, restore or replay of
 * the run can store the entry again.
 */
import { randomUUID } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { isContender } from '../../core/records.ts';
import { syncPath, writeAtomic } from '../../../../runtime/embedded/atomic-file.ts';
import type { Places } from '../../../../runtime/embedded/places.ts';
import { proposalsDirectory } from '../../../memory/location.ts';

export interface PendingMemory {
  /** The path of its file, whose name is also its idempotency key. */
  readonly path: string;
  /**
   * Where the text comes from.
   * - `proposal`: a note that an agent wants to be remembered.
   * - `rejection`: a person's reason for rejecting a change.
   * - `objection`: the reviewer agent's reason for holding a change.
   * - `lesson`: why a check rejected the attempt before this one.
   */
  readonly kind: 'proposal' | 'rejection' | 'objection' | 'lesson';
  readonly task: string;
  /** The attempt number. */
  readonly fence: number;
  readonly author: string;
  readonly text: string;
  readonly tags?: readonly string[];
}

export async function addPending(
  { home }: Places,
  run: string,
  pending: Omit<PendingMemory, 'path'>,
): Promise<void> {
  const directory = join(proposalsDirectory(home), run);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  await writeAtomic(
    join(directory, `${Date.now()}-${randomUUID()}.json`),
    JSON.stringify(pending),
    { mode: 0o600, flush: true },
  );
  await syncPath(directory);
}

/** Returns the pending memories of a run, oldest first. */
export function readPending({ home }: Places, run: string): PendingMemory[] {
  const directory = join(proposalsDirectory(home), run);
  const paths = namesIn(directory).flatMap((name) =>
    name.endsWith('.json') ? join(directory, name) : [],
  );
  return paths.flatMap((path) => {
    try {
      return { ...(JSON.parse(readFileSync(path, 'utf8')) as PendingMemory), path };
    } catch {
      return []; // another process has learned or erased it meanwhile
    }
  });
}

export function runsWithPending({ home }: Places): string[] {
  return namesIn(proposalsDirectory(home)).filter((run) => /^\d+$/.test(run));
}

/**
 * Decides whether to learn or drop a pending entry, or to wait.
 * - An objection is always learned.
 * - A rejection is learned once the run has recorded it.
 * - A lesson is learned if any change for its task lands.
 * - A proposal is learned if its attempt's change lands. That includes landing through later
 *   attempts that continue it.
 *
 * `learn` and `drop` are final, so any process may act on the result, provided that it read `task`
 * after the entry's file.
 */
export function pendingMemoryAction(
  { kind, fence: attemptNumber }: PendingMemory,
  task: work.TaskRecord | undefined,
): 'learn' | 'wait' | 'drop' {
  if (kind === 'objection') return 'learn';
  if (task === undefined || task.fence < attemptNumber) return 'wait';
  if (kind === 'lesson') {
    if (
      task.attempts.some((attempt) => attempt.fence >= attemptNumber && attempt.outcome === READY)
    ) {
      return 'learn';
    }
    return task.state === 'failed' || task.state === READY ? 'drop' : 'wait';
  }
  const [proposingAttempt, ...later] = task.attempts
    .filter((attempt) => attempt.fence >= attemptNumber)
    .toSorted((a, b) => a.fence - b.fence);
  if (proposingAttempt?.fence !== attemptNumber) return 'drop';
  if (kind === 'rejection') {
    if (proposingAttempt.violations.some(({ rule }) => rule === 'rejected-in-review')) {
      return 'learn';
    }
    return proposingAttempt.outcome === 'held' ? 'wait' : 'drop';
  }
  // Follow the chain of continued attempts to its end. If there is none yet, the next attempt has
  // still to start.
  const sequels = later.filter(
    ({ role, isEarly, slot }) => role === undefined && !isEarly && slot === proposingAttempt.slot,
  );
  const last = [proposingAttempt, ...sequels].find((attempt) => !isContinued(attempt));
  if (last?.outcome === READY) return 'learn';
  if (last !== undefined && isContender(last)) return 'wait';
  return task.state !== 'failed' &&
    ['running', 'candidate', 'held', 'asked'].includes(last?.outcome ?? 'running')
    ? 'wait'
    : 'drop';
}

/**
 * Whether the next attempt continues this attempt's change and agent session, without the change
 * having been rejected.
 */
export function isContinued({ outcome, resumable }: work.AttemptRecord): boolean {
  return resumable === true && ['interrupted', 'asked', 'continued'].includes(outcome);
}

/**
 * Records the ids of the memory entries that the run received or produced. The run's transcripts
 * may quote those entries, so erasing one must be able to find the run.
 */
export function noteUse(places: Places, run: string, ids: readonly string[]): void {
  if (ids.length > 0) {
    appendFileSync(join(places.runDirectory(run), 'memories'), `${ids.join('\n')}\n`);
  }
}

/** Returns the runs that used one of these memories, or any memory if `ids` is null. */
export function runsThatUsed(home: string, ids: readonly string[] | null): string[] {
  return namesIn(join(home, 'runs')).filter((run) => {
    const path = join(home, 'runs', run, 'memories');
    const used = existsSync(path) ? readFileSync(path, 'utf8').split('\n') : [];
    return ids === null ? used.length > 0 : ids.some((id) => used.includes(id));
  });
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory).toSorted();
  } catch (error) {
    if (!['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    return [];
  }
}
