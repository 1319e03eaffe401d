/**
 * The memory of a directory for a surface or a program: the room `memory` on a host of its own, the index that recall asks, and
 * the way to replicas on this machine or at the other end of any stream. What is expected to go wrong is an answer with words.
 *
 *   <home>/memory/  host (its name) · author.seed · shared.secret · index.db          <home>/hosts/<id>/  store.db
 */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { host as hosts, memory, memorySync } from '../../contracts/index.ts';
import { base64, fromBase64, fromHex, hex, type Id, type Json } from '../../kernel/index.ts';
import {
  type CustomFold,
  type FederationView,
  KeyBoxes,
  type MemoryConfig,
  type MemoryQuestion,
  MemoryRoom,
  type Offer,
  offerKey,
  type PeerState,
  type ScopeSettings,
  type SyncHealth,
  syncHealth,
  type Trouble,
  type Value,
  wholeOf,
  YJS,
  recordsOf,
} from './core/index.ts';
import { ruleGate } from '../../host/index.ts';
import type { Bus, Gate, Membership, RecordWrite, StoredWrite } from '../../ports/index.ts';
import type { Contract, Envelope, KeyPair, Refusal } from '../../protocol/index.ts';
import {
  makeHome,
  masterOf,
  Metrics,
  openCrypto,
  openSeed,
  PolicyFiles,
  readStore,
  renewStore,
  SealedStore,
  SegmentKeys,
  type SegmentOf,
  SqliteQuery,
  type SqliteStore,
  unsealed,
  witnessOf,
} from '../../runtime/embedded/index.ts';
import { readEngram, type Similar } from './io/index.ts';
import { type Card, cardText } from './card.ts';
import { hasMemory, MEMORY_REALM } from './location.ts';
import { type MemoryNeeds, memoryTable } from './activities.ts';
import { hostAddress } from '../../platform/host-address.ts';
import { CannotStart, openHost, type OpenHost } from '../../platform/open-host.ts';
import { gateInForce, policyState } from '../../platform/policy/policy.ts';
import { forgetLedger } from '../../platform/witness.ts';

const ANSWER_MS = 30_000;
const BUSY_MS = 10_000; // another command has the memory for a fraction of a second
const BUSY_AGAIN_MS = 50;
const SETTLING_MS = 5;
const DELIVERED_MS = 5000;
export const AUTHOR = 'author'; // the name under which a sealed memory keeps what it signs with

export interface MemoryPlan {
  /** `<repository>/.skein`, or any directory. */
  readonly home: string;
  /** Who speaks, as `agent:<realm>/<name>` says it; default: the person at this machine. */
  readonly agent?: string;
  readonly realm?: string;
  /** What the host is called where several share a home; default: one of its own, the same every time. */
  readonly host?: string;
  readonly config?: Partial<MemoryConfig>;
  /** machine: keeps scopes equal with the other hosts of this home. Default: alone. */
  readonly peers?: 'machine' | 'none';
  readonly bus?: Bus & Membership & { verify(envelope: Envelope, again: boolean): Refusal | null };
  readonly similar?: Similar;
  /** The module `yjs`: merges what several write in one document. Without it they are only passed on. */
  readonly yjs?: { mergeUpdatesV2(updates: Uint8Array[]): Uint8Array };
  /** Seals what is remembered on the disk; default: `SKEIN_MEMORY_KEY`. Any text, kept by whoever may read it. */
  readonly passphrase?: string;
  /** What is learned in a day, as `openHost` takes it. */
  readonly idempotencyKeysMax?: number;
  /** Decides what no rule settles. Of all hosts that hold the scope one asks; with a question, `skein memory resolve` answers too. */
  readonly onConflict?: MemoryNeeds['onConflict'];
  readonly onResolved?: (resolved: memory.Resolved) => void;
  /** Answers what other agents ask; without it a question is among what the agent attends to until its time is over. */
  readonly onAsked?: (from: string, question: string) => string | Promise<string>;
}

/** Who a memory is to others, from its files. */
export interface MemoryIdentity {
  readonly name: string;
  /** `host:<realm>/<id>` */
  readonly address: string;
  readonly keys: KeyPair;
  /** Where others box keys of sealed scopes for it: 64 hexadecimal digits. */
  readonly box: string;
  /** What replicas share and nobody else knows. */
  readonly secret: Uint8Array;
}

/** How the hosts of a scope share it: how many of them hold it, who writes, in which parts; and the region that it never leaves. */
export type Placing = memory.Placing & { readonly region?: string };

export interface MemoryStats {
  readonly engrams: number;
  readonly contested: number;
  readonly archived: number;
  readonly scopes: readonly { readonly name: string; readonly engrams: number; readonly conflicts: number }[];
  readonly authors: number;
  /** Of operations on disk. */
  readonly bytes: number;
  readonly peers: readonly PeerState[];
  readonly health: SyncHealth;
  readonly troubles: readonly Trouble[];
}

