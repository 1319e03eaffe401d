/**
 * Surveys the shards of a fleet (agents that bid for requests) before a round of bidding: how busy
 * each is, and which cannot start work. `ShardProbe` reads the status of each partition. An award
 * is the decision to give a request to a shard.
 */
import { join } from 'node:path';
import { withAncestors } from '../../../core/protocol/index.ts';
import { HaltRegister } from '../../../runtime/embedded/index.ts';
import type { FlowAgent } from '../engine/core/index.ts';
import { fleetHaltScopes } from '../names.ts';
import { mergeStatus } from '../partition/status.ts';
import type { ShardProbe } from '../types.ts';

const ANSWER_MS = 3_000;
const RECENT_MS = 1_000;

export interface Condition {
  /** The number of its queued and running messages. */
  readonly open: number;
  /**
   * The share of its messages that became dead letters, from 0 to 1. It is damped while there are
   * few messages.
   */
  readonly failureRate: number;
  readonly isBreakerOpen: boolean;
  readonly isRetired: boolean;
  /** Why it cannot start work now, or null. */
  readonly pause: string | null;
}

/** The condition of each shard, by name. */
export type Conditions = ReadonlyMap<string, Condition>;

/** The shards that this node has recently awarded requests to, by request id. */
export type RecentAwards = Map<string, { readonly shard: string; readonly at: number }>;

const awardsByNode = new WeakMap<object, RecentAwards>();
const running = new WeakMap<ShardProbe, Promise<Conditions>>();

/** Reads the shards' conditions. Concurrent requests on one node share a survey. */
export function surveyShards(
  fleet: string,
  shards: readonly FlowAgent[],
  probe: ShardProbe,
): Promise<Conditions> {
  const survey =
    running.get(probe) ?? readConditions(fleet, shards, probe).finally(() => running.delete(probe));
  running.set(probe, survey);
  return survey;
}

/** Returns a node's recent awards, which all of its partitions share. */
export function recentAwards(node: object): RecentAwards {
  if (!awardsByNode.has(node)) awardsByNode.set(node, new Map());
  return awardsByNode.get(node)!;
}

/**
 * Counts recent awards as load. An award takes a few commits to reach its shard's queue, so a whole
 * burst would otherwise go to one shard.
 */
export function withAwards(conditions: Conditions, awards: RecentAwards, now: number): Conditions {
  const counts = new Map<string, number>();
  for (const [request, { shard, at }] of awards) {
    if (at < now - RECENT_MS) awards.delete(request);
    else counts.set(shard, (counts.get(shard) ?? 0) + 1);
  }
  return new Map(
    [...conditions].map(([name, one]) => [
      name,
      { ...one, open: Math.max(one.open, counts.get(name) ?? 0) },
    ]),
  );
}

async function readConditions(
  fleet: string,
  shards: readonly FlowAgent[],
  probe: ShardProbe,
): Promise<Conditions> {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), ANSWER_MS).unref();
  const statusRequests = Array.from({ length: probe.layout?.count ?? 1 }, (_, number) =>
    probe.status(number, timeout.signal).catch(() => null),
  );
  const parts = await Promise.all(statusRequests);
  clearTimeout(timer);
  const { agents } = mergeStatus(parts.filter((part) => part !== null));
  const register =
    probe.home === undefined ? undefined : new HaltRegister({ path: join(probe.home, 'halt.db') });
  try {
    const halts = register?.read();
    const shardCondition = ({ name, scopes }: FlowAgent): Condition => {
      const {
        waiting = 0,
        running: busy = 0,
        done = 0,
        given_up: dead = 0,
        budget,
        breaker,
        retired,
      } = agents.find((one) => one.name === name) ?? {};
      const halt = halts?.inForce(
        withAncestors([
          `agent/${name}`,
          `agent/${fleet}:${name}`,
          ...scopes,
          ...fleetHaltScopes(fleet),
        ]),
      )[0];
      let pause = halt === undefined ? null : `${halt.order.scope} is ${halt.level}`;
      if (budget?.exhausted === true) pause ??= 'its budget is exhausted';
      // `placed` lists the partitions of a shard that is restricted to certain nodes. A null status
      // means that the partition did not answer.
      if (probe.layout?.placed.get(name)?.some((number) => parts[number] === null) === true) {
        pause ??= 'its node does not answer';
      }
      return {
        open: waiting + busy,
        failureRate: dead / (done + dead + 2),
        isBreakerOpen: breaker !== undefined,
        isRetired: retired === true,
        pause,
      };
    };
    return new Map(shards.map((plan) => [plan.name, shardCondition(plan)]));
  } finally {
    register?.close();
  }
}
