/**
 * The part of the memory actor that syncs this host's scopes with its peers: shortly after a
 * change, and periodically in case a message was lost. Each peer has one `SyncSession`, which runs
 * the sync protocol and sees only the scopes that the peer may replicate. A sync ends as `clean` or
 * `merged` if the two replicas are now equal, and otherwise as `unequal` or `refused`.
 *
 * The scopes' replica lists and the last sync result for each peer are durable. Sessions are not,
 * and an interrupted sync starts again.
 */
import { memory, memorySync } from '../../../../core/contracts/index.ts';
import { base64, fromBase64, type Millis } from '../../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import {
  baseScopeName,
  eligibleHosts,
  isInstanceScope,
  mayHold,
  resolveScopeName,
  type ScopeSettings,
  withoutReplicas,
} from '../sharing/access.ts';
import type { EntryScope } from '../entries/entry-scope.ts';
import { LATE_INTERVALS, type PeerState, syncHealth, syncMetrics } from './sync-health.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import { rankHosts } from './placement.ts';
import type { PrimaryElection } from './primary-election.ts';
import type { PolicyCheck } from '../sharing/policy-check.ts';
import type { Scope } from '../scopes/scope.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import {
  type SessionOutput as SessionHeard,
  type SyncResult,
  SyncSession,
} from './sync-session.ts';

export const PEER_TABLE: TableOf<'peer', PeerState> = 'peer';
/**
 * The prefix of the timers that continue a session's search for the records in which two replicas
 * differ.
 */
const SEARCH = 'sync/search/';
// The delay after a change, so that a burst of writes is synced together.
const SYNC_DELAY_MS: Millis = 50;
const SYNCS_PER_TURN = 32; // syncs started, or scopes examined, per turn
const SEARCH_BUDGET = 5000; // records compared per turn: about a quarter of a millisecond
// In base64, this is the longest string that a message may contain.
const MESSAGE_BYTES_MAX = 196_608;
const HEALTH = 'sync/health';
const HEALTH_LEVELS = { healthy: 0, degraded: 1, unhealthy: 2 } as const;

export { type PeerState, syncHealth } from './sync-health.ts';

export class PeerSync implements MemoryPart {
  readonly name = 'sync';
  readonly rights: PolicyCheck;
  readonly #scopes: ScopeRegistry;
  readonly #host: string;
  readonly #interval: Millis;
  readonly #primaries: PrimaryElection | null;
  readonly #sessions = new Map<string, SyncSession>();
  readonly #peers = new Map<string, PeerState>();
  /** Scopes that are due for a sync. */
  readonly #dueScopes = new Set<string>();
  /** The scope whose syncs are being started, and its remaining peers. */
  #starting: { readonly scope: string; readonly peers: string[] } = { scope: '', peers: [] };
  /**
   * Explicitly requested syncs, by peer and scope. `by` has the addresses to notify. `next` is true
   * if a sync was already running when the request arrived. That sync may miss recent writes, so
   * the result of the next sync is reported instead.
   */
  readonly #requested = new Map<
    string,
    { readonly by: Set<string>; next: boolean; received: number; sent: number }
  >();
  /**
   * By peer and scope, the sync requests that were denied because the peer is outside the scope's
   * region. The value is true once the denial is in the ledger, so that it is recorded only once.
   */
  readonly #regionDenials: Map<string, boolean> = new Map();
  /** Whether the timer for periodic syncs has been started. */
  #isPeriodicTimerSet = false;
  /** Called with the result of every sync. */
  onSyncEnded: (peer: string, result: SyncResult, turn: Turn) => void = () => {};
  /**
   * Called when a direct connection (a stream) to this peer opens or closes, which loses any
   * messages in flight.
   */
  reconnected: (peer: string) => void = () => {};
  /** Whether the host with this key reads a federation together with this host. */
  isFederatedWith: (key: string) => boolean = () => false;
  /** Peers that are reached only while a direct connection to them is open. */
  readonly #onDemand: Set<string> = new Set();
  /** By peer, byte counts that have not been added to a `PeerState` yet. */
  readonly #traffic: Map<string, { sent: number; received: number }> = new Map();
  /**
   * By peer and scope, the number of operations that snapshots transferred, until it is added to a
   * sync's result.
   */
  readonly #snapshotCounts: Map<string, { sent: number; received: number }> = new Map();
  readonly #salt: string | null;

