/**
 * Describes what the author of a reproduction changed after seeing it fail, and whether a person
 * must look at that.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { Blobs } from '../../../../runtime/embedded/blobs.ts';
import { readVerdicts } from '../../checks/io/index.ts';
import { addedLines } from '../added-code.ts';
import { correctionConcerns, type TestFile } from '../core/corrections.ts';
import { pairTests } from '../core/test-names.ts';
import { missingNames } from '../load-errors.ts';
import { readReproductionFiles } from './reproduction-files.ts';

const DIFF_CHARS_MAX = 2000;
const CONCERNS_MAX = 5;
const CONCERN_CHARS_MAX = 300;
const CUT_OFF = '\n... and more: skein logs shows the whole attempt';

/** Both reproductions must have been validated. */
export async function describeCorrection(
  blobs: Blobs,
  { original, failure }: NonNullable<work.VetPayload['corrects']>,
  corrected: work.Reproduction,
): Promise<work.Correction> {
  const before = await readTexts(blobs, original);
  const after = await readTexts(blobs, corrected);
  const concerns = [
    ...(await droppedTests(blobs, original, corrected)).map((test) => `it drops the test ${test}`),
    ...correctionConcerns(before, after, missingNames(failure)),
  ];
  // A runner that names no tests does not show what another command leaves out.
  const isCommandChanged = original.command !== corrected.command;
  if (isCommandChanged && !(await namesTests(blobs, original))) {
    concerns.push('it changes the command that runs the tests');
  }

  const commands = isCommandChanged
    ? ['command', `- ${original.command ?? ''}`, `+ ${corrected.command ?? ''}`]
    : [];
  const diff = [...changedLines(before, after), ...commands].join('\n');
  return {
    diff:
      diff.length <= DIFF_CHARS_MAX
        ? diff
        : truncate(diff, DIFF_CHARS_MAX - CUT_OFF.length, '') + CUT_OFF,
    concerns: concerns
      .slice(0, CONCERNS_MAX)
      .map((concern) => truncate(concern, CONCERN_CHARS_MAX, '')),
  };
}

async function readTexts(blobs: Blobs, reproduction: work.Reproduction): Promise<TestFile[]> {
  const files = await readReproductionFiles(blobs, reproduction);
  return files.map(({ path, content }) => ({ path, text: content.toString('utf8') }));
}

/** The tests that ran in the original, and are skipped or missing in the correction. */
async function droppedTests(
  blobs: Blobs,
  original: work.Reproduction,
  corrected: work.Reproduction,
): Promise<string[]> {
  // A file that did not load may be listed as a test, and is replaced by its tests once it loads.
  const isFile = (name: string): boolean =>
    original.paths.some((path) => name.endsWith(path) || path.endsWith(`/${name}`));
  const pairs = pairTests(await testsAtBase(blobs, original), await testsAtBase(blobs, corrected));

  const dropped: string[] = [];
  for (const { before, after } of pairs) {
    if (before == null || before.state === 'skip' || isFile(before.name)) continue;
    if (after == null || after.state === 'skip') dropped.push(before.name);
  }
  return dropped;
}

/** The results of a validated reproduction on the base, which is the code before the change. */
async function testsAtBase(
  blobs: Blobs,
  { failsAt }: work.Reproduction,
): Promise<NonNullable<work.CheckVerdict['tests']>> {
  return Object.fromEntries(
    (await readVerdicts(blobs, failsAt!.verdicts)).flatMap(({ tests }) =>
      Object.entries(tests ?? {}),
    ),
  );
}

/** A single name does not count, because it may stand for a whole file. */
async function namesTests(blobs: Blobs, reproduction: work.Reproduction): Promise<boolean> {
  return Object.keys(await testsAtBase(blobs, reproduction)).length > 1;
}

function changedLines(before: readonly TestFile[], after: readonly TestFile[]): string[] {
  return [...new Set([...before, ...after].map(({ path }) => path))].flatMap((path) => {
    const textIn = (files: readonly TestFile[]): string =>
      files.find((file) => file.path === path)?.text ?? '';
    const marked = (sign: string, from: readonly TestFile[], to: readonly TestFile[]): string[] =>
      addedLines({ path, before: textIn(from), after: textIn(to) })
        .split('\n')
        .flatMap((line) => (line.trim() === '' ? [] : `${sign} ${line.trim()}`));
    const lines = [...marked('-', after, before), ...marked('+', before, after)];
    return lines.length === 0 ? [] : [path, ...lines];
  });
}
