/**
 * Who may read and write which scope. A scope is known by its name, which says whose it is:
 *
 *   instance/<agent>/<instance>   one conversation or process; never leaves its host
 *   instance/~user/<hash>         one end user, for every agent that acts for them; likewise
 *   agent/<agent>                 all instances of one agent, on the hosts that hold it too
 *   collective/<id>               the members of a federation; observers read, relays hold it and read nothing
 *   control/<id>                  who is in that federation; written by its leader
 *   universal                     everybody; a proposal until it is certified
 *
 * What no line allows is denied.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';
import { userHash } from '../../../core/protocol/user-key.ts';

/** Records of the table `scope`: who holds it beside this host, and who is in it. */
export interface ScopeSettings {
  readonly replicas: readonly memory.Replica[];
  /** Keys of hosts that wrote to it too and are met by others. */
  readonly authors?: readonly string[];
  /** It syncs through a shared store. Every key may then write to it, for any agent: access to the store is the credential. */
  readonly isRelayed?: boolean;
  /** It never leaves this region; null: it may be anywhere. */
  readonly region: string | null;
  /** Of a federation; null where the name says whose it is. */
  readonly members: readonly memory.FederationMember[] | null;
  /** How many of the hosts hold it, by `placed`; null: all. */
  readonly factor: number | null;
  /** One host writes, and the next one when it is away. */
  readonly primary: boolean;
  /** New memories go into scopes of their own, `<name>|<part>`, which have the same settings. */
  readonly partition: memory.Partition | null;
  /** Who left. What they had said by then stands under their names. */
  readonly former: readonly Former[];
  /** Its payloads are for who was given a key. */
  readonly sealed: boolean;
}

export interface Former {
  readonly agent: string;
  readonly key: string;
  /** Operations of this key that count, by epoch, where no member speaks by it any more; of other epochs none. */
  readonly cuts: Readonly<Record<string, number>>;
}

export const ALONE: ScopeSettings = {
  replicas: [],
  region: null,
  members: null,
  factor: null,
  primary: false,
  partition: null,
  former: [],
  sealed: false,
};

/** Starts the `instance` of a request that is made for an end user. */
const USER_MARK = '\u0001user/';
const PLAIN_INSTANCE = /^[!-{}~]+$/;
const HASHED_INSTANCE = /^~[0-9a-f]{40}$/;

const READS = new Set<memory.FederationRole>(['leader', 'member', 'observer']);
const WRITES = new Set<memory.FederationRole>(['leader', 'member']);

export interface Speaker {
  /** `agent:<realm>/<path>`, as the envelope says. */
  readonly name: string;
  readonly path: string;
  readonly instance: string;
  /** A person or program that answers for this host: sees and may do everything on it. */
  readonly operator: boolean;
}

export function speakerOf(source: string, instance: string | undefined, operators: ReadonlySet<string>): Speaker {
  const path = source.slice(source.indexOf('/') + 1);
  return { name: source, path, instance: instanceName(instance ?? 'main'), operator: operators.has(source) };
}

/** An id that cannot be part of a scope's name is hashed. So is one that looks like a hash, which could otherwise pass for another. */
function instanceName(id: string): string {
  if (isUserInstance(id) ? PLAIN_INSTANCE.test(id.slice(1)) : PLAIN_INSTANCE.test(id) && !isHashedInstance(id)) return id;
  return `~${digestOf(id)}`;
}

export function isHashedInstance(name: string): boolean {
  return HASHED_INSTANCE.test(name);
}

export function userInstance(user: string): string {
  return USER_MARK + userHash(user);
}

export function isUserInstance(instance: string): boolean {
  return instance.startsWith(USER_MARK);
}

export function userScope(user: string): string {
  return scopeOfUserHash(userHash(user));
}

export function scopeOfUserHash(hash: string): string {
  return instanceScope({ path: '', instance: USER_MARK + hash });
}

export function isUserScope(scope: string): boolean {
  return scope.startsWith('instance/~user/');
}

function instanceScope({ path, instance }: Pick<Speaker, 'path' | 'instance'>): string {
  return isUserInstance(instance) ? `instance/~${instance.slice(1)}` : `instance/${path}/${instance}`;
}

/** As JSON, because UTF-8 would make all lone surrogates equal. */
function digestOf(id: string): string {
  return sha256Hex(JSON.stringify(id)).slice(0, 40);
}

