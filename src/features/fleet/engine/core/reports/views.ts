/**
 * Stores the view of a message, which is what callers can see while it runs: the id that its sender
 * chose, its attributes, its status and its stream. The stream is the sequence of chunks, such as
 * model tokens, that the handler writes. It is stored in batches.
 *
 * An item is one message at one agent, with the key `<agent>/<message id>`. Views are on-disk
 * records that are kept after their item has ended, for as long as results are. An item that uses
 * none of these features has no view.
 */
import { canonicalJson, getField, type Json, sha256Hex } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Attributes } from '../input-options.ts';
import type { Item, Items, View } from '../items.ts';
import type { Ending, StreamWrite } from '../handlers/steps.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import { THREAD_NAME, threadIndexKeys, type ThreadPlace } from '../threads.ts';
import { anonymousUser } from '../users.ts';
import type { Effects } from '../tables.ts';

/**
 * Has an `EndedView` under `<id>/<agent>`, and the status as JSON text under `<id>/<agent>/status`.
 */
export const VIEW_TABLE: TableOf<'view', EndedView | string> = 'view';
/** Has each batch of a stream under `<item key>/<number>`, as a stored payload of JSON text. */
export const CHUNK_TABLE = 'chunk';
/**
 * The index for `find`. Its keys are `<hash of name and value>/<inverted time>/<id>/<agent>`, so
 * that the newest message comes first.
 */
export const ATTRIBUTE_TABLE: TableOf<'attribute', true> = 'attribute';
/** The indexes of threads, which share that table. `threadIndexKeys` builds their keys. */
export const THREAD_INDEX_TABLE: TableOf<'attribute', ThreadPlace> = 'attribute';

export const STATUS_SUFFIX = '/status';
export const ATTRIBUTES_MAX = 64;
/**
 * The attribute under which the chosen ids of users' messages are indexed. No other attribute can
 * have this name.
 */
export const NAME_ATTRIBUTE = '';

const TIME_MAX = 2 ** 48;
const NUMBER_DIGITS = 10;

/**
 * An entry of a batch. The stream is divided into parts, each numbered by the position of the
 * handler's operation that wrote it. `[part, chunk]` adds a chunk, `[part]` discards the earlier
 * chunks of that part, and `[null]` discards all.
 */
export type StreamEntry = readonly [part: number, chunk: Json] | readonly [part: number | null];

/**
 * The view of an item that has ended. `isOffered` says whether the agent can be called with the
 * contract `type`.
 */
export interface EndedView extends View {
  readonly type: string;
  readonly isOffered: boolean;
  /** The partition that handled the message, if that is another one. */
  readonly remote?: number;
  readonly error?: Ending['error'];
  /** The message's end user, or null if it has none. If it is absent, only the user index knows. */
  readonly user?: string | null;
}

/** What remains to be deleted of a view that has expired. */
export interface ExpiredView extends Pick<
  View,
  'time' | 'attributes' | 'batches' | 'name' | 'isNameIndexed' | 'thread'
> {
  readonly item: string;
  /** Set for a message of a chat that is known to be in no thread. */
  readonly isUnthreaded?: true;
}

export function chunkKey(itemKey: string, number: number): string {
  return `${itemKey}/${String(number).padStart(NUMBER_DIGITS, '0')}`;
}

export function parseChunkKey(key: string): readonly [itemKey: string, number: number] {
  return [key.slice(0, -NUMBER_DIGITS - 1), Number(key.slice(-NUMBER_DIGITS))];
}

export function attributePrefix(name: string, value: Attributes[string]): string {
  return `${sha256Hex(canonicalJson([name, value])).slice(0, 24)}/`;
}

/**
 * Applies a handler's write to the view. A write is sent again if its commit was reported as
 * failed, so a write with the same `token` as the last one is ignored, and returns false.
 */
export function applyWrite(item: Item, write: StreamWrite, items: Items, out: Effects): boolean {
  const { record } = item;
  const view = (record.view ??= { time: item.message?.time ?? record.at });
  if (view.written === write.token) return false;
  view.written = write.token;
  items.save(item);
  if (write.batch !== undefined) appendBatch(item, write.batch, out);
  if (write.status !== undefined) {
    out.put(VIEW_TABLE, viewKey(item.key) + STATUS_SUFFIX, write.status);
  }
  if (write.attributes !== undefined) setAttributes(item, write.attributes, out);
  for (const [at, count] of write.parts) {
    // An item's crash count restarts when its step log grows beyond `crashes.log`, since that shows
    // progress. A stream write is no progress, so advance `crashes.log` with the new entry.
    // Otherwise a handler that writes and then crashes the process would be retried forever.
    const { crashes, log = 0 } = record;
    if (crashes?.log === log) record.crashes = { ...crashes, log: log + 1 };
    items.append(item, { is: 'wrote', at, count }, out);
  }
  return true;
}

