/**
 * Opens and closes the hosts (partitions) of a cluster node, so that they match the assignment of
 * hosts to nodes that `assignHosts` computes. It acquires the leases of free hosts, and hands over
 * those that are assigned to another node.
 *
 * A `Tenancy` is one period in which this node owns a host, from acquiring its lease to closing it.
 * The *roster* is the cluster's table of nodes and leases, and a *session* is the id of one process
 * lifetime of a node.
 */
import { errorMessage } from '../../../core/kernel/index.ts';
import type { HostCommands } from '../../../platform/host-commands.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import type { Database } from '../../../runtime/postgres/index.ts';
import { describeHostRefusals } from './asker.ts';
import { assignHosts } from './assignment.ts';
import type { ClusterEvent, Labels } from './options.ts';
import { Leases, type Roster } from './roster.ts';
import { type TenancyEnding, Tenancy, type TenancyOptions } from './tenancy.ts';
import type { FleetSettings, LeasedHost, NodeInfo } from './types.ts';

// How long running handlers get when a host moves to balance the load.
export const HANDOVER_MS = 25_000;
/**
 * How long, in lease periods, a node waits before it tries a host again:
 * - `failed`: after the host failed while running.
 * - `refused`: after this node could not open the host.
 * - `unowned`: the cap on either wait while no other node has taken the host.
 */
const RETRY_LEASE_PERIODS = { failed: 1, refused: 60, unowned: 2 };

export interface HolderOptions {
  readonly database: Database;
  readonly cipher: StoreCipher | null;
  readonly fleet: FleetSettings;
  readonly node: Pick<NodeInfo, 'name' | 'session' | 'labels'>;
  hasLease(): boolean;
  emit(
    change: ClusterEvent['change'],
    level: ClusterEvent['level'],
    detail: string,
    host?: string,
  ): void;
  /** Called when a lease was released, or the set of hosts that this node accepts has changed. */
  onChange(): void;
}

/** Why this node does not accept a host for now. `at` is a `performance.now()` time. */
interface HostRejection {
  readonly kind: 'refused' | 'failed';
  readonly error: unknown;
  readonly at: number;
}

export class PartitionHolder {
  readonly #options: HolderOptions;
  readonly #leases: Leases;
  readonly #tenancyOptions: TenancyOptions;
  readonly #hosts = new Map<string, LeasedHost>();
  readonly #tenancies = new Map<
    string,
    { readonly tenancy: Tenancy; readonly done: Promise<void>; isLeaving: boolean }
  >();
  readonly #refusals = new Map<string, HostRejection>();
  #unplaced = new Map<string, string>();
  #noTakeoverUntil = 0;
  #isLeaving = false;

