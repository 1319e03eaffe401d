/**
 * Decides which reasons of an approval still hold for a later version of the change: those whose
 * own lines are the same.
 */
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { readCommit } from '../../workspace/io/repository/commits.ts';
import { git, gitFailure, type GitIo } from '../../workspace/io/repository/git.ts';
import type { ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import { boundedReasons } from '../../verdict/core/review.ts';
import { isTestFile } from '../../verdict/core/screening/file-roles.ts';
import { without } from './source-lines.ts';

/** A removed or added line, with its sign. `number` is the position of an added one. */
interface DiffLine {
  readonly text: string;
  readonly number?: number;
}
type Diff = ReadonlyMap<string, readonly DiffLine[]>;

const DIFFERENCES_MAX = 6;
/**
 * These reasons name a test file, but are about single tests, so a merged import list in that file
 * does not concern them.
 */
const ABOUT_TESTS: ReadonlySet<work.ReviewKind> = new Set(['edited-test', 'removed-test']);
/** A reason that also stands for others, which it does not name. */
const INCOMPLETE_LIST = /\band \d+ more\b/;

/** `reasons` were approved for the commit `approved`. `taken` is the change that replaces it. */
export async function keepApproval(
  io: GitIo,
  options: ObjectOptions,
  {
    approved,
    reasons,
  }: { readonly approved: string; readonly reasons: readonly work.ReviewReason[] },
  taken: work.TakeResult,
): Promise<Pick<work.TakeResult, 'stillApproved' | 'unapproved'>> {
  const before = await readDiff(io, options, approved);
  const after = await readDiff(io, options, taken.commit);
  const paths = [...new Set([...before.keys(), ...after.keys()])];
  const isSame = (path: string, view: typeof netLines): boolean =>
    view(before.get(path) ?? []).join('\n') === view(after.get(path) ?? []).join('\n');

  const aboutFiles = reasons.filter(({ kind, detail }) => {
    const isComplete = !INCOMPLETE_LIST.test(detail);
    const named = paths.filter((path) => isComplete && mentions(detail, path));
    if (named.length === 0) {
      // A failing test of an earlier task has no lines in this change, apart from those of its
      // tests.
      const isAboutTest = ABOUT_TESTS.has(kind) && isComplete;
      return paths.every((path) => (isAboutTest && !isTestFile(path)) || isSame(path, netWords));
    }
    const view = ABOUT_TESTS.has(kind) ? netWords : netLines;
    return named.every((path) => isSame(path, view));
  });

  // A reason about one line has a new number in its text if that line has moved.
  const withoutLineNumber = ({ kind, detail }: work.ReviewReason): string =>
    `${kind} ${detail.replace(/:\d+/, '')}`;
  const isAboutApprovedCode = (detail: string): boolean => {
    const [, path = '', number] = /^(.*?):(\d+)/.exec(detail) ?? [];
    if (INCOMPLETE_LIST.test(detail)) return isSame(path, netLines);
    const line = after.get(path)?.find((candidate) => candidate.number === Number(number));
    if (line === undefined) return false;
    return (before.get(path) ?? []).some(({ text }) => text.trim() === line.text.trim());
  };

  const unused = reasons.map(withoutLineNumber);
  const aboutLines: work.ReviewReason[] = [];
  for (const reason of boundedReasons([...(taken.review ?? []), ...(taken.flagged ?? [])])) {
    const at = unused.indexOf(withoutLineNumber(reason));
    if (at < 0 || !isAboutApprovedCode(reason.detail)) continue;
    unused.splice(at, 1);
    aboutLines.push(reason);
  }

  const stillApproved = [...aboutFiles, ...aboutLines];
  const lapsed = (taken.review ?? []).filter(
    ({ kind, detail }) =>
      reasons.some((reason) => reason.kind === kind) &&
      !stillApproved.some((kept) => kept.detail === detail),
  );
  const concerned = paths.filter((path) => lapsed.some(({ detail }) => mentions(detail, path)));
  return { stillApproved, unapproved: listDifferences(concerned, before, after) };
}

function mentions(detail: string, path: string): boolean {
  const parts = detail.split(path);
  return parts.some((before, at) => {
    const after = parts[at + 1];
    return after !== undefined && /(?:^|[\s(])$/.test(before) && /^(?:$|[\s:,)])/.test(after);
  });
}

/**
 * The lines of a diff in order, without those that only gain or lose the comma before a new
 * neighbour. A removal and an addition cancel only if they are adjacent, so that a move remains.
 */
function netLines(lines: readonly DiffLine[]): string[] {
  const signed = lines.map(({ text }) => text.replace(/,\s*$/, ''));
  return signed.filter((line, at) => {
    const neighbour = line.startsWith('-') ? signed[at + 1] : signed[at - 1];
    return neighbour !== inverse(line);
  });
}

/** The words of a diff with their signs, without those that are both removed and added. */
function netWords(lines: readonly DiffLine[]): string[] {
  const words = lines.flatMap(({ text }) =>
    (text.slice(1).match(/\w+|[^\s,()]/g) ?? []).map((word) => text[0] + word),
  );
  return without(words, words.map(inverse));
}

function inverse(signed: string): string {
  return (signed.startsWith('+') ? '-' : '+') + signed.slice(1);
}

function listDifferences(paths: readonly string[], before: Diff, after: Diff): string[] {
  const differences = paths.flatMap((path) => {
    const approved = netLines(before.get(path) ?? []);
    const resolved = netLines(after.get(path) ?? []);
    return [
      ...without(resolved, approved).map((line) => `${path}: ${line}`),
      ...without(approved, resolved).map((line) => `no longer ${path}: ${line}`),
    ];
  });

  const listed = differences.slice(0, DIFFERENCES_MAX).map((line) => truncate(line, 200, ''));
  const more = differences.length - listed.length;
  if (more > 0) listed.push(`and ${more} more`);
  return listed;
}

/** A commit's diff by file. A change of mode counts as a line. */
async function readDiff(io: GitIo, options: ObjectOptions, commit: string): Promise<Diff> {
  const [parent = commit] = (await readCommit(io, commit, options)).parents;
  const args = [
    'diff-tree',
    '-r',
    '-U0',
    '--text',
    '--no-prefix',
    '--no-renames',
    '--minimal',
    parent,
    commit,
  ];
  const done = await git(io, args, { ...options, config: ['core.quotePath=false'] });
  if (done.code !== 0 || done.outputLimit) throw gitFailure(args, options, done);

  // Latin-1 keeps every byte, so that two binary files are never taken for the same.
  const sections = `\n${done.bytes.toString('latin1')}`.split('\ndiff --git ').slice(1);
  return new Map(
    sections.map((section) => {
      const [names = '', ...lines] = section.split('\n');
      const path = Buffer.from(names.slice(0, (names.length - 1) / 2), 'latin1').toString();
      return [path, parseChangedLines(lines)];
    }),
  );
}

function parseChangedLines(section: readonly string[]): DiffLine[] {
  const changed: DiffLine[] = [];
  let next: number | undefined; // undefined in the header, before the first hunk
  for (const text of section) {
    if (text.startsWith('@@')) {
      next = Number(/ \+(\d+)/.exec(text)![1]);
    } else if (next === undefined) {
      if (/^(?:new|deleted) /.test(text)) changed.push({ text: `+(${text})` });
    } else if (text.startsWith('+')) {
      changed.push({ text, number: next++ });
    } else if (text.startsWith('-')) {
      changed.push({ text });
    }
  }
  return changed;
}
