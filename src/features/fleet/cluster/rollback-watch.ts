/**
 * Notices that a database *went back*: it lacks commits that it had acknowledged, as after a
 * restore or a failover to a lagging replica. Everything in the node's memory may then depend on
 * those commits, so the node stops using the database and reopens.
 *
 * A node trusts one *server*, that is, one run of PostgreSQL. On another one it commits and answers
 * nothing until it has found its last renewal and its last commits there, and its peers have found
 * theirs. Its own are not enough: a pending commit may record a message whose sending a peer has
 * lost, and whose number that peer would use again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { StoreError } from '../../../core/ports/index.ts';
import {
  countLostEntries,
  type Database,
  type Queryable,
  SERVER_SQL,
} from '../../../runtime/postgres/index.ts';
import type { Loss } from './lost-commits.ts';
import { isLive, type Roster } from './roster.ts';
import type { ClusterNode, NodeInfo } from './types.ts';

const POLL_MS = 100;
const PROBE = `SELECT ${SERVER_SQL} AS server,
  (SELECT (info ->> 'renewedAt')::float8 FROM skein.cluster_node WHERE fleet = $1 AND session = $2) AS "renewedAt"`;

interface WatchedNode extends Pick<
  ClusterNode,
  'database' | 'heartbeatDatabase' | 'fleet' | 'session'
> {
  renew(): Promise<void>;
  /** Closes the partitions without another commit. */
  stopWork(): void;
}

/**
 * A new server that has this node's commits. `peers` are the sessions that have yet to say the
 * same, by `deadline`.
 */
interface Comparison {
  readonly server: string;
  readonly deadline: number;
  peers: readonly string[];
}

export class RollbackWatch {
  /** Stores the evidence. The node reopens only once this has succeeded. */
  onLoss: (loss: Loss) => Promise<void> = async () => {};
  readonly #node: WatchedNode;
  readonly #reopening = Promise.withResolvers<string>();
  #state: 'trusting' | 'comparing' | 'stopped' = 'trusting';
  #comparison: Comparison | null = null;
  #loss: Loss | null = null;
  #peers: readonly string[] = [];
  /** The `renewedAt` of this node's last acknowledged renewal. */
  #renewedAt = 0;

  constructor(node: WatchedNode) {
    this.#node = node;
    this.#watch(node.database, (server) => this.#awaitComparison(server));
  }

  /** Resolves with the reason when the node must be closed and started again. */
  get reopening(): Promise<string> {
    return this.#reopening.promise;
  }

  get isComparing(): boolean {
    return this.#state === 'comparing';
  }

  get hasStopped(): boolean {
    return this.#state === 'stopped';
  }

  /** What the next renewal publishes. */
  get entry(): Required<Pick<NodeInfo, 'server' | 'renewedAt'>> {
    const server = this.#comparison?.server ?? this.#node.database.server;
    return { server, renewedAt: Math.max(Date.now(), this.#renewedAt + 1) };
  }

  /** Whether a partition may answer a node that trusts `server`. Clients name none. */
  mayAnswer(server: string = this.#node.database.server): boolean {
    return this.#state === 'trusting' && server === this.#node.database.server;
  }

  /**
   * A region needs no word from the peers, because `checkProgress` keeps a partition with lost
   * commits closed.
   */
  watchRegion(database: Database): void {
    this.#watch(database, async (server, connection) => {
      if (server !== database.server) {
        const entries = await countLostEntries(
          connection,
          this.#node.fleet.name,
          database.acknowledged,
        );
        if (Object.keys(entries).length > 0) this.reportLoss({ server, entries, since: null });
        else database.server = server;
      }
      await this.#awaitComparison(this.#node.database.server);
    });
  }

