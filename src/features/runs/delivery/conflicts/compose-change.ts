/** Implements `work.compose`, which applies a change as one commit on top of another. */
import type { work } from '../../contracts/index.ts';
import type { ActivityFunction, ActivityIo, Places } from '../../../../runtime/embedded/index.ts';
import { commitTree, runtimeGit } from '../../workspace/io/repository/compose.ts';
import { matchesAny } from '../../workspace/io/repository/take.ts';
import { FILES_IN_RECORD } from '../../core/actor/bounds.ts';
import { isProse } from '../core/combinations.ts';
import { type AppliedChange, applyChange } from './apply-change.ts';
import { findChangingTasks } from './other-changes.ts';

/** Regenerates the derived files of an applied change, and commits the result. */
export type Regenerator = (
  payload: work.ComposePayload,
  applied: AppliedChange,
  io: ActivityIo,
) => Promise<work.ComposeResult>;

export function composeActivity(
  places: Places,
  regenerate?: Regenerator,
): ActivityFunction<work.ComposePayload, work.ComposeResult> {
  return async (payload, io) => {
    const { base, change, onto, attributes, combines = 'none' } = payload;
    const options = await runtimeGit(io, places, payload);
    const request = { base, change, onto, attributes, combines };
    const commit = async (applied: AppliedChange): Promise<work.ComposeResult> => {
      if (payload.regenerate !== undefined && regenerate !== undefined) {
        return regenerate(payload, applied, io);
      }
      return applied.conflicts.length === 0
        ? commitTree(io, places, payload, applied.tree)
        : { ok: false, conflicts: applied.conflicts };
    };

    const isGenerated = matchesAny(payload.regenerate?.paths ?? []);
    let applied = await applyChange(io, options, { ...request, isGenerated });
    let composed = await commit(applied);
    // The conflict is in the hand-written part of a partly generated file, where both sides may
    // only have inserted lines.
    if (!composed.ok && composed.conflicts.length > 0 && composed.conflicts.every(isGenerated)) {
      applied = await applyChange(io, options, request);
      if (applied.conflicts.length < composed.conflicts.length) composed = await commit(applied);
    }

    const code = applied.combined.filter((path) => !isProse(path));
    const decisive = code.length > 0 ? code : applied.combined;
    const paths = composed.ok ? decisive : composed.conflicts;
    if (paths.length === 0) return composed;
    const otherTasks = [
      ...new Set(await findChangingTasks(io, options, { from: base, to: onto, paths })),
    ];
    const combined = [...new Set([...code, ...applied.combined])].slice(0, FILES_IN_RECORD);
    return composed.ok ? { ...composed, combined, otherTasks } : { ...composed, otherTasks };
  };
}
