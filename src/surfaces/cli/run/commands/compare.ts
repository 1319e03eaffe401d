/** `skein compare`: two runs of the same tasks, or the agents of one run; changes nothing. */
import { chosenRun } from '../../../../operations/run-names.ts';
import { compareAgents, compareRuns, compareText } from '../comparison.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { readRun } from '../../../shared/reading.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const summaries = [];
  for (const word of flags.words.length === 0 ? [undefined] : flags.words) {
    const run = await chosenRun(here.value, word);
    if (!run.ok) return fail(surface, json, run.problem);
    const read = await readRun(here.value, run.value, surface);
    if (!read.ok) return fail(surface, json, read.problem);
    summaries.push(read.value.summary);
  }
  const [a, b] = summaries;
  const comparison = b === undefined ? compareAgents(a!) : compareRuns(a!, b);
  emit(surface, json, comparison, (style) => compareText(comparison, style));
  return 0;
}
