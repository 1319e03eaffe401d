/**
 * Runs a task's stored reproduction on a follow-up, whose agent could read and edit the committed
 * tests.
 */
import type { work } from '../../contracts/index.ts';
import { readVerdicts } from '../../checks/io/index.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import { missingResult } from '../core/completion.ts';
import { asCommitted, failuresWithoutChange } from '../core/reproduction-rules.ts';
import { hasAllLines, mergeInto, readBlob, underName } from './reproduction-tree.ts';
import {
  readReproductionFiles,
  type ReproductionFile,
  storeReproductionFiles,
} from './reproduction-files.ts';
import {
  type ReproductionSite,
  type Tried,
  tryReproduction,
  validateReproduction,
} from './run-reproduction.ts';

/**
 * The stored tests must fail on `baseTree` and pass on the site's tree. If they were committed,
 * that tree must also have all of their lines, in a version that still fails on `baseTree`.
 */
export async function rerunReproduction(
  site: ReproductionSite,
  kept: work.KeptReproduction | work.NoReproduction,
  baseTree: string,
): Promise<Tried> {
  const unusable = (missing: string): Tried => ({
    result: missingResult({ ...kept, missing }),
    files: [],
    verdicts: [],
  });
  if ('missing' in kept) return unusable(kept.missing);

  const { io, target } = site;
  const objects = { io, options: await runtimeGit(io, site.checks.options.places, target) };
  const stored: ReproductionFile[] = [];
  const committed: ReproductionFile[] = [];
  let cut: string | undefined;
  for (const file of await readReproductionFiles(io.blobs, kept)) {
    const { path = file.path, names = [] } =
      kept.renamed?.find(({ from }) => from === file.path) ?? {};
    // A newer base may have changed the other tests of the file.
    const content =
      path === file.path ? await mergeInto(objects, file, kept.writtenFor, baseTree) : file.content;
    const asWritten = {
      path: file.path,
      names: names.map(({ from, to }) => ({ from: to, to: from })),
    };
    const current = underName(
      { ...file, content: await readBlob(objects, target.tree, path) },
      asWritten,
    ).content;
    if (!hasAllLines(file.content, await readBlob(objects, kept.writtenFor, file.path), current)) {
      cut ??= path;
    }
    stored.push({ ...file, content });
    committed.push({ ...file, content: current });
  }

  const onBase = { ...site, probe: undefined, target: { ...target, tree: baseTree } };
  const validate = async (
    files: readonly ReproductionFile[],
  ): ReturnType<typeof validateReproduction> =>
    validateReproduction(
      onBase,
      { ...kept, ...(await storeReproductionFiles(io.blobs, files)) },
      null,
    );
  const original = await validate(stored);
  if (!original.ok) return unusable(original.why.split('\n')[0]!);

  const tried = await tryReproduction(site, original.reproduction, baseTree);
  if (tried.result.status !== 'passes') return tried;
  if (kept.leftOutBecause !== '') {
    return { ...tried, result: { ...tried.result, detail: kept.leftOutBecause } };
  }
  if (cut !== undefined) return unusable(`its tests in ${cut} were edited or removed`);

  const edited = committed.find(({ content }, at) => !content.equals(stored[at]!.content));
  if (edited !== undefined) {
    const current = await validate(committed);
    if (!current.ok || !(await failsAsBefore(site, original.reproduction, current.reproduction))) {
      return unusable(
        `its tests in ${edited.path} were weakened, and no longer fail without the change`,
      );
    }
  }

  const { notRunByChecks, renamed } = kept;
  const { paths } = asCommitted(tried.result, renamed);
  return {
    ...tried,
    result: {
      ...tried.result,
      paths,
      ...(renamed && { renamed }),
      ...(notRunByChecks && { notRunByChecks }),
    },
  };
}

/**
 * A file that does not load on the base, as when an added test imports a new name, fails with all
 * of its tests.
 */
async function failsAsBefore(
  site: ReproductionSite,
  original: work.Reproduction,
  current: work.Reproduction,
): Promise<boolean> {
  const failures = async ({
    failsAt,
  }: work.Reproduction): Promise<ReturnType<typeof failuresWithoutChange>> =>
    failuresWithoutChange({
      ...site,
      verdicts: await readVerdicts(site.io.blobs, failsAt!.verdicts),
    });
  const now = await failures(current);
  return (await failures(original)).every((old) =>
    now.some(
      ({ check, test }) =>
        check === old.check && (test === null || old.test === null || test === old.test),
    ),
  );
}
