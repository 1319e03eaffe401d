/** An agent's card, from the user's choice of that agent. */
import { Capability, CAPABILITIES_MAX } from '../../../contracts/work/reputation.ts';
import type { work } from '../../../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { AgentChoice } from '../types.ts';

const DESCRIPTION_MAX = 500;

/** The `card` field of the agent's specification; empty if the agent declares nothing. */
export function cardOf({ name, capabilities = [], description = '' }: AgentChoice): Outcome<Pick<work.AgentSpec, 'card'>> {
  const invalid = (what: string, next: string): Outcome<never> => refuse('usage', `agent ${name}: ${what}`, [], next);
  const labels = [...new Set(capabilities.map((label) => String(label).toLowerCase()))];
  const pattern = new RegExp((Capability as { pattern?: string }).pattern!);
  const wrong = labels.find((label) => !pattern.test(label));
  if (wrong !== undefined)
    return invalid(`${JSON.stringify(wrong)} is not a valid capability`, 'use up to 64 letters, digits and + # . _ / -');
  if (labels.length > CAPABILITIES_MAX)
    return invalid(`it has ${labels.length} capabilities`, `list at most ${CAPABILITIES_MAX}`);
  if (description.length > DESCRIPTION_MAX)
    return invalid(`its description has ${description.length} characters`, `shorten it to ${DESCRIPTION_MAX}`);
  if (labels.length === 0 && description === '') return { ok: true, value: {} };
  return { ok: true, value: { card: { capabilities: labels, ...(description === '' ? {} : { description }) } } };
}
