/**
 * Decides what an attempt has cost so far. The first of these applies: the agent's own token price,
 * the cost that it reports, its flat price, and its tokens at the `prices` setting or at list
 * prices.
 */
import type { work } from '../../../contracts/index.ts';
import { sum } from '../json-fields.ts';
import { outputTraits } from '../output-formats.ts';
import type { Usage } from '../usage-state.ts';
import { type CallTotals, hasOwnTokenPrice } from './call-tally.ts';
import { lowPriceNote, unlistedNote, unpricedNote } from './price-notes.ts';

/** `cost` is null if it is unknown, or if the flat price applies, which the caller charges. */
export type PricedUsage = Usage & Pick<work.AgentResult, 'isEstimate' | 'priceNote'>;

/** A flat price is far too low if the tokens cost this many times as much. */
const LOW_PRICE_FACTOR = 3;

/** `printed` is from the program's output, and `logged` from its session log. */
export function priceUsage(
  agent: work.AgentSpec,
  printed: Usage,
  logged: CallTotals,
  hasSucceeded = false,
): PricedUsage {
  const { journalOmitsCalls, reportsCostAtEnd } = outputTraits(agent.usage);
  // The log normally wins, because Codex prints a total that includes earlier attempts of a resumed
  // session.
  const isLogged = logged.tokens > 0 && !journalOmitsCalls;
  const calls = isLogged ? logged : larger(printed.calls, logged);
  // Claude Code logs the rest of an answer that it has printed already, which must not look like a
  // further answer.
  const hasMoreTokens = !reportsCostAtEnd && logged.tokens > (printed.tokens ?? 0);
  const usage = {
    ...printed,
    calls,
    tokens: isLogged || hasMoreTokens ? sum(logged.tokens) : printed.tokens,
  };
  // The cost of a few side requests says nothing about an attempt whose main model has no price.
  const estimate = calls.unpricedTokens * 2 < calls.tokens ? sum(calls.cost) : null;
  if (printed.cost !== null && (estimate === null || !hasOwnTokenPrice(agent))) return usage;

  // An estimate that stands in for a report which is still to come has that report's precedence.
  const awaitsReport = reportsCostAtEnd && !hasSucceeded;
  if (agent.attemptPrice !== null && !awaitsReport) {
    const isTooLow = agent.attemptPrice > 0 && calls.cost >= agent.attemptPrice * LOW_PRICE_FACTOR;
    return isTooLow && calls.unlistedModel === undefined
      ? { ...usage, priceNote: lowPriceNote(agent, calls.cost) }
      : usage;
  }
  // It failed before its first answer.
  if (usage.tokens === 0 && usage.error !== null) return { ...usage, cost: 0 };
  const isUnpriced =
    calls.unpricedTokens > 0 || (hasSucceeded && estimate === null && agent.usage !== 'none');
  return {
    ...usage,
    cost: estimate,
    ...((estimate ?? 0) > 0 && { isEstimate: true }),
    ...(calls.unlistedModel !== undefined &&
      !awaitsReport && { priceNote: unlistedNote(agent, calls.unlistedModel) }),
    ...(isUnpriced && { priceNote: unpricedNote(agent, calls.unpricedModel, calls.tokens > 0) }),
  };
}

/**
 * A printed total has more calls, but only the log shows which of them had the higher rates of a
 * long prompt.
 */
function larger(printed: CallTotals, logged: CallTotals): CallTotals {
  return {
    ...(printed.tokens > logged.tokens ? printed : logged),
    cost: Math.max(printed.cost, logged.cost),
  };
}
