/**
 * Reads the questions that wait for the people of a fleet (its `person` members) from its committed
 * records.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { referencedBlob } from '../../../core/protocol/stored-payload.ts';
import * as flow from '../engine/core/index.ts';
import { loadPayload } from '../engine/storage/payloads.ts';
import { readTable } from './read-table.ts';
import type { FleetSource, PartitionReader, StoredOutline } from './source.ts';

const KEYS_PER_READ = 500;

export interface OpenQuestion extends flow.PersonAccess {
  readonly member: string;
  /** The id of its message. */
  readonly id: string;
  readonly type: string;
  /** The title or description of the contract's schema. */
  readonly title?: string;
  /** The JSON Schema of the answer, if the contract has one. */
  readonly schema?: Json;
  /** Absent for a large message, unless `only` names it. */
  readonly data?: Json;
  readonly user?: string;
  readonly correlation: string;
  readonly askedAt: number;
  /** When it expires, or null if it stays until its caller cancels it. */
  readonly until: number | null;
}

export async function readQuestions(
  source: FleetSource,
  outline: StoredOutline,
  only?: { readonly member: string; readonly id: string },
): Promise<OpenQuestion[]> {
  const members = outline.agents.filter(
    ({ name, person }) => person !== undefined && name === (only?.member ?? name),
  );
  const questions: OpenQuestion[] = [];
  for (const { name: member, person } of members) {
    for (const partition of source.partitions) {
      for await (const { message, until } of waitingMessages(
        partition,
        `${member}/${only === undefined ? '' : `${only.id}/`}`,
      )) {
        const { id, type, user, correlation, time: askedAt } = message;
        const form = JSON.parse(outline.forms?.[type] ?? '{}') as Pick<
          OpenQuestion,
          'title' | 'schema'
        >;
        const isLeftOut = only === undefined && referencedBlob(message.data) !== null;
        const data = isLeftOut
          ? {}
          : { data: await loadPayload(partition.blobs, message.data, `the question ${id}`) };
        questions.push({
          member,
          id,
          type,
          ...person!,
          ...form,
          ...data,
          ...(user && { user }),
          correlation,
          askedAt,
          until,
        });
      }
    }
  }
  return questions;
}

async function* waitingMessages(
  partition: PartitionReader,
  prefix: string,
): AsyncGenerator<{ readonly message: flow.FlowMessage; readonly until: number | null }> {
  const waits = [...(await readTable<flow.StoredWait>(partition, flow.WAIT_TABLE, prefix))];
  // The key of a wait is that of its message, followed by a position.
  const deadlines = new Map(
    waits
      .filter(([, { name }]) => name.startsWith(flow.ANSWER_PREFIX))
      .map(([key, { until }]) => [key.slice(0, key.lastIndexOf('/')), until]),
  );
  for (const open = [...deadlines.keys()]; open.length > 0;) {
    const keys = open.splice(0, KEYS_PER_READ);
    for (const { key, value } of await partition.records({
      actor: flow.FLOW_ACTOR,
      table: flow.PAYLOAD_TABLE,
      keys,
    })) {
      yield { message: flow.decodeMessageRecord(value), until: deadlines.get(key) ?? null };
    }
  }
}
