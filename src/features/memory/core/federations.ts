/**
 * Manages federations: groups of agents that share the scope `collective/<id>`.
 *
 * Members, roles and trust rules are entries of a second scope, `control/<id>`. Only the founder's host writes it and every
 * member's host replicates it, so all hosts store the same signed history. Each host derives the settings of both scopes from it.
 *
 *   founder ── federate ──▶ control/<name>~<key>
 *   invited agent ── join ──▶ own host ── apply ──▶ founder's host ── joined ──▶ own host, which then syncs both scopes
 *
 * In an encrypted (`sealed`) federation, the control scope also has the group keys, each encrypted ("boxed") for one host. Relays
 * replicate the scope but get no key. The key is rotated when a member leaves, so that it cannot read later writes.
 *
 * When a member leaves or is revoked, the lengths of its logs are recorded. Operations up to those lengths stay valid. Later ones
 * are ignored, whenever they arrive.
 */
import { memory } from '../../../core/contracts/index.ts';
import { canonicalJson, equalJson, hex, type Json, type Millis } from '../../../core/kernel/index.ts';
import type { Effects, Outcome, StoredRecord } from '../../../core/ports/index.ts';
import { ALONE, type Former, type ScopeSettings, speakerOf } from './access.ts';
import type { MemoryConfig } from './config.ts';
import type { KeyBoxes } from './group-keys.ts';
import type { Log } from './log.ts';
import { type Data, type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import { GROUP_KEY, type Scopes } from './scopes.ts';
import type { Syncs } from './syncs.ts';

const MEMBER = 'federation:member';
const RULES = 'federation:rules';
/** The activity that looks up federation leaders. It takes a domain and returns host addresses. */
export const DISCOVER_ACTIVITY = 'memory.discover';
const DISCOVERED_MAX = 16;
/** By agent, the host on which an operator last reported it. */
const PLACE_TABLE = 'place';
/** By federation, the control entries that are queued to be written. */
const OWED_TABLE = 'owed';
/** The prefix of the timers that write queued control entries. */
const OWING = 'federation/owed/';
const OWED_STEP = 4; // queued entries written per turn; each takes about 0.1 ms to encrypt, sign and derive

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
  /** Set if the federation is encrypted. New members can read either `all` memories or only those written `later`. */
  readonly sealed?: 'all' | 'later';
  readonly placing?: memory.Placing;
}

/** An agent's membership status, stored as one entry of the control scope. */
type Standing = { readonly invited: Invited } | { readonly member: memory.FederationMember } | { readonly former: Former };

/**
 * A queued control entry: an invitation, or group key `number` for the host with the public keys `key` and `box`. There can be
 * hundreds.
 */
type Owed = { readonly invited: Invited } | { readonly number: number; readonly key: string; readonly box: string };

interface Place {
  readonly host: string;
  readonly at: Millis;
}

interface Federation {
  readonly standings: Map<string, { readonly id: string; readonly standing: Standing }>;
  rules: Rules;
  rulesId: string | null;
}

export class Federations implements Part {
  readonly name = 'federation';
  readonly #scopes: Scopes;
  readonly #syncs: Syncs;
  readonly #config: MemoryConfig;
  readonly #host: string;
  readonly #key: string;
  readonly #boxes: KeyBoxes;
  readonly #all: Map<string, Federation> = new Map();
  /** Join requests that wait for discovery to find the leader, by activity key. */
  readonly #looking: Map<string, { readonly federation: string; readonly member: memory.FederationMember }> = new Map();

  readonly #places: Map<string, Place> = new Map();
  readonly #owed: Map<string, readonly Owed[]> = new Map();
  /** By federation and agent, how many of the hosts that were sent a join request have not refused it yet. */
  readonly #applied: Map<string, number> = new Map();

