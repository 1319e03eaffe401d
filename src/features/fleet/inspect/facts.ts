/**
 * Collects what a fleet's partitions recorded about one input message and everything that it
 * caused. `events.ts` builds a timeline from the result. All these messages share a correlation id.
 * They are found through each partition's history index, which returns the journal inputs and
 * ledger entries that mention a key (`mentions`).
 *
 * An item (one message at one agent) has the key `<agent>/<message id>`. A message id has 32
 * characters, so `slice(-32)` extracts it. A *position* is the number of a step, wait or call
 * within its handler. A *report* is what a running handler sends to the flow actor; its `do` is its
 * kind, and its `at` is a position.
 */
import { boundedKey, isId, type Json, splitScopedKey } from '../../../core/kernel/index.ts';
import {
  DEAD_TABLE,
  type DeadLetter,
  HOST_ACTOR,
  letterMessageId,
} from '../../../core/contracts/host.ts';
import type { MentionsPage, PlacedInput } from '../../../core/ports/history.ts';
import {
  handlerRequests,
  type LedgerEntry,
  type ActivityOutcome,
} from '../../../core/ports/index.ts';
import { recordValue, type TableValue, parseRecordValue } from '../../../core/ports/tables.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import { decodeLedgerHeader } from '../../../core/protocol/ledger.ts';
import { fromHistory } from '../../../runtime/embedded/store/history/history.ts';
import { commitWrites } from '../../../runtime/embedded/store/history/history-mentions.ts';
import { ambiguousId } from '../engine/client/chosen-ids.ts';
import { idempotencyKeyForName } from '../engine/client/client.ts';
import * as flow from '../engine/core/index.ts';
import type { FleetSource, PartitionReader } from './source.ts';

const FACTS_MAX = 20_000;
const CHARS_MAX = 64 * 2 ** 20;

/** Identifies the commit that recorded a fact. */
export interface CommitPosition {
  readonly partition: PartitionReader;
  readonly incarnation: number;
  readonly commit: number;
  readonly at: number;
}

export interface MessageFact extends CommitPosition {
  readonly message: flow.FlowMessage;
  readonly receivers: Set<string>;
}

export interface StepFact extends CommitPosition {
  /** `<agent>/<message id>` */
  readonly item: string;
  readonly index: number;
  readonly step: flow.StepEntry;
}

/**
 * Something that a running handler has reported for its timeline: a step that is still running
 * (`note`), or spending (`spend`, `checkpoint`).
 */
export interface ReportFact extends CommitPosition {
  readonly id: string;
  readonly report: Extract<flow.Report, { do: 'note' | 'spend' | 'checkpoint' }>;
}

export interface EntryFact extends CommitPosition {
  readonly index: number;
  readonly kind: string;
  readonly causation: string | null;
  readonly body: Readonly<Record<string, unknown>>;
}

export class Facts {
  readonly correlations: Set<string> = new Set();
  /** The ids of the messages that belong to these correlations. */
  readonly ids: Set<string> = new Set();
  readonly messages: Map<string, MessageFact> = new Map();
  readonly envelopes: Map<string, Envelope> = new Map();
  readonly steps: Map<string, StepFact> = new Map();
  readonly reports: Map<string, ReportFact> = new Map();
  /**
   * How long a step ran, or the date that ends a wait. Keyed by commit, item and position; see
   * `commitScopedKey`.
   */
  readonly timings: Map<
    string,
    { readonly tookMs?: number | undefined; readonly date?: number | undefined }
  > = new Map();
  /**
   * For each message that a handler's call sent, by message id: the calling item and the call's
   * position.
   */
  readonly callers: Map<string, NonNullable<flow.ItemRecord['caller']>> = new Map();
  /**
   * By message id: what the message's items show about it. Each field has the newest value from any
   * item: the ordering key, the status that the handler set (as JSON text), and the `view`, which
   * has the handler's attributes.
   */
  readonly published: Map<
    string,
    Pick<flow.ItemRecord, 'view'> & { orderingKey?: string; status?: string }
  > = new Map();
  /** Ledger entries. They may include entries about other messages. */
  readonly entries: Map<string, EntryFact> = new Map();
  /** The outcomes of handler runs, keyed by commit and item; see `commitScopedKey`. */
  readonly outcomes: Map<string, ActivityOutcome> = new Map();
  /** The keys of all dead letters that these messages ever became, each with its partition. */
  readonly letters: Map<string, PartitionReader> = new Map();
  /** By the key of a dead letter: the message that a retry of it resumes. */
  readonly resumedMessages: Map<string, string> = new Map();
  /** False if a limit ended the search. */
  isComplete = true;
  readonly #partitions: readonly PartitionReader[];
  /** Further keys to look up: the envelopes of signals, and dead letters. */
  readonly #extraKeys = new Set<string>();
  /**
   * One timestamp for each commit. All reports and steps of a commit get this time, so that sorting
   * by time does not separate them.
   */
  readonly #times = new Map<string, number>();
  #chars = 0;

