/**
 * `skein compare`: compares two runs of the same tasks, or the agents of one run. It changes
 * nothing.
 */
import { chosenRun } from '../../../../operations/run-names.ts';
import { compareAgents, compareRuns, compareText } from '../comparison.ts';
import { unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { readRun } from '../../../shared/reading.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';

export async function compareCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const summaries = [];
  for (const word of flags.words.length === 0 ? [undefined] : flags.words) {
    const run = unwrap(await chosenRun(runs, word));
    const read = unwrap(await readRun(runs, run, surface));
    summaries.push(read.summary);
  }
  const [a, b] = summaries;
  const comparison = b === undefined ? compareAgents(a!) : compareRuns(a!, b);
  return { document: comparison, text: (style) => compareText(comparison, style) };
}
