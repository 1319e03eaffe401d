/**
 * The broker: the system agent that receives each request for a fleet's shards, collects their bids
 * and calls the winner. The choice of the winner (the *award*) and the call are both stored, so
 * only one shard at a time works on a request, even if a node fails. If the winner fails with an
 * error that has `mayReassign` set, the remaining shards bid again. They also do if it retires
 * before it has started on the request.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { backoffMs } from '../../../core/structures/retry.ts';
import { BROKER_AGENT, readLabel } from '../engine/core/index.ts';
import { agent, type Agent, type AgentContext, NonRetryableError } from '../engine/index.ts';
import type { AddressedContract } from '../engine/operations/operations.ts';
import { defaultRolloutKey, resolveFlagValue } from '../flags/read.ts';
import type { FleetServices, ShardProbe } from '../types.ts';
import { collectBids, type BiddingRound, type BidRequest, entityKey } from './bids.ts';
import type { EntitySnapshot } from './entity-types.ts';
import { INCIDENT_AGENT } from './incidents.ts';
import { shardRegions } from './regions.ts';
import {
  type Conditions,
  type RecentAwards,
  recentAwards,
  surveyShards,
  withAwards,
} from './survey.ts';
import type { ShardAgent } from './types.ts';

const PAUSE_MS = 250;
const PAUSE_MS_MAX = 60_000;

type BrokerContext = Pick<AgentContext, 'message' | 'now' | 'step' | 'sleep' | 'setStatus'>;

/**
 * What a round of bidding needs. `awards` has this node's recent winners, which count towards their
 * load. `plans` describes all agents of the fleet.
 */
interface Market {
  readonly awards: RecentAwards;
  readonly fleet: string;
  readonly plans: readonly Agent['plan'][];
  readonly services: FleetServices;
}

/** The shards that may bid for a request. */
interface Bidders extends Pick<BidRequest, 'handedOffBy'> {
  readonly shards: readonly ShardAgent[];
}

export function shardsByType(agents: readonly Agent[]): ReadonlyMap<string, readonly ShardAgent[]> {
  const shards = agents.filter((one): one is ShardAgent => one.plan.isShard === true);
  const types = shards.flatMap(({ offers }) => offers.map(({ type }) => type));
  return new Map(
    types.map((type) => [
      type,
      shards.filter(({ offers }) => offers.some((one) => one.type === type)),
    ]),
  );
}

export function brokerAgent(
  fleet: string,
  agents: readonly Agent[],
  services: FleetServices,
): Agent {
  const byType = shardsByType(agents);
  const market = {
    fleet,
    plans: agents.map(({ plan }) => plan),
    services,
    awards: recentAwards(services.shards ?? services),
  };
  const offers = [...byType].map(([type, [first]]) =>
    first!.offers.find((one) => one.type === type)!,
  );
  const broker = agent(
    BROKER_AGENT,
    { offers, concurrency: 64, maxAttempts: 20, breaker: false },
    async (request, ctx) => {
      const contract = offers.find(({ type }) => type === ctx.message.type)!;
      let handedOffBy: string | undefined;
      for (let shards = byType.get(contract.type)!; ;) {
        const { bids, paused } = await negotiate({ shards, handedOffBy }, market, ctx);
        const winner = bids[0]!.shard;
        const hasOtherBidders = bids.length + Object.keys(paused).length > 1;
        const addressed: AddressedContract = { ...contract, hash: contract.hash, to: winner };
        try {
          return await ctx.call(addressed, request);
        } catch (error) {
          const { mayReassign, isHandedOff } = error as {
            readonly mayReassign?: true;
            readonly isHandedOff?: true;
          };
          if (isHandedOff === true) {
            handedOffBy = winner;
          } else if (hasOtherBidders && mayReassign === true) {
            shards = shards.filter(({ plan }) => plan.name !== winner);
          } else {
            throw error;
          }
        } finally {
          market.awards.delete(ctx.message.id);
        }
      }
    },
  );
  // By contract type, the regions that a request can be bound to. A cluster uses them to keep the
  // request in its region.
  const regions = Object.fromEntries(
    [...byType].map(([type, shards]) => [type, shardRegions(shards)]),
  );
  return { ...broker, plan: { ...broker.plan, regions } };
}