  /**
   * - `rights` checks requests against the policy.
   * - `primaries` elects the primary of each scope that has a single writer. It is null unless the
   *   hosts share a coordination store.
   * - `salt` is a fingerprint of the secret that salts the sync's digests. It shows whether a peer
   *   has the same secret.
   */
  constructor(
    scopes: ScopeRegistry,
    host: string,
    interval: Millis,
    rights: PolicyCheck,
    primaries: PrimaryElection | null,
    salt: string | null = null,
  ) {
    this.#salt = salt;
    this.#primaries = primaries;
    this.rights = rights;
    this.#scopes = scopes;
    this.#host = host;
    this.#interval = interval;
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memorySync.SessionEvent, ({ bytes }, incoming) =>
        this.#onSessionMessage(incoming.envelope.source, bytes, incoming),
      ),
      on(memorySync.SyncIntent, ({ connection, ...data }, incoming) =>
        connection === undefined
          ? this.#onSyncRequest(data, incoming)
          : this.#onConnectionChanged(data.peer, connection, incoming),
      ),
      on(memory.ReplicateIntent, (data, incoming) => this.#replicate(data, incoming)),
    ];
  }

  load(record: StoredRecord, now: Millis, out: TableEffects): void {
    if (isRecordOf(PEER_TABLE, record)) {
      const state = record.value;
      this.#peers.set(record.key, state);
      if (state.onDemand === true) this.#onDemand.add(state.peer);
      out.timer(HEALTH, now);
    } else if (record.table === 'scope') {
      out.timer(`${this.name}/all`, now + SYNC_DELAY_MS);
    } // catch up after a restart
  }

  /**
   * Handles the timers of health metrics, searches and syncs. `sync/all` is periodic and makes
   * every loaded scope due, while `sync/moved` follows a change. Both then start a batch of due
   * syncs.
   */
  timer(key: string, turn: Turn): void {
    if (key === HEALTH) return this.#measureHealth(turn);
    if (key.startsWith(SEARCH)) {
      const peer = key.slice(SEARCH.length);
      const session = this.#sessions.get(peer);
      if (session !== undefined) this.#applyOutput(peer, session.search(turn.now), turn);
      return;
    }
    if (key === `${this.name}/all`) {
      for (const scope of this.#scopes.loaded()) this.#dueScopes.add(scope);
      const lag = [...this.#peers.values()].map(({ peer, scope }) =>
        this.timeSinceInSync(peer, scope, turn.now),
      );
      if (lag.length > 0) turn.out.measure('skein_memory_replication_lag_ms', Math.max(...lag));
      turn.out.timer(key, turn.now + this.#interval);
    }
    for (let left = SYNCS_PER_TURN; left > 0; left--) {
      const peer = this.#starting.peers.shift();
      const [scope] = peer === undefined ? this.#dueScopes : [];
      if (peer !== undefined) {
        this.begin(peer, this.#starting.scope, turn);
      } else if (scope === undefined) {
        return;
      } else {
        this.#dueScopes.delete(scope);
        this.#starting = { scope, peers: [...this.peersFor(scope)] };
      }
    }
    turn.out.timer(`${this.name}/moved`, turn.now + 1);
  }

  /** Schedules a sync because the scope has new operations, written locally or received. */
  onScopeChanged({ name }: EntryScope, { out, now }: Turn): void {
    if (this.peersFor(name).length === 0) return;
    if (!this.#isPeriodicTimerSet) out.timer(`${this.name}/all`, now + this.#interval);
    this.#isPeriodicTimerSet = true;
    if (this.#dueScopes.size === 0) out.timer(`${this.name}/moved`, now + SYNC_DELAY_MS);
    this.#dueScopes.add(name);
  }

  peers(after: string, limit: number): readonly PeerState[] {
    const keys = [...this.#peers.keys()].filter((each) => each > after).toSorted();
    return keys.slice(0, limit).map((each) => this.#peers.get(each)!);
  }

  /** Counts bytes of sync traffic with a peer. */
  countTraffic(
    peer: string,
    direction: 'sent' | 'received',
    bytes: number,
    out: Turn['out'],
  ): void {
    out.measure(`skein_memory_${direction}_bytes_total`, bytes);
    const traffic = this.#traffic.get(peer) ?? { sent: 0, received: 0 };
    traffic[direction] += bytes;
    this.#traffic.set(peer, traffic);
  }

  /**
   * Counts operations that a snapshot carried. They are added to the next result for this peer and
   * scope.
   */
  countCompacted(
    peer: string,
    scope: string,
    direction: 'sent' | 'received',
    operations: number,
  ): void {
    const compacted = this.#snapshotCounts.get(`${peer} ${scope}`) ?? { sent: 0, received: 0 };
    compacted[direction] += operations;
    this.#snapshotCounts.set(`${peer} ${scope}`, compacted);
  }

  #measureHealth({ now, out }: Turn): void {
    const states = [...this.#peers.values()];
    out.measure(
      'skein_memory_sync_health',
      HEALTH_LEVELS[syncHealth(states, now, this.#interval).status],
    );
    out.measure('skein_memory_peers', new Set(states.map(({ peer }) => peer)).size);
    out.measure(
      'skein_memory_replication_lag_seconds',
      Math.floor(syncMetrics(states, now).replicationLagMs / 1000),
    );
    out.timer(HEALTH, now + this.#interval);
  }

  /**
   * Handles a stream that opened or closed. Each stream gets a new session. Requested syncs that
   * are unfinished at the close are reported as failed.
   */
  #onConnectionChanged(
    peer: string | undefined,
    state: 'opened' | 'closed',
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, now } = incoming;
    if (!requester.operator) {
      return errorAnswer(
        'denied',
        `${requester.name} may not report a connection: only an operator may`,
      );
    }
    if (peer === undefined) return errorAnswer('invalid', 'a connection needs a peer');
    this.#onDemand.add(peer);
    this.#sessions.delete(peer);
    for (const [key, requested] of state === 'closed' ? this.#requested : []) {
      if (!key.startsWith(`${peer} `)) continue;
      requested.next = false;
      const detail = 'the connection was closed before the sync finished';
      const zeroCounts = {
        received: 0,
        sent: 0,
        began: now,
        lengths: new Uint32Array(0),
        behind: false,
      };
      this.#recordResult(
        peer,
        { scope: key.slice(peer.length + 1), outcome: 'unequal', detail, ...zeroCounts },
        incoming,
      );
    }
    // Opening a session sends a greeting, which also carries this host's time.
    if (state === 'opened') this.#session(peer, incoming);
    this.reconnected(peer);
    return { ok: true };
  }

  /** Sets a scope's replicas and placement. Settings that the request omits keep their values. */
  #replicate(
    { scope, replicas, strategy, ...overrides }: memory.Replicate,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, out, now } = incoming;
    const name = resolveScopeName(scope, requester);
    if (!requester.operator) {
      return errorAnswer(
        'denied',
        `${requester.name} may not set the replicas of ${name}: only an operator may`,
      );
    }
    if (isInstanceScope(name)) {
      return errorAnswer(
        'denied',
        `${name} cannot be replicated: promote its memories to a wider scope`,
      );
    }
    const denied = this.rights.refusal(incoming, name);
    if (denied !== null) return denied;
    const settings = this.#scopes.settings(name);
    if (settings.members !== null) {
      return errorAnswer(
        'invalid',
        `${name} is replicated to the members of its federation: change the membership instead`,
      );
    }
    const next = {
      ...settings,
      ...overrides,
      replicas,
      ...(strategy === undefined ? {} : { primary: strategy === 'primary' }),
    };
    const { region } = next;
    const outside = region === null ? undefined : replicas.find((each) => each.region !== region);
    if (outside !== undefined) {
      out.audit({
        kind: 'decision',
        body: { memory: 'region-refused', scope: name, region, host: outside.host },
      });
      return errorAnswer(
        'region',
        `${name} is restricted to region ${region}, but ${outside.host} is in ${outside.region ?? 'no region'}`,
      );
    }
    this.#scopes.configure(name, this.#withoutFormerMembers(next), now, out);
    out.timer(`${this.name}/all`, now + SYNC_DELAY_MS);
    this.onPlacementChanged(name, incoming);
    return { ok: true, scope: name };
  }

  /**
   * Stops syncing `universal` with the hosts that had it only through a federation, and no longer
   * share one with this host.
   */
  onMembershipChanged(turn: Turn): void {
    const settings = this.#scopes.settings('universal');
    const next = this.#withoutFormerMembers(settings);
    if (next === settings) return;
    this.#scopes.configure('universal', next, turn.now, turn.out);
    this.onPlacementChanged('universal', turn);
  }

  #withoutFormerMembers(settings: ScopeSettings): ScopeSettings {
    return withoutReplicas(
      settings,
      ({ key, isFederated }) => isFederated === true && !this.isFederatedWith(key),
    );
  }

  /**
   * Called after a scope's placement settings change. Starts the election of a primary if the scope
   * needs one.
   */
  onPlacementChanged(name: string, { now, out }: Pick<Turn, 'now' | 'out'>): void {
    const settings = this.#scopes.settings(name);
    // A host that no longer replicates the scope would count as behind for good.
    for (const [key, { peer, scope }] of this.#peers) {
      if (baseScopeName(scope) !== name || mayHold(peer, name, settings) !== 'no') continue;
      this.#sessions.get(peer)?.forget(scope);
      this.#peers.delete(key);
      out.put(PEER_TABLE, key, null);
    }

    const { scope, peers } = this.#starting;
    if (baseScopeName(scope) === name) {
      this.#starting = {
        scope,
        peers: peers.filter((peer) => mayHold(peer, name, settings) !== 'no'),
      };
    }
    if (settings.primary) this.#primaries?.watch(name, now, out);
  }

  #onSyncRequest(
    { scope, peer }: { readonly scope?: string; readonly peer?: string },
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    let startedCount = 0;
    for (const name of scope === undefined ? this.#scopes.names() : [scope]) {
      for (const each of this.peersFor(name)) {
        if (peer !== undefined && peer !== each) continue;
        const key = `${each} ${name}`;
        const requested = this.#requested.get(key) ?? {
          by: new Set<string>(),
          next: false,
          received: 0,
          sent: 0,
        };
        requested.by.add(incoming.envelope.source);
        requested.next = !this.begin(each, name, incoming);
        this.#requested.set(key, requested);
        startedCount += 1;
      }
    }
    if (startedCount > 0) return { ok: true };
    return errorAnswer(
      'not-found',
      `${peer === undefined ? 'no other host is' : `${peer} is not`} a replica of ${scope ?? 'any scope of this host'}: call replicate() first`,
    );
  }

  #onSessionMessage(peer: string, text: string, turn: Turn): null {
    const bytes = fromBase64(text);
    if (bytes === null) return null;
    this.countTraffic(peer, 'received', bytes.length, turn.out);
    this.#applyOutput(peer, this.#session(peer, turn).receive(bytes, turn.now), turn);
    return null;
  }

  /**
   * Acts on what a session returned: stores the scopes that changed, records the finished syncs and
   * sends the replies.
   */
  #applyOutput(peer: string, output: SessionHeard, turn: Turn): void {
    for (const [key, isAudited] of this.#regionDenials) {
      if (isAudited) continue;
      this.#regionDenials.set(key, true);
      const scope = key.slice(key.indexOf(' ') + 1);
      const { region } = this.#scopes.settings(scope);
      turn.out.audit({
        kind: 'decision',
        body: { memory: 'region-refused', scope, region, host: peer },
      });
    }
    for (const each of output.changed) this.#scopes.getForWrite(each, turn.out);
    for (const each of output.results) this.#finishSync(peer, each, turn);
    this.#send(peer, output.send, turn.out);
    if (output.roundTrip !== null) turn.out.measure('skein_memory_round_trip_ms', output.roundTrip);
    if (output.broken !== null) this.#onProtocolError(peer, output.broken, turn.out);
    if (this.#sessions.get(peer)?.searching === true) {
      turn.out.timer(`${SEARCH}${peer}`, turn.now + 1);
    }
  }

  #onProtocolError(peer: string, detail: string, out: Turn['out']): void {
    this.#sessions.delete(peer);
    out.measure('skein_memory_sync_failures_total', 1);
    for (const [key, state] of this.#peers) {
      if (state.peer !== peer || state.detail === detail) continue;
      const refused = {
        ...state,
        outcome: 'refused',
        detail,
        failures: state.failures + 1,
      } as const;
      this.#peers.set(key, refused);
      out.put(PEER_TABLE, key, refused);
    }
  }

  /**
   * Drops the scope's running exchanges and syncs it with this peer, after a snapshot merge has
   * replaced the scope.
   */
  restart(peer: string, scope: string, turn: Turn): void {
    for (const session of this.#sessions.values()) session.forget(scope);
    this.begin(peer, scope, turn);
  }

  /**
   * Starts a sync with a peer. Returns false if one is already running, in which case it is
   * repeated afterwards.
   */
  begin(peer: string, scope: string, turn: Turn): boolean {
    const { out, now } = turn;
    const key = `${peer} ${scope}`;
    if (!this.#peers.has(key)) {
      const zeroCounts = { syncs: 0, failures: 0, received: 0, sent: 0, equalAt: 0 };
      const state = {
        peer,
        scope,
        outcome: 'unequal',
        detail: 'has not answered yet',
        since: now,
        ...zeroCounts,
      } as const;
      this.#peers.set(key, state);
      out.put(PEER_TABLE, key, state);
      out.timer(HEALTH, now + SYNC_DELAY_MS);
    }
    const messages = this.#session(peer, turn).sync(scope, now);
    this.#send(peer, messages, out);
    return messages.length > 0;
  }

  #send(peer: string, messages: readonly Uint8Array[], out: Turn['out']): void {
    for (const bytes of messages) {
      // Drop an oversized message. A single memory cannot cause this, because one that is too large
      // is rejected when it is learned.
      if (bytes.length > MESSAGE_BYTES_MAX) continue;
      this.countTraffic(peer, 'sent', bytes.length, out);
      out.send({
        contract: memorySync.SessionEvent,
        data: { bytes: base64(bytes) },
        audience: peer,
        subject: memory.MEMORY_ACTOR,
      });
    }
  }

  #session(peer: string, { out, now }: Turn): SyncSession {
    let session = this.#sessions.get(peer);
    if (session === undefined) {
      const accessibleScope = (name: string): Scope | null => {
        const allowed = mayHold(peer, name, this.#scopes.settings(name));
        const key = `${peer} ${name}`;
        if (allowed === 'region' && !this.#regionDenials.has(key)) {
          this.#regionDenials.set(key, false);
        }
        return allowed === 'yes' ? (this.#scopes.get(name)?.scope ?? null) : null;
      };
      session = new SyncSession(accessibleScope, {
        ordered: false,
        looks: SEARCH_BUDGET,
        salt: this.#salt,
      });
      this.#sessions.set(peer, session);
      this.#send(peer, [session.hello(this.#host), session.ping(now)], out);
    }
    return session;
  }

  #finishSync(peer: string, result: SyncResult, turn: Turn): void {
    this.#recordResult(peer, result, turn);
    this.onSyncEnded(peer, result, turn);
  }

  /** Stores a sync's result, updates the metrics, and replies to the callers that requested it. */
  #recordResult(peer: string, result: SyncResult, turn: Turn): void {
    const { scope, outcome, detail, began } = result;
    const { out, now } = turn;
    const key = `${peer} ${scope}`;
    const compacted = this.#snapshotCounts.get(key);
    this.#snapshotCounts.delete(key);
    const received = result.received + (compacted?.received ?? 0);
    const sent = result.sent + (compacted?.sent ?? 0);
    const known = this.#peers.get(key);
    // The peer was removed while the sync ran.
    if (
      known === undefined &&
      !this.#requested.has(key) &&
      mayHold(peer, scope, this.#scopes.settings(scope)) === 'no'
    ) {
      return;
    }

    const equal = outcome === 'clean' || outcome === 'merged';
    const traffic = this.#traffic.get(peer);
    this.#traffic.delete(peer);
    const onDemand = this.#onDemand.has(peer);
    const state: PeerState = {
      peer,
      scope,
      outcome,
      detail,
      equalAt: equal ? now : (known?.equalAt ?? 0),
      since: known?.since ?? now,
      syncs: (known?.syncs ?? 0) + 1,
      failures: (known?.failures ?? 0) + (equal ? 0 : 1),
      received: (known?.received ?? 0) + received,
      sent: (known?.sent ?? 0) + sent,
      receivedBytes: (known?.receivedBytes ?? 0) + (traffic?.received ?? 0),
      sentBytes: (known?.sentBytes ?? 0) + (traffic?.sent ?? 0),
      took: (known?.took ?? 0) + now - began,
      onDemand,
    };
    this.#peers.set(key, state);
    const requested = this.#requested.get(key);
    // Skip the write for a periodic sync that changed nothing.
    if (requested !== undefined || onDemand || received + sent > 0 || known?.outcome !== outcome) {
      out.put(PEER_TABLE, key, state);
    }
    out.measure('skein_memory_syncs_total', 1);
    out.measure('skein_memory_sync_ms', now - began);
    out.measure('skein_memory_sync_time_ms_total', now - began);
    out.measure('skein_memory_synced_operations_total', received + sent);
    if (!equal) out.measure('skein_memory_sync_failures_total', 1);
    if (known?.outcome !== outcome) out.timer(HEALTH, now + SYNC_DELAY_MS);
    if (requested === undefined) return;
    requested.received += received;
    requested.sent += sent;
    if (requested.next && outcome !== 'refused') {
      requested.next = false;
      return;
    }
    this.#requested.delete(key);
    const conflicts = [...(this.#scopes.get(scope)?.conflicts() ?? [])].length;
    const wentBothWays = equal && requested.received > 0 && requested.sent > 0;
    const all = {
      received: requested.received,
      sent: requested.sent,
      outcome: wentBothWays ? 'merged' : outcome,
    } as const;
    const data = { peer, scope, detail, ...all, conflicts, took: now - began };
    for (const audience of requested.by) {
      out.send({ contract: memorySync.SyncedEvent, data, audience, subject: scope });
    }
  }

  /** Returns the time since this peer was last known to be in sync. */
  timeSinceInSync(peer: string, scope: string, now: Millis): Millis {
    const { equalAt = 0, since = now } = this.#peers.get(`${peer} ${scope}`) ?? {};
    return now - Math.max(equalAt, since);
  }

  /**
   * Returns the other hosts that replicate a scope. With a replication `factor`, only that many
   * hosts do, in the order of `rankHosts`, which is the same on every host.
   */
  peersFor(name: string): readonly string[] {
    const settings = this.#scopes.settings(name);
    const all = eligibleHosts(name, settings).filter((host) => host !== this.#host);
    if (settings.factor === null) return all;
    return rankHosts(name, [...all, this.#host])
      .slice(0, settings.factor)
      .filter((host) => host !== this.#host);
  }

  /**
   * Returns a scope's primary. With a coordination store, that is the elected host, or null until
   * it is known. Without one, it is the top-ranked host that was recently in sync.
   */
  currentPrimary(name: string, now: Millis): string | null {
    if (this.#primaries !== null) return this.#primaries.currentPrimary(name, now);
    const isAvailable = (host: string): boolean =>
      host === this.#host ||
      this.timeSinceInSync(host, name, now) <= LATE_INTERVALS * this.#interval;
    return rankHosts(name, [...this.peersFor(name), this.#host]).find(isAvailable)!;
  }
}
