/**
 * Runs the mesh in the process of an embedded fleet or a cluster node. It drives `Coordinator`, the
 * state machine for this process's members (its sector), and performs that machine's effects. In a
 * cluster, one elected root coordinates all sectors.
 *
 * - A *member host* runs a group of members, and exchanges protocol messages (*frames*) with the
 *   coordinator. It is not an actor host. Each acting agent has one, and so does each process that
 *   joined over the member socket.
 * - An *acting* agent is a fleet agent that takes part in coordinated actions, as opposed to one
 *   that only handles messages.
 * - A *survey* is a query about members. It can also *quarantine* them, which excludes them from
 *   new operations, or *heal* them, which ends the quarantine.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  canonicalJson,
  ClosedError,
  errorMessage,
  sha256Hex,
  SkeinError,
  StorageError,
  TimeoutError,
  InvalidOptionError,
} from '../../../core/kernel/index.ts';
import type { Telemetry } from '../../../core/ports/index.ts';
import type { Metrics } from '../../../runtime/embedded/metrics.ts';
import type * as protocol from './core/index.ts';
import { Coordinator, meshHealth } from './core/index.ts';
import type { KeyRegistry } from '../keys/registry.ts';
import { SectorKeys } from '../keys/sector-keys.ts';
import { isTokenId } from '../keys/token-ids.ts';
import type { MeshAccounts } from './accounts.ts';
import { type AgentHost, hostAgent } from './agent-host.ts';
import { type MeshClock, systemClock } from './alarm.ts';
import type { Answerers } from './gather/answerers.ts';
import type { CascadeListing } from './cascade.ts';
import { CatchUp } from './catch-up.ts';
import { type ConflictOptions, Conflicts } from './conflicts.ts';
import { Contradictions } from './contradictions.ts';
import { CurrentValues } from './current-values.ts';
import { Driver } from './driver.ts';
import { Enrolment } from './members/enrolment.ts';
import { type MemberTask, MemberGuard, type Veto } from './guard.ts';
import type { MeshLink } from './link.ts';
import { FunctionMembers } from './members/function-members.ts';
import { commitsMax } from './members/function-requests.ts';
import { MemberConnection, type MemberSocket, type Relayed } from './members/member-connection.ts';
import {
  AGENT_LABEL,
  byName,
  HOST_LABEL,
  publicMembers,
  RESULTS_LABEL,
} from './members/member-info.ts';
import { countResult } from './metrics.ts';
import { hasOperationLog, type OperationLog, openOperationLog } from './operation-log.ts';
import { type CheckMemberToken, RemoteMembers } from './members/remote-members.ts';
import { pickScope } from './requests.ts';
import { Newcomers } from './routing/probation.ts';
import { memberWithHours } from './routing/routing-rules.ts';
import type { Calibration } from './routing/routing-types.ts';
import type { AttachedHost, HostLink, Sector } from './sector.ts';
import { redactReason, storeWithoutReasons } from './stored-reasons.ts';
import type { ActResult, MeshMember } from './types.ts';

const ROOT_WAIT_MS = 60_000;
const ROOT_POLL_MS = 20;

export interface MeshNodeOptions extends ConflictOptions {
  readonly home: string;
  /** The connection to the rest of the cluster. Absent in an embedded fleet. */
  readonly link?: MeshLink | undefined;
  readonly clock?: MeshClock | undefined;
  readonly telemetry: Metrics;
  readonly checkMemberToken: CheckMemberToken;
}

type SurveyMode = Partial<Omit<protocol.SurveyRequest, 'type' | 'query' | 'selection'>>;

/** An action in progress. `digest` is the hash of its contract type and payload. */
interface OpenAct extends PromiseWithResolvers<ActResult> {
  readonly digest: string;
  readonly request: protocol.ActRequest;
  readonly startedAt: number;
  isCancelled: boolean;
  /** Receives the coordinator's answer. */
  answer?: PromiseWithResolvers<ActResult>;
}

