/**
 * Reads the data of listed messages from the journals, for the previews in a list and for a search
 * in that data.
 */
import { isPlainObject, type Json } from '../../../core/kernel/index.ts';
import type { MentionsPage } from '../../../core/ports/history.ts';
import { BLOB_FIELD, referencedBlob } from '../../../core/protocol/index.ts';
import { fromHistory } from '../../../runtime/embedded/store/history/history.ts';
import { commitWrites } from '../../../runtime/embedded/store/history/history-mentions.ts';
import { decodeMessageRecord, FLOW_ACTOR, PAYLOAD_TABLE } from '../engine/core/index.ts';
import type { FleetSource, PartitionReader } from './source.ts';
import { withoutEncrypted } from './values.ts';

/** Bounds what one request reads of a partition's history. */
const PAGES_MAX = 32;

export interface ListedData {
  /** The message's data, with its encrypted fields masked. */
  readonly data: unknown;
  /** Set if the data is so large that it is in a blob. `data` then has only its small fields. */
  readonly isLarge: boolean;
}

/**
 * Returns the data by message id. A message is left out if its history was pruned, or lies beyond
 * the limit of one request.
 */
export async function readMessageData(
  { partitions }: FleetSource,
  encrypted: readonly string[],
  messages: readonly { readonly id: string; readonly correlation: string }[],
): Promise<Map<string, ListedData>> {
  const missing = new Set(messages.map(({ id }) => id));
  const found = new Map<string, ListedData>();
  const keys = [...new Set(messages.map(({ correlation }) => correlation))];
  const add = (partition: PartitionReader, { inputs }: MentionsPage): void => {
    for (const input of new Map(
      inputs.map((one) => [`${one.incarnation} ${one.commit}`, one]),
    ).values()) {
      for (const { actor, table, key, value } of missing.size === 0 ? [] : commitWrites(input)) {
        if (
          actor !== FLOW_ACTOR ||
          table !== PAYLOAD_TABLE ||
          value === null ||
          !missing.delete(key.slice(-32))
        ) {
          continue;
        }
        const { data } = decodeMessageRecord(JSON.parse(partition.decrypt(value)) as Json);
        found.set(key.slice(-32), inlineData(data, encrypted));
      }
    }
  };
  const read = async (
    partition: PartitionReader,
    cursor: string | null,
    pagesLeft: number,
  ): Promise<void> => {
    if (missing.size === 0 || pagesLeft === 0) return;
    const page = await fromHistory<MentionsPage>((done) =>
      partition.history.mentions(keys, cursor, done),
    );
    add(partition, page);
    if (page.cursor !== null) return read(partition, page.cursor, pagesLeft - 1);
  };
  await Promise.all(partitions.map((partition) => read(partition, null, PAGES_MAX)));
  return found;
}

/** What a stored payload has without its blob. */
export function inlineData(stored: Json, encrypted: readonly string[]): ListedData {
  const isLarge = referencedBlob(stored) !== null;
  return { data: withoutEncrypted(isLarge ? withoutBlob(stored) : stored, encrypted), isLarge };
}

function withoutBlob(data: Json): Json {
  return isPlainObject(data)
    ? Object.fromEntries(Object.entries(data).filter(([key]) => key !== BLOB_FIELD))
    : data;
}
