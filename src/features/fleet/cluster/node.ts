/**
 * A node of a cluster. It renews the lease that keeps it in the cluster (`Heartbeat`), owns its
 * share of the fleet's partitions (`PartitionHolder`), and sends control requests (`Asker`) and
 * answers them. The code calls a partition a *host*. The *roster* is the table of nodes and host
 * owners in PostgreSQL, and a *session* is the id of one process lifetime of a node.
 */
import { hostname } from 'node:os';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { HostCommands } from '../../../platform/host-commands.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import type { ControlAnswer, ControlRequest } from '../../../runtime/embedded/index.ts';
import type { Database } from '../../../runtime/postgres/index.ts';
import { clockProblem } from './admission.ts';
import { Asker, type EnvelopeTransport, type Envelope, MESSAGE_BYTES_MAX } from './asker.ts';
import { FORMAT } from './format.ts';
import { Heartbeat } from './heartbeat.ts';
import { PartitionHolder } from './partition-holder.ts';
import type { Messenger, NatsMessenger } from './messenger.ts';
import type { ClusterEvent, Labels } from './options.ts';
import { RollbackWatch } from './rollback-watch.ts';
import { isLive, type NodeEntry, removeNode, type Roster } from './roster.ts';
import type { AskOptions, AskTarget, ClusterNode, ClusterView, FleetSettings } from './types.ts';
import type { HostOwner, LeasedHost, NodeInfo, NodeMonitor } from './types.ts';

/**
 * The timeout of a `wake` request, which asks another node to renew its lease and read the roster
 * now.
 */
const WAKE_MS = 1000;

export interface NodeParts {
  readonly name: string;
  readonly session: string;
  readonly home: string;
  readonly labels: Labels;
  readonly fleet: FleetSettings;
  readonly database: Database;
  readonly heartbeatDatabase: Database;
  readonly nats: NatsMessenger | null;
  /** Goes through PostgreSQL. Two nodes use it unless both have NATS. */
  readonly mail: Messenger;
  readonly cipher: StoreCipher | null;
  readonly spiffeId: string | null;
  readonly onEvent: (event: ClusterEvent) => void;
  /** Called if the node cannot continue. It has closed its hosts, and the caller must close it. */
  readonly onFailed: (error: Error) => void;
  /** Closes the connections and the socket. */
  readonly disconnect: () => Promise<void>;
}

export class Node implements ClusterNode {
  readonly name: string;
  readonly session: string;
  readonly home: string;
  readonly labels: Labels;
  readonly fleet: FleetSettings;
  readonly database: Database;
  readonly watch: RollbackWatch;
  /** The lease is renewed only if this resolves. */
  beforeRenewal: (() => Promise<void>) | undefined;
  readonly #parts: NodeParts;
  readonly #asker: Asker;
  readonly #holder: PartitionHolder;
  readonly #heartbeat: Heartbeat;
  readonly #commandSets = new Set<HostCommands>();
  readonly #listeners = new Set<(view: ClusterView) => void>();
  readonly #monitors: NodeMonitor[] = [];
  readonly #counts = { acquired: 0, 'lease-lost': 0 };
  #sector: Pick<NodeInfo, 'isSector'> = {};
  #announcing: Promise<unknown> | null = null;
  /** The current problems that have already been logged. */
  #warned: readonly string[] = [];
  #closing: Promise<void> | null = null;