export async function memoryIdentity(plan: MemoryPlan): Promise<MemoryIdentity> {
  const { home, host } = plan;
  const [name, address] = [nameOf(plan), addressOf(plan)];
  const { crypto } = await openCrypto();
  const path = join(home, 'memory', ...(host === undefined ? [] : [host]), 'author.seed');
  const open = (): Uint8Array => openSeed(path, `the memory in ${home}`, crypto);
  const sealing = sealedBy(plan);
  const seed = sealing === null ? open() : sealing.hold(AUTHOR, open);
  if (sealing !== null && existsSync(path)) shred(path);
  const secret = kept(join(home, 'memory', 'shared.secret'), () => randomBytes(32).toString('hex'));
  const keys = crypto.keyPair(seed);
  const box = new KeyBoxes(crypto, keys).publicKey;
  return { name, address, keys, box, secret: fromHex(secret) ?? new Uint8Array(32) };
}

/** What a memory is called in its home; known without its keys. */
export function nameOf({ home, host }: MemoryPlan): string {
  makeHome(home);
  return host ?? kept(join(home, 'memory', 'host'), () => randomBytes(6).toString('hex'));
}

function addressOf(plan: MemoryPlan): string {
  return hostAddress(plan.realm ?? MEMORY_REALM, nameOf(plan));
}

function shred(path: string): void {
  writeFileSync(path, new Uint8Array(statSync(path).size));
  rmSync(path);
}

/** Takes over the secret of a replica, so that both sketch their scopes alike. Counts from the next opening on. */
export function shareSecret(home: string, secret: string): void {
  writeFileSync(join(home, 'memory', 'shared.secret'), secret, { mode: 0o600 });
}

/** Everything that was remembered here, with its keys. Replicas elsewhere keep what they have. */
export function forgetMemory(plan: MemoryPlan): void {
  if (!hasMemory(plan.home)) return;
  rmSync(join(plan.home, 'hosts', idOf(addressOf(plan))), { recursive: true, force: true });
  forgetLedger(witnessOf(plan.home), `host/${plan.realm ?? MEMORY_REALM}/${nameOf(plan)}`);
  const directory = join(plan.home, 'memory');
  for (const name of readdirSync(directory)) if (/\.(keys|seed)$/.test(name)) shred(join(directory, name));
  rmSync(directory, { recursive: true, force: true });
}

/** The keys of a sealed memory; null where it lies open. */
export function sealedBy(plan: MemoryPlan): SegmentKeys | null {
  const { home, passphrase = process.env.SKEIN_MEMORY_KEY ?? '' } = plan;
  const name = nameOf(plan);
  const path = join(home, 'memory', `${name}.keys`);
  if (passphrase !== '') return new SegmentKeys({ path, master: masterOf(passphrase, `memory ${name}`) });
  if (existsSync(path))
    throw new MemoryRefused('denied', `the memory in ${home} is sealed: set SKEIN_MEMORY_KEY to what sealed it`);
  return null;
}

/** Records of one scope, and the engrams of one log, are under one key; all else that may hold words is under that of its table. */
export const segmentOf: SegmentOf = (room, table, key) =>
  room === memory.MEMORY_ROOM && (table === 'log' || table === memory.ENGRAM_TABLE)
    ? `${table} ${key.slice(0, 16)}`
    : `${room} ${table}`;

/** Every record of a sealed memory under new keys; `passphrase`: from now on it is opened with this one. Nobody may have it open. */
export async function rekeyMemory(plan: MemoryPlan, passphrase: string | null): Promise<void> {
  const identity = await memoryIdentity(plan);
  const keys = sealedBy(plan);
  if (keys === null)
    throw new MemoryRefused('invalid', `the memory in ${plan.home} is not sealed: set SKEIN_MEMORY_KEY to seal it`);
  await whenFree(() => renew(plan, identity, keys, true), Date.now() + BUSY_MS);
  if (passphrase !== null) keys.rewrap(masterOf(passphrase, `memory ${identity.name}`));
}

/**
 * Takes what another agent knows for himself off this disk, where a sync of earlier versions left it; he keeps it. Answers how many
 * memories that were. Rejects where it belongs to nobody else. Nobody may have the memory open.
 */
export async function dropScope(plan: MemoryPlan, scope: string): Promise<number> {
  if (!isOfAnother(agentOf(plan), scope))
    throw new MemoryRefused('invalid', `${scope} is not what another agent knows for himself: forget its memories one by one`);
  const identity = await memoryIdentity(plan);
  const { crypto } = await openCrypto();
  const records = committedRecords(plan);
  const names = records.flatMap(({ table, key }) => (table === 'scope' ? [key] : []));
  const isOf = recordsOf(scope, names, crypto);
  const goes = ({ value, ...rest }: StoredWrite): boolean => isOf({ ...rest, value: JSON.parse(value) as Json });
  await whenFree(() => renew(plan, identity, sealedBy(plan), true, goes), Date.now() + BUSY_MS);
  return records.filter((each) => each.table === memory.ENGRAM_TABLE && goes(each)).length;
}

/** Whether a scope is what some other agent knows for himself. */
export function isOfAnother(agent: string, scope: string): boolean {
  return scope.startsWith('agent/') && wholeOf(scope) !== `agent/${agent.slice(agent.indexOf('/') + 1)}`;
}

