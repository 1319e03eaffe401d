/**
 * Keeps the checks of landed tasks cheap in a long run, where all of them run again for every later change. Starting a sandbox costs
 * far more than a `grep` or `test`, so those share one, and many passing checks are reported as one verdict.
 */
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import type { work } from '../../../core/contracts/index.ts';
import type { ActivityFunction } from '../../../runtime/embedded/index.ts';
import { inspectsFiles } from '../io/checks/index.ts';

type Check = ActivityFunction<work.CheckPayload, work.CheckResult>;
type Guard = NonNullable<work.CheckPayload['guards']>[number];

/** Up to this many are run and reported one by one. */
const SEPARATE_MAX = 4;
/** Linux allows 128 KiB in one argument, and a character takes up to three bytes. */
const LINE_LENGTH_MAX = 32 * 1024;
/** How the check activity begins the name of a landed task's check. */
const PREFIX = 'check of task ';
/** In place of a task id, which has no spaces. */
const SEVERAL = 'list in one sandbox';

/** Gives the same outcome as `check`. If checks that share a sandbox fail, each runs again alone, so that the error names it. */
export function groupingLandedChecks(check: Check): Check {
  return async (payload, io) => {
    const { guards = [], single } = payload;
    if (guards.length <= SEPARATE_MAX) return check(payload, io);
    // A change to the checks is compared with each check's previous version.
    let result = await check(single?.altersChecks === true ? payload : { ...payload, guards: grouped(guards) }, io);
    const failed = result.verdicts.some(({ check: name, status }) => name.startsWith(PREFIX + SEVERAL) && status !== 'green');
    if (failed) result = await check(payload, io);
    return { ...result, verdicts: folded(result.verdicts) };
  };
}

/** Only neighbours are joined, because a check may look at what the one before it built. */
function grouped(guards: readonly Guard[]): Guard[] {
  const groups: { members: Guard[]; line: string | null }[] = [];
  for (const guard of guards) {
    const line = inspectsFiles(guard.command) ? `(eval ${singleQuoted(guard.command)})` : null;
    const last = groups.at(-1);
    if (line !== null && last?.line != null && last.line.length + line.length <= LINE_LENGTH_MAX) {
      last.members.push(guard);
      last.line += ` && ${line}`;
    } else groups.push({ members: [guard], line });
  }
  return groups.map(({ members, line }) => (members.length === 1 ? members[0]! : { task: SEVERAL, command: line! }));
}

function folded(verdicts: readonly work.VerdictSummary[]): readonly work.VerdictSummary[] {
  const ofLanded = verdicts.filter(({ check }) => check.startsWith(PREFIX));
  const green = new Set(ofLanded.filter(({ status }) => status === 'green'));
  if (green.size === 0) return verdicts;
  const total = (field: 'passed' | 'failed' | 'skipped' | 'findings' | 'durationMs'): number =>
    [...green].reduce((sum, verdict) => sum + verdict[field], 0);
  const all: work.VerdictSummary = {
    check: green.size === ofLanded.length ? 'checks of landed tasks' : 'other checks of landed tasks',
    status: 'green',
    cause: '',
    passed: total('passed'),
    failed: total('failed'),
    skipped: total('skipped'),
    findings: total('findings'),
    durationMs: total('durationMs'),
    cached: [...green].every(({ cached }) => cached),
  };
  return [...verdicts.filter((verdict) => !green.has(verdict)), all];
}