  /**
   * Runs before each renewal, which would overwrite the last one. Rejects if the node must not
   * renew.
   */
  async check(): Promise<void> {
    if (!this.hasStopped) await this.#compare();
    if (this.#loss !== null) {
      await this.onLoss(this.#loss);
      this.#loss = null;
      this.reopen(
        'PostgreSQL has lost commits (it was restored, or a lagging replica was promoted)',
      );
    }
    this.#throwIfStopped();
  }

  /** Runs after each renewal. */
  applyRoster({ nodes }: Roster): void {
    const { session, database } = this.#node;
    this.#renewedAt = nodes.find((node) => node.session === session)?.renewedAt ?? this.#renewedAt;
    const live = nodes
      .filter((node) => isLive(node) && node.server !== undefined)
      .map((node) => node.session);
    if (this.#state === 'trusting') this.#peers = live;
    const comparison = this.#comparison;
    if (comparison === null || this.hasStopped) return;

    const servers = new Map(nodes.map((node) => [node.session, node.server]));
    comparison.peers = [...new Set([...comparison.peers, ...live])].filter(
      (peer) => servers.get(peer) !== comparison.server,
    );
    if (comparison.peers.length === 0) {
      database.server = comparison.server;
      this.#comparison = null;
      this.#state = 'trusting';
    } else if (
      performance.now() > comparison.deadline ||
      comparison.peers.some((peer) => !servers.has(peer))
    ) {
      this.reopen(
        'PostgreSQL has restarted or failed over, and another node has not confirmed its commits',
      );
    }
  }

  reportLoss(loss: Loss): void {
    if (this.hasStopped) return;
    this.#loss = loss;
    this.#stop();
    void this.#node.renew();
  }

  reopen(reason: string): void {
    this.#stop();
    if (this.#loss === null) {
      this.#reopening.resolve(`${reason}, so this node reopens from the database`);
    }
  }

  #stop(): void {
    this.#state = 'stopped';
    this.#node.stopWork();
  }

  #watch(
    database: Database,
    compare: (server: string, connection: Queryable) => Promise<void>,
  ): void {
    database.watcher = {
      trusts: (server) => this.#state === 'trusting' && server === database.server,
      compare,
      onLostCommits: async (partition) => {
        await this.#node.renew(); // its comparison knows more about the loss
        this.reportLoss({ server: database.server, entries: { [partition]: 1 }, since: null });
      },
    };
  }

  async #compare(): Promise<void> {
    const { database, heartbeatDatabase, fleet, session } = this.#node;
    const [row] = await heartbeatDatabase.query<{ server: string; renewedAt: number | null }>(
      PROBE,
      [fleet.name, session],
    );
    const { server, renewedAt } = row!;
    // Only the newest commits can be lost, so if the last renewal has survived, so have all earlier
    // commits.
    const hasLostRenewal = renewedAt !== null && renewedAt < this.#renewedAt;
    const isCompared = server === (this.isComparing ? this.#comparison?.server : database.server);
    if (this.hasStopped || (isCompared && !hasLostRenewal)) return;

    this.#state = 'comparing';
    const entries = await countLostEntries(heartbeatDatabase, fleet.name, database.acknowledged);
    if (hasLostRenewal || Object.keys(entries).length > 0) {
      this.reportLoss({ server, entries, since: renewedAt });
    } else {
      this.#comparison = {
        server,
        peers: this.#peers,
        deadline: performance.now() + fleet.leaseMs,
      };
    }
  }

  /** Gives up if the database fails again meanwhile. */
  async #awaitComparison(server: string): Promise<void> {
    const { database, fleet } = this.#node;
    const deadline = performance.now() + 2 * fleet.leaseMs;
    if (server !== database.server) await this.#node.renew();
    while (this.isComparing && performance.now() < deadline) {
      await Promise.all([this.#node.renew(), sleep(POLL_MS)]);
    }
    this.#throwIfStopped();
  }

  #throwIfStopped(): void {
    if (this.hasStopped) {
      throw new StoreError('failed', 'this node is reopening from the database: try again');
    }
  }
}
