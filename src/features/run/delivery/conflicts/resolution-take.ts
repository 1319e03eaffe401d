/**
 * Extends `work.take`, which collects an agent's change, for an attempt that was given conflicts. A resolution that leaves
 * markers is rejected. One that discards a side, deletes a conflicting file or copies lines of a task that is left out is held.
 */
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo, Places } from '../../../../runtime/embedded/index.ts';
import { readCommit, writeTemporaryCommit } from '../../../../shared/workspace/repository/commits.ts';
import { runtimeGit } from '../../../../shared/workspace/repository/compose.ts';
import { git, gitFailure, type GitIo } from '../../../../shared/workspace/repository/git.ts';
import { mergeBase, type ObjectOptions } from '../../../../shared/workspace/repository/merge-commits.ts';
import { listBlobIds } from '../../../../shared/workspace/repository/read-tree.ts';
import { matchesAny } from '../../../../shared/workspace/repository/take.ts';
import { listTreeFiles } from '../../../../shared/workspace/repository/trees.ts';
import type { WorkTable } from '../../activity-options.ts';
import { clip } from '../../core/record-size.ts';
import { ONLY_COMMENTS } from '../../verdict/core/completion.ts';
import { boundedReasons } from '../../verdict/core/review.ts';
import { isCode, isTestFile } from '../../verdict/core/screening/file-roles.ts';
import { ConflictedText, type Side } from '../../verdict/core/screening/resolutions.ts';
import { literalClaim } from '../core/merges.ts';
import { type AppliedChange, applyChange } from './apply-change.ts';
import { FileLines, type LineCounts } from './file-lines.ts';
import { markConflicts } from './marked-workspace.ts';
import { findLeftOutLines } from './other-changes.ts';

type Take = WorkTable['work.take'];

const MARKER_VIOLATIONS_MAX = 20;
const DIFFERENCES_MAX = 6;
const UNCHANGED: work.Violation = { rule: 'empty-change', detail: 'the merge is as git left it: no file was edited' };

export function resolutionTake(places: Places, take: Take): Take {
  return async (payload, io) => {
    const { merge, resolves, approved } = payload;
    if ((merge ?? resolves ?? approved) === undefined) return take(payload, io);
    const options = await runtimeGit(io, places, payload);
    if (merge !== undefined) return takeMerge(take, payload, merge, options, io);

    const taken = await take(payload, io);
    if (taken === null) return null;
    const inspected = resolves === undefined ? taken : await inspectResolvedChange(io, options, payload, resolves, taken);
    return approved === undefined
      ? inspected
      : { ...inspected, unapproved: await compareDiffs(io, options, approved, taken.commit) };
  };
}

async function takeMerge(
  take: Take,
  payload: work.TakePayload,
  { onto, commit, attributes, combines = 'none' }: NonNullable<work.TakePayload['merge']>,
  options: ObjectOptions,
  io: ActivityIo,
): Promise<work.TakeResult | null> {
  const base = (await mergeBase(io, options, onto, commit))!;
  const given = await applyChange(io, options, { base, onto, change: commit, isMerge: true, attributes, combines });
  // Let the task change the conflicting files too. An empty list of claims already allows any path.
  const { spec } = payload;
  const claims = spec.claims.length === 0 ? [] : [...spec.claims, ...given.conflicts.map(literalClaim)];
  const taken = await take({ ...payload, spec: { ...spec, claims } }, io);
  if (taken === null) return null;

  const names = { ours: 'the run', theirs: commit.slice(0, 9) };
  const { markers, discards } = await inspect(
    io,
    options,
    { ...given, labels: { ours: onto, theirs: commit }, names },
    taken.tree,
  );
  // If the agent edited nothing, that is an empty change. The exception is a conflict without markers, as in a binary or
  // deleted file, where leaving the file as it is can be a valid resolution.
  if (taken.tree === given.tree && (given.conflicts.length === 0 || markers.length > 0)) return asUnchanged(taken);
  return {
    ...taken,
    violations: [...markers, ...taken.violations.filter(({ rule }) => rule !== 'empty-change')],
    review: [...asReasons(discards), ...(taken.review ?? []).filter(({ detail }) => !detail.startsWith(ONLY_COMMENTS))],
  };
}

