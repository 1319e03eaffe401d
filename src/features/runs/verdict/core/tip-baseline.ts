/**
 * Tracks the check results of the tip (the head of the run's branch), with which each change is
 * compared. These results are updated with every landing, so that no task can undo the work of an
 * earlier task. A `TipBaseline` lists the failing and the unusable checks, and refers to the `blob`
 * with the full verdicts. A check is "unusable" if it cannot judge changes, for example because it
 * does not run.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';

/**
 * Matches a title such as "Fix the failing tests". A wrong guess is safe, because such a task lands
 * only if the check improves.
 */
const REPAIRS_CHECKS =
  /\b(?:fix|repair|unbreak|restore|make|get)\b.{0,80}\b(?:tests?|checks?|build|lint|linter|ci)\b/i;

/** Returns the check results of the tip. The run's baseline checks must have finished. */
export function currentTipBaseline(run: work.RunRecord): work.TipBaseline {
  return run.tipBaseline ?? toTipBaseline(run.baseline!);
}

export function toTipBaseline({
  blob,
  verdicts,
  unusable = [],
}: work.BaselineResult): work.TipBaseline {
  return { blob, failing: failingCheckNames(verdicts), unusable };
}

/**
 * Returns the new baseline after a change with these verdicts is ready. `next` has the blob of
 * the new verdicts and the names of the checks that are now unusable.
 */
export function advanceBaseline(
  before: work.TipBaseline,
  next: NonNullable<work.CheckResult['next']>,
  verdicts: readonly work.VerdictSummary[],
): work.TipBaseline {
  const unusable = next.unusable.map(
    (name) =>
      before.unusable.find(({ check }) => check === name) ?? {
        check: name,
        cause: 'it can no longer judge changes after one that was accepted in review',
        remedy: 'repair it in a task',
      },
  );
  return { blob: next.blob, failing: failingCheckNames(verdicts), unusable };
}

/**
 * Returns the checks that this task's change must improve. `task.mends` names such a check
 * explicitly, and `task.given` is true for a task that a person wrote.
 */
export function checksToImprove(run: work.RunRecord, task: work.TaskSpec): readonly string[] {
  if (!task.given) return task.mends === null ? [] : [task.mends];
  const { failing, unusable } = currentTipBaseline(run);
  // A check that runs no test is unusable although it does not fail.
  const specs = run.spec.checks.filter(
    ({ name }) => failing.includes(name) || unusable.some(({ check }) => check === name),
  );
  // An earlier task may already have repaired the named check, which leaves nothing to improve.
  if (task.mends !== null) {
    return specs
      .filter(({ name, command }) => [name, command].includes(task.mends!))
      .map(({ name }) => name);
  }
  // Without `mends`, the task must improve each unusable check that is among its own `checks`. If
  // there is none but its title promises a repair, it must improve the first unusable check.
  const broken = specs.filter(({ name }) => unusable.some(({ check }) => check === name));
  const named = broken.filter(
    ({ name, command }) => task.checks.includes(name) || task.checks.includes(command),
  );
  return (named.length > 0 || !REPAIRS_CHECKS.test(task.title) ? named : broken.slice(0, 1)).map(
    ({ name }) => name,
  );
}

/**
 * Returns the ids of the tasks that must not start while a check is unusable, so that no money is
 * spent on changes that cannot be judged. Every task that a person wrote must wait, except:
 * - tasks that repair an unusable check,
 * - tasks that have `allow: unusable-check`,
 * - tasks that one of the above depends on.
 *
 * `tasks` must be in scheduling order.
 */
export function gatedTasks(
  run: work.RunRecord,
  tasks: Iterable<work.TaskRecord>,
): ReadonlySet<string> {
  const unusable = run.baseline === null ? [] : currentTipBaseline(run).unusable;
  const gated = new Set<string>();
  if (unusable.length === 0 || run.spec.allow?.includes('unusable-check') === true) return gated;

  const needed = new Set<string>();
  // Go backwards, so that a task is visited before its dependencies.
  for (const { spec, state } of [...tasks].toReversed()) {
    if (!spec.given || state === READY) continue;
    const repairs = checksToImprove(run, spec).some((name) =>
      unusable.some(({ check }) => check === name),
    );
    if (repairs || needed.has(spec.id) || spec.allow?.includes('unusable-check') === true) {
      for (const id of spec.needs) needed.add(id);
    } else {
      gated.add(spec.id);
    }
  }
  return gated;
}

export function describeUnusable(run: work.RunRecord): string {
  const each = currentTipBaseline(run).unusable.map(
    ({ check, cause, remedy }) => `${check}: ${cause}. Remedy: ${remedy}.`,
  );
  return each.length <= 3
    ? each.join(' ')
    : `${each.slice(0, 3).join(' ')} ${each.length - 3} more checks are unusable.`;
}

/** The end of an unusable check's output and the path of its log, as lines for a person. */
export function unusableOutputLines({
  output,
  log,
}: Pick<work.UnusableCheck, 'output' | 'log'>): string[] {
  return [
    ...(output?.split('\n').map((line) => `| ${line}`) ?? []),
    ...(log === undefined ? [] : [`log: ${log}`]),
  ];
}

function failingCheckNames(verdicts: readonly work.VerdictSummary[]): readonly string[] {
  return verdicts.filter(({ status }) => status !== 'green').map(({ check }) => check);
}
