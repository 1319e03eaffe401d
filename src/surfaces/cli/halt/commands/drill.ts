/** `skein drill`: a rehearsed halt of programs of its own, each step with its time. Exit 1 when one was late or wrong. */
import type { Parsed } from '../../../shared/flags.ts';
import { openState } from '../../../shared/home.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { type Cell, table } from '../../../shared/terminal.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  const drilled = await here.value.drill();
  if (!drilled.ok) return fail(surface, json, drilled.problem);
  const { sound, steps, evidence } = drilled.value;
  emit(surface, json, { schema: 'skein.drill.v1', ...drilled.value }, (style) => [
    ...table(
      style,
      steps.map(({ step, ms, msMax, ok }): Cell[] => [
        { text: ok ? 'ok' : 'FAILED', tone: ok ? 'dim' : 'alarm' },
        { text: step },
        { text: `${ms} ms${msMax === null ? '' : ` (limit ${msMax} ms)`}`, tone: 'dim' },
      ]),
      [1],
    ),
    sound ? 'drill passed: halting works on this machine' : 'drill failed: a halt may not work on this machine',
    `evidence: ${evidence}`,
  ]);
  return sound ? 0 : 1;
}
