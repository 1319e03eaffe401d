/**
 * Finds where a user's data went outside their own messages, in one partition: the messages of
 * others that got their signals, and the contracts that they called in other fleets. `Traces`
 * describes the result.
 */
import { getField, type Json } from '../../../core/kernel/index.ts';
import { referencedBlob } from '../../../core/protocol/stored-payload.ts';
import { asBuffer } from '../../../runtime/embedded/crypto/stream-key.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import { SIGNAL_KEY } from '../../../runtime/embedded/store/history/erasure-keys.ts';
import {
  type JournalPartContent,
  partContents,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import { isUntracedCall } from '../../../migrations/features/fleet/users/untraced-calls.ts';
import {
  CALL_AGENT,
  decodeMessageRecord,
  FLOW_ACTOR,
  ITEM_TABLE,
  PAYLOAD_TABLE,
  USER_TABLE,
} from '../engine/core/index.ts';
import type { Completed } from '../engine/core/handlers/run-payload.ts';
import {
  CALL_KEY_PREFIX,
  sentSignalName,
  SIGNAL_FIELD_PREFIX,
  type TraceKind,
  tracePrefix,
  userPrefix,
} from '../engine/core/retention/user-index.ts';
import { loadPayload } from '../engine/storage/payloads.ts';
import { idsOfContent, mentionTest } from './ownership.ts';
import { findSignal, NO_TRACES, type SignalCopy, SignalOwners } from './signals.ts';
import type { Subject, Traces } from './types.ts';
import { scanRecords } from './user-data.ts';

/**
 * The tables that keep a signal after the history that has it was pruned. Items come first, for
 * their correlation ids.
 */
const LIVE_TABLES = [ITEM_TABLE, 'signal', 'step', 'wait', 'outbound'];
/** The requests with which a handler passes data to other messages or to its state. */
const SPREADING: ReadonlySet<unknown> = new Set(['call', 'start', 'address', 'checkpoint']);

/** Reads the traces that the user index has. */
export async function readTraces(store: ErasableStore, user: string): Promise<Traces> {
  const keys = (prefix: string): Promise<string[]> =>
    Array.fromAsync(scanRecords(store, [FLOW_ACTOR, USER_TABLE], prefix), ({ key }) =>
      key.slice(prefix.length),
    );
  const stored = await keys(tracePrefix(user));
  const of = (kind: string): string[] =>
    stored.filter((key) => key.startsWith(`${kind}/`)).map((key) => key.slice(kind.length + 1));
  const field = await keys(SIGNAL_FIELD_PREFIX);
  return {
    ...NO_TRACES,
    sent: of('sent'),
    reader: of('reader'),
    spreader: of('spreader'),
    called: of('called'),
    caller: of('caller'),
    database: of('database'),
    field,
  };
}

/** The keys under which the user index keeps what a search has found. */
export function traceKeys({ user, traces = NO_TRACES }: Subject): string[] {
  const kinds: readonly TraceKind[] = ['sent', 'reader', 'spreader', 'called', 'caller'];
  return [
    ...kinds.flatMap((kind) => traces[kind].map((name) => `${tracePrefix(user)}${kind}/${name}`)),
    ...traces.sender.map((id) => `${userPrefix(user)}cause/${id}`),
  ];
}

/**
 * Searches the journal and the records. `fields` maps a contract type to the field that names the
 * user.
 */
export async function searchTraces(
  store: ErasableStore,
  subject: Subject,
  fields: Readonly<Record<string, string>>,
): Promise<Traces> {
  const search = new TraceSearch(store, subject, fields);
  const hasCalls = subject.agent.includes(CALL_AGENT);
  const mentions = mentionTest(search.followed, [
    'signal',
    CALL_KEY_PREFIX,
    ...(hasCalls ? [`${CALL_AGENT}/`] : []),
  ]);
  // The index does not list a message under the input that caused it, which is what the user's
  // messages may have signalled.
  const keys = search.followed.size > 0 ? undefined : new Set([SIGNAL_KEY, ...subject.message]);
  for await (const page of store.journal(keys)) {
    for (const row of page) {
      const isHidden = store.cipher !== null && search.followed.size > 0;
      if (isHidden || mentions(asBuffer(row.inputs)) || mentions(asBuffer(row.writes))) {
        for (const content of partContents(row, store.cipher)) await search.add(content);
      }
    }
    for (const id of search.followed) keys?.add(id);
  }
  for (const table of LIVE_TABLES) {
    for await (const write of scanRecords(store, [FLOW_ACTOR, table])) {
      await search.add({ write, index: 0 });
    }
  }
  return search.traces;
}

/** Returns the signal with its data loaded from its blob. If that is gone, so is the data. */
export async function loadSignal(store: ErasableStore, signal: SignalCopy): Promise<SignalCopy> {
  return { ...signal, data: await loadIfStored(store, signal.data) };
}

class TraceSearch {
  /**
   * The messages whose later commits matter: the readers, and the inputs that the user's messages
   * have signalled.
   */
  readonly followed: Set<string>;
  readonly #store: ErasableStore;
  readonly #user: string;
  readonly #owners: SignalOwners;
  readonly #own: ReadonlySet<string>;
  readonly #sent: ReadonlySet<string>;
  /** By message: the input that caused it, if the user's messages have signalled that input. */
  readonly #inputs = new Map<string, string>();
  readonly #found = new Map<keyof Traces, Set<string>>();

  constructor(store: ErasableStore, subject: Subject, fields: Readonly<Record<string, string>>) {
    this.#store = store;
    this.#user = subject.user;
    this.#owners = new SignalOwners(subject, fields);
    this.#own = new Set(subject.message);
    this.#sent = new Set(subject.traces?.sent);
    this.followed = new Set(Array.from(this.#sent, (name) => name.slice(0, 32)));
  }

  get traces(): Traces {
    return {
      ...NO_TRACES,
      ...Object.fromEntries(Array.from(this.#found, ([kind, names]) => [kind, [...names]])),
    };
  }

  async add(content: JournalPartContent): Promise<void> {
    const [id = ''] = idsOfContent(content);
    if (this.#found.get('reader')?.has(id) === true && spreadsData(content)) {
      this.#note('spreader', id);
    }
    if (this.#own.has(id) && isUntracedCall(content, this.#user)) this.#note('caller', 'fleet');
    const signal = findSignal(content);
    if (signal !== null) return this.#addSignal(signal);
    if (!('write' in content) || content.write.value === null) return;
    const { table, key, value } = content.write;
    if (table === ITEM_TABLE && this.#sent.size > 0) {
      const { correlation } = JSON.parse(value) as { readonly correlation: string };
      if (this.followed.has(correlation)) this.#inputs.set(id, correlation);
    } else if (table === PAYLOAD_TABLE && key.startsWith(`${CALL_AGENT}/`) && this.#own.has(id)) {
      const type = getField(
        await loadIfStored(this.#store, decodeMessageRecord(JSON.parse(value) as Json).data),
        'type',
      );
      if (typeof type === 'string') this.#note('called', type);
    }
  }

  async #addSignal(signal: SignalCopy): Promise<void> {
    const { data, message, stage } = signal;
    if (this.#own.has(message)) return;
    const input = this.#inputs.get(message);
    if (stage === 'read' && input !== undefined && this.#sent.has(sentSignalName(input, data))) {
      this.#note('sent', sentSignalName(message, data));
    } else if (!this.#owners.isOwn(signal)) {
      const whole = await loadSignal(this.#store, signal);
      if (this.#owners.isUnclear(whole)) this.#note('unclear', message);
      if (whole.data === data || !this.#owners.isOwn(whole)) return;
      this.#note('blob', referencedBlob(data)!.sha256);
    }
    this.#note('target', message);
    if (stage === 'sending') this.#note('sender', message);
    if (stage !== 'read') return;
    this.#note('reader', message);
    this.followed.add(message);
  }

  #note(kind: keyof Traces, name: string): void {
    this.#found.set(kind, (this.#found.get(kind) ?? new Set<string>()).add(name));
  }
}

/** Whether a handler passes data on: to its state, to other messages, or to its caller. */
function spreadsData(content: JournalPartContent): boolean {
  if ('element' in content) return SPREADING.has(content.element['do']);
  if ('write' in content) {
    const { table, value } = content.write;
    return (
      table === ITEM_TABLE &&
      value !== null &&
      ['caller', 'parent'].some((field) => field in JSON.parse(value))
    );
  }
  const { input } = content.input;
  if (input.kind !== 'activity' || input.outcome.status !== 'done') return false;
  const { said = [], staged, state } = Object(input.outcome.value) as Partial<Completed>;
  return said.length > 0 || staged !== undefined || state !== undefined;
}

async function loadIfStored(store: ErasableStore, stored: Json): Promise<Json> {
  if (referencedBlob(stored) === null) return stored;
  return loadPayload(store.blobs, stored, 'a large payload').catch((error: unknown) => {
    if ((error as { readonly code?: string }).code === 'blob-missing') return null;
    throw error;
  });
}
