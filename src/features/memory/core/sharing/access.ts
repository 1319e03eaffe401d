/**
 * Access control for memory scopes: which agents may read and write a scope, and which hosts and
 * signing keys may replicate it. A scope is a named collection of memories, and its name determines
 * its owner:
 *
 *   instance/<agent>/<instance>   one conversation or process; never replicated to peers
 *   instance/~user/<hash>         one end user, for every agent that acts for them; never replicated to peers
 *     …/agent/<agent>             one agent's memory of that user, which is what `agent` means in a request for a user
 *     …/common                    links to the common memories that were written for that user
 *   agent/<agent>                 all instances of one agent, on every host that replicates the scope
 *   collective/<id>               a federation (a group of agents); observers only read, relays only store and forward
 *   collective/<name>             in a fleet's memory: any agent that names it, such as for a tenant; never replicated to peers
 *   control/<id>                  that federation's membership, written by its leader
 *   universal                     all agents; a memory is only a proposal until a quorum of hosts has signed it
 *
 * Anything that these rules do not allow is denied.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { USER_SCOPE_PREFIX, userHash } from '../../../../core/protocol/user-key.ts';
import type { TableOf } from '../../../../core/ports/index.ts';

/**
 * A record of the `scope` table: the other hosts that replicate a scope, its members and its
 * placement options.
 */
export interface ScopeSettings {
  readonly replicas: readonly memory.Replica[];
  /**
   * Public keys of other hosts that wrote to the scope but are not direct peers. Their operations
   * arrive through others.
   */
  readonly authors?: readonly string[];
  /**
   * Whether the scope syncs through a shared store (Redis or PostgreSQL). This is unrelated to the
   * federation role `relay`. In such a scope any key may write for any agent, because access to the
   * store is the credential.
   */
  readonly isRelayed?: boolean;
  /** The region that the scope must not leave, or null if it is unrestricted. */
  readonly region: string | null;
  /** The members of the owning federation, or null if the scope's name determines its owner. */
  readonly members: readonly memory.FederationMember[] | null;
  /**
   * The replication factor: how many of the eligible hosts hold the scope (see `rankHosts` in
   * `placement.ts`). Null means all of them.
   */
  readonly factor: number | null;
  /**
   * Whether only one host (the primary) writes at a time. Another host takes over if it becomes
   * unavailable.
   */
  readonly primary: boolean;
  /**
   * If set, new memories are spread over sub-scopes (partitions) named `<name>|<part>`, which share
   * these settings.
   */
  readonly partition: memory.Partition | null;
  /** Former members. What they wrote before leaving stays valid and attributed to them. */
  readonly former: readonly FormerMember[];
  /** Whether payloads are encrypted, so that only hosts with the group key can read them. */
  readonly sealed: boolean;
}

export const SCOPE_TABLE: TableOf<'scope', ScopeSettings> = 'scope';

/** An agent that left a federation or was revoked, with the public key of its host. */
export interface FormerMember {
  readonly agent: string;
  readonly key: string;
  /**
   * How many operations of each of the key's logs stay valid, by the log's number (`epoch`). A log
   * that is not listed has no valid operations. These limits are ignored while a current member
   * with write access uses the same key.
   */
  readonly cuts: Readonly<Record<string, number>>;
}

/** The default settings: no other replicas, no federation and no restrictions. */
export const DEFAULT_SCOPE_SETTINGS: ScopeSettings = {
  replicas: [],
  region: null,
  members: null,
  factor: null,
  primary: false,
  partition: null,
  former: [],
  sealed: false,
};

/**
 * A request that is made on behalf of an end user has this prefix in its `instance` field, followed
 * by a hash of the user's id.
 */
const USER_PREFIX = '\u0001user/';
const AGENT_PATH_CHARS_MAX = 200; // the room that the name of a user's scope leaves for an agent
const PLAIN_INSTANCE = /^[!-{}~]+$/;
const HASHED_INSTANCE = /^~[0-9a-f]{40}$/;
/**
 * `~` occurs in the id of every federation, and `|` would make the scope a partition of another
 * name's.
 */
