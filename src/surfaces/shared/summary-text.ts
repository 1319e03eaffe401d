/** Phrases about a run summary that the terminal and the HTML report share. */
import type { RunSummary } from './schema.ts';
import { money, plural } from './terminal.ts';

export type Task = RunSummary['tasks'][number];
export type Verdict = Task['verdicts'][number];

/** What to type, in this order, so that a run goes on; what was killed never does. */
export function goesOn({ run, halts, exit, reason, tasks }: RunSummary): string[] {
  if (halts.some(({ ends }) => ends === '')) return [];
  // Who met a limit would meet it again: its words hold the command with a higher one.
  const [higher = `skein resume ${run}`] = /skein resume \d+(?: --(?!yes)[a-z-]+[ =][\w.=]+)+(?: --yes)?/.exec(exit.why) ?? [];
  const review = tasks.some(({ state }) => state === 'held') ? [`skein review ${run}`] : [];
  const onlyReview = reason === 'review' && tasks.every(({ state }) => state !== 'ready' && state !== 'waiting');
  return [...halts.map(({ ends }) => ends), ...review, ...(onlyReview ? [] : [higher])];
}

/** Of a task that nobody gave up. */
export function whenLeft(summary: RunSummary): string {
  return goesOn(summary).length > 0 ? 'goes on with skein resume' : 'killed: nothing goes on with it';
}

/** What is known about a landed task: whether it is verified, and what was accepted to land it. */
export function standingOf({ completion = '', accepted = [], approvedBy }: Task): string {
  const kinds = [...new Set(accepted.map(({ kind }) => kind))].join(', ');
  if (approvedBy !== undefined) return `${completion}; approved by ${approvedBy}${kinds === '' ? '' : ` (${kinds})`}`;
  return kinds === '' ? completion : `${completion}; allowed in advance (${kinds})`;
}

/** What the checks said of exactly the commit that the branch is at, or of the last that is known; null when nothing landed. */
export function tipVerdicts(summary: RunSummary): readonly Verdict[] | null {
  const landed = summary.tasks.filter((task) => task.state === 'landed' && task.verdicts.length > 0);
  return (landed.find((task) => task.commit === summary.tip.commit) ?? landed.at(-1))?.verdicts ?? null;
}

export function costText(cost: RunSummary['cost']): string {
  const cap = cost.cap === null ? '' : ` of ${money(cost.cap)}`;
  if (cost.total !== 'unknown') return `${money(cost.total)}${cap}`;
  return `unknown${cap}: ${plural(cost.unknownAttempts, 'attempt')} reported none (known: ${money(cost.spent)})`;
}
