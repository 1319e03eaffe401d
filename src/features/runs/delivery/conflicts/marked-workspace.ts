/**
 * Extends `work.workspace`, so that an attempt keeps the task's earlier change even if that
 * conflicts with its new base.
 */
import type { work } from '../../contracts/index.ts';
import type { Places } from '../../../../runtime/embedded/index.ts';
import { readCommit, writeTemporaryCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import type { GitIo } from '../../workspace/io/repository/git.ts';
import type { ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import type { WorkTable } from '../../activity-options.ts';
import { FILES_IN_RECORD } from '../../core/actor/bounds.ts';
import { type AppliedChange, applyChange } from './apply-change.ts';
import { describeChanges } from './other-changes.ts';

export function markingConflicts(
  places: Places,
  workspace: WorkTable['work.workspace'],
): WorkTable['work.workspace'] {
  return async (payload, io) => {
    const { from, base: onto, carry } = payload;
    if (from === null || carry === undefined) return workspace(payload, io);
    const options = await runtimeGit(io, places, payload);
    const { base, tree, conflicts } = await markConflicts(io, options, carry, from, onto);
    if (base === onto) return workspace(payload, io);

    const prepared = await workspace(
      { ...payload, from: await writeTemporaryCommit(options.objects, tree, onto) },
      io,
    );
    const hasFailed = carry.hasFailed === true && from === carry.rejected;
    if (conflicts.length === 0 && !hasFailed) return prepared;
    const others = await describeChanges(io, options, {
      from: base,
      to: onto,
      paths: hasFailed ? null : conflicts,
    });
    return {
      ...prepared,
      marked: {
        change: from,
        files: conflicts.slice(0, FILES_IN_RECORD),
        filesTotal: conflicts.length,
        others,
      },
    };
  };
}

/**
 * Returns the files that an agent gets in order to put `change` on `onto`, and the change's own
 * `base`. Insertions in code are marked too, because no test has vouched for their combination.
 */
export async function markConflicts(
  io: GitIo,
  options: ObjectOptions,
  { attributes, rejected }: work.Carry,
  change: string,
  onto: string,
): Promise<AppliedChange & { readonly base: string }> {
  const [base = onto] = (await readCommit(io, change, options)).parents;
  const sides = { base, change, onto, attributes };
  const applied = await applyChange(io, options, { ...sides, combines: 'prose' });
  // The change was already tried like this, so the combination itself is what failed.
  if (applied.conflicts.length === 0 && change === rejected) {
    return { ...(await applyChange(io, options, { ...sides, combines: 'none' })), base };
  }
  return { ...applied, base };
}
