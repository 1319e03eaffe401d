/**
 * Finds a user's data in one partition, for erasing or exporting it. It scans the keys or records
 * of messages, and the blocks of the history that the history index lists for the user. Whatever
 * relates data to a user here needs a key in `erasure-keys.ts`.
 *
 * The *user index* (`USER_TABLE`) links the hash of a user's id to their messages and agent states,
 * and `Subject` holds those links. A state's `owner` is its agent and ordering key, and the index
 * refers to it by hash. A message is *unindexed* if it was stored before its contract declared
 * which field names the user.
 */
import { flow } from '../../../core/contracts/index.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { RecordWrite, StoredWrite, TableName } from '../../../core/ports/index.ts';
import {
  type ExpiryRequest,
  FLOW_ACTOR,
  type FlowMessage,
  hashStateOwner,
  isKeyedByUser,
  namedUser,
  PAYLOAD_TABLE,
  REPLACE_READ,
  STATE_TABLE,
  USER_TABLE,
  userFromSession,
  userPrefix,
  withUser,
  writersPrefix,
} from '../engine/core/index.ts';
import { asBuffer } from '../../../runtime/embedded/crypto/stream-key.ts';
import {
  type JournalPartContent,
  partContents,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import {
  ANY_TYPE,
  SIGNAL_KEY,
  unlinkedKey,
} from '../../../runtime/embedded/store/history/erasure-keys.ts';
import type { JournalRow } from '../../../runtime/embedded/store/history/journal-rows.ts';
import { unpackWrites } from '../../../runtime/embedded/store/packing.ts';
import { pages, recordPages } from '../../../runtime/embedded/pages.ts';
import type { LinkKind } from '../engine/core/retention/user-index.ts';
import { entityRequestType } from '../engine/core/entities.ts';
import type { StoredOutline } from '../inspect/source.ts';
import {
  findEnvelope,
  findStoredMessage,
  FEW_IDS,
  idsOfContent,
  idsOfEntry,
  idsOfRecord,
  mentionTest,
} from './ownership.ts';
import { findSignal, NO_TRACES, SignalOwners } from './signals.ts';
import { findMessageTable, USER_KEYED_TABLES } from './tables.ts';
import type { Links, Subject } from './types.ts';

const PAGE = 1000;
const KEYS_PAGE = 10_000;
/**
 * The bytes with which a write to an agent's state starts in the packed writes of a commit.
 * `INDEX_WRITE` is the same for the user index.
 */
const STATE_WRITE = FLOW_ACTOR + STATE_TABLE;
const INDEX_WRITE = FLOW_ACTOR + USER_TABLE;
/** The fields of a ledger entry that may quote a message's data. */
const QUOTING_FIELDS = ['detail', 'results', 'discarded'];

/**
 * How data relates to the user. `own` data belongs to one of the user's messages. `cause` data
 * belongs to a message that is not the user's but led to one of theirs, and so may contain their
 * data. `signal` data is a copy of their signal that is stored with someone else's message, and
 * `reader` data was produced by a message that has read one.
 */
export type Relation = 'own' | 'cause' | 'signal' | 'reader';

export interface FoundState {
  readonly owner: string;
  readonly parts: readonly StoredWrite[];
}

export async function* scanRecords(
  store: ErasableStore,
  [actor, table]: TableName,
  prefix = '',
): AsyncGenerator<StoredWrite> {
  for await (const page of recordPages(PAGE, (range) =>
    store.records({ actor, table, prefix, ...range }),
  )) {
    yield* page;
  }
}

/**
 * Like `scanRecords`, but reads only the values of the wanted keys. No key of the table may be
 * empty.
 */
async function* findRecords(
  store: ErasableStore,
  name: TableName,
  isWanted: (key: string) => boolean,
): AsyncGenerator<StoredWrite> {
  const [actor, table] = name;
  for await (const page of pages<string>(
    (last = '') => store.keys(name, last, KEYS_PAGE),
    KEYS_PAGE,
  )) {
    const keys = page.filter(isWanted);
    while (keys.length > 0) {
      yield* await store.records({ actor, table, keys: keys.splice(0, PAGE) });
    }
  }
}

export async function storedOutline(
  store: Pick<ErasableStore, 'records'>,
): Promise<StoredOutline | null> {
  const [record] = await store.records({ actor: FLOW_ACTOR, table: 'outline', keys: [FLOW_ACTOR] });
  return record === undefined ? null : (JSON.parse(record.value) as StoredOutline);
}

export async function readLinks(store: ErasableStore, user: string): Promise<Links> {
  const links: Record<LinkKind, string[]> = { message: [], cause: [], state: [], agent: [] };
  for await (const { key } of scanRecords(store, [FLOW_ACTOR, USER_TABLE], userPrefix(user))) {
    const [, , kind, name] = key.split('/');
    links[kind as LinkKind].push(name!);
  }
  return links;
}

export const UNINDEXED =
  'some of their messages were stored before the contract named a user: the state, memories and other messages that these produced cannot be found';

export class UserData {
  /**
   * The ids of the user's messages. Scanning adds those of envelopes that name the user but are not
   * in the index.
   */
  readonly ids: Set<string>;
  /**
   * Set when a search finds an unindexed message of the user. Whatever such a message produced
   * cannot be traced.
   */
  hasUnindexed = false;
  readonly signals: SignalOwners;
  readonly #readers: ReadonlySet<string>;
  readonly #store: ErasableStore;
  readonly #subject: Subject;
  readonly #fields: Readonly<Record<string, string>>;
  readonly #causes: Set<string>;
  readonly #states: ReadonlySet<string>;
  /** Caches, by owner, whether a state is linked to the user. */
  readonly #isLinked = new Map<string, boolean>();
  readonly #relevantIds: Set<string>;
  /** The keys of the history index under which the user's data is listed. */
  readonly #historyKeys: Set<string>;
  #outline: Promise<StoredOutline | null> | undefined;

  /** `fields` maps a contract type to the field that names the user. */
  constructor(store: ErasableStore, subject: Subject, fields: Readonly<Record<string, string>>) {
    this.#store = store;
    this.#subject = subject;
    this.#fields = fields;
    this.ids = new Set(subject.message);
    const { reader, sender, target } = subject.traces ?? NO_TRACES;
    this.signals = new SignalOwners(subject, fields);
    this.#readers = new Set(reader);
    this.#causes = new Set([...subject.cause, ...sender]);
    this.#states = new Set(subject.state);
    this.#relevantIds = new Set([...subject.message, ...this.#causes, ...reader, ...target]);
    const unlinked = [...Object.keys(fields), ANY_TYPE].map(unlinkedKey);
    this.#historyKeys = new Set([subject.user, ...this.#relevantIds, ...this.#states, ...unlinked]);
    if (target.length > 0) this.#historyKeys.add(SIGNAL_KEY);
  }

  /** The key of the index record with which an erasure persists `hasUnindexed`. */
  get unindexedMark(): string {
    return `unindexed/${this.#subject.user}`;
  }

  async everHadUnindexed(): Promise<boolean> {
    return (
      this.hasUnindexed ||
      (
        await this.#store.records({
          actor: FLOW_ACTOR,
          table: USER_TABLE,
          keys: [this.unindexedMark],
        })
      ).length > 0
    );
  }

  async *records(tables: readonly TableName[]): AsyncGenerator<readonly [StoredWrite, Relation]> {
    for (const table of tables) {
      for await (const write of this.#candidates(table)) {
        // Skip a record of the flow actor if it mentions no known id, since a text search is
        // cheaper than parsing. The host's own records are always parsed, because an envelope in
        // them can name the user without such an id.
        if (
          write.actor === FLOW_ACTOR &&
          this.#relevantIds.size <= FEW_IDS &&
          !this.#isMentionedIn(write)
        ) {
          continue;
        }
        const relation = this.relationToUser({ write, index: 0 });
        if (relation !== null) yield [write, relation];
      }
    }
  }

  /** The records that have the user's hash in their key, such as their daily spending. */
  async *keyedRecords(): AsyncGenerator<StoredWrite> {
    for (const table of USER_KEYED_TABLES) {
      yield* findRecords(this.#store, [FLOW_ACTOR, table], (key) =>
        this.#hasUserInKey({ table, key, value: '' }),
      );
    }
  }

  async states(): Promise<FoundState[]> {
    const found = new Map<string, StoredWrite[]>();
    const isLinked = (key: string): boolean =>
      this.#isLinkedState({ actor: FLOW_ACTOR, table: STATE_TABLE, key });
    for await (const part of this.#states.size === 0
      ? []
      : findRecords(this.#store, [FLOW_ACTOR, STATE_TABLE], isLinked)) {
      found.set(stateRecordOwner(part), [...(found.get(stateRecordOwner(part)) ?? []), part]);
    }
    return Array.from(found, ([owner, parts]) => ({ owner, parts }));
  }

  /** Whether a state was also written by messages of other users, or by messages without a user. */
  async isShared(ownerHash: string): Promise<boolean> {
    const writers = await this.#store.records({
      actor: FLOW_ACTOR,
      table: USER_TABLE,
      prefix: writersPrefix(ownerHash),
      limit: 2,
    });
    return writers.some(({ key }) => !key.endsWith(this.#subject.user));
  }

  async isOwnState({ owner }: FoundState): Promise<boolean> {
    if (isKeyedByUser(owner, this.#subject.user)) return true;
    return !(await this.isEntity(owner)) && !(await this.isShared(hashStateOwner(owner)));
  }

  /** An entity is common to the fleet, even if only one user has written it so far. */
  async isEntity(owner: string): Promise<boolean> {
    const agent = owner.slice(0, owner.indexOf('/'));
    const outline = await this.#readOutline();
    return (
      outline?.agents
        .find(({ name }) => name === agent)
        ?.offers?.includes(entityRequestType(agent)) === true
    );
  }

  /** The rows of the journal that contain data of the user. */
  async *rows(): AsyncGenerator<JournalRow> {
    const { cipher } = this.#store;
    const mentions = mentionTest(this.#relevantIds, [this.#subject.user]);
    const hasState = (row: JournalRow): boolean =>
      this.#states.size > 0 &&
      asBuffer(row.writes).includes(STATE_WRITE) &&
      unpackWrites(row.writes).some((write) => this.#isLinkedState(write));
    const namesState = ({ inputs }: JournalRow): boolean =>
      this.#states.size > 0 &&
      ['"idleStates"', REPLACE_READ].some((text) => asBuffer(inputs).includes(text));
    const types = Object.keys(this.#fields);
    const { userFieldsSince = Infinity } = (await this.#readOutline()) ?? {};
    // Whether a commit may have received an unindexed message: it mentions a contract that has a
    // user field, but did not link the message by that field.
    const mayBeUnindexed = ({ incarnation, inputs, writes }: JournalRow): boolean =>
      (incarnation < userFieldsSince || !asBuffer(writes).includes(INDEX_WRITE)) &&
      types.some((type) => asBuffer(inputs).includes(type));
    for await (const page of this.#journalPages(types.length === 0 ? 0 : userFieldsSince)) {
      for (const row of page) {
        // With encryption, ids cannot be found by a text search, so every row is a candidate.
        const mayMatch =
          cipher !== null ||
          mentions(asBuffer(row.inputs)) ||
          mentions(asBuffer(row.writes)) ||
          hasState(row) ||
          namesState(row);
        if (!mayMatch && !mayBeUnindexed(row)) continue;
        const idCountBefore = this.ids.size;
        const matches = partContents(row, cipher).filter(
          (content) => this.relationToUser(content) !== null,
        );
        // If `ids` has grown although the commit wrote nothing under the user's hash, the new
        // message is unindexed.
        this.hasUnindexed ||=
          this.ids.size > idCountBefore && !asBuffer(row.writes).includes(this.#subject.user);
        if (matches.length > 0) yield row;
      }
    }
  }

  /**
   * Yields the ledger entries about the user's messages and schedules. For a `cause` or a `reader`,
   * it yields only the entries that quote an error or a result. Call it after `rows`, which adds
   * the ids of unindexed messages.
   */
  async *entries(): AsyncGenerator<{
    readonly index: number;
    readonly header: Uint8Array;
    readonly body: Json;
    readonly relation: Relation;
  }> {
    const mentions = mentionTest(this.#relevantIds, [this.#subject.user]);
    for await (const page of this.#store.entries(mentions, this.#historyKeys)) {
      for (const { index, header, body: bytes } of page) {
        const body = Object(JSON.parse(asBuffer(bytes!).toString())) as Readonly<
          Record<string, Json>
        >;
        const isOwnSchedule = 'schedule' in body && body['user'] === this.#subject.user;
        const relation = isOwnSchedule ? 'own' : this.#relationTo(idsOfEntry(body));
        if (
          relation === 'own' ||
          (relation !== null && QUOTING_FIELDS.some((field) => field in body))
        ) {
          yield { index, header, body, relation };
        }
      }
    }
  }

  /**
   * How an input or write relates to the user, or null if it does not. As a side effect, if it has
   * a message that names the user, that message's id is added to `ids`.
   */
  relationToUser(content: JournalPartContent): Relation | null {
    if (
      'write' in content &&
      (this.#isLinkedState(content.write) || this.#hasUserInKey(content.write))
    ) {
      return 'own';
    }
    if ('element' in content && this.#quotesState(content.element)) return 'own';
    // A journaled request to delete the user's states contains their keys.
    if (
      'element' in content &&
      content.element['user'] === this.#subject.user &&
      'states' in content.element
    ) {
      return 'own';
    }
    // So does a request to delete idle states.
    const { idleStates = [] } = (
      'element' in content ? content.element : {}
    ) as Partial<ExpiryRequest>;
    if (idleStates.some(([owner]) => this.#states.has(hashStateOwner(owner)))) return 'own';
    const envelope = findEnvelope(content);
    if (envelope !== null && !this.ids.has(envelope.id) && this.#namesUser(envelope)) {
      for (const set of [this.ids, this.#relevantIds, this.#historyKeys]) set.add(envelope.id);
    }
    const message = findStoredMessage(content);
    if (message !== null && this.#isMislinked(message)) this.#addUnindexed(message);

    const relation = this.#relationTo(idsOfContent(content));
    if (relation === 'own') return relation;
    const signal = findSignal(content);
    if (signal !== null && this.signals.isOwn(signal)) return 'signal';
    // A reader keeps what cannot quote the user's signal: its own input, and the signals of others.
    return relation === 'reader' &&
      (signal !== null || envelope !== null || isMessageItself(content))
      ? null
      : relation;
  }

  /**
   * Yields the rows that the history index lists for the user, and all rows from before the
   * incarnation `indexedFrom`. No key of the index leads to a message that an earlier `user` field
   * linked to someone else.
   */
  async *#journalPages(indexedFrom: number): AsyncGenerator<readonly JournalRow[]> {
    const isIndexed = (row: JournalRow): boolean => row.incarnation >= indexedFrom;
    if (indexedFrom > 0) {
      for await (const page of this.#store.journal()) {
        yield page.filter((row) => !isIndexed(row));
        if (page.some(isIndexed)) break;
      }
    }
    if (indexedFrom === Infinity) return;
    for await (const page of this.#store.journal(this.#historyKeys)) yield page.filter(isIndexed);
  }

  #readOutline(): Promise<StoredOutline | null> {
    return (this.#outline ??= storedOutline(this.#store));
  }

  /**
   * The tables of finished messages are the large ones. In most of them, the key tells whose a
   * record is.
   */
  #candidates([actor, table]: TableName): AsyncGenerator<StoredWrite> {
    const { lifetime, idIn } = findMessageTable({ actor, table })!;
    if (lifetime !== 'finished' || !idIn.startsWith('key')) {
      return scanRecords(this.#store, [actor, table]);
    }
    const isRelated = (key: string): boolean =>
      this.#relationTo(idsOfRecord({ actor, table, key, value: '' })) !== null;
    return findRecords(this.#store, [actor, table], isRelated);
  }

  /**
   * Whether it is a `StateReplacement` of one of the user's states, or the record that the actor
   * has read for that.
   */
  #quotesState({ do: action, user, table, key }: Readonly<Record<string, unknown>>): boolean {
    if (action === 'replace-state') return user === this.#subject.user;
    return (
      table === STATE_TABLE &&
      this.#isLinkedState({ actor: FLOW_ACTOR, table: STATE_TABLE, key: String(key) })
    );
  }

  #isMentionedIn({ key, value }: StoredWrite): boolean {
    for (const id of this.#relevantIds) if (key.includes(id) || value.includes(id)) return true;
    return false;
  }

  #relationTo(ids: readonly string[]): Relation | null {
    if (ids.some((id) => this.ids.has(id))) return 'own';
    return ids.some((id) => this.#causes.has(id))
      ? 'cause'
      : ids.some((id) => this.#readers.has(id))
        ? 'reader'
        : null;
  }

  #namesUser(envelope: Envelope): boolean {
    const { correlation, time } = envelope;
    const isWrapped =
      envelope.type === flow.TakeIntent.type || envelope.type === flow.TakeAnyIntent.type;
    const { type, data } = isWrapped ? (envelope.data as flow.Take) : envelope;
    const field = this.#fields[type];
    const { user } = withUser(
      { data: data as Json, correlation, ...userFromSession(envelope) },
      field === undefined ? {} : { user: field },
    );
    return user !== undefined && time <= this.#subject.at && userHash(user) === this.#subject.user;
  }

  /** Whether a message names the user, but was stored as another user's or as no one's. */
  #isMislinked({ type, data, time, user }: FlowMessage): boolean {
    const field = this.#fields[type];
    const named = field === undefined ? undefined : namedUser({ user: field }, data);
    if (named === undefined || named === user) return false;
    return time <= this.#subject.at && userHash(named) === this.#subject.user;
  }

  /** Adds what the user index would have for the message: itself, and what has caused it. */
  #addUnindexed({ id, causation, correlation }: FlowMessage): void {
    const causes = causation === null ? [] : [causation, correlation];
    this.hasUnindexed = true;
    this.ids.add(id);
    for (const cause of causes) this.#causes.add(cause);
    for (const related of [id, ...causes]) {
      this.#relevantIds.add(related);
      this.#historyKeys.add(related);
    }
  }

  #hasUserInKey({ table, key, value }: Pick<RecordWrite, 'table' | 'key' | 'value'>): boolean {
    return (
      USER_KEYED_TABLES.includes(table) && value !== null && key.includes(`/${this.#subject.user}/`)
    );
  }

  #isLinkedState(write: Pick<RecordWrite, 'actor' | 'table' | 'key'>): boolean {
    if (write.table !== STATE_TABLE || write.actor !== FLOW_ACTOR || this.#states.size === 0) {
      return false;
    }
    const owner = stateRecordOwner(write);
    if (!this.#isLinked.has(owner)) {
      this.#isLinked.set(owner, this.#states.has(hashStateOwner(owner)));
    }
    return this.#isLinked.get(owner)!;
  }
}

function isMessageItself(content: JournalPartContent): boolean {
  if ('write' in content) return content.write.table === PAYLOAD_TABLE;
  return (
    'element' in content &&
    (content.element['table'] === PAYLOAD_TABLE || content.element['is'] === 'message')
  );
}

export function stateRecordOwner({ key }: Pick<RecordWrite, 'key'>): string {
  return key.slice(0, key.lastIndexOf('\n'));
}
