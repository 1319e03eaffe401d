/**
 * A task's latest change as the fleet stores it, so that a person can review it on a machine that
 * does not have the run.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { spellOut } from '../../core/structures/index.ts';
import {
  type ChangedFile,
  changeParts,
  type FilePatch,
  readTaskChange,
  type RunView,
} from '../../features/runs/index.ts';
import type { CodingVerdict } from './contract.ts';

const CHARS_MAX = 1_000_000;
/** A comment on GitHub has at most 65,536 characters, and invisible ones are spelled out. */
const DIFF_CHARS_MAX = 40_000;

export interface StoredChange {
  readonly commit: string;
  readonly attempt: number;
  /** Why the change is held for review. */
  readonly reasons: readonly work.ReviewReason[];
  readonly filesTotal: number;
  /** The changed files with their diffs, or null if even the list of files is too large. */
  readonly files:
    | readonly (ChangedFile & { readonly diff: FilePatch; readonly isReproduction?: boolean })[]
    | null;
}

/**
 * Reads the change of all of a run's rounds, up to the one that is held for review, or else the
 * latest that is not a merge. Patches beyond `CHARS_MAX` are omitted.
 */
export async function readChange(
  repository: string,
  { run, tasks }: RunView,
): Promise<StoredChange | undefined> {
  const held = tasks.findLast(({ state }) => state === 'held');
  const attempts =
    held?.attempts ?? tasks.flatMap((task) => (task.merge === undefined ? task.attempts : []));
  const attempt = attempts.findLast(({ change }) => change !== null);
  if (attempt === undefined) return undefined;

  const rounds = tasks.slice(0, tasks.findIndex((task) => task.attempts.includes(attempt)) + 1);
  const change = await readTaskChange(repository, run.spec.run, changeParts(rounds, attempt));
  const summary = {
    commit: attempt.change!,
    attempt: attempt.fence,
    reasons: held?.needsReview ?? [],
  };
  if (!change.ok) return { ...summary, filesTotal: attempt.filesTotal, files: null };

  const { files } = change.value;
  let charsLeft = CHARS_MAX - JSON.stringify(files.map(({ diff: _diff, ...file }) => file)).length;
  if (charsLeft < 0) return { ...summary, filesTotal: files.length, files: null };

  // Keep the smallest patches first, so that a lock file does not displace the code.
  const length = (diff: FilePatch): number => ('patch' in diff ? diff.patch.length : 0);
  const diffs = files.map(({ diff }) => diff).toSorted((a, b) => length(a) - length(b));
  const kept = new Set(diffs.filter((diff) => (charsLeft -= length(diff)) >= 0));
  const omitted = `a fleet stores at most ${CHARS_MAX.toLocaleString('en')} characters of a change`;
  return {
    ...summary,
    filesTotal: files.length,
    files: files.map(({ isReproduction, diff, ...file }) => ({
      ...file,
      ...(isReproduction && { isReproduction }),
      diff: kept.has(diff) ? diff : { omitted },
    })),
  };
}

/**
 * The diff of a change for a person who has to judge it. Only whole files are shown, first those
 * that the hold's reasons name.
 */
export function diffForReview({
  files,
  filesTotal,
  reasons,
}: StoredChange): NonNullable<CodingVerdict['heldDiff']> {
  const isNamed = ({ path }: ChangedFile): number =>
    Number(reasons.some(({ detail }) => detail.includes(path)));
  const shown: string[] = [];
  let charsLeft = DIFF_CHARS_MAX;
  for (const { diff } of (files ?? []).toSorted((a, b) => isNamed(b) - isNamed(a))) {
    const text = 'patch' in diff ? spellOut(diff.patch.replaceAll('\r\n', '\n')).trimEnd() : null;
    if (text === null || text.length >= charsLeft) continue;
    shown.push(text);
    charsLeft -= text.length + 1;
  }
  return { text: shown.join('\n'), omittedFiles: (files?.length ?? filesTotal) - shown.length };
}
