/**
 * Says what a failing check leaves uncompared. That the landing rule found nothing new is proof
 * only if the check's report is complete.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { TreeOfRun } from './checker.ts';
import { classifyCommand, mayRunTests, programArgs, splitChain } from './detection/script.ts';
import type { Compared } from './judge.ts';
import { isLoadFailure } from './parse/crashes.ts';
import { withRunnerCommand } from './selection/runner-command.ts';
import { isSetAside, withoutResult } from './unusable.ts';
import { summarizeVerdict } from './verdicts.ts';

const GAPS_NAMED = 2;
const PYTHON_RUNNER =
  /^(?:(?:uv|poetry|pdm|pipenv) run |\S*python[\d.]* |coverage run |-\S+ )*(?:pytest|unittest|\S*manage\.py test)(?: |$)/;

/**
 * Returns a noun phrase for each thing that could hide a new failure. The list is empty if the
 * check passes.
 */
export async function comparisonGaps(
  { before, after }: Compared,
  target: TreeOfRun,
  io: ActivityIo,
): Promise<string[]> {
  if (after === null || after.status === 'green') return [];
  if (before === null || isSetAside(before) || withoutResult(before, before.spec) !== null) {
    const obstacle = before?.spec.step === undefined ? '' : ` (${before.cause})`;
    return [`everything, because it has no usable result on the base${obstacle}`];
  }
  if (after.sarif !== undefined) return [];

  const { report } = after;
  const isBaseText = before.status !== 'green' && before.report === undefined;
  if (report === undefined || isBaseText) return ['failures that its console text does not name'];

  const { unreached, gaps } = report;
  const { failed, findings } = summarizeVerdict(after);
  const found = gaps.slice(0, GAPS_NAMED);
  if (gaps.length > GAPS_NAMED) found.push(`${gaps.length - GAPS_NAMED} more parts`);
  if (unreached.length > 0) {
    found.unshift(
      `${unreached.length} ${unreached.length === 1 ? 'test' : 'tests'} that it did not reach`,
    );
  }
  if (after.findings.some(isLoadFailure)) found.push('the tests that do not load');
  if (failed + findings === 0) found.push('the cause of its exit code');
  if (!(await endsWithOnlyRunner(after.spec, target, io))) {
    found.push('any other step or package, which its failure may have stopped');
  }
  return found;
}

/**
 * A runner's report covers only that runner. It cannot show what make, Turborepo or a script would
 * have run after it.
 */
async function endsWithOnlyRunner(
  spec: work.CheckSpec,
  target: TreeOfRun,
  io: ActivityIo,
): Promise<boolean> {
  const steps = splitChain(spec.command);
  if (
    steps === null ||
    steps.slice(0, -1).some((command) => mayRunTests({ kind: 'build', command }))
  ) {
    return false;
  }

  const { command } = await withRunnerCommand({ ...spec, command: steps.at(-1)! }, target, io);
  const line = programArgs(command).join(' ');
  // Maven leaves out the modules that depend on one that fails.
  if (splitChain(command)?.length !== 1 || /^\S*mvnw? /.test(line)) return false;
  return classifyCommand(command, '') === 'tests' || PYTHON_RUNNER.test(line);
}
