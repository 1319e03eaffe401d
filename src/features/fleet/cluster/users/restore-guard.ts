/**
 * Keeps a node from working on a restored database that may lack erasures or revocations. A starting node waits for the list. A
 * running node stops, because its memory replica and its caches are ahead of the database. If the fleet has neither end users nor
 * remote members, its nodes are only degraded.
 */
/* oxlint-disable no-await-in-loop -- polling */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import { StoreError } from '../../../../core/ports/index.ts';
import { type Queryable, retryDuringOutage } from '../../../../runtime/postgres/index.ts';
import { compareHeads, ErasureCopy } from './erasure-copy.ts';
import { createErasureLog, type LogHead, readLogHead } from './erasure-log.ts';
import { hasTable } from './erasure-table.ts';
import type { Node } from '../node.ts';
import type { OwnRegion } from '../regions/start.ts';
import { describeRestore, hasUsersOrMembers, markErasuresApplied, RestoreCheck } from './restore-notice.ts';
import type { NodePlugin } from '../types.ts';

const POLL_MS = 500;

interface GuardOptions {
  readonly region: OwnRegion | null;
  /** Whether a contract names end users. */
  readonly hasUsers: boolean;
  /** Ends a wait with a `ClosedError`. */
  readonly signal: AbortSignal;
  readonly onWait: (reason: string) => void;
  readonly onFailed: (error: Error) => void;
}

