/**
 * Extends `work.check` for a change that fails on a newer tip. It finds out whether the change
 * passes on its own base.
 */
import type { Places } from '../../../../runtime/embedded/index.ts';
import { readCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import type { WorkTable } from '../../activity-options.ts';
import { FILES_IN_RECORD } from '../../core/actor/bounds.ts';
import { findChangingTasks } from './other-changes.ts';

type Check = WorkTable['work.check'];

export function checkingAlone(
  places: Places,
  compose: WorkTable['work.compose'],
  check: Check,
): Check {
  return async ({ alone, ...payload }, io) => {
    const result = await check(payload, io);
    if (alone === undefined || (result.violations.length === 0 && alone.hasFailed !== true)) {
      return result;
    }

    const options = await runtimeGit(io, places, payload);
    const { base, change, baseline, guards } = alone;
    const composed =
      alone.compose && (await compose({ ...alone.compose, repository: payload.repository }, io));
    if (composed?.ok === true && composed.regeneration?.failed?.byChange === true) {
      return { ...result, alone: { passes: false } };
    }

    const { commit, tree } =
      composed?.ok === true
        ? composed
        : { commit: change, ...(await readCommit(io, change, options)) };
    const { single: _single, evidence: _evidence, addedTests: _addedTests, ...plain } = payload;
    const { violations, untested } = await check(
      { ...plain, commit, tree, baseline, guards, parent: base },
      io,
    );
    if (violations.length > 0 || untested !== undefined) {
      return { ...result, alone: { passes: false } };
    }

    const [onto = base] = (await readCommit(io, payload.commit, options)).parents;
    const others = new Set(
      await findChangingTasks(io, options, { from: base, to: onto, paths: null }),
    );
    return { ...result, alone: { passes: true, otherTasks: [...others].slice(-FILES_IN_RECORD) } };
  };
}
