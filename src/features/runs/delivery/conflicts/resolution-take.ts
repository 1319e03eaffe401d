/**
 * Extends `work.take`, which collects an agent's change, for an attempt that was given conflicts.
 * It finds leftover markers, work that the resolution loses, lines of a task that is left out, and
 * the part of an earlier approval that still holds.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import { writeTemporaryCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import type { GitIo } from '../../workspace/io/repository/git.ts';
import { mergeBase, type ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import { matchesAny } from '../../workspace/io/repository/take.ts';
import type { WorkTable, WorkTableOptions } from '../../activity-options.ts';
import { TreeEditor } from '../../checks/io/index.ts';
import { FILES_IN_RECORD } from '../../core/actor/bounds.ts';
import { boundedReasons } from '../../verdict/core/review.ts';
import { hasLabelledMarkers, leavesMarkers } from '../core/markers.ts';
import { literalClaim } from '../core/merges.ts';
import { type AppliedChange, applyChange } from './apply-change.ts';
import { compareResolution } from './compare-resolution.ts';
import { FileLines, type LineCounts } from './file-lines.ts';
import { keepApproval } from './keep-approval.ts';
import type { Side } from './side-diff.ts';
import { markConflicts } from './marked-workspace.ts';
import { findChangingTasks, findLeftOutLines } from './other-changes.ts';

type Take = WorkTable['work.take'];

interface Site extends Pick<WorkTableOptions, 'pure'> {
  readonly io: ActivityIo;
  readonly options: ObjectOptions;
  readonly trees: TreeEditor;
}

const MARKER_VIOLATIONS_MAX = 20;
const UNCHANGED: work.Violation = {
  rule: 'empty-change',
  detail: 'the merge is as git left it: no file was edited',
};
const BOTH_SIDES: readonly Side[] = ['own', 'other'];

export function resolutionTake(
  { places, pure }: Pick<WorkTableOptions, 'places' | 'pure'>,
  take: Take,
): Take {
  return async (payload, io) => {
    const { merge, resolves, approved, approvedReasons = [] } = payload;
    if ((merge ?? resolves ?? approved) === undefined) return take(payload, io);
    const options = await runtimeGit(io, places, payload);
    const site = { io, options, pure, trees: new TreeEditor(io, options) };
    if (merge !== undefined) return takeMerge(site, take, payload, merge);

    const taken = await take(payload, io);
    if (taken === null) return null;
    const inspected =
      resolves === undefined ? taken : await inspectResolvedChange(site, payload, resolves, taken);
    if (approved === undefined) return inspected;
    return {
      ...inspected,
      ...(await keepApproval(io, options, { approved, reasons: approvedReasons }, inspected)),
    };
  };
}

async function takeMerge(
  { io, options, trees, pure }: Site,
  take: Take,
  payload: work.TakePayload,
  { onto, commit, attributes, combines = 'none' }: NonNullable<work.TakePayload['merge']>,
): Promise<work.TakeResult | null> {
  const base = (await mergeBase(io, options, onto, commit))!;
  const given = await applyChange(io, options, {
    base,
    onto,
    change: commit,
    isMerge: true,
    attributes,
    combines,
  });
  // Let the task change the conflicting files too. An empty list of claims already allows any path.
  const { spec, derived = [], answers } = payload;
  const claims =
    spec.claims.length === 0 ? [] : [...spec.claims, ...given.conflicts.map(literalClaim)];
  const taken = await take({ ...payload, spec: { ...spec, claims } }, io);
  if (taken === null) return null;

  const { markers, unresolved } = await findMarkers(
    trees,
    given,
    { ours: onto, theirs: commit },
    taken.tree,
  );
  // If the agent edited nothing, that is an empty change. The exception is a conflict without
  // markers, as in a binary or deleted file, where leaving the file as it is can be a valid
  // resolution.
  if (taken.tree === given.tree && (given.conflicts.length === 0 || markers.length > 0)) {
    return { ...asUnchanged(taken), unresolved };
  }

  const isGenerated = matchesAny(derived);
  const keeps = (path: string): readonly Side[] => (isGenerated(path) ? [] : BOTH_SIDES);
  const versions = { base, fork: base, own: onto, other: commit, result: taken.tree };
  const lost = await compareResolution(trees, pure, { ...versions, given, keeps, answers });
  return {
    ...taken,
    unresolved,
    lost: await withAuthors(io, options, lost, {
      task: payload.task,
      fork: base,
      own: onto,
      other: commit,
    }),
    violations: [...markers, ...taken.violations.filter(({ rule }) => rule !== 'empty-change')],
    review: (taken.review ?? []).filter(({ isOnlyComments }) => isOnlyComments !== true),
  };
}

async function inspectResolvedChange(
  { io, options, trees, pure }: Site,
  { task, base: onto, derived = [], answers }: work.TakePayload,
  { change, isRevised, ...carry }: NonNullable<work.TakePayload['resolves']>,
  taken: work.TakeResult,
): Promise<work.TakeResult> {
  const { base, ...given } = await markConflicts(io, options, carry, change, onto);
  const { markers, unresolved, isUntouched } = await findMarkers(
    trees,
    given,
    { ours: onto, theirs: change },
    taken.tree,
  );
  const isFinished = change === carry.rejected;
  const isRepeated =
    isFinished &&
    (await repeatsEdits(io, options, { base, change, tree: given.tree }, taken.commit));
  const found = { unresolved, ...((isUntouched || isRepeated) && { isUnresolved: true as const }) };
  if (taken.tree === given.tree && markers.length > 0) return { ...asUnchanged(taken), ...found };

  // An agent that is still running, or that acts on a reply, may change its own lines, and other
  // files like any attempt.
  const isGenerated = matchesAny(derived);
  const keeps = (path: string): readonly Side[] => {
    if (isGenerated(path)) return [];
    if (isFinished) return isRevised ? ['other'] : BOTH_SIDES;
    return given.conflicts.includes(path) ? ['other'] : [];
  };
  const fork = (await mergeBase(io, options, base, onto)) ?? base;
  const leftOut = await findLeftOutLines(io, options, { base, change, onto, result: taken.commit });
  const copied = [...leftOut].map(([path, line]): work.ReviewReason => ({
    kind: 'incomplete',
    detail: `${path}: the resolution adds a line of a task that is left out: ${line}`,
  }));
  const versions = { base, fork, own: change, other: onto, result: taken.tree };
  const lost = await compareResolution(trees, pure, { ...versions, given, keeps, answers });
  return {
    ...taken,
    ...found,
    lost: await withAuthors(io, options, lost, { task, fork, other: onto }),
    violations: [...markers, ...taken.violations],
    review: [...boundedReasons(copied), ...(taken.review ?? [])],
  };
}

/**
 * Attributes each hunk by who has changed its file between `fork` and the tip of its side. The own
 * side of a merge is the run's branch, which may also have the work of people and of other tasks.
 */
