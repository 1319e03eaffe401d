/** Maps the workflow states of issue trackers to the few states that a run distinguishes. */
import type { State } from './draft.ts';

const WORDS: Readonly<Record<State | 'blocked', string>> = {
  open: 'open opened reopened todo new pending backlog ready triage planned unstarted notstarted started active doing inprogress indevelopment selectedfordevelopment approved committed unresolved false no',
  done: 'done closed complete completed resolved fixed finished merged shipped released true yes x',
  cancelled:
    'cancelled canceled duplicate wontdo wontfix notplanned rejected declined obsolete invalid removed deleted tombstone archived',
  postponed: 'deferred postponed onhold paused icebox review inreview codereview pinned hooked draft',
  blocked: 'blocked waiting',
};

const STATES = new Map(
  Object.entries(WORDS).flatMap(([state, words]) => words.split(' ').map((word) => [word, state as State | 'blocked'] as const)),
);

/** Returns the state that a status name means, or null for an unknown, team-specific name. */
export function stateNamed(word: string): State | 'blocked' | null {
  return STATES.get(word.toLowerCase().replace(/[^\p{L}\d]+/gu, '')) ?? null;
}
