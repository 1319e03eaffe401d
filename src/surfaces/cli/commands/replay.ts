/**
 * `skein replay`: feeds a run's recorded inputs through this build's actors and compares the
 * results. It starts no agent and changes nothing.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { chosenRun } from '../../../operations/run-names.ts';
import { unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

export async function replayCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const run = unwrap(await chosenRun(runs, flags.words[0]));
  // `lives` counts the run's sessions, which the JSON document calls `sittings`.
  const {
    same,
    lives,
    commits,
    inputs,
    entries,
    divergence,
    earlierVersion = false,
  } = unwrap(await runs.replay(run));
  const document = {
    schema: 'skein.replay.v1',
    run,
    same,
    sittings: lives,
    commits,
    inputs,
    entries,
    divergence,
    earlierVersion,
  };
  if (earlierVersion) {
    return {
      document,
      text: (style) => [
        `${style.paint('strong', `run ${run}`)}  cannot be compared: it was recorded under other rules, and this version of Skein decides differently`,
        `${style.paint('dim', 'next:')}  skein verify ${run} checks the ledger's integrity`,
      ],
      exit: 1,
    };
  }
  return {
    document,
    text: (style) =>
      divergence === null
        ? [
            `${style.paint('strong', `run ${run}`)}  replay matches: ${plural(inputs, 'input')} in ${plural(lives, 'session')} produced the same records, activities and ${plural(entries, 'ledger entry', 'ledger entries')}`,
          ]
        : [
            `${style.paint('alarm', `run ${run}`)}  first divergence at entry ${divergence.entry}, commit ${divergence.commit}: ${clean(divergence.what)}`,
            `  expected  ${clean(divergence.expected)}`,
            `  actual    ${clean(divergence.actual)}`,
          ],
    exit: same ? 0 : 1,
  };
}