  /** The node must already be in the roster. */
  constructor(parts: NodeParts, roster: Roster) {
    const { name, session, fleet, database, nats } = parts;
    this.name = name;
    this.session = session;
    this.home = parts.home;
    this.labels = parts.labels;
    this.fleet = fleet;
    this.database = database;
    this.#parts = parts;
    const transport: EnvelopeTransport = async (node, envelope, signal) => {
      if (node.session === session) return this.receive(envelope);
      // The server can change between two attempts to send one envelope.
      return this.#messengerFor(node).send(
        node,
        `{"server":"${database.server}",${envelope.slice(1)}`,
        signal,
      );
    };
    this.watch = new RollbackWatch(this);
    this.#asker = new Asker(database, fleet, roster, transport, () => nats?.problem ?? null);
    this.#holder = new PartitionHolder({
      database,
      fleet,
      node: parts,
      cipher: parts.cipher,
      hasLease: () => this.hasLease,
      emit: (change, level, detail, host) => this.emit(change, level, detail, host),
      onChange: () => void this.announce(),
    });
    this.#heartbeat = new Heartbeat({
      database: parts.heartbeatDatabase,
      fleet,
      entry: () => ({
        ...initialNodeEntry(parts),
        ...this.#holder.offer,
        ...this.#sector,
        ...this.watch.entry,
        state: this.#holder.isLeaving ? 'draining' : 'up',
      }),
      beforeRenewal: () => this.watch.check().then(this.beforeRenewal),
      onRenewed: (renewed, wasCutOff) => this.#applyRenewal(renewed, wasCutOff),
      onLost: (why) => {
        this.#holder.loseAll();
        this.emit(
          'lease-lost',
          'warn',
          `the node stops its work until it can renew its lease: ${why}`,
        );
      },
      onRegained: () => {
        // End stalled database calls: a partition cannot reopen while its last commit is pending.
        database.dropOverdue();
        this.emit('lease-renewed', 'info', 'the node has renewed its lease');
      },
      onReplaced: () => {
        this.#holder.loseAll();
        parts.onFailed(
          new SkeinError(
            'duplicate-node',
            `another process has joined as the node ${name}, so this one stops`,
          ),
        );
      },
    });
    this.serve({
      ping: async () => ({ ok: true }),
      wake: async () => (void this.#heartbeat.renew(), { ok: true }),
    });
  }

  get heartbeatDatabase(): Database {
    return this.#parts.heartbeatDatabase;
  }

  get hasLease(): boolean {
    return this.#heartbeat.hasLease && !this.watch.hasStopped;
  }

  get view(): ClusterView {
    return this.#asker.roster;
  }

  async nodes(): Promise<readonly NodeInfo[]> {
    return (await this.#asker.read()).nodes;
  }

  async cipher(): Promise<StoreCipher | null> {
    await this.#parts.cipher?.refresh();
    return this.#parts.cipher;
  }

  async owners(): Promise<readonly HostOwner[]> {
    return (await this.#asker.read()).owners;
  }

  ask(target: AskTarget, request: ControlRequest, options?: AskOptions): Promise<ControlAnswer> {
    return this.#asker.ask(target, request, options);
  }

  serve(commands: HostCommands): () => void {
    this.#commandSets.add(commands);
    return () => void this.#commandSets.delete(commands);
  }

  holds(host: string): boolean {
    return this.hasLease && this.#holder.hostCommands(host) !== null;
  }

  /**
   * Offers to own these hosts, and opens those that are assigned to this node. If a host cannot be
   * opened and no other node could take it, throws that host's error.
   */
  async hold(hosts: readonly LeasedHost[]): Promise<void> {
    await this.#holder.add(hosts);
    await this.announce();
    await this.#holder.settled();
    await this.renew();
    const [refused] = this.#holder.refused;
    if (refused !== undefined && this.#otherLiveNodes().length === 0) throw refused[1];
  }

  renew(): Promise<void> {
    return this.#heartbeat.renew();
  }

  stopWork(): void {
    this.#holder.loseAll();
    void this.watch.reopening.then(() => this.#asker.close());
  }

  /**
   * Publishes this node's row in the roster, and asks the other nodes to read it now instead of at
   * their next renewal.
   */
  announce(): Promise<unknown> {
    return (this.#announcing = this.renew().then(() => {
      for (const { name } of this.#otherLiveNodes()) {
        this.ask({ node: name }, { verb: 'wake' }, { timeoutMs: WAKE_MS }).catch(() => {});
      }
    }));
  }

  /**
   * Publishes whether this node runs a sector coordinator, the part of the mesh that manages the
   * node's members.
   */
  setSector(isSector: boolean): Promise<unknown> {
    this.#sector = isSector ? { isSector } : {};
    return this.announce();
  }

  /** Sends JSON to another node's `receivePosts`: at most once, in order, and without waiting. */
  post(session: string, message: unknown): void {
    const node = this.view.nodes.find((one) => one.session === session);
    if (node !== undefined) {
      this.#messengerFor(node).post(session, this.session, JSON.stringify(message));
    }
  }

  /**
   * Subscribes to the messages that other nodes send with `post`. `from` is the sender's session.
   */
  receivePosts(onPost: (message: unknown, from: string) => void): void {
    for (const messenger of [this.#parts.nats, this.#parts.mail]) {
      messenger?.receive(this.session, (text, from) => onPost(JSON.parse(text), from));
    }
  }

  onRenewed(listener: (view: ClusterView) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  monitor(source: NodeMonitor): void {
    this.#monitors.push(source);
  }

  report(level: ClusterEvent['level'], detail: string): void {
    this.emit('notice', level, detail);
  }

  emit(
    change: ClusterEvent['change'],
    level: ClusterEvent['level'],
    detail: string,
    host?: string,
  ): void {
    // Every service is failing for the one reason that the reopening reports.
    if (this.watch.hasStopped) return;
    if (change === 'acquired' || change === 'lease-lost') this.#counts[change] += 1;
    this.#parts.onEvent({
      kind: 'cluster',
      change,
      level,
      node: this.name,
      ...(host === undefined ? {} : { host }),
      detail,
    });
  }

  notReady(): string[] {
    const lease = this.hasLease
      ? []
      : [`the node has no lease: ${this.#heartbeat.failure ?? 'it was not renewed in time'}`];
    return [
      ...(this.#holder.isLeaving ? ['the node is stopping'] : lease),
      ...this.#monitors.flatMap((one) => one.notReady?.() ?? []),
    ];
  }

  /**
   * The problems that do not stop this node from working. They include the hosts that no node is
   * willing to own (`unplaced`).
   */
  degraded(): string[] {
    const refused = this.#holder.refused.map(
      ([host, error]) => `this node cannot open ${host}: ${errorMessage(error)}`,
    );
    return [
      ...this.#problems(),
      ...this.#holder.unplaced,
      ...refused,
      ...this.#monitors.flatMap((one) => one.degraded?.() ?? []),
    ];
  }

  metrics(): ReturnType<NonNullable<NodeMonitor['metrics']>> {
    const { nodes, owners, skewMs } = this.#asker.roster;
    const { nats } = this.#parts;
    const own = {
      nodes: nodes.filter(isLive).length,
      partitions_held: this.#holder.open.length,
      partitions_unowned: owners.filter(({ node }) => node === null).length,
      partitions_acquired_total: this.#counts.acquired,
      lease_held: Number(this.hasLease),
      leases_lost_total: this.#counts['lease-lost'],
      ...(nats !== null && { nats_connected: Number(nats.downMs === null) }),
      clock_skew_ms: skewMs,
    };
    return [
      ...Object.entries(own).map(([name, value]) => ({
        metric: `skein_cluster_${name}`,
        labels: '',
        value,
      })),
      ...this.#monitors.flatMap((one) => one.metrics?.() ?? []),
    ];
  }

  /**
   * Answers a JSON-encoded request, which is addressed to one of this node's hosts or, without
   * `host`, to the node itself.
   */
  async receive(envelope: string): Promise<string> {
    const { host, server, request } = JSON.parse(envelope) as Envelope;
    if (host !== undefined && !this.watch.mayAnswer(server)) return 'null';
    const text = JSON.stringify(
      await (host === undefined ? this.answer(request) : this.#answerFor(host, request)),
    );
    if (Buffer.byteLength(text) <= MESSAGE_BYTES_MAX) return text;
    return JSON.stringify({
      ok: false,
      detail: `the answer to ${request.verb} exceeds the limit of 16 MiB`,
    });
  }

  /** Runs a command of the node itself. */
  answer(request: ControlRequest): Promise<ControlAnswer> {
    return runCommand(
      [...this.#commandSets].findLast((commands) => Object.hasOwn(commands, request.verb)) ?? {},
      request,
    );
  }

  /**
   * Hands the node's hosts to the other nodes, each as soon as its running handlers have finished.
   * Returns the number of aborted handlers.
   */
  drain(timeoutMs: number | null): Promise<number> {
    const leaving = this.#holder.leave(timeoutMs);
    void this.announce();
    return leaving;
  }

  close(): Promise<void> {
    return (this.#closing ??= (async () => {
      await this.drain(null);
      await this.#announcing;
      await this.#heartbeat.stop();
      await this.#parts.mail.close(); // its last answers need the database
      // If removing the row fails, the lease expires by itself.
      await removeNode(this.#parts.heartbeatDatabase, this.fleet.name, this.session).catch(
        () => {},
      );
      this.#asker.close();
      await this.#parts.disconnect();
    })());
  }

  /**
   * Runs a command of a host. Returns null if this node does not own the host or lost it meanwhile,
   * so that the caller retries with the next owner.
   */
  async #answerFor(host: string, request: ControlRequest): Promise<ControlAnswer | null> {
    if (!this.holds(host)) return null;
    const commands = this.#holder.hostCommands(host)!;
    const answer = await runCommand(commands, request);
    const hasFailed = !answer.ok || 'error' in answer;
    return hasFailed && this.#holder.hostCommands(host) !== commands ? null : answer;
  }

  /**
   * Applies the roster after a lease renewal. `wasCutOff` is true if the previous renewal failed or
   * was late.
   */
  #applyRenewal(roster: Roster, wasCutOff: boolean): void {
    this.#asker.updateRoster(roster);
    this.watch.applyRoster(roster);
    if (this.watch.hasStopped) return;
    this.#holder.applyRoster(roster, wasCutOff);
    const problems = this.#problems();
    for (const problem of problems) {
      if (!this.#warned.includes(withoutNumbers(problem))) this.report('warn', problem);
    }
    this.#warned = problems.map(withoutNumbers);
    for (const listener of this.#listeners) {
      try {
        listener(roster);
      } catch (error) {
        this.report('error', errorMessage(error));
      }
    }
  }

  #messengerFor(node: NodeInfo): Messenger {
    const { nats, mail } = this.#parts;
    return nats === null || node.nats === 'none' ? mail : nats;
  }

  #problems(): string[] {
    return [this.#parts.nats?.problem ?? null, clockProblem(this.#asker.roster)].filter(
      (one) => one !== null,
    );
  }

  #otherLiveNodes(): NodeInfo[] {
    return this.view.nodes.filter((node) => isLive(node) && node.session !== this.session);
  }
}

