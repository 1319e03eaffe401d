/**
 * Manages federations: groups of agents that share the scope `collective/<id>`.
 *
 * Members, roles and trust rules are entries of a second scope, `control/<id>`. Only the founder's
 * host writes this control scope, and is said to lead the federation. Every member's host
 * replicates the control scope, and derives the settings of both scopes from it. A federation's id
 * is `<name>~<first 16 digits of the founder's key>`.
 *
 *   founder ── federate ──▶ control/<id>
 *   invited agent ── join ──▶ own host ── apply ──▶ founder's host ── joined ──▶ own host, which then syncs both scopes
 *
 * In an encrypted (`sealed`) federation, the control scope also has the numbered group keys, each
 * encrypted ("boxed") for one host. A host has two public keys: `key` for signatures and `box` for
 * encryption. Members with the role `relay` replicate the scope but get no group key. The group key
 * is rotated when a member leaves, so that the member cannot read later writes.
 *
 * When a member leaves or is revoked, the lengths of its logs are recorded as `cuts`. Operations up
 * to those lengths stay valid. Later ones are ignored, whenever they arrive.
 */
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { memory } from '../../../../core/contracts/index.ts';
import { canonicalJson, equalJson, hex, type Millis } from '../../../../core/kernel/index.ts';
import type { ActivityOutcome, StoredRecord } from '../../../../core/ports/index.ts';
import { type TableOf, type TableEffects, isRecordOf } from '../../../../core/ports/tables.ts';
import {
  DEFAULT_SCOPE_SETTINGS,
  fellowReaders,
  type FormerMember,
  type ScopeSettings,
  parseRequester,
} from './access.ts';
import type { MemoryConfig } from '../config.ts';
import type { KeyBoxes } from './group-keys.ts';
import type { Log } from '../log/log.ts';
import {
  type Data,
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import { GROUP_KEY, type ScopeRegistry } from '../scopes/scope-registry.ts';
import type { PeerSync } from '../sync/peer-sync.ts';

const MEMBER = 'federation:member';
const RULES = 'federation:rules';
/** The activity that looks up federation leaders. It takes a domain and returns host addresses. */
export const DISCOVER_ACTIVITY = 'memory.discover';
const DISCOVERED_MAX = 16;
/** By agent, the host that an operator last reported for that agent. */
const AGENT_HOST_TABLE: TableOf<'place', AgentLocation> = 'place';
/** By federation, the control entries that are queued to be written. */
const PENDING_WRITES_TABLE: TableOf<'owed', readonly PendingWrite[]> = 'owed';
/**
 * The federations that this host has left. The founder no longer syncs with it, so its copy of the
 * control scope still lists it.
 */
const LEFT_TABLE: TableOf<'left-federation', true> = 'left-federation';
/** The prefix of the timers that write queued control entries. */
const PENDING_WRITES_TIMER = 'federation/owed/';
// Queued entries written per turn; each takes about 0.1 ms to encrypt, sign and derive.
const WRITES_PER_TURN = 4;

/** What this host knows about a federation, for its operator. */
export interface FederationView {
  readonly id: string;
  readonly sealed: boolean;
  /** Whether this host has the newest group key. Always true for an unencrypted federation. */
  readonly readable: boolean;
  readonly members: readonly memory.FederationMember[];
}

interface Invited {
  readonly agent: string;
  readonly role: memory.FederationRole;
  readonly trust: number;
}

interface Rules {
  readonly trust: memory.TrustRules;
  readonly region: string | null;
  /**
   * Set if the federation is encrypted. New members can read either `all` memories or only those
   * written `later`.
   */
  readonly sealed?: 'all' | 'later';
  /** The replication factor, write strategy and partitioning of the shared scope. */
  readonly placing?: memory.Placing;
}

/** An agent's membership status, stored as one entry of the control scope. */
type MembershipStatus =
  | { readonly invited: Invited }
  | { readonly member: memory.FederationMember }
  | { readonly former: FormerMember };

/**
 * A control entry that waits to be written: an invitation, or the group key with this `number` for
 * the host with the public keys `key` and `box`. They are queued because one change can need
 * hundreds of them.
 */
type PendingWrite =
  | { readonly invited: Invited }
  | { readonly number: number; readonly key: string; readonly box: string };

interface AgentLocation {
  readonly host: string;
  readonly at: Millis;
}

interface Federation {
  /**
   * The status of each invited, current or former member, with the id of the control entry that
   * stores it.
   */
  readonly standings: Map<string, { readonly id: string; readonly standing: MembershipStatus }>;
  rules: Rules;
  rulesId: string | null;
}

export class Federations implements MemoryPart {
  readonly name = 'federation';
  readonly #scopes: ScopeRegistry;
  readonly #syncs: PeerSync;
  readonly #config: MemoryConfig;
  readonly #host: string;
  readonly #key: string;
  readonly #boxes: KeyBoxes;
  readonly #federations: Map<string, Federation> = new Map();
  /** Join requests that wait for discovery to find the leader, by activity key. */
  readonly #discovering: Map<
    string,
    { readonly federation: string; readonly member: memory.FederationMember }
  > = new Map();

  readonly #left: Set<string> = new Set();
  readonly #locations: Map<string, AgentLocation> = new Map();
  readonly #pendingWrites: Map<string, readonly PendingWrite[]> = new Map();
  /**
   * By federation and agent, how many hosts have yet to answer the join request. A refusal is final
   * only once all have refused.
   */
  readonly #openApplications: Map<string, number> = new Map();

  constructor(
    scopes: ScopeRegistry,
    syncs: PeerSync,
    config: MemoryConfig,
    host: string,
    key: Uint8Array,
    boxes: KeyBoxes,
  ) {
    this.#boxes = boxes;
    this.#scopes = scopes;
    this.#syncs = syncs;
    this.#config = config;
    this.#host = host;
    this.#key = hex(key);
    syncs.isFederatedWith = (other) =>
      [...this.#federations.keys()].some((id) =>
        fellowReaders(this.members(id), this.#key).includes(other),
      );
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.FederateIntent, (data, incoming) => this.#createFederation(data, incoming)),
      on(memory.JoinIntent, (data, incoming) => this.#join(data, incoming)),
      on(memory.ApplyIntent, (data, incoming) => this.#admit(data, incoming)),
      on(memory.JoinedEvent, (data, incoming) => this.#onJoinReply(data, incoming)),
      on(memory.GovernIntent, (data, incoming) => this.#govern(data, incoming)),
      on(memory.LeaveIntent, (data, incoming) => this.#leave(data, incoming)),
      on(memory.MeetIntent, (data, incoming) => this.#recordLocation(data, incoming)),
    ];
  }

  /**
   * Restores the state and applies each control scope again, because the host may have crashed
   * between storing and applying it.
   */
  load(record: StoredRecord, now: Millis, out: TableEffects): void {
    if (isRecordOf(AGENT_HOST_TABLE, record)) this.#locations.set(record.key, record.value);
    if (isRecordOf(LEFT_TABLE, record)) this.#left.add(record.key);
    if (isRecordOf(PENDING_WRITES_TABLE, record)) {
      this.#pendingWrites.set(record.key, record.value);
      out.timer(`${PENDING_WRITES_TIMER}${record.key}`, now);
    }
    if (!isRecordOf(memory.ENGRAM_TABLE, record)) return;
    const { scope } = record.value;
    if (scope.startsWith('control/')) {
      out.timer(`${this.name}/${scope.slice('control/'.length)}`, now);
    }
  }

  /** Empty once this host has left. */
  members(id: string): readonly memory.FederationMember[] {
    return this.#left.has(id) ? [] : this.#listedMembers(id);
  }

  #listedMembers(id: string): readonly memory.FederationMember[] {
    return [...(this.#federations.get(id)?.standings.values() ?? [])].flatMap(({ standing }) =>
      'member' in standing ? [standing.member] : [],
    );
  }

  #recordLocation(
    { agent, host }: Data<typeof memory.MeetIntent>,
    { speaker: requester, now, out }: MessageTurn,
  ): memory.MemoryAnswer {
    if (!requester.operator) {
      return errorAnswer(
        'denied',
        `${requester.name} may not set the host of ${agent}: only an operator may`,
      );
    }
    const location = { host, at: now };
    this.#locations.set(agent, location);
    out.put(AGENT_HOST_TABLE, agent, location);
    return { ok: true };
  }

  /**
   * Returns an agent's host, or null if it is unknown. In order of precedence:
   * 1. The host of its membership in a federation.
   * 2. The host that last wrote to the agent's scope, or the host that an operator reported,
   *    whichever is more recent.
   * 3. This host, if it has an instance scope of the agent.
   */
  locateAgent(agent: string): string | null {
    for (const id of this.#federations.keys()) {
      const member = this.members(id).find((each) => each.agent === agent);
      if (member !== undefined) return member.host;
    }
    const { path } = parseRequester(agent, undefined, new Set());
    const name = `agent/${path}`;
    const logs = this.#scopes.get(name)?.scope.logs ?? [];
    const last = logs.reduce<Log | null>(
      (a, b) => (b.length > 0 && (a === null || lastWriteTime(b) > lastWriteTime(a)) ? b : a),
      null,
    );
    const location = this.#locations.get(agent);
    if (location !== undefined && (last === null || lastWriteTime(last) < location.at)) {
      return location.host;
    }
    if (last !== null) {
      const key = hex(last.name.author);
      return key === this.#key
        ? this.#host
        : (this.#scopes.settings(name).replicas.find((each) => each.key === key)?.host ?? null);
    }
    for (const each of this.#scopes.names()) {
      if (each.startsWith(`instance/${path}/`)) return this.#host;
    }
    return null;
  }

  /**
   * Whether a host may act for an agent. It must be the agent's known host. For an unknown agent,
   * any host is accepted.
   */
  mayActFor(host: string, agent: string): boolean {
    return (this.locateAgent(agent) ?? host) === host;
  }

  views(): readonly FederationView[] {
    const joined = [...this.#federations].filter(([id]) => !this.#left.has(id));
    return joined.map(([id, { rules }]) => {
      const sealed = rules.sealed !== undefined;
      const readable = !sealed || this.#scopes.groupKeysFor(`collective/${id}`).mayWrite;
      return { id, sealed, readable, members: this.members(id) };
    });
  }

  /** Returns the federations that an agent belongs to, with their trust rules. */
  federationsFor(agent: string): readonly {
    readonly trust: memory.TrustRules;
    readonly members: readonly memory.FederationMember[];
  }[] {
    return [...this.#federations].flatMap(([id, { rules }]) => {
      const members = this.members(id);
      return members.some((each) => each.agent === agent) ? [{ trust: rules.trust, members }] : [];
    });
  }

  /**
   * Updates the federations from the control entries that changed, and schedules applying them to
   * the scopes' settings.
   */
  changed(
    { engrams }: { readonly engrams: readonly memory.EngramRecord[] },
    turn: Turn | null,
  ): void {
    const ledHere = new Set<string>();
    for (const each of engrams) {
      const { scope, id: entryId, subject, relation, text } = each;
      if (!scope.startsWith('control/') || subject === null) continue;
      if (relation === GROUP_KEY) {
        // `turn` is null during startup, when the scope registry has already processed the group
        // keys.
        for (const name of turn === null ? [] : this.#scopes.receiveKey(each)) {
          this.#scopes.getForWrite(name, turn!.out).invalidateAll();
          // The next turn derives the newly readable entries.
          turn!.out.timer(`${this.name}/${scope.slice('control/'.length)}`, turn!.now);
        }
        continue;
      }
      const id = scope.slice('control/'.length);
      const federation = this.#federations.get(id) ?? {
        standings: new Map(),
        rules: { trust: this.#config.trust, region: null },
        rulesId: null,
      };
      this.#federations.set(id, federation);
      const content = parseObject(text);
      if (relation === RULES && content !== null) {
        federation.rules = content as Rules;
        federation.rulesId = entryId;
      } else if (relation === MEMBER && content !== null) {
        federation.standings.set(subject, { id: entryId, standing: content as MembershipStatus });
      }
      turn?.out.timer(`${this.name}/${id}`, turn.now);
      if (this.#isFounderHost(id)) ledHere.add(id);
    }
    // On the founder's host, apply the settings in the same commit instead of waiting for the
    // timer. The caller may close the memory at once, and a later sync decides from the stored
    // settings which scopes to offer.
    if (turn !== null) for (const id of ledHere) this.timer(`${this.name}/${id}`, turn);
  }

  /**
   * Handles a federation's two timers. One writes queued control entries. The other derives the
   * settings of `control/<id>` and `collective/<id>` from the current membership and rules.
   */
  timer(key: string, turn: Turn): void {
    if (key.startsWith(PENDING_WRITES_TIMER)) {
      return this.#queueWrites(key.slice(PENDING_WRITES_TIMER.length), [], turn);
    }
    const id = key.slice(this.name.length + 1);
    const federation = this.#federations.get(id);
    if (federation === undefined) return;
    const former = [...federation.standings.values()].flatMap(({ standing }) =>
      'former' in standing ? [standing.former] : [],
    );
    if (this.#left.has(id)) {
      former.push(...this.#listedMembers(id).map((member) => this.#asFormer(id, member)));
    }

    const shared: ScopeSettings = {
      ...DEFAULT_SCOPE_SETTINGS,
      region: federation.rules.region,
      members: this.members(id),
      former,
    };
    const { sealed, placing: { strategy, ...placing } = {} } = federation.rules;
    const collective = {
      ...shared,
      ...placing,
      primary: strategy === 'primary',
      sealed: sealed !== undefined,
    };
    for (const [name, settings] of [
      [`control/${id}`, shared],
      [`collective/${id}`, collective],
    ] as const) {
      if (equalJson(this.#scopes.settings(name), settings)) continue;
      this.#scopes.configure(name, settings, turn.now, turn.out);
      this.#syncs.onPlacementChanged(name, turn);
      this.#syncs.onScopeChanged(this.#scopes.getForWrite(name, turn.out), turn);
    }
    this.#syncs.onMembershipChanged(turn);
  }

  outcome(key: string, outcome: ActivityOutcome, turn: Turn): void {
    const application = this.#discovering.get(key);
    this.#discovering.delete(key);
    if (application === undefined) return;
    const found =
      outcome.status === 'done' && Array.isArray(outcome.value) ? (outcome.value as unknown[]) : [];
    const hosts = found.filter(
      (each): each is string => typeof each === 'string' && each.startsWith('host:'),
    );
    this.#sendApplications(hosts, application.federation, application.member, turn);
  }

  #createFederation(
    { name, members, trust, region = null, sealed, ...placing }: Data<typeof memory.FederateIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, out, now } = incoming;
    const id = `${name}~${this.#key.slice(0, 16)}`;
    if (this.#federations.has(id)) {
      return errorAnswer('invalid', `federation ${id} already exists: choose another name`);
    }
    const denied = this.#syncs.rights.refusal(incoming, `collective/${id}`);
    if (denied !== null) return denied;
    if (region !== null && region !== this.#config.region) {
      return errorAnswer(
        'region',
        `${id} would be restricted to region ${region}, but this host is in ${this.#config.region ?? 'no region'}`,
      );
    }
    this.#writeControlEntry(
      id,
      id,
      RULES,
      { trust, region, placing, ...(sealed === undefined ? {} : { sealed }) },
      now,
      out,
    );
    const founder = {
      agent: requester.name,
      host: this.#host,
      key: this.#key,
      box: this.#boxes.publicKey,
      role: 'leader',
      trust: 1000,
      region: this.#config.region,
    } as const;
    this.#writeControlEntry(id, requester.name, MEMBER, { member: founder }, now, out);
    if (sealed !== undefined) this.#distributeKey(id, 1, [founder], incoming);
    const others = members.filter(({ agent }) => agent !== requester.name);
    this.#queueWrites(
      id,
      others.map((invited) => ({ invited })),
      incoming,
    );
    return { ok: true, id, scope: `collective/${id}` };
  }

  #join(
    { federation, role, via }: Data<typeof memory.JoinIntent>,
    turn: MessageTurn,
  ): memory.MemoryAnswer {
    const denied = this.#syncs.rights.refusal(turn, `collective/${federation}`);
    if (denied !== null) return denied;
    const own = {
      host: this.#host,
      key: this.#key,
      box: this.#boxes.publicKey,
      region: this.#config.region,
    };
    const member = { agent: turn.speaker.name, ...own, role, trust: 1000 };
    const { discovery } = this.#config;
    if (via !== undefined) {
      this.#sendApplications([via], federation, member, turn);
    } else if (Array.isArray(discovery)) {
      this.#sendApplications(discovery as readonly string[], federation, member, turn);
    } else if (discovery !== null) {
      const key = `${this.name}/${turn.ctx.nextId()}`;
      this.#discovering.set(key, { federation, member });
      const payload = { domain: (discovery as { readonly domain: string }).domain };
      const kind = 'idempotent';
      turn.out.perform(key, {
        name: DISCOVER_ACTIVITY,
        kind,
        payload,
        fence: 1,
        attempt: 1,
        deadline: turn.now + 30_000,
      });
    } else {
      return errorAnswer(
        'invalid',
        `cannot locate federation ${federation}: pass the founder's host address as via, or set config.discovery`,
      );
    }
    return { ok: true };
  }

  #sendApplications(
    hosts: readonly string[],
    federation: string,
    member: memory.FederationMember,
    { out }: Turn,
  ): void {
    const candidateHosts = hosts.slice(0, DISCOVERED_MAX);
    this.#openApplications.set(`${federation} ${member.agent}`, candidateHosts.length);
    for (const audience of candidateHosts) {
      out.send({
        contract: memory.ApplyIntent,
        data: { federation, member },
        audience,
        subject: federation,
      });
    }
    const reason = `no host that leads ${federation} was found`.slice(0, 200);
    const none = { federation, agent: member.agent, accepted: false, reason, region: null };
    if (candidateHosts.length === 0) this.#notify(none, out);
  }

  #notify(joined: memory.Joined, out: Turn['out']): void {
    for (const audience of new Set([joined.agent, ...this.#config.listeners])) {
      out.send({
        contract: memory.AdmittedEvent,
        data: joined,
        audience,
        subject: joined.federation,
      });
    }
  }

  /** Handles a join request on the founder's host. */
  #admit(
    { federation: id, member }: Data<typeof memory.ApplyIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { envelope, out, now } = incoming;
    const federation = this.#federations.get(id);
    // A host that has left and was then admitted by its card learns of that only by joining.
    const byCard = federation?.standings.get(`${member.agent} ${envelope.source}`)?.standing;
    const isAdmitted = this.#isFounderHost(id) && byCard !== undefined && 'member' in byCard;
    const reason = isAdmitted ? null : this.#refusal(id, member, incoming);
    if (reason === null && !isAdmitted) {
      const { standing } = federation!.standings.get(member.agent)!;
      const { role, trust } =
        'invited' in standing
          ? standing.invited
          : (standing as { member: memory.FederationMember }).member;
      const admitted = { ...member, role, trust };
      this.#writeControlEntry(id, member.agent, MEMBER, { member: admitted }, now, out);
      this.#grantKeys(id, admitted, incoming);
    }
    const data = {
      federation: id,
      agent: member.agent,
      accepted: reason === null,
      reason,
      region: federation?.rules.region ?? null,
    };
    out.send({ contract: memory.JoinedEvent, data, audience: envelope.source, subject: id });
    return reason === null ? { ok: true } : errorAnswer('denied', reason);
  }

  /**
   * Gives a new member all existing group keys or, if it may read only later memories, rotates to a
   * new key.
   */
  #grantKeys(id: string, member: memory.FederationMember, turn: Turn): void {
    const { sealed } = this.#federations.get(id)!.rules;
    const { latest } = this.#scopes.groupKeysFor(`collective/${id}`);
    // Keys go to hosts, so nothing is needed if another reading member runs on the same host.
    const hostHasKey = this.members(id).some(
      ({ key, role }) => key === member.key && role !== 'relay',
    );
    if (sealed === undefined || member.role === 'relay' || hostHasKey) return;
    if (sealed === 'later') {
      this.#distributeKey(
        id,
        latest + 1,
        [...this.members(id).filter(({ agent }) => agent !== member.agent), member],
        turn,
      );
    } else {
      for (let number = 1; number <= latest; number++) {
        this.#distributeKey(id, number, [member], turn);
      }
    }
  }

  /**
   * Queues one group key for the hosts of these members. This host comes first, because it writes
   * with the key from now on.
   */
  #distributeKey(
    id: string,
    number: number,
    members: readonly memory.FederationMember[],
    turn: Turn,
  ): void {
    const hosts = new Map(
      members.filter(({ role }) => role !== 'relay').map(({ key, box = '' }) => [key, box]),
    );
    const writes = [...hosts].map(([key, box]) => ({ number, key, box }));
    this.#queueWrites(
      id,
      [
        ...writes.filter(({ key }) => key === this.#key),
        ...writes.filter(({ key }) => key !== this.#key),
      ],
      turn,
    );
  }

  /**
   * Adds control entries to the durable queue and writes the first few. A timer writes the rest.
   */
  #queueWrites(id: string, more: readonly PendingWrite[], { now, out }: Turn): void {
    const before = this.#pendingWrites.get(id) ?? [];
    // New entries go first, so that the newest key, which is the one in use, reaches its members
    // soonest.
    const all = [...more, ...before];
    for (const write of all.slice(0, WRITES_PER_TURN)) {
      if ('number' in write) {
        const boxed = this.#boxes.box(id, write.number, write.box);
        if (boxed !== null) {
          this.#writeControlEntry(id, `${write.number} ${write.key}`, GROUP_KEY, boxed, now, out);
        }
      } else if (this.#federations.get(id)?.standings.has(write.invited.agent) !== true) {
        this.#writeControlEntry(id, write.invited.agent, MEMBER, write, now, out);
      }
    }
    this.#storePending(id, all.slice(WRITES_PER_TURN), { now, out });
  }

  #storePending(
    id: string,
    left: readonly PendingWrite[],
    { now, out }: Pick<Turn, 'now' | 'out'>,
  ): void {
    if (left.length === 0 && !this.#pendingWrites.has(id)) return;
    if (left.length === 0) this.#pendingWrites.delete(id);
    else this.#pendingWrites.set(id, left);
    out.put(PENDING_WRITES_TABLE, id, left.length === 0 ? null : left);
    if (left.length > 0) out.timer(`${PENDING_WRITES_TIMER}${id}`, now + 1);
  }

  /** Returns why a join request is refused, or null if it is acceptable. */
  #refusal(
    id: string,
    { agent, host, region }: memory.FederationMember,
    { envelope, out }: MessageTurn,
  ): string | null {
    if (!this.#isFounderHost(id)) return `${id} is not led by this host`;
    if (host !== envelope.source) return `${envelope.source} cannot request membership for ${host}`;
    const { standings, rules } = this.#federations.get(id)!;
    const standing = standings.get(agent)?.standing;
    if (standing === undefined || 'former' in standing) return `${agent} is not invited`;
    return rules.region === null || rules.region === region
      ? null
      : refuseRegion(id, rules.region, host, out);
  }

  /**
   * Handles the reply to a join request. On acceptance, starts replicating the control scope from
   * the founder's host.
   */
  #onJoinReply(joined: memory.Joined, incoming: MessageTurn): null {
    const { envelope, now, out } = incoming;
    const { federation: id, agent, accepted, region } = joined;
    const left = (this.#openApplications.get(`${id} ${agent}`) ?? 0) - 1;
    if (left < 0) return null; // unsolicited: another host cannot make an agent a member
    this.#openApplications.set(`${id} ${agent}`, left);
    if (!accepted && left > 0) return null;
    this.#openApplications.delete(`${id} ${agent}`);
    this.#notify(joined, out);
    if (accepted && this.#left.has(id)) this.#setLeft(id, false, incoming);
    const name = `control/${id}`;
    if (!accepted || this.#scopes.settings(name).members !== null) return null;
    // The federation's id reveals only the first 16 digits of the founder's key, so pad the rest.
    // The access rule of a control scope checks only those digits.
    const founder = { host: envelope.source, key: id.slice(-16).padEnd(64, '0'), region };
    this.#scopes.configure(
      name,
      { ...DEFAULT_SCOPE_SETTINGS, replicas: [founder], region },
      now,
      out,
    );
    this.#syncs.onScopeChanged(this.#scopes.getForWrite(name, out), incoming);
    return null;
  }

  /**
   * Handles a leader's change: new trust rules, an invitation or a new role, a direct admission, a
   * new key, or a revocation.
   */
  #govern(
    { federation: id, change }: Data<typeof memory.GovernIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, now, out } = incoming;
    const leads = this.members(id).some(
      ({ agent, role }) => agent === requester.name && role === 'leader',
    );
    if (!leads && !requester.operator) {
      return errorAnswer('denied', `${requester.name} does not lead ${id}`);
    }
    if (!this.#isFounderHost(id)) {
      return errorAnswer('unavailable', `${id} can only be changed on its founder's host`);
    }
    const denied = this.#syncs.rights.refusal(incoming, `collective/${id}`);
    if (denied !== null) return denied;
    if ('trust' in change && !('invite' in change)) {
      this.#writeControlEntry(
        id,
        id,
        RULES,
        { ...this.#federations.get(id)!.rules, trust: change.trust },
        now,
        out,
      );
    } else if ('invite' in change) {
      const { invite: agent, role, trust } = change;
      const known = this.members(id).find((each) => each.agent === agent);
      const standing =
        known === undefined
          ? { invited: { agent, role, trust } }
          : { member: { ...known, role, trust } };
      this.#writeControlEntry(id, agent, MEMBER, standing, now, out);
      // A member that becomes a relay loses access to new writes, and a relay that gets another
      // role receives the keys.
      if (known !== undefined && (known.role === 'relay') !== (role === 'relay')) {
        if (role === 'relay') {
          this.#rekey(
            id,
            this.members(id).filter((each) => each.agent !== agent),
            incoming,
          );
        } else {
          this.#grantKeys(id, { ...known, role, trust }, incoming);
        }
      }
    } else if ('admit' in change) {
      const { admit: member } = change;
      const { region } = this.#federations.get(id)!.rules;
      if (region !== null && region !== member.region) {
        return errorAnswer('region', refuseRegion(id, region, member.host, out));
      }
      this.#writeControlEntry(id, `${member.agent} ${member.host}`, MEMBER, { member }, now, out);
      this.#grantKeys(id, member, incoming);
    } else if ('rekey' in change) {
      if (this.#federations.get(id)!.rules.sealed === undefined) {
        return errorAnswer('invalid', `${id} is not encrypted, so it has no key`);
      }
      this.#rekey(id, this.members(id), incoming);
    } else {
      return this.#revoke(id, change.revoke, incoming);
    }
    return { ok: true, scope: `collective/${id}` };
  }

  #leave(
    { federation: id, agent }: Data<typeof memory.LeaveIntent>,
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, envelope, out } = incoming;
    const target = agent ?? requester.name;
    const member = this.members(id).find((each) => each.agent === target);
    if (member === undefined) return errorAnswer('not-found', `${target} is not a member of ${id}`);
    if (target !== requester.name && member.host !== envelope.source) {
      return errorAnswer('denied', `${requester.name} may not act for ${target}`);
    }
    if (this.#isFounderHost(id)) return this.#revoke(id, target, incoming);
    const leader = this.members(id).find(({ key }) => id.endsWith(`~${key.slice(0, 16)}`));
    if (leader === undefined) return errorAnswer('unavailable', `${id} has no leader`);
    out.send({
      contract: memory.LeaveIntent,
      data: { federation: id, agent: target },
      audience: leader.host,
      subject: id,
    });
    const isLastHere =
      member.key === this.#key &&
      this.members(id).every((each) => each === member || each.key !== this.#key);
    if (isLastHere) this.#setLeft(id, true, incoming);
    return { ok: true };
  }

  #setLeft(id: string, hasLeft: boolean, turn: Turn): void {
    if (hasLeft) this.#left.add(id);
    else this.#left.delete(id);
    turn.out.put(LEFT_TABLE, id, hasLeft ? true : null);
    this.timer(`${this.name}/${id}`, turn);
  }

  /** What the member has written so far stays valid. */
  #asFormer(id: string, { agent, key }: memory.FederationMember): FormerMember {
    const logs =
      this.#scopes
        .get(`collective/${id}`)
        ?.scope.logs.filter(({ name }) => hex(name.author) === key) ?? [];
    return {
      agent,
      key,
      cuts: Object.fromEntries(logs.map((log) => [log.name.epoch, log.signed])),
    };
  }

  /** Revokes a member, given by its agent name or host address, and rotates the group key. */
  #revoke(id: string, target: string, turn: Turn): memory.MemoryAnswer {
    const { now, out } = turn;
    const member = this.members(id).find((each) => each.agent === target || each.host === target);
    if (member === undefined) return errorAnswer('not-found', `${target} is not a member of ${id}`);
    const { agent, host } = member;
    if (member.key === this.#key) {
      return errorAnswer('invalid', `${target} leads ${id}, or runs on the leader's host`);
    }
    // A member that was admitted directly is stored under its agent and host, and one that was
    // invited under its agent alone.
    const subject = this.#federations.get(id)!.standings.has(`${agent} ${host}`)
      ? `${agent} ${host}`
      : agent;
    this.#writeControlEntry(id, subject, MEMBER, { former: this.#asFormer(id, member) }, now, out);
    this.#rekey(
      id,
      this.members(id).filter((each) => each !== member),
      turn,
    );
    out.audit({ kind: 'decision', body: { memory: 'revoked', federation: id, agent, host } });
    return { ok: true, scope: `collective/${id}` };
  }

  /** Issues a new group key to these members, and drops the queued keys for all other hosts. */
  #rekey(id: string, members: readonly memory.FederationMember[], turn: Turn): void {
    if (this.#federations.get(id)!.rules.sealed === undefined) return;
    const remainingKeys = new Set(members.map(({ key }) => key));
    const pending = this.#pendingWrites.get(id) ?? [];
    this.#storePending(
      id,
      pending.filter((write) => 'invited' in write || remainingKeys.has(write.key)),
      turn,
    );
    this.#distributeKey(
      id,
      this.#scopes.groupKeysFor(`collective/${id}`).latest + 1,
      members,
      turn,
    );
  }

  #isFounderHost(id: string): boolean {
    return this.#federations.has(id) && id.endsWith(`~${this.#key.slice(0, 16)}`);
  }

  /** Creates or updates an entry of the control scope, with `content` as its JSON text. */
  #writeControlEntry(
    id: string,
    subject: string,
    relation: string,
    content: object,
    now: Millis,
    out: Turn['out'],
  ): void {
    const scope = this.#scopes.getForWrite(`control/${id}`, out);
    const text = canonicalJson(content);
    const federation = this.#federations.get(id);
    const known =
      relation === RULES
        ? federation?.rulesId
        : relation === MEMBER
          ? federation?.standings.get(subject)?.id
          : null;
    const draft = { author: this.#host, text, subject, relation };
    if (known === undefined || known === null) scope.create({ type: 'semantic', ...draft }, now);
    else scope.update(known, draft, now);
  }
}

/** Records a region violation in the ledger and returns the error message. */
function refuseRegion(id: string, region: string, host: string, out: Turn['out']): string {
  out.audit({
    kind: 'decision',
    body: { memory: 'region-refused', scope: `collective/${id}`, region, host },
  });
  return `${id} is restricted to region ${region}`;
}

function lastWriteTime(log: Log): Millis {
  return log.stamp(log.length - 1).ms;
}

function parseObject(text: string): object | null {
  const value = parseJson(text);
  return typeof value === 'object' ? value : null;
}
