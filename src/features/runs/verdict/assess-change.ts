/**
 * Implements the `work.assess` activity. It is the landing queue's check, applied to a change at
 * its own base, followed by a comparison with the task's earlier candidates.
 */
import type { work } from '../contracts/index.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import type { ActivityFunction, ActivityIo } from '../../../runtime/embedded/index.ts';
import {
  type Checks,
  readVerdicts,
  runChecks,
  testsInState,
  TreeEditor,
  type Verdict,
} from '../checks/io/index.ts';
import type { WorkTable } from '../activity-options.ts';
import { isUnstable } from './core/landing-rule.ts';
import { isTestFile } from './core/screening/file-roles.ts';
import { hasCompileError, missingNames } from './load-errors.ts';

const TESTS_NAMED = 3;
const NAME_CHARS_MAX = 200;

interface Candidate {
  readonly attemptNumber: number;
  readonly tree: string;
}

export function assessActivity(
  checks: Checks,
  table: Pick<WorkTable, 'work.compose' | 'work.check'>,
): ActivityFunction<work.AssessPayload, work.AssessResult> {
  return async ({ compose, withoutOlderTests, rivals, ...payload }, io) => {
    const trees = await TreeEditor.open(io, checks.options.places, payload);
    const own = { attemptNumber: payload.fence, tree: await trees.readTreeId(payload.commit) };
    const check = async (
      composition: work.ComposePayload | undefined,
    ): Promise<work.CheckResult> => {
      // If regeneration fails, the change is assessed without it. The landing queue reports that
      // failure.
      const composed =
        composition &&
        (await table['work.compose']({ ...composition, repository: payload.repository }, io));
      const checked =
        composed?.ok === true
          ? { commit: composed.commit, tree: composed.tree }
          : { tree: own.tree };
      const { supersedes } = composition ?? {};
      return table['work.check']({ ...payload, ...checked, ...(supersedes && { supersedes }) }, io);
    };

    const result = await check(compose);
    if (result.violations.length > 0 && withoutOlderTests !== undefined) {
      const rest = await check(withoutOlderTests);
      if (rest.violations.length === 0 && rest.measured?.reproduction?.status === 'fails') {
        return { ...rest, crossTests: [] };
      }
    }
    if (result.violations.length > 0 || result.untested !== undefined) {
      return { ...result, crossTests: [] };
    }

    const crossTests: work.CrossTest[] = [];
    const site = {
      checks,
      trees,
      payload,
      io,
      base: await trees.readTreeId(payload.evidence.parent),
    };
    for (const { fence: attemptNumber, change } of rivals) {
      const rival = { attemptNumber, tree: await trees.readTreeId(change) };
      crossTests.push(
        ...(await crossTest(site, own, rival)),
        ...(await crossTest(site, rival, own)),
      );
    }
    return { ...result, crossTests };
  };
}

interface Site {
  readonly checks: Checks;
  readonly trees: TreeEditor;
  readonly payload: Omit<work.CheckPayload, 'tree'>;
  readonly io: ActivityIo;
  /** The tree that all candidates started from. */
  readonly base: string;
}

/**
 * Runs the tests that `author` added or edited on the code of `subject`. Returns nothing unless
 * some of them run and fail.
 */
async function crossTest(
  { checks, trees, payload, io, base }: Site,
  subject: Candidate,
  author: Candidate,
): Promise<work.CrossTest[]> {
  const tests = (await trees.changes(base, author.tree)).filter(({ path }) => isTestFile(path));
  if (tests.length === 0) return [];

  const ownTests = (await trees.changes(base, subject.tree)).filter(({ path }) => isTestFile(path));
  const edits = [
    ...ownTests.map(({ path, before }) => [path, before] as const),
    ...tests.map(({ path, after }) => [path, after] as const),
  ];
  const mixed = await trees.edited(subject.tree, new Map(edits));
  if (mixed === author.tree || mixed === subject.tree) return [];

  const { unstable, serial } = payload;
  const specs = (await readVerdicts(io.blobs, payload.baseline)).flatMap(({ spec }) => spec ?? []);
  const request = {
    checks: specs.length > 0 ? specs : payload.checks,
    redetect: true,
    serial,
    unstable,
    wants: runsTests,
  };
  const run = async (tree: string, blames: (verdict: Verdict) => boolean): Promise<Verdict[]> =>
    (await runChecks(checks, { ...payload, tree }, { ...request, blames }, io)).results.map(
      ({ verdict }) => verdict,
    );

  // The author's own verdicts are cached from its assessment.
  const passed = await run(author.tree, () => false);
  const failures = (verdict: Verdict): string[] =>
    regressions(
      passed.find(({ check }) => check === verdict.check),
      verdict,
      unstable,
    );

  const failing: string[] = [];
  for (const verdict of await run(mixed, (found) => failures(found).length > 0)) {
    const output = verdict.output === null ? '' : String(await io.blobs.get(verdict.output));
    // Tests that need the author's own helpers or names say nothing about how the other change
    // behaves.
    if (
      !hasCompileError(output) &&
      !(await usesAddedName(trees, base, author, missingNames(output)))
    ) {
      failing.push(...failures(verdict));
    }
  }
  if (failing.length === 0) return [];

  const named = failing.slice(0, TESTS_NAMED).map((test) => truncate(test, NAME_CHARS_MAX, ''));
  return [
    {
      codeOf: subject.attemptNumber,
      testsOf: author.attemptNumber,
      failed: failing.length,
      failing: named,
    },
  ];
}

function runsTests({ kind }: work.CheckSpec): boolean {
  return kind === 'tests';
}

/**
 * Returns the tests that pass in `before` and fail in `now`, or the check's name if its runner
 * names no tests.
 */
function regressions(
  before: Verdict | undefined,
  now: Verdict,
  unstable: readonly string[],
): string[] {
  if (before === undefined || now.status !== 'red') return [];
  const flaky = new Set([...unstable, ...(now.flaky ?? [])]);
  if (before.tests === null) {
    return before.status === 'green' && !flaky.has(now.check)
      ? [...(now.failing ?? [now.check])]
      : [];
  }
  return testsInState(now, 'fail').filter(
    (test) => before.tests![test] === 'pass' && !isUnstable(now.check, test, flaky),
  );
}

/** Whether the author's change introduces one of these names into a file that is not a test. */
async function usesAddedName(
  trees: TreeEditor,
  base: string,
  author: Candidate,
  names: readonly string[],
): Promise<boolean> {
  if (names.length === 0) return false;
  const files = (await trees.changes(base, author.tree)).filter(({ path }) => !isTestFile(path));
  await trees.load(files.flatMap(({ before, after }) => [before, after]));
  return files.some(({ before, after }) =>
    names.some(
      (name) =>
        trees.text(after)?.includes(name) === true && trees.text(before)?.includes(name) !== true,
    ),
  );
}