/** Takes what was erased from the disk, and with its keys from every copy of it; `all`: everything gets a new key. */
async function renew(
  { home, realm = MEMORY_REALM }: MemoryPlan,
  { address, name }: MemoryIdentity,
  keys: SegmentKeys | null,
  all: boolean,
  goes: (record: StoredWrite) => boolean = ({ table }) => table === memory.ERASED_TABLE,
): Promise<void> {
  const host = idOf(address);
  const sealing = keys === null ? null : { keys, segmentOf };
  await renewStore({ path: join(home, 'hosts', host, 'store.db'), realm, host }, sealing, (records) => {
    const drop = records.filter((each) => each.room === memory.MEMORY_ROOM && goes(each));
    if (drop.length === 0 && !all) return null;
    removeIndex(join(home, 'memory', `${name}.index`)); // it has the words too, and is built anew when somebody asks
    // The seed that signs is kept with the keys and is no key of a segment.
    const used = new Set([...(keys?.segments ?? []), ...records.map(({ room, table, key }) => segmentOf(room, table, key)!)]);
    used.delete(AUTHOR);
    return { drop, segments: all ? used : new Set([...used].filter(concerned(records, drop))) };
  });
}

/** Segments that may have held what was erased: those of its scope, and all that belong to none. */
function concerned(records: readonly StoredWrite[], erased: readonly StoredWrite[]): (segment: string) => boolean {
  const scopes = new Set(erased.map(({ key }) => key));
  const logs = new Set<string>();
  for (const { table, key } of records) if (table === 'log' && scopes.has(key.slice(0, 16))) logs.add(key.split('/')[1]!);
  return (segment) => {
    const [table, of = ''] = segment.split(' ');
    return table === 'log' ? scopes.has(of) : table === memory.ENGRAM_TABLE ? logs.has(of) : true;
  };
}

function idOf(address: string): string {
  return address.slice(address.indexOf('/') + 1);
}

function removeIndex(path: string): void {
  for (const suffix of ['', '-wal', '-shm']) rmSync(path + suffix, { force: true });
}

export class Memory {
  readonly identity: MemoryIdentity;
  readonly agent: string;
  readonly #host: OpenHost;
  readonly #index: SqliteQuery;
  readonly #metrics: Metrics;
  readonly #records: ReadonlyMap<string, Json>;
  readonly #waiting: Map<string, (data: unknown) => void> = new Map();
  readonly #config: Partial<MemoryConfig>;
  readonly #hooks: Pick<MemoryPlan, 'onResolved' | 'onAsked'>;
  readonly #settled: () => Promise<void>;
  readonly #scrubbed: () => Promise<void>;

