/**
 * Collects what all hosts recorded about one message, its causes and its effects, for
 * `skein explain`. Each host's `History` (its journal and ledger) has an index of the ids that its
 * inputs and entries mention. The search works in rounds: it looks up the known ids, and follows
 * the links in what it finds to further ids. Payloads are reduced to one line of text as they are
 * read, so memory use does not depend on their size.
 */
import { estimateFlag } from '../../core/kernel/cost-estimate.ts';
import { boundedKey, splitScopedKey } from '../../core/kernel/index.ts';
import type { ExplanationLine } from '../../platform/types.ts';
import {
  handlerRequests,
  type History,
  type MentionsPage,
  type PlacedInput,
} from '../../core/ports/history.ts';
import type { LedgerEntry } from '../../core/ports/index.ts';
import { decodeLedgerHeader } from '../../core/protocol/ledger.ts';
import { fromHistory } from '../../runtime/embedded/store/history/history.ts';
import { idempotencyKeyForName } from '../../features/fleet/engine/client/client.ts';
import { parseEntryBody, hashOfOutcome, outcomeId } from '../../features/runs/history/run-logs.ts';
import { formatEntry } from './entry-text.ts';
import { formatHandlerRequest } from './flow-text.ts';
import { inputLine } from './input-text.ts';
import { plainEntry, plainInput, plainModelCall, plainRequest } from './plain-text.ts';

/** These two limits bound the work for a conversation between hosts that never ends. */
const ROUNDS_MAX = 256;
const RECORDS_MAX = 100_000;

/**
 * A message from a journal. `cause` is the id of the message that led to it, and `correlation` is
 * shared by its whole chain.
 */
export interface TracedMessage {
  readonly id: string;
  readonly cause: string | null;
  readonly correlation: string;
  readonly idempotencyKey: string | null;
  readonly line: ExplanationLine;
}

export interface TracedEntry {
  readonly host: string;
  readonly cause: string | null;
  /**
   * The id of the message that the entry is about. Null unless a flow (the engine that runs a
   * fleet's agents) wrote the entry.
   */
  readonly message: string | null;
  /**
   * Set for the end of an activity. `step` is its key in `Trace.outcomes`, `key` is the activity's
   * key, and `hash` is the outcome's hash in the ledger.
   */
  readonly outcome: { readonly step: string; readonly key: string; readonly hash: unknown } | null;
  readonly line: ExplanationLine;
}

export class Trace {
  readonly #hosts: ReadonlyMap<string, History>;
  readonly #queriedKeys = new Set<string>();
  readonly #seen = new Set<string>();
  /** By step: what it has used so far, and the positions in `steps` of the lines that say so. */
  readonly #stepUsage = new Map<
    string,
    { tokens: number; usd: number; readonly lines: number[] }
  >();
  readonly messages: TracedMessage[] = [];
  readonly entries: TracedEntry[] = [];
  /**
   * What handlers reported while they ran, such as step results, with the id of the message that
   * they were handling.
   */
  readonly steps: { readonly message: string; readonly line: ExplanationLine }[] = [];
  /**
   * The outcome of each activity in the journals, as text and as a hash. The key is made of the
   * host, the commit and the activity's key.
   */
  readonly outcomes: Map<
    string,
    { readonly text: string; readonly plain: string | undefined; readonly hash: string }
  > = new Map();
  /**
   * The ids of the subject and of all messages that it caused. `causes` has the ids of the messages
   * that led to it.
   */
  readonly effects: Set<string> = new Set();
  readonly causes: Set<string> = new Set();
  /**
   * The hashes of the users whose messages have the subject as their key. With more than one,
   * nothing is traced.
   */
  readonly scopes: Set<string> = new Set();
  /** False if a limit ended the search. */
  isComplete = true;

  constructor(hosts: ReadonlyMap<string, History>) {
    this.#hosts = hosts;
  }

