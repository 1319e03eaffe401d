/**
 * Builds the results of ready tasks, which are passed to the tasks that depend on them. A result
 * uses only fields that are written when the task becomes ready, so it never changes. Also selects
 * the decisions of earlier attempts for a task's next one.
 */
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { truncateAfter } from '../../../core/kernel/truncate.ts';
import type { QueuedTask } from './task-states.ts';

const CHECKS_MAX = 20;
const EARLIER_MAX = 3;
const WHY_CHARS_MAX = 300;
// Limits on the total size of the results in one payload, which is stored as a record. See
// `dependencyResults`.
const WHOLE_CHARS_MAX = 32 * 1024;
const RESULTS_CHARS_MAX = 48 * 1024;

/** Returns the task's result, or null if it is not ready. Failing checks are listed first. */
export function readyTaskResult(task: work.TaskRecord): work.TaskResult | null {
  const { spec, state, commit, verdicts, verifiedBy = [] } = task;
  if (state !== READY || commit === null) return null;

  const checks = verdicts
    .toSorted((a, b) => Number(a.status === 'green') - Number(b.status === 'green'))
    .slice(0, CHECKS_MAX)
    .map(({ check, status }) => ({ check, status }));
  const change = task.landedChange ?? changeOfAttempt(task);

  const ready = task.attempts.find(({ outcome }) => outcome === READY);
  // The decisions of a resolved change were made before its conflict.
  const resolved = task.attempts.find(
    (attempt) => attempt.fence === ready?.resolves && attempt.outcome === 'conflict',
  );
  const decider = resolved?.decisionRecord?.status === 'stated' ? resolved : ready;
  const decisionRecord = decider?.decisionRecord;

  const result = {
    task: spec.id,
    title: spec.title,
    commit,
    ...change,
    checks,
    checksOmitted: verdicts.length - checks.length,
    verifiedBy,
  };
  return decisionRecord === undefined ? result : { ...result, decisionRecord };
}

/**
 * Returns the results of a task's dependencies. Once their total size exceeds `WHOLE_CHARS_MAX`,
 * further results are included without their lists of files, signatures, checks and decisions.
 * Beyond `RESULTS_CHARS_MAX`, the remaining results are only counted.
 */
export function dependencyResults(
  { needs, inherited }: work.TaskSpec,
  tasks: ReadonlyMap<string, work.TaskRecord>,
): work.Dependencies {
  const own = [...new Set(needs)]
    .flatMap((id) => tasks.get(id) ?? [])
    .flatMap((task) => readyTaskResult(task) ?? []);
  const all = [...own, ...(inherited?.results ?? [])];

  const results: work.TaskResult[] = [];
  let chars = 0;
  for (const whole of all) {
    const fitsWhole = chars + JSON.stringify(whole).length <= WHOLE_CHARS_MAX;
    const result = fitsWhole ? whole : withoutLists(whole);
    chars += JSON.stringify(result).length;
    if (chars > RESULTS_CHARS_MAX) break;
    results.push(result);
  }

  return {
    results,
    resultsOmitted: (inherited?.resultsOmitted ?? 0) + all.length - results.length,
  };
}

/** Adds to each task of a ready batch a summary of what its commit changed. */
export function withChanges(
  batch: readonly QueuedTask[],
  changes: work.LandedChanges = [],
): QueuedTask[] {
  return batch.map((task, at) =>
    changes[at] === undefined ? task : { ...task, landedChange: changes[at] },
  );
}

/** Returns the result with its decisions only counted. */
export function withoutDecisions(result: work.TaskResult): work.TaskResult {
  const { decisionRecord: record } = result;
  if (record === undefined) return result;
  return {
    ...result,
    decisionRecord: { ...record, decisions: [], omitted: record.omitted + record.decisions.length },
  };
}

/**
 * Returns the payload field with the decisions of these attempts, none of which became ready.
 * `before` is from earlier runs.
 */
export function earlierField(
  earlier: readonly work.AttemptRecord[],
  before?: work.AgentPayload['earlier'],
): Pick<work.AgentPayload, 'earlier'> {
  const own = earlier.flatMap((attempt): work.EarlierDecisions[] => {
    const { fence: attemptNumber, agent, decisionRecord } = attempt;
    if (decisionRecord?.status !== 'stated') return [];
    const why = whyNotReady(attempt);
    return [{ attempt: attemptNumber, agent, landed: false, why, decisionRecord }];
  });

  const all = [...(before?.attempts ?? []), ...own];
  if (all.length === 0) return {};

  const attempts = all.slice(-EARLIER_MAX);
  const omitted = (before?.omitted ?? 0) + all.length - attempts.length;
  return { earlier: { attempts, omitted } };
}

const WHY_NOT_READY: Partial<Record<work.AttemptRecord['outcome'], string>> = {
  'agent-failed': 'the agent failed',
  asked: 'the agent asked a question',
  conflict: 'its change had a merge conflict',
  continued: 'a reply arrived first',
  held: 'it was held for review',
  interrupted: 'it was interrupted',
  nothing: 'the agent proposed no change',
  outscored: 'another change was chosen',
  running: 'its run ended first',
  'sent-back': 'it was sent back',
};

function whyNotReady({ outcome, violations: [violation], failure }: work.AttemptRecord): string {
  let why = WHY_NOT_READY[outcome];
  if (outcome === 'agent-failed' && failure !== '') [why] = failure.split('\n');
  if (violation !== undefined) why ??= `rejected, ${violation.rule}: ${violation.detail}`;
  return truncateAfter(why ?? outcome, WHY_CHARS_MAX, ' [cut]');
}

function withoutLists(result: work.TaskResult): work.TaskResult {
  return withoutFiles(withoutDecisions(result));
}

/** Returns the result with its files, signatures and checks only counted. */
export function withoutFiles(result: work.TaskResult): work.TaskResult {
  return {
    ...result,
    files: [],
    filesOmitted: result.filesOmitted + result.files.length,
    signatures: [],
    signaturesOmitted: result.signaturesOmitted + result.signatures.length,
    checks: [],
    checksOmitted: result.checksOmitted + result.checks.length,
    verifiedBy: [],
  };
}

/**
 * Summarizes the change from the ready attempt. This is the fallback for a task whose record has
 * no summary, as when its commit could not be read. It lists the changed files, but not the
 * signatures of changed declarations.
 */
function changeOfAttempt({ attempts }: work.TaskRecord): work.LandedChange {
  const { files = [], filesTotal = 0 } =
    attempts.findLast(({ outcome }) => outcome === READY) ?? {};
  return {
    files: files.map(({ path, status }) => ({
      path,
      status: status === 'added' || status === 'deleted' ? status : 'modified',
    })),
    filesOmitted: filesTotal - files.length,
    signatures: [],
    signaturesOmitted: 0,
  };
}
