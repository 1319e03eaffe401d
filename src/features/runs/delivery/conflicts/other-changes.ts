/**
 * Reads from git what the other side of a conflict was for, whether tests verified it, and whether
 * its lines were copied.
 */
import type { work } from '../../contracts/index.ts';
import { truncateAfter } from '../../../../core/kernel/truncate.ts';
import { completionLabel } from '../../contracts/completion.ts';
import { trailers } from '../../workspace/io/repository/commits.ts';
import { type GitIo, gitOk } from '../../workspace/io/repository/git.ts';
import { mergeBase, type ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import { FileLines } from './file-lines.ts';

const DESCRIBED_MAX = 10;
const DESCRIPTION_CHARS_MAX = 1500;

/**
 * The commits that `to` has and `from` lacks, and that change one of the paths, or any if those are
 * null.
 */
interface Range {
  readonly from: string;
  readonly to: string;
  readonly paths: readonly string[] | null;
}

/**
 * Describes the newest commits of the range by their messages, which have the task's title and text
 * if Skein made them.
 */
export async function describeChanges(
  io: GitIo,
  options: ObjectOptions,
  range: Range,
): Promise<work.OtherChanges> {
  const messages = await readMessages(io, options, range);
  const described = messages.slice(0, DESCRIBED_MAX).map((message) => {
    const text = message.replaceAll(/^Skein-[\w-]+: .*\n?/gm, '').trim();
    return truncateAfter(text, DESCRIPTION_CHARS_MAX, ' [cut: git log shows the rest]');
  });
  return { described, total: messages.length };
}

/** The ids of the tasks that made the range's commits, oldest first. */
export async function findChangingTasks(
  io: GitIo,
  options: ObjectOptions,
  range: Range,
): Promise<(string | null)[]> {
  const messages = await readMessages(io, options, range);
  return messages
    .toReversed()
    .map((message) => trailers(message, 'Skein-Task').at(-1)?.replace(/ \d+$/, '') ?? null);
}

/** Whether every commit of the range records that tests verified it. */
export async function areVerified(
  io: GitIo,
  options: ObjectOptions,
  range: Range,
): Promise<boolean> {
  const isVerified = (message: string): boolean =>
    completionLabel(trailers(message, 'Skein-Completion').at(-1) ?? '') !== 'unverified';
  return (await readMessages(io, options, range)).every(isVerified);
}

/**
 * Returns, by file, a line that `result` adds to `onto` although it is not the change's own: it
 * comes from a commit that the change was built on, and that `onto` lacks.
 */
export async function findLeftOutLines(
  io: GitIo,
  options: ObjectOptions,
  { base, change, onto, result }: Readonly<Record<'base' | 'change' | 'onto' | 'result', string>>,
): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  const fork = await mergeBase(io, options, base, onto);
  if (fork === null || fork === base) return found;

  const files = new FileLines(io, options, onto);
  const added = await files.changes(onto, result);
  const unshared = await files.changes(fork, base, added.keys());
  const absent = await files.changes(onto, base, unshared.keys());
  const own = await files.changes(base, change, absent.keys());
  for (const [path, lines] of absent) {
    const count = (changes: typeof added, line: string): number =>
      Math.max(0, changes.get(path)?.get(line) ?? 0);
    const isCopied = (line: string): boolean =>
      count(absent, line) > 0 && count(unshared, line) > 0 && count(added, line) > count(own, line);
    // Blank lines and lone brackets belong to nobody.
    const line = [...lines.keys()].find(
      (candidate) => /[\w\x80-\xff]/.test(candidate) && isCopied(candidate),
    );
    if (line !== undefined) found.set(path, Buffer.from(line, 'latin1').toString().trim());
  }
  return found;
}

async function readMessages(
  io: GitIo,
  options: ObjectOptions,
  { from, to, paths }: Range,
): Promise<string[]> {
  if (paths?.length === 0) return [];
  const args = [
    'log',
    '-z',
    '--format=%B',
    '--encoding=UTF-8',
    '--no-merges',
    '--no-show-signature',
    '--no-follow',
    '--stdin',
  ];
  const stdin = [to, `^${from}`, ...(paths === null ? [] : ['--', ...paths]), ''].join('\n');
  return (await gitOk(io, args, { ...options, stdin })).split('\0').slice(0, -1);
}
