/**
 * The `memory` actor. It owns the memories of one host's agents, in scopes that other hosts may
 * replicate. It consists of parts, each responsible for one concern, and routes each input to the
 * part that handles it (see `actor-part.ts`).
 *
 *   message ─▶ part ─▶ operations in a scope ─┐
 *   another replica ─▶ operations ────────────┴─▶ state ─▶ changed entries ─▶ records, trust, conflicts ─▶ listeners
 *
 * An entry is the readable form of a memory, and is derived from its operations. Entries that are
 * out of date wait in a backlog, which is worked off in batches.
 *
 * The tables include the operations (`log`), the entries (`engram`), the position of the backlog
 * (`unshown`), scope settings (`scope`), peers' progress (`held`), and open conflicts, shares and
 * questions. `log` and `engram` are read on demand (see `scope-registry.ts`). Pending recalls and
 * in-memory indexes are not durable. The search index is outside the actor and reads the `engram`
 * table.
 *
 * Writes are ordered by causality first and by timestamp second. How far a reader trusts an author
 * is applied when a memory is read.
 */
import { memory } from '../../../core/contracts/index.ts';
import { isLinkScope } from '../../../core/protocol/user-key.ts';
import {
  assert,
  concat,
  fromHex,
  hex,
  type Json,
  type Millis,
  utf8,
} from '../../../core/kernel/index.ts';
import { type AnswerTo, type QuestionOf, dispatchQuery } from '../../../core/kernel/queries.ts';
import type {
  Context,
  Draft,
  Effects,
  Gate,
  RecordSource,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../core/ports/index.ts';
import { getRecord } from '../../../core/ports/record-source.ts';
import type { Contract, Crypto, Envelope, KeyPair } from '../../../core/protocol/index.ts';
import {
  DEFAULT_SCOPE_SETTINGS,
  eligibleHosts,
  isScopeOfUser,
  isUserScope,
  mayRead,
  parseRequester,
  resolveScopeName,
  userInstance,
} from './sharing/access.ts';
import { entryPositions, type EntryVersion, entryVersions } from './entries/entry-history.ts';
import { Certificates, createQuorumCheck } from './sharing/certificates.ts';
import {
  compareCheckpoint,
  decodeCheckpoint,
  encodeCheckpoint,
  makeCheckpoint,
} from './log/checkpoint.ts';
import { inMemoryRecordSource } from './scopes/cold-source.ts';
import { type CommonLink, readLinks, storageState } from './entries/user-links.ts';
import { RECORD_VERSION, SUMMARY_TABLE } from './scopes/scope-summary.ts';
import { configProblem, DEFAULTS, type MemoryConfig } from './config.ts';
import { Agreements, type ProposalStatus } from './consensus/agreements.ts';
import { type Group, buildProposal } from './consensus/group.ts';
import { Consolidation } from './entries/consolidation.ts';
import { ConflictResolver } from './entries/conflict-resolution.ts';
import { EntryRequests, isVerification } from './entries/entry-requests.ts';
import { unerasedIds } from './log/tombstones.ts';
import { Federations, type FederationView } from './sharing/federations.ts';
import { KeyBoxes } from './sharing/group-keys.ts';
import { Imports } from './entries/imports.ts';
import { DeferredEffects } from './scopes/deferred-effects.ts';
import { ScopeLoader } from './scopes/load-requests.ts';
import type { MessageHandler, MemoryPart, Turn } from './actor-part.ts';
import { PrimaryElection } from './sync/primary-election.ts';
import { Recalls } from './entries/recalls.ts';
import { Relay, type RelayJobs } from './sync/relay.ts';
import { Replicas, type ReplicaProblem } from './sync/replicas.ts';
import { PolicyCheck } from './sharing/policy-check.ts';
import { ScopeRegistry } from './scopes/scope-registry.ts';
import { type Offer, offerKey, Shares } from './sharing/shares.ts';
import type { Transfer } from './sync/snapshot-transfers.ts';
import { DirectMessages } from './sharing/direct-messages.ts';
import { type PeerState, PeerSync } from './sync/peer-sync.ts';
import { TrustEvidence } from './sharing/trust-evidence.ts';
import type { CustomFold } from './log/record-view.ts';
import { readScopes } from './scopes/dormant-scopes.ts';

export interface MemoryOptions {
  readonly crypto: Crypto;
  /** The key pair that signs the writes of this host's agents. */
  readonly keys: KeyPair;
  /** This host's address: `host:<realm>/<host>`. */
  readonly host: string;
  /** A secret shared by all hosts of a realm. It salts the digests that replicas compare. */
  readonly secret?: Uint8Array;
  /**
   * A random 32-bit number, new for each instance of the actor, that goes into the names of new
   * logs. Without it, two copies of one store that start writing in the same second would write
   * different operations to the same log.
   */
  readonly epochSeed?: number;
  /** The host's policy gate, which is asked about each request and scope. */
  readonly gate?: Gate;
  readonly config?: Partial<MemoryConfig>;
  /** Custom merge functions by name. The one named `YJS` merges documents. */
  readonly folds?: ReadonlyMap<string, CustomFold>;
  /**
   * This actor's committed records. If given, scopes, logs and memories are read on demand.
   * Otherwise `load` must be given all records.
   */
  readonly stored?: RecordSource;
  /**
   * Whether peers are contacted only on request, so that replicated scopes can also be loaded on
   * demand.
   */
  readonly isOffline?: boolean;
  /** The jobs that sync with a shared store, such as Redis or PostgreSQL. */
  readonly relay?: RelayJobs | undefined;
  /**
   * The consensus group for universal memories. It replaces the `voters`, `quorum` and `arbiter`
   * settings.
   */
  readonly group?: Group | null;
}

/** The read-only queries that the actor answers. */
export interface MemoryQueries {
  engram(question: { id: string }): memory.EngramRecord | null;
  /** These four return one page of up to a hundred items, starting after the key `after`. */
  conflicts(question: { after?: string }): readonly memory.Conflict[];
  scopes(question: { after?: string }): readonly string[];
  peers(question: { after?: string }): readonly PeerState[];
  offers(question: { after?: string }): readonly Offer[];
  /**
   * Problems with peers and authors, such as a log with two signed histories or an exceeded quota.
   */
  troubles(): readonly ReplicaProblem[];
  federations(): readonly FederationView[];
  /**
   * The ids of an end user's memories that are not erased, including withdrawn ones. `user` is the
   * hash of their id.
   */
  unerased(question: { user: string }): readonly string[];
  /** The links to the common memories that were written for an end user. */
  'common-links'(question: { user: string }): readonly CommonLink[];
  /** Those of the ids that belong to no end user's scope, and whose text is still stored. */
  'stored-common'(question: { ids: readonly string[] }): readonly string[];
  /** Those of the ids whose text is still stored, or is known to be gone, on this replica. */
  'in-state'(question: { ids: readonly string[]; state: 'stored' | 'erased' }): readonly string[];
  /** The scopes of an end user that an agent may read. `user` is their id in stored form. */
  'user-scopes'(question: { agent: string; user: string }): readonly string[];
  /**
   * A list with the name of a memory's scope, also after the memory was erased. Empty if the scope
   * is unknown.
   */
  'scope-name'(question: { id: string }): readonly string[];
  /** See `entry-history.ts`. */
  positions(question: { scopes: readonly string[]; before: string | null }): readonly string[];
  versions(question: { id: string }): readonly EntryVersion[];
  /**
   * For a consensus group: `standing` returns a proposal's status, and `chain` the ids of the
   * memories decided for one subject and relation, oldest first.
   */
  standing(question: { id: string }): ProposalStatus | null;
  chain(question: { question: string }): readonly string[];
  /** Snapshots that are being sent, received or merged. */
  transfers(): readonly Transfer[];
  /**
   * Background work: `showing` while entries are being derived or erased, `cutting` during
   * compaction, otherwise null.
   */
  busy(): 'showing' | 'cutting' | null;
  /**
   * Creates a checkpoint of the scope, or compares the scope with the checkpoint `of`. Takes
   * O(memories) time, so use a separate instance of the actor.
   */
  checkpoint(question: {
    scope: string;
    of?: Uint8Array;
  }): Uint8Array | ReturnType<typeof compareCheckpoint> | null;
}

const PAGE_SIZE = 100;
// The timer that derives backlog entries in separate turns, because applying received operations
// can fill a whole turn.
const BACKLOG_TIMER = 'more';

export class MemoryActor implements Actor<
  ActorInput,
  QuestionOf<MemoryQueries>,
  AnswerTo<MemoryQueries>
> {
  readonly name: string = memory.MEMORY_ACTOR;
  readonly recordVersion: number = RECORD_VERSION;
  readonly coldTables: readonly string[];
  readonly contracts: readonly Contract[];
  readonly #scopes: ScopeRegistry;
  readonly #conflicts: ConflictResolver;
  readonly #entries: EntryRequests;
  readonly #shares: Shares;
  readonly #federations: Federations;
  readonly #recalls: Recalls;
  readonly #replicas: Replicas;
  readonly #relay: Relay | null;
  readonly #syncs: PeerSync;
  readonly #agreements: Agreements | null;
  readonly #parts: readonly MemoryPart[];
  readonly #handles: ReadonlyMap<string, MessageHandler>;
  readonly #operators: ReadonlySet<string>;
  readonly #hasNamedCollectives: boolean;
  readonly #host: string;
  readonly #keys: KeyPair;
  readonly #stored: RecordSource | undefined;
  /**
   * Collects the effects of loading a scope, which can happen outside a turn, until a turn can
   * perform them.
   */
  readonly #deferred: DeferredEffects = new DeferredEffects();
  /**
   * By scope, the stored records that wait for that scope to be loaded. Passing them to the parts
   * at startup would force it to load.
   */
  readonly #deferredRecords: Map<string, StoredRecord[]> = new Map();
  /** When the `BACKLOG_TIMER` timer is due, or null if it is not set. */
  #backlogDue: Millis | null = null;

  constructor({
    crypto: primitives,
    keys,
    host,
    secret = utf8('no scope has another replica'),
    epochSeed,
    gate,
    config = {},
    folds = new Map(),
    stored,
    isOffline = false,
    relay,
    group = null,
  }: MemoryOptions) {
    const fullConfig = { ...DEFAULTS, ...config };
    const problem = configProblem(fullConfig);
    assert(problem === null, `invalid memory configuration: ${problem}`);
    const ceiling = (author: string): number => fullConfig.ceilings[author] ?? 1000;
    const voting =
      group === null
        ? fullConfig
        : { voters: group.members.map(({ key }) => key), quorum: group.quorum };
    const groupStatement =
      group === null
        ? undefined
        : (entry: memory.EngramRecord): Uint8Array =>
            fromHex(buildProposal(group, entry).statement)!;
    const certified = createQuorumCheck(voting, keys.publicKey, relay !== undefined);
    const rules = {
      conflicts: fullConfig.conflicts,
      functional: new Set(fullConfig.functional),
      ceiling,
      certified,
      groupStatement,
    };
    this.#stored = stored;
    this.coldTables =
      stored === undefined ? [] : ['log', memory.ENGRAM_TABLE, 'scope', SUMMARY_TABLE];
    this.#host = host;
    this.#keys = keys;
    this.#operators = new Set([host, ...fullConfig.operators]);
    this.#hasNamedCollectives = fullConfig.hasNamedCollectives;
    const policy = new PolicyCheck(gate ?? null);
    const boxes = new KeyBoxes(primitives, keys);
    this.#scopes = new ScopeRegistry(
      {
        crypto: primitives,
        keys,
        secret,
        boxes,
        epochSeed,
        residents: fullConfig.operators.filter((each) => each.startsWith('agent:')),
        voters: voting.voters,
        quota: fullConfig.quota,
        rules,
        folds,
        // A scope may stay unloaded unless it has a single writer (a primary), or peers that sync
        // with it in the background.
        isLazy: (name, settings) =>
          stored !== undefined &&
          !settings.primary &&
          (isOffline || eligibleHosts(name, settings).length === 0),
        deferred: this.#deferred.out,
        onLoaded: (name, wasDormant) => this.#onScopeLoaded(name, wasDormant),
      },
      stored ?? inMemoryRecordSource([]),
    );
    this.#conflicts = new ConflictResolver(this.#scopes, fullConfig, host, keys.publicKey, policy);
    const primaries =
      fullConfig.arbiter === 'register' ? new PrimaryElection(host, fullConfig.syncEvery) : null;
    const salt = hex(
      primitives.hash(concat(utf8('skein memory salt fingerprint 1'), secret)).subarray(0, 8),
    );
    this.#syncs = new PeerSync(this.#scopes, host, fullConfig.syncEvery, policy, primaries, salt);
    const entries = (this.#entries = new EntryRequests(
      this.#scopes,
      fullConfig,
      host,
      policy,
      (scope, now) => this.#syncs.currentPrimary(scope, now),
    ));
    const federations = (this.#federations = new Federations(
      this.#scopes,
      this.#syncs,
      fullConfig,
      host,
      keys.publicKey,
      boxes,
    ));
    this.#shares = new Shares(this.#scopes, entries, federations);
    const trust = new TrustEvidence(fullConfig, federations, this.#scopes);
    this.#replicas = new Replicas(this.#scopes, fullConfig, this.#syncs, host);
    this.#recalls = new Recalls(this.#scopes, entries, trust, this.#replicas, group !== null);
    this.#agreements =
      group === null ? null : new Agreements(this.#scopes, group, host, primitives, keys);
    entries.isReplaced = (id) => this.#agreements?.isReplaced(id) === true;
    this.#relay =
      relay === undefined
        ? null
        : new Relay(this.#scopes, relay, (name, turn) =>
            this.#replicas.onScopeReplaced(name, turn),
          );
    this.#parts = [
      entries,
      federations,
      trust,
      this.#conflicts,
      this.#recalls,
      this.#syncs,
      this.#replicas,
      new Consolidation(this.#scopes, entries),
      new Imports(this.#scopes, entries),
      this.#shares,
      new DirectMessages(entries, federations),
      new ScopeLoader(this.#scopes, (scope, turn) => this.#replicas.onScopeChanged(scope, turn)),
      this.#agreements ?? new Certificates(this.#scopes, fullConfig, primitives, keys),
      ...(primaries === null ? [] : [primaries]),
      ...(this.#relay === null ? [] : [this.#relay]),
    ];
    const handles = this.#parts.flatMap((each) => each.handles);
    this.#handles = new Map(handles.map((each) => [each.contract.type, each]));
    this.contracts = handles.map(({ contract }) => contract);
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    const cold = this.#stored === undefined ? null : readScopes(this.#stored);
    const all = [...records, ...(cold?.records ?? [])];
    const stored = this.#stored ?? inMemoryRecordSource(all);
    this.#scopes.now = now;
    // The watched memories are those that the parts need at startup: copies, expiring notes,
    // federation entries and trust evidence.
    const watched = this.#scopes.load(all, stored, cold);
    this.#deferred.drain(out);
    const table = memory.ENGRAM_TABLE;
    const watchedRecords = watched.map((each) => ({
      table,
      key: each.id,
      version: RECORD_VERSION,
      value: each as unknown as Json,
    }));
    for (const record of [...watchedRecords, ...all.filter((each) => each.table !== table)]) {
      const scope = requiredScope(record);
      if (scope === null || this.#scopes.isLoaded(scope)) {
        for (const part of this.#parts) part.load?.(record, now, out);
      } else {
        this.#deferredRecords.set(scope, [...(this.#deferredRecords.get(scope) ?? []), record]);
      }
    }
    const entries = withVerifiedClaims(watched, stored);
    for (const part of this.#parts) part.changed?.({ engrams: entries, gone: [] }, null);
    this.#agreements?.start(now, out);
    this.#deferred.drain(out);
    this.#scheduleBacklog(now, out);
  }

  handle(input: ActorInput, ctx: Context, out: Effects): void {
    const turn = { now: ctx.now, ctx, out: routeThroughHost(out, this.#host) };
    this.#scopes.now = ctx.now;
    this.#deferred.drain(turn.out);
    if (input.kind === 'message') {
      const envelope = withHostSource(input.envelope);
      const { instance } = envelope.data as { readonly instance?: string };
      const sender = parseRequester(envelope.source, instance, this.#operators);
      const requester = this.#hasNamedCollectives
        ? { ...sender, mayNameCollectives: true as const }
        : sender;
      const answer = this.#handles
        .get(envelope.type)!
        .handle(envelope.data as never, { ...turn, speaker: requester, envelope });
      if (answer !== null) {
        this.#relay?.recordClaim(envelope, answer, turn);
        out.answer(answer);
      }
    } else {
      const part = this.#parts.find(({ name }) => input.key.startsWith(`${name}/`));
      if (input.kind === 'timer') part?.timer?.(input.key, turn);
      else part?.outcome?.(input.key, input.outcome, turn);
    }
    const deriveBacklog = input.kind === 'timer' && input.key === BACKLOG_TIMER;
    if (deriveBacklog) this.#backlogDue = null;
    this.#flush(turn, deriveBacklog);
  }

  query<Name extends keyof MemoryQueries>(
    question: QuestionOf<MemoryQueries, Name>,
  ): AnswerTo<MemoryQueries, Name> {
    const scopes = this.#scopes;
    return dispatchQuery<MemoryQueries, Name>(question.ask, question, {
      engram: ({ id }) => scopes.findByEntryId(id)?.read(id) ?? null,
      'scope-name': ({ id }) => [scopes.findByEntryId(id)?.name ?? []].flat(),
      unerased: ({ user }) =>
        [...scopes.names()]
          .filter((name) => isScopeOfUser(name, user))
          .flatMap((name) => unerasedIds(scopes.get(name)!)),
      'common-links': ({ user }) => readLinks(scopes, user),
      'stored-common': ({ ids }) =>
        ids.filter(
          (id) =>
            storageState(scopes, id) === 'stored' && !isUserScope(scopes.findByEntryId(id)!.name),
        ),
      'in-state': ({ ids, state }) => ids.filter((id) => storageState(scopes, id) === state),
      'user-scopes': ({ agent, user }) => this.#userScopes(agent, user),
      positions: ({ scopes: names, before }) =>
        names
          .flatMap((name) => scopes.get(name) ?? [])
          .flatMap((scope) => entryPositions(scope, before)),
      versions: ({ id }) => {
        const scope = scopes.findByEntryId(id);
        return scope === null ? [] : entryVersions(scope, id);
      },
      troubles: () => this.#replicas.problems(),
      transfers: () => this.#replicas.transfers(),
      checkpoint: ({ scope, of }) => this.#checkpoint(scope, of),
      standing: ({ id }) => this.#agreements?.proposalStatus(id) ?? null,
      chain: (asked) => this.#agreements?.chain(asked.question) ?? [],
      busy: () => {
        // A snapshot merge, or joining a consensus group, also leaves entries to be derived.
        if (this.#replicas.merging || this.#agreements?.isJoining === true) return 'showing';
        if (scopes.hasPendingWork || this.#entries.erasing) return 'showing';
        return this.#replicas.busy ? 'cutting' : null;
      },
      federations: () => this.#federations.views(),
      peers: ({ after = '' }) => this.#syncs.peers(after, PAGE_SIZE),
      scopes: ({ after = '' }) => {
        const names = [...scopes.names()].filter((name) => !isLinkScope(name));
        return pageAfter(names, after, (name) => name);
      },
      offers: ({ after = '' }) => pageAfter(this.#shares.offers(), after, offerKey),
      conflicts: ({ after = '' }) => pageAfter(this.#conflicts.conflicts(), after, ({ id }) => id),
    });
  }

  #userScopes(agent: string, user: string): readonly string[] {
    const requester = parseRequester(agent, userInstance(user), this.#operators);
    const shared = resolveScopeName('instance', requester);
    const scopes = [shared];
    for (const name of this.#scopes.names()) {
      if (
        name.startsWith(shared) &&
        name !== shared &&
        mayRead(requester, name, this.#scopes.settings(name))
      ) {
        scopes.push(name);
      }
    }
    return scopes;
  }

  #checkpoint(
    name: string,
    expected: Uint8Array | undefined,
  ): AnswerTo<MemoryQueries, 'checkpoint'> {
    const scope = this.#scopes.get(name)?.scope;
    if (scope === undefined) return null;
    if (expected === undefined) return encodeCheckpoint(makeCheckpoint(scope, this.#keys));
    const checkpoint = decodeCheckpoint(expected);
    return checkpoint === null ? 'forged' : compareCheckpoint(scope, checkpoint);
  }

  /**
   * Ends a turn: stores the changed scopes, and notifies the parts of changed entries and
   * conflicts. With `deriveBacklog`, also derives a batch of the backlog.
   */
  #flush(turn: Turn, deriveBacklog: boolean): void {
    this.#deferred.drain(turn.out);
    const all = this.#scopes.flush(turn.now, turn.out, deriveBacklog);
    for (const { scope, engrams: entries, gone, opened, closed, moved, whole } of all) {
      for (const part of this.#parts) part.changed?.({ engrams: entries, gone }, turn);
      // The scope has new operations that other replicas may lack.
      if (moved) {
        this.#syncs.onScopeChanged(scope, turn);
        this.#replicas.onScopeChanged(scope.name, turn);
      }
      if (opened.length + closed.length > 0) {
        this.#conflicts.onConflictsChanged(scope, opened, closed, turn);
      }
      // The scope has finished its recovery, so its list of conflicts is complete.
      if (whole) this.#conflicts.closeStale(scope, turn);
    }
    if (all.length > 0) this.#recalls.resumeWaiting(turn);
    this.#deferred.drain(turn.out);
    this.#scheduleBacklog(turn.now, turn.out);
  }

  #onScopeLoaded(scope: string, wasDormant: boolean): void {
    const records = this.#deferredRecords.get(scope) ?? [];
    this.#deferredRecords.delete(scope);
    // A dormant scope is one whose `scope` record was skipped at startup because it has the default
    // settings. Give the parts that record now.
    if (wasDormant) {
      records.push({
        table: 'scope',
        key: scope,
        version: RECORD_VERSION,
        value: DEFAULT_SCOPE_SETTINGS as unknown as Json,
      });
    }
    for (const record of records) {
      for (const part of this.#parts) part.load?.(record, this.#scopes.now, this.#deferred.out);
    }
  }

  #scheduleBacklog(now: Millis, out: Effects): void {
    const next = this.#scopes.nextFlushAt(now);
    // Never postpone a timer that is already set, or constant input would starve the backlog.
    if (next === null || (this.#backlogDue !== null && this.#backlogDue <= next)) return;
    this.#backlogDue = next;
    out.timer(BACKLOG_TIMER, next);
  }
}

/**
 * Sends messages for agents to `<host>/<agent>`, where this host's clients listen. A bare agent
 * address could be routed to another host.
 */
function routeThroughHost(out: Effects, host: string): Effects {
  const readdress = ({ audience, ...draft }: Draft): Draft => ({
    ...draft,
    audience: audience.startsWith('agent:') ? `${host}/${audience}` : audience,
  });
  return { ...out, send: (draft) => out.send(readdress(draft as Draft)) };
}

/** Returns the scope whose logs the parts need to handle this record, or null. */
function requiredScope({ table, key }: StoredRecord): string | null {
  if (table === 'held') return key.slice(key.indexOf(' ') + 1);
  return table === 'scope' ? key : null;
}

/**
 * Adds the memories that the `watched` verifications refer to. A verification confirms or refutes
 * another memory, whose id is its `object`. With that memory in the list, evaluating the
 * verification does not have to load its scope.
 */
function withVerifiedClaims(
  watched: readonly memory.EngramRecord[],
  stored: RecordSource,
): readonly memory.EngramRecord[] {
  const entries = new Map(watched.map((each) => [each.id, each]));
  for (const { relation, object } of watched) {
    if (!isVerification(relation) || object === null || entries.has(object)) continue;
    const claim = getRecord(stored, memory.ENGRAM_TABLE, object);
    if (claim !== null) entries.set(object, claim);
  }
  return [...entries.values()];
}

function pageAfter<T>(all: Iterable<T>, after: string, getKey: (each: T) => string): readonly T[] {
  const left = [...all].filter((each) => getKey(each) > after);
  return left.toSorted((a, b) => (getKey(a) < getKey(b) ? -1 : 1)).slice(0, PAGE_SIZE);
}

/**
 * Shortens the source `host:<realm>/<host>/<actor>` to the host's address, because replicas and
 * reply targets are hosts.
 */
function withHostSource(envelope: Envelope): Envelope {
  const host = /^host:[^/]+\/[^/]+(?=\/)/.exec(envelope.source);
  return host === null ? envelope : { ...envelope, source: host[0] };
}
