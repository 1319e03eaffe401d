/**
 * Keeps a node from working on a database that went back, and may lack erasures or revocations. A
 * starting node waits until the nodes' copies or an operator have supplied the list. A running node
 * reopens (see `RollbackWatch`), and so starts again. If the fleet has neither end users nor remote
 * members, its nodes do not wait, and are only degraded.
 *
 * That takes evidence: another identity, or a copy or witness that is ahead. A restored snapshot
 * may leave none, so `skein_trust_restarts=false` also counts every restart of the server that no
 * node ran through.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import { isBackupWithoutLog } from '../../../../migrations/features/fleet/cluster/restored-backups.ts';
import {
  changeWitness,
  compareWitness,
  type Database,
  FLEET_REALM,
  type FleetStores,
  HAS_RESTARTED,
  isRestoreError,
  ledgerName,
  migrateHistory,
  nodeWitnessPath,
  retryDuringOutage,
} from '../../../../runtime/postgres/index.ts';
import { ErasureCopy } from './erasure-copy.ts';
import {
  confirmServer,
  createErasureLog,
  hasRestarted,
  type LogHead,
  markWaiting,
  readLogHead,
  requireVersionSql,
} from './erasure-log.ts';
import { type Loss, migrateLosses, recordLoss } from '../lost-commits.ts';
import type { Node } from '../node.ts';
import type { OwnRegion } from '../regions/start.ts';
import {
  describeRestore,
  hasUsersOrMembers,
  isRestartUnconfirmed,
  markErasuresApplied,
  RestoreCheck,
} from './restore-notice.ts';
import { RegionGuard } from './region-guard.ts';
import type { ChatNote, ErasureNote } from '../../users/types.ts';
import type { NodePlugin } from '../types.ts';

const POLL_MS = 500;
const LOST_ENTRIES =
  'it has lost entries. If a restore or a failover explains that, run skein status --dismiss-loss';
const UNCONFIRMED_RESTART =
  'has restarted, and no running node has confirmed that it lost nothing. If it is a restored snapshot, run skein forget --apply FILE now';

interface GuardOptions {
  readonly region: OwnRegion | null;
  readonly stores: () => Promise<FleetStores>;
  /** Whether a contract names end users. */
  readonly hasUsers: boolean;
  /** Ends a wait with a `ClosedError`. */
  readonly signal: AbortSignal;
  readonly onWait: (reason: string) => void;
}

export class RestoreGuard implements NodePlugin {
  readonly copy: ErasureCopy;
  readonly #node: Node;
  readonly #options: GuardOptions;
  readonly #checks: readonly RestoreCheck[];
  readonly #region: RegionGuard | null;
  readonly #closed = new AbortController();
  #state: 'starting' | 'following' | 'degraded' = 'starting';
  #problem = '';
  #reason: string | null = null;
  #upkeep: Promise<unknown> | null = null;
  #checkedAt = 0;
  /** The highest version of the log that this process has seen. */
  #version = 0;

