/**
 * What loosens asks each time: the end of a halt or a freeze, higher limits, more agents, another policy. Nothing is remembered and no
 * open terminal is enough. One of three answers: a key that is named with the command, a person who reads what will be looser and
 * types yes, or `--yes` in a script, which somebody wrote down.
 */
import type { Problem, RaisedLimit } from '../../platform/index.ts';
import type { Parsed } from '../shared/flags.ts';
import type { Surface } from '../shared/surface.ts';
import { bytes, clean } from '../shared/terminal.ts';
import { formatTimeLimit } from '../../core/kernel/duration.ts';

/** null = it is meant. `loosens`: in a person's words. */
export async function refusalToLoosen(flags: Parsed, surface: Surface, loosens: readonly string[]): Promise<Problem | null> {
  return flags.text('key') === null ? refusalToConfirm(flags, surface, 'relaxes a restriction', loosens) : null;
}

/** Null if `--yes` or a person has confirmed the plan. `does` completes "this command". */
export async function refusalToConfirm(
  flags: Parsed,
  surface: Surface,
  does: string,
  plan: readonly string[],
): Promise<Problem | null> {
  if (flags.on('yes')) return null;
  const lines = plan.map((line) => `${clean(line)}\n`).join('');
  const answer = await surface.ask(`${lines}Continue? Type yes or no: `);
  if (answer?.trim().toLowerCase() === 'yes') return null;
  if (answer !== null) return { kind: 'refused', what: 'nothing was changed', details: [], next: '' };
  const what = `this command ${does} and needs confirmation, but there is no terminal`;
  return { kind: 'usage', what, details: plan, next: flags.commandLine('--yes') };
}

const NAMES: Readonly<Record<string, string>> = {
  agentsMax: 'concurrent agents',
  attemptsMax: 'failed attempts per task',
  wallTime: 'session time limit',
  costMax: 'run budget',
};

/** `run budget: 20 -> 50 USD`. */
export function raisedText({ what, from, to }: RaisedLimit): string {
  const amount = (value: number | null): string => {
    if (value === null) return 'no limit';
    if (what.endsWith('wallTime')) return formatTimeLimit(value);
    if (/cost/i.test(what)) return `${value / 1e6} USD`;
    return what.endsWith('memory') ? bytes(value) : String(value);
  };
  return `${NAMES[what] ?? what.replace(/^all\./, 'run.').replace(/\.wallTime$/, '.minutes')}: ${amount(from)} -> ${amount(to)}`;
}
