/**
 * Reduces the records of a run to the history of its agents' attempts, from which reputations are
 * computed. It does no I/O.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { isOutage, attemptVerdict } from '../core/attempt-verdict.ts';
import { parseLandingKeys } from '../../workspace/io/repository/landing.ts';
import { commitMessage } from '../../delivery/core/commit-message.ts';
import type { RunView } from '../../types.ts';
import { definitionHash, isCapability } from './card.ts';
import { taskShares } from './credit.ts';
import { inferSubject } from '../../../../migrations/features/runs/history/violation-subjects.ts';

/** The history of one run. It is saved to a file when the run is deleted. */
export interface RunHistory {
  readonly run: string;
  readonly startedAt: number;
  readonly baseBranch: string | null;
  readonly agents: readonly RecordedAgent[];
  readonly attempts: readonly AttemptHistory[];
}

export type RecordedAgent = Pick<work.AgentSpec, 'name' | 'definition' | 'card' | 'attemptPrice'>;

/**
 * An attempt that succeeded or failed. If `verdict` is null, its valid change lost to a rival's, or
 * only its cost counts.
 */
export interface AttemptHistory {
  /** Identifies the attempt, and is the same in a run and its forks. */
  readonly id: string;
  readonly task: string;
  readonly agent: string;
  readonly at: number;
  readonly verdict: 'success' | 'failure' | null;
  /**
   * Whether this is the agent's first attempt at this task, among the attempts that the history
   * includes.
   */
  readonly isFirst: boolean;
  /** Other agents that had failed at this task before this attempt. */
  readonly after: readonly string[];
  readonly capabilities: readonly string[];
  readonly cost: number | null;
  /**
   * Set if the attempt was paid for but says nothing about its agent's ability, such as a
   * reproduction or a merge conflict.
   */
  readonly isCostOnly?: true;
  readonly landing?: Landing;
}

/** Details of an attempt whose change landed. */
export interface Landing {
  readonly commit: string;
  /** The values of the commit's `Skein-Run` and `Skein-Task` trailers. */
  readonly key: string;
  readonly subject: string;
  /** The commit was authored between this time and the end of the attempt. */
  readonly since: number;
  /** Each agent's share of the credit for the task, by Shapley value. The shares sum to 1. */
  readonly shares: readonly { readonly agent: string; readonly share: number }[];
  /** Ids of the landed attempts of the tasks that this task depends on. */
  readonly builtOn: readonly string[];
  /** Ids of the landed attempts whose changes this attempt had to repair. Default: none. */
  readonly repaired?: readonly string[];
  /**
   * A possible repair that git must still confirm (repairs.ts). The attempt rewrote `paths`, which
   * no earlier task of this run had changed. It is confirmed if, at the commit `base`, all those
   * files were last written by changes of earlier runs. Those changes then count as repaired, and
   * so do this run's attempts in `ids`.
   */
  readonly suspected?: {
    readonly base: string;
    readonly paths: readonly string[];
    readonly ids: readonly string[];
  };
}

interface Landed {
  readonly id: string;
  readonly task: work.TaskRecord;
  readonly attempt: work.AttemptRecord;
}

export function extractRunHistory({ run, tasks }: RunView): RunHistory {
  const landings = new Map(
    tasks.flatMap((task) => {
      const landed = task.attempts.find(({ outcome }) => outcome === READY);
      return landed === undefined
        ? []
        : [[task.spec.id, { id: attemptId(run, task, landed), task, attempt: landed }] as const];
    }),
  );
  const attempts = tasks.flatMap((task) => {
    const tried = new Set<string>();
    const failed = new Set<string>();
    return task.attempts.flatMap((attempt): AttemptHistory[] => {
      const { agent, outcome, cost } = attempt;
      const verdict = isOutage(attempt) ? null : attemptVerdict(attempt);
      const isCostOnly = verdict === null && outcome !== 'outscored';
      if (isCostOnly && (cost ?? 0) === 0) return [];
      const entry: AttemptHistory = {
        id: attemptId(run, task, attempt),
        task: task.spec.id,
        agent,
        at: attempt.endedAt ?? attempt.startedAt,
        verdict,
        isFirst: !tried.has(agent),
        after: [...failed].filter((other) => other !== agent),
        capabilities: task.spec.capabilities ?? [],
        cost,
        ...(verdict === 'success'
          ? { landing: describeLanding(run, task, attempt, landings) }
          : {}),
      };
      if (isCostOnly) return [{ ...entry, isFirst: false, isCostOnly }];
      tried.add(agent);
      if (verdict === 'failure') failed.add(agent);
      return [entry];
    });
  });
  const { run: number, baseBranch = null, agents } = run.spec;
  return {
    run: number,
    startedAt: run.startedAt,
    baseBranch,
    agents: agents.map(recordedAgent),
    attempts,
  };
}