const NAMED_COLLECTIVE = /^collective\/[^|~]+$/;

const READER_ROLES = new Set<memory.FederationRole>(['leader', 'member', 'observer']);
const WRITER_ROLES = new Set<memory.FederationRole>(['leader', 'member']);

/** The sender of a request to the memory. */
export interface Requester {
  /** `agent:<realm>/<path>`, taken from the envelope's source. */
  readonly name: string;
  readonly path: string;
  readonly instance: string;
  /**
   * Whether the sender is an operator: a person or program that administers this host and has full
   * access to it.
   */
  readonly operator: boolean;
  /** Set in a fleet's memory. Elsewhere, a name that no federation has is a mistake. */
  readonly mayNameCollectives?: true;
}

export function parseRequester(
  source: string,
  instance: string | undefined,
  operators: ReadonlySet<string>,
): Requester {
  const path = source.slice(source.indexOf('/') + 1);
  return {
    name: source,
    path,
    instance: instanceName(instance ?? 'main'),
    operator: operators.has(source),
  };
}

/**
 * Returns an instance id as it appears in scope names. An id with characters that a scope name
 * cannot have is hashed. An id that looks like such a hash is hashed too, so that it cannot
 * impersonate another instance.
 */
function instanceName(id: string): string {
  if (
    isUserInstance(id)
      ? PLAIN_INSTANCE.test(id.slice(1))
      : PLAIN_INSTANCE.test(id) && !isHashedInstance(id)
  ) {
    return id;
  }
  return `~${hashInstanceId(id)}`;
}

export function isHashedInstance(name: string): boolean {
  return HASHED_INSTANCE.test(name);
}

export function userInstance(user: string): string {
  return USER_PREFIX + userHash(user);
}

export function isUserInstance(instance: string): boolean {
  return instance.startsWith(USER_PREFIX);
}

export function scopeOfUserHash(hash: string): string {
  return instanceScope({ path: '', instance: USER_PREFIX + hash });
}

export function isUserScope(scope: string): boolean {
  return scope.startsWith(USER_SCOPE_PREFIX);
}

/**
 * Whether the scope holds memories of the user with this hash: those that all agents share, or
 * those of one agent.
 */
export function isScopeOfUser(scope: string, hash: string): boolean {
  const shared = scopeOfUserHash(hash);
  return scope === shared || scope.startsWith(`${shared}/agent/`);
}

export function linkScope(hash: string): string {
  return `${scopeOfUserHash(hash)}/common`;
}

/** The hash of the end user for whom a request is made, or null. */
export function requestingUser({ instance }: Requester): string | null {
  return isUserInstance(instance) ? instance.slice(USER_PREFIX.length) : null;
}

/** One agent's memory of one user. It is an instance scope, and so private. */
function userAgentScope(hash: string, path: string): string {
  const isPlain =
    path.length <= AGENT_PATH_CHARS_MAX && PLAIN_INSTANCE.test(path) && !isHashedInstance(path);
  return `${scopeOfUserHash(hash)}/agent/${isPlain ? path : `~${hashInstanceId(path)}`}`;
}

function instanceScope({ path, instance }: Pick<Requester, 'path' | 'instance'>): string {
  return isUserInstance(instance)
    ? `instance/~${instance.slice(1)}`
    : `instance/${path}/${instance}`;
}

/**
 * Hashes the id's JSON form, because encoding it directly as UTF-8 would make all lone surrogates
 * equal.
 */
function hashInstanceId(id: string): string {
  return sha256Hex(JSON.stringify(id)).slice(0, 40);
}

/**
 * Expands the shorthands `instance` and `agent` to the full name of the sender's own scope. In a
 * request for an end user, an agent's scope becomes that agent's memory of the user, also if it is
 * named in full.
 */
export function resolveScopeName(scope: string, requester: Requester): string {
  const name = expandShorthand(scope, requester);
  const user = requestingUser(requester);
  return user !== null && name.startsWith('agent/')
    ? userAgentScope(user, baseScopeName(name).slice('agent/'.length))
    : name;
}

