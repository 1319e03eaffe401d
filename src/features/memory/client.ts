/**
 * The client API of an open memory. Each method sends a request (an intent) or a query to the `memory` actor.
 *
 * - "Memory" means both the whole store (the class `Memory`) and one entry in it (an `engram` in names).
 * - An entry's type is semantic (a fact), episodic (events), procedural (a skill) or instant (a short-lived note).
 * - A scope is a named collection of entries that is replicated on its own. Every agent sees the scope `universal`.
 * - A conflict is a set of values that contradict each other.
 * - Replicas sync directly as peers, or through a shared store (Redis or PostgreSQL).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { memory, memorySync } from '../../core/contracts/index.ts';
import {
  base64,
  checkArgument,
  checkOptions,
  ClosedError,
  fromBase64,
  hex,
  InvalidOptionError,
  is,
  errorMessage,
} from '../../core/kernel/index.ts';
import {
  type FederationView,
  type Group,
  type MemoryConfig,
  type MemoryQuestion,
  type Offer,
  offerKey,
  type PeerState,
  type SyncHealth,
  syncHealth,
  type SyncMetrics,
  syncMetrics,
  type ReplicaProblem,
  isScopeOfUser,
  isUserScope,
} from './core/index.ts';
import { LoadIntent } from './core/load-requests.ts';
import { type Contract, userKey } from '../../core/protocol/index.ts';
import { looksShortened, SHORTENED_ID, userHash } from '../../core/protocol/user-key.ts';
import type { Metrics } from '../../runtime/embedded/index.ts';
import { notAgreedError, Proposals } from './agreement.ts';
import type { Agreement, ConsensusOptions } from './consensus-options.ts';
import { type Card, formatCard } from './card.ts';
import { type Consistency, consistentRecall } from './consistency.ts';
import type { MemoryHost, StoreLink } from './shared/link.ts';
import type { CheckedOptions } from './options.ts';
import { MemoryRefused, refuseUndefinedUser } from './errors.ts';
import type { EmbeddingStatus } from './io/index.ts';
import { withShortText } from './io/recall/long-query.ts';
import { type Erasure, erasureReport, forgetMemories, textMatcher } from './forget.ts';

import type { MemoryIdentity } from './keys.ts';
import type { MemoryRecords } from './records.ts';
import { waitForMembership, outboxEmptied, SETTLE_POLL_MS, buildAddReplicaRequest } from './replication.ts';
import { ANSWER_MS, checkCaller, type MemoryCaller, MemoryRequests } from './requests.ts';
import type { SyncPeer } from './sharing.ts';
import { type MemoryStats, readStats } from './stats.ts';
import type { MemoryEntry } from './transfer/entries.ts';
import { type ExportOptions, type ExportResult, exportMemories, exportedEntries } from './transfer/export.ts';
import { type ImportOptions, type ImportResult, type ImportSource, importMemories } from './transfer/import.ts';
import { TransferStore } from './transfer/store.ts';
import { pendingDirectory, readPendingLearns, removeProposals, type PendingLearnRequest } from './pending-learns.ts';
import { type ForgetUserOptions, UserMemories, type UserMemoryErasure } from './user-memories.ts';
import { createUserMemory } from './user-memory.ts';
import type { UserCaller, UserMemory } from './user-types.ts';

const SYNC_EVERY_MS = 30_000;
const DRAIN_MS = 5000;

const aReplica = is.rule(
  "a memory's identity",
  (value) => (value as Partial<MemoryIdentity> | null | undefined)?.keys?.publicKey instanceof Uint8Array,
);

const aWait = is.number(0);
const aUserCaller = is.shape<UserCaller>({ agent: is.required(is.text), user: is.required(is.text) });

/** How a scope is replicated: the replication factor, write strategy, partitioning, and the region that it must stay in. */
export type Placing = memory.Placing & { readonly region?: string };

/**
 * An open memory, returned by `openMemory`. Writes resolve once they are durable. A rejected request throws `MemoryRefused`. With
 * a `user` in its `caller`, a method that takes an id finds only that user's memories.
 */
