/** The memories of the state directory. A search sees exactly what `skein memory recall` sees. */
import { MemoryRefused, memoryTargets, searchedScopes, withMemory } from '../../../features/memory/index.ts';
import { Type } from '../../../protocol/index.ts';
import { ApiError, notFound } from '../errors.ts';
import { PAGE, Page, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';

const Text = Type.Union([Type.String(), Type.Null()]);
const Texts = Type.Array(Type.String());
const Hit = Type.Object({
  id: Type.String(),
  text: Type.String(),
  scope: Type.String(),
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
  versions: Type.Array(Type.String(), { description: 'The concurrent versions, while it is contested' }),
  sources: Type.Array(Type.String(), { description: 'The ids of the memories that it follows from' }),
  origin: Text,
  importedAuthor: Text,
});

export const MEMORY_ROUTES: readonly Route[] = [
  route({
    id: 'listMemories',
    method: 'GET',
    path: '/memories',
    summary: 'List the memories of the state directory',
    role: 'viewer',
    query: Type.Object(PAGE),
    response: Page(Type.Object({ name: Text, ledger: Text, open: Type.Boolean(), encrypted: Type.Boolean() })),
    handle({ context, query }) {
      const all = memoryTargets(context.home).map(({ options, stored }) => ({
        name: options.host ?? null,
        ledger: stored?.ledger ?? null,
        open: stored?.pid != null,
        encrypted: stored?.isEncrypted === true,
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
      limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100, default: 25 })),
    }),
    response: Type.Object({ items: Type.Array(Hit), gaps: Texts, scopes: Texts }),
    async handle({ context, query: { memory, q = '', scope, limit = 25 } }) {
      const target = memoryTargets(context.home).find(({ options }) => options.host === memory);
      if (target === undefined) throw notFound(`there is no memory ${memory === undefined ? 'without a name' : `"${memory}"`}`);
      return withMemory(target, async (opened) => {
        const all = await opened.scopes();
        if (scope !== undefined && !all.includes(scope)) throw notFound(`the memory has no scope "${scope}"`);
        const scopes = searchedScopes(scope === undefined ? all : [scope]);
        const { found, gaps, records } = await opened.recallRecords({ text: q, limit, hops: 1, scopes });
        const items = found.flatMap((hit, i) => {
          const record = records[i];
          if (record == null) return []; // erased meanwhile
          const { tags, changed: changedAt, values: versions, sources, origin, imported } = record;
          return { ...hit, tags, changedAt, versions, sources, origin, importedAuthor: imported?.author ?? null };
        });
        return { items, gaps, scopes: all.filter((each) => searchedScopes([each]).length > 0) };
      }).catch((error: unknown) => {
        throw error instanceof MemoryRefused && error.reason === 'denied' ? new ApiError(403, 'denied', error.message) : error;
      });
    },
  }),
];
