/**
 * Compares the checks of a pull request with the same jobs on its base, so that a change is not
 * blamed for the base's failures.
 */
import type { CommitCheck } from './types.ts';

/**
 * How far back a job's newest result is looked for. A failure justifies more requests, because it
 * may cost a round.
 */
const COMMITS_FOR_FAILURE_MAX = 10;
const COMMITS_FOR_OTHERS_MAX = 2;
/**
 * GitHub Actions and Gitea Actions name a job after its event too, which differs between a pull
 * request and its base.
 */
const EVENT_SUFFIX = / \((?:push|pull_request\w*|merge_group)\)$/;

export interface BaseHistory {
  /** The newest commit of the base. */
  readonly head: string;
  /** The commit of the base that the pull request is based on. */
  readonly forkPoint: string;
  readonly checks: (commit: string) => Promise<readonly CommitCheck[]>;
  /**
   * The first parent, or null. Other parents are commits of merged branches, whose results are not
   * the base's.
   */
  readonly parent: (commit: string) => Promise<string | null>;
}

/**
 * Sets `onBase`. Call it after setting `isRequired`. It reads nothing if no decision depends on the
 * base.
 */
export async function withBaseResults(
  checks: readonly CommitCheck[],
  history: BaseHistory,
): Promise<CommitCheck[]> {
  const base = { ...history, checks: memoize(history.checks), parent: memoize(history.parent) };
  const hasRequired = checks.some(({ isRequired }) => isRequired === true);
  const compared: CommitCheck[] = [];
  for (const check of checks) {
    const isAwaited = !hasRequired && (check.state === 'pending' || check.state === 'cancelled');
    const onBase =
      check.state === 'failed' || isAwaited ? await findBaseResult(check, base) : undefined;
    compared.push(onBase === undefined ? check : { ...check, onBase });
  }
  return compared;
}

/** Calls `read` once for each key. */
export function memoize<T>(read: (key: string) => Promise<T>): (key: string) => Promise<T> {
  const results = new Map<string, Promise<T>>();
  return (key) => {
    if (!results.has(key)) results.set(key, read(key));
    return results.get(key)!;
  };
}

async function findBaseResult(
  check: CommitCheck,
  base: BaseHistory,
): Promise<CommitCheck['onBase']> {
  const job = check.name.replace(EVENT_SUFFIX, '');
  const readStates = async (commit: string): Promise<CommitCheck['state'][]> =>
    (await base.checks(commit)).flatMap(({ name, state }) =>
      name.replace(EVENT_SUFFIX, '') === job ? state : [],
    );
  const isFailed = check.state === 'failed';
  let isRunning = false;
  let commit: string | null = base.head;
  for (
    let left = isFailed ? COMMITS_FOR_FAILURE_MAX : COMMITS_FOR_OTHERS_MAX;
    commit !== null;
    left--
  ) {
    const states = await readStates(commit);
    if (states.includes('failed')) return 'failed';
    isRunning ||= states.includes('pending');
    if (states.includes('passed')) {
      if (isFailed && (await readStates(base.forkPoint)).includes('failed')) return 'fixed';
      break;
    }
    commit = left > 1 ? await base.parent(commit) : null;
  }
  return isFailed && isRunning ? 'pending' : undefined;
}