  constructor({ partitions }: FleetSource) {
    this.#partitions = partitions;
  }

  /**
   * Collects the facts about `subject`: a message id, an id that the sender chose, a correlation id
   * or an idempotency key.
   */
  async follow(subject: string, agents: readonly string[]): Promise<void> {
    await this.#findCorrelations(subject, agents);
    const onPage = (partition: PartitionReader, page: MentionsPage): void =>
      this.#add(partition, page);
    // The first lookup finds the messages. Steps are indexed by their message, so the later rounds
    // look up every message that was found, including the input.
    await this.#lookUp([...this.correlations], onPage);
    for (const searchedKeys = new Set<string>(); this.isComplete;) {
      const keys = [...new Set([...this.ids, ...this.#extraKeys])].filter(
        (key) => !searchedKeys.has(key),
      );
      if (keys.length === 0) return;
      for (const key of keys) searchedKeys.add(key);
      await this.#lookUp(keys, onPage);
    }
  }

  async #findCorrelations(subject: string, agents: readonly string[]): Promise<void> {
    const keys = [subject, idempotencyKeyForName(subject)!].map(boundedKey);
    // The correlation of the message with this own id, and those of the messages with this key,
    // each with the hash of its user.
    const own = new Set<string>();
    const scopes = new Map<string, string>();
    await this.#lookUp(keys, (_, { inputs, entries }) => {
      for (const { input } of inputs) {
        if (input.kind !== 'message') continue;
        const { scope, key } = splitScopedKey(input.envelope.idempotencyKey);
        if (input.envelope.id === subject) own.add(input.envelope.correlation);
        else if (keys.includes(key)) scopes.set(input.envelope.correlation, scope);
      }
      for (const { header } of entries) {
        const { kind, causation } = decodeLedgerHeader(header) ?? {};
        // This entry marks the start of a handler run, and its `causation` is the message's
        // correlation id.
        if (kind === 'activity.intent' && causation != null) this.correlations.add(causation);
      }
    });
    if (own.size === 0 && new Set(scopes.values()).size > 1) throw ambiguousId(subject);
    for (const correlation of own) this.correlations.add(correlation);
    for (const [correlation, scope] of scopes) {
      if (own.size === 0 || scope === '') this.correlations.add(correlation);
    }
    if (!isId(subject)) return;
    // A message that is still queued is in no ledger yet, so look for it among the stored items
    // too.
    const query = {
      actor: flow.FLOW_ACTOR,
      table: flow.ITEM_TABLE,
      keys: agents.map((agent) => `${agent}/${subject}`),
    };
    for (const { value } of (
      await Promise.all(this.#partitions.map((partition) => partition.records(query)))
    ).flat()) {
      this.correlations.add(recordValue(flow.ITEM_TABLE, value).correlation ?? subject);
    }
    this.correlations.add(subject);
    this.ids.add(subject);
  }

