/**
 * Tells the user where a cost limit covers an agent late, by an estimate or not at all, and how to
 * change that.
 */
import type { work } from '../../../contracts/index.ts';
import { isUnlisted } from '../../../../../platform/llm/model-prices.ts';
import { agentPricing, type Env, isUnpriced, reportsOnlyTokens } from './agent-pricing.ts';
import { declaredRates, hasOwnTokenPrice } from './call-tally.ts';

/** The notes of a plan: at most one for each agent. */
export function priceNotes(agents: readonly work.AgentSpec[], env: Env): string[] {
  return [...new Set(agents.flatMap((agent) => planNote(agent, env) ?? []))];
}

/** The text before the colon identifies the note, so that a summary does not repeat the plan. */
export function unpricedNote(
  agent: work.AgentSpec,
  model: string | undefined,
  hasTokens: boolean,
): string {
  const cause = hasTokens ? `no price is known for ${model ?? 'its model'}` : 'it reports no cost';
  const limits = hasTokens ? 'tokens, attempts and time' : 'attempts and time';
  return `the cost limit does not cover agent ${agent.name}: ${cause}, so only the limits on ${limits} stop it; ${priceRemedy(hasTokens)}`;
}

export function unlistedNote(agent: work.AgentSpec, model: string): string {
  return `agent ${agent.name} is counted at its provider's highest prices: ${model} is not in the price list, so the cost limit may stop it early; ${priceRemedy(true)}`;
}

export function priceRemedy(hasTokens: boolean): string {
  const line = hasTokens
    ? '"price: { input: 1, output: 5 }" (USD per million tokens)'
    : '"price: 0.50" (USD per attempt)';
  return `under the agent in skein.yaml, add ${line}, or "price: 0" if it is free`;
}

export function lowPriceNote({ name, attemptPrice }: work.AgentSpec, estimate: number): string {
  return `the price of agent ${name} is far too low: an attempt was charged ${dollars(attemptPrice ?? 0)}, but its tokens cost about ${dollars(estimate)}; remove its "price" from skein.yaml, so that the cost limit counts its tokens`;
}

function planNote(agent: work.AgentSpec, env: Env): string | null {
  const { name, kind, usage, attemptPrice } = agent;
  const pricing = agentPricing(agent, env);
  if (isUnpriced(agent, env)) return unpricedNote(agent, pricing.model, usage !== 'none');
  if (attemptPrice === 0) return null;
  if (kind === 'acp') {
    return `agent ${name} may report its cost only at its end, and the cost limit then stops it only between attempts`;
  }
  if (!reportsOnlyTokens(agent) || hasOwnTokenPrice(pricing)) return null;
  if (attemptPrice !== null) {
    return `agent ${name} is charged ${dollars(attemptPrice)} per attempt whatever it uses, so the cost limit stops it only between attempts; without its "price", its tokens count`;
  }
  if (declaredRates(pricing) !== undefined) return null;
  const { model = '' } = pricing;
  if (isUnlisted({ ...pricing, model })) return unlistedNote(agent, model);
  if (kind === 'model') return null;
  return `the cost of agent ${name} is estimated from its tokens at list prices; if a subscription pays for it, add "price: 0" under the agent in skein.yaml`;
}

function dollars(micros: number): string {
  return `$${(micros / 1e6).toFixed(micros < 10_000 ? 4 : 2)}`;
}
