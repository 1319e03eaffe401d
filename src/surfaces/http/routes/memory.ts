/**
 * The routes that list and search the agent memories of the state directory. Here a *memory* is a
 * whole store, and a *hit* is an entry that a search found. A caller with the operator role sees
 * what `skein memory recall` sees. Anyone else sees only the scope `universal`, because all other
 * scopes count as private.
 */
import {
  MemoryRefused,
  memoryTargets,
  readMemoryVersion,
  type StoredMemory,
  searchedScopes,
  unsearchedScopeGaps,
  withMemory,
} from '../../../features/memory/index.ts';
import { StoreError } from '../../../core/ports/store.ts';
import { Type } from '../../../core/protocol/index.ts';
import { userScopes } from '../../../operations/index.ts';
import { ApiError, notFound } from '../errors.ts';
import { PAGE, Page, paginate } from '../pagination.ts';
import { mayReadScope } from '../person.ts';
import { type Route, route } from '../route.ts';

const Text = Type.Union([Type.String(), Type.Null()]);
const Version = Type.Union([Type.String(), Type.Null()], {
  description: 'Changes with its content. Null if it cannot be read',
});
const Texts = Type.Array(Type.String());
/**
 * An entry with its provenance. `from` is set if the author adopted the statement from another
 * agent. `origin` says where the entry was copied from. For an imported entry, `importedAuthor` is
 * the author that the import file named.
 */
const Hit = Type.Object(
  {
    id: Type.String(),
    text: Type.String(),
    scope: Type.String(),
    user: Type.Optional(Type.String({ description: 'The end user whose memory it is' })),
    type: Type.String(),
    author: Type.String(),
    from: Type.Optional(Type.String({ description: 'Whose statement the author adopted' })),
    status: Type.String({ description: 'How it is known, such as observed' }),
    confidence: Type.Integer({ description: '0 to 1000, weighted by trust' }),
    at: Type.Number(),
    contested: Type.Boolean(),
    why: Type.String({ description: 'Why it matched' }),
    tags: Texts,
    changedAt: Type.Number(),
    versions: Type.Array(Type.String(), {
      description: 'The concurrent versions, while it is contested',
    }),
    sources: Type.Array(Type.String(), {
      description: 'The ids of the memories that it follows from',
    }),
    origin: Text,
    importedAuthor: Text,
  },
  { title: 'MemoryHit' },
);

export const MEMORY_ROUTES: readonly Route[] = [
  route({
    id: 'listMemories',
    method: 'GET',
    path: '/memories',
    summary: 'List the memories of the state directory',
    role: 'viewer',
    query: Type.Object(PAGE),
    response: Page(
      Type.Object(
        {
          name: Text,
          ledger: Text,
          open: Type.Boolean(),
          encrypted: Type.Boolean(),
          version: Version,
        },
        { title: 'Memory' },
      ),
    ),
    handle({ context, query }) {
      const all = memoryTargets(context.home).map(({ options, stored }) => ({
        name: options.host ?? null,
        ledger: stored?.ledger ?? null,
        open: stored?.pid != null,
        encrypted: stored?.isEncrypted === true,
        version: stored && versionIfReadable(stored),
      }));
      return paginate(all, query, ({ name }) => [name ?? '']);
    },
  }),
  route({
    id: 'searchMemory',
    method: 'GET',
    path: '/memories/search',
    summary: 'Search one memory, with the provenance of each result',
    role: 'viewer',
    query: Type.Object({
      memory: Type.Optional(Type.String({ description: 'Default: the memory without a name' })),
      q: Type.Optional(Type.String({ description: 'Default: the newest memories' })),
      scope: Type.Optional(Type.String()),
      exceptScope: Type.Optional(
        Type.String({ description: 'Without `scope`: searches every scope but this one' }),
      ),
      user: Type.Optional(
        Type.String({
          minLength: 1,
          description: "Only this end user's memories. Needs the operator role",
        }),
      ),
      limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100, default: 25 })),
    }),
    response: Type.Object({ items: Type.Array(Hit), gaps: Texts, scopes: Texts }),
    async handle({
      context,
      person,
      query: { memory, q = '', scope, exceptScope, user, limit = 25 },
      authorize,
    }) {
      if (user !== undefined) await authorize('operator');
      const target = memoryTargets(context.home).find(({ options }) => options.host === memory);
      if (target === undefined) {
        throw notFound(
          `there is no memory ${memory === undefined ? 'without a name' : `"${memory}"`}`,
        );
      }
      return withMemory(target, async (opened) => {
        // `searchedScopes` drops the internal control scopes of federations. It also keeps only the
        // first 64 scopes, so it is applied to each scope separately here.
        const stored = (await opened.scopes()).filter((each) => searchedScopes([each]).length > 0);
        const mayRead = (name: string): boolean => mayReadScope(person, name);
        const all = stored.filter(mayRead);
        if (scope !== undefined && !mayRead(scope)) {
          throw new ApiError(403, 'denied', 'private scopes require the operator role');
        }
        if (scope !== undefined && !all.includes(scope)) {
          throw notFound(`the memory has no scope "${scope}"`);
        }
        const withheld =
          scope === undefined && all.length < stored.length
            ? ['Private scopes require the operator role, and were not searched.']
            : [];
        const chosen = scope === undefined ? all.filter((name) => name !== exceptScope) : [scope];
        const wanted = user === undefined ? chosen : userScopes(chosen, user);
        const scopes = searchedScopes(wanted);
        if (scopes.length < wanted.length) {
          withheld.push(
            `Only ${scopes.length} of ${wanted.length} scopes were searched. Select a scope or a user.`,
          );
        }
        if (scopes.length === 0) return { items: [], gaps: withheld, scopes: all };
        // `records[i]` is the full record of `found[i]`, and `gaps` says what the search could not
        // cover. With `hops: 1`, the search also follows one link from each match.
        const { found, gaps, records } = await opened.recallRecords({
          text: q,
          limit,
          hops: 1,
          scopes,
        });
        const items = found.flatMap((hit, i) => {
          const record = records[i];
          // Skip an entry that was erased during the search, and a private entry that was reached
          // through a link.
          if (record == null || !mayRead(hit.scope)) return [];
          const { tags, changed: changedAt, values: versions, sources, origin, imported } = record;
          return {
            ...(user !== undefined && { user }),
            ...hit,
            tags,
            changedAt,
            versions,
            sources,
            origin,
            importedAuthor: imported?.author ?? null,
          };
        });
        return {
          items,
          gaps: [...gaps, ...withheld, ...(scope === undefined ? unsearchedScopeGaps(all) : [])],
          scopes: all,
        };
      }).catch((error: unknown) => {
        throw error instanceof MemoryRefused && error.reason === 'denied'
          ? new ApiError(403, 'denied', error.message)
          : error;
      });
    },
  }),
];

/** One unreadable memory must not hide the others. A search of it reports the error. */
function versionIfReadable(stored: StoredMemory): string | null {
  try {
    return readMemoryVersion(stored);
  } catch (error) {
    if (error instanceof StoreError) return null;
    throw error;
  }
}
