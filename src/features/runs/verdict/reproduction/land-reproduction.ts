/**
 * Adds a reproduction and a reviewer's tests to the commit of the change that passes them, so that
 * they land as regression tests.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityFunction, Places, PureThread } from '../../../../runtime/embedded/index.ts';
import { readVerdicts, TreeEditor } from '../../checks/io/index.ts';
import { commitTree, runtimeGit } from '../../workspace/io/repository/compose.ts';
import { namesOfTest } from '../core/requirements.ts';
import { baseName } from '../core/screening/file-roles.ts';
import { screenOutput } from '../screened-output.ts';
import { addReproduction, removeReproduction } from './reproduction-tree.ts';

type Compose = ActivityFunction<work.ComposePayload, work.ComposeResult>;
type Check = ActivityFunction<work.CheckPayload, work.CheckResult>;
type TestsToAdd = NonNullable<work.ComposePayload['reproduction']>;

const EXPECTED_IN_REVISION: ReadonlySet<work.ReviewKind> = new Set([
  'removed-test',
  'loosened-test',
]);

/** Wraps `work.compose`. The tests are screened like any other edit, since an agent wrote them. */
export function withReproduction(
  { places, pure }: { readonly places: Places; readonly pure: PureThread },
  compose: Compose,
): Compose {
  return async (payload, io) => {
    const composed = await compose(payload, io);
    const { reproduction, reviewerTests, supersedes, repository } = payload;
    if (!composed.ok || (reproduction ?? reviewerTests ?? supersedes) === undefined) {
      return composed;
    }

    const options = await runtimeGit(io, places, payload);
    const site = { io, options, trees: await TreeEditor.open(io, places, payload) };
    let tree =
      supersedes && !reproduction
        ? await removeReproduction(site, composed.tree, supersedes)
        : composed.tree;
    const add = async (
      { tests, screening }: TestsToAdd,
      origin: 'reproduction' | 'reviewer',
      outdated?: work.KeptReproduction,
    ): Promise<work.AddedTests> => {
      const superseded = outdated && { tests: outdated, before: payload.onto };
      const { tree: after, renamed } = await addReproduction(site, tree, tests, superseded);
      const { review: found = [] } = await screenOutput(
        pure,
        { ...screening, repository, before: tree, after, origin },
        options,
        io,
      );
      tree = after;
      const review = found.filter(
        ({ kind }) => outdated === undefined || !EXPECTED_IN_REVISION.has(kind),
      );
      return { review, ...(renamed.length > 0 && { renamed }) };
    };
    const added = {
      ...(reproduction && { addedTests: await add(reproduction, 'reproduction', supersedes) }),
      ...(reviewerTests && { addedReviewerTests: await add(reviewerTests, 'reviewer') }),
    };

    const committed = await commitTree(io, places, payload, tree);
    return committed.ok ? { ...composed, ...committed, ...added } : committed;
  };
}

/**
 * Wraps `work.check`, to find out whether any check runs the tests that were added to the commit.
 */
export function findingOmittedTests(check: Check): Check {
  return async (payload, io) => {
    const result = await check(payload, io);
    if (payload.addedTests === undefined || result.violations.length > 0) return result;

    const testsIn = async (blob: work.CheckResult['blob']): Promise<string[]> =>
      (await readVerdicts(io.blobs, blob)).flatMap(({ tests }) => Object.keys(tests ?? {}));
    const known = new Set(await testsIn(payload.baseline));
    const added = (await testsIn(result.blob)).filter((test) => !known.has(test));
    const { tests, paths } = payload.addedTests;
    // Either command may put more in front of a test's name than the other. A plain script is
    // reported by its file.
    const isRun =
      [...tests, ...paths.map(baseName)].some((name) => namesOfTest(name, added).length > 0) ||
      added.some((name) => namesOfTest(name, tests).length > 0);
    return isRun ? result : { ...result, omitsTests: true };
  };
}