/** Validates the fields that would break the scoring or corrupt a score if they were damaged. */
export function isRunHistory(value: unknown): value is RunHistory {
  const isAmount = (amount: unknown): boolean =>
    typeof amount === 'number' && amount >= 0 && amount <= Number.MAX_SAFE_INTEGER;
  const areTexts = (texts: readonly unknown[]): boolean =>
    texts.every((text) => typeof text === 'string');
  const isLanding = ({
    commit,
    key,
    subject,
    since,
    shares,
    builtOn,
    repaired = [],
    suspected,
  }: Landing): boolean =>
    (suspected === undefined ||
      (/^[0-9a-f]+$/.test(suspected.base) &&
        areTexts(suspected.ids) &&
        suspected.paths.every((path) => !path.includes('\0')))) &&
    areTexts([commit, key, subject, ...builtOn, ...repaired]) &&
    isAmount(since) &&
    shares.every(({ share }) => isAmount(share));
  const isAttempt = ({
    id,
    task,
    agent,
    at,
    after,
    capabilities,
    cost,
    landing,
  }: AttemptHistory): boolean =>
    areTexts([id, task, agent, ...after]) &&
    capabilities.every(isCapability) &&
    [at, cost === null ? 0 : cost].every(isAmount) &&
    (landing === undefined || isLanding(landing));
  try {
    const { run, startedAt, baseBranch, agents, attempts } = value as RunHistory;
    // The branch name is passed to git as an argument.
    if (baseBranch !== null && (typeof baseBranch !== 'string' || /\p{Cc}/u.test(baseBranch))) {
      return false;
    }
    return (
      areTexts([run, ...agents.map(({ name }) => name)]) &&
      isAmount(startedAt) &&
      attempts.every(isAttempt)
    );
  } catch {
    return false; // a list or an object is missing
  }
}

/**
 * Derives an attempt's id. A fork copies these fields, so its attempts keep their ids. A later run
 * that reuses the run number has another start time, and so other ids.
 */
export function attemptId(
  run: work.RunRecord,
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
): string {
  return sha256Hex(
    JSON.stringify([run.startedAt, task.spec.id, attempt.fence, attempt.agent, attempt.startedAt]),
  ).slice(0, 20);
}

function recordedAgent({
  name,
  kind,
  argv,
  card,
  attemptPrice,
  ...recorded
}: work.AgentSpec): RecordedAgent {
  // `definition` is a hash of the agent's command or model. A shell agent without one gets it
  // here, because unrelated commands can share a default name.
  const definition =
    recorded.definition ??
    (kind === 'shell' ? definitionHash({ spec: argv.at(-1)!, args: [] }) : undefined);
  return {
    name,
    attemptPrice,
    ...(definition === undefined ? {} : { definition }),
    ...(card === undefined ? {} : { card }),
  };
}

function describeLanding(
  run: work.RunRecord,
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
  landings: ReadonlyMap<string, Landed>,
): Landing {
  const message = commitMessage({ run: run.spec, task: task.spec, attempt });
  const needed = task.spec.needs.flatMap((need) => landings.get(need) ?? []);
  return {
    commit: task.commit ?? '',
    key: parseLandingKeys(message).at(-1)!,
    subject: message.split('\n', 1)[0]!,
    since: attempt.startedAt,
    shares: taskShares(
      task,
      needed.flatMap((each) => (attemptVerdict(each.attempt) === 'success' ? each.task : [])),
    ),
    builtOn: needed.map(({ id }) => id),
    ...repairedBy(task, attempt, landings, run.spec.base),
  };
}

/**
 * Finds the earlier changes that this task had to repair. For example, task B's new test fails
 * because of a bug that task A landed, and B then lands with a fix in A's file.
 *
 * A repair is assumed if both of these hold:
 * - The last rejected attempt failed only the task's own checks or new tests.
 * - The landed attempt has the same edits, and also rewrites lines in further files.
 *
 * The changes that last touched those further files are blamed. A task that breaks an existing test
 * and then adapts it blames no other change.
 */
function repairedBy(
  { attempts }: work.TaskRecord,
  landed: work.AttemptRecord,
  landings: ReadonlyMap<string, Landed>,
  base: string,
): Pick<Landing, 'repaired' | 'suspected'> {
  const rejected = attempts.findLast(({ outcome }) => outcome === 'refused');
  if (rejected === undefined || landed.filesTotal > landed.files.length) return {};
  const isOwnCheck = (violation: work.Violation): boolean => {
    const subject = violation.subject ?? inferSubject(violation);
    return subject === 'own-check' || subject === 'new-test';
  };
  const causes = rejected.violations.filter(({ rule }) => rule !== 'green-turned-red');
  const isUnchangedInLanded = ({ path, added, removed }: work.FileChange): boolean =>
    landed.files.some(
      (file) => file.path === path && file.added === added && file.removed === removed,
    );
  if (
    causes.length === 0 ||
    !causes.every(isOwnCheck) ||
    !rejected.files.every(isUnchangedInLanded)
  ) {
    return {};
  }
  const touches = ({ files }: work.AttemptRecord, path: string): boolean =>
    files.some((file) => file.path === path);
  const endTime = ({ attempt }: Landed): number => attempt.endedAt ?? Infinity;
  const earlier = [...landings.values()]
    .filter((each) => endTime(each) <= (rejected.endedAt ?? 0))
    .toSorted((a, b) => endTime(b) - endTime(a));
  const extraFiles = landed.files.filter(({ path }) => !touches(rejected, path));
  // Blame nobody if one of the further files only gained lines, since new code rather than a repair
  // may have made the checks pass.
  if (extraFiles.some(({ removed }) => removed === 0)) return {};
  const causingIds = extraFiles.map(
    ({ path }) => earlier.find(({ attempt }) => touches(attempt, path))?.id,
  );
  const ids = [...new Set(causingIds.filter((id) => id !== undefined))];
  const paths = extraFiles.filter((_, i) => causingIds[i] === undefined).map(({ path }) => path);
  return paths.length === 0 ? { repaired: ids } : { suspected: { base, paths, ids } };
}
