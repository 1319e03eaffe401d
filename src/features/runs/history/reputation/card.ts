/**
 * Derives two things from an agent's configuration: its card (declared capabilities and
 * description), and the hash of its definition, to which its reputation is tied.
 */
import { work } from '../../contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import type { AgentChoice } from '../../types.ts';

const DESCRIPTION_MAX = 500;
const CAPABILITY = new RegExp((work.Capability as { pattern?: string }).pattern!);

export function isCapability(label: unknown): boolean {
  return typeof label === 'string' && CAPABILITY.test(label);
}

/**
 * Hashes an agent's command or model, without its price, limits and card. Only a hash is stored,
 * because a command line can contain a secret and a reputation outlives its runs.
 */
export function definitionHash({ spec, args }: Pick<AgentChoice, 'spec' | 'args'>): string {
  return sha256Hex(JSON.stringify([spec.replace(/^sh:/, '').trim(), ...args])).slice(0, 16);
}

/**
 * Validates and returns the `card` field of the agent's spec, which is absent if the agent declares
 * nothing.
 */
export function buildAgentCard({
  name,
  capabilities = [],
  description = '',
}: AgentChoice): Outcome<Pick<work.AgentSpec, 'card'>> {
  const invalid = (what: string, next: string): Outcome<never> =>
    refuse({ kind: 'usage', what: `agent ${name}: ${what}`, next });
  const labels = [...new Set(capabilities.map((label) => label.toLowerCase()))];
  const wrong = labels.find((label) => !isCapability(label));
  if (wrong !== undefined) {
    return invalid(
      `${JSON.stringify(wrong)} is not a valid capability`,
      'use up to 64 letters, digits and + # . _ / -',
    );
  }
  if (labels.length > work.CAPABILITIES_MAX) {
    return invalid(`it has ${labels.length} capabilities`, `list at most ${work.CAPABILITIES_MAX}`);
  }
  if (description.length > DESCRIPTION_MAX) {
    return invalid(
      `its description has ${description.length} characters`,
      `shorten it to ${DESCRIPTION_MAX}`,
    );
  }
  if (labels.length === 0 && description === '') return { ok: true, value: {} };
  return {
    ok: true,
    value: { card: { capabilities: labels, ...(description === '' ? {} : { description }) } },
  };
}