  /**
   * Collects the trace. `subject` is a message id, an id that a caller chose, a correlation id or
   * an idempotency key. Rejects with `StoreError`.
   */
  async follow(subject: string): Promise<void> {
    const ownKeys = [subject, idempotencyKeyForName(subject)!].map(boundedKey);
    await this.#lookUp([subject, ...ownKeys]);
    const roots = new Set([subject]);
    const isOwnId = this.messages.some(({ id }) => id === subject);
    for (const { id, idempotencyKey } of this.messages) {
      const { scope, key } = splitScopedKey(idempotencyKey ?? '');
      if (!ownKeys.includes(key) || (isOwnId && scope !== '')) continue;
      roots.add(id);
      this.scopes.add(scope);
    }
    if (this.scopes.size > 1) return;
    await this.#lookUp([...roots]);
    // A flow's ledger entries about a message have the message's correlation id as their `cause`.
    // Follow that id too.
    for (const { cause, message } of this.entries) {
      if (cause !== null && message !== null && roots.has(message)) this.effects.add(cause);
    }
    for (const root of roots) this.effects.add(root);
    for (let round = 0; round < ROUNDS_MAX && this.isComplete; round++) {
      this.#followLinks();
      const keys = [...this.effects, ...this.causes].filter((key) => !this.#queriedKeys.has(key));
      if (keys.length === 0) return;
      await this.#lookUp(keys);
    }
    this.#followLinks();
    this.isComplete = false;
  }

  /** Extends `effects` and `causes` along the links between the messages found so far. */
  #followLinks(): void {
    const links = new Map<string, string[]>();
    const link = (from: string | null, to: string): void => {
      if (from === null || from === to) return;
      if (!links.has(from)) links.set(from, []);
      links.get(from)!.push(to);
    };
    for (const { id, cause, correlation } of this.messages) {
      for (const from of [cause, correlation]) link(from, id);
    }
    for (const { cause, message } of this.entries) if (message !== null) link(cause, message);
    // Iterating a set also visits the items that are added meanwhile, so this finds indirect
    // effects too.
    for (const id of this.effects) for (const next of links.get(id) ?? []) this.effects.add(next);
    // Then walk backwards: the cause of each message found, the cause of that one, and so on.
    const causeById = new Map(this.messages.map(({ id, cause }) => [id, cause]));
    const chain = new Set(this.effects);
    for (const id of chain) {
      const cause = causeById.get(id);
      if (cause != null && !chain.has(cause)) {
        for (const set of [chain, this.causes]) set.add(cause);
      }
    }
  }

  async #lookUp(wanted: readonly string[]): Promise<void> {
    const keys = [...new Set(wanted)].filter((key) => !this.#queriedKeys.has(key));
    for (const key of keys) this.#queriedKeys.add(key);
    if (keys.length === 0) return;
    for (const [host, history] of this.#hosts) {
      let cursor: string | null = null;
      do {
        const after: string | null = cursor;
        const page: MentionsPage = await fromHistory((done) => history.mentions(keys, after, done));
        for (const input of page.inputs) this.#addInput(host, input);
        for (const entry of page.entries) this.#addEntry(host, entry);
        cursor = page.cursor;
        if (this.#seen.size > RECORDS_MAX) return void (this.isComplete = false);
      } while (cursor !== null);
    }
  }

  /** Marks a record as seen, and returns whether it was new. */
  #markSeen(name: string): boolean {
    return this.#seen.size < this.#seen.add(name).size;
  }

