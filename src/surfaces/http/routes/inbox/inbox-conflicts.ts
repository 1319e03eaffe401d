/**
 * The routes that list and resolve the open conflicts of the agent memories in a state directory.
 * Here a *memory* is a whole store. A conflict consists of entries (its *sides*) that contradict
 * each other.
 */
import type { Static } from 'typebox';
import { memory } from '../../../../core/contracts/index.ts';
import type { MemoryAccess } from '../../../../features/memory/index.ts';
import { listMemories, type StoredMemory } from '../../../../features/memory/list-memories.ts';
import { readStore } from '../../../../platform/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { ApiContext } from '../../context.ts';
import { notFound } from '../../errors.ts';
import { Page, PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { CachedSource, Unreadable } from './inbox-sources.ts';

const Text = Type.String();
const MemoryName = Type.String({ description: "The name of the memory's ledger" });
const closed = { additionalProperties: false };

export const Conflict = Type.Object(
  {
    memory: MemoryName,
    id: Text,
    scope: Text,
    kind: Text,
    about: Text,
    question: Type.Union([Text, Type.Null()]),
    sides: Type.Array(
      Type.Object({
        id: Text,
        author: Text,
        text: Text,
        confidence: Type.Integer({ description: '0 to 1000' }),
        at: Text,
        local: Type.Boolean(),
      }),
      { description: 'Newest first' },
    ),
  },
  { title: 'MemoryConflict' },
);
export type Conflict = Static<typeof Conflict>;

/** The cached list of open conflicts, which is refreshed at most once a second. */
export const CONFLICTS = new CachedSource<Conflict>(
  'the memory conflicts',
  1000,
  async (context, reading) => {
    const memories = listMemories(context.home);
    for (const stored of memories) {
      await reading.add(`the conflicts of ${stored.ledger}`, () => readConflicts(context, stored));
    }
    // In a cluster, conflicts are known only to a memory's replicas, which are in the nodes' state
    // directories. So this step adds no conflicts. It only reports them as unreadable if a fleet
    // has memory entries in the database, but no replica here.
    await reading.addAll(context, async (deployment) => {
      if (deployment.kind === 'directory') return [];
      const { database, fleet } = await deployment.link();
      const { name } = fleet;
      if (memories.some(({ host }) => host === `fleet-${name}`)) return [];
      const [table] = await database.query<{ has: boolean }>(
        "SELECT to_regclass('skein.memory_row') IS NOT NULL AS has",
      );
      if (
        table!.has &&
        (await database.query('SELECT 1 FROM skein.memory_row WHERE fleet = $1 LIMIT 1', [name]))
          .length > 0
      ) {
        reading.unreadable.push(
          `the memory conflicts of the fleet ${name} can be read only by a server in the home of one of its nodes`,
        );
      }
      return [];
    });
  },
);

export const CONFLICT_ROUTES: readonly Route[] = [
  route({
    id: 'listMemoryConflicts',
    method: 'GET',
    path: '/memory-conflicts',
    summary: 'List the open memory conflicts, oldest first',
    role: 'viewer',
    live: 1000,
    query: Type.Object(PAGE),
    response: Type.Object({ ...Page(Conflict).properties, unreadable: Unreadable }),
    async handle({ context, query }) {
      const { items, unreadable } = await CONFLICTS.read(context);
      return {
        ...paginate(items, query, (one) => [one.sides[0]!.at, one.memory, one.id]),
        unreadable,
      };
    },
  }),
  route({
    id: 'resolveMemoryConflict',
    method: 'POST',
    path: '/memory-conflicts/:memory/:conflict/resolve',
    summary: 'Resolve a conflict with one side, all sides, or a corrected text',
    role: 'operator',
    params: Type.Object({ memory: MemoryName, conflict: Text }),
    body: Type.Union([
      Type.Object(
        { side: Type.Integer({ minimum: 0, maximum: 15, description: 'An index into `sides`' }) },
        closed,
      ),
      Type.Object(
        { take: Type.Enum(['local', 'remote', 'newest', 'highest-confidence', 'merge', 'both']) },
        closed,
      ),
      Type.Object(
        { text: Type.String({ pattern: '\\S', maxLength: memory.TEXT_CHARS_MAX }) },
        closed,
      ),
    ]),
    response: Type.Object({ memory: MemoryName, conflict: Text }),
    async handle({ context, person, params, body }) {
      const stored = listMemories(context.home).find(({ ledger }) => ledger === params.memory);
      if (stored === undefined) {
        throw notFound(`there is no memory ${params.memory} in ${context.home}`);
      }
      const resolve = async (opened: MemoryAccess): Promise<void> => {
        if (!(await opened.conflicts()).some(({ id }) => id === params.conflict)) {
          throw notFound('there is no such open conflict: it may already have been resolved');
        }
        await opened.resolve(params.conflict, body, person.name);
      };
      await CONFLICTS.change(context, () => withStoredMemory(context, stored, resolve));
      return params;
    },
  }),
];

/**
 * The open conflicts of one memory. Opening a memory is costly, so the result is cached, and
 * computed again only when the raw conflict records in the memory's store have changed.
 */
async function readConflicts(
  context: ApiContext,
  stored: StoredMemory,
): Promise<readonly Conflict[]> {
  const { records } = readStore(stored.store, [[memory.MEMORY_ACTOR, 'conflict']]);
  const cache = await context.shared(`conflicts ${stored.ledger}`, () => ({
    version: '',
    conflicts: [] as Conflict[],
  }));
  const version = records.map(({ value }) => value).join();
  if (version === cache.version) return cache.conflicts;
  const open =
    records.length === 0
      ? []
      : await withStoredMemory(context, stored, (opened) => opened.conflicts());
  const conflicts = open.map(({ id, scope, kind, about, question, sides }) => {
    const shown = sides.map((side) => ({ ...side, at: iso(side.at) }));
    return {
      memory: stored.ledger,
      id,
      scope,
      kind,
      about,
      question: question?.text ?? null,
      sides: shown,
    };
  });
  return Object.assign(cache, { version, conflicts }).conflicts;
}

/** Runs `use` with access to the memory, which is opened if necessary. */
async function withStoredMemory<T>(
  { home }: ApiContext,
  stored: StoredMemory,
  use: (opened: MemoryAccess) => Promise<T>,
): Promise<T> {
  const { withMemory } = await import('../../../../features/memory/index.ts');
  const { host, realm } = stored;
  return withMemory({ options: { home, realm, ...(host === null ? {} : { host }) }, stored }, use);
}