/**
 * The roster row of a node that offers no hosts yet. `accepts` will list the hosts that the node
 * can own, and `refuses` its reason for each of the others.
 */
export function initialNodeEntry(
  parts: Pick<NodeParts, 'name' | 'session' | 'home' | 'labels' | 'fleet' | 'nats' | 'spiffeId'>,
): NodeEntry {
  const { name, session, home, labels, fleet, nats: messenger, spiffeId } = parts;
  const identity = spiffeId === null ? {} : { spiffeId };
  const nats =
    messenger === null ? 'none' : (messenger.downMs ?? 0) >= fleet.leaseMs / 2 ? 'down' : 'up';
  return {
    name,
    session,
    state: 'up',
    labels,
    ...identity,
    machine: hostname(),
    home,
    pid: process.pid,
    nats,
    format: FORMAT,
    accepts: [],
    refuses: {},
  };
}

async function runCommand(commands: HostCommands, request: ControlRequest): Promise<ControlAnswer> {
  if (!Object.hasOwn(commands, request.verb)) {
    return { ok: false, detail: `unknown command ${request.verb}` };
  }
  try {
    return await commands[request.verb]!(request);
  } catch (error) {
    return { ok: false, detail: errorMessage(error) };
  }
}

/**
 * Strips the numbers from a problem's description, since they change from one renewal to the next.
 */
function withoutNumbers(problem: string): string {
  return problem.replaceAll(/\d+/g, '');
}