  constructor(node: Node, options: GuardOptions) {
    this.copy = new ErasureCopy(node);
    this.#node = node;
    this.#options = options;
    this.#region = options.region && new RegionGuard(node, options.region.database);
    if (options.region !== null) node.watch.watchRegion(options.region.database);
    this.#checks = [
      new RestoreCheck(node, null),
      ...(options.region === null ? [] : [new RestoreCheck(node, options.region)]),
    ];
  }

  /** Resolves once the database has every erasure, at least as a pending one. */
  async start(): Promise<void> {
    const node = this.#node;
    const { database, fleet } = node;
    const { position } = this.copy;
    await createErasureLog(database, fleet.name);
    await migrateHistory(database); // creates the views that refuse a restored database
    await this.#region?.start();
    await migrateLosses(database);
    node.watch.onLoss = (loss) => this.#onLoss(loss);
    await this.#compareCopies();
    const isRestarted = (await hasRestarted(database, fleet.name)) && (await this.#needsList());
    const isRestored = (await this.#findRestore()) !== null;
    const { settledAt } = await readLogHead(database, fleet.name);
    if (isRestored || settledAt > (position?.settledAt ?? 0)) {
      await this.copy.putBack();
    } else if (isRestarted || (position !== null && position.server !== database.server)) {
      await this.copy.putBackUnlogged();
    }
    node.serve({
      health: async () => ({
        ok: true,
        reasons: [this.#reason ?? 'the node is starting'],
        halts: [],
      }),
    });
    if (isRestored || isRestarted) {
      await this.waitUntil(() => this.#collectCopies());
    } else if (await isRestartUnconfirmed(node)) {
      node.report('warn', `PostgreSQL at ${database.name} ${UNCONFIRMED_RESTART}`);
    }
    if (this.#state === 'starting') await this.#startFollowing();
    node.monitor({ degraded: () => (this.#state === 'degraded' ? [this.#problem] : []) });
    node.beforeRenewal = () => this.#checkLog();
    // A restored database can be read before the next renewal. It counts as unavailable, except on
    // the heartbeat's connection.
    database.precondition = () =>
      this.copy.hasErasures && this.#state !== 'degraded'
        ? requireVersionSql(fleet.name, this.#knownVersion)
        : null;
  }

  /** Adds to the log, so that a database from before now shows as restored. */
  async append(notes: readonly (ErasureNote | ChatNote)[]): Promise<void> {
    await this.copy.append(notes);
    await this.#region?.countErasure().catch((error: unknown) => this.#warnOnce(error));
  }

  /** Opens the SQL views of the node's region, if it has every erasure. */
  async confirmRegion(): Promise<void> {
    await this.#region?.confirm().catch((error: unknown) => this.#warnOnce(error));
  }

  /** Repeats `attempt` until it returns null instead of a reason to wait. */
  async waitUntil(attempt: () => Promise<string | null>): Promise<void> {
    const signal = AbortSignal.any([this.#options.signal, this.#closed.signal]);
    for (let reason; (reason = await retryDuringOutage(attempt, signal)) !== null;) {
      if (reason !== this.#reason) this.#options.onWait(reason);
      this.#reason = reason;
      if (await sleep(POLL_MS, false, { signal }).catch(() => true)) {
        throw new ClosedError(`the node was stopped while it waited: ${reason}`);
      }
    }
  }

  async close(): Promise<void> {
    this.#closed.abort();
    if (this.#state !== 'following' || !this.#node.hasLease) return;
    await this.#upkeep;
    // Nodes that stop together can erase nothing more, so each of their copies is complete.
    await this.copy
      .follow(({ state }) => state === 'up')
      .then(() => this.#confirmServer())
      .catch(() => {});
  }

  async #collectCopies(): Promise<string | null> {
    const { database, fleet } = this.#node;
    const restored = await this.#findRestore();
    if (restored === null && !(await hasRestarted(database, fleet.name))) return null;
    const missing = await this.copy.announce();
    if (missing?.length === 0) {
      // A node whose copy is ahead of the database has marked it as restored before its
      // announcement.
      if ((await this.#findRestore()) === null) return null;
      await markErasuresApplied(database, fleet.name);
      this.#node.report(
        'warn',
        "the database was restored or has failed over, so the erasures in the nodes' state directories are repeated",
      );
      return this.#collectCopies();
    }
    const problem =
      restored === null
        ? `PostgreSQL at ${database.name} ${HAS_RESTARTED}`
        : describeRestore(restored);
    if (!(await this.#needsList())) {
      this.#degrade(problem);
      return null;
    }
    await markWaiting(restored ?? database, fleet.name);
    if (this.#options.region !== null) await markWaiting(this.#options.region.database, fleet.name);
    const nodes =
      missing === null
        ? 'the nodes that ran last'
        : `these nodes, which may know later erasures: ${missing.join(', ')}`;
    return `${problem}. Or start, with their old state directories, ${nodes}`;
  }

  async #startFollowing(): Promise<void> {
    await this.#confirmServer(0);
    await this.#node.database.query('DELETE FROM skein.erasure_copy WHERE fleet = $1', [
      this.#node.fleet.name,
    ]);
    await this.copy.begin();
    this.#version = 0;
    this.#checkedAt = performance.now();
    this.#state = 'following';
  }

  get #knownVersion(): number {
    return Math.max(this.#version, this.copy.position?.version ?? 0);
  }

  #confirmServer(version = this.#knownVersion): Promise<boolean> {
    return confirmServer(this.#node.database, this.#node.fleet.name, version);
  }

  /**
   * Runs before each renewal of the lease, and stops the node if the database has lost an erasure.
   */
  async #checkLog(): Promise<void> {
    const { heartbeatDatabase: database, fleet, watch } = this.#node;
    const isFollowing = this.#state === 'following';
    const known = this.#knownVersion;
    const head = await readLogHead(database, fleet.name).catch(
      async (error: unknown): Promise<LogHead> => {
        this.#checkedAt = -Infinity;
        if (error instanceof SkeinError && error.retryable) throw error;
        if (!(await isBackupWithoutLog(database))) throw error;
        return { version: 0, settledAt: 0 };
      },
    );
    if (isFollowing && head.version < known) {
      watch.reportLoss({ server: watch.entry.server, entries: {}, since: null });
      return watch.check();
    }
    if (isFollowing && watch.isComparing) {
      // If a peer was lost with the old server, this node reopens, and must not take the new one
      // for a restore then.
      await this.#checks[0]!.confirmFailover();
      await confirmServer(database, fleet.name, known);
      this.#checkedAt = -Infinity;
    }
    this.#version = head.version;
    if (this.#closed.signal.aborted) return;
    this.#upkeep ??= this.#keepUp(head)
      .catch((error: unknown) => this.#warnOnce(error))
      .finally(() => (this.#upkeep = null));
  }

  /**
   * Keeps the copy current, and checks the databases' identities once per lease period and after an
   * outage.
   */
  async #keepUp(head: LogHead): Promise<void> {
    if (this.#state === 'following' && (await this.#confirmServer())) this.#checkedAt = -Infinity;
    if (performance.now() - this.#checkedAt >= this.#node.fleet.leaseMs) {
      const wasCutOff = this.#checkedAt === -Infinity;
      const restored = await this.#findRestore();
      this.#checkedAt = performance.now();
      if (restored !== null) {
        if (this.#state === 'following') {
          this.#node.watch.reopen(`PostgreSQL at ${restored.name} was restored`);
        }
        return;
      }
      if (this.#state === 'degraded') return this.#startFollowing();
      await this.copy.exchangeRevocations({ withRegistry: wasCutOff });
      await this.confirmRegion();
    }
    if (this.#state === 'following' && this.copy.isBehind(head)) await this.copy.follow();
  }

  /** Looks for evidence in the node's state directory. */
  async #compareCopies(): Promise<void> {
    const { database, fleet, home } = this.#node;
    const { position } = this.copy;
    const head = await readLogHead(database, fleet.name);
    const isAhead = await this.copy.isAhead(head);
    const isNewServer =
      position?.server === undefined ? head.settledAt === 0 : position.server !== database.server;
    const wasSettled = position !== null && position.settledAt < head.settledAt;
    // Without any of these signs, a shorter ledger is tampering, which the witness reports.
    if (!isAhead && !isNewServer && !wasSettled && (await this.#findRestore()) === null) return;

    const path = nodeWitnessPath(home, fleet.name);
    const entries = await compareWitness(await this.#options.stores(), fleet.name, path);
    if (!isAhead && Object.keys(entries).length === 0) return;
    await this.#recordLoss({ server: database.server, entries, since: null }, head);
    changeWitness(path, (file) => {
      for (const name of Object.keys(entries)) {
        file.recordLoss(ledgerName({ realm: FLEET_REALM, name }), LOST_ENTRIES, Date.now());
      }
    });
  }

  async #onLoss(loss: Loss): Promise<void> {
    const { heartbeatDatabase: database, fleet } = this.#node;
    this.copy.freeze();
    await createErasureLog(database, fleet.name);
    const head = await readLogHead(database, fleet.name);
    if (this.#state === 'following') this.copy.outrank(head);
    await this.#recordLoss(loss, head);
  }

  /**
   * Also makes the other nodes reopen, unless the list was supplied since this node's copy last
   * followed the log.
   */
  async #recordLoss(loss: Loss, head: LogHead): Promise<void> {
    const { settledAt = 0, version = 0 } = this.copy.position ?? {};
    if (head.settledAt <= settledAt) await this.#checks[0]!.markRestored(head);
    await recordLoss(this.#node, `${settledAt} ${version}`, loss);
  }

  #degrade(problem: string): void {
    this.#state = 'degraded';
    this.#problem = problem;
    this.#node.report('warn', problem);
  }

  /** The node reports an outage itself. */
  #warnOnce(error: unknown): void {
    const reason = `this node's list of erasures cannot be updated: ${errorMessage(error)}`;
    if (
      reason === this.#reason ||
      this.#closed.signal.aborted ||
      (error instanceof SkeinError && error.retryable)
    ) {
      return;
    }
    this.#reason = reason;
    this.#node.report('warn', reason);
  }

  /** Returns the database that was restored, if any. */
  async #findRestore(): Promise<Database | null> {
    const { database, fleet } = this.#node;
    for (const check of this.#checks) {
      try {
        if (await check.isRestored()) return check.database;
      } catch (error) {
        if (!isRestoreError(error)) throw error;
        // If it was the main database's precondition that failed, this read fails too, and
        // `#checkLog` takes over.
        await check.markRestored(await readLogHead(database, fleet.name));
        return check.database;
      }
    }
    return null;
  }

  async #needsList(): Promise<boolean> {
    if (this.#options.hasUsers || this.copy.hasErasures) return true;
    const databases = [
      this.#node.heartbeatDatabase,
      ...this.#checks.slice(1).map(({ database }) => database),
    ];
    for (const database of databases) {
      if (await hasUsersOrMembers(database, this.#node.fleet.name)) return true;
    }
    return false;
  }
}