  constructor(options: HolderOptions) {
    const { database, fleet, node } = options;
    this.#options = options;
    this.#leases = new Leases(database, fleet.name, node.session);
    let taskQueue: Promise<unknown> = Promise.resolve();
    this.#tenancyOptions = {
      database,
      cipher: options.cipher,
      hasLease: () => options.hasLease(),
      fleet: fleet.name,
      leases: this.#leases,
      inTurn(task) {
        const running = taskQueue.then(task);
        taskQueue = running.catch(() => {});
        return running;
      },
      onOpened: (host) => options.emit('acquired', 'info', `opened the partition ${host}`, host),
      onNotice: (detail) => options.emit('notice', 'warn', detail),
    };
  }

  get isLeaving(): boolean {
    return this.#isLeaving;
  }

  /**
   * The hosts that this node is willing to own, and its reasons for refusing the others. Both are
   * published in the roster.
   */
  get offer(): Pick<NodeInfo, 'accepts' | 'refuses'> {
    const reasons = [...this.#hosts.values()].map(({ name, labels = {} }) => {
      const refusal = this.#refusals.get(name);
      const problem = refusal && errorMessage(refusal.error);
      return [name, missingLabels(labels, this.#options.node.labels) ?? problem] as const;
    });
    return {
      accepts: reasons.filter(([, why]) => why === undefined).map(([name]) => name),
      refuses: Object.fromEntries(
        reasons.flatMap(([name, why]) => (why === undefined ? [] : [[name, why]])),
      ),
    };
  }

  get open(): string[] {
    return [...this.#tenancies.keys()].filter((host) => this.hostCommands(host) !== null);
  }

  /** One sentence for each host that no node accepts. */
  get unplaced(): string[] {
    return [...this.#unplaced.values()];
  }

  /** The errors of the hosts that this node could not open. */
  get refused(): (readonly [host: string, error: unknown])[] {
    return [...this.#refusals]
      .filter(([, { kind }]) => kind === 'refused')
      .map(([host, { error }]) => [host, error]);
  }

  hostCommands(host: string): HostCommands | null {
    return this.#tenancies.get(host)?.tenancy.commands ?? null;
  }

  async add(hosts: readonly LeasedHost[]): Promise<void> {
    await this.#leases.create(hosts.map(({ name }) => name));
    for (const host of hosts) this.#hosts.set(host.name, host);
  }

  /** Resolves when the hosts that are being opened are open, or have failed. */
  async settled(): Promise<void> {
    await Promise.all([...this.#tenancies.values()].map(({ tenancy }) => tenancy.opened));
  }

  /**
   * Acquires and releases hosts according to a fresh roster. `wasCutOff` is true if this node's
   * previous lease renewal failed or was late.
   */
  applyRoster(roster: Roster, wasCutOff: boolean): void {
    const { node, fleet } = this.#options;
    // After a database outage every lease has expired. Give the other nodes time to renew theirs
    // before taking their hosts.
    if (wasCutOff) this.#noTakeoverUntil = performance.now() + fleet.leaseMs / 2;
    const assignment = assignHosts(roster.nodes, roster.owners);
    for (const { host, node: owner } of roster.owners) {
      const held = this.#tenancies.get(host);
      const session = roster.sessions.get(host);
      const isLeasedHere = session === node.session;
      const isAssignedHere = assignment.get(host) === node.name;
      if (held !== undefined) {
        // The roster was read before this host was acquired, so it says nothing about the current
        // lease.
        if (held.tenancy.acquiredAt > roster.askedAt) continue;
        if (!isLeasedHere) {
          held.tenancy.lose();
        } else if (!isAssignedHere && !held.isLeaving && !this.#isLeaving) {
          held.isLeaving = true;
          held.tenancy.drain(HANDOVER_MS);
        }
      } else if (isAssignedHere && !this.#isLeaving && !this.#refusals.has(host)) {
        // A released lease is free at once. An expired lease, which still names a session, is free
        // only after `#noTakeoverUntil`.
        const isFree =
          owner === null && (session === undefined || performance.now() >= this.#noTakeoverUntil);
        if (isLeasedHere || isFree) this.#acquire(host);
      } else if (isLeasedHere) {
        void this.#release(host);
      }
      this.#expireRefusal(host, owner);
    }
    this.#reportUnplaced(roster, assignment);
  }

  loseAll(): void {
    for (const { tenancy } of this.#tenancies.values()) tenancy.lose();
  }

  /**
   * Releases every host as soon as its handlers have finished, or at once if `timeoutMs` is null.
   * Returns the number of aborted handlers.
   */
  async leave(timeoutMs: number | null): Promise<number> {
    this.#isLeaving = true;
    const all = [...this.#tenancies.values()];
    for (const { tenancy } of all) {
      if (timeoutMs === null) tenancy.close();
      else tenancy.drain(timeoutMs);
    }
    await Promise.all(all.map(({ done }) => done));
    return all.reduce((sum, { tenancy }) => sum + tenancy.unfinished, 0);
  }

  #acquire(host: string): void {
    const tenancy = new Tenancy(this.#hosts.get(host)!, this.#tenancyOptions);
    const done = tenancy.ended.then(async (ending) => {
      this.#recordEnding(host, ending);
      // Release the lease, unless this node never got it (`missed`) or lost it unintentionally
      // (`lost`). A lost lease is left in place, so that this node reopens the host if no other
      // node has taken it.
      if (ending.kind !== 'missed' && ending.kind !== 'lost') await this.#release(host);
      this.#tenancies.delete(host);
    });
    this.#tenancies.set(host, { tenancy, done, isLeaving: false });
  }

  #recordEnding(host: string, ending: TenancyEnding): void {
    const options = this.#options;
    if (ending.kind === 'released') {
      options.emit('released', 'info', `released the partition ${host}`, host);
    }
    if (ending.kind === 'lost') {
      options.emit('released', 'warn', `closed the partition ${host}, whose lease was lost`, host);
    }
    if (!('error' in ending)) return;
    this.#refusals.set(host, { ...ending, at: performance.now() });
    const what =
      ending.kind === 'refused'
        ? `this node cannot open the partition ${host}`
        : `the partition ${host} failed`;
    options.emit('refused', 'error', `${what}: ${errorMessage(ending.error)}`, host);
  }

  async #release(host: string): Promise<void> {
    try {
      await this.#leases.release(host);
      this.#options.onChange();
    } catch {
      // If the release fails, `applyRoster` tries again after the next renewal, or the lease
      // expires.
    }
  }

  #expireRefusal(host: string, owner: string | null): void {
    const refusal = this.#refusals.get(host);
    if (refusal === undefined) return;
    const periods = Math.min(
      RETRY_LEASE_PERIODS[refusal.kind],
      owner === null ? RETRY_LEASE_PERIODS.unowned : Infinity,
    );
    if (performance.now() - refusal.at >= periods * this.#options.fleet.leaseMs) {
      this.#refusals.delete(host);
    }
  }

  #reportUnplaced(roster: Roster, assignment: ReadonlyMap<string, string | null>): void {
    const before = this.#unplaced;
    this.#unplaced = new Map();
    for (const { host, node } of roster.owners) {
      const why =
        node === null && assignment.get(host) === null && !this.#isLeaving
          ? describeHostRefusals(roster, host)
          : null;
      if (why === null) continue;
      const detail = `no node can hold the partition ${host}, so its messages wait (${why})`;
      this.#unplaced.set(host, detail);
      if (!before.has(host)) this.#options.emit('unplaced', 'warn', detail, host);
    }
  }
}

function missingLabels(required: Labels, labels: Labels): string | undefined {
  const missing = Object.entries(required).filter(([name, value]) => labels[name] !== value);
  return missing.length === 0
    ? undefined
    : `it lacks the label ${missing.map((pair) => pair.join('=')).join(' and ')}`;
}
