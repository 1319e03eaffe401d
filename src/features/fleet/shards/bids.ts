/** One round of a negotiation: which shards bid for a request, and in what order they rank. */
import { messageOf } from '../../../core/kernel/index.ts';
import type { FlagValue } from '../../flow/flag.ts';
import { type FlowMessage, labelOf } from '../../flow/core/index.ts';
import { rankBids } from '../../shards/index.ts';
import type { Conditions } from './survey.ts';
import type { ShardAgent } from './types.ts';

export interface Tender {
  readonly message: Pick<FlowMessage, 'id' | 'type' | 'data'>;
  /** By the name of the flag. */
  readonly goals: ReadonlyMap<string, FlagValue>;
  readonly isIncidentOpen: boolean;
}

/** It is recorded in the ledger, which cannot be erased, so it quotes nothing of the request. */
export interface Round {
  /** Best first. */
  readonly bids: readonly { readonly shard: string; readonly usd: number }[];
  /** By shard: why it would bid only later. */
  readonly paused: Readonly<Record<string, string>>;
  /** By shard: why it does not bid. */
  readonly declined: Readonly<Record<string, string>>;
}

export function collectBids(shards: readonly ShardAgent[], tender: Tender, conditions: Conditions): Round {
  const { id, data } = tender.message;
  const [paused, declined]: [Record<string, string>, Record<string, string>] = [{}, {}];
  const offers = shards.flatMap((shard) => {
    const [{ name, atOnce }, { kind, scope }] = [shard.plan, shard.terms];
    const { open = 0, failureRate = 0, isBreakerOpen = false, pause = null } = conditions.get(name) ?? {};
    const usd = priceOf(shard, tender);
    if (typeof usd === 'string') declined[name] = usd;
    else if (pause !== null) paused[name] = pause;
    else {
      const tier = open >= atOnce || isBreakerOpen ? 2 : Number(kind === 'replica');
      const labels = kind === 'swat' ? { ...scope, incident: labelOf(data, 'incident')! } : scope;
      // Among shards that are all full, the shortest queue matters more than the price.
      return { address: name, scope: labels, usd, tier, price: tier === 2 ? 0 : usd, load: open / atOnce + failureRate };
    }
    return [];
  });
  const bids = offers.map((offer) => ({
    ...offer,
    cost: offers.filter(({ tier, price, load }) => (tier - offer.tier || price - offer.price || load - offer.load) < 0).length,
  }));
  const labels = ['incident', ...shards.flatMap(({ terms }) => Object.keys(terms.scope))];
  const wanted = labels.flatMap((name) => (labelOf(data, name) === undefined ? [] : [[name, labelOf(data, name)!] as const]));
  const ranked = rankBids(id, bids, Object.fromEntries(wanted));
  return { bids: ranked.map(({ address, usd }) => ({ shard: address, usd })), paused, declined };
}

/** In US dollars, or why the shard declines. */
function priceOf({ plan, terms }: ShardAgent, { message: { type, data }, goals, isIncidentOpen }: Tender): number | string {
  const { name, maxCostUsd = Infinity } = plan;
  const outside = Object.entries(terms.scope).find(([label, value]) => (labelOf(data, label) ?? value) !== value);
  if (outside !== undefined) return `its scope is ${outside.join('=')}`;
  if (terms.kind === 'swat' && !isIncidentOpen) return 'the request names no open incident';
  try {
    const values = Object.entries(terms.goals).map(([key, flag]) => [key, goals.get(flag.name)!] as const);
    const usd: unknown = terms.bid(structuredClone(data), { type, goals: Object.fromEntries(values) });
    if (usd === null) return 'it declined';
    if (usd instanceof Promise) usd.catch(() => {}); // reported below
    if (typeof usd !== 'number' || !Number.isFinite(usd) || usd < 0)
      return 'its bid must synchronously return null or a number of at least 0';
    return usd > maxCostUsd ? `its bid of $${usd} exceeds its maxCostUsd of $${maxCostUsd}` : usd;
  } catch (error) {
    process.emitWarning(`the bid of the shard ${name} threw: ${messageOf(error)}`, 'SkeinWarning');
    return 'its bid threw an error, which is in the log';
  }
}
