/**
 * Converts the flow actor's records of version 1, which Skein 0.1.0 wrote. An item contained its
 * message, the table `memory` had the states, and `said` the outputs. All of them are loaded at
 * startup, so the first commit converts them all, or none.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { RecordWrite, StoredRecord } from '../../../../../core/ports/index.ts';
import { recordValue } from '../../../../../core/ports/tables.ts';
import type { FlowMessage } from '../../../../../features/fleet/engine/core/handlers/run-payload.ts';
import {
  ITEM_TABLE,
  type Item,
  type ItemRecord,
} from '../../../../../features/fleet/engine/core/items.ts';
import { FLOW_ACTOR } from '../../../../../features/fleet/engine/core/plan.ts';
import { OUTPUT_TABLE } from '../../../../../features/fleet/engine/core/retention/archive.ts';
import { RANGE_TABLE } from '../../../../../features/fleet/engine/core/retention/output-range.ts';
import type { StatePart, States } from '../../../../../features/fleet/engine/core/state.ts';
import type { Effects } from '../../../../../features/fleet/engine/core/tables.ts';
import type { Workload } from '../../../../../features/fleet/engine/core/workload.ts';

/**
 * Converts and loads a record of version 1, and adds an item to `items`. Returns false if the
 * record needs no conversion.
 */
export function convertRecord(
  record: StoredRecord,
  work: Workload,
  states: States,
  items: Item[],
  out: Effects,
): boolean {
  const { table, key, value } = record;
  if (table === 'memory') {
    out.put('memory', key, null);
    states.change(key, { index: 0, part: { value } as unknown as StatePart }, 0, out);
    return true;
  }

  // Outputs are loaded in the order of their numbers.
  if (table === 'said') {
    const { first, last } = work.archive.range;
    const range = { first: last === 0 ? Number(key) : first, last: Number(key) };
    out.put('said', key, null);
    out.put(OUTPUT_TABLE, key, recordValue(OUTPUT_TABLE, value));
    out.put(RANGE_TABLE, OUTPUT_TABLE, range);
    work.archive.load(range);
    return true;
  }

  if (table !== ITEM_TABLE || !('message' in (value as object))) return false;
  const { message, ...stored } = value as unknown as ItemRecord & { readonly message: FlowMessage };
  const contract = work.contractFor(stored.agent, message.type);
  const item = work.items.load(key, { ...stored, correlation: message.correlation }, contract);
  work.items.attach(item, message, contract, out);
  items.push(item);
  return true;
}

/**
 * A converted state stays a value until it is next written as a snapshot, because its text may not
 * fit into a record.
 */
export function asTextPart(part: StatePart | { readonly value: Json }): StatePart {
  return 'value' in part ? { text: JSON.stringify(part.value) } : part;
}

/**
 * Whether a commit converts outputs, which were delivered before. No handler completes in that
 * commit.
 */
export function convertsOutputs(writes: readonly RecordWrite[]): boolean {
  return writes.some(({ actor, table }) => table === 'said' && actor === FLOW_ACTOR);
}