  constructor(scopes: Scopes, syncs: Syncs, config: MemoryConfig, host: string, key: Uint8Array, boxes: KeyBoxes) {
    this.#boxes = boxes;
    this.#scopes = scopes;
    this.#syncs = syncs;
    this.#config = config;
    this.#host = host;
    this.#key = hex(key);
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.FederateIntent, (data, heard) => this.#found(data, heard)),
      on(memory.JoinIntent, (data, heard) => this.#join(data, heard)),
      on(memory.ApplyIntent, (data, heard) => this.#admit(data, heard)),
      on(memory.JoinedEvent, (data, heard) => this.#joined(data, heard)),
      on(memory.GovernIntent, (data, heard) => this.#govern(data, heard)),
      on(memory.LeaveIntent, (data, heard) => this.#leave(data, heard)),
      on(memory.MeetIntent, (data, heard) => this.#meet(data, heard)),
    ];
  }

  /**
   * Restores the state and applies each control scope again, because the host may have crashed between storing and applying it.
   */
  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table === PLACE_TABLE) this.#places.set(key, value as unknown as Place);
    if (table === OWED_TABLE) {
      this.#owed.set(key, value as unknown as readonly Owed[]);
      out.timer(`${OWING}${key}`, now);
    }
    if (table !== memory.ENGRAM_TABLE) return;
    const { scope } = value as unknown as memory.EngramRecord;
    if (scope.startsWith('control/')) out.timer(`${this.name}/${scope.slice('control/'.length)}`, now);
  }

  members(id: string): readonly memory.FederationMember[] {
    return [...(this.#all.get(id)?.standings.values() ?? [])].flatMap(({ standing }) =>
      'member' in standing ? [standing.member] : [],
    );
  }

  #meet({ agent, host }: Data<typeof memory.MeetIntent>, { speaker, now, out }: Heard): memory.MemoryAnswer {
    if (!speaker.operator) return no('denied', `${speaker.name} may not set the host of ${agent}: only an operator may`);
    const place = { host, at: now };
    this.#places.set(agent, place);
    out.put(PLACE_TABLE, agent, place);
    return { ok: true };
  }

  /**
   * Returns an agent's host: the one in its federation membership, or else the one where it last wrote or was reported. Returns
   * null if that is unknown.
   */
  hostOf(agent: string): string | null {
    for (const id of this.#all.keys()) {
      const member = this.members(id).find((each) => each.agent === agent);
      if (member !== undefined) return member.host;
    }
    const { path } = speakerOf(agent, undefined, new Set());
    const name = `agent/${path}`;
    const logs = this.#scopes.get(name)?.scope.logs ?? [];
    const last = logs.reduce<Log | null>((a, b) => (b.length > 0 && (a === null || spokenAt(b) > spokenAt(a)) ? b : a), null);
    const place = this.#places.get(agent);
    if (place !== undefined && (last === null || spokenAt(last) < place.at)) return place.host;
    if (last !== null) {
      const key = hex(last.name.author);
      return key === this.#key
        ? this.#host
        : (this.#scopes.settings(name).replicas.find((each) => each.key === key)?.host ?? null);
    }
    for (const each of this.#scopes.names()) if (each.startsWith(`instance/${path}/`)) return this.#host;
    return null;
  }

  /** Whether a host may act for an agent. It must be the agent's known host. For an unknown agent, any host is accepted. */
  speaksFor(host: string, agent: string): boolean {
    return (this.hostOf(agent) ?? host) === host;
  }

  views(): readonly FederationView[] {
    return [...this.#all].map(([id, { rules }]) => {
      const sealed = rules.sealed !== undefined;
      const readable = !sealed || this.#scopes.keysOf(`collective/${id}`).mayWrite;
      return { id, sealed, readable, members: this.members(id) };
    });
  }

  /** Returns the federations that an agent belongs to, with their trust rules. */
  of(agent: string): readonly { readonly trust: memory.TrustRules; readonly members: readonly memory.FederationMember[] }[] {
    return [...this.#all].flatMap(([id, { rules }]) => {
      const members = this.members(id);
      return members.some((each) => each.agent === agent) ? [{ trust: rules.trust, members }] : [];
    });
  }

  changed({ engrams }: { readonly engrams: readonly memory.EngramRecord[] }, turn: Turn | null): void {
    const led = new Set<string>();
    for (const each of engrams) {
      const { scope, id: engram, subject, relation, text } = each;
      if (!scope.startsWith('control/') || subject === null) continue;
      if (relation === GROUP_KEY) {
        // There is no turn during startup, when the scopes have already been given their keys.
        for (const name of turn === null ? [] : this.#scopes.hearKey(each)) {
          this.#scopes.use(name, turn!.out).lookAgain();
          // The next turn derives the newly readable entries.
          turn!.out.timer(`${this.name}/${scope.slice('control/'.length)}`, turn!.now);
        }
        continue;
      }
      const id = scope.slice('control/'.length);
      const federation = this.#all.get(id) ?? {
        standings: new Map(),
        rules: { trust: this.#config.trust, region: null },
        rulesId: null,
      };
      this.#all.set(id, federation);
      const said = parsed(text);
      if (relation === RULES && said !== null) [federation.rules, federation.rulesId] = [said as Rules, engram];
      else if (relation === MEMBER && said !== null)
        federation.standings.set(subject, { id: engram, standing: said as Standing });
      turn?.out.timer(`${this.name}/${id}`, turn.now);
      if (this.#leads(id)) led.add(id);
    }
    // The leader applies the settings in the same commit, because the caller may close the memory at once, and a sync offers
    // scopes by their stored settings.
    if (turn !== null) for (const id of led) this.timer(`${this.name}/${id}`, turn);
  }

  /** Writes queued control entries, or applies a federation's control scope to the settings of its two scopes. */
  timer(key: string, turn: Turn): void {
    if (key.startsWith(OWING)) return this.#owe(key.slice(OWING.length), [], turn);
    const id = key.slice(this.name.length + 1);
    const federation = this.#all.get(id);
    if (federation === undefined) return;
    const former = [...federation.standings.values()].flatMap(({ standing }) => ('former' in standing ? [standing.former] : []));
    const shared: ScopeSettings = { ...ALONE, region: federation.rules.region, members: this.members(id), former };
    const { sealed, placing: { strategy, ...placing } = {} } = federation.rules;
    const collective = { ...shared, ...placing, primary: strategy === 'primary', sealed: sealed !== undefined };
    for (const [name, settings] of [
      [`control/${id}`, shared],
      [`collective/${id}`, collective],
    ] as const) {
      if (equalJson(this.#scopes.settings(name), settings)) continue;
      this.#scopes.configure(name, settings, turn.now, turn.out);
      this.#syncs.placed(name, turn);
      this.#syncs.moved(this.#scopes.use(name, turn.out), turn);
    }
  }

  outcome(key: string, outcome: Outcome, turn: Turn): void {
    const looking = this.#looking.get(key);
    this.#looking.delete(key);
    if (looking === undefined) return;
    const found = outcome.status === 'done' && Array.isArray(outcome.value) ? (outcome.value as unknown[]) : [];
    const hosts = found.filter((each): each is string => typeof each === 'string' && each.startsWith('host:'));
    this.#apply(hosts, looking.federation, looking.member, turn);
  }

  #found(
    { name, members, trust, region = null, sealed, ...placing }: Data<typeof memory.FederateIntent>,
    heard: Heard,
  ): memory.MemoryAnswer {
    const { speaker, out, now } = heard;
    const id = `${name}~${this.#key.slice(0, 16)}`;
    if (this.#all.has(id)) return no('invalid', `federation ${id} already exists: choose another name`);
    const denied = this.#syncs.rights.refusal(heard, `collective/${id}`);
    if (denied !== null) return denied;
    if (region !== null && region !== this.#config.region) {
      return no(
        'region',
        `${id} would be restricted to region ${region}, but this host is in ${this.#config.region ?? 'no region'}`,
      );
    }
    this.#write(id, id, RULES, { trust, region, placing, ...(sealed === undefined ? {} : { sealed }) }, now, out);
    const founder = {
      agent: speaker.name,
      host: this.#host,
      key: this.#key,
      box: this.#boxes.publicKey,
      role: 'leader',
      trust: 1000,
      region: this.#config.region,
    } as const;
    this.#write(id, speaker.name, MEMBER, { member: founder }, now, out);
    if (sealed !== undefined) this.#deal(id, 1, [founder], heard);
    const others = members.filter(({ agent }) => agent !== speaker.name);
    this.#owe(
      id,
      others.map((invited) => ({ invited })),
      heard,
    );
    return { ok: true, id, scope: `collective/${id}` };
  }

  #join({ federation, role, via }: Data<typeof memory.JoinIntent>, turn: Heard): memory.MemoryAnswer {
    const denied = this.#syncs.rights.refusal(turn, `collective/${federation}`);
    if (denied !== null) return denied;
    const own = { host: this.#host, key: this.#key, box: this.#boxes.publicKey, region: this.#config.region };
    const member = { agent: turn.speaker.name, ...own, role, trust: 1000 };
    const { discovery } = this.#config;
    if (via !== undefined) this.#apply([via], federation, member, turn);
    else if (Array.isArray(discovery)) this.#apply(discovery as readonly string[], federation, member, turn);
    else if (discovery !== null) {
      const key = `${this.name}/${turn.ctx.nextId()}`;
      this.#looking.set(key, { federation, member });
      const payload = { domain: (discovery as { readonly domain: string }).domain };
      const kind = 'idempotent';
      turn.out.perform(key, { name: DISCOVER_ACTIVITY, kind, payload, fence: 1, attempt: 1, deadline: turn.now + 30_000 });
    } else
      return no(
        'invalid',
        `cannot locate federation ${federation}: pass the founder's host address as via, or set config.discovery`,
      );
    return { ok: true };
  }

  #apply(hosts: readonly string[], federation: string, member: memory.FederationMember, { out }: Turn): void {
    const asked = hosts.slice(0, DISCOVERED_MAX);
    this.#applied.set(`${federation} ${member.agent}`, asked.length);
    for (const audience of asked) {
      out.send({ contract: memory.ApplyIntent, data: { federation, member }, audience, subject: federation });
    }
    const reason = `no host that leads ${federation} was found`.slice(0, 200);
    const none = { federation, agent: member.agent, accepted: false, reason, region: null };
    if (asked.length === 0) this.#notify(none, out);
  }

  #notify(joined: memory.Joined, out: Turn['out']): void {
    for (const audience of new Set([joined.agent, ...this.#config.listeners])) {
      out.send({ contract: memory.AdmittedEvent, data: joined, audience, subject: joined.federation });
    }
  }

  #admit({ federation: id, member }: Data<typeof memory.ApplyIntent>, heard: Heard): memory.MemoryAnswer {
    const { envelope, out, now } = heard;
    const federation = this.#all.get(id);
    const reason = this.#refusal(id, member, heard);
    if (reason === null) {
      const { standing } = federation!.standings.get(member.agent)!;
      const { role, trust } = 'invited' in standing ? standing.invited : (standing as { member: memory.FederationMember }).member;
      const admitted = { ...member, role, trust };
      this.#write(id, member.agent, MEMBER, { member: admitted }, now, out);
      this.#dealTo(id, admitted, heard);
    }
    const data = {
      federation: id,
      agent: member.agent,
      accepted: reason === null,
      reason,
      region: federation?.rules.region ?? null,
    };
    out.send({ contract: memory.JoinedEvent, data, audience: envelope.source, subject: id });
    return reason === null ? { ok: true } : no('denied', reason);
  }

  /** Gives a new member all existing group keys or, if it may read only later memories, rotates to a new key. */
  #dealTo(id: string, member: memory.FederationMember, turn: Turn): void {
    const { sealed } = this.#all.get(id)!.rules;
    const { latest } = this.#scopes.keysOf(`collective/${id}`);
    const has = this.members(id).some(({ key, role }) => key === member.key && role !== 'relay');
    if (sealed === undefined || member.role === 'relay' || has) return;
    if (sealed === 'later')
      this.#deal(id, latest + 1, [...this.members(id).filter(({ agent }) => agent !== member.agent), member], turn);
    else for (let number = 1; number <= latest; number++) this.#deal(id, number, [member], turn);
  }

  /** Queues one group key for the hosts of these members. This host comes first, because it writes with the key from now on. */
  #deal(id: string, number: number, members: readonly memory.FederationMember[], turn: Turn): void {
    const hosts = new Map(members.filter(({ role }) => role !== 'relay').map(({ key, box = '' }) => [key, box]));
    const lines = [...hosts].map(([key, box]) => ({ number, key, box }));
    this.#owe(id, [...lines.filter(({ key }) => key === this.#key), ...lines.filter(({ key }) => key !== this.#key)], turn);
  }

  /** Adds control entries to the durable queue and writes the first few. A timer writes the rest. */
  #owe(id: string, more: readonly Owed[], { now, out }: Turn): void {
    const before = this.#owed.get(id) ?? [];
    // New entries go first, so that no member waits long for the key that is in use.
    const all = [...more, ...before];
    for (const line of all.slice(0, OWED_STEP)) {
      if ('number' in line) {
        const boxed = this.#boxes.box(id, line.number, line.box);
        if (boxed !== null) this.#write(id, `${line.number} ${line.key}`, GROUP_KEY, boxed, now, out);
      } else if (this.#all.get(id)?.standings.has(line.invited.agent) !== true) {
        this.#write(id, line.invited.agent, MEMBER, line, now, out);
      }
    }
    this.#keepOwed(id, all.slice(OWED_STEP), { now, out });
  }

  #keepOwed(id: string, left: readonly Owed[], { now, out }: Pick<Turn, 'now' | 'out'>): void {
    if (left.length === 0 && !this.#owed.has(id)) return;
    if (left.length === 0) this.#owed.delete(id);
    else this.#owed.set(id, left);
    out.put(OWED_TABLE, id, left.length === 0 ? null : (left as unknown as Json));
    if (left.length > 0) out.timer(`${OWING}${id}`, now + 1);
  }

  #refusal(id: string, { agent, host, region }: memory.FederationMember, { envelope, out }: Heard): string | null {
    if (!this.#leads(id)) return `${id} is not led by this host`;
    if (host !== envelope.source) return `${envelope.source} cannot request membership for ${host}`;
    const { standings, rules } = this.#all.get(id)!;
    const standing = standings.get(agent)?.standing;
    if (standing === undefined || 'former' in standing) return `${agent} is not invited`;
    return rules.region === null || rules.region === region ? null : elsewhere(id, rules.region, host, out);
  }

  /** Handles the reply to a join request. On acceptance, starts replicating the control scope from the founder's host. */
  #joined(joined: memory.Joined, heard: Heard): null {
    const { envelope, now, out } = heard;
    const { federation: id, agent, accepted, region } = joined;
    const left = (this.#applied.get(`${id} ${agent}`) ?? 0) - 1;
    if (left < 0) return null; // unsolicited: another host cannot make an agent a member
    this.#applied.set(`${id} ${agent}`, left);
    if (!accepted && left > 0) return null;
    this.#applied.delete(`${id} ${agent}`);
    this.#notify(joined, out);
    const name = `control/${id}`;
    if (!accepted || this.#scopes.settings(name).members !== null) return null;
    const founder = { host: envelope.source, key: id.slice(-16).padEnd(64, '0'), region };
    this.#scopes.configure(name, { ...ALONE, replicas: [founder], region }, now, out);
    this.#syncs.moved(this.#scopes.use(name, out), heard);
    return null;
  }

  #govern({ federation: id, change }: Data<typeof memory.GovernIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, now, out } = heard;
    const leads = this.members(id).some(({ agent, role }) => agent === speaker.name && role === 'leader');
    if (!leads && !speaker.operator) return no('denied', `${speaker.name} does not lead ${id}`);
    if (!this.#leads(id)) return no('unavailable', `${id} can only be changed on its founder's host`);
    const denied = this.#syncs.rights.refusal(heard, `collective/${id}`);
    if (denied !== null) return denied;
    if ('trust' in change && !('invite' in change)) {
      this.#write(id, id, RULES, { ...this.#all.get(id)!.rules, trust: change.trust }, now, out);
    } else if ('invite' in change) {
      const { invite: agent, role, trust } = change;
      const known = this.members(id).find((each) => each.agent === agent);
      const standing = known === undefined ? { invited: { agent, role, trust } } : { member: { ...known, role, trust } };
      this.#write(id, agent, MEMBER, standing, now, out);
      if (known !== undefined && (known.role === 'relay') !== (role === 'relay')) {
        if (role === 'relay')
          this.#rekey(
            id,
            this.members(id).filter((each) => each.agent !== agent),
            heard,
          );
        else this.#dealTo(id, { ...known, role, trust }, heard);
      }
    } else if ('admit' in change) {
      const { admit: member } = change;
      const { region } = this.#all.get(id)!.rules;
      if (region !== null && region !== member.region) return no('region', elsewhere(id, region, member.host, out));
      this.#write(id, `${member.agent} ${member.host}`, MEMBER, { member }, now, out);
      this.#dealTo(id, member, heard);
    } else if ('rekey' in change) {
      if (this.#all.get(id)!.rules.sealed === undefined) return no('invalid', `${id} is not encrypted, so it has no key`);
      this.#rekey(id, this.members(id), heard);
    } else return this.#revoke(id, change.revoke, heard);
    return { ok: true, scope: `collective/${id}` };
  }

  #leave({ federation: id, agent }: Data<typeof memory.LeaveIntent>, heard: Heard): memory.MemoryAnswer {
    const { speaker, envelope, out } = heard;
    const who = agent ?? speaker.name;
    const member = this.members(id).find((each) => each.agent === who);
    if (member === undefined) return no('not-found', `${who} is not a member of ${id}`);
    if (who !== speaker.name && member.host !== envelope.source) return no('denied', `${speaker.name} may not act for ${who}`);
    if (this.#leads(id)) return this.#revoke(id, who, heard);
    const leader = this.members(id).find(({ key }) => id.endsWith(`~${key.slice(0, 16)}`));
    if (leader === undefined) return no('unavailable', `${id} has no leader`);
    out.send({ contract: memory.LeaveIntent, data: { federation: id, agent: who }, audience: leader.host, subject: id });
    return { ok: true };
  }

  /** Revokes a member, given by its agent name or host address, and rotates the group key. */
  #revoke(id: string, who: string, turn: Turn): memory.MemoryAnswer {
    const { now, out } = turn;
    const member = this.members(id).find((each) => each.agent === who || each.host === who);
    if (member === undefined) return no('not-found', `${who} is not a member of ${id}`);
    const { agent, host } = member;
    if (member.key === this.#key) return no('invalid', `${who} leads ${id}, or runs on the leader's host`);
    const logs = this.#scopes.get(`collective/${id}`)?.scope.logs.filter(({ name }) => hex(name.author) === member.key) ?? [];
    const cuts = Object.fromEntries(logs.map((log) => [log.name.epoch, log.signed]));
    const subject = this.#all.get(id)!.standings.has(`${agent} ${host}`) ? `${agent} ${host}` : agent;
    this.#write(id, subject, MEMBER, { former: { agent, key: member.key, cuts } }, now, out);
    this.#rekey(
      id,
      this.members(id).filter((each) => each !== member),
      turn,
    );
    out.audit({ kind: 'decision', body: { memory: 'revoked', federation: id, agent, host } });
    return { ok: true, scope: `collective/${id}` };
  }

  #rekey(id: string, members: readonly memory.FederationMember[], turn: Turn): void {
    if (this.#all.get(id)!.rules.sealed === undefined) return;
    const stay = new Set(members.map(({ key }) => key));
    const owed = this.#owed.get(id) ?? [];
    this.#keepOwed(
      id,
      owed.filter((line) => 'invited' in line || stay.has(line.key)),
      turn,
    );
    this.#deal(id, this.#scopes.keysOf(`collective/${id}`).latest + 1, members, turn);
  }

  #leads(id: string): boolean {
    return this.#all.has(id) && id.endsWith(`~${this.#key.slice(0, 16)}`);
  }

  #write(id: string, subject: string, relation: string, said: object, now: Millis, out: Turn['out']): void {
    const scope = this.#scopes.use(`control/${id}`, out);
    const text = canonicalJson(said);
    const federation = this.#all.get(id);
    const known = relation === RULES ? federation?.rulesId : relation === MEMBER ? federation?.standings.get(subject)?.id : null;
    const draft = { author: this.#host, text, subject, relation };
    if (known === undefined || known === null) scope.create({ type: 'semantic', ...draft }, now);
    else scope.update(known, draft, now);
  }
}

/** Records a region violation in the ledger and returns the error message. */
function elsewhere(id: string, region: string, host: string, out: Turn['out']): string {
  out.audit({ kind: 'decision', body: { memory: 'region-refused', scope: `collective/${id}`, region, host } });
  return `${id} is restricted to region ${region}`;
}

function spokenAt(log: Log): Millis {
  return log.stamp(log.length - 1).ms;
}

function parsed(text: string): object | null {
  try {
    const value = JSON.parse(text) as unknown;
    return typeof value === 'object' ? value : null;
  } catch {
    return null;
  }
}
