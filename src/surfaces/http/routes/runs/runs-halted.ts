/** Says what halts mean for runs: whether one covers a run now, and which runs one has stopped. */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import { dismissedTasks } from '../../../../features/runs/delivery/dismissals.ts';
import { runCostLimit } from '../../../../features/runs/plan/cost-limits.ts';
import { findShortfall, shortfallProblem } from '../../../../features/runs/plan/cost-shortfall.ts';
import { countUnfinished } from '../../../../features/runs/task-rounds.ts';
import { type Runs, siteOf } from '../../../../operations/repo/index.ts';
import type { HaltRow } from '../../../../platform/index.ts';
import { haltsCoveringRun } from '../../../shared/summary.ts';
import type { ApiContext } from '../../context.ts';
import { unwrap } from '../../errors.ts';
import { type Route, route } from '../../route.ts';
import { allDigests, findRun } from './runs-data.ts';
import { Count, orNull, Text } from './runs-schemas.ts';

const HaltedRun = Type.Object(
  {
    run: Text,
    title: Type.String({ description: 'Of its first task' }),
    session: Type.Integer({ description: 'Pass it to resume the run' }),
    unfinished: Count,
    cost: Type.Object(
      { spent: Count, limit: orNull(Count) },
      { description: 'In millionths of a USD' },
    ),
    obstacle: orNull(
      Type.String({ description: 'Why lifting this halt is not enough to resume it' }),
    ),
  },
  { title: 'HaltedRun' },
);

export const HALTED_RUN_ROUTES: readonly Route[] = [
  route({
    id: 'listHaltedRuns',
    method: 'GET',
    path: '/halts/:halt/runs',
    summary:
      'List the runs that an active halt of the state directory has stopped. Lifting it does not resume them',
    role: 'viewer',
    params: Type.Object({ halt: Type.String({ description: 'The id, with or without `halt/`' }) }),
    response: Type.Object({ runs: Type.Array(HaltedRun) }, { title: 'HaltedRuns' }),
    async handle({ context, params }) {
      const repository = await context.repository();
      const halts = repository === null ? [] : unwrap(await repository.halts());
      const halt = halts.find(({ id }) => id === params.halt || id === `halt/${params.halt}`);
      if (halt === undefined) return { runs: [] };

      const runs: Static<typeof HaltedRun>[] = [];
      // A fleet continues its own runs.
      for (const { row } of (await allDigests(context)).filter(
        ({ runId }) => runId === undefined,
      )) {
        const mayBeHalted =
          row.phase !== 'interrupted' && (row.reason === 'killed' || row.reason === 'drained');
        const found = mayBeHalted ? await describeIfStoppedBy(context, row.run, halt, halts) : null;
        if (found !== null) runs.push(found);
      }
      return { runs };
    },
  }),
];

/** Whether a halt refuses work in these scopes, by the check that every command makes. */
export async function isHalted(runs: Runs, scopes: readonly string[]): Promise<boolean> {
  const halts = await runs.halts();
  return halts.ok && halts.value.length > 0 && (await siteOf(runs).halts.refusal(scopes)) !== null;
}

async function describeIfStoppedBy(
  context: ApiContext,
  run: string,
  halt: HaltRow,
  halts: readonly HaltRow[],
): Promise<Static<typeof HaltedRun> | null> {
  const { view, live, fleet: runs } = await findRun(context, run);
  const { spec, endedAt, sittings: sessions, spent } = view.run;
  const covering = haltsCoveringRun(view, halts);
  const unfinished = countUnfinished(view.tasks);
  const wasWorking = (endedAt ?? Infinity) >= halt.at;
  if (!wasWorking || !covering.some(({ id }) => id === halt.id)) return null;

  const other = covering.find(({ id }) => id !== halt.id);
  const shortfall = findShortfall(view, await dismissedTasks(runs.repository, view));
  let obstacle: string | null = null;
  if (live) {
    obstacle = 'It is still finishing its running work, and can be resumed after that.';
  } else if (other !== undefined) {
    obstacle = `It is also stopped by ${other.id}.`;
  } else if (shortfall !== null) {
    obstacle = `Resume it on its page, because ${shortfallProblem(shortfall).what}.`;
  }

  const title = view.tasks[0]?.spec.title ?? '';
  return {
    run,
    title,
    session: sessions,
    unfinished,
    cost: { spent, limit: runCostLimit(spec.limits) },
    obstacle,
  };
}
