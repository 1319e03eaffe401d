/** Adds a reproduction to the commit of the change that passes it, so that it lands as a regression test. */
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityFunction, Places, PureThread } from '../../../../runtime/embedded/index.ts';
import { readVerdicts, TreeEditor } from '../../checks/io/index.ts';
import { commitTree, runtimeGit } from '../../../../shared/workspace/repository/compose.ts';
import { namesOfTest } from '../core/requirements.ts';
import { baseName } from '../core/screening/file-roles.ts';
import { screenOutput } from '../screened-output.ts';
import { addReproduction, removeReproduction } from './reproduction-tree.ts';

type Compose = ActivityFunction<work.ComposePayload, work.ComposeResult>;
type Check = ActivityFunction<work.CheckPayload, work.CheckResult>;

const EXPECTED_IN_REVISION: ReadonlySet<work.ReviewKind> = new Set(['removed-test', 'loosened-test']);

/** Wraps `work.compose`. The tests are screened like any other edit, since an agent wrote them. */
export function withReproduction(
  { places, pure }: { readonly places: Places; readonly pure: PureThread },
  compose: Compose,
): Compose {
  return async (payload, io) => {
    const composed = await compose(payload, io);
    const { reproduction, supersedes } = payload;
    if (!composed.ok || (reproduction ?? supersedes) === undefined) return composed;

    const options = await runtimeGit(io, places, payload);
    const site = { io, options, trees: await TreeEditor.open(io, places, payload) };
    if (reproduction === undefined) {
      const without = await commitTree(io, places, payload, await removeReproduction(site, composed.tree, supersedes!));
      return without.ok ? { ...composed, ...without } : without;
    }

    const { tests, screening } = reproduction;
    const superseded = supersedes && { tests: supersedes, before: payload.onto };
    const { tree, renamed } = await addReproduction(site, composed.tree, tests, superseded);

    const output = {
      ...screening,
      repository: payload.repository,
      before: composed.tree,
      after: tree,
      origin: 'reproduction' as const,
    };
    const { review: found = [] } = await screenOutput(pure, output, options, io);
    const review = found.filter(({ kind }) => supersedes === undefined || !EXPECTED_IN_REVISION.has(kind));

    const committed = await commitTree(io, places, payload, tree);
    return committed.ok
      ? { ...composed, ...committed, addedTests: { review, ...(renamed.length > 0 && { renamed }) } }
      : committed;
  };
}

/** Wraps `work.check`, to find out whether any check runs the tests that were added to the commit. */
export function findingOmittedTests(check: Check): Check {
  return async (payload, io) => {
    const result = await check(payload, io);
    if (payload.addedTests === undefined || result.violations.length > 0) return result;

    const testsIn = async (blob: work.CheckResult['blob']): Promise<string[]> =>
      (await readVerdicts(io.blobs, blob)).flatMap(({ tests }) => Object.keys(tests ?? {}));
    const known = new Set(await testsIn(payload.baseline));
    const added = (await testsIn(result.blob)).filter((test) => !known.has(test));
    const { tests, paths } = payload.addedTests;
    // Either command may put more in front of a test's name than the other. A plain script is reported by its file.
    const isRun =
      [...tests, ...paths.map(baseName)].some((name) => namesOfTest(name, added).length > 0) ||
      added.some((name) => namesOfTest(name, tests).length > 0);
    return isRun ? result : { ...result, omitsTests: true };
  };
}
