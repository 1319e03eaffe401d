/** Maps the workflow states of issue trackers to the few states that a run distinguishes. */
import { clip, type Diagnostics, type Draft, type ReadOptions, type State } from './draft.ts';

const WORDS: Readonly<Record<State | 'blocked', string>> = {
  open: 'open opened reopened todo new pending backlog ready readyfordev readyfordevelopment triage planned unstarted notstarted started active doing inprogress indevelopment selectedfordevelopment approved committed unresolved false no',
  done: 'done closed complete completed resolved fixed finished merged shipped released true yes x',
  cancelled:
    'cancelled canceled duplicate wontdo wontfix notplanned rejected declined obsolete invalid removed deleted tombstone archived',
  postponed:
    'deferred postponed onhold paused icebox review inreview codereview readyforreview pinned hooked draft drafted',
  blocked: 'blocked waiting',
};

const STATES = new Map(
  Object.entries(WORDS).flatMap(([state, words]) =>
    words.split(' ').map((word) => [word, state as State | 'blocked'] as const),
  ),
);

/**
 * Returns the state that a status name means, or null for an unknown, team-specific name.
 * `statuses` are the names that the user has explained, which take precedence.
 */
export function stateNamed(
  word: string,
  statuses: ReadOptions['statuses'] = {},
): State | 'blocked' | null {
  const name = normalize(word);
  // A name without letters, such as an emoji, has to match exactly.
  const explained = Object.entries(statuses).find(([own]) =>
    name === '' ? own === word.trim() : normalize(own) === name,
  );
  return STATES.get(explained === undefined ? name : normalize(explained[1])) ?? null;
}

/**
 * Keeps a task of unknown status from starting. It stays open, so that the tasks that depend on it
 * do not start either. A service reports that as the task's problem, and a run as a note.
 */
export function reportUnknownStatus(draft: Draft, word: string, diagnostics: Diagnostics): void {
  const what = `unknown status \`${clip(word)}\``;
  const todo = `write \`To Do\` to start it, or \`Done\` or \`On hold\`, or use --read-status '${clip(word)}=open' (or =done, =postponed)`;
  draft.obstacle = { what, todo };
  if (diagnostics.isPerTask) diagnostics.taskProblem(draft, what, todo);
}

function normalize(word: string): string {
  return word
    .normalize('NFC')
    .toLowerCase()
    .replace(/[^\p{L}\d]+/gu, '');
}
