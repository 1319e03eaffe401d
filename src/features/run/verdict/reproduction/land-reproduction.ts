/** Adds a reproduction to the commit of the change that passes it, so that it lands as a regression test. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityFunction, ActivityIo, Places, PureThread } from '../../../../runtime/embedded/index.ts';
import { type FileVersion, readVerdicts, TreeEditor } from '../../checks/io/index.ts';
import { commitTree, runtimeGit } from '../../../../shared/workspace/repository/compose.ts';
import { git, gitFailure, gitOk, type GitOptions } from '../../../../shared/workspace/repository/git.ts';
import { namesOfTest } from '../core/requirements.ts';
import { baseName } from '../core/screening/file-roles.ts';
import { screenOutput } from '../screened-output.ts';
import { readReproductionFiles, type ReproductionFile } from './reproduction-files.ts';

type Compose = ActivityFunction<work.ComposePayload, work.ComposeResult>;
type Check = ActivityFunction<work.CheckPayload, work.CheckResult>;

/** Wraps `work.compose`. The tests are screened like any other edit, since an agent wrote them. */
export function withReproduction(
  { places, pure }: { readonly places: Places; readonly pure: PureThread },
  compose: Compose,
): Compose {
  return async (payload, io) => {
    const composed = await compose(payload, io);
    if (!composed.ok || payload.reproduction === undefined) return composed;
    const { tests, screening } = payload.reproduction;
    const options = await runtimeGit(io, places, payload);
    const edits = new Map<string, FileVersion>();
    for (const file of await readReproductionFiles(io.blobs, tests))
      edits.set(file.path, { mode: file.mode, sha: await storeMerged(io, options, file, tests.failsAt!.tree, composed.tree) });
    const tree = await (await TreeEditor.open(io, places, payload)).edited(composed.tree, edits);
    const output = {
      ...screening,
      repository: payload.repository,
      before: composed.tree,
      after: tree,
      origin: 'reproduction' as const,
    };
    const { review = [] } = await screenOutput(pure, output, options, io);
    const committed = await commitTree(io, places, payload, tree);
    return committed.ok ? { ...composed, ...committed, addedTests: { review } } : committed;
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

/**
 * Stores the file's content and returns its object id. If the file has also changed between the trees `base` and `current`,
 * usually because the fixing agent added tests to it, the lines of both sides are kept. The checks then judge the result.
 */
export async function storeMerged(
  io: ActivityIo,
  options: GitOptions,
  file: ReproductionFile,
  base: string,
  current: string,
): Promise<string> {
  const read = async (tree: string): Promise<Buffer> =>
    (await git(io, ['cat-file', 'blob', `${tree}:${file.path}`], options)).bytes;
  const [ancestor, ours] = await Promise.all([read(base), read(current)]);
  const directory = await mkdtemp(join(options.cwd, 'reproduction-'));
  try {
    const paths = ['ours', 'ancestor', 'theirs'].map((name) => join(directory, name));
    const isUnchanged = ours.equals(ancestor) || ours.includes(0) || file.content.includes(0);
    const contents = isUnchanged ? [file.content] : [ours, ancestor, file.content];
    for (const [at, content] of contents.entries()) await writeFile(paths[at]!, content);
    // `--diff3` keeps git from treating lines that both sides added, such as a closing brace, as shared.
    const args = ['merge-file', '--union', '--diff3', ...paths];
    const merged = isUnchanged ? null : await git(io, args, options);
    if (merged !== null && merged.code !== 0) throw gitFailure(args, options, merged);
    return await gitOk(io, ['hash-object', '-w', '--no-filters', paths[0]!], options);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
