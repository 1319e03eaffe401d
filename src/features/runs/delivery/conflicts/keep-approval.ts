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
    const named = INCOMPLETE_LIST.test(detail)
      ? []
      : paths.filter((path) => mentions(detail, path));
    if (named.length === 0) {
      // A failing test of an earlier task has no lines in this change, apart from those of its
      // tests.
      const isAboutTest = ABOUT_TESTS.has(kind) && !INCOMPLETE_LIST.test(detail);
      return paths.every((path) => (isAboutTest && !isTestFile(path)) || isSame(path, netWords));
    }
    return named.every((path) => isSame(path, ABOUT_TESTS.has(kind) ? netWords : netLines));
  });

  // A reason about one line has a new number in its text if that line has moved.
  const unused = reasons.map(({ kind, detail }) => `${kind} ${detail.replace(/:\d+/, '')}`);
  const aboutLines = boundedReasons([...(taken.review ?? []), ...(taken.flagged ?? [])]).filter(
    ({ kind, detail }) => {
      const [, path = '', number] = /^(.*?):(\d+)/.exec(detail) ?? [];
      const line = after.get(path)?.find((candidate) => candidate.number === Number(number));
      const isApprovedLine =
        line !== undefined &&
        before.get(path)?.some(({ text }) => text.trim() === line.text.trim()) === true;
      const at = unused.indexOf(`${kind} ${detail.replace(/:\d+/, '')}`);
      if (at < 0 || !(INCOMPLETE_LIST.test(detail) ? isSame(path, netLines) : isApprovedLine)) {
        return false;
      }
      unused.splice(at, 1);
      return true;
    },
  );

  const lapsed = (taken.review ?? []).filter(
    ({ kind, detail }) =>
      reasons.some((reason) => reason.kind === kind) &&
      ![...aboutFiles, ...aboutLines].some((kept) => kept.detail === detail),
  );
  const concerned = paths.filter((path) => lapsed.some(({ detail }) => mentions(detail, path)));
  return {
    stillApproved: [...aboutFiles, ...aboutLines],
    unapproved: listDifferences(concerned, before, after),
  };
}

function mentions(detail: string, path: string): boolean {
  return detail
    .split(path)
    .some(
      (before, at, parts) =>
        at + 1 < parts.length &&
        /(?:^|[\s(])$/.test(before) &&
        /^(?:$|[\s:,)])/.test(parts[at + 1]!),
    );
}

/**
 * The lines of a diff in order, without those that only gain or lose the comma before a new
 * neighbour.
 */
function netLines(lines: readonly DiffLine[]): string[] {
  return cancelled(
    lines.map(({ text }) => text.replace(/,\s*$/, '')),
    true,
  );
}

function netWords(lines: readonly DiffLine[]): string[] {
  const words = lines.flatMap(({ text }) =>
    (text.slice(1).match(/\w+|[^\s,()]/g) ?? []).map((word) => text[0] + word),
  );
  return cancelled(words, false);
}

/**
 * Drops what is both removed and added. With `isAdjacent`, only if the one directly follows the
 * other, so that a move remains.
 */
function cancelled(signed: readonly string[], isAdjacent: boolean): string[] {
  const inverse = (item: string): string => (item.startsWith('+') ? '-' : '+') + item.slice(1);
  if (!isAdjacent) return without(signed, signed.map(inverse));
  return signed.filter(
    (item, at) => signed[item.startsWith('-') ? at + 1 : at - 1] !== inverse(item),
  );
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
  return differences.length > listed.length
    ? [...listed, `and ${differences.length - listed.length} more`]
    : listed;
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
      let next: number | undefined;
      const changed = lines.flatMap((text): DiffLine | [] => {
        if (text.startsWith('@@')) next = Number(/ \+(\d+)/.exec(text)![1]);
        if (next === undefined) return /^(?:new|deleted) /.test(text) ? { text: `+(${text})` } : [];
        if (text.startsWith('+')) return { text, number: next++ };
        return text.startsWith('-') ? { text } : [];
      });
      return [Buffer.from(names.slice(0, (names.length - 1) / 2), 'latin1').toString(), changed];
    }),
  );
}
