/**
 * Decides which memory scopes a sync over a stream offers to the peer. A scope's name starts with its kind:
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

/** The peer of a sync, as it describes itself. */
export interface SyncPeer {
  readonly address: string;
  /** Its public signing key: 64 hexadecimal digits. */
  readonly key: string;
  /** The agent that operates it. */
  readonly agent: string;
  readonly region: string | null;
}

/**
 * Returns the scopes to offer to a peer. Instance scopes are never offered. A private scope goes only to its own agent or to a
 * configured replica, and a federation's scopes only to its members.
 *
 * Normally a sync covers the scopes that either side offers. If `only` is true, it covers just these `scopes`. That is used for a
 * peer with the role `relay`, which only stores and forwards the scopes of its federations.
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
  const settings = new Map<string, ScopeSettings>();
  for (const { table, key, value } of committedRecords(options)) {
    if (table === SCOPE_TABLE) settings.set(key, parseRecordValue(SCOPE_TABLE, value));
  }
  return ({ address, agent }) => {
    const isPeerHost = ({ host: each }: { readonly host: string }): boolean => each === address;
    const roles = [...settings.values()].flatMap(({ members }) => members?.filter(isPeerHost) ?? []);
    const only = roles.some(({ role }) => role === 'relay');
    // A partition of a scope, such as `collective/alpha|semantic`, follows the settings of its base scope.
    const all = [...settings].map(([name, own]) => [name, settings.get(baseScopeName(name)) ?? own] as const);
    const scopes = all.filter(([name, { members, replicas }]) => {
      const [kind] = name.split('/');
      if (kind === 'instance') return false;
      if (kind === 'agent') {
        return !only && ((agent === operatingAgent(options) && !isOtherAgentsScope(agent, name)) || replicas.some(isPeerHost));
      }
      if (kind !== 'control' && kind !== 'collective') return !only;
      return members?.some(isPeerHost) === true;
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

/** What one side of a sync offers. `isList` means that the caller gave a list of scopes instead of rules. */
export type Offered = ReturnType<Sharing> & { readonly isList?: boolean };

/** Returns the scopes to sync, with federations' control scopes first. Both sides compute the same list. */
export function agreedScopes(
  mine: Offered & Pick<SyncPeer, 'agent'>,
  theirs: Offered & Pick<SyncPeer, 'agent'>,
): readonly string[] {
  const wanted = mine.only ? mine.scopes : theirs.only ? theirs.scopes : [...mine.scopes, ...theirs.scopes];
  // A private scope needs the consent of both sides. A side consents if any of these holds:
  // - It offers the scope.
  // - The same agent operates both sides, and the scope is that agent's own.
  // - The same agent operates both sides, and this side gave a list of scopes instead of rules.
  const consents = ({ scopes, isList = false, agent }: typeof mine, scope: string): boolean =>
    scopes.includes(scope) || (mine.agent === theirs.agent && (isList || !isOtherAgentsScope(agent, scope)));
  const isShared = (scope: string): boolean =>
    scope.startsWith('agent/') ? consents(mine, scope) && consents(theirs, scope) : !scope.startsWith('instance/');
  const rank = (scope: string): number => (scope.startsWith('control/') ? 0 : 1);
  return [...new Set(wanted)].filter(isShared).toSorted((a, b) => rank(a) - rank(b) || (a < b ? -1 : 1));
}