export class Memory {
  readonly identity: MemoryIdentity;
  readonly agent: string;
  /** @internal */
  readonly users: UserMemories = new UserMemories(this, (question) => this.#host.ask(memory.MEMORY_ROOM, question));
  readonly #host: MemoryHost;
  /** The connection to the shared store, or null if there is none. */
  readonly #sharedStore: Pick<StoreLink, 'sync' | 'flush'> | null;
  readonly #consistency: Consistency;
  readonly #index: { close(): void };
  readonly #metrics: Metrics;
  readonly #vectors: Pick<Memory, 'embed'>;
  readonly #records: MemoryRecords;
  readonly #config: Partial<MemoryConfig>;
  readonly #requests: MemoryRequests;
  readonly #cleanUpAfterClose: () => Promise<void>;
  readonly #scrubbed: () => Promise<void>;
  readonly #scrubNow: () => Promise<void>;
  /** Lists the `ctx.learn` requests of handlers that have not been stored as memories yet. */
  readonly #pendingLearns: () => Promise<readonly PendingLearnRequest[]>;
  readonly #home: string;
  /** Implements import and export. */
  readonly #transfers: TransferStore;
  readonly #proposals: Proposals;
  /** Calls from other processes that are in progress. */
  readonly #forwardedCalls = new Set<Promise<unknown>>();
  #closing: Promise<void> | null = null;

  constructor(
    identity: MemoryIdentity,
    agent: string,
    opened: {
      readonly host: MemoryHost;
      readonly link: Pick<StoreLink, 'sync' | 'flush'> | null;
      readonly index: { close(): void };
      readonly metrics: Metrics;
      readonly vectors: { embed(options: { readonly timeoutMs?: number }): Promise<EmbeddingStatus> };
      readonly stored: MemoryRecords;
      readonly plan: CheckedOptions;
      readonly group: Group | null;
      /** Resolves when the text erased so far has been removed (scrubbed) from the database files. */
      readonly scrubbed: () => Promise<void>;
      /** Like `scrubbed`, but does not sync with the shared store first. */
      readonly scrubNow: () => Promise<void>;
      /** Cleans up after the host has closed. */
      readonly settled: () => Promise<void>;
    },
  ) {
    this.#cleanUpAfterClose = opened.settled;
    this.#scrubbed = opened.scrubbed;
    this.#scrubNow = opened.scrubNow;
    this.#pendingLearns = opened.plan.unlearned ?? (() => readPendingLearns(pendingDirectory(opened.plan.home, identity.name)));
    this.#home = opened.plan.home;
    this.identity = identity;
    this.agent = agent;
    this.#host = opened.host;
    this.#sharedStore = opened.link;
    this.#consistency = { ...opened.plan.consistency };
    this.#index = opened.index;
    this.#metrics = opened.metrics;
    this.#vectors = opened.vectors;
    this.#records = opened.stored;
    this.#config = opened.plan.config ?? {};
    this.#transfers = new TransferStore(this.#records, this, opened.group !== null);
    this.#requests = new MemoryRequests(opened.host, agent, opened.plan);
    const { host, stored: records, group, plan: options } = opened;
    this.#proposals = new Proposals({ host, records, identity, group, options, requests: this.#requests });
  }

  /**
   * Returns the memories of one end user, with a small API of their own.
   *
   * @example
   * const ann = memory.forUser('ann');
   * await ann.add('Ann is vegetarian', { metadata: { topic: 'food' } });
   * const { memories } = await ann.search('vegetarian');
   */
  forUser(id: string): UserMemory {
    return createUserMemory(id, (method, args) => this.callForUser({ agent: this.agent, user: id }, method, args));
  }

  /** @internal Runs a method of `UserStore`. */
  async callForUser(caller: UserCaller, method: string, args: readonly unknown[]): Promise<unknown> {
    checkArgument('forUser', 'caller', caller, aUserCaller);
    checkArgument('forUser', 'method', method, is.text);
    checkArgument('forUser', 'arguments', args, is.rule('a list', Array.isArray));
    const { UserStore } = await import('./user-store.ts');
    const ask = (question: MemoryQuestion): Promise<unknown> => this.#host.ask(memory.MEMORY_ROOM, question);
    const store = new UserStore({ client: this, home: this.#home, ask }, caller);
    const run: unknown = Object.hasOwn(UserStore.prototype, method) ? Reflect.get(store, method) : undefined;
    if (typeof run !== 'function') throw new MemoryRefused('invalid', `the program that has this memory open cannot ${method}`);
    return Reflect.apply(run, store, args) as unknown;
  }

  /** Sends any memory intent as this agent, and returns the raw answer instead of throwing on a rejection. */
  say<T>(contract: Contract<T>, data: T, agent: string = this.agent, idempotencyKey?: string): Promise<memory.MemoryAnswer> {
    return this.#requests.say(contract, data, agent, idempotencyKey);
  }

  /** Sends an intent as the host's operator. */
  govern<T>(contract: Contract<T>, data: T): Promise<memory.MemoryAnswer> {
    return this.say(contract, data, this.#host.address);
  }

  /** Stores a memory and returns its id. `text` has at most 16,384 characters; `confidence` is 0 to 1000. */
  async learn(content: memory.LearnRequest, caller: MemoryCaller = { agent: this.agent }): Promise<string> {
    return this.#requests.requestFor(caller, memory.LearnIntent, content);
  }

  /**
   * Stores a universal memory, which all agents see, and returns its id once a quorum of the consensus group has agreed to it. If
   * several proposals have the same `subject` and `relation`, only one of them is agreed.
   *
   * @throws MemoryRefused with the reason `denied` if another proposal won, or `unavailable` if there was no quorum in time. Its
   * `agreement` has the proposal's id. A proposal that timed out may still be agreed later.
   * @example
   * await memory.learnWithConsensus({ text: 'refunds stop at 100', subject: 'refund limit', object: '100' }, { timeoutMs: 5000
   * });
   */
  async learnWithConsensus(content: memory.LearnRequest, options: ConsensusOptions = {}): Promise<string> {
    refuseUndefinedUser('learnWithConsensus', options);
    const id = await this.propose(content, options, this.agent);
    const agreement = await this.agreement(id, options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs });
    if (agreement.status !== 'agreed') throw notAgreedError(agreement);
    return id;
  }

  /** Waits up to `timeoutMs` milliseconds (default: 10,000) until a proposal is agreed or has lost, and returns its status. */
  agreement(id: string, options: Pick<ConsensusOptions, 'timeoutMs'> = {}): Promise<Agreement> {
    return this.#proposals.agreement(id, options);
  }

  /** @internal */
  propose: Proposals['propose'] = (...args) => this.#proposals.propose(...args);

  /** The memory with this id, or null if there is none or it was erased. */
  get(id: string, caller: Pick<MemoryCaller, 'user'> = {}): memory.EngramRecord | null {
    checkArgument('get', 'id', id, is.string);
    const [user, record] = [userOfRead('get', caller), this.#records.engram(id)];
    return user === null || isScopeOfUser(record?.scope ?? '', user) ? record : null;
  }

  /** Records events as a new episode, or appends them to `episode`. Returns the episode's id. */
  async experience(episode: Payload<typeof memory.ExperienceIntent>, caller: MemoryCaller = {}): Promise<string> {
    return this.#requests.requestFor(caller, memory.ExperienceIntent, episode);
  }

  /**
   * Adds a short-lived note that comes first in every prompt that `buildContext` builds. It expires after `keep` milliseconds
   * (default: 10 minutes).
   */
  async attend(to: Payload<typeof memory.AttendIntent>, caller: MemoryCaller = {}): Promise<string> {
    return this.#requests.requestFor(caller, memory.AttendIntent, to);
  }

  /** Replaces the given fields of a memory. */
  async revise(id: string, content: Omit<Payload<typeof memory.ReviseIntent>, 'id'>, caller: MemoryCaller = {}): Promise<void> {
    checkArgument('revise', 'said', content, is.object);
    await this.#requests.requestFor(caller, memory.ReviseIntent, { ...content, id });
  }

  /** @internal Revises a memory for a caller, or erases it if `content` is null. */
  async change(id: string, content: memory.Revision | null, caller: MemoryCaller): Promise<void> {
    checkArgument('change', 'caller', caller, is.object);
    if (content !== null) return void (await this.#requests.requestFor(caller, memory.ReviseIntent, { ...content, id }));
    const kept = await this.#erase(id, () => this.#requests.requestFor(caller, memory.EraseIntent, { id }));
    const copies = kept.map((one) => `${one.id} (${one.message})`).join(', ');
    if (copies !== '') throw new MemoryRefused('denied', `the memory ${id} was erased, but these copies were kept: ${copies}`);
  }

  /** The collaboratively edited document that is attached to a memory, as a Yjs V2 update, or null if it has none. */
  document(id: string, caller: Pick<MemoryCaller, 'user'> = {}): Uint8Array | null {
    checkArgument('document', 'id', id, is.string);
    const document = this.get(id, caller)?.document ?? null;
    return document === null ? null : fromBase64(document);
  }

  /** Stores this agent's full state of the document. Concurrent edits are merged on every replica. */
  async write(id: string, document: Uint8Array, caller: MemoryCaller = {}): Promise<void> {
    checkArgument(
      'write',
      'document',
      document,
      is.rule('a Uint8Array', (value) => value instanceof Uint8Array),
    );
    await this.revise(id, { document: base64(document) }, caller);
  }

  /**
   * Adds a new version of a procedural memory and returns its id. The new version is preferred until its success rate falls below
   * the old one's.
   */
  async refine(
    skill: string,
    content: Omit<Payload<typeof memory.RefineIntent>, 'skill'>,
    caller: MemoryCaller = {},
  ): Promise<string> {
    checkArgument('refine', 'said', content, is.object);
    return this.#requests.requestFor(caller, memory.RefineIntent, { skill, ...content });
  }

  /** Records whether using a procedural memory succeeded. */
  async tried(skill: string, succeeded: boolean, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.TriedIntent, { skill, succeeded });
  }

  /** Records whether another agent's memory is correct, and how that was checked. This affects the author's reputation. */
  async verify(id: string, holds: boolean, check: string, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.VerifyIntent, { id, holds, check });
  }

  /** Copies a memory to a wider scope, without what `transform` redacts. Returns the id of the copy, which records its origin. */
  async promote(id: string, scope: string, transform?: memory.Transform, caller: MemoryCaller = {}): Promise<string> {
    refuseUndefinedUser('promote', transform);
    return this.#requests.requestFor(caller, memory.PromoteIntent, {
      id,
      scope,
      ...(transform === undefined ? {} : { transform }),
    });
  }

  /** Hides a memory from `recall`, unless the request has `archived: true`. */
  async archive(id: string, archived = true, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.ArchiveIntent, { id, archived });
  }

