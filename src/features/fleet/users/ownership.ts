/**
 * Determines which message a piece of stored data is about, for erasing and exporting a user's
 * data. That data is a record, a ledger entry, or a part of a journaled commit. Only the fields
 * that Skein writes are read, so an id that is quoted in a payload never assigns that payload to
 * another user. A message id is 32 hexadecimal digits.
 *
 * A *part* of a journaled commit can be erased separately. It is one of:
 * - a `write` to a record
 * - an `input`
 * - one `element` of an input that holds a list. An element with the field `is` is a transfer
 *   (something forwarded between partitions), one with `table` is a record, and any other is a
 *   handler's request.
 */
import { DEAD_TABLE } from '../../../core/contracts/host.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import type { JournalPartContent } from '../../../runtime/embedded/store/history/journal-parts.ts';
import {
  ChargeIntent,
  FLOW_ACTOR,
  type FlowMessage,
  decodeMessageRecord,
  OUTPUT_TABLE,
  PAYLOAD_TABLE,
} from '../engine/core/index.ts';
import { findMessageTable } from './tables.ts';

/** Up to this many ids, searching for each is faster than extracting all ids from a text. */
export const FEW_IDS = 16;
/**
 * The number of digits of the timestamp that precedes the message id in a key of the `result-age`
 * table.
 */
const RESULT_AGE_DIGITS = 15;

type Fields = Readonly<Record<string, unknown>>;

/**
 * The ids of the messages that a part of a journaled commit is about. An input with a list
 * (`hasList`) has none, because its elements are examined separately.
 */
export function idsOfContent(content: JournalPartContent): string[] {
  if ('write' in content) return idsOfRecord(content.write);
  if ('element' in content) {
    const { element } = content;
    if ('is' in element) return idsOfTransfer(element);
    if (!('table' in element)) return idsIn(String(element['key']));
    const table = String(element['table']);
    const key = String(element['key']);
    return idsOfRecord({ actor: FLOW_ACTOR, table, key, value: JSON.stringify(element['value']) });
  }
  const { input } = content.input;
  if (content.hasList) return [];
  return input.kind === 'message'
    ? idsOfEnvelope(input.envelope)
    : 'key' in input
      ? idsIn(input.key)
      : [];
}

/**
 * The ids of the messages that a record is about. A deletion is about none, unless its key may
 * quote the user.
 */
export function idsOfRecord({ actor, table, key, value }: Omit<RecordWrite, 'version'>): string[] {
  const declaration = findMessageTable({ actor, table });
  if (declaration?.idIn === 'key-before-text') return [key.slice(0, key.indexOf('/'))];
  if (value === null || declaration === undefined) return [];
  switch (declaration.idIn) {
    case 'output':
      return [(JSON.parse(value) as { message: { id: string } }).message.id];
    case 'fields':
      return stringFields(JSON.parse(value) as Fields, 'id', 'message');
    case 'transfer':
      return idsOfTransfer(JSON.parse(value) as Fields);
    case 'key-after-slash':
      return idsIn(key.slice(key.indexOf('/')));
    case 'envelope':
      return idsOfEnvelope(JSON.parse(value) as Envelope);
    case 'dead-letter':
      return [
        ...idsIn(key),
        ...stringFields(parseRecordValue(DEAD_TABLE, value).resume ?? {}, 'message'),
      ];
    case 'key-after-time':
      return idsIn(key.slice(RESULT_AGE_DIGITS));
    case 'key':
      return idsIn(key);
  }
}

export function idsOfEntry(body: Fields): string[] {
  return stringFields(body, 'message', 'key', 'letter', 'action').flatMap(idsIn);
}

/**
 * The envelope in a record or a journaled input, if it has one: a message in the host's outbox, a
 * dead letter, or an input as it arrived.
 */
export function findEnvelope(content: JournalPartContent): Envelope | null {
  if ('input' in content) {
    return content.input.input.kind === 'message' ? content.input.input.envelope : null;
  }
  if (!('write' in content) || content.write.value === null) return null;
  const { value } = content.write;
  const idIn = findMessageTable(content.write)?.idIn;
  const text =
    idIn === 'envelope'
      ? value
      : idIn === 'dead-letter'
        ? parseRecordValue(DEAD_TABLE, value).bytes
        : null;
  return text === null ? null : (JSON.parse(text) as Envelope);
}

/**
 * The message that a write stores for an agent or as an output. One that an agent has sent may have
 * no envelope anywhere.
 */
export function findStoredMessage(content: JournalPartContent): FlowMessage | null {
  if (!('write' in content)) return null;
  const { actor, table, value } = content.write;
  if (actor !== FLOW_ACTOR || value === null) return null;
  if (table === PAYLOAD_TABLE) return decodeMessageRecord(JSON.parse(value) as Json);
  if (table === OUTPUT_TABLE) return (JSON.parse(value) as { message: FlowMessage }).message;
  return null;
}

/**
 * Returns a fast test of whether bytes may mention one of the ids or texts. The set of ids may grow
 * afterwards.
 */
export function mentionTest(
  ids: ReadonlySet<string>,
  texts: readonly string[] = [],
): (bytes: Buffer) => boolean {
  return (bytes) => {
    if (texts.some((text) => bytes.includes(text))) return true;
    if (ids.size <= FEW_IDS) return [...ids].some((id) => bytes.includes(id));
    // The journal stores writes without separators, so an id may be adjacent to other hexadecimal
    // digits. Check both ends of each sequence of digits.
    const runs = bytes.toString('latin1').match(/[0-9a-f]{32,}/g) ?? [];
    return runs.some((run) => ids.has(run.slice(0, 32)) || ids.has(run.slice(-32)));
  };
}

/**
 * An envelope is about its own id. A charge, signal, cancellation or approval is also about the
 * message that it names.
 */
function idsOfEnvelope({ id, type, data }: Envelope): string[] {
  if (type === ChargeIntent.type) {
    return [id, ...stringFields((data as { entry: Fields }).entry, 'caller')];
  }
  return /^flow\.intent\.(?:signal|cancel|approve)\./.test(type)
    ? [id, ...stringFields(data as Fields, 'id', 'message')]
    : [id];
}

function idsOfTransfer(transfer: Fields): string[] {
  if ('message' in transfer) return [decodeMessageRecord(transfer['message'] as Json).id];
  return stringFields(transfer, 'key', 'id').flatMap(idsIn);
}

function idsIn(key: string): string[] {
  return key.match(/[0-9a-f]{32,}/g)?.filter(({ length }) => length === 32) ?? [];
}

function stringFields(fields: Fields, ...names: readonly string[]): string[] {
  return names.map((name) => fields[name]).filter((value) => typeof value === 'string');
}
