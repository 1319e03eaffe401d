/**
 * Retires whole shards. Every partition stores which shards are retired, so bidding learns it from
 * any partition that answers. At that moment, each partition hands the shard's unstarted requests
 * back to the broker. A request that has started stays, because another shard would repeat its
 * steps.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { Context } from '../../../../core/ports/index.ts';
import type { Item } from './items.ts';
import { INSTANCE_TABLE } from './limits/key-limits.ts';
import { BROKER_AGENT } from './plan.ts';
import { isQueued } from './routing.ts';
import type { ColdEffects } from './tables.ts';
import type { Workload } from './workload.ts';

/** A retired shard has a record in `INSTANCE_TABLE`, under its name and this suffix. */
export const RETIRED_SUFFIX = '/#retired';

interface Command {
  readonly do: string;
  readonly reason: string;
  readonly all?: boolean;
}

export function loadRetirement(work: Workload, key: string, out: ColdEffects): void {
  const queue = work.lines.get(key.slice(0, -RETIRED_SUFFIX.length));
  // A shard that was removed from the code starts afresh if it comes back.
  if (queue?.agent.isShard === true) queue.isRetired = true;
  else out.put(INSTANCE_TABLE, key, null);
}

/**
 * Applies a message of a shard's scaler if it concerns the whole shard, and returns its result.
 * Otherwise returns null.
 */
export function applyShardCommand(
  work: Workload,
  shard: string,
  data: Json,
  context: Context,
  out: ColdEffects,
): Json {
  const { do: action, reason, all } = data as unknown as Command;
  if (all !== true) return null;

  const isRetired = action === 'retire';
  out.audit({ kind: 'decision', body: { agent: shard, retired: isRetired, why: reason } });
  setRetired(work, shard, isRetired, context, out);
  const { partition } = work;
  for (let to = 0; to < (partition?.layout.count ?? 0); to++) {
    if (to !== partition!.number) {
      partition!.streams.send(to, { is: 'retirement', shard, isRetired }, out);
    }
  }
  return { retired: isRetired };
}

export function setRetired(
  work: Workload,
  shard: string,
  isRetired: boolean,
  context: Context,
  out: ColdEffects,
): void {
  const queue = work.lines.get(shard);
  if (queue === undefined) return;
  queue.isRetired = isRetired;
  out.put(INSTANCE_TABLE, shard + RETIRED_SUFFIX, isRetired ? {} : null);
  if (!isRetired) return;

  const isUnstartedRequest = (item: Item): boolean =>
    item.record.agent === shard &&
    item.record.run === undefined &&
    item.record.cancelled === undefined &&
    isQueued(item) &&
    work.recovery.callerKey(item)?.startsWith(`${BROKER_AGENT}/`) === true;
  const fields = { mayReassign: true, isHandedOff: true };
  const error = {
    kind: 'failed',
    reason: 'unavailable',
    message: `${shard} has retired`,
    fields,
  } as const;
  for (const item of [...work.items.all()].filter(isUnstartedRequest)) {
    out.audit({
      kind: 'decision',
      body: { agent: shard, message: item.id, note: 'handed off, because the shard has retired' },
    });
    work.event(
      item,
      'cancelled',
      { detail: 'it is handed off, because the shard has retired' },
      out,
    );
    work.withdraw(item, context.now, out);
    work.finish(item, { error }, context, out);
  }
}
