/**
 * The next steps of a problem that every surface can offer: a terminal as a command, and the
 * console as a link or a button.
 */

export const NEXT_ACTIONS = [
  'list-runs',
  'start-run',
  'show-run',
  'resume-run',
  'review',
  'reply',
  'land',
  'lift-halt',
  'show-dead-letters',
  'try-again',
  'raise-limit',
  'sign-in',
  'correct-input',
] as const;

/** What to do about a problem, and the run and task that it concerns. */
export interface NextStep {
  readonly action: (typeof NEXT_ACTIONS)[number];
  readonly run?: string;
  readonly task?: string;
}

/** The steps whose command follows from the run. With any other, a problem gives its own `next`. */
type PlainAction = 'list-runs' | 'show-run' | 'resume-run' | 'review' | 'show-dead-letters';

const COMMANDS: Readonly<Record<PlainAction, string>> = {
  'list-runs': 'skein runs',
  'show-run': 'skein status',
  'resume-run': 'skein resume',
  review: 'skein review',
  'show-dead-letters': 'skein dlq',
};

/** The fields `next` and `step` of a problem. */
export function nextStep(
  action: PlainAction,
  run?: string,
): { readonly next: string; readonly step: NextStep } {
  if (run === undefined) return { next: COMMANDS[action], step: { action } };
  return { next: `${COMMANDS[action]} ${run}`, step: { action, run } };
}