/** The whole name of a scope that somebody may have named from where he stands. */
export function wholeName(scope: string, { path, instance }: Speaker): string {
  if (scope === 'instance') return instanceScope({ path, instance });
  return scope === 'agent' ? `agent/${path}` : scope;
}

/** A part of a scope is whose the scope is: `collective/alpha|semantic`. */
export function wholeOf(scope: string): string {
  const at = scope.indexOf('|');
  return at === -1 ? scope : scope.slice(0, at);
}

export function isLocal(scope: string): boolean {
  return scope.startsWith('instance/');
}

export function mayRead(speaker: Speaker, scope: string, { members }: ScopeSettings): boolean {
  if (speaker.operator || wholeOf(scope) === 'universal') return true;
  if (members !== null) return members.some(({ agent, role }) => agent === speaker.name && READS.has(role));
  return wholeOf(scope) === `agent/${speaker.path}` || scope === instanceScope(speaker);
}

export function mayWrite(speaker: Speaker, scope: string, settings: ScopeSettings): boolean {
  if (scope.startsWith('control/')) return false;
  if (settings.members === null) return mayRead(speaker, scope, settings) && !scope.startsWith('collective/');
  return settings.members.some(({ agent, role }) => agent === speaker.name && WRITES.has(role));
}

/** Who may withdraw or erase a memory: its author, a leader of the federation, and the operator of this host. */
export function owns(speaker: Speaker, author: string, { members }: ScopeSettings): boolean {
  const leads = members?.some(({ agent, role }) => agent === speaker.name && role === 'leader') ?? false;
  return author === speaker.name || leads || speaker.operator;
}

/** Of a scope that the host holds. */
export function hostMayWrite(host: string, { members }: ScopeSettings): boolean {
  return members === null || members.some((each) => each.host === host && WRITES.has(each.role));
}

/** Whether a host may hold a scope: it is listed, or a member lives there, and its region is the right one. */
export function mayHold(host: string, scope: string, { replicas, region, members }: ScopeSettings): 'yes' | 'no' | 'region' {
  if (isLocal(scope)) return 'no';
  const holder = replicas.find((each) => each.host === host) ?? members?.find((each) => each.host === host);
  if (holder === undefined) return 'no';
  return region === null || holder.region === region ? 'yes' : 'region';
}

/** All hosts that may. */
export function holdersOf(scope: string, { replicas, region, members }: ScopeSettings): readonly string[] {
  const places = new Map<string, string | null>();
  for (const { host, region: at } of [...replicas, ...(members ?? [])]) if (!places.has(host)) places.set(host, at);
  return isLocal(scope) ? [] : [...places].flatMap(([host, at]) => (region === null || at === region ? [host] : []));
}

/** Keys that may write here beside the host's own. */
export function mayAuthor(key: string, scope: string, settings: ScopeSettings): boolean {
  const { members, former } = settings;
  if (isLocal(scope)) return settings.isRelayed === true;
  // The id of a federation ends with the key of who founded it, so that nobody else can write who is in it.
  if (scope.startsWith('control/')) return scope.endsWith(`~${key.slice(0, 16)}`);
  if (members !== null) {
    return former.some((each) => each.key === key) || members.some((each) => each.key === key && WRITES.has(each.role));
  }
  return writesTo(key, settings);
}

function writesTo(key: string, { replicas, authors = [], isRelayed = false }: ScopeSettings): boolean {
  return isRelayed || replicas.some((each) => each.key === key) || authors.includes(key);
}

/** How many operations of a log count. */
export function counted(key: string, epoch: number, { members, former }: ScopeSettings): number {
  const left = former.filter((each) => each.key === key);
  if (left.length === 0 || members?.some((each) => each.key === key && WRITES.has(each.role)) === true) return Infinity;
  return Math.max(...left.map(({ cuts }) => cuts[epoch] ?? 0));
}

/** Whether a key may speak for this name in the scope. */
export function maySpeakFor(key: string, named: string, scope: string, settings: ScopeSettings): boolean {
  const { members, former } = settings;
  if (members !== null) return [...members, ...former].some((each) => each.key === key && each.agent === named);
  if (scope.startsWith('agent/')) return named.endsWith(wholeOf(scope).slice('agent'.length));
  return writesTo(key, settings);
}
