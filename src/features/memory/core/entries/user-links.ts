/**
 * Records which common memories were written for an end user, so that their export and erasure can
 * name them.
 *
 * The common memory itself has no trace of the user. The link is an entry whose text is that
 * memory's id, in a private scope of the user (see `linkScope`). It therefore reaches a cluster's
 * database, but no peer, and does not depend on a fleet's history.
 */
import { linkScope } from '../sharing/access.ts';
import type { Turn } from '../actor-part.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import { hasUnerasedText, unerasedIds } from '../log/tombstones.ts';
import type { WriteResult } from '../log/writer.ts';

export interface CommonLink {
  /** The id of the link's own entry. */
  readonly link: string;
  /** The id of the common memory. */
  readonly id: string;
  /**
   * `stored` includes a withdrawn memory, whose text is still in the log. `elsewhere`: only another
   * replica has its scope.
   */
  readonly state: 'stored' | 'erased' | 'elsewhere';
}

/** Links the common memory `id` to the user with the hash `user`. */
export function writeLink(
  scopes: ScopeRegistry,
  user: string,
  id: string,
  author: string,
  { now, out }: Turn,
): WriteResult {
  const draft = { type: 'semantic', text: id, author } as const;
  return scopes.getForCreate(linkScope(user), draft, out).create(draft, now);
}

export function readLinks(scopes: ScopeRegistry, user: string): CommonLink[] {
  const links = scopes.get(linkScope(user));
  if (links === null) return [];
  return unerasedIds(links).flatMap((link): CommonLink[] => {
    const id = links.read(link)?.text;
    return id === undefined ? [] : [{ link, id, state: storageState(scopes, id) }];
  });
}

export function storageState(scopes: ScopeRegistry, id: string): CommonLink['state'] {
  const scope = scopes.findByEntryId(id);
  if (scope === null) return 'elsewhere';
  return scope.read(id) !== null || hasUnerasedText(scope, id) ? 'stored' : 'erased';
}