async function inspectResolvedChange(
  io: GitIo,
  options: ObjectOptions,
  { base: onto, derived = [] }: work.TakePayload,
  { change, isTested = false, ...carry }: NonNullable<work.TakePayload['resolves']>,
  taken: work.TakeResult,
): Promise<work.TakeResult> {
  const given = await markConflicts(io, options, carry, change, onto);
  const names = { ours: 'the other change', theirs: 'this task' };
  const isGenerated = matchesAny(derived);
  const isCompared = (path: string): boolean =>
    !isGenerated(path) && (change === carry.rejected || given.conflicts.includes(path));
  const found = await inspect(
    io,
    options,
    { ...given, labels: { ours: onto, theirs: change }, names, isCompared, isTested },
    taken.tree,
  );
  const isRepeated = change === carry.rejected && (await repeatsEdits(io, options, { ...given, change }, taken.commit));
  const unresolved = (found.isUnresolved || isRepeated) && { isUnresolved: true as const };
  if (taken.tree === given.tree && found.markers.length > 0) return { ...asUnchanged(taken), ...unresolved };

  const leftOut = await findLeftOutLines(io, options, { base: given.base, change, onto, result: taken.commit });
  const copied = [...leftOut].map(([path, line]) => `${path}: the resolution adds a line of a task that is left out: ${line}`);
  return {
    ...taken,
    ...unresolved,
    violations: [...found.markers, ...taken.violations],
    review: [...asReasons([...copied, ...found.discards]), ...(taken.review ?? [])],
  };
}

/**
 * Whether `result` adds to a file of the `given` tree what the change had already added there: the same lines or, as a script that
 * writes a date or a counter does, equally many and nothing else.
 */
async function repeatsEdits(
  io: GitIo,
  options: ObjectOptions,
  given: Readonly<Record<'base' | 'change' | 'tree', string>>,
  result: string,
): Promise<boolean> {
  const files = new FileLines(io, options, result);
  const edited = await files.changes(await writeTemporaryCommit(options.objects, given.tree), result);
  const added = (counts: LineCounts): string[] => [...counts].flatMap(([line, count]) => (count > 0 ? line : [])).toSorted();
  const earlier = await files.changes(given.base, given.change, edited.keys());

  return [...earlier].some(([path, counts]) => {
    const edits = edited.get(path)!;
    const first = added(counts);
    const again = added(edits);
    const onlyAdds = again.length === edits.size;
    return first.join('').trim() !== '' && (onlyAdds ? first.length === again.length : first.join('') === again.join(''));
  });
}

/** The files that the agent was given. `labels` are the commits of the two sides, and `names` what messages call them. */
interface GivenFiles extends AppliedChange, Readonly<Record<'labels' | 'names', Readonly<Record<Side, string>>>> {
  /** Whether discarding a side of this file matters. Default: true. */
  readonly isCompared?: (path: string) => boolean;
  /** True if the tests of both sides will judge the code. */
  readonly isTested?: boolean;
}