  /** Adds a journaled input to `outcomes`, `steps` or `messages`, depending on its kind. */
  #addInput(host: string, journalInput: PlacedInput): void {
    const { input, at, incarnation, commit, room: actor } = journalInput;
    if (input.kind === 'activity') {
      const step = `${host} ${outcomeId(incarnation, commit, input.key)}`;
      if (this.#markSeen(step)) {
        this.outcomes.set(step, {
          text: inputLine(journalInput).what,
          plain: plainInput(journalInput, host),
          hash: hashOfOutcome(input.outcome),
        });
      }
    }
    if (input.kind !== 'message' && input.kind !== 'local') return;
    const name = `${host} ${incarnation}/${commit} ${actor} ${input.kind === 'local' ? journalInput.place : input.envelope.id}`;
    // A running handler sends requests to its flow, for example to store a step's result. A
    // request's `key` is `<agent>/<message id>`.
    const requests = handlerRequests(input);
    for (const [i, request] of requests.entries()) {
      const [agent = '', message = ''] = String(request['key']).split('/');
      const what = this.#queriedKeys.has(message) ? formatHandlerRequest(request) : null;
      if (what !== null && this.#markSeen(`${name} ${i}`)) {
        this.steps.push({
          message,
          line: {
            entry: null,
            at,
            incarnation,
            commit,
            kind: 'step',
            who: `agent ${agent}`,
            what,
            plain: this.#plainStep(host, agent, request),
          },
        });
      }
    }
    if (input.kind === 'local' || requests.length > 0 || !this.#markSeen(name)) return;
    const { id, causation: cause, correlation, idempotencyKey } = input.envelope;
    const { kind, who, what } = inputLine(journalInput);
    const line = {
      entry: null,
      at,
      incarnation,
      commit,
      kind,
      who,
      what: `${what} on ${host}`,
      plain: plainInput(journalInput, host),
    };
    this.messages.push({ id, cause, correlation, idempotencyKey, line });
  }

  /**
   * The plain text of the next line of `steps`. A model call's line takes over the usage that was
   * reported during its step.
   */
  #plainStep(
    host: string,
    agent: string,
    request: Readonly<Record<string, unknown>>,
  ): string | undefined {
    const step = `${host} ${String(request['key'])} ${String(request['at'])}`;
    const usage = this.#stepUsage.get(step) ?? { tokens: 0, usd: 0, lines: [] as number[] };
    if (request['do'] === 'spend') {
      const { tokens = 0, usd = 0 } = request['spend'] as {
        readonly tokens?: number;
        readonly usd?: number;
      };
      usage.tokens += tokens;
      usage.usd += usd;
      usage.lines.push(this.steps.length);
      this.#stepUsage.set(step, { ...usage, ...estimateFlag([request['spend'] as object]) });
    }
    if (request['do'] === 'store') this.#stepUsage.delete(step);
    const modelCall = plainModelCall(agent, request, usage);
    if (modelCall === undefined) return plainRequest(agent, request);
    for (const index of usage.lines) {
      const { message, line } = this.steps[index]!;
      this.steps[index] = { message, line: { ...line, plain: undefined } };
    }
    return modelCall;
  }

  #addEntry(host: string, entry: LedgerEntry): void {
    const header = decodeLedgerHeader(entry.header);
    if (header === null || !this.#markSeen(`${host} ${entry.index}`)) return;
    const { time: at, incarnation, commit, kind, causation: cause } = header;
    const body = parseEntryBody(entry);
    const key = String(body['key']);
    // A decision names its message. In the entries about a flow's activity, the message id follows
    // the first slash of the activity's key.
    const messageId =
      kind === 'decision'
        ? body['message']
        : body['room'] === 'flow'
          ? key.slice(key.indexOf('/') + 1)
          : null;
    this.entries.push({
      host,
      cause,
      message: typeof messageId === 'string' && /^[0-9a-f]{32}$/.test(messageId) ? messageId : null,
      outcome:
        kind === 'activity.outcome'
          ? { step: `${host} ${outcomeId(incarnation, commit, key)}`, key, hash: body['outcome'] }
          : null,
      line: {
        entry: entry.index,
        at,
        incarnation,
        commit,
        kind,
        who: host,
        what: formatEntry(kind, entry.body === null ? null : body),
        plain: plainEntry(kind, entry.body === null ? null : body),
      },
    });
  }
}