export class MeshNode implements Sector {
  readonly clock: MeshClock;
  readonly guard: MemberGuard;
  readonly labels: Sector['labels'];
  readonly agents: readonly string[];
  readonly warn: Sector['warn'];
  readonly spending: MeshAccounts;
  readonly keys: SectorKeys;
  readonly enrolment: Enrolment;
  readonly functions: FunctionMembers;
  readonly telemetry: Telemetry;
  readonly #conflicts: Conflicts;
  readonly #contradictions: Contradictions;
  readonly #values: CurrentValues;
  readonly #catchUp: CatchUp;
  readonly #options: MeshNodeOptions;
  readonly #coordinator: Coordinator;
  readonly #driver: Driver<protocol.CoordinatorInput, protocol.CoordinatorEffect>;
  readonly #hosts = new Map<string, AttachedHost>();
  readonly #agentHosts: AgentHost[] = [];
  readonly #connections = new Set<MemberConnection>();
  readonly #remoteMembers: RemoteMembers;
  readonly #acts = new Map<string, OpenAct>();
  readonly #surveys = new Map<number, PromiseWithResolvers<protocol.SurveyAnswer>>();
  /**
   * Maps each member that `answerers.list` has returned to the connection through which it is
   * called.
   */
  readonly #connectionByMember = new WeakMap<MeshMember, MemberConnection | undefined>();
  readonly #resultsByMember = new WeakMap<MeshMember, string | undefined>();
  #veto: { readonly id: string; readonly of: Veto } | null = null;
  #log: Promise<OperationLog> | null = null;
  #lastId = 0;
  #closedError: ClosedError | null = null;

