/**
 * One round of bidding for a request in a fleet. Each shard agent competes by quoting a price. This
 * file decides which shards bid, and ranks them by how well their scope matches, then by
 * availability, price and load.
 *
 * A shard's `terms` are its bidding options:
 * - `scope` is a set of labels, such as `region: 'eu'`, that are compared with the request's fields
 *   of the same names.
 * - With the `kind` `swat`, the shard bids only if the request names an unresolved incident.
 * - With the `kind` `replica`, it is a standby for other shards.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import type { FlagValue } from '../engine/definition/flag.ts';
import { type FlowMessage, readLabel } from '../engine/core/index.ts';
import type { Entity, EntitySnapshot } from './entity-types.ts';
import { type Offer, rankOffers } from './offers.ts';
import type { Condition, Conditions } from './survey.ts';
import type { ShardAgent } from './types.ts';

/** The request that is up for bids. */
export interface BidRequest {
  readonly message: Pick<FlowMessage, 'id' | 'type' | 'data'>;
  /**
   * The current values, by name, of the feature flags that the shards' `bid` functions read. A
   * shard lists those flags as its `goals`.
   */
  readonly goals: ReadonlyMap<string, FlagValue>;
  readonly isIncidentOpen: boolean;
  /** The retired shard that has handed the request off. It takes it back if no other shard bids. */
  readonly handedOffBy?: string | undefined;
  /** Returns a copy of each entity that the request names, by `entityKey`. */
  readonly entities: ReadonlyMap<string, () => EntitySnapshot>;
}

/**
 * The outcome of a round. It is recorded in the ledger, which cannot be erased, so it contains no
 * data of the request.
 */
export interface BiddingRound {
  /** Best first. */
  readonly bids: readonly { readonly shard: string; readonly usd: number }[];
  /** By shard: why it cannot bid now, but may later. */
  readonly paused: Readonly<Record<string, string>>;
  /** By shard: why it does not bid. */
  readonly declined: Readonly<Record<string, string>>;
}

export const entityKey = ({ plan }: Entity, field: string): string => `${plan.name} ${field}`;

export function collectBids(
  shards: readonly ShardAgent[],
  request: BidRequest,
  conditions: Conditions,
): BiddingRound {
  const { offers, paused, declined } = collectOffers(shards, request, conditions);
  return { bids: offers.map(({ address, usd }) => ({ shard: address, usd })), paused, declined };
}

/** Like `collectBids`, with all that ranks each bid. */
export function collectOffers(
  shards: readonly ShardAgent[],
  request: BidRequest,
  conditions: Conditions,
): Omit<BiddingRound, 'bids'> & {
  readonly offers: readonly (Offer & { readonly address: string })[];
} {
  const { id, data } = request.message;
  const paused: Record<string, string> = {};
  const declined: Record<string, string> = {};
  const offers = shards.flatMap((shard) => {
    const { name, concurrency } = shard.plan;
    const { kind, scope } = shard.terms;
    const { isRetired = false, pause = null } = conditions.get(name) ?? {};
    const usd =
      isRetired && name !== request.handedOffBy ? 'it has retired' : evaluateBid(shard, request);
    if (typeof usd === 'string') {
      declined[name] = usd;
    } else if (pause !== null) {
      paused[name] = pause;
    } else {
      const labels = kind === 'swat' ? { ...scope, incident: readLabel(data, 'incident')! } : scope;
      return {
        address: name,
        ...makeOffer(
          { usd, scope: labels, concurrency, isStandby: kind === 'replica' },
          conditions.get(name),
        ),
      };
    }
    return [];
  });
  const labels = ['incident', ...shards.flatMap(({ terms }) => Object.keys(terms.scope))];
  const peers = offers.filter(({ address }) => address !== request.handedOffBy);
  if (peers.length > 0 && peers.length < offers.length) {
    declined[request.handedOffBy!] = 'it has retired';
  }
  return {
    offers: rankOffers(id, data, peers.length > 0 ? peers : offers, labels),
    paused,
    declined,
  };
}

/** A bidder is full once its queued and running messages reach its concurrency. */
export function makeOffer(
  {
    usd,
    scope,
    concurrency,
    isStandby,
  }: Pick<Offer, 'usd' | 'scope'> & { readonly concurrency: number; readonly isStandby: boolean },
  condition: Condition | undefined,
): Offer {
  const { open = 0, failureRate = 0, isBreakerOpen = false } = condition ?? {};
  return {
    usd,
    scope,
    tier: open >= concurrency || isBreakerOpen ? 2 : Number(isStandby),
    load: open / concurrency + failureRate,
  };
}

/** Returns a shard's bid in US dollars, or a string with the reason why it declines. */
function evaluateBid(
  { plan, terms }: ShardAgent,
  { message: { type, data }, goals, isIncidentOpen, entities }: BidRequest,
): number | string {
  const { name, maxCostUsd = Infinity } = plan;
  const mismatchedLabel = Object.entries(terms.scope).find(
    ([label, value]) => (readLabel(data, label) ?? value) !== value,
  );
  if (mismatchedLabel !== undefined) return `its scope is ${mismatchedLabel.join('=')}`;
  if (terms.kind === 'swat' && !isIncidentOpen) return 'the request names no open incident';
  try {
    const values = Object.entries(terms.goals).map(
      ([key, flag]) => [key, goals.get(flag.name)!] as const,
    );
    const snapshots = Object.entries(terms.entities).map(
      ([field, entity]) => [field, entities.get(entityKey(entity, field))?.() ?? null] as const,
    );
    const context = {
      type,
      goals: Object.fromEntries(values),
      entities: Object.fromEntries(snapshots),
    };
    const usd: unknown = terms.bid(structuredClone(data), context);
    if (usd === null) return 'it declined';
    // Avoids an unhandled rejection; the async bid is declined below.
    if (usd instanceof Promise) usd.catch(() => {});
    if (typeof usd !== 'number' || !Number.isFinite(usd) || usd < 0) {
      return 'its bid must synchronously return null or a number of at least 0';
    }
    return usd > maxCostUsd ? `its bid of $${usd} exceeds its maxCostUsd of $${maxCostUsd}` : usd;
  } catch (error) {
    process.emitWarning(
      `the bid of the shard ${name} threw: ${errorMessage(error)}`,
      'SkeinWarning',
    );
    return 'its bid threw an error, which is in the log';
  }
}
