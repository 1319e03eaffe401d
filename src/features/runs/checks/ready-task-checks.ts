/**
 * Reduces the cost of "guards". A task can have a check command of its own. Once the task is
 * ready, that command becomes a guard, which runs again for every later change.
 *
 * Starting a sandbox costs far more than a `grep` or `test`, so such commands are joined into one
 * shell line. The guards that pass are reported as a single verdict.
 */
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import type { work } from '../contracts/index.ts';
import type { ActivityFunction } from '../../../runtime/embedded/index.ts';
import { inspectsFiles } from './io/detection/script.ts';

type Check = ActivityFunction<work.CheckPayload, work.CheckResult>;
type Guard = NonNullable<work.CheckPayload['guards']>[number];

/** Up to this many guards are run and reported individually. */
const SEPARATE_MAX = 4;
/**
 * The maximum length of a group's shell line. Linux allows 128 KiB in one argument, and a character
 * takes up to three bytes.
 */
const LINE_LENGTH_MAX = 32 * 1024;
/** The prefix that the check activity gives to the name of a ready task's check. */
const PREFIX = 'check of task ';
/** Stands in for the task id of a group. It cannot clash with a real id, which has no spaces. */
const GROUP_TASK_ID = 'list in one sandbox';

/**
 * Wraps the check activity without changing its outcome. If a group fails, its checks are rerun
 * individually so that the error names the one that failed.
 */
export function groupingReadyTaskChecks(check: Check): Check {
  return async (payload, io) => {
    const { guards = [], single } = payload;
    if (guards.length <= SEPARATE_MAX) return check(payload, io);
    // Do not group if the change edits how the checks run (`altersChecks`), because each check is
    // then compared with its previous version.
    let result = await check(
      single?.altersChecks === true ? payload : { ...payload, guards: groupGuards(guards) },
      io,
    );
    const failed = result.verdicts.some(
      ({ check: name, status }) => name.startsWith(PREFIX + GROUP_TASK_ID) && status !== 'green',
    );
    if (failed) result = await check(payload, io);
    return { ...result, verdicts: mergePassingVerdicts(result.verdicts) };
  };
}

/**
 * Joins adjacent guards that only read files into one guard. The order is kept, because a guard may
 * inspect what the previous one built.
 */
function groupGuards(guards: readonly Guard[]): Guard[] {
  const groups: { members: Guard[]; line: string | null }[] = [];
  for (const guard of guards) {
    const line = inspectsFiles(guard.command) ? `(eval ${singleQuoted(guard.command)})` : null;
    const last = groups.at(-1);
    if (line !== null && last?.line != null && last.line.length + line.length <= LINE_LENGTH_MAX) {
      last.members.push(guard);
      last.line += ` && ${line}`;
    } else {
      groups.push({ members: [guard], line });
    }
  }
  return groups.map(({ members, line }) =>
    members.length === 1 ? members[0]! : { task: GROUP_TASK_ID, command: line! },
  );
}

function mergePassingVerdicts(
  verdicts: readonly work.VerdictSummary[],
): readonly work.VerdictSummary[] {
  const guardVerdicts = verdicts.filter(({ check }) => check.startsWith(PREFIX));
  const passing = new Set(
    guardVerdicts.filter(
      ({ status, notCompared }) => status === 'green' && notCompared === undefined,
    ),
  );
  if (passing.size === 0) return verdicts;
  const total = (field: 'passed' | 'failed' | 'skipped' | 'findings' | 'durationMs'): number =>
    [...passing].reduce((sum, verdict) => sum + verdict[field], 0);
  const all: work.VerdictSummary = {
    check:
      passing.size === guardVerdicts.length
        ? 'checks of landed tasks'
        : 'other checks of landed tasks',
    status: 'green',
    cause: '',
    passed: total('passed'),
    failed: total('failed'),
    skipped: total('skipped'),
    findings: total('findings'),
    durationMs: total('durationMs'),
    cached: [...passing].every(({ cached }) => cached),
  };
  return [...verdicts.filter((verdict) => !passing.has(verdict)), all];
}