  constructor(
    options: MeshNodeOptions,
    warn: Sector['warn'],
    spending: MeshAccounts,
    registry: KeyRegistry,
  ) {
    const { definition, home, link } = options;
    this.#options = options;
    this.warn = warn;
    this.spending = spending;
    this.clock = options.clock ?? systemClock();
    this.guard = new MemberGuard(definition, home, () => link?.hasLease() ?? true);
    this.labels = link?.labels ?? {};
    this.agents = definition.agents.map(({ plan }) => plan.name);
    this.#remoteMembers = new RemoteMembers(options.checkMemberToken, warn, async (members) => {
      if (link === undefined || members.length === 0) return [];
      return (
        await this.#survey({ members }, { claimedBy: link.node, isRefusable: true })
      ).members.map(({ name }) => name);
    });
    const newcomers = new Newcomers(registry.state);
    this.#coordinator = new Coordinator({
      incarnation: randomUUID(),
      node: link?.node ?? 'local',
      hasRoot: link !== undefined,
      redactReason,
      screen: (host, name) => {
        this.#wakeCatchUp();
        return this.keys.screen(this.#hosts.get(host)?.holder, name);
      },
      probationUntil: (name) => newcomers.probationUntil(name),
      enrolled: (selection) => this.enrolment.select(selection),
      holds: (type, members) => this.#catchUp.holds(type, members),
      busyMs: () => performance.eventLoopUtilization().active,
      functionsMax: commitsMax,
      duplicates: () => this.#remoteMembers.duplicates(),
    });
    this.enrolment = new Enrolment(registry, link, this.#coordinator, (selection, mode) =>
      this.#survey(selection, mode),
    );
    this.#values = new CurrentValues({
      store: async () =>
        link === undefined && this.#log === null ? null : (await this.#store()).values(),
      records: (id) => this.storeParts(id, {}),
      isAbandoned: (id) => link === undefined && !this.isOpen(id),
      now: this.clock,
    });
    this.#catchUp = new CatchUp({
      values: this.#values,
      coordinator: this.#coordinator,
      guard: this.guard,
      accounts: spending,
      act: (request) => this.act(request, true),
      onProgress: () => this.#driver.wake(),
      now: this.clock,
      warn,
    });
    this.#driver = new Driver(this.#coordinator, this.clock, (effect) => this.#perform(effect));
    this.keys = new SectorKeys(registry, {
      fleet: definition.name,
      accounts: spending,
      warn,
      handle: (input) => this.#driver.handle(input),
      hasRun: (run) => this.#coordinator.hasRun(run),
      holderOf: (name) => this.#hosts.get(this.#coordinator.hostOf(name) ?? '')?.holder,
      findConnected: async (members) =>
        (await this.#survey({ members })).members.map(({ name }) => name),
    });
    this.telemetry = options.telemetry;
    this.#conflicts = new Conflicts(this, this.#coordinator, options);
    options.telemetry.gauges(() => this.#conflicts.gauges());
    this.#contradictions = new Contradictions(
      this,
      `sector/${link?.node ?? 'local'}`,
      (conflict) => {
        const quarantine = { name: conflict.member, reason: conflict.detail, conflict };
        this.#driver.handle({ type: 'isolate', ...quarantine });
        this.#perform({ type: 'quarantined', ...quarantine });
      },
    );
    this.functions = new FunctionMembers(this, this.#remoteMembers);
    registry.onChange((_names, keys) => {
      if (keys.some(isTokenId)) {
        for (const connection of this.#connections) connection.endIfTokenRevoked();
      }
    });
  }

  /** Resolves once the acting agents of this node, and the functions that it calls, are members. */
  async start(): Promise<void> {
    const { definition, home, link } = this.#options;
    const onRestored = (record: protocol.SectorRecord | null): void =>
      this.#driver.handle({ type: 'restore', record });
    if (link === undefined) {
      onRestored(
        hasOperationLog(definition, home) ? await (await this.#openLog()).loadSector() : null,
      );
    }
    await link?.start({
      onRestored,
      onFrame: (frame) => this.#driver.handle({ type: 'root-frame', frame }),
      onRootChanged: () => this.#driver.handle({ type: 'root-changed' }),
      setRoot: (isRoot) => this.functions.setRoot(isRoot && this.#closedError === null),
      refreshValues: () => this.#refreshValues(),
      enrolled: (selection) => this.enrolment.select(selection),
      refreshEnrolled: () => this.keys.registry.refresh(),
    });
    await this.#refreshValues().catch(() => this.#catchUp.wake());
    for (const { plan, acting } of definition.agents) {
      const isPlaced = Object.entries(acting?.placement ?? {}).every(
        ([key, value]) => link === undefined || link.labels[key] === value,
      );
      if (acting !== undefined && isPlaced) {
        this.#agentHosts.push(hostAgent(this, plan.name, acting, link?.node ?? null));
      }
    }
    if (link === undefined) this.functions.setRoot(true);
    await Promise.all(this.#agentHosts.map(({ joined }) => joined));
    await this.functions.joined();
    this.#conflicts.wake();
  }

  attach(attached: AttachedHost): HostLink {
    const host = String(++this.#lastId);
    const { isDirect = false } = attached;
    this.#hosts.set(host, attached);
    return {
      send: (frame) =>
        void (
          this.#hosts.has(host) &&
          this.#driver.handle({ type: 'host-frame', host, frame, isDirect })
        ),
      measured: (path) =>
        void (this.#hosts.has(host) && this.#driver.handle({ type: 'host-measured', host, path })),
      detach: () =>
        void (this.#hosts.delete(host) && this.#driver.handle({ type: 'host-closed', host })),
    };
  }

  /**
   * Serves a process that has connected to the member socket. From then on, `guard` also
   * acknowledges halts that name a joined member.
   */
  accept(socket: MemberSocket, relayed?: Relayed): void {
    if (socket.destroyed) return;
    // A member without `AGENT_LABEL` is no instance of a fleet agent, so it has joined from another
    // process.
    this.guard.acknowledgeFor(
      (name) =>
        this.#coordinator
          .members({ members: [name] }, this.clock())
          .some(({ labels }) => !(AGENT_LABEL in labels)),
      () => this.#remoteMembers.longestLeaseMs(),
    );
    const connection = new MemberConnection(socket, this, this.#remoteMembers, relayed);
    this.#connections.add(connection);
    socket.once('close', () => this.#connections.delete(connection));
  }

  /**
   * Starts a coordinated action. A repeat of a request that is still in progress shares its result.
   * `local` limits the action to this node's members.
   */
  act(request: protocol.ActRequest, local: boolean): Promise<ActResult> {
    const { id } = request;
    const json = canonicalJson([request.action, request.payload]);
    const digest = sha256Hex(json);
    const open = this.#acts.get(id);
    if (open !== undefined && open.digest !== digest) {
      throw new SkeinError(
        'conflict',
        `the idempotency key ${id} belongs to an operation with another action or payload`,
      );
    }
    if (open !== undefined) return open.promise;
    if (this.#closedError !== null) throw this.#closedError;
    const act: OpenAct = {
      ...Promise.withResolvers<ActResult>(),
      digest,
      request,
      startedAt: Date.now(),
      isCancelled: false,
    };
    this.#acts.set(id, act);
    this.#run({ ...request, sizeKiB: Math.floor(json.length / 1_024) }, local, act).then(
      (result) => this.#endAct(id)?.resolve(result),
      (error: unknown) => this.#endAct(id)?.reject(error),
    );
    return act.promise;
  }

  /** Deletes the current values of a contract, and resolves with the ids of their actions. */
  async clear(type: string): Promise<string[]> {
    const ids = await this.#values.clear(type, async ({ id, key }) => {
      await this.spending
        .record({ operation: id, part: 'cleared', action: type }, `cleared/${key}`)
        .catch((cause: unknown) => {
          throw new StorageError(
            `the current value of ${type} was not cleared, because the ledger is unavailable`,
            { cause },
          );
        });
    });
    await this.#shareValues();
    return ids;
  }

  calibrate({ names }: Calibration): void {
    this.#driver.handle({ type: 'calibrate', names });
  }

  isOpen(id: string): boolean {
    return this.#acts.has(id);
  }

  /** Whether an `act` with this id would join or repeat an earlier one. */
  async hasBegun(id: string): Promise<boolean> {
    return (
      this.isOpen(id) ||
      Object.values(await (await this.#store()).store(id, {})).some((part) => part !== undefined)
    );
  }

  /**
   * Writes the given parts of an operation that are not stored yet, and resolves with all its
   * stored parts.
   */
  async storeParts(
    id: string,
    records: protocol.OperationRecords,
  ): Promise<protocol.OperationRecords> {
    return (await this.#store()).store(id, records);
  }

  cancel(id: string): void {
    const open = this.#acts.get(id);
    if (open !== undefined) open.isCancelled = true;
    this.#driver.handle({ type: 'cancel', id });
  }

  /**
   * Stops the operation `id`. An action is aborted unless it is already decided. A gather's
   * unanswered calls on this node fail.
   */
  stop(id: string, reason: string): void {
    this.#driver.handle({ type: 'stop', id, reason });
    for (const connection of this.#connections) connection.failCalls(id, reason);
  }

  /** With `action`, lists only the members that act on it, and does not look up their keys. */
  async members(action?: string): Promise<MeshMember[]> {
    const { definition, link } = this.#options;
    const { members } = await this.#survey(action === undefined ? {} : { action }, {
      grouped: true,
    });
    const others = members.flatMap((info) => publicMembers(info, link !== undefined));
    if (action !== undefined) return others.toSorted(byName);
    // The members can be listed during an outage of the database.
    await this.keys.registry.refresh().catch(() => {});
    const { state } = this.keys.registry;
    const handling = definition.agents.flatMap((agent) =>
      agent.acting === undefined ? [memberWithHours(agent, state.routing)] : [],
    );
    const withKey = (member: MeshMember): MeshMember => {
      const key = state.names.get(member.name)?.key;
      if (key === undefined || state.ended.has(key)) return member;
      const url = state.enrolmentOf(member.name)?.endpoint?.url;
      return url === undefined ? { ...member, key } : { ...member, url };
    };
    return [...handling, ...others].map(withKey).toSorted(byName);
  }

  /** Lists only the members by which a cascade plans its phases. */
  async outline(
    action: string,
    labels: protocol.MemberScope['labels'] = {},
  ): Promise<CascadeListing> {
    const { link } = this.#options;
    const { members } = await this.#survey({ action, labels }, { outline: true });
    return {
      outline: members.flatMap((info) => publicMembers(info, link !== undefined)).toSorted(byName),
    };
  }

  /** Heals or quarantines members. Resolves with the names of those whose state has changed. */
  async change(
    how: 'heal' | 'quarantine',
    names: readonly string[] | undefined,
  ): Promise<string[]> {
    const selection =
      names === undefined ? {} : { members: await this.#expandAgentNames(names, false) };
    const { members, sectors = [] } = await this.#survey(selection, { [how]: true });
    const failed = sectors.find(({ storeError }) => storeError !== undefined);
    if (failed !== undefined) {
      throw new StorageError(
        `the ${how} is in force, but ${failed.name} could not store it and keeps trying: ${failed.storeError}`,
      );
    }
    // `absent` lists quarantined members that are not connected at the moment.
    const changed = [
      ...members.map(({ name }) => name),
      ...sectors.flatMap(({ absent = [] }) => absent),
    ];
    // A member with a key may move to another node, so its quarantine is also kept in the key
    // registry.
    const { registry } = this.keys;
    if (how === 'quarantine') await registry.quarantine(changed, 'an operator quarantined it');
    const shared = new Set(
      how === 'heal' ? await registry.heal(names && [...names, ...changed]) : [],
    );
    return [...changed.filter((name) => !shared.has(name)), ...shared].toSorted();
  }

  /** Replaces open conflicts of this node, or ends them and their members' quarantines. */
  updateConflicts(conflicts: readonly protocol.MemberConflict[], isResolved: boolean): void {
    this.#driver.handle({ type: 'update-conflicts', conflicts, isResolved });
    if (isResolved) this.#wakeCatchUp();
  }

  /**
   * `summaries` adds the health of each cluster, the members that are away and the current values.
   */
  async status(summaries = true): Promise<protocol.MeshHealth> {
    const { members, sectors: reported = [] } = await this.#survey({}, { health: true, summaries });
    // A quarantine in the key registry belongs to no sector, so the members that are not connected
    // are listed under this one.
    const shared = this.keys.registry.quarantined();
    const connected = new Set(shared.length === 0 ? [] : await this.keys.findConnected(shared));
    const sectors = reported.map((sector) =>
      sector.name === `sector/${this.#options.link?.node ?? 'local'}` && shared.length > 0
        ? {
            ...sector,
            absent: [
              ...new Set([
                ...(sector.absent ?? []),
                ...shared.filter((name) => !connected.has(name)),
              ]),
            ],
          }
        : sector,
    );
    const conflicts = members
      .flatMap(({ conflict }) => conflict ?? [])
      .toSorted((a, b) => b.priority - a.priority || a.at - b.at);
    const details = summaries && {
      away: await this.enrolment.findAway({}),
      current: this.#values.describe(),
    };
    return { ...meshHealth(sectors), sectors: sectors.toSorted(byName), conflicts, ...details };
  }

  /**
   * What a gather needs from this node: `list` finds the joined members that answer a contract
   * type, `call` asks one of them, and `record` tells the coordinator which calls succeeded or
   * failed.
   */
  readonly answerers: Answerers = {
    judge: async (request, answers, compared) => {
      for (const [name, isValid] of answers) this.keys.judge(name, request.type, isValid);
      this.#contradictions.judge(request, compared);
    },
    record: (calls) => this.#driver.handle({ type: 'answered', calls }),
    list: async (type, selector) => {
      const connections = new Map([...this.#connections].map((one) => [one.id, one]));
      return this.#coordinator
        .groups(selector, this.clock())
        .flatMap((info) => {
          // Only joined members that answer gathers have this label. Its value is the id of their
          // connection.
          if (info.labels[HOST_LABEL] === undefined) return [];
          const members = publicMembers(info, this.#options.link !== undefined);
          for (const member of members) {
            this.#connectionByMember.set(member, connections.get(info.labels[HOST_LABEL]));
          }
          for (const member of members) {
            this.#resultsByMember.set(member, info.labels[RESULTS_LABEL]);
          }
          return members[0]!.offers.includes(type) ? members : [];
        })
        .toSorted(byName);
    },
    declares: async (member, resultHash) =>
      this.#resultsByMember.get(member)?.split(' ').includes(resultHash) === true,
    call: async (member, type, payload, options) => {
      const connection = this.#connectionByMember.get(member);
      if (connection === undefined || !this.#connections.has(connection)) {
        throw new Error('its process has left the mesh');
      }
      const task = { id: options.id, type, payload };
      const veto = this.#vetoInThisTick(task)(member.name);
      if (veto !== null) throw new Error(veto);
      options.signal.throwIfAborted();
      return connection.ask(member.name, task, options);
    },
  };

  /**
   * Starts no more deliveries, and resolves when the operations that were started here have ended.
   */
  async idle(): Promise<void> {
    this.#catchUp.stop();
    this.#conflicts.stop();
    await Promise.allSettled([...this.#acts.values()].map(({ promise }) => promise));
  }

  /**
   * Resolves when the store is closed. The result holds a second promise, `aborted`, which resolves
   * when the agents have aborted the actions that they had prepared.
   */
  async close(): Promise<{ readonly aborted: Promise<unknown> }> {
    this.#closedError ??= new ClosedError(`the fleet ${this.#options.definition.name} is closed`);
    this.#catchUp.stop();
    this.#conflicts.stop();
    this.functions.setRoot(false);
    const aborted = Promise.all(this.#agentHosts.map((host) => host.close()));
    if (this.#coordinator.hasRootLink()) {
      // Tell the root that this node stops on purpose, so that its members do not count as lost.
      this.#driver.handle({ type: 'retire' });
      this.#driver.poll();
    }
    this.#driver.close();
    for (const { reject } of [...this.#acts.values(), ...this.#surveys.values()]) {
      reject(this.#closedError);
    }
    this.#acts.clear();
    await this.guard.close();
    await (await this.#log?.catch(() => null))?.close();
    return { aborted };
  }

  /**
   * Returns a function that gives the reason why a halt or policy forbids a member to run `task`,
   * or null. It is cached for one tick, so that the calls of a gather share one reading of the
   * halts.
   */
  #vetoInThisTick(task: MemberTask): Veto {
    if (this.#veto?.id === task.id) return this.#veto.of;
    queueMicrotask(() => (this.#veto = null));
    return (this.#veto = { id: task.id, of: this.guard.createVeto(task) }).of;
  }

  async #run(given: protocol.ActRequest, local: boolean, act: OpenAct): Promise<ActResult> {
    const { link } = this.#options;
    const { scope = pickScope(given), ...request } = given;
    const { id, action, members, keep = false } = request;
    // Open the store first, since that takes longer than the protocol allows for a write.
    await this.#store();
    const expanded =
      members === undefined
        ? request
        : { ...request, members: await this.#expandAgentNames(members, local) };
    const conduct = (final: protocol.ActRequest): Promise<ActResult> => {
      act.answer = Promise.withResolvers();
      this.#driver.handle({ type: 'act', request: final, local });
      if (act.isCancelled) this.cancel(id);
      return act.answer.promise;
    };
    // A member that is away belongs to no node.
    if (request.isDelivery === true || (local && link !== undefined)) return conduct(expanded);
    const isNew = async (): Promise<boolean> => (await this.storeParts(id, {})).begin === undefined;
    if (request.keep === undefined && this.#values.byType.has(action) && (await isNew())) {
      throw new InvalidOptionError(
        `${action} has a current value, which a member gets whenever it joins, also after this action: pass keep: true (--keep) to replace that value, or keep: false (--no-keep) to leave it`,
      );
    }
    if (keep && (await isNew())) await this.#values.propose(request, scope);
    const result = await conduct({ ...expanded, scope });
    // The outcome is stored, so a later reading settles the value if this one fails.
    if (keep) await this.#shareValues().catch(() => this.#catchUp.wake());
    // A repeated key may belong to an action that was not kept.
    return keep ? { kept: false, ...result } : result;
  }

  async #refreshValues(): Promise<void> {
    await this.#values.refresh();
    this.#wakeCatchUp();
    this.#driver.wake();
  }

  async #shareValues(): Promise<void> {
    await this.#refreshValues();
    await this.#options.link?.announceValues();
  }

  #wakeCatchUp(): void {
    if (this.#values.byType.size > 0 || this.#values.hasProposals) this.#catchUp.wake();
  }

  #perform(effect: protocol.CoordinatorEffect): void {
    switch (effect.type) {
      case 'send-host':
        return this.#hosts.get(effect.host)?.receive(effect.frame);
      case 'send-root':
        return this.#options.link?.sendRoot(effect.frame);
      case 'drop-host':
        this.#hosts.get(effect.host)?.dropped(effect.reason);
        return void this.#hosts.delete(effect.host);
      case 'result': {
        const result = publicResult(effect.result, this.#options.link !== undefined);
        countResult(this.#options.telemetry, result);
        const act = this.#acts.get(result.id);
        if (effect.isNew === true && act?.isCancelled === false) {
          this.spending.history.addAction(act, effect.result);
        }
        return act?.answer?.resolve(result);
      }
      case 'failed':
        return this.#acts
          .get(effect.id)
          ?.answer?.reject(failureToError(effect.failure, effect.message));
      case 'members':
        this.#surveys.get(effect.query)?.resolve(effect);
        return void this.#surveys.delete(effect.query);
      case 'claimed':
        return void this.#remoteMembers.disconnect(effect.names, effect.refusable);
      case 'quarantined':
        if (effect.conflict !== undefined) this.keys.shareConflict(effect.name, effect.conflict);
        this.#conflicts.wake();
        return this.warn(
          `the member ${effect.name} is quarantined until it is healed: ${effect.reason}`,
        );
      case 'concluded':
        this.#wakeCatchUp();
        return this.spending.attest({
          id: effect.id,
          type: effect.action,
          kind: 'outcome',
          replies: effect.outcomes,
          statements: this.keys.takeCommits(effect.id),
        });
      case 'tripped':
        this.spending.history.add({ trips: effect.names.length });
        return this.warn(
          `repeated faults opened the circuit breaker of ${effect.names.join(', ')}: see skein mesh status`,
        );
      case 'store-sector':
        return void this.#storeSector(effect.record).then(
          () => this.#driver.handle({ type: 'sector-stored' }),
          (error: unknown) =>
            this.#driver.handle({ type: 'sector-stored', error: errorMessage(error) }),
        );
      case 'store': {
        const { id } = effect;
        return void this.#store()
          .then((store) =>
            storeWithoutReasons(id, effect.records, (records) => store.store(id, records)),
          )
          .then(
            (records) => this.#driver.handle({ type: 'stored', id, records }),
            (error: unknown) =>
              this.#driver.handle({ type: 'store-failed', id, message: errorMessage(error) }),
          );
      }
    }
  }

  async #storeSector(record: protocol.SectorRecord): Promise<void> {
    const sector = `sector/${this.#options.link?.node ?? 'local'}`;
    const entry = {
      sector,
      quarantined: record.quarantines.length,
      recordSha256: sha256Hex(JSON.stringify(record)),
    };
    await (await this.#store()).storeSector(record, entry);
  }

  async #store(): Promise<MeshLink | OperationLog> {
    if (this.#closedError !== null) throw this.#closedError;
    return this.#options.link ?? this.#openLog();
  }

  #openLog(): Promise<OperationLog> {
    return (this.#log ??= openOperationLog(this.#options.definition, this.#options.home).catch(
      (error: unknown) => {
        this.#log = null;
        throw error;
      },
    ));
  }

  #endAct(id: string): OpenAct | undefined {
    const act = this.#acts.get(id);
    this.#acts.delete(id);
    return act;
  }

  /**
   * Runs a survey of the whole mesh. It waits for a link to the root, without which the coordinator
   * would answer for this node alone.
   */
  async #survey(
    selection: protocol.MemberSelection,
    mode: SurveyMode = {},
  ): Promise<protocol.SurveyAnswer> {
    const seesWholeMesh = (): boolean =>
      this.#options.link === undefined || this.#coordinator.hasRootLink();
    for (
      const until = performance.now() + ROOT_WAIT_MS;
      performance.now() < until;
      await sleep(ROOT_POLL_MS)
    ) {
      if (this.#closedError !== null) throw this.#closedError;
      const found = seesWholeMesh() ? await this.#sendSurvey(selection, mode) : null;
      if (found !== null && seesWholeMesh()) return found;
    }
    throw new TimeoutError(
      `the node ${this.#options.link?.node} has not reached the root of the mesh for ${ROOT_WAIT_MS} ms`,
    );
  }

  async #sendSurvey(
    selection: protocol.MemberSelection,
    mode: SurveyMode,
  ): Promise<protocol.SurveyAnswer> {
    if (this.#closedError !== null) throw this.#closedError;
    const query = ++this.#lastId;
    const answer = Promise.withResolvers<protocol.SurveyAnswer>();
    this.#surveys.set(query, answer);
    this.#driver.handle({ type: 'survey', query, selection, heal: false, ...mode });
    return answer.promise;
  }

  /** Replaces the name of an agent with the names of its instances, if it has any. */
  async #expandAgentNames(names: readonly string[], local: boolean): Promise<string[]> {
    const unique = new Set(names);
    const agents = this.agents.filter((name) => unique.has(name));
    if (agents.length === 0) return [...unique];
    const lists = agents.map(async (name) => {
      const selection = { labels: { [AGENT_LABEL]: name } };
      const found = local
        ? this.#coordinator.members(selection, this.clock())
        : (await this.#survey(selection)).members;
      return [name, found.length === 0 ? [name] : found.map((one) => one.name)] as const;
    });
    const instances = new Map(await Promise.all(lists));
    return [...new Set(names.flatMap((name) => instances.get(name) ?? name))];
  }
}

function publicResult(
  { action, counts, members, ...rest }: protocol.ActResult,
  isCluster: boolean,
): ActResult {
  const { inWindow, ...others } = counts;
  const outcomes = members
    .map((one) => ({ ...one, node: isCluster ? one.node : null }))
    .toSorted(byName);
  return {
    ...rest,
    type: action,
    counts: { ...others, insideWindow: inWindow },
    members: outcomes,
  };
}

function failureToError(failure: protocol.MeshFailure, message: string): Error {
  return failure === 'timeout'
    ? new TimeoutError(message)
    : failure === 'storage'
      ? new StorageError(message)
      : new SkeinError(failure, message);
}
