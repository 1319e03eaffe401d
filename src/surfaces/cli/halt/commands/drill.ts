/**
 * `skein drill`: tests halting on processes that it starts itself, and times each step. Exits with
 * 1 if a step failed or was too slow.
 */
import { unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { openState } from '../../../shared/home.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { type Cell, table } from '../../../shared/terminal.ts';

export async function drillCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const state = unwrap(await openState(flags, surface));
  const result = unwrap(await state.drill());
  const { sound, steps, evidence } = result;
  return {
    document: { schema: 'skein.drill.v1', ...result },
    text: (style) => [
      ...table(
        style,
        steps.map(({ step, ms, msMax, ok }): Cell[] => [
          { text: ok ? 'ok' : 'FAILED', tone: ok ? 'dim' : 'alarm' },
          { text: step },
          { text: `${ms} ms${msMax === null ? '' : ` (limit ${msMax} ms)`}`, tone: 'dim' },
        ]),
        [1],
      ),
      sound
        ? 'drill passed: halting works on this machine'
        : 'drill failed: a halt may not work on this machine',
      `evidence: ${evidence}`,
    ],
    exit: sound ? 0 : 1,
  };
}
