/** Formats the results of landed tasks, for the prompt of a dependent task or for display. Does no I/O. */
import type { work } from '../../../../core/contracts/index.ts';

const RESULTS_BYTES_MAX = 24 * 1024;
const HEADING = 'The tasks that this one depends on have landed, and their changes are in the files. Their verified results:';
const NOTE_BYTES = 100;
const STATUS = { green: 'passed', red: 'still fails', 'timed-out': 'timed out', unavailable: 'could not run' } as const;

/**
 * Formats the results in at most `bytes` bytes. The heading and the count of omitted results are included even if they do not
 * fit.
 */
export function resultsText({ results, resultsOmitted }: work.Dependencies, bytes: number): string {
  const parts = [HEADING];
  let left = Math.min(bytes, RESULTS_BYTES_MAX) - HEADING.length - NOTE_BYTES;
  let omitted = resultsOmitted;
  for (const result of results) {
    const lines = resultLines(result);
    const text = [lines.join('\n'), `${lines[0]} [details omitted]`].find((each) => Buffer.byteLength(each) + 2 <= left);
    if (text === undefined) omitted += 1;
    else {
      parts.push(text);
      left -= Buffer.byteLength(text) + 2;
    }
  }
  if (omitted > 0) parts.push(`[${omitted} more results omitted]`);
  return parts.join('\n\n');
}

export function resultLines(result: work.TaskResult): string[] {
  const { task, title, commit, checks, checksOmitted, verifiedBy } = result;
  const verdicts = [...checks.map(({ check, status }) => `${check} ${STATUS[status]}`), ...omittedNote(checksOmitted, 'checks')];
  return [
    `Result of ${task} (commit ${commit.slice(0, 12)}): ${title}`,
    ...changeLines(result).map((line) => `  ${line}`),
    `  checks: ${verdicts.length === 0 ? 'none ran' : verdicts.join('; ')}`,
    ...(verifiedBy.length === 0 ? [] : [`  failed before and pass now: ${verifiedBy.join('; ')}`]),
  ].map((line) => line.replaceAll(/\p{Cc}/gu, ' '));
}

/** Lists each changed file, followed by its changed signatures. */
export function changeLines({ files, filesOmitted, signatures, signaturesOmitted }: work.LandedChange): string[] {
  return [
    ...files.flatMap(({ path, status }) => [
      `${status} ${quotedPath(path)}`,
      ...signatures.filter((each) => each.path === path).map((each) => `  ${each.status}: ${each.signature}`),
    ]),
    ...omittedNote(filesOmitted, 'files'),
    ...omittedNote(signaturesOmitted, 'signatures'),
  ];
}

/** Quotes a path that contains control characters, so that a file name cannot inject a line. */
export function quotedPath(path: string): string {
  return /\p{Cc}/u.test(path) ? JSON.stringify(path) : path;
}

function omittedNote(count: number, what: string): string[] {
  return count === 0 ? [] : [`[${count} more ${what} omitted]`];
}