/**
 * Holds rounds of bidding until one has a winner. It sleeps between rounds while every interested
 * shard is paused, as by a halt or an exhausted budget. A whole round is one step, so a deployment
 * can add or remove shards without breaking the replay of open requests.
 */
async function negotiate(
  bidders: Bidders,
  market: Market,
  ctx: BrokerContext,
): Promise<BiddingRound> {
  for (let rounds = 0; ; rounds += 1) {
    const round = await ctx.step('bids', () => holdRound(bidders, market, ctx));
    const [best] = round.bids;
    if (best === undefined || rounds > 0) {
      ctx.setStatus(best === undefined ? { paused: round.paused } : null);
    }
    if (best !== undefined) {
      return ctx.step(`award to ${best.shard}`, () => round, { ledger: true });
    }
    await ctx.sleep(backoffMs(rounds, PAUSE_MS, PAUSE_MS_MAX));
  }
}

/** Collects the bids, and throws if every shard declines. */
async function holdRound(
  { shards, handedOffBy }: Bidders,
  market: Market,
  { message, now }: BrokerContext,
): Promise<BiddingRound> {
  const { awards } = market;
  const { request, conditions } = await readBidRequest(shards, market, { message, now });
  const round = collectBids(
    shards,
    { ...request, handedOffBy },
    withAwards(conditions, awards, now),
  );
  if (round.bids.length > 0) awards.set(message.id, { shard: round.bids[0]!.shard, at: now });
  if (round.bids.length + Object.keys(round.paused).length > 0) return round;
  const reasons = Object.entries(round.declined).map(([name, reason]) => `${name}: ${reason}`);
  throw new NonRetryableError(`no shard takes the request (${reasons.join('; ')})`);
}

/**
 * Reads what the bids depend on:
 * - `conditions`: each shard's load and health.
 * - `isIncidentOpen`: whether the request names an unresolved incident. Shards of the kind `swat`
 *   bid only then.
 * - `goals`: the values of the feature flags that the bids read.
 * - `entities`: the shared state that the bids read.
 */
export async function readBidRequest(
  shards: readonly ShardAgent[],
  {
    fleet,
    plans,
    services,
  }: Pick<Market, 'fleet' | 'plans'> & {
    readonly services: Pick<FleetServices, 'flags' | 'shards'>;
  },
  {
    message,
    now,
  }: {
    readonly message: Pick<BrokerContext['message'], 'id' | 'type' | 'data' | 'correlation'>;
    readonly now: number;
  },
): Promise<{ readonly request: BidRequest; readonly conditions: Conditions }> {
  const probe = services.shards;
  const incident = shards.some(({ terms }) => terms.kind === 'swat')
    ? readLabel(message.data, 'incident')
    : undefined;
  const incidentPlan = plans.find(({ name }) => name === INCIDENT_AGENT);
  const flags = shards.flatMap(({ shard }) => shard.goals);
  const [conditions = new Map<string, never>(), incidentState = null, settings, entities] =
    await Promise.all([
      probe && surveyShards(fleet, plans, probe),
      incident === undefined ? null : probe?.readState(incidentPlan!, incident),
      flags.length === 0 ? undefined : services.flags?.read(),
      readEntities(shards, message.data, now, probe),
    ]);

  const goals = new Map(
    flags.map((flag) => [
      flag.name,
      resolveFlagValue(
        flag,
        settings?.get(flag.name),
        defaultRolloutKey({ message }, shards[0]!.plan),
      ),
    ]),
  );
  return {
    request: { message, goals, isIncidentOpen: incidentState !== null, entities },
    conditions,
  };
}

async function readEntities(
  shards: readonly ShardAgent[],
  data: unknown,
  now: number,
  probe?: ShardProbe,
): Promise<BidRequest['entities']> {
  const states = new Map<string, () => EntitySnapshot>();
  for (const [field, entity] of shards.flatMap(({ terms }) => Object.entries(terms.entities))) {
    const id = readLabel(data as Json, field);
    const key = entityKey(entity, field);
    if (id !== undefined && !states.has(key)) {
      states.set(key, await entity.readCommitted(probe, id, now));
    }
  }
  return states;
}