  constructor(
    identity: MemoryIdentity,
    agent: string,
    opened: {
      readonly host: OpenHost;
      readonly index: SqliteQuery;
      readonly metrics: Metrics;
      readonly records: ReadonlyMap<string, Json>;
      readonly plan: MemoryPlan;
      /** When what was erased so far is in no file. */
      readonly scrubbed: () => Promise<void>;
      /** After the host has closed. */
      readonly settled: () => Promise<void>;
    },
  ) {
    this.#settled = opened.settled;
    this.#scrubbed = opened.scrubbed;
    this.identity = identity;
    this.agent = agent;
    this.#host = opened.host;
    this.#index = opened.index;
    this.#metrics = opened.metrics;
    this.#records = opened.records;
    this.#config = opened.plan.config ?? {};
    this.#hooks = opened.plan;
    this.#host.bus.attach(`${opened.host.address}/${agent}`, (envelope) => {
      this.#hear(envelope);
      return true;
    });
  }

  /** Any intent of the room, said by this memory's agent. Settles when it is durable. */
  say<T>(contract: Contract<T>, data: T, agent: string = this.agent): Promise<memory.MemoryAnswer> {
    return this.#host.say(contract, data, { source: agent }) as unknown as Promise<memory.MemoryAnswer>;
  }

  /** Says something as the one who answers for this host. */
  govern<T>(contract: Contract<T>, data: T): Promise<memory.MemoryAnswer> {
    return this.say(contract, data, this.#host.address);
  }

  /** Its id. Rejects with `MemoryRefused`, like all that follows. */
  async learn(said: memory.LearnRequest): Promise<string> {
    return (await this.#agreed(memory.LearnIntent, said)).id!;
  }

  /** Something that happened, as events; with `episode` more of what happened then. */
  async experience(happened: Asked<typeof memory.ExperienceIntent>): Promise<string> {
    return (await this.#agreed(memory.ExperienceIntent, happened)).id!;
  }

  /** What matters now: it comes first in every context, and is gone after ten minutes, or `keep`. */
  async attend(to: Asked<typeof memory.AttendIntent>): Promise<string> {
    return (await this.#agreed(memory.AttendIntent, to)).id!;
  }

  /** Says it better; what was said before is superseded. */
  async revise(id: string, said: Omit<Asked<typeof memory.ReviseIntent>, 'id'>): Promise<void> {
    await this.#agreed(memory.ReviseIntent, { id, ...said });
  }

  /** What several edit at once, as an update of Yjs; null where nobody wrote one. */
  document(id: string): Uint8Array | null {
    const { document = null } = (this.#records.get(`${memory.ENGRAM_TABLE}/${id}`) ?? {}) as Partial<memory.EngramRecord>;
    return document === null ? null : fromBase64(document);
  }

  /** The whole document as this agent has it now. What others write meanwhile is merged, here and everywhere. */
  async write(id: string, document: Uint8Array): Promise<void> {
    await this.revise(id, { document: base64(document) });
  }

  /** A better version of a skill. It is tried first, until it fails where the older one did not. */
  async refine(skill: string, said: Omit<Asked<typeof memory.RefineIntent>, 'skill'>): Promise<string> {
    return (await this.#agreed(memory.RefineIntent, { skill, ...said })).id!;
  }

  async tried(skill: string, succeeded: boolean): Promise<void> {
    await this.#agreed(memory.TriedIntent, { skill, succeeded });
  }

  /** Whether what somebody else said holds, and how that was checked: it decides how far he is believed. */
  async verify(id: string, holds: boolean, check: string): Promise<void> {
    await this.#agreed(memory.VerifyIntent, { id, holds, check });
  }

  /** A copy for more readers; it says where it comes from. */
  async promote(id: string, scope: string): Promise<string> {
    return (await this.#agreed(memory.PromoteIntent, { id, scope })).id!;
  }

  /** Puts it away: found only by who asks for archived ones too. */
  async archive(id: string, archived = true): Promise<void> {
    await this.#agreed(memory.ArchiveIntent, { id, archived });
  }

  /** Takes it back, everywhere. Its words stay in the log; `erase` takes them too. */
  async retract(id: string): Promise<void> {
    await this.#agreed(memory.RetractIntent, { id });
  }

  /** Begins to make one memory of what was said again and again. */
  async consolidate(scope = 'agent'): Promise<void> {
    await this.#agreed(memory.ConsolidateIntent, { scope });
  }

  /** Settles when its words are in no file here; answers with memories that say the same and stay, because something else follows from
   *  them. Other places forget them with the next sync; copies of sealed files when this closes. */
  async erase(id: string, reason?: string): Promise<readonly string[]> {
    const { kept: used = [] } = await this.#agreed(memory.EraseIntent, { id, ...(reason === undefined ? {} : { reason }) });
    await this.settled();
    await this.#scrubbed();
    return used;
  }

  async resolve(conflict: string, verdict: memory.Verdict): Promise<void> {
    await this.#agreed(memory.ResolveIntent, { conflict, verdict });
  }

  /** Founds a federation that these agents may join: its id, and the scope that its members share. */
  async federate(
    name: string,
    agents: readonly string[],
    trust: memory.TrustRules = { model: 'uniform', trust: 1000 },
    placing: Placing = {},
  ): Promise<{ readonly id: string; readonly scope: string }> {
    const members = agents.map((agent) => ({ agent, role: 'member', trust: 1000 }) as const);
    const { id, scope } = await this.#agreed(memory.FederateIntent, { name, members, trust, ...placing });
    return { id: id!, scope: scope! };
  }

  /** What others need to know to let this memory in: one word. */
  get card(): string {
    const { address: host, keys, box } = this.identity;
    return cardText({ agent: this.agent, host, key: hex(keys.publicKey), box });
  }

  /** Founds a federation that only its members read, whoever holds it. Who joins later reads all, or what comes later. */
  async seal(name: string, newcomersRead: 'all' | 'later' = 'all'): Promise<{ readonly id: string; readonly scope: string }> {
    const trust = { model: 'uniform', trust: 1000 } as const;
    const { id, scope } = await this.#agreed(memory.FederateIntent, { name, members: [], trust, sealed: newcomersRead });
    return { id: id!, scope: scope! };
  }

  /** Lets a memory in by its card; a `relay` holds everything and reads nothing of what is sealed. */
  async admit(federation: string, card: Card, role: memory.FederationRole = 'member'): Promise<void> {
    const admit = { ...card, role, trust: 1000, region: null };
    await this.#agreed(memory.GovernIntent, { federation, change: { admit } });
  }

  /** An agent, or one host: of what is written later it reads nothing. */
  async revoke(federation: string, who: string): Promise<void> {
    await this.#agreed(memory.GovernIntent, { federation, change: { revoke: who } });
  }

  /** Settles when it is let in. `via`: the host where somebody leads it; without it those that the configuration discovers. */
  async join(federation: string, via?: string): Promise<void> {
    const asked = { federation, role: 'member', ...(via === undefined ? {} : { via }) } as const;
    const { accepted, reason } = await this.#answered<memory.Joined>(memory.JoinIntent, asked, () => `join ${federation}`);
    if (!accepted) throw new MemoryRefused('denied', reason ?? `${federation} does not let ${this.agent} in`);
  }

  /** Gives an agent copies of memories, without what `transform` takes out. He finds them among his `offers`. */
  async share(
    ids: readonly string[],
    to: string,
    more: { readonly permission?: 'read' | 'write'; readonly transform?: memory.Transform } = {},
  ): Promise<void> {
    await this.#agreed(memory.ShareIntent, { ids: [...ids], with: to, permission: 'read', ...more });
  }

  async offers(): Promise<readonly Offer[]> {
    const all = await this.#all('offers', offerKey);
    return all.filter((each) => each.with === this.agent);
  }

  /** `trust`: how far the word of who offers counts, in thousandths. */
  async accept({ share, from }: Pick<Offer, 'share' | 'from'>, trust: number): Promise<void> {
    await this.#agreed(memory.AcceptShareIntent, { share, from, trust });
  }

  async tell(to: string, text: string): Promise<void> {
    await this.#agreed(memory.TellIntent, { to, text });
  }

  async broadcast(federation: string, text: string): Promise<void> {
    await this.#agreed(memory.BroadcastIntent, { federation, text });
  }

  /** Null: nobody answered in time. */
  async ask(to: string, question: string, timeout: number = ANSWER_MS): Promise<string | null> {
    const asked = { to, question, timeout };
    const { text } = await this.#answered<memory.Heard>(memory.AskIntent, asked, ({ id = '' }) => id, timeout + ANSWER_MS);
    return text;
  }

  recall(request: memory.RecallRequest): Promise<memory.Recalled> {
    return this.#answered(memory.RecallIntent, request);
  }

  /** What an agent should have before its eyes, within so many tokens. */
  buildContext(request: { readonly tokens: number; readonly text?: string }): Promise<memory.BuiltContext> {
    return this.#answered(memory.ContextIntent, request);
  }

  engrams(): readonly memory.EngramRecord[] {
    return [...this.#records.entries()]
      .filter(([key]) => key.startsWith(`${memory.ENGRAM_TABLE}/`))
      .map(([, value]) => value as unknown as memory.EngramRecord);
  }

  conflicts(): Promise<readonly memory.Conflict[]> {
    return this.#all('conflicts', ({ id }) => id);
  }

  scopes(): Promise<readonly string[]> {
    return this.#all('scopes', (name) => name);
  }

  federations(): Promise<readonly FederationView[]> {
    return this.#host.ask(memory.MEMORY_ROOM, { ask: 'federations' }) as Promise<readonly FederationView[]>;
  }

  /** Who withholds, floods or contradicts himself. */
  troubles(): Promise<readonly Trouble[]> {
    return this.#host.ask(memory.MEMORY_ROOM, { ask: 'troubles' }) as Promise<readonly Trouble[]>;
  }

  peers(): Promise<readonly PeerState[]> {
    return this.#all('peers', ({ peer, scope }) => `${peer} ${scope}`);
  }

  /** Says who else holds a scope, and how they share it. The others have to say it too. `region`: where a host stands. */
  replicate(
    scope: string,
    replicas: readonly (Pick<MemoryIdentity, 'address' | 'keys'> & { readonly region?: string })[],
    placing: Placing = {},
  ): Promise<memory.MemoryAnswer> {
    const all = replicas.map(({ address, keys, region = null }) => ({ host: address, key: hex(keys.publicKey), region }));
    return this.govern(memory.ReplicateIntent, { scope, replicas: all, ...placing });
  }

  /** Settles when so many hosts hold this memory and all that was written to its scope before, or after `within` ms; `reached` says
   *  which, `held` and `of` how many do and should. */
  held(id: string, level: memory.ConsistencyLevel, within: number = ANSWER_MS): Promise<memory.Reached> {
    return this.#answered(memory.AwaitIntent, { token: id, level, within }, undefined, within + ANSWER_MS);
  }

  /** A peer holds the scope from now on, beside those who did before. `authors`: keys of hosts that he has it from; `region`: where he
   *  says that it stays. */
  async letHold(
    scope: string,
    { address, key, region }: Pick<Met, 'address' | 'key' | 'region'>,
    { authors = [], region: stays = null }: { readonly authors?: readonly string[]; readonly region?: string | null } = {},
  ): Promise<void> {
    const here = this.#config.region ?? null;
    if (stays !== null && stays !== here) {
      throw new MemoryRefused('region', `${scope} stays in ${stays}, and this host is in ${here ?? 'no region'}`);
    }
    const settings = (this.#records.get(`scope/${scope}`) ?? {}) as unknown as Partial<ScopeSettings>;
    const { replicas = [], authors: known = [] } = settings;
    const all = [...new Set([...known, ...authors])];
    const isPeer = replicas.some(({ host }) => host === address);
    if (isPeer && all.length === known.length) return;
    const peer = isPeer ? [] : [{ host: address, key, region }];
    const more = { replicas: [...replicas, ...peer], authors: all, ...(stays === null ? {} : { region: stays }) };
    await this.#agreed(memory.ReplicateIntent, { scope, ...more }, this.#host.address);
  }

  /** Makes a scope equal with a peer; how it ended. */
  sync(scope: string, peer: string): Promise<memorySync.Synced> {
    return this.#answered(memorySync.SyncIntent, { scope, peer }, () => `sync ${peer} ${scope}`);
  }

  /** Who speaks at this peer hears there what is said to him from now on. */
  async meet({ address: host, agent }: Pick<Met, 'address' | 'agent'>): Promise<void> {
    if (agent !== this.agent) await this.#agreed(memory.MeetIntent, { agent, host }, this.#host.address);
  }

  /** When the peer has acknowledged what was said to him; what he does not take within seconds waits for the next line. */
  async delivered(peer: string): Promise<void> {
    for (const until = Date.now() + DELIVERED_MS; Date.now() < until;) {
      const question: hosts.HostQuestion = { kind: 'outbox' };
      // oxlint-disable-next-line no-await-in-loop -- it goes on meanwhile
      const { peers } = (await this.#host.ask(hosts.HOST_ROOM, question)) as Extract<hosts.HostAnswer, { kind: 'outbox' }>;
      if (!peers.some(({ audience, pending }) => audience === peer && pending > 0)) return;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => setTimeout(resolve, SETTLING_MS));
    }
  }

  /** When all that came is shown; with `cut`, when logs are as short as they may be, too. */
  async settled({ cut = false }: { readonly cut?: boolean } = {}): Promise<void> {
    for (;;) {
      // oxlint-disable-next-line no-await-in-loop -- it goes on meanwhile
      const busy = await this.#host.ask(memory.MEMORY_ROOM, { ask: 'busy' });
      if (busy === null || (busy === 'cutting' && !cut)) return;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => setTimeout(resolve, SETTLING_MS));
    }
  }

  async stats(): Promise<MemoryStats> {
    const engrams = this.engrams();
    const [names, conflicts, peers] = [await this.scopes(), await this.conflicts(), await this.peers()];
    const scopes = names.map((name) => ({
      name,
      engrams: engrams.filter(({ scope }) => scope === name).length,
      conflicts: conflicts.filter(({ scope }) => scope === name).length,
    }));
    let bytes = 0;
    for (const [key, value] of this.#records) if (key.startsWith('log/')) bytes += Math.round(((value as string).length * 3) / 4);
    return {
      engrams: engrams.length,
      contested: conflicts.length,
      archived: engrams.filter(({ archived }) => archived).length,
      scopes,
      authors: new Set(engrams.map(({ author }) => author)).size,
      bytes,
      peers,
      health: syncHealth(peers, Date.now(), this.#config.syncEvery ?? 30_000),
      troubles: await this.troubles(),
    };
  }

  /** What this process did, by the names of Prometheus: syncs, failures, conflicts, bytes; times as p50, p95 and p99 of the last minute. */
  metrics(): Readonly<Record<string, number>> {
    return Object.fromEntries(
      this.#metrics.read().flatMap(({ metric, value }) => (metric.startsWith('skein_memory_') ? [[metric, value]] : [])),
    );
  }

  async close(): Promise<void> {
    await this.#host.close();
    this.#index.close();
    await this.#settled();
  }

  async #agreed<T>(contract: Contract<T>, data: T, by: string = this.agent): Promise<Extract<memory.MemoryAnswer, { ok: true }>> {
    const answer = await this.say(contract, data, by);
    if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
    return answer;
  }

  async #all<K extends keyof Pages>(ask: K, keyOf: (each: Pages[K]) => string): Promise<readonly Pages[K][]> {
    const all: Pages[K][] = [];
    for (let after = ''; ;) {
      const question: MemoryQuestion = { ask, after };
      // oxlint-disable-next-line no-await-in-loop -- page after page
      const page = (await this.#host.ask(memory.MEMORY_ROOM, question)) as readonly Pages[K][];
      all.push(...page);
      if (page.length === 0) return all;
      after = keyOf(page.at(-1)!);
    }
  }

  /** Asks the room and waits for what it says to this agent about it; `about`: how that is known, by default it names the question. */
  async #answered<T>(
    contract: Contract,
    data: unknown,
    about?: (answer: Extract<memory.MemoryAnswer, { ok: true }>) => string,
    within: number = ANSWER_MS,
  ): Promise<T> {
    const id = randomBytes(16).toString('hex') as Id;
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const late = setTimeout(() => reject(new Error(`${contract.type} had no answer within ${within / 1000} s`)), within);
    let key = about?.({ ok: true }) ?? id;
    this.#waiting.set(key, resolve);
    try {
      const answer = (await this.#host.say(contract, data, {
        source: this.agent,
        id,
      })) as unknown as memory.MemoryAnswer;
      if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
      key = about?.(answer) ?? id;
      this.#waiting.set(key, resolve);
      return (await promise) as T;
    } finally {
      clearTimeout(late);
      this.#waiting.delete(key);
      promise.catch(() => {});
    }
  }

  #hear({ type, data, correlation }: Envelope): void {
    if (type === memory.ResolvedEvent.type) return this.#hooks.onResolved?.(data as memory.Resolved);
    if (type === memory.HeardEvent.type) {
      const { from, text, question, until } = data as memory.Heard;
      if (until !== null && question !== null && text !== null) {
        void this.#reply(from, question, text).catch(() => {}); // who asked hears that nobody answered
        return;
      }
    }
    this.#waiting.get(aboutOf(type, data) ?? correlation ?? '')?.(data);
  }

  async #reply(from: string, question: string, text: string): Promise<void> {
    const said = await this.#hooks.onAsked?.(from, text);
    if (said !== undefined) await this.say(memory.TellIntent, { to: from, text: said, question });
  }
}

/** What a contract asks for. */
type Asked<C> = C extends Contract<infer T> ? T : never;

interface Pages {
  readonly conflicts: memory.Conflict;
  readonly scopes: string;
  readonly peers: PeerState;
  readonly offers: Offer;
}

/** What an event answers that does not name the question. */
function aboutOf(type: string, data: unknown): string | null {
  if (type === memory.AdmittedEvent.type) return `join ${(data as memory.Joined).federation}`;
  if (type === memory.HeardEvent.type) return (data as memory.Heard).question;
  if (type !== memorySync.SyncedEvent.type) return null;
  const { peer, scope } = data as memorySync.Synced;
  return `sync ${peer} ${scope}`;
}

/** The room said no; its words say why and what to do. */
export class MemoryRefused extends Error {
  override readonly name = 'MemoryRefused';
  readonly reason: memory.MemoryRefusal;

  constructor(reason: memory.MemoryRefusal, message: string) {
    super(message);
    this.reason = reason;
  }
}

/** What is committed in a memory, read without opening it. */
export function committedRecords(plan: MemoryPlan): readonly StoredWrite[] {
  if (!hasMemory(plan.home)) return [];
  const path = join(plan.home, 'hosts', idOf(addressOf(plan)), 'store.db');
  if (!existsSync(path)) return [];
  const keys = sealedBy(plan);
  const { records } = readStore(path);
  return (keys === null ? records : unsealed(records, keys, segmentOf)).filter(({ room }) => room === memory.MEMORY_ROOM);
}

/** Another memory at the end of a line, as it says itself. */
export interface Met {
  readonly address: string;
  /** Of who signs there, 64 hexadecimal digits. */
  readonly key: string;
  /** Who it answers to. */
  readonly agent: string;
  readonly region: string | null;
}

/**
 * What a peer may have of what is here: nothing of one conversation; what agents know for themselves only where it answers to the
 * same agent, or holds it already because somebody said so; federations with their members, and to who is a relay in one of them
 * nothing else.
 */
export type Sharing = (peer: Met) => {
  readonly scopes: readonly string[];
  readonly only: boolean;
  /** By scope: keys of other hosts that wrote to it. */
  readonly authors?: Readonly<Record<string, readonly string[]>>;
  /** By scope, of those that stay in one. */
  readonly regions?: Readonly<Record<string, string>>;
};

export function sharing(plan: MemoryPlan): Sharing {
  const settings = new Map<string, ScopeSettings>();
  for (const { table, key, value } of committedRecords(plan)) {
    if (table === 'scope') settings.set(key, JSON.parse(value) as ScopeSettings);
  }
  return ({ address, agent }) => {
    const at = ({ host: each }: { readonly host: string }): boolean => each === address;
    const roles = [...settings.values()].flatMap(({ members }) => members?.filter(at) ?? []);
    const only = roles.some(({ role }) => role === 'relay');
    const all = [...settings].map(([name, own]) => [name, settings.get(wholeOf(name)) ?? own] as const);
    const scopes = all.filter(([name, { members, replicas }]) => {
      const [kind] = name.split('/');
      if (kind === 'instance') return false;
      if (kind === 'agent') return !only && (agent === agentOf(plan) || replicas.some(at));
      if (kind !== 'control' && kind !== 'collective') return !only;
      return members?.some(at) === true;
    });
    const authors = scopes.map(([name, { replicas, authors: others = [] }]) => [
      name,
      [...replicas.map(({ key }) => key), ...others],
    ]);
    const regions = scopes.flatMap(([name, { region }]) => (region === null ? [] : [[name, region]]));
    return {
      scopes: scopes.map(([name]) => name),
      only,
      authors: Object.fromEntries(authors) as Record<string, string[]>,
      regions: Object.fromEntries(regions) as Record<string, string>,
    };
  };
}

/** Who answers for a memory. */
export function agentOf({ agent, realm }: MemoryPlan): string {
  return agent ?? personAgent(realm);
}

/** The person at this machine, as an agent is called. */
export function personAgent(realm: string = MEMORY_REALM): string {
  const name = userInfo().username.replaceAll(/[^\w.-]/g, '-');
  return `agent:${realm}/${name === '' ? 'person' : name}`;
}

/** Waits while another command has the same memory open. Rejects as `openHost` does. */
export async function openMemory(plan: MemoryPlan): Promise<Memory> {
  const { home, realm = MEMORY_REALM, config = {}, peers = 'none' } = plan;
  const agent = agentOf(plan);
  const identity = await memoryIdentity(plan);
  const { crypto } = await openCrypto();
  const keys = sealedBy(plan);
  // An index holds the words: of a sealed memory it lives as long as this process.
  const path = join(home, 'memory', `${identity.name}.index`);
  if (keys !== null) removeIndex(path);
  // Opened once the store is ours: until then it belongs to another process.
  let index: SqliteQuery | null = null;
  const indexed = (): SqliteQuery => (index ??= new SqliteQuery({ read: readEngram, ...(keys === null ? { path } : {}) }));
  const gate = policyOf(home);
  let sealed: SealedStore | null = null;
  const records = new Map<string, Json>();
  const metrics = new Metrics();
  const opened = Promise.withResolvers<OpenHost>();
  let file: SqliteStore | null = null;
  let scrubbing: Promise<void> = Promise.resolve();
  let due = false; // one that has not begun is for all that is erased meanwhile
  const scrub = async (): Promise<void> => {
    due = false;
    indexed().scrub();
    await new Promise<void>((resolve, reject) => file!.scrub((error) => (error === null ? resolve() : reject(error))));
  };
  const committed = (writes: readonly RecordWrite[], loaded: boolean): void => {
    indexed().apply(writes, loaded);
    if (!due && !loaded && writes.some(({ table, value }) => table === memory.ERASED_TABLE && value !== null)) {
      due = true;
      scrubbing = scrubbing.catch(() => {}).then(scrub);
      scrubbing.catch(() => {}); // `erase` hears it
    }
    if (loaded) records.clear();
    for (const { room, table, key, value } of writes) {
      if (room !== memory.MEMORY_ROOM) continue;
      if (value === null) records.delete(`${table}/${key}`);
      else records.set(`${table}/${key}`, JSON.parse(value) as Json);
    }
  };
  const room = (): MemoryRoom => {
    const { address: host, keys: author, secret } = identity;
    const own: Partial<MemoryConfig> = {
      operators: [agent],
      listeners: plan.onResolved === undefined ? [] : [agent],
      handler: plan.onConflict !== undefined,
      arbiter: peers === 'machine' ? 'register' : 'ledger',
    };
    const asked = gate === null ? {} : { gate };
    return new MemoryRoom({ crypto, keys: author, host, secret, ...asked, config: { ...own, ...config }, folds: foldsOf(plan) });
  };
  const open = (): Promise<OpenHost> =>
    openHost({
      realm,
      name: identity.name,
      rooms: [room],
      home,
      peers,
      rules: [{ kind: 'effect', name: `${memory.MEMORY_ROOM}.*` }],
      policy: gate === null ? null : () => gate,
      activities: {
        table: memoryTable({ ...plan, index: indexed, register: async () => (await opened.promise).register }),
      },
      onCommitted: committed,
      telemetry: metrics,
      unjournaled: true,
      ...(plan.bus === undefined ? {} : { bus: plan.bus }),
      ...(plan.idempotencyKeysMax === undefined ? {} : { idempotencyKeysMax: plan.idempotencyKeysMax }),
      seal: (store) => {
        file = store;
        return keys === null ? store : (sealed = new SealedStore(store, keys, segmentOf));
      },
    });
  const host = await whenFree(open, Date.now() + BUSY_MS).catch((error: unknown) => {
    index?.close();
    throw error;
  });
  opened.resolve(host);
  const settled = async (): Promise<void> => {
    const erased = [...records.keys()].some((key) => key.startsWith(`${memory.ERASED_TABLE}/`));
    if (!erased && sealed?.exposed !== true) return;
    await renew(plan, identity, keys, sealed?.exposed === true).catch((error: unknown) => {
      if ((error as { code?: string }).code !== 'busy') throw error; // who has it now does it when he closes
    });
  };
  const remembered = new Memory(identity, agent, {
    host,
    index: indexed(),
    metrics,
    records,
    plan,
    settled,
    scrubbed: () => scrubbing,
  });
  await remembered.settled(); // what a process left that was killed
  return remembered;
}

/** A write that is no document is passed over: anybody may have signed it. */
function foldsOf({ yjs }: MemoryPlan): ReadonlyMap<string, CustomFold> {
  const merge = (values: readonly Value[]): Value => {
    let merged: Uint8Array | null = null;
    for (const each of values) {
      try {
        if (each instanceof Uint8Array) merged = yjs!.mergeUpdatesV2(merged === null ? [each] : [merged, each]);
      } catch {
        continue;
      }
    }
    return merged;
  };
  return new Map(yjs === undefined ? [] : [[YJS, merge]]);
}

/**
 * The active policy of a home, which forbids; what it says nothing about is decided by the names of scopes. Gates keep what they
 * decided on: of effects it sees no input, or words that somebody looked for would outlive what was found.
 */
function policyOf(home: string): Gate | null {
  const files = new PolicyFiles(home);
  const own = { name: `${memory.MEMORY_ROOM}.*`, principal: '*', verdict: 'allow', reason: 'own-work' } as const;
  const ownWork = ruleGate([
    { ...own, kind: 'message' },
    { ...own, kind: 'effect' },
  ]);
  const opened = gateInForce(files, ownWork, () => []); // it speaks no contracts but Skein's own
  if (!opened.ok) throw new CannotStart(opened.problem);
  const state = policyState(files);
  if (state.ok && state.value.active === null) return null;
  const gate = opened.value;
  return {
    get policy() {
      return gate.policy;
    },
    decide: (action) => gate.decide(action.kind === 'effect' ? { ...action, input: null } : action),
  };
}

async function whenFree<T>(open: () => Promise<T>, until: number): Promise<T> {
  for (;;) {
    try {
      // oxlint-disable-next-line no-await-in-loop -- one try after another
      return await open();
    } catch (error) {
      if ((error as { code?: string }).code !== 'busy' || Date.now() > until) throw error;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => setTimeout(resolve, BUSY_AGAIN_MS));
    }
  }
}

/** Text of a small file of its owner alone, written once. */
function kept(path: string, make: () => string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    mkdirSync(join(path, '..'), { recursive: true, mode: 0o700 });
    const beside = `${path}.${process.pid}`;
    writeFileSync(beside, make(), { mode: 0o600 });
    try {
      linkSync(beside, path); // whole, and only once: of two that begin together both take the first one's
    } catch (second) {
      if ((second as NodeJS.ErrnoException).code !== 'EEXIST') throw second;
    } finally {
      rmSync(beside);
    }
    return readFileSync(path, 'utf8').trim();
  }
}
