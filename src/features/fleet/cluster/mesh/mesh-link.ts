/**
 * Connects a cluster node to the fleet's mesh. Each node coordinates its own members, which form a
 * sector, and one elected node also runs the root, which coordinates the sectors. This file carries
 * the protocol messages (*frames*) between sectors and root, and runs the root while this node has
 * the root lease.
 *
 * The *root lease* is a database row that names the elected node. Its `term` increases with each
 * election. It is separate from the node's own lease (`hasLease`), which keeps the node in the
 * cluster. A `session` is the id of one process lifetime of a node.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Json, errorMessage } from '../../../../core/kernel/index.ts';
import { StoreError } from '../../../../core/ports/index.ts';
import type { Retention } from '../../../../runtime/embedded/store/pruning/retention.ts';
import type { Frame, OperationRecords, SectorRecord } from '../../mesh/core/index.ts';
import type { MeshClock } from '../../mesh/alarm.ts';
import type { ValueStore } from '../../mesh/current-values.ts';
import { ledgerEntry, OPERATION_PARTS } from '../../mesh/ledger-entry.ts';
import type { MeshLink } from '../../mesh/link.ts';
import { packFrame, unpackFrame } from './mesh-frames.ts';
import { appendToLedger } from './mesh-ledger.ts';
import type { RunningRoot } from './mesh-root.ts';
import { MeshTables, type RootLease } from './mesh-tables.ts';
import type { Node } from '../node.ts';
import type { Labels } from '../options.ts';
import { isLive } from '../roster.ts';
import type { NodeInfo } from '../types.ts';

// The least time for which a finished operation is kept, so that a repeat with the same idempotency
// key does not run again.
const RETENTION_MS_MIN = 24 * 3_600_000;
// How long `close` waits for the last ledger entries; the next root writes any that remain.
const CLOSING_MS = 1000;
const PRUNE_EVERY_MS = 600_000;

type LinkHandlers = Parameters<MeshLink['start']>[0];

/** A one-way message between nodes. `frame` is a string if it is compressed. */
interface Post {
  readonly to: 'root' | 'sector';
  readonly frame: Frame | string;
}

