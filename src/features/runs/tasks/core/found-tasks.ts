/**
 * Builds the tasks that Skein finds itself: one for each check that fails on the base commit, and
 * those reported by probes (a goal's programs that inspect the repository). It gives them unique
 * ids and keeps them within the run's limits, but does not start them.
 */
import { work } from '../../contracts/index.ts';

export const TASKS_MAX = 10_000; // tasks in one run
const FOUND_MAX = 500; // tasks from one probe
const RIVALS_MAX = 16; // agents that compete on one task
const ID_MAX = 180; // leaves room for a numeric suffix
const SLUG_MAX = 60;
const TEXT_MAX = 8_000;
// With `MEASURES_CHARS`, `NOTES_CHARS` and the task ids, a probe's result fits in a 256 KiB record.
const FINDINGS_CHARS = 96 * 1024;
const MEASURES_CHARS = 32 * 1024;
const NOTES_CHARS = 16 * 1024;

/**
 * Creates a repair task for each check that fails or times out on the base commit. Checks in which
 * the same tests fail share one task. `red` has the output lines of the failing checks.
 */
export function tasksForFailingChecks(
  baseline: Pick<work.BaselineResult, 'verdicts'>,
  red: NonNullable<work.BaselineResult['red']>,
): work.TaskSpec[] {
  const failing = baseline.verdicts.filter(
    ({ status }) => status === 'red' || status === 'timed-out',
  );
  const found: work.TaskSpec[] = [];
  const covered = new Set<string>();
  for (const verdict of failing) {
    const { check, cause, failed } = verdict;
    if (covered.has(check)) continue;

    const namesFailingTests = failed > 0 && cause !== '';
    const others = failing
      .filter((other) => namesFailingTests && other.check !== check && other.cause === cause)
      .map((other) => other.check);
    for (const other of others) covered.add(other);

    let title = `make \`${check}\` pass`;
    let text = `\`${check}\` ${describeFailure(verdict)} on the base commit.`;
    if (others.length > 0) {
      title += `; the same tests fail in ${formatCount(others.length, 'more check')}`;
      text += ` The same tests fail in ${others.join(', ')}.`;
    }
    const lines = red.find((output) => output.check === check)?.lines ?? [];
    text += ` Repair the code, not the check.\n\n${lines.join('\n')}`;

    found.push({
      id: uniqueId(`red-${slug(check)}`, (id) => found.some((task) => task.id === id)),
      title,
      text: text.trim().slice(0, TEXT_MAX),
      needs: [],
      claims: [],
      checks: [],
      agent: null,
      estimate: 0,
      // No person requested the task, so it does not affect the run's exit code.
      given: false,
      ...work.WITHOUT_GOAL,
      goal: 'red',
      // The check that the change must improve.
      mends: check,
    });
  }
  return found;
}

function describeFailure({ status, cause, failed, findings }: work.VerdictSummary): string {
  const parts = [status === 'red' ? 'fails' : 'times out'];
  if (failed !== 0) parts.push(formatCount(failed, 'failing test'));
  if (findings !== 0) parts.push(formatCount(findings, 'finding'));
  if (cause !== '') parts.push(cause);
  return parts.join(', ');
}

/**
 * Returns the names of the user's agents that no task names as its agent. They join the rivals on
 * the tasks that a goal finds. Agents with `only` set are excluded, because they belong to a goal.
 */
export function unassignedAgents(
  agents: readonly work.AgentSpec[],
  tasks: Iterable<work.TaskSpec>,
): string[] {
  const assigned = new Set([...tasks].map((task) => task.agent));
  return agents
    .filter(({ name, only }) => only === null && !assigned.has(name))
    .map(({ name }) => name);
}

/**
 * Selects the tasks of a probe that join the run, and gives them ids that are not in `known`. A
 * task that depends on an unknown task, or exceeds a limit, is dropped with a message in `refused`.
 * If a task has rivals, the agents in `guests` are added to them.
 */
export function admitFoundTasks(
  tasks: readonly work.TaskSpec[],
  goal: string,
  known: ReadonlySet<string>,
  guests: readonly string[] = [],
): { readonly tasks: readonly work.TaskSpec[]; readonly refused: readonly string[] } {
  // Maps the id that the probe gave a task to its id in the run.
  const names = new Map<string, string>();
  const taken = new Set(known);
  const joined: work.TaskSpec[] = [];
  const refused: string[] = [];
  for (const task of tasks) {
    if (joined.length >= FOUND_MAX || taken.size >= TASKS_MAX) {
      const dropped = tasks.length - joined.length - refused.length;
      refused.push(`${dropped} more tasks were dropped: the run has reached its task limit`);
      break;
    }
    const missing = task.needs.find((need) => !names.has(need) && !known.has(need));
    if (missing !== undefined) {
      refused.push(`task ${task.id} needs ${missing}, which does not exist`);
      continue;
    }

    const needs = task.needs.map((need) => names.get(need) ?? need);
    const id = uniqueId(task.id.slice(0, ID_MAX), (candidate) => taken.has(candidate));
    names.set(task.id, id);
    taken.add(id);
    const rivals = task.rivals.length === 0 ? [] : [...task.rivals, ...guests].slice(0, RIVALS_MAX);
    joined.push({ ...task, id, needs, rivals, given: false, goal });
  }
  return { tasks: joined, refused };
}

/** Trims a probe's result to fit its record. Findings that do not fit are counted in `more`. */
export function trimProbeResult(result: work.ProbeResult): Omit<work.ProbeResult, 'tasks'> {
  const findings = takeWithinChars(result.findings, FINDINGS_CHARS);
  return {
    durationMs: result.durationMs,
    findings,
    more: result.more + result.findings.length - findings.length,
    measures: takeWithinChars(result.measures, MEASURES_CHARS),
    notes: takeWithinChars(result.notes, NOTES_CHARS),
  };
}

function takeWithinChars<T>(items: readonly T[], chars: number): T[] {
  let left = chars;
  return items.filter((item) => {
    left -= JSON.stringify(item).length;
    return left >= 0;
  });
}

function uniqueId(id: string, taken: (id: string) => boolean): string {
  if (!taken(id)) return id;
  let n = 2;
  while (taken(`${id}-${n}`)) n += 1;
  return `${id}-${n}`;
}

function slug(name: string): string {
  const words = name.toLowerCase().replace(/[^a-z0-9]+/g, '-');
  return words.slice(0, SLUG_MAX).replace(/^-|-$/g, '') || 'check';
}

function formatCount(n: number, what: string): string {
  return n === 1 ? `1 ${what}` : `${n} ${what}s`;
}
