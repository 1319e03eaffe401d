/**
 * Continues an erasure in the fleets that the user's messages called. A call goes to any fleet that
 * offers its contract, under the same user id, so each of them is asked. One that got no call under
 * this id keeps its data, which may be another person's.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import { CALL_AGENT } from '../engine/core/index.ts';
import type { ErasedCounts, Holders, Subject, UserErasure } from './types.ts';

/** The answer of a fleet that has data under the user's id, but knows of no call under it. */
export const NOT_CALLED = 'not-called';

/** `via` are the fleets that the erasure has reached already. */
export async function eraseInCalledFleets(
  { fleet: own, others }: Holders,
  { user, at, common, agent, traces }: Subject,
  by: string,
  via: readonly string[],
): Promise<Pick<UserErasure, 'called' | 'unreached'>> {
  const types = traces?.called ?? [];
  const called: UserErasure['called'][number][] = [];
  const unreached: string[] = [];
  if (types.length === 0 && agent.includes(CALL_AGENT)) {
    unreached.push(
      'their messages called another fleet or shard, which the pruned history does not name: erase the user there',
    );
  }
  const reached = new Set([...via, own]);
  const notCalled = new Set<string>();
  const follow = async (fleet: string): Promise<void> => {
    reached.add(fleet);
    const results = await others.ask(fleet, {
      do: 'follow',
      erasure: { user, at, ...(common === true && { common }) },
      by,
      via: [...reached],
    });
    if (results === NOT_CALLED) return void notCalled.add(fleet);
    const total = (field: Exclude<keyof ErasedCounts, 'schedules'>): number =>
      results.reduce((sum, one) => sum + one[field], 0);
    const messages = total('messages');
    const records = total('records');
    const journaled = total('journaled');
    const commonMemories = results.flatMap((one) => one.commonMemories);
    const schedules = results.flatMap((one) => one.schedules ?? []);
    const counts = {
      messages,
      records,
      journaled,
      entries: total('entries'),
      memories: total('memories'),
    };
    called.push({ fleet, commonMemories, schedules, ...counts });
    called.push(...results.flatMap((one) => one.called));
    for (const one of called) reached.add(one.fleet);
    unreached.push(
      ...results
        .flatMap((one) => one.unreached)
        .map((detail) => `in the called fleet ${fleet}: ${detail}`),
    );
  };
  for (const type of types) {
    const offerers = await others.offering(type).catch((error: unknown) => {
      unreached.push(`the fleets that offer ${type} could not be listed: ${errorMessage(error)}`);
      return null;
    });
    if (offerers === null) continue;
    const { fleets, shards } = offerers;
    if (fleets.length + shards.length === 0) {
      unreached.push(
        `their messages called another fleet or shard for ${type}, which no fleet here offers: erase the user there`,
      );
    }
    for (const fleet of fleets) {
      if (!reached.has(fleet)) {
        await follow(fleet).catch((error: unknown) =>
          unreached.push(`the called fleet ${fleet} was not reached: ${errorMessage(error)}`),
        );
      }
    }
    if (fleets.length > 0 && fleets.every((fleet) => notCalled.has(fleet))) {
      unreached.push(
        `their messages called ${type}, but no call is known under this id in ${fleets.join(', ')}, where it may be another person's: check, and erase the user there`,
      );
    }
  }
  return { called, unreached };
}