/**
 * The scope of an end user in which the agent's request stores a memory. Null without a user, and
 * for a common scope.
 */
export function userScopeFor(
  scope: string | undefined,
  { agent, userKey }: { readonly agent: string; readonly userKey?: string | undefined },
): string | null {
  if (userKey === undefined) return null;
  const name = resolveScopeName(
    scope ?? 'instance',
    parseRequester(agent, userInstance(userKey), new Set()),
  );
  return isUserScope(name) ? name : null;
}

/**
 * The scopes that a search of `scope` covers. For an end user, they include what the agent has
 * learned without a user.
 */
export function resolveSearchedScopes(scope: string, requester: Requester): readonly string[] {
  return [...new Set([resolveScopeName(scope, requester), expandShorthand(scope, requester)])];
}

function expandShorthand(scope: string, requester: Requester): string {
  if (scope === 'instance') return instanceScope(requester);
  return scope === 'agent' ? `agent/${requester.path}` : scope;
}

/** Removes the partition suffix: `collective/alpha|semantic` becomes `collective/alpha`. */
export function baseScopeName(scope: string): string {
  const at = scope.indexOf('|');
  return at === -1 ? scope : scope.slice(0, at);
}

export function isNamedCollective(scope: string): boolean {
  return NAMED_COLLECTIVE.test(scope);
}

function isOpenCollective(requester: Requester, scope: string): boolean {
  return requester.mayNameCollectives === true && isNamedCollective(scope);
}

export function isInstanceScope(scope: string): boolean {
  return scope.startsWith('instance/');
}

/**
 * Operators read everything, and everyone reads `universal`. A federation's scope needs a reading
 * role, and any other must be the sender's own. A request for an end user reaches no other user or
 * conversation, even if an operator makes it.
 */
export function mayRead(requester: Requester, scope: string, { members }: ScopeSettings): boolean {
  const user = requestingUser(requester);
  if (user !== null && isInstanceScope(scope)) {
    return requester.operator
      ? isScopeOfUser(scope, user)
      : scope === scopeOfUserHash(user) || scope === userAgentScope(user, requester.path);
  }
  if (requester.operator || baseScopeName(scope) === 'universal') return true;
  if (members !== null) {
    return members.some(({ agent, role }) => agent === requester.name && READER_ROLES.has(role));
  }
  if (isOpenCollective(requester, scope)) return true;
  return baseScopeName(scope) === `agent/${requester.path}` || scope === instanceScope(requester);
}

export function mayWrite(requester: Requester, scope: string, settings: ScopeSettings): boolean {
  if (scope.startsWith('control/')) return false;
  if (settings.members === null) {
    return scope.startsWith('collective/')
      ? isOpenCollective(requester, scope)
      : mayRead(requester, scope, settings);
  }
  return settings.members.some(
    ({ agent, role }) => agent === requester.name && WRITER_ROLES.has(role),
  );
}

/**
 * Whether the sender may act on an existing memory of a scope that it can read. A request for an
 * end user is limited to theirs.
 */
export function mayActOn(requester: Requester, scope: string): boolean {
  return requestingUser(requester) === null || isUserScope(scope);
}

/**
 * Whether the sender may withdraw or erase a memory. Its author, a federation leader and this
 * host's operators may.
 */
export function mayDelete(
  requester: Requester,
  author: string,
  { members }: ScopeSettings,
): boolean {
  const leads =
    members?.some(({ agent, role }) => agent === requester.name && role === 'leader') ?? false;
  return author === requester.name || leads || requester.operator;
}

/** Whether a host that holds the scope may also write to it. */
export function hostMayWrite(host: string, { members }: ScopeSettings): boolean {
  return (
    members === null || members.some((each) => each.host === host && WRITER_ROLES.has(each.role))
  );
}