/** Appends what a sub-agent has written. */
export function addRelayedBatch(item: Item, batch: Json, items: Items, out: Effects): void {
  item.record.view ??= { time: item.message?.time ?? item.record.at };
  items.save(item);
  appendBatch(item, batch, out);
}

/** Replaces the attributes of an item that has a view. */
export function setAttributes({ key, record }: Item, attributes: Attributes, out: Effects): void {
  const view = record.view!;
  const before = indexKeys(key, view);
  const after = indexKeys(key, { ...view, attributes });
  for (const one of before) if (!after.includes(one)) out.put(ATTRIBUTE_TABLE, one, null);
  for (const one of after) if (!before.includes(one)) out.put(ATTRIBUTE_TABLE, one, true);
  view.attributes = attributes;
}

/** Makes the view of a user's message a part of its thread, unless it already is. */
export function addToThread(item: Item, items: Items, out: Effects): void {
  const { record, message } = item;
  const { user, at, order, orderingKey } = record;
  if (
    record.view?.thread !== undefined ||
    user === undefined ||
    user === anonymousUser(record.correlation)
  ) {
    return;
  }
  const key = JSON.parse(orderingKey!) as string;
  const name = getField(message?.data, THREAD_NAME);
  const thread = {
    key,
    name: typeof name === 'string' ? name : key,
    user: userHash(user),
    at,
    order,
  };
  record.view = { time: message?.time ?? at, ...record.view, thread };
  if (message !== null && record.view.batches === undefined) record.view.data = message.data;
  items.save(item);
  for (const indexKey of threadIndexKeys(item.key, thread)) {
    out.put(THREAD_INDEX_TABLE, indexKey, thread);
  }
}

/** Indexes the chosen id of a user's message. Its own id cannot be derived from that alone. */
export function indexName({ key, record: { view, user } }: Item, out: Effects): void {
  if (user === undefined || view?.name === undefined || view.isNameIndexed === true) return;
  view.isNameIndexed = true;
  for (const one of indexKeys(key, { ...view, attributes: {} })) {
    out.put(ATTRIBUTE_TABLE, one, true);
  }
}

/**
 * Tells readers to discard all chunks. Call it when the handler restarts without its step log, and
 * will write everything again.
 */
export function discardStream(item: Item, out: Effects): void {
  if (item.record.view?.batches !== undefined) {
    appendBatch(item, JSON.stringify([[null]] satisfies StreamEntry[]), out);
  }
}

export function storeEndedView(
  { key, record }: Item,
  { error }: Ending,
  isOffered: boolean,
  out: Effects,
): void {
  const { view, type, remote, user = null } = record;
  if (view === undefined) return;
  const ended: EndedView = {
    ...view,
    type,
    isOffered,
    user,
    ...(remote === undefined ? {} : { remote }),
    ...(error && { error }),
  };
  out.put(VIEW_TABLE, viewKey(key), ended);
}

/** Deletes a view and up to `limit` batches of its stream. Returns what is left, or null. */
export function deleteView(expired: ExpiredView, limit: number, out: Effects): ExpiredView | null {
  const { item, time, batches = 0 } = expired;
  out.put(VIEW_TABLE, viewKey(item), null);
  out.put(VIEW_TABLE, viewKey(item) + STATUS_SUFFIX, null);
  for (const key of indexKeys(item, expired)) out.put(ATTRIBUTE_TABLE, key, null);
  for (const key of expired.thread === undefined ? [] : threadIndexKeys(item, expired.thread)) {
    out.put(THREAD_INDEX_TABLE, key, null);
  }
  const left = Math.max(0, batches - limit);
  for (let number = batches; number > left; number--) {
    out.put(CHUNK_TABLE, chunkKey(item, number), null);
  }
  return left === 0 ? null : { item, time, batches: left };
}

function appendBatch({ key, record }: Item, batch: Json, out: Effects): void {
  const view = record.view!;
  view.batches = (view.batches ?? 0) + 1;
  delete view.data;
  out.put(CHUNK_TABLE, chunkKey(key, view.batches), batch);
}

function viewKey(itemKey: string): string {
  const [agent, id] = itemKey.split('/');
  return `${id}/${agent}`;
}

function indexKeys(
  itemKey: string,
  { time, attributes = {}, name: chosenId, isNameIndexed }: Omit<ExpiredView, 'item'>,
): string[] {
  const keySuffix = `${(TIME_MAX - time).toString(16).padStart(13, '0')}/${viewKey(itemKey)}`;
  const indexed =
    isNameIndexed === true ? { ...attributes, [NAME_ATTRIBUTE]: chosenId! } : attributes;
  return Object.entries(indexed).map(([name, value]) => attributePrefix(name, value) + keySuffix);
}
