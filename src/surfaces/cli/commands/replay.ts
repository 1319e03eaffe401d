/** `skein replay`: a run's inputs again, through the rooms of this build. Starts nothing and changes nothing. */
import { chosenRun } from '../../../operations/run-names.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const run = await chosenRun(here.value, flags.words[0]);
  if (!run.ok) return fail(surface, json, run.problem);
  const replayed = await here.value.replay(run.value);
  if (!replayed.ok) return fail(surface, json, replayed.problem);
  const { same, lives, commits, inputs, entries, divergence, earlierVersion = false } = replayed.value;
  const document = {
    schema: 'skein.replay.v1',
    run: run.value,
    same,
    sittings: lives,
    commits,
    inputs,
    entries,
    divergence,
    earlierVersion,
  };
  if (earlierVersion) {
    emit(surface, json, document, (style) => [
      `${style.paint('strong', `run ${run.value}`)}  cannot be compared: an earlier version of Skein recorded it, and this version decides differently`,
      `${style.paint('dim', 'next:')}  skein verify ${run.value} checks the ledger's integrity`,
    ]);
    return 1;
  }
  emit(surface, json, document, (style) =>
    divergence === null
      ? [
          `${style.paint('strong', `run ${run.value}`)}  replay matches: ${plural(inputs, 'input')} in ${plural(lives, 'session')} produced the same records, activities and ${plural(entries, 'ledger entry', 'ledger entries')}`,
        ]
      : [
          `${style.paint('alarm', `run ${run.value}`)}  first divergence at entry ${divergence.entry}, commit ${divergence.commit}: ${clean(divergence.what)}`,
          `  expected  ${clean(divergence.expected)}`,
          `  actual    ${clean(divergence.actual)}`,
        ],
  );
  return same ? 0 : 1;
}
