/** The next steps of a problem that every surface can offer: a terminal as a command, and the console as a link or a button. */
import type { NextStep, Problem } from './types.ts';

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
  'sign-in',
  'correct-input',
] as const;

/** The steps whose command follows from the run. With any other, a problem gives its own `next`. */
const COMMANDS = {
  'list-runs': 'skein runs',
  'show-run': 'skein status',
  'resume-run': 'skein resume',
  review: 'skein review',
  'show-dead-letters': 'skein dlq',
} as const satisfies Partial<Record<NextStep['action'], string>>;

/** The fields `next` and `step` of a problem. */
export function nextStep(action: keyof typeof COMMANDS, run?: string): Required<Pick<Problem, 'next' | 'step'>> {
  if (run === undefined) return { next: COMMANDS[action], step: { action } };
  return { next: `${COMMANDS[action]} ${run}`, step: { action, run } };
}