async function withAuthors(
  io: GitIo,
  options: ObjectOptions,
  lost: readonly work.LostWork[],
  { task, fork, ...tips }: Record<'task' | 'fork' | 'other', string> & { readonly own?: string },
): Promise<work.LostWork[]> {
  const firstRound = (id: string): string => id.replace(/(?:\.\d+)+$/, '');
  const attributed: work.LostWork[] = [];
  for (const loss of lost) {
    const { hunk } = loss;
    const to = hunk && tips[hunk.side];
    const authors =
      hunk && to
        ? await findChangingTasks(io, options, { from: fork, to, paths: [hunk.path] })
        : [];
    if (authors.includes(null)) {
      attributed.push({ ...loss, author: 'person' });
    } else if (authors.some((id) => firstRound(id!) !== firstRound(task))) {
      attributed.push({ ...loss, author: 'other-task' });
    } else {
      attributed.push(loss);
    }
  }
  return attributed;
}

/**
 * Whether `result` adds to a file of the `given` tree what the change had already added there: the
 * same lines or, as a script that writes a date or a counter does, equally many and nothing else.
 */
async function repeatsEdits(
  io: GitIo,
  options: ObjectOptions,
  given: Readonly<Record<'base' | 'change' | 'tree', string>>,
  result: string,
): Promise<boolean> {
  const files = new FileLines(io, options, result);
  const edited = await files.changes(
    await writeTemporaryCommit(options.objects, given.tree),
    result,
  );
  const added = (counts: LineCounts): string[] =>
    [...counts].flatMap(([line, count]) => (count > 0 ? line : [])).toSorted();
  const earlier = await files.changes(given.base, given.change, edited.keys());

  return [...earlier].some(([path, counts]) => {
    const edits = edited.get(path)!;
    const first = added(counts);
    const again = added(edits);
    const onlyAdds = again.length === edits.size;
    return (
      first.join('').trim() !== '' &&
      (onlyAdds ? first.length === again.length : first.join('') === again.join(''))
    );
  });
}

/**
 * Compares the agent's `tree` with the one that it was `given`. It `isUntouched` if every file that
 * had markers still has them.
 */
async function findMarkers(
  trees: TreeEditor,
  given: AppliedChange,
  labels: Readonly<Record<'ours' | 'theirs', string>>,
  tree: string,
): Promise<{ markers: work.Violation[]; unresolved: work.Unresolved; isUntouched: boolean }> {
  const edits = new Map((await trees.changes(given.tree, tree)).map((file) => [file.path, file]));
  const withMarkers = (await trees.changes(labels.ours, given.tree)).filter(({ path }) =>
    given.conflicts.includes(path),
  );
  const before = new Map(withMarkers.map(({ path, after }) => [path, after]));
  await trees.load([...before.values(), ...[...edits.values()].map(({ after }) => after)]);

  const givenText = (path: string): string => trees.text(before.get(path)) ?? '';
  const marked = [...new Set([...given.conflicts, ...edits.keys()])].filter((path) => {
    const result = edits.has(path) ? (trees.text(edits.get(path)!.after) ?? '') : givenText(path);
    return leavesMarkers(givenText(path), result, labels);
  });
  const hasResolvedAny = given.conflicts.some(
    (path) => hasLabelledMarkers(givenText(path), labels) && !marked.includes(path),
  );
  const files = [...new Set([...marked, ...given.conflicts.filter((path) => !edits.has(path))])];
  return {
    markers: marked
      .slice(0, MARKER_VIOLATIONS_MAX)
      .map((detail) => ({ rule: 'conflict-markers', detail })),
    unresolved: { files: files.slice(0, FILES_IN_RECORD), filesTotal: files.length },
    isUntouched: marked.length > 0 && !hasResolvedAny,
  };
}

function asUnchanged(taken: work.TakeResult): work.TakeResult {
  return { ...taken, files: [], filesTotal: 0, violations: [UNCHANGED], review: [] };
}
