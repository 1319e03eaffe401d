/**
 * Decides which memory scopes a sync over a stream offers to the peer. A scope's name starts with
 * its kind:
 *
 * - `instance/…`: one running instance of an agent. It is never offered.
 * - `agent/…`: an agent's private scope.
 * - `collective/…` and `control/…`: a federation's memories and its membership.
 * - `universal`: visible to all.
 */
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { baseScopeName, type ScopeSettings, SCOPE_TABLE } from '../core/sharing/access.ts';
import { checkedMemoryOptions, type MemoryOptions } from '../options.ts';
import { operatingAgent, isOtherAgentsScope } from '../names.ts';
import { committedRecords } from '../maintenance.ts';
import { hasKey } from './pairing.ts';

/** The peer of a sync, as it describes itself. */
export interface SyncPeer {
  readonly address: string;
  /** Its public signing key: 64 hexadecimal digits. */
  readonly key: string;
  /** The agent that operates it. */
  readonly agent: string;
  readonly region: string | null;
  /**
   * Whether this memory has paired with the peer's key, as another replica of its own agent. The
   * peer has no say in this.
   */
  readonly isPaired: boolean;
}

/**
 * Returns the scopes to offer to a peer. Instance scopes are never offered. A private scope goes
 * only to a paired peer or to a configured replica, and a federation's scopes only to its members.
 *
 * Normally a sync covers the scopes that either side offers. If `only` is true, it covers just
 * these `scopes`. That is used for a peer with the role `relay`, which only stores and forwards the
 * scopes of its federations.
 */
export type Sharing = (peer: SyncPeer) => {
  readonly scopes: readonly string[];
  readonly only: boolean;
  /** By scope: the public keys of its replicas and of the other hosts that wrote to it. */
  readonly authors?: Readonly<Record<string, readonly string[]>>;
  /** By scope: the region that it is restricted to, if any. */
  readonly regions?: Readonly<Record<string, string>>;
};

/** The default sharing rules of a memory, for `syncOverStream`. */
export function sharing(given: MemoryOptions): Sharing {
  const options = checkedMemoryOptions(given, 'sharing');
  const settings = readScopeSettings(options);
  return ({ address, key, isPaired }) => {
    const isPeerHost = ({ host: each }: { readonly host: string }): boolean => each === address;
    const roles = [...settings.values()].flatMap(
      ({ members }) => members?.filter(isPeerHost) ?? [],
    );
    const only = roles.some(({ role }) => role === 'relay');
    // A partition of a scope, such as `collective/alpha|semantic`, follows the settings of its base
    // scope.
    const all = [...settings].map(
      ([name, own]) => [name, settings.get(baseScopeName(name)) ?? own] as const,
    );
    const scopes = all.filter(([name, scope]) => {
      const { members, replicas } = scope;
      const [kind] = name.split('/');
      if (kind === 'instance') return false;
      if (kind === 'agent') {
        const isOwn = !isOtherAgentsScope(operatingAgent(options), name);
        return !only && ((isPaired && isOwn) || (replicas.some(isPeerHost) && hasKey(scope, key)));
      }
      if (kind !== 'control' && kind !== 'collective') return !only;
      return members?.some(isPeerHost) === true;
    });
    const authors = scopes.map(([name, { replicas, authors: others = [] }]) => [
      name,
      [...replicas.map((replica) => replica.key), ...others],
    ]);
    const regions = scopes.flatMap(([name, { region }]) =>
      region === null ? [] : [[name, region]],
    );
    return {
      scopes: scopes.map(([name]) => name),
      only,
      authors: Object.fromEntries(authors) as Record<string, string[]>,
      regions: Object.fromEntries(regions) as Record<string, string>,
    };
  };
}

export function readScopeSettings(options: MemoryOptions): Map<string, ScopeSettings> {
  const settings = new Map<string, ScopeSettings>();
  for (const { table, key, value } of committedRecords(options)) {
    if (table === SCOPE_TABLE) settings.set(key, parseRecordValue(SCOPE_TABLE, value));
  }
  return settings;
}

/** What one side of a sync offers. */
export type Offered = ReturnType<Sharing> & {
  /** The caller gave a list of scopes instead of rules. */
  readonly isList?: boolean;
  /** This side has not paired with the other. */
  readonly isUnpaired?: boolean;
};

/**
 * Returns the scopes to sync, with federations' control scopes first. Both sides compute the same
 * list.
 */
export function agreedScopes(
  mine: Offered & Pick<SyncPeer, 'agent'>,
  theirs: Offered & Pick<SyncPeer, 'agent'>,
): readonly string[] {
  const wanted = mine.only
    ? mine.scopes
    : theirs.only
      ? theirs.scopes
      : [...mine.scopes, ...theirs.scopes];
  // A private scope needs the consent of both sides. A side consents if any of these holds:
  // - It offers the scope.
  // - It has paired with the other side, and the scope is its agent's own.
  // - It has paired with the other side, and gave a list of scopes instead of rules.
  const consents = (
    { scopes, isList = false, isUnpaired = false, agent }: typeof mine,
    scope: string,
  ): boolean =>
    scopes.includes(scope) ||
    (!isUnpaired && mine.agent === theirs.agent && (isList || !isOtherAgentsScope(agent, scope)));
  const isShared = (scope: string): boolean =>
    scope.startsWith('agent/')
      ? consents(mine, scope) && consents(theirs, scope)
      : !scope.startsWith('instance/');
  const rank = (scope: string): number => (scope.startsWith('control/') ? 0 : 1);
  return [...new Set(wanted)]
    .filter(isShared)
    .toSorted((a, b) => rank(a) - rank(b) || (a < b ? -1 : 1));
}
