/**
 * Reads the change of a task where no single commit has it: that of several rounds, or one whose
 * reproduction is yet to be added.
 */
import type { work } from '../contracts/index.ts';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { refuse, unwrap } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import { FILES_IN_RECORD } from '../core/actor/bounds.ts';
import { currentRound, groupRounds } from '../task-rounds.ts';
import type { RunView } from '../types.ts';
import {
  pendingReproduction,
  reproductionPaths,
  type TaskContent,
  taskContent,
} from '../verdict/core/task-content.ts';
import type { ChangedFile, FilePatch } from './changed-files.ts';
import type { RoundChange } from './combine-rounds.ts';
import { runCache } from './run-cache.ts';

export interface TaskChange {
  readonly files: readonly (ChangedFile & {
    readonly isReproduction: boolean;
    readonly diff: FilePatch;
  })[];
  /** The files to which the line numbers of the last round's evidence do not apply. */
  readonly shifted: readonly string[];
}

export type ChangeSize = Omit<TaskContent, 'commit'>;
export type ChangePart = RoundChange & { readonly tests: readonly string[] };

/**
 * The commits that make up the change of `rounds`. Of the last round, it takes `attempt`, or else
 * the latest change.
 */
export function changeParts(
  rounds: readonly work.TaskRecord[],
  attempt?: work.AttemptRecord,
): ChangePart[] {
  const parts = new Map<string, ChangePart>();
  const lastOnBranch = rounds.findLastIndex(({ merge }) => merge?.pick === undefined);
  for (const [at, round] of rounds.entries()) {
    const named = at === rounds.length - 1 ? attempt : undefined;
    const { cancelledBy, merge } = round;
    // A pick is another version of an earlier commit, for another branch. Later rounds do not build
    // on it.
    const isVoid =
      (at > 0 && cancelledBy !== undefined && named === undefined) ||
      (merge?.pick !== undefined && at < lastOnBranch);
    const part = isVoid ? null : roundPart(round, named, at > 0);
    if (part === null) continue;
    const key = merge?.pick ?? part.commit;
    parts.set(key, { ...part, tests: [...(parts.get(key)?.tests ?? []), ...part.tests] });
  }
  return [...parts.values()];
}

function roundPart(
  round: work.TaskRecord,
  named: work.AttemptRecord | undefined,
  hasEarlier: boolean,
): ChangePart | null {
  const { attempts, state, merge } = round;
  const shown =
    named ??
    attempts.findLast(({ outcome }) => outcome === state) ??
    attempts.findLast(({ change }) => change !== null);
  if (shown?.change == null) return null;
  if (merge !== undefined && merge.pick === undefined && hasEarlier) {
    if (merge.prepared === undefined || merge.prepared.conflictsTotal + shown.filesTotal === 0) {
      return null;
    }
    const { onto, conflicts } = merge.prepared;
    return { commit: shown.change, merge: { onto, incoming: merge.commit, conflicts }, tests: [] };
  }
  if (shown.outcome !== state) return { commit: shown.change, tests: [] };
  const pending = pendingReproduction(round);
  return {
    commit: taskContent(round)!.commit,
    tests: [...reproductionPaths(round)],
    ...(pending && { pending }),
  };
}

/** Whether the change is more than one commit has. */
export function isComposite(parts: readonly ChangePart[]): boolean {
  return parts.length > 1 || parts[0]?.pending !== undefined;
}

/** The diff of the file `wholePath` has all its unchanged lines. */
export async function readTaskChange(
  repository: string,
  run: string,
  parts: readonly ChangePart[],
  wholePath?: string,
): Promise<Outcome<TaskChange>> {
  const { withCombinedRounds } = await import('./combine-rounds.ts');
  const { allPatches, changedFiles, filePatch } = await import('./changed-files.ts');
  try {
    const value = await withCombinedRounds(
      { repository, run },
      parts,
      async ({ commit, objects, shifted, tests }) => {
        const source = { repository, objects };
        const listed = unwrap(await changedFiles(source, commit));
        const patches = await allPatches(source, commit, listed);
        const reproduction = new Set([...tests, ...parts.flatMap((part) => part.tests)]);
        const files: TaskChange['files'][number][] = [];
        for (const [at, file] of listed.entries()) {
          const isWhole = file.path === wholePath;
          const diff =
            patches === null || isWhole
              ? await filePatch(source, commit, file, isWhole)
              : { patch: patches[at]! };
          files.push({ ...file, isReproduction: reproduction.has(file.path), diff });
        }
        return { files, shifted };
      },
    );
    return { ok: true, value };
  } catch (error) {
    const next = `git show ${parts.map(({ commit }) => commit.slice(0, 12)).join(' ')}`;
    return refuse({
      kind: 'missing',
      what: `the whole change of the task cannot be read: ${errorMessage(error)}`,
      next,
    });
  }
}

/**
 * By the id of its current round, the size of each finished or held task whose change is more than
 * that round's commit.
 */
export async function readChangeSizes(
  repository: string,
  { run: { spec }, tasks }: RunView,
): Promise<Map<string, ChangeSize>> {
  const sizes = new Map<string, ChangeSize>();
  for (const [id, rounds] of groupRounds(tasks)) {
    const current = currentRound(rounds);
    const parts = changeParts(rounds);
    if (
      taskContent(current) === null ||
      parts.length === 0 ||
      (rounds.length === 1 && !isComposite(parts))
    ) {
      continue;
    }
    const cache = runCache<ChangeSize>(
      repositoryPlaces(repository),
      spec.run,
      `size-${taskSlug(id)}`,
      JSON.stringify(parts),
    );
    let size = cache.get();
    if (size === undefined) {
      const change = await readTaskChange(repository, spec.run, parts);
      size = change.ok ? changeSize(change.value) : recordedSize(rounds);
      if (change.ok) cache.put(size);
    }
    sizes.set(current.spec.id, size);
  }
  return sizes;
}

export function changeSize({ files }: TaskChange): ChangeSize {
  const listed = files
    .slice(0, FILES_IN_RECORD)
    .map(({ path, status, added, removed, binary, isReproduction }) => ({
      path,
      status: status === 'retyped' ? ('modified' as const) : status,
      added,
      removed,
      binary,
      ...(isReproduction && { isReproduction }),
    }));
  return { files: listed, filesTotal: files.length, ...lineTotals(files) };
}

/** The sum of the rounds, for when git no longer has their commits. */
function recordedSize(rounds: readonly work.TaskRecord[]): ChangeSize {
  const contents = rounds.flatMap((round) => taskContent(round) ?? []);
  const files = [
    ...new Map(
      contents.flatMap((content) => content.files).map((file) => [file.path, file]),
    ).values(),
  ];
  const filesTotal = Math.max(files.length, ...contents.map((content) => content.filesTotal));
  return { files: files.slice(0, FILES_IN_RECORD), filesTotal, ...lineTotals(contents) };
}

function lineTotals(
  parts: readonly Pick<ChangeSize, 'added' | 'removed'>[],
): Pick<ChangeSize, 'added' | 'removed'> {
  return {
    added: parts.reduce((sum, { added }) => sum + added, 0),
    removed: parts.reduce((sum, { removed }) => sum + removed, 0),
  };
}