  /** Withdraws a memory on every replica. Its text stays in the log; use `erase` to remove that too. */
  async retract(id: string, caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.RetractIntent, { id });
  }

  /** Starts merging the repeated memories of a scope. */
  async consolidate(scope = 'agent', caller: MemoryCaller = {}): Promise<void> {
    await this.#requests.requestFor(caller, memory.ConsolidateIntent, { scope });
  }

  /**
   * Erases a memory from this replica's files, along with the copies that were made of it, for example by `promote`. Returns the
   * ids of copies that could not be erased. Other replicas erase it at the next sync, and encryption keys are rotated on `close`.
   * `reason` stays in the ledger. The caller may take its place: `erase(id, { user })`.
   */
  async erase(id: string, ...rest: ReasonAndCaller): Promise<readonly string[]> {
    const [reason, caller] = splitReason(rest);
    const request = { id, ...(reason === undefined ? {} : { reason }) };
    return (await this.#erase(id, () => this.#requests.requestFor(caller, memory.EraseIntent, request))).map((each) => each.id);
  }

  /** Runs the erase request and waits until the text has left the files. Returns the copies that could not be erased. */
  async #erase(id: string, request: () => Promise<unknown>): Promise<Erasure['kept']> {
    const text = typeof id === 'string' ? this.#records.engram(id)?.text : undefined;
    await request();
    // Memories that coding agents have proposed during a run would otherwise bring the text back when their change lands.
    if (text !== undefined) await removeProposals(this.#home, textMatcher([text]));
    await this.settled().then(this.#scrubbed);
    return erasureReport(this.#records, id).kept;
  }

  /**
   * Erases several memories as `erase` does. An id that is unknown or cannot be erased is reported, and does not stop the others.
   */
  async forget(ids: readonly string[], ...rest: ReasonAndCaller): Promise<Erasure> {
    const [reason, caller] = splitReason(rest);
    const user = checkCaller('forget', caller);
    if (caller.idempotencyKey !== undefined)
      throw new InvalidOptionError('forget: it takes no "idempotencyKey", and can be repeated');
    const finished = (): Promise<void> => this.settled().then(this.#scrubbed);
    const say = (data: Payload<typeof memory.EraseIntent>): Promise<memory.MemoryAnswer> =>
      this.#requests.sayFor(caller, memory.EraseIntent, data);
    const erasure = await forgetMemories(
      { home: this.#home, records: this.#records, say, finished, unlearned: this.#pendingLearns },
      ids,
      reason,
    );
    if (user === null) return erasure;
    // Do not reveal that another user has the same text.
    const isVisible = (scope = ''): boolean => !isUserScope(scope) || isScopeOfUser(scope, user);
    const sameText = erasure.sameText.filter((id) => isVisible(this.get(id)?.scope));
    return { ...erasure, sameText, kept: erasure.kept.filter(({ reason: why }) => why !== 'pending') };
  }

  /**
   * Erases all memories of an end user, as `forget` does. Their messages are not erased. In the result, `common` lists the common
   * memories that were written for them, unless `options.common` has erased those too. `sameText` lists other remaining memories
   * that have the erased text, except those of other users.
   */
  async forgetUser(user: string, reason?: string, options: ForgetUserOptions = {}): Promise<UserMemoryErasure> {
    checkArgument('forgetUser', 'user', user, is.text);
    checkArgument('forgetUser', 'reason', reason, is.optional(is.nullable(is.string)));
    checkOptions<ForgetUserOptions>('forgetUser', options, { common: is.boolean });
    const erasure = await this.users.forget(userHash(userKey(user)), reason ?? undefined, options);
    if (erasure.erased.length + erasure.common.length === 0 && looksShortened(user))
      throw new MemoryRefused('invalid', SHORTENED_ID);
    return erasure;
  }

  /** Resolves an open conflict on every replica. `person` names who decided, and is recorded in the ledger beside `agent`. */
  async resolve(
    conflict: string,
    verdict: memory.Verdict,
    person?: string,
    caller: Pick<MemoryCaller, 'user'> = {},
  ): Promise<void> {
    checkArgument('resolve', 'person', person, is.optional(is.string));
    if (checkCaller('resolve', caller) !== null && !(await this.conflicts(caller)).some(({ id }) => id === conflict))
      throw new MemoryRefused('not-found', `this user has no open conflict ${conflict}`);
    await this.#requests.request(memory.ResolveIntent, { conflict, verdict }, undefined, person);
  }

  /** Creates a federation that the given agents may join. Returns its id and the scope that its members share. */
  async federate(
    name: string,
    agents: readonly string[],
    trust: memory.TrustRules = { model: 'uniform', trust: 1000 },
    placing: Placing = {},
  ): Promise<{ readonly id: string; readonly scope: string }> {
    checkArgument('federate', 'agents', agents, is.listOf(is.string));
    checkArgument('federate', 'placing', placing, is.object);
    const members = agents.map((agent) => ({ agent, role: 'member', trust: 1000 }) as const);
    const { id, scope } = await this.#requests.request(memory.FederateIntent, { name, members, trust, ...placing });
    return { id: id!, scope: scope! };
  }

  /** This memory's address and public keys as one string, which a federation's founder passes to `admit`. */
  get card(): string {
    const { address: host, keys, box } = this.identity;
    return formatCard({ agent: this.agent, host, key: hex(keys.publicKey), box });
  }

  /**
   * Creates an end-to-end encrypted federation. `newcomersRead` says whether new members can read `all` memories (the default) or
   * only `later` ones.
   */
  async federateEncrypted(
    name: string,
    newcomersRead: 'all' | 'later' = 'all',
  ): Promise<{ readonly id: string; readonly scope: string }> {
    const trust = { model: 'uniform', trust: 1000 } as const;
    const { id, scope } = await this.#requests.request(memory.FederateIntent, {
      name,
      members: [],
      trust,
      sealed: newcomersRead,
    });
    return { id: id!, scope: scope! };
  }

  /** @deprecated Use `federateEncrypted`. */
  seal(name: string, newcomersRead?: 'all' | 'later'): Promise<{ readonly id: string; readonly scope: string }> {
    return this.federateEncrypted(name, newcomersRead);
  }

  /** Adds a member by its card (see `readCard`). A `relay` stores and forwards an encrypted scope but cannot read it. */
  async admit(federation: string, card: Card, role: memory.FederationRole = 'member'): Promise<void> {
    checkArgument('admit', 'card', card, is.object);
    const admit = { ...card, role, trust: 1000, region: null };
    await this.#requests.request(memory.GovernIntent, { federation, change: { admit } });
  }

  /** Removes an agent or a host from a federation. It cannot read what is written afterwards. */
  async revoke(federation: string, who: string): Promise<void> {
    await this.#requests.request(memory.GovernIntent, { federation, change: { revoke: who } });
  }

  /** Joins a federation, and resolves when its scope can be used. `via` is the address of the founder's host; without it, `config.discovery` is used. */
  async join(federation: string, via?: string): Promise<void> {
    checkArgument('join', 'federation', federation, is.string);
    const payload = { federation, role: 'member', ...(via === undefined ? {} : { via }) } as const;
    const { accepted, reason } = await this.#requests.requestEvent<memory.Joined>(
      memory.JoinIntent,
      payload,
      () => `join ${federation}`,
    );
    if (!accepted) throw new MemoryRefused('denied', reason ?? `federation ${federation} did not admit ${this.agent}`);
    await waitForMembership(this.#records, federation, this.agent, this.identity.address);
  }

  /** Offers copies of memories to an agent, without the text that `transform` redacts. The recipient calls `accept`. */
  async share(
    ids: readonly string[],
    to: string,
    options: { readonly permission?: 'read' | 'write'; readonly transform?: memory.Transform } = {},
    caller: MemoryCaller = {},
  ): Promise<void> {
    checkArgument('share', 'ids', ids, is.listOf(is.string));
    checkArgument('share', 'more', options, is.object);
    await this.#requests.requestFor(caller, memory.ShareIntent, { ids: [...ids], with: to, permission: 'read', ...options });
  }

  /** The shares that other agents have offered to this one. */
  async offers(): Promise<readonly Offer[]> {
    const all = await this.#requests.allPages('offers', offerKey);
    return all.filter((each) => each.with === this.agent);
  }

  /** Accepts an offer. `trust` is the weight given to the sender, from 0 to 1000. */
  async accept(offer: Pick<Offer, 'share' | 'from'>, trust: number, caller: MemoryCaller = {}): Promise<void> {
    checkArgument('accept', 'offer', offer, is.object);
    const { share, from } = offer;
    await this.#requests.requestFor(caller, memory.AcceptShareIntent, { share, from, trust });
  }

  /** Sends a message to another agent. */
  async tell(to: string, text: string): Promise<void> {
    await this.#requests.request(memory.TellIntent, { to, text });
  }

  /** Sends a message to all members of a federation. */
  async broadcast(federation: string, text: string): Promise<void> {
    await this.#requests.request(memory.BroadcastIntent, { federation, text });
  }

  /** Asks another agent a question. Returns null if there is no answer within `timeout` milliseconds (default: 30,000). */
  async ask(to: string, question: string, timeout: number = ANSWER_MS): Promise<string | null> {
    checkArgument('ask', 'timeout', timeout, aWait);
    const payload = { to, question, timeout };
    const { text } = await this.#requests.requestEvent<memory.Heard>(
      memory.AskIntent,
      payload,
      ({ id = '' }) => id,
      timeout + ANSWER_MS,
    );
    return text;
  }

  /**
   * Searches by keywords and filters. Returns up to `limit` memories (default: 20), and `gaps`: sentences that explain why the
   * result may be incomplete.
   */
  async recall(request: memory.RecallRequest, caller?: MemoryCaller): Promise<memory.Recalled> {
    return consistentRecall(this.#consistency, withShortText(request), (payload) => {
      // With a consistency level, the actor itself waits up to `ANSWER_MS` for other replicas, so allow twice that.
      const within = (payload as memory.RecallRequest | null)?.level === undefined ? ANSWER_MS : 2 * ANSWER_MS;
      return this.#requests.requestEvent(memory.RecallIntent, payload, undefined, within, caller);
    });
  }

  /**
   * Embeds the memories that have no vector yet, and retries those that the model rejected. Resolves when none is left, the model
   * fails, or `timeoutMs` milliseconds have passed (default: no limit). Without this call they are embedded in the background.
   *
   * @throws MemoryRefused if no embedding model is configured.
   */
  embed(options: { readonly timeoutMs?: number } = {}): Promise<EmbeddingStatus> {
    return this.#vectors.embed(options);
  }

  /** Builds prompt text of at most `tokens` tokens, estimated at three bytes each, from the memories that best match `text`. */
  async buildContext(
    request: { readonly tokens: number; readonly text?: string },
    caller?: MemoryCaller,
  ): Promise<memory.BuiltContext> {
    return this.#requests.requestEvent(memory.ContextIntent, withShortText(request), undefined, ANSWER_MS, caller);
  }

  /**
   * Imports JSON Lines, Markdown notes, a folder of notes, or entries. Entries that the memory already has are skipped. A note
   * that was imported before replaces its earlier version. Files are validated completely before anything is stored.
   *
   * @throws MemoryImportError with the file and line of each problem, and the number of entries that were stored before it.
   * @example
   * const { imported, skipped } = await memory.import('CLAUDE.md', { tags: ['rules'] });
   */
  import(source: ImportSource, options?: ImportOptions): Promise<ImportResult> {
    return importMemories(this, this.agent, source, options);
  }

  /**
   * Writes the memories to a new file that `import` can read. Other agents' private scopes, and encrypted or region-restricted
   * ones, are included only if `scopes` names them.
   *
   * @example
   * const { exported, withheld } = await memory.export('memories.jsonl');
   */
  export(path: string, options?: ExportOptions): Promise<ExportResult> {
    return exportMemories(this, this.agent, path, options);
  }

  /** The entries that `export` would write, read page by page. */
  entries(options?: Pick<ExportOptions, 'scopes' | 'tags'>): AsyncGenerator<MemoryEntry, void> {
    return exportedEntries(this, this.agent, options);
  }

  /** @internal */
  importBatch: TransferStore['importBatch'] = (...args) => this.#transfers.importBatch(...args);
  /** @internal */
  importedNotes: TransferStore['importedNotes'] = (...args) => this.#transfers.importedNotes(...args);
  /** @internal */
  exportScopes: TransferStore['exportScopes'] = (...args) => this.#transfers.exportScopes(...args);
  /** @internal */
  exportPage: TransferStore['exportPage'] = (...args) => this.#transfers.exportPage(...args);

  /** All memories on this host, or those of one end user, including archived ones. */
  engrams(options: { readonly user?: string } = {}): readonly memory.EngramRecord[] {
    checkOptions('engrams', options, { user: is.text });
    if (!('user' in options)) return [...this.#records.engrams()];
    checkArgument('engrams', 'user', options.user, is.text); // an undefined id must not select every user's memories
    const user = userHash(userKey(options.user));
    const found: memory.EngramRecord[] = [];
    for (const one of this.#records.engrams()) if (isScopeOfUser(one.scope, user)) found.push(one);
    return found;
  }

  /** The ids of the archived memories that last changed before `time`, in milliseconds since the epoch. */
  async archivedBefore(time: number): Promise<readonly string[]> {
    checkArgument(
      'archivedBefore',
      'time',
      time,
      is.rule('a number', (value) => typeof value === 'number' && !Number.isNaN(value)),
    );
    const ids: string[] = [];
    for (const { id, archived, changed } of this.#records.engrams()) if (archived && changed < time) ids.push(id);
    return ids;
  }

  /** The open conflicts, or those among the memories of one end user. */
  async conflicts(caller: Pick<MemoryCaller, 'user'> = {}): Promise<readonly memory.Conflict[]> {
    const user = checkCaller('conflicts', caller);
    const all = await this.#requests.allPages('conflicts', ({ id }) => id);
    return user === null ? all : all.filter(({ scope }) => isScopeOfUser(scope, user));
  }

  /** The names of the scopes on this host. */
  scopes(): Promise<readonly string[]> {
    return this.#requests.allPages('scopes', (name) => name);
  }

  /** The federations that this host knows. */
  federations(): Promise<readonly FederationView[]> {
    return this.#host.ask(memory.MEMORY_ROOM, { ask: 'federations' }) as Promise<readonly FederationView[]>;
  }

  /** Peers that withhold operations, exceed their quota or signed two different histories. */
  troubles(): Promise<readonly ReplicaProblem[]> {
    return this.#host.ask(memory.MEMORY_ROOM, { ask: 'troubles' }) as Promise<readonly ReplicaProblem[]>;
  }

  /** The sync state of each peer and scope. */
  peers(): Promise<readonly PeerState[]> {
    return this.#requests.allPages('peers', ({ peer, scope }) => `${peer} ${scope}`);
  }

  /** Sets the other replicas of a scope and how it is replicated. Each replica must make the same call. */
  async replicate(
    scope: string,
    replicas: readonly (Pick<MemoryIdentity, 'address' | 'keys'> & { readonly region?: string })[],
    placing: Placing = {},
  ): Promise<memory.MemoryAnswer> {
    checkArgument('replicate', 'replicas', replicas, is.listOf(aReplica));
    checkArgument('replicate', 'placing', placing, is.object);
    const all = replicas.map(({ address, keys, region = null }) => ({ host: address, key: hex(keys.publicKey), region }));
    return this.govern(memory.ReplicateIntent, { scope, replicas: all, ...placing });
  }

  /**
   * Waits up to `within` milliseconds (default: 30,000) until `level` replicas have this memory and all earlier writes to its
   * scope. `reached` tells whether they do.
   */
  async held(id: string, level: memory.ConsistencyLevel, within: number = ANSWER_MS): Promise<memory.Reached> {
    checkArgument('held', 'within', within, aWait);
    return this.#requests.held(id, level, within);
  }

  /**
   * Adds a peer to the replicas of a scope. `authors` has the public keys of other hosts whose operations the peer will forward.
   * `region` is the region that the scope must stay in, according to the peer.
   */
  async letHold(
    scope: string,
    peer: Pick<SyncPeer, 'address' | 'key' | 'region'>,
    options: { readonly authors?: readonly string[]; readonly region?: string | null } = {},
  ): Promise<void> {
    checkArgument('letHold', 'scope', scope, is.string);
    checkArgument('letHold', 'peer', peer, is.object);
    checkOptions('letHold', options, { authors: is.listOf(is.string), region: is.nullable(is.string) });
    const added = buildAddReplicaRequest(this.#records, this.#config.region ?? null, scope, peer, options);
    if (added !== null) await this.#requests.request(memory.ReplicateIntent, added, this.#host.address);
  }

  /** Syncs one scope with a peer and returns the outcome. */
  async sync(scope: string, peer: string): Promise<memorySync.Synced> {
    checkArgument('sync', 'scope', scope, is.string);
    checkArgument('sync', 'peer', peer, is.string);
    return this.#requests.requestEvent(memorySync.SyncIntent, { scope, peer }, () => `sync ${peer} ${scope}`);
  }

  /** Syncs with the `redis` server, or with the cluster's database, and rejects if that fails. Without either it does nothing. */
  async syncStore(): Promise<void> {
    await this.#sharedStore?.sync();
  }

  /** @internal Like `syncStore`, but syncs only if this replica has operations that the shared store lacks. */
  async flushStore(): Promise<void> {
    await this.#sharedStore?.flush();
  }

  /** Routes messages for the peer's agent to that peer. */
  async meet(peer: Pick<SyncPeer, 'address' | 'agent'>): Promise<void> {
    checkArgument('meet', 'peer', peer, is.object);
    const { address: host, agent } = peer;
    if (agent !== this.agent) await this.#requests.request(memory.MeetIntent, { agent, host }, this.#host.address);
  }

  /** Waits up to 5 seconds for the peer to acknowledge pending messages. The rest are sent on the next connection. */
  async delivered(peer: string): Promise<void> {
    checkArgument('delivered', 'peer', peer, is.string);
    await outboxEmptied(this.#host, peer);
  }

  /** Resolves when all received operations are visible. With `cut`, also waits for log compaction. */
  async settled(options: { readonly cut?: boolean } = {}): Promise<void> {
    checkOptions('settled', options, { cut: is.boolean });
    const { cut = false } = options;
    if (cut) await this.#requests.request(LoadIntent, {}, this.#host.address); // only loaded scopes are compacted
    for (;;) {
      // oxlint-disable-next-line no-await-in-loop -- polling
      const busy = await this.#host.ask(memory.MEMORY_ROOM, { ask: 'busy' });
      if (busy === null || (busy === 'cutting' && !cut)) return;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => setTimeout(resolve, SETTLE_POLL_MS));
    }
  }

  /** Counts of memories, scopes and conflicts, and the sync state. */
  async stats(): Promise<MemoryStats> {
    return readStats(this, this.#records, this.#config.syncEvery ?? SYNC_EVERY_MS);
  }

  /** Whether the other replicas are in sync with this one, and if not, why. */
  async syncHealth(): Promise<SyncHealth> {
    return syncHealth(await this.peers(), Date.now(), this.#config.syncEvery ?? SYNC_EVERY_MS);
  }

  /** Sync totals since the memory was created, and the current replication lag. */
  async syncMetrics(): Promise<SyncMetrics> {
    return syncMetrics(await this.peers(), Date.now());
  }

  /** This process's sync and conflict metrics by Prometheus name. Latencies are p50, p95 and p99 of the last minute. */
  metrics(): Readonly<Record<string, number>> {
    return Object.fromEntries(
      this.#metrics.read().flatMap(({ metric, value }) => (metric.startsWith('skein_memory_') ? [[metric, value]] : [])),
    );
  }

  /** Closes the memory, purges erased records and rotates their keys. */
  async close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  /**
   * @internal Runs a call that another process forwarded to this one, and makes `close` wait for it. Returns null if the memory
   * closes first.
   */
  async serve<T>(run: () => Promise<T>): Promise<{ readonly value: T } | null> {
    if (this.#closing !== null) return null;
    const call = run();
    this.#forwardedCalls.add(call);
    try {
      return { value: await call };
    } catch (error) {
      if (this.#closing !== null && error instanceof ClosedError) return null;
      throw error;
    } finally {
      this.#forwardedCalls.delete(call);
    }
  }

  async #close(): Promise<void> {
    if (this.#forwardedCalls.size > 0) {
      await Promise.race([Promise.allSettled(this.#forwardedCalls), sleep(DRAIN_MS, null, { ref: false })]);
      await sleep(0); // let their replies be written
    }
    this.#transfers.close();
    await this.#scrubNow().catch((error: unknown) =>
      process.emitWarning(`erased text may remain in the files of the memory: ${errorMessage(error)}`, 'SkeinWarning'),
    );
    await this.#host.close();
    this.#index.close();
    await this.#cleanUpAfterClose();
  }
}

/** The last arguments of an erasure. */
type ReasonAndCaller = [reason?: string | undefined, caller?: MemoryCaller] | [caller: MemoryCaller];

function splitReason([first, second]: ReasonAndCaller): [reason: string | undefined, caller: MemoryCaller] {
  if (typeof first === 'object' && first !== null) return [undefined, first];
  // A remote call has null in place of an undefined argument that another one follows.
  return [second === undefined ? first : (first ?? undefined), second === undefined ? {} : second];
}

/** The hash of the user to whom a read is limited. `ids.map(memory.get, memory)` passes an index in place of the caller. */
function userOfRead(method: string, caller: MemoryCaller | number): string | null {
  return typeof caller === 'number' ? null : checkCaller(method, caller);
}

/** The payload type of a contract. */
type Payload<C> = C extends Contract<infer T> ? T : never;