export class RestoreGuard implements NodePlugin {
  readonly copy: ErasureCopy;
  readonly #node: Node;
  readonly #options: GuardOptions;
  readonly #checks: readonly RestoreCheck[];
  readonly #closed = new AbortController();
  #state: 'starting' | 'following' | 'degraded' | 'failed' = 'starting';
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
    this.#checks = [new RestoreCheck(node, null), ...(options.region === null ? [] : [new RestoreCheck(node, options.region)])];
  }

  /** Resolves once the database has every erasure, at least as a pending one. */
  async start(): Promise<void> {
    const node = this.#node;
    const { database, fleet } = node;
    const { position } = this.copy;
    await createErasureLog(database, fleet.name);
    const head = await readLogHead(database, fleet.name);
    // A disk snapshot keeps the database's identity.
    if (position !== null && compareHeads(position, head) > 0) await this.#checks[0]!.markRestored(head);
    if (position === null && head.settledAt === 0)
      for (const check of this.#checks) if (await check.contradictsWitness()) await check.markRestored(head);
    const isRestored = (await this.#findRestore()) !== null;
    const { settledAt } = await readLogHead(database, fleet.name);
    if (isRestored || settledAt > (position?.settledAt ?? 0)) await this.copy.putBack();
    node.serve({ health: async () => ({ ok: true, reasons: [this.#reason ?? 'the node is starting'], halts: [] }) });
    if (isRestored) await this.waitUntil(() => this.#collectCopies());
    if (this.#state === 'starting') await this.#startFollowing();
    node.monitor({ degraded: () => (this.#state === 'degraded' ? [this.#problem] : []) });
    node.beforeRenewal = () => this.#checkLog();
    database.checkUsable = (connection) => this.#refuseShorterLog(connection);
  }

  /** Repeats `attempt` until it returns null instead of a reason to wait. */
  async waitUntil(attempt: () => Promise<string | null>): Promise<void> {
    const signal = AbortSignal.any([this.#options.signal, this.#closed.signal]);
    for (let reason; (reason = await retryDuringOutage(attempt, signal)) !== null;) {
      if (reason !== this.#reason) this.#options.onWait(reason);
      this.#reason = reason;
      if (await sleep(POLL_MS, false, { signal }).catch(() => true))
        throw new ClosedError(`the node was stopped while it waited: ${reason}`);
    }
  }

  async close(): Promise<void> {
    this.#closed.abort();
    if (this.#state !== 'following' || !this.#node.hasLease) return;
    await this.#upkeep;
    // Nodes that stop together can erase nothing more, so each of their copies is complete.
    await this.copy.follow(({ state }) => state === 'up').catch(() => {});
  }

  async #collectCopies(): Promise<string | null> {
    const restored = await this.#findRestore();
    if (restored === null) return null;
    const missing = await this.copy.announce();
    if (missing?.length === 0) {
      await markErasuresApplied(this.#node.database, this.#node.fleet.name);
      this.#node.report('warn', "the database was restored, so the erasures in the nodes' state directories are repeated");
      return this.#findRestore();
    }
    const nodes =
      missing === null ? 'the nodes that ran last' : `these nodes, which may know later erasures: ${missing.join(', ')}`;
    if (await this.#needsList()) return `${restored}. Or start, with their old state directories, ${nodes}`;
    this.#degrade(restored);
    return null;
  }

  async #startFollowing(): Promise<void> {
    await this.#node.database.query('DELETE FROM skein.erasure_copy WHERE fleet = $1', [this.#node.fleet.name]);
    await this.copy.begin();
    this.#version = 0;
    this.#checkedAt = performance.now();
    this.#state = 'following';
  }

  get #knownVersion(): number {
    return Math.max(this.#version, this.copy.position?.version ?? 0);
  }

  /**
   * The database can return before the lease ends, and be read before the next renewal. If it has lost an erasure, it counts as
   * unavailable, except on the heartbeat's connection.
   */
  async #refuseShorterLog(connection: Queryable): Promise<void> {
    const known = this.#knownVersion;
    if (known === 0 || this.#state === 'degraded') return;
    const head = (await hasTable(connection, 'erasure_head')) ? await readLogHead(connection, this.#node.fleet.name) : null;
    if (head === null || head.version < known) throw new StoreError('busy', describeRestore(this.#node.database));
  }

  /** Runs before each renewal of the lease, and stops the node if the database has lost an erasure. */
  async #checkLog(): Promise<void> {
    const { heartbeatDatabase: database, fleet } = this.#node;
    if (this.#state === 'failed') throw new Error(this.#problem);
    const isFollowing = this.#state === 'following';
    const known = this.#knownVersion;
    const head = await readLogHead(database, fleet.name).catch(async (error: unknown): Promise<LogHead> => {
      this.#checkedAt = -Infinity;
      if (error instanceof SkeinError && error.retryable) throw error;
      // A backup of version 0.4.0 has no log. Without any table, the restore is still running.
      if ((await hasTable(database, 'erasure_head')) || !(await hasTable(database, 'schema_version'))) throw error;
      return { version: 0, settledAt: 0 };
    });
    if (isFollowing && head.version < known) {
      await this.#onRestored(describeRestore(database), head);
      return this.#checkLog();
    }
    this.#version = head.version;
    if (this.#closed.signal.aborted) return;
    this.#upkeep ??= this.#keepUp(head)
      .catch((error: unknown) => this.#warnOnce(error))
      .finally(() => (this.#upkeep = null));
  }

  /** Keeps the copy current, and checks the databases' identities once per lease period and after an outage. */
  async #keepUp(head: LogHead): Promise<void> {
    if (performance.now() - this.#checkedAt >= this.#node.fleet.leaseMs) {
      const wasCutOff = this.#checkedAt === -Infinity;
      const restored = await this.#findRestore();
      this.#checkedAt = performance.now();
      if (restored !== null) return this.#onRestored(restored, null);
      if (this.#state === 'degraded') return this.#startFollowing();
      await this.copy.exchangeRevocations({ withRegistry: wasCutOff });
    }
    if (this.#state === 'following' && this.copy.isBehind(head)) await this.copy.follow();
  }

  /** `fallen` is the log's head, if only that shows the restore. */
  async #onRestored(problem: string, fallen: LogHead | null): Promise<void> {
    const { heartbeatDatabase: database, fleet } = this.#node;
    if (this.#state !== 'following') return;
    this.copy.freeze();
    if (fallen !== null && fallen.settledAt <= this.copy.position!.settledAt) {
      await createErasureLog(database, fleet.name);
      await this.#checks[0]!.markRestored(fallen);
    }
    if (!(await this.#needsList())) return this.#degrade(problem);
    this.#state = 'failed';
    this.#problem =
      'the database was restored while this node ran: start it again with the same state directory, which has the erasures';
    this.#options.onFailed(new SkeinError('unavailable', this.#problem));
  }

  #degrade(problem: string): void {
    this.#state = 'degraded';
    this.#problem = problem;
    this.#node.report('warn', problem);
  }

  /** The node reports an outage itself. */
  #warnOnce(error: unknown): void {
    const reason = `this node's list of erasures cannot be updated: ${errorMessage(error)}`;
    if (reason === this.#reason || this.#closed.signal.aborted || (error instanceof SkeinError && error.retryable)) return;
    this.#reason = reason;
    this.#node.report('warn', reason);
  }

  async #findRestore(): Promise<string | null> {
    for (const check of this.#checks) if (await check.isRestored()) return describeRestore(check.database);
    return null;
  }

  async #needsList(): Promise<boolean> {
    const databases = [this.#node.heartbeatDatabase, ...this.#checks.slice(1).map(({ database }) => database)];
    for (const database of databases) if (await hasUsersOrMembers(database, this.#node.fleet.name)) return true;
    return this.#options.hasUsers;
  }
}
