/**
 * Confirmation for commands that relax a restriction (lifting a halt or freeze, raising limits,
 * adding agents, changing policy) or act in bulk. A confirmation is never remembered, and a
 * terminal alone does not count as one. The user must type yes after reading the plan, or pass
 * `--yes`. To relax a restriction, naming an operator key with `--key` is enough too.
 */
import type { Problem } from '../../platform/index.ts';
import type { RaisedLimit } from '../../features/runs/plan/default-limits.ts';
import type { Parsed } from '../shared/flags.ts';
import type { Surface } from '../shared/surface.ts';
import { bytes, clean } from '../shared/terminal.ts';
import { formatTimeLimit } from '../../core/kernel/duration.ts';

/**
 * Returns null if the change is confirmed, and otherwise the problem to report. `changes` describes
 * the change to the user.
 */
export async function confirmRelaxation(
  flags: Parsed,
  surface: Surface,
  changes: readonly string[],
): Promise<Problem | null> {
  return flags.text('key') === null
    ? confirmPlan(flags, surface, 'relaxes a restriction', changes)
    : null;
}

/**
 * Returns null if `--yes` or the user confirms the plan. `effect` completes the sentence "this
 * command ...".
 */
export async function confirmPlan(
  flags: Parsed,
  surface: Surface,
  effect: string,
  plan: readonly string[],
): Promise<Problem | null> {
  if (flags.on('yes')) return null;
  const lines = plan.map((line) => `${clean(line)}\n`).join('');
  const answer = await surface.ask(`${lines}Continue? Type yes or no: `);
  if (answer?.trim().toLowerCase() === 'yes') return null;
  if (answer !== null) {
    return { kind: 'refused', what: 'nothing was changed', details: [], next: '' };
  }
  const what = `this command ${effect} and needs confirmation, but there is no terminal`;
  return { kind: 'usage', what, details: plan, next: flags.commandLine('--yes') };
}

const LIMIT_LABELS: Readonly<Record<string, string>> = {
  agentsMax: 'concurrent agents',
  attemptsMax: 'failed attempts per task',
  wallTime: 'session time limit',
  costMax: 'run budget',
};

/**
 * Formats a raised limit, such as `run budget: 20 USD -> 50 USD`. Costs arrive in millionths of a
 * USD.
 */
export function formatRaisedLimit({ what, from, to }: RaisedLimit): string {
  const amount = (value: number | null): string => {
    if (value === null) return 'no limit';
    if (what.endsWith('wallTime')) return formatTimeLimit(value);
    if (/cost/i.test(what)) return `${value / 1e6} USD`;
    return what.endsWith('memory') ? bytes(value) : String(value);
  };
  return `${LIMIT_LABELS[what] ?? what.replace(/^all\./, 'run.').replace(/\.wallTime$/, '.minutes')}: ${amount(from)} -> ${amount(to)}`;
}
