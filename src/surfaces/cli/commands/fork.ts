/**
 * `skein fork`: creates a new run from the state of another run at one of its ledger entries. The
 * original run is not changed.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { chosenRun } from '../../../operations/run-names.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Reply, Surface } from '../../shared/surface.ts';

export async function forkCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const run = unwrap(await chosenRun(runs, flags.words[0]));
  const forked = await runs.fork(run, flags.number('at')!);
  if (!forked.ok) throw new ProblemError(forked.problem);
  const { value } = forked;
  return {
    document: { schema: 'skein.fork.v1', ...value },
    text: (style) => [
      `${style.paint('strong', `run ${value.run}`)}  forked from run ${value.from} at entry ${value.entry}: ${plural(value.records, 'record')}, branch ${value.branch}`,
      `${style.paint('dim', 'next:')}  skein resume ${value.run}`,
    ],
  };
}
