/**
 * Mistakes with queries and tables that must not compile, each after its correct form. `tsc -b`
 * checks this file; nothing runs it.
 */
import { dispatchQuery } from '../../src/core/kernel/queries.ts';
import type { StoredRecord } from '../../src/core/ports/index.ts';
import { isRecordOf, recordValue } from '../../src/core/ports/tables.ts';
import { isRowOf, type KeyRow } from '../../src/features/fleet/keys/key-rows.ts';
import type { PartitionLink } from '../../src/features/fleet/partition/link.ts';
import type { Holder, NodeTasks, PartitionTasks } from '../../src/features/fleet/users/types.ts';
import { askFlow } from '../../src/features/fleet/engine/ask.ts';
import type { FlowQueries } from '../../src/features/fleet/engine/core/index.ts';
import {
  ATTRIBUTE_TABLE,
  THREAD_INDEX_TABLE,
  VIEW_TABLE,
} from '../../src/features/fleet/engine/core/reports/views.ts';
import { RANGE_TABLE } from '../../src/features/fleet/engine/core/retention/output-range.ts';
import type { Effects } from '../../src/features/fleet/engine/core/tables.ts';
import { askMemory } from '../../src/features/memory/ask.ts';
import {
  type Askable,
  askHostActor,
  type AsyncHandlers,
  dispatchRequest,
} from '../../src/platform/ask.ts';
import type { FleetConnection } from '../../src/features/fleet/client/connection.ts';
import type { ReadThreads } from '../../src/features/fleet/engine/storage/thread-queries.ts';

declare function accept<Expected>(value: Expected): Expected;

export async function actorQueries(host: Askable): Promise<void> {
  await askMemory(host, { ask: 'federations' });
  // @ts-expect-error -- a misspelt name
  await askMemory(host, { ask: 'federation' });
  // @ts-expect-error -- a query of another actor
  await askFlow(host, { ask: 'federations' });

  accept<boolean>(await askFlow(host, { ask: 'pending', id: 'a' }));
  // @ts-expect-error -- a wrong answer type
  accept<number>(await askFlow(host, { ask: 'pending', id: 'a' }));
  // @ts-expect-error -- a missing field
  await askFlow(host, { ask: 'pending' });

  const answer = await askHostActor(host, { kind: 'agents' });
  accept(answer.agents);
  // @ts-expect-error -- a field of another answer
  accept(answer.peers);
}

export async function partitionRequests(link: PartitionLink): Promise<void> {
  accept<number>(await link.request(0, { op: 'settled' }));
  // @ts-expect-error -- a misspelt name
  await link.request(0, { op: 'settle' });
  // @ts-expect-error -- a wrong answer type
  accept<string>(await link.request(0, { op: 'settled' }));
}

export async function fleetRequests(
  fleet: FleetConnection,
  readThreads: ReadThreads,
): Promise<void> {
  accept<boolean>(await fleet.request({ op: 'cancel', id: 'a' }));
  // @ts-expect-error -- a wrong answer type
  accept<string>(await fleet.request({ op: 'cancel', id: 'a' }));

  const threads = await readThreads({ read: 'list', agent: 'a', user: 'u' });
  accept<number>(threads.length);
  // @ts-expect-error -- a field of another answer
  accept(threads.messages);
}

export async function erasureTasks(
  partition: Holder<PartitionTasks>,
  node: Holder<NodeTasks>,
): Promise<void> {
  accept<string[]>(await partition.ask({ do: 'deleted-chats' }));
  // @ts-expect-error -- a task that only partitions perform
  await node.ask({ do: 'deleted-chats' });
  // @ts-expect-error -- a wrong answer type
  accept<string[]>(await partition.ask({ do: 'erasures' }));
}

export async function handlers(
  flow: Omit<FlowQueries, 'running'>,
  node: AsyncHandlers<NodeTasks>,
): Promise<void> {
  dispatchQuery<FlowQueries, 'running'>('running', {}, { ...flow, running: () => 1 });
  // @ts-expect-error -- a wrong answer type
  dispatchQuery<FlowQueries, 'running'>('running', {}, { ...flow, running: () => true });
  // @ts-expect-error -- a missing handler
  dispatchQuery<FlowQueries, 'running'>('running', {}, flow);

  await dispatchRequest<NodeTasks, 'export'>('export', {}, { ...node, export: async () => [] });
  // @ts-expect-error -- a wrong answer type
  await dispatchRequest<NodeTasks, 'export'>('export', {}, { ...node, export: async () => null });
}

export function tables(out: Effects, record: StoredRecord, row: KeyRow): void {
  out.put(RANGE_TABLE, 'output', { first: 1, last: 2 });
  // @ts-expect-error -- a value that the table does not declare
  out.put(RANGE_TABLE, 'output', { first: 1 });

  if (isRecordOf(RANGE_TABLE, record)) accept<number>(record.value.last);
  // @ts-expect-error -- a field of another table
  if (isRecordOf(RANGE_TABLE, record)) accept(record.value.agent);

  out.put(ATTRIBUTE_TABLE, 'key', true);
  // @ts-expect-error -- a value of another index in the same table
  out.put(THREAD_INDEX_TABLE, 'key', true);

  const view = recordValue(VIEW_TABLE, record.value);
  if (typeof view !== 'string') accept<number>(view.time);
  // @ts-expect-error -- the record may be a status
  accept(view.time);

  if (isRowOf('name', row)) accept(row[1]?.since);
  // @ts-expect-error -- a field of another kind of row
  if (isRowOf('key', row)) accept(row[1]?.since);
}
