/** Chooses the reviewer of a run that asks for one without naming it. */
import type { work } from '../contracts/index.ts';
import type { AgentChoice, RunRequest } from '../types.ts';

const NO_REVIEWER =
  'no agent takes a {prompt}, so no change is reviewed: name a reviewer with --reviewer';

/**
 * `agents` are the request's, resolved. A plain script would make its edit again and give no
 * verdict, which holds every change.
 */
export function chooseReviewer(
  request: RunRequest,
  agents: readonly work.AgentSpec[],
): { readonly choices: readonly AgentChoice[]; readonly notes: readonly string[] } {
  if (request.reviewer !== undefined) return { choices: [request.reviewer], notes: [] };
  if (request.defaultReviewer !== true || agents.length === 0) return { choices: [], notes: [] };
  const name = agents.find(takesPrompt)?.name;
  const choices = request.agents.filter((agent) => agent.name === name);
  return { choices, notes: choices.length === 0 ? [NO_REVIEWER] : [] };
}

function takesPrompt({ kind, argv }: work.AgentSpec): boolean {
  return kind === 'shell'
    ? argv.some((word) => /\{prompt\}|SKEIN_PROMPT/.test(word))
    : kind !== 'recorded';
}
