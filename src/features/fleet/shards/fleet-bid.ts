/**
 * A fleet's bid for another fleet's call, which is the offer of its best shard. An ordinary agent
 * bids like a shard without options.
 */
import type { FleetBid } from '../client/wire.ts';
import type { FleetDefinition, FleetServices } from '../types.ts';
import { type BidRequest, collectOffers, makeOffer } from './bids.ts';
import { readBidRequest, shardsByType } from './broker.ts';
import { surveyShards } from './survey.ts';

export async function fleetBid(
  { name: fleet, agents }: FleetDefinition,
  services: Pick<FleetServices, 'flags' | 'shards'>,
  message: BidRequest['message'],
): Promise<FleetBid> {
  const plans = agents.map(({ plan }) => plan);
  const shards = shardsByType(agents).get(message.type);
  if (shards === undefined) {
    const { name, concurrency } = plans.find(({ offers }) =>
      offers?.some(({ type }) => type === message.type),
    )!;
    const condition =
      services.shards && (await surveyShards(fleet, plans, services.shards)).get(name);
    const paused = condition?.pause ?? null;
    return paused === null
      ? { offer: makeOffer({ usd: 0, scope: {}, concurrency, isStandby: false }, condition) }
      : { paused };
  }

  const { request, conditions } = await readBidRequest(
    shards,
    { fleet, plans, services },
    { message: { ...message, correlation: message.id }, now: Date.now() },
  );
  const { offers, paused, declined } = collectOffers(shards, request, conditions);
  if (offers.length > 0) {
    const { usd, scope, tier, load } = offers[0]!;
    return { offer: { usd, scope, tier, load } };
  }
  return Object.keys(paused).length > 0
    ? { paused: listReasons(paused) }
    : { declined: listReasons(declined) };
}

function listReasons(byShard: Readonly<Record<string, string>>): string {
  return [...new Set(Object.values(byShard))].join(', ');
}
