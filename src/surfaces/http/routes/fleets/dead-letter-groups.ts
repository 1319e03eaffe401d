/**
 * The routes that group dead letters by cause, search them, and retry or drop many at once. To
 * *settle* a dead letter is to retry or drop it. In `paginate`, the last argument gives an item's
 * sort key, and a negated number sorts in descending order.
 */
import { Type } from '../../../../core/protocol/index.ts';
import {
  groupLetters,
  type LetterGroup,
  type LetterStore,
  parseFilter,
  planLetters,
  type SelectedLetter,
  type SettledLetters,
  settleLetters,
  visitLetters,
} from '../../../../operations/index.ts';
import { Page, PAGE, PageCollector, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { LetterScans } from './dead-letter-scans.ts';
import {
  DEAD_LETTERS,
  DroppedInvalid,
  readDroppedInvalid,
  readStores,
  summarizeEntries,
} from './dead-letters.ts';
import { Unreadable } from '../inbox/inbox-sources.ts';
import { FILTER, LetterAddress, MessageRow } from '../messages/message-search-schemas.ts';

const LETTERS_PER_READ = 1000;
const FUTILE_RETRY =
  'it would fail again unless finished steps are repeated, so it must be retried on its own';

const Text = Type.String();
const Count = Type.Integer();
const MaybeText = Type.Union([Text, Type.Null()]);
const place = Type.String({ description: 'The fleet, or else the run or host' });
const total = Type.Integer({ description: 'The number of dead letters that match' });

const Filter = Type.Object({
  ...FILTER,
  fleet: Type.Optional(Text),
  cause: Type.Optional(Type.String({ description: 'The id of a group' })),
});
const PagedFilter = Type.Object({ ...PAGE, ...Filter.properties });

/** Dead letters that have the same cause. `users` is the number of end users whom they affect. */
const Group = Type.Object(
  {
    id: Text,
    fleet: MaybeText,
    place,
    agent: Text,
    step: MaybeText,
    errorClass: Type.String({
      description: 'The class of the error, or else the reason of the refusal',
    }),
    pattern: Type.String({ description: 'The error, with `*` for the parts that vary' }),
    example: Type.String({ description: 'The error of the newest' }),
    count: Count,
    users: Count,
    retryPending: Type.Integer({
      description: 'Those that are retried when their stopped host opens',
    }),
    firstAt: Type.Number(),
    lastAt: Type.Number(),
  },
  { title: 'DeadLetterGroup' },
);

/** What a retry would do to the dead letters with these `keys`. */
const Effect = Type.Object({
  place,
  agent: Text,
  summary: Type.String({ description: 'What the retry of each keeps and runs' }),
  repeats: Type.Boolean({ description: 'Finished steps may run again' }),
  keys: Type.Array(Text),
});

/**
 * The result of retrying or dropping many dead letters. In `done`, `handed-in` means that the
 * message was delivered again, and `noted` means that its host is stopped and will deliver it when
 * it next opens.
 */
const Settled = Type.Object(
  {
    settled: Type.Array(
      Type.Object({
        ...LetterAddress.properties,
        done: Type.Enum(['handed-in', 'dropped', 'noted']),
      }),
    ),
    gone: Type.Array(LetterAddress, { description: 'They were no dead letters any more' }),
    failed: Type.Array(Type.Object({ ...LetterAddress.properties, error: Text })),
  },
  { title: 'SettledDeadLetters' },
);

const GROUPS = new LetterScans<readonly LetterGroup[]>();
const PAGES = new LetterScans<PageCollector<SelectedLetter>>();

export const LETTER_GROUP_ROUTES: readonly Route[] = [
  route({
    id: 'groupDeadLetters',
    method: 'GET',
    path: '/dead-letters/groups',
    summary: 'Count the dead letters that match by cause, the largest group first',
    role: 'viewer',
    live: 2000,
    query: PagedFilter,
    response: Type.Object(
      { ...Page(Group).properties, total, unreadable: Unreadable },
      { title: 'DeadLetterGroupList' },
    ),
    async handle({ context, query }) {
      const filter = parseFilter(query);
      const { items, unreadable } = await readStores(context, null);
      const groups = await GROUPS.read(context, items, filter, () => groupLetters(items, filter));
      const matching = groups.reduce((sum, { count }) => sum + count, 0);
      return {
        ...paginate(groups, query, ({ count, id }) => [-count, id]),
        total: matching,
        unreadable,
      };
    },
  }),
  route({
    id: 'searchDeadLetters',
    method: 'GET',
    path: '/dead-letters/messages',
    summary: 'List the messages of the dead letters that match, newest first',
    role: 'viewer',
    live: 2000,
    query: PagedFilter,
    response: Type.Object(
      {
        ...Page(MessageRow).properties,
        total,
        droppedInvalid: DroppedInvalid,
        unreadable: Unreadable,
      },
      { title: 'DeadLetterMessageList' },
    ),
    async handle({ context, query }) {
      const filter = parseFilter(query);
      const { items: stores, unreadable } = await readStores(context, null);
      const page = await PAGES.read(
        context,
        stores,
        [filter, query.cursor, query.limit],
        async () => {
          const found = new PageCollector<SelectedLetter>(query, ({ store, letter }) => [
            -letter.at,
            store.host,
            letter.key,
          ]);
          await visitLetters(stores, filter, (letter) => found.add(letter));
          return found;
        },
      );
      const { items, next } = page.finish();
      return {
        items: Array.from(items, ({ store, message }) => ({ fleet: store.fleet, ...message })),
        next,
        total: page.total,
        ...(await readDroppedInvalid(
          stores.filter(({ fleet }) => (filter.fleet ?? fleet) === fleet),
        )),
        unreadable,
      };
    },
  }),
  route({
    id: 'planDeadLetters',
    method: 'GET',
    path: '/dead-letters/plan',
    summary: 'List the dead letters that match, and say what retrying them would run',
    role: 'viewer',
    query: Filter,
    response: Type.Object(
      { letters: Type.Array(LetterAddress), effects: Type.Array(Effect), unreadable: Unreadable },
      { title: 'DeadLetterPlan' },
    ),
    async handle({ context, query }) {
      const filter = parseFilter(query);
      const { items, unreadable } = await readStores(context, null);
      return { ...(await planLetters(items, filter)), unreadable };
    },
  }),
  settleRoute(
    'retry',
    'Retry exactly these dead letters, through the same policy and halt checks, and report on each',
  ),
  settleRoute('drop', 'Delete exactly these dead letters, and report on each'),
];

/**
 * The route that retries or drops the listed dead letters, and then clears the cached counts
 * `DEAD_LETTERS`.
 */
function settleRoute(action: 'retry' | 'drop', summary: string): Route {
  return route({
    id: `${action}DeadLetters`,
    method: 'POST',
    path: `/dead-letters/${action}`,
    summary,
    role: 'operator',
    body: Type.Object({ letters: Type.Array(LetterAddress) }, { additionalProperties: false }),
    bodyBytesMax: 16 * 2 ** 20,
    response: Settled,
    handle: ({ context, person, body }) =>
      DEAD_LETTERS.change(context, async () => {
        const { items: stores, unreadable } = await readStores(context, null);
        const result = await settleLetters({ stores, unreadable }, body.letters, action, {
          person: person.name,
        });
        return action === 'drop'
          ? result
          : { ...result, failed: await explainFutileRetries(stores, result.failed) };
      }),
  });
}

/**
 * The host's refusal of a letter with `needsFrom` names a terminal command. A client retries such a
 * letter by its own route.
 */
async function explainFutileRetries(
  stores: readonly LetterStore[],
  failed: SettledLetters['failed'],
): Promise<SettledLetters['failed']> {
  const explained: SettledLetters['failed'][number][] = [];
  for (let at = 0; at < failed.length; at += LETTERS_PER_READ) {
    const letters = failed.slice(at, at + LETTERS_PER_READ);
    const summaries = await summarizeEntries(stores, letters);
    explained.push(
      ...letters.map((letter, i) =>
        summaries[i]?.needsFrom === undefined ? letter : { ...letter, error: FUTILE_RETRY },
      ),
    );
  }
  return explained;
}