/** Compares the agent's `tree` with what it was given. It `isUnresolved` if every file that had markers still has them. */
async function inspect(
  io: GitIo,
  options: ObjectOptions,
  { labels, names, isCompared, isTested = false, ...given }: GivenFiles,
  tree: string,
): Promise<{ markers: work.Violation[]; discards: string[]; isUnresolved: boolean }> {
  const conflicts = new Set(given.conflicts);
  const sides = { ours: await listBlobIds(io, options, labels.ours), theirs: await listBlobIds(io, options, labels.theirs) };
  const before = await listTreeFiles(io, options, given.tree);
  const after = await listTreeFiles(io, options, tree);
  // Returns '' for a missing file or a submodule, which has no blob.
  const readBlobText = async (blobId?: string): Promise<string> =>
    blobId ? (await git(io, ['cat-file', 'blob', blobId], options)).out : '';

  const markers: work.Violation[] = [];
  const discards: string[] = [];
  let hasResolvedAny = false;
  for (const path of new Set([...conflicts, ...before.keys(), ...after.keys()])) {
    const blobId = after.get(path);
    const isConflict = conflicts.has(path);
    if (!isConflict && blobId === before.get(path)) continue;
    const text = new ConflictedText(isConflict ? await readBlobText(before.get(path)) : '', labels);
    const result = await readBlobText(blobId);
    const hasMarkers = text.hasMarkers(result);
    if (hasMarkers) markers.push({ rule: 'conflict-markers', detail: path });
    if (isCompared?.(path) === false) continue;
    hasResolvedAny ||= text.hasConflicts && !hasMarkers;

    // Whether the whole file is identical to one side's version, so that the other side's changes are lost. If that is merely
    // the result of choosing this side in every conflict, `onlySide` decides instead.
    const takesWholeSide = (side: Side): boolean =>
      blobId === sides[side].get(path) &&
      sides.ours.get(path) !== sides.theirs.get(path) &&
      !(text.hasConflicts && text.isResolvedAs(result, side));
    const side = (['ours', 'theirs'] as const).find(takesWholeSide) ?? text.onlySide(result);
    const lost = side === 'ours' ? names.theirs : names.ours;
    // Two features often make the same preparation in different words, of which a merged file needs only one.
    const isMergedElsewhere = side !== null && !takesWholeSide(side) && !text.isResolvedAs(result, side);
    if (isTested && isMergedElsewhere && isCode(path) && !isTestFile(path)) continue;
    if (side !== null) discards.push(`${path}: the merge keeps the version of ${names[side]} and drops that of ${lost}`);
    else if (text.hasConflicts && blobId === undefined) discards.push(`${path}: the merge deletes it`);
  }
  return { markers: markers.slice(0, MARKER_VIOLATIONS_MAX), discards, isUnresolved: markers.length > 0 && !hasResolvedAny };
}

/** Lists how the lines that two commits add and remove differ. The list is empty only if they are the same, in the same order. */
async function compareDiffs(io: GitIo, options: ObjectOptions, approved: string, resolved: string): Promise<string[]> {
  const before = await changedLines(io, options, approved);
  const after = await changedLines(io, options, resolved);
  const only = (lines: string[], others: ReadonlySet<string>): string[] => lines.filter((line) => !others.has(line));
  if (before.join('\n') === after.join('\n')) return [];

  const differences = [...only(after, new Set(before)), ...only(before, new Set(after)).map((line) => `no longer ${line}`)];
  const listed = differences.slice(0, DIFFERENCES_MAX).map((line) => clip(Buffer.from(line, 'latin1').toString(), 200));
  if (differences.length > listed.length) listed.push(`and ${differences.length - listed.length} more`);
  return listed.length === 0 ? ['its lines are repeated or in another order'] : listed;
}

/** A commit's diff without positions: each added or removed line and each change of mode, after the name of its file. */
async function changedLines(io: GitIo, options: ObjectOptions, commit: string): Promise<string[]> {
  const [parent = commit] = (await readCommit(io, commit, options)).parents;
  const args = ['diff-tree', '-r', '-U0', '--text', '--no-prefix', '--no-renames', '--minimal', parent, commit];
  const done = await git(io, args, options);
  if (done.code !== 0 || done.outputLimit) throw gitFailure(args, options, done);
  return `\n${done.bytes.toString('latin1')}`.split('\ndiff --git ').flatMap((section) => {
    const [names = '', ...lines] = section.split('\n');
    const path = names.slice(0, (names.length - 1) / 2);
    const firstHunk = lines.findIndex((line) => line.startsWith('@@'));
    const isChange = (line: string, at: number): boolean =>
      (firstHunk >= 0 && at > firstHunk ? /^[+-]/ : /^(?:new|deleted) /).test(line);
    return lines.filter(isChange).map((line) => `${path}: ${line}`);
  });
}

function asUnchanged(taken: work.TakeResult): work.TakeResult {
  return { ...taken, files: [], filesTotal: 0, violations: [UNCHANGED], review: [] };
}

function asReasons(details: readonly string[]): readonly work.ReviewReason[] {
  return boundedReasons(details.map((detail) => ({ kind: 'incomplete', detail })));
}
