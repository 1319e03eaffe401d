/**
 * Extracts from a journaled commit the changes to messages and dead letters, for the message search
 * index. It understands the journals of every release, and does no I/O.
 */
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { orderingKeyOfLane } from '../engine/core/partitions/layout.ts';
import { DEAD_TABLE, type DeadLetter, HOST_ACTOR } from '../../../core/contracts/host.ts';
import { type Json, errorMessage, splitScopedKey } from '../../../core/kernel/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import {
  type JournalRow,
  parseInputs,
} from '../../../runtime/embedded/store/history/journal-rows.ts';
import { unpackWritesTo } from '../../../runtime/embedded/store/packing.ts';
import {
  type EndedView,
  FLOW_ACTOR,
  type FlowMessage,
  ITEM_TABLE,
  type ItemRecord,
  VIEW_TABLE,
} from '../engine/core/index.ts';
import { toMessageRow } from '../inspect/rows.ts';
import type { Entry } from './entry.ts';

const TABLES = [ITEM_TABLE, VIEW_TABLE, DEAD_TABLE];

/**
 * The changes of one commit. `items` is by item key, `<agent>/<message id>`, and `letters` is by
 * the key of the dead letter. A null value is a deletion.
 */
export interface MessageCommit {
  /** The commit's time, or 0 if it has no input. */
  at: number;
  readonly items: (readonly [item: string, entry: Entry | null])[];
  readonly letters: (readonly [key: string, letter: DeadLetter | null])[];
  /**
   * The items whose handlers returned normally. In a stored outcome, the field `said` marks that.
   */
  readonly returned: Set<string>;
  /**
   * By item key: the last state that an ended message published for clients (its view). A handler's
   * final attributes may appear only here, and not in the item's own record.
   */
  readonly views: Map<string, EndedView>;
}

export function readCommits(
  rows: readonly JournalRow[],
  decrypt: (text: string) => string,
): MessageCommit[] {
  const commits = Map.groupBy(rows, ({ incarnation, sequence }) => `${incarnation} ${sequence}`);
  return Array.from(commits.values(), (parts) => {
    try {
      return readCommit(parts, decrypt);
    } catch (cause) {
      const what = `commit ${parts[0]!.sequence} of the journal cannot be indexed (${errorMessage(cause)})`;
      throw new StoreError('corrupt', `${what}: run skein verify --all`, { cause });
    }
  });
}

function readCommit(rows: readonly JournalRow[], decrypt: (text: string) => string): MessageCommit {
  const commit: MessageCommit = {
    at: 0,
    items: [],
    letters: [],
    returned: new Set(),
    views: new Map(),
  };
  const idempotencyKeys = new Map<string, string | undefined>();
  for (const { inputs, at } of rows.map(parseInputs)) {
    commit.at = Math.max(commit.at, Math.floor(at ?? inputs.at(-1)?.at ?? 0));
    for (const { input } of inputs) {
      if (input.kind === 'message') {
        idempotencyKeys.set(input.envelope.id, chosenKey(input.envelope));
      } else if (
        input.kind === 'activity' &&
        input.outcome.status === 'done' &&
        'said' in Object(input.outcome.value)
      ) {
        commit.returned.add(input.key);
      }
    }
  }
  for (const { actor, table, key, value } of rows.flatMap((row) =>
    unpackWritesTo(TABLES, row.writes),
  )) {
    if (actor !== (table === DEAD_TABLE ? HOST_ACTOR : FLOW_ACTOR)) continue;
    const record = value === null ? null : (JSON.parse(decrypt(value)) as Json);
    if (table === DEAD_TABLE) {
      commit.letters.push([key, record === null ? null : recordValue(DEAD_TABLE, record)]);
    } else if (table === ITEM_TABLE) {
      commit.items.push([key, record === null ? null : itemEntry(key, record, idempotencyKeys)]);
    } else if (record !== null) {
      const view = recordValue(VIEW_TABLE, record);
      // A view's key is `<message id>/<agent>`, with an id of 32 characters. Swap the parts to get
      // the item key.
      if (typeof view !== 'string') commit.views.set(`${key.slice(33)}/${key.slice(0, 32)}`, view);
    }
  }
  return commit;
}

/**
 * Builds the index entry from an item's stored record. `idempotencyKeys` maps message ids to
 * idempotency keys.
 */
export function itemEntry(
  item: string,
  value: Json,
  idempotencyKeys: ReadonlyMap<string, string | undefined>,
): Entry {
  const { agent, type, orderingKey, user, view, cancelled, message, correlation } =
    value as unknown as ItemRecord & {
      message?: FlowMessage;
    };
  const id = item.slice(-32);
  const row = toMessageRow(item, value);
  const cause = message?.correlation ?? correlation;
  // `view.name` is the id that the sender chose. Omit an idempotency key that was merely derived
  // from it.
  const idempotencyKey =
    idempotencyKeys.get(id) === `id/${view?.name}` ? undefined : idempotencyKeys.get(id);
  // There is no row if the message was forwarded to another partition.
  if (row === null) return { agent, type, state: 'completed', idempotencyKey, isForwarded: true };
  const keyJson = orderingKeyOfLane(orderingKey);
  // The ordering key of a user's own chat is a hash, and people know the chat by its name.
  const key = view?.thread?.name ?? (keyJson === undefined ? undefined : unquoted(keyJson));
  return {
    agent,
    type: row.type,
    state: row.state,
    correlation: cause === id ? undefined : cause,
    name: view?.name,
    key: key === id ? undefined : key,
    idempotencyKey,
    user,
    attributes: view?.attributes,
    error: row.error ?? undefined,
    isCancelled: cancelled,
  };
}

/**
 * The idempotency key to index, in one of three forms:
 * - A generated key, which is the message's id or starts with `again <id>`, gives undefined.
 * - A key from the contract's idempotency field is stored as `<type>/<JSON value>`, and gives that
 *   value.
 * - A key that the sender passed is returned as it is.
 */
function chosenKey({ id, idempotencyKey, type, data }: Envelope): string | undefined {
  const { key } = splitScopedKey(idempotencyKey);
  if (key === id || key.startsWith(`again ${id}`)) return undefined;
  // If the envelope only wraps the message, the message's own contract type is in `data.type`.
  const wrapped = (data as { readonly type?: unknown } | null)?.type;
  const prefix = [type, wrapped].find(
    (one): one is string => typeof one === 'string' && key.startsWith(`${one}/`),
  );
  return prefix === undefined ? key : unquoted(key.slice(prefix.length + 1));
}

function unquoted(json: string): string {
  return json.startsWith('"') ? (parseJson(json, json) as string) : json;
}