/** The link does nothing, and stores nothing, until `start` is called. */
export class ClusterMeshLink implements MeshLink {
  readonly node: string;
  readonly labels: Labels;
  readonly #node: Node;
  readonly #clock: MeshClock;
  readonly #retention: Retention | undefined;
  readonly #closed = new AbortController();
  readonly #elect = oneAtATime(
    () => this.#runElection(),
    (error) => this.#report("reading the lease of the mesh's root", error),
  );
  readonly #record = oneAtATime(
    () => this.#recordAndPrune(),
    (error) => this.#report('recording an operation of the mesh', error),
  );
  readonly #recordQuarantines = oneAtATime(
    () =>
      this.#started!.tables.recordSectorEntries((key, entry) =>
        appendToLedger(this.#node, `mesh-sector/${key}`, entry, this.#closed.signal),
      ),
    (error) => this.#report('recording the quarantines of the mesh', error),
  );
  #started: { readonly tables: MeshTables; readonly handlers: LinkHandlers } | null = null;
  #starting: Promise<void> | null = null;
  #rootLease: RootLease | null = null;
  #root: RunningRoot | null = null;
  /** The operation that finished last, which need not be read back for the ledger. */
  #finished: { readonly id: string; readonly records: OperationRecords } | null = null;
  #prunedAt = -Infinity;
  #lastReported = '';

  constructor(node: Node, clock: MeshClock, retention: Retention | undefined) {
    this.node = node.name;
    this.labels = node.labels;
    this.#node = node;
    this.#clock = clock;
    this.#retention = retention;
  }

  start(handlers: LinkHandlers): Promise<void> {
    return (this.#starting = this.#start(handlers));
  }

  isRoot(): boolean {
    return this.#root?.isRunning === true;
  }

  hasLease(): boolean {
    return this.#node.hasLease;
  }

  values(): ValueStore {
    return this.#started!.tables.values();
  }

  async announceValues(): Promise<void> {
    const limits = { timeoutMs: this.#node.fleet.leaseMs, signal: this.#closed.signal };
    const others = this.#sectors().filter(({ name }) => name !== this.node);
    await Promise.allSettled(
      others.map(({ name }) => this.#node.ask({ node: name }, { verb: 'mesh-values' }, limits)),
    );
  }

  sendRoot(frame: Frame): void {
    if (this.#rootLease !== null) this.#post(this.#rootLease.session, { to: 'root', frame });
  }

  /**
   * Stores the missing parts of an operation that this node runs without the root, and returns all
   * its stored parts.
   */
  async store(id: string, records: OperationRecords): Promise<OperationRecords> {
    await this.#starting;
    return this.#started!.tables.store(id, records, null);
  }

  /**
   * Stores the sector's record of quarantined members, which are excluded from operations, and adds
   * `entry` to the ledger of the first partition. It does not wait for that entry, so that
   * quarantining works even while no node owns that partition. If this node ends first, the root
   * adds it.
   */
  async storeSector(record: SectorRecord, entry: Json): Promise<void> {
    await this.#started!.tables.storeSector(this.node, record, entry);
    void this.#recordQuarantines();
  }

  /**
   * Gives up the root lease, if this node has it. The next root continues the operations that are
   * under way.
   */
  async close(): Promise<void> {
    if (this.#root !== null) {
      await Promise.race([this.#record(), sleep(CLOSING_MS, undefined, { ref: false })]);
    }
    this.#closed.abort();
    this.#root?.stop();
    await this.#starting?.catch(() => {});
    if (this.#started === null || !this.hasLease()) return;
    await Promise.all([this.#elect(), this.#record()]);
    // On failure, the root lease expires with the node's lease.
    await this.#started.tables.resign().catch(() => {});
    await this.#node.setSector(false);
  }

  async #start(handlers: LinkHandlers): Promise<void> {
    const node = this.#node;
    const tables = await MeshTables.open(node);
    handlers.onRestored(await tables.loadSector(this.node));
    node.receivePosts((post, from) => this.#receive(post as Post, from));
    this.#started = { tables, handlers };
    node.monitor({
      degraded: () => (this.#rootLease === null ? ['the mesh has no root'] : []),
      metrics: () => [
        {
          metric: 'skein_cluster_mesh_root',
          labels: '',
          value: Number(this.#root?.isRunning === true),
        },
      ],
    });
    node.onRenewed(() => void this.#elect().then(this.#record));
    node.serve({
      'mesh-sector': async () => (await node.renew(), await this.#elect(), { ok: true }),
    });
    node.onRenewed(
      () =>
        void handlers
          .refreshValues()
          .catch((error: unknown) => this.#report('reading the current values', error)),
    );
    node.serve({ 'mesh-values': async () => (await handlers.refreshValues(), { ok: true }) });
    await node.setSector(true);
    await this.#elect();
    // Tell the root that this node now runs a sector. Once the root has answered, its operations
    // include this node's members. If it does not answer in time, it later finds this node in the
    // cluster's table of nodes.
    const root = this.#sectors().find(({ session }) => session === this.#rootLease?.session);
    const askOptions = { timeoutMs: node.fleet.leaseMs, signal: this.#closed.signal };
    if (root !== undefined) {
      await node.ask({ node: root.name }, { verb: 'mesh-sector' }, askOptions).catch(() => {});
    }
  }

  /**
   * Runs one round of the election:
   * 1. Stops this node's root if the node is no longer a candidate, or if the root lease has
   *    another term.
   * 2. If no root runs here and the root lease is free or names this node, a candidate claims it
   *    and any other node gives it up.
   * 3. Tells this node's sector if the root has changed.
   */
  async #runElection(): Promise<void> {
    const node = this.#node;
    const { tables, handlers } = this.#started!;
    if (this.#closed.signal.aborted) return;
    const isCandidate =
      node.hasLease &&
      rootCandidates(this.#sectors()).some(({ session }) => session === node.session);
    let lease = await tables.root();
    if (!isCandidate || lease?.term !== this.#root?.term) this.#root?.stop();
    handlers.setRoot(this.#root?.isRunning === true);
    if (this.#root?.isRunning !== true && (lease === null || lease.session === node.session)) {
      const wasOwn = lease !== null;
      if (isCandidate) await this.#claim(tables);
      else if (wasOwn) await tables.resign();
      lease = await tables.root();
      if (isCandidate || wasOwn) void node.announce();
    }
    this.#root?.handle({ type: 'nodes', nodes: this.#sectors().map(({ name }) => name) });
    const hasChanged = lease?.term !== this.#rootLease?.term;
    this.#rootLease = lease;
    if (hasChanged && lease !== null) handlers.onRootChanged();
  }

  /**
   * Tries to take the root lease. On success, it starts the root and resumes the unfinished
   * operations.
   */
  async #claim(tables: MeshTables): Promise<void> {
    // Imported lazily, so that a fleet that does not use the mesh never loads it.
    const { RunningRoot } = await import('./mesh-root.ts');
    const term = await tables.claim();
    if (term === null) return;
    const unfinished = await tables.unfinished();
    if (this.#closed.signal.aborted) return;
    const root = (this.#root = new RunningRoot({
      term,
      tables,
      clock: this.#clock,
      registry: this.#started!.handlers,
      hasLease: () => this.hasLease(),
      send: (name, frame) => {
        const sector = this.#sectors().find((one) => one.name === name);
        if (sector !== undefined) this.#post(sector.session, { to: 'sector', frame });
      },
      onFinished: (id, records) => {
        this.#finished = { id, records };
        void this.#record();
      },
    }));
    root.handle({ type: 'nodes', nodes: this.#sectors().map(({ name }) => name) });
    this.#started!.handlers.setRoot(true);
    for (const id of unfinished) root.handle({ type: 'recover', id });
    this.#node.report('info', `this node is now the root of the mesh (term ${term})`);
  }

  #post(session: string, post: Post & { readonly frame: Frame }): void {
    if (session === this.#node.session) return queueMicrotask(() => this.#receive(post, session));
    this.#node.post(session, { ...post, frame: packFrame(post.frame) });
  }

  /**
   * Delivers a frame to this node's sector or root. Frames from a former root or a dead node are
   * dropped. If a frame is dropped only because this node's information is out of date, nothing is
   * lost, because the sender retransmits it.
   */
  #receive({ to, frame: packed }: Post, from: string): void {
    if (this.#closed.signal.aborted) return;
    const frame = unpackFrame(packed);
    if (to === 'sector') {
      return from === this.#rootLease?.session ? this.#started?.handlers.onFrame(frame) : undefined;
    }
    const sector = this.#sectors().find(({ session }) => session === from);
    if (sector !== undefined) this.#root?.handle({ type: 'frame', node: sector.name, frame });
  }

  /**
   * On the root only: writes quarantines and finished operations to the ledger, and deletes
   * operations past their retention.
   */
  async #recordAndPrune(): Promise<void> {
    if (this.#root?.isRunning !== true) return;
    const { tables } = this.#started!;
    await this.#recordQuarantines();
    const finished = this.#finished;
    this.#finished = null;
    for (const id of await tables.unrecorded()) {
      // With nothing to write, `store` only reads the operation.
      const records = finished?.id === id ? finished.records : await tables.store(id, {}, null);
      // An operation gets three ledger entries: its begin, its decision and its result.
      for (const part of OPERATION_PARTS) {
        await appendToLedger(
          this.#node,
          `mesh/${records.begin!.run}/${part}`,
          ledgerEntry(id, part, records),
          this.#closed.signal,
        );
      }
      await tables.markRecorded(id);
    }
    if (this.#retention === undefined || performance.now() - this.#prunedAt < PRUNE_EVERY_MS) {
      return;
    }
    await tables.prune(Math.max(RETENTION_MS_MIN, this.#retention.maxAgeMs));
    this.#prunedAt = performance.now();
  }

  #sectors(): NodeInfo[] {
    return this.#node.view.nodes.filter((node) => isLive(node) && node.isSector === true);
  }

  /** Logs a failure once. The work is retried after the next lease renewal. */
  #report(what: string, error: unknown): void {
    // The node reports database outages itself.
    const isOutage = error instanceof StoreError && error.retryable;
    const detail = `${what} failed: ${errorMessage(error)}`;
    if (!isOutage && !this.#closed.signal.aborted && detail !== this.#lastReported) {
      this.#node.report('warn', detail);
    }
    this.#lastReported = detail;
  }
}

/**
 * The nodes that may become the root. A node that is stopping or has lost NATS qualifies only if no
 * other does.
 */
function rootCandidates(sectors: readonly NodeInfo[]): readonly NodeInfo[] {
  const up = sectors.filter(({ state }) => state === 'up');
  return [up.filter(({ nats }) => nats !== 'down'), up].find(({ length }) => length > 0) ?? sectors;
}

/**
 * Serializes and coalesces runs of `task`. The returned function resolves after a run that started
 * after the call.
 */
function oneAtATime(
  task: () => Promise<void>,
  onError: (error: unknown) => void,
): () => Promise<void> {
  let running: Promise<void> = Promise.resolve();
  let next: Promise<void> | null = null;
  return () =>
    (next ??= running.then(() => {
      next = null;
      return (running = task().catch(onError));
    }));
}
