/** Records why a check skipped tests, and which variables those tests may be waiting for. */
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { TestReport } from './parse/tests.ts';
import { readRegularFile } from './reports/regular-file.ts';

export interface Skips {
  /** The runner's reasons, the most frequent first. */
  readonly reasons: readonly string[];
  /** Possible names of variables, from the reasons and then from the tests' files. */
  readonly variables: readonly string[];
}

const REASONS_MAX = 10;
const REASON_CHARS_MAX = 120;
const FILES_MAX = 50;
const VARIABLES_MAX = 200;

/** The result does not depend on the user's environment, so it can be cached with the verdict. */
export async function describeSkips(
  skipped: NonNullable<TestReport['skipped']>,
  spec: work.CheckSpec,
  root: string,
): Promise<Skips> {
  const given = skipped
    .map(({ reason }) => reason.trim().split('\n')[0]!)
    .filter((reason) => reason !== '');
  const byFrequency = [...Map.groupBy(given, (reason) => reason)].toSorted(
    ([, a], [, b]) => b.length - a.length,
  );
  const reasons = byFrequency.slice(0, REASONS_MAX).map(([reason]) => reason);

  const texts = [...reasons];
  // The check's own code can report any path.
  const files = new Set(
    skipped.map(({ file }) => file).filter((file) => /^[^/]/.test(file) && !file.includes('..')),
  );
  for (const file of [...files].slice(0, FILES_MAX)) {
    const lines = (await readRegularFile(join(root, file)))?.split('\n') ?? [];
    texts.push(lines.filter((line) => /env/i.test(line)).join('\n'));
  }

  // A variable that the check's command or job names is already set.
  const own = new Set(variableNames(JSON.stringify(spec)));
  const variables = [...new Set(texts.flatMap(variableNames))].filter((name) => !own.has(name));
  return {
    reasons: reasons.map((reason) => truncate(reason, REASON_CHARS_MAX)),
    variables: variables.slice(0, VARIABLES_MAX),
  };
}

function variableNames(text: string): string[] {
  return text.match(/\b[A-Z][A-Z\d_]{1,99}\b/g) ?? [];
}