/**
 * Whether a host may replicate a scope. It must be a listed replica, or be the host of a federation
 * member. Returns `region` if the host qualifies but is outside the scope's region.
 */
export function mayHold(
  host: string,
  scope: string,
  { replicas, region, members }: ScopeSettings,
): 'yes' | 'no' | 'region' {
  if (isInstanceScope(scope)) return 'no';
  const holder =
    replicas.find((each) => each.host === host) ?? members?.find((each) => each.host === host);
  if (holder === undefined) return 'no';
  return region === null || holder.region === region ? 'yes' : 'region';
}

/** Removes replicas, and keeps their writes valid. Returns the same object if none matches. */
export function withoutReplicas(
  settings: ScopeSettings,
  isRemoved: (replica: memory.Replica) => boolean,
): ScopeSettings {
  const removed = settings.replicas.filter(isRemoved);
  if (removed.length === 0) return settings;

  const authors = [...new Set([...(settings.authors ?? []), ...removed.map(({ key }) => key)])];
  return {
    ...settings,
    replicas: settings.replicas.filter((each) => !removed.includes(each)),
    authors,
  };
}

/**
 * The keys of the hosts that read these members' federation, if the host with `ownKey` is one of
 * them. A relay reads nothing.
 */
export function fellowReaders(
  members: readonly memory.FederationMember[],
  ownKey: string,
): readonly string[] {
  const readers = members.filter(({ role }) => READER_ROLES.has(role)).map(({ key }) => key);
  return readers.includes(ownKey) ? readers : [];
}

/** Returns all hosts that may replicate the scope. */
export function eligibleHosts(
  scope: string,
  { replicas, region, members }: ScopeSettings,
): readonly string[] {
  const regionByHost = new Map<string, string | null>();
  for (const { host, region: hostRegion } of [...replicas, ...(members ?? [])]) {
    if (!regionByHost.has(host)) regionByHost.set(host, hostRegion);
  }
  return isInstanceScope(scope)
    ? []
    : [...regionByHost].flatMap(([host, hostRegion]) =>
        region === null || hostRegion === region ? [host] : [],
      );
}

/** Whether operations signed by another host's key are accepted in the scope. */
export function mayAuthor(key: string, scope: string, settings: ScopeSettings): boolean {
  const { members, former } = settings;
  if (isInstanceScope(scope)) return settings.isRelayed === true;
  // A federation's id ends with a prefix of its founder's key, so only the founder can write the
  // membership.
  if (scope.startsWith('control/')) return scope.endsWith(`~${key.slice(0, 16)}`);
  if (members !== null) {
    return (
      former.some((each) => each.key === key) ||
      members.some((each) => each.key === key && WRITER_ROLES.has(each.role))
    );
  }
  return isKnownWriter(key, settings);
}

function isKnownWriter(
  key: string,
  { replicas, authors = [], isRelayed = false }: ScopeSettings,
): boolean {
  return isRelayed || replicas.some((each) => each.key === key) || authors.includes(key);
}

/**
 * Returns how many operations of a log are valid: all of them, unless the key belongs only to
 * former members.
 */
export function validOperationCount(
  key: string,
  epoch: number,
  { members, former }: ScopeSettings,
): number {
  const departures = former.filter((each) => each.key === key);
  if (
    departures.length === 0 ||
    members?.some((each) => each.key === key && WRITER_ROLES.has(each.role)) === true
  ) {
    return Infinity;
  }
  return Math.max(...departures.map(({ cuts }) => cuts[epoch] ?? 0));
}

/** Whether a signing key may attribute its writes in this scope to the agent `claimedAgent`. */
export function mayWriteAs(
  key: string,
  claimedAgent: string,
  scope: string,
  settings: ScopeSettings,
): boolean {
  const { members, former } = settings;
  if (members !== null) {
    return [...members, ...former].some((each) => each.key === key && each.agent === claimedAgent);
  }
  if (scope.startsWith('agent/')) {
    return claimedAgent.endsWith(baseScopeName(scope).slice('agent'.length));
  }
  return isKnownWriter(key, settings);
}