  async #lookUp(
    keys: readonly string[],
    onPage: (partition: PartitionReader, page: MentionsPage) => void,
  ): Promise<void> {
    const search = async (partition: PartitionReader, cursor: string | null): Promise<void> => {
      const page = await fromHistory<MentionsPage>((done) =>
        partition.history.mentions(keys, cursor, done),
      );
      onPage(partition, page);
      if (
        this.entries.size + this.steps.size + this.messages.size > FACTS_MAX ||
        this.#chars > CHARS_MAX
      ) {
        this.isComplete = false;
      }
      if (page.cursor !== null && this.isComplete) return search(partition, page.cursor);
    };
    await Promise.all(this.#partitions.map((partition) => search(partition, null)));
  }

  /**
   * Adds the facts from one page of lookup results. Several inputs can share a commit, whose writes
   * are read only once.
   */
  #add(partition: PartitionReader, { inputs, entries }: MentionsPage): void {
    for (const entry of entries) this.#addEntry(partition, entry);
    const commits = new Set<string>();
    for (const journalInput of inputs) {
      const { input, incarnation, commit, at } = journalInput;
      const place = { partition, incarnation, commit, at };
      if (input.kind === 'activity') {
        this.#storeCounted(this.outcomes, commitScopedKey(place, input.key), input.outcome);
      }
      if (
        input.kind === 'message' &&
        [this.correlations, this.#extraKeys].some((set) => set.has(input.envelope.correlation))
      ) {
        this.#storeCounted(this.envelopes, input.envelope.id, input.envelope);
      }
      // True only for the first input of each commit.
      if (commits.size < commits.add(commitScopedKey(place, '')).size) {
        this.#addWrites(place, journalInput);
      }
      this.#addReports(place, journalInput);
    }
  }

  #withCommitTime(place: CommitPosition): CommitPosition {
    const name = commitScopedKey(place, '');
    if (!this.#times.has(name)) this.#times.set(name, place.at);
    return { ...place, at: this.#times.get(name)! };
  }

  #addReports(place: CommitPosition, { input, place: number }: PlacedInput): void {
    for (const [index, report] of (
      handlerRequests(input) as unknown as readonly flow.Report[]
    ).entries()) {
      if (!this.ids.has(report.key.slice(-32))) continue;
      if (report.do === 'store' || report.do === 'pause' || report.do === 'wait') {
        this.timings.set(
          commitScopedKey(place, `${report.key} ${report.at}`),
          report.do === 'wait' ? { date: report.date } : { tookMs: report.tookMs },
        );
      }
      if (report.do !== 'note' && report.do !== 'spend' && report.do !== 'checkpoint') continue;
      const id = commitScopedKey(
        place,
        `${input.kind === 'message' ? input.envelope.id : number}.${index}`,
      );
      if (!this.reports.has(id)) this.#chars += JSON.stringify(report).length;
      this.reports.set(id, { ...this.#withCommitTime(place), id, report });
    }
  }

  #addItem(id: string, { caller, orderingKey: lane, view, remote }: flow.ItemRecord): void {
    const orderingKey = flow.orderingKeyOfLane(lane);
    if (caller !== undefined) this.callers.set(id, caller);
    // An item with `remote` only stands in for the real item, which is in another partition.
    if (remote === undefined) {
      this.published.set(id, {
        ...this.published.get(id),
        ...(orderingKey && { orderingKey }),
        ...(view && { view }),
      });
    }
  }

  /** Stores a value, and counts its size towards `CHARS_MAX`. */
  #storeCounted<T>(map: Map<string, T>, key: string, value: T): void {
    if (!map.has(key)) this.#chars += JSON.stringify(value).length;
    map.set(key, value);
  }

  #addEntry(partition: PartitionReader, { index, header, body: bytes }: LedgerEntry): void {
    const decoded = decodeLedgerHeader(header);
    if (decoded === null || bytes === null) return;
    const { kind, causation, incarnation, commit, time: at } = decoded;
    const body = JSON.parse(Buffer.from(bytes).toString()) as EntryFact['body'];
    this.entries.set(`${partition.ledger} ${index}`, {
      partition,
      incarnation,
      commit,
      at,
      index,
      kind,
      causation,
      body,
    });
    if (causation === null) return;
    if (kind === 'activity.intent' && this.correlations.has(causation)) {
      this.ids.add(String(body['key']).slice(-32));
    }
    if ('signal' in body && this.ids.has(String(body['message']))) this.#extraKeys.add(causation);
  }

  /**
   * Picks the relevant writes out of a commit, which also contains the writes of other messages.
   */
  #addWrites(place: CommitPosition, journalInput: PlacedInput): void {
    for (const { actor, table, key, value } of commitWrites(journalInput)) {
      if (value === null) continue;
      const read = <Table extends string>(from: Table): TableValue<Table> =>
        parseRecordValue(from, place.partition.decrypt(value));
      if (actor === HOST_ACTOR && table === DEAD_TABLE) this.#addLetter(place, read(DEAD_TABLE));
      if (actor !== flow.FLOW_ACTOR) continue;
      if (table === flow.STEP_TABLE) {
        const [item, index] = flow.parseStepKey(key);
        if (!this.ids.has(item.slice(-32)) || this.steps.has(commitScopedKey(place, key))) continue;
        this.steps.set(commitScopedKey(place, key), {
          ...this.#withCommitTime(place),
          item,
          index,
          step: read(flow.STEP_TABLE),
        });
        this.#chars += value.length;
      } else if (table === flow.PAYLOAD_TABLE) {
        this.#addMessage(place, read(flow.PAYLOAD_TABLE), key.slice(0, -33));
      } else if (table === flow.ITEM_TABLE && this.ids.has(key.slice(-32))) {
        this.#addItem(key.slice(-32), read(flow.ITEM_TABLE));
      } else if (table === flow.VIEW_TABLE && this.ids.has(key.slice(0, 32))) {
        const status = read(flow.VIEW_TABLE);
        if (typeof status === 'string') {
          this.published.set(key.slice(0, 32), { ...this.published.get(key.slice(0, 32)), status });
        }
      } else if (table === flow.OUTPUT_TABLE || table === flow.OUTBOUND_TABLE) {
        const sent =
          table === flow.OUTPUT_TABLE ? read(flow.OUTPUT_TABLE) : read(flow.OUTBOUND_TABLE);
        if ('message' in sent) {
          this.#addMessage(
            place,
            sent.message as unknown as Json,
            'agent' in sent ? sent.agent : undefined,
          );
        }
      }
    }
  }

  #addMessage(place: CommitPosition, record: Json, receiver: string | undefined): void {
    const message = flow.decodeMessageRecord(record);
    if (!this.correlations.has(message.correlation)) return;
    const known = this.messages.get(message.id);
    const receivers = known?.receivers ?? new Set<string>();
    if (receiver !== undefined) receivers.add(receiver);
    if (known === undefined) this.#chars += JSON.stringify(message).length;
    if (known === undefined || place.at < known.at) {
      this.messages.set(message.id, { ...place, message, receivers });
    }
    this.ids.add(message.id);
  }

  #addLetter({ partition }: CommitPosition, letter: DeadLetter): void {
    if (
      letter.bytes === null ||
      !this.correlations.has((JSON.parse(letter.bytes) as Envelope).correlation)
    ) {
      return;
    }
    this.letters.set(letter.key, partition);
    if (letter.resume !== undefined) this.resumedMessages.set(letter.key, letter.resume.message);
    this.#extraKeys.add(letterMessageId(letter)!);
  }
}

/** A map key for something that occurs at most once in a commit. */
export function commitScopedKey(
  { partition, incarnation, commit }: Omit<CommitPosition, 'at'>,
  what: string,
): string {
  return `${partition.ledger} ${incarnation} ${commit} ${what}`;
}
