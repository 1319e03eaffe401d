/**
 * The routes that list, read, retry and drop single dead letters. They cover every host of a state
 * directory, its newest run, and the partitions of its cluster. To settle a dead letter is to retry
 * or drop it.
 */
import type { Static } from 'typebox';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { host as own } from '../../../../core/contracts/index.ts';
import type { Json } from '../../../../core/kernel/index.ts';
import {
  countDroppedInvalid,
  type FoundLetter,
  getLetters,
  type LetterStore,
  planRetry,
} from '../../../../operations/index.ts';
import { ProblemError } from '../../../../platform/index.ts';
import { Type } from '../../../../core/protocol/index.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { ApiContext } from '../../context.ts';
import { ApiError, unwrap } from '../../errors.ts';
import { decodeCursor, Page, PAGE, PAGE_SIZE, paginate, SortKey } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { Thrown } from './fleets-schemas.ts';
import { ReadResult, CachedSource, Unreadable } from '../inbox/inbox-sources.ts';

const Text = Type.String();
const Host = Type.String({
  description: 'A ledger name such as `host/flow/support`, or the number of a run',
});

export const LetterSummary = Type.Object({
  host: Host,
  key: Text,
  fleet: Type.Union([Text, Type.Null()]),
  correlation: Type.Union([Text, Type.Null()], {
    description: 'The id of the input that led to it',
  }),
  type: Text,
  source: Text,
  audience: Text,
  reason: Text,
  detail: Text,
  at: Text,
  attempts: Type.Integer(),
  resumes: Type.Boolean({
    description: 'A retry continues at the failed step, and repeats nothing that has finished',
  }),
  needsFrom: Type.Optional(
    Type.String({
      description:
        'Set if a plain retry is refused. A retry with this value as `from` runs the failed step again',
    }),
  ),
  retryPending: Type.Boolean({ description: 'It will be retried when its host is next opened' }),
});
export type LetterSummary = Static<typeof LetterSummary>;

/** What a retry would do with the steps that the handler had finished before it failed. */
const Plan = Type.Object({
  keeps: Type.Array(Text, { description: 'The finished steps and calls that keep their results' }),
  repeats: Type.Union([Type.Array(Text), Type.Null()], {
    description: 'Those that run again; null if all do, because none were kept',
  }),
  summary: Text,
});
/** The query that chooses where a retry starts. By default it continues at the failed step. */
const Start = Type.Object({
  restart: Type.Optional(
    Type.Boolean({ description: 'Start again, and repeat all finished steps' }),
  ),
  from: Type.Optional(
    Type.String({
      minLength: 1,
      maxLength: 200,
      description: 'Repeat this step and those after it',
    }),
  ),
});

const LetterDetail = Type.Object({
  ...LetterSummary.properties,
  history: Type.Array(Type.Object({ at: Text, reason: Text, detail: Text }), {
    description: 'The last 16 attempts',
  }),
  error: Type.Optional(Thrown),
  retry: Type.Optional(
    Type.Object(Plan.properties, {
      description: 'What a retry with this query would do, for a message of a fleet or flow',
    }),
  ),
  data: Type.Optional(
    Type.Unknown({
      description: 'Absent for a timer, and for a message that was too large to keep',
    }),
  ),
});

/** What is needed to sort and find a dead letter. The rest is read for one page at a time. */
export type LetterEntry = Pick<LetterSummary, 'host' | 'key' | 'at'>;

/** The cached number of dead letters of each host, which is refreshed at most once a second. */
export const DEAD_LETTERS = new CachedSource<number>(
  'the dead letters',
  1000,
  async (context, reading) => {
    const { items, unreadable } = await readStores(context, null);
    reading.unreadable.push(...unreadable);
    await Promise.all(
      items.map((store) =>
        reading.add(`the dead letters of ${store.host}`, async () => [(await store.tally()).count]),
      ),
    );
  },
);

export const DroppedInvalid = Type.Optional(
  Type.Integer({
    description: 'How many invalid records were ever dropped to make space for newer ones, if any',
  }),
);

export async function readDroppedInvalid(
  stores: readonly LetterStore[],
): Promise<{ readonly droppedInvalid?: number }> {
  const droppedInvalid = (await Promise.all(stores.map(countDroppedInvalid))).reduce(
    (sum, count) => sum + count,
    0,
  );
  return droppedInvalid === 0 ? {} : { droppedInvalid };
}

const params = Type.Object({ host: Host, key: Text });

export const DEAD_LETTER_ROUTES: readonly Route[] = [
  route({
    id: 'listDeadLetters',
    method: 'GET',
    path: '/dead-letters',
    summary: 'List the dead letters, oldest first',
    role: 'viewer',
    live: 1000,
    query: Type.Object({ ...PAGE, host: Type.Optional(Host) }),
    response: Type.Object({
      ...Page(LetterSummary).properties,
      droppedInvalid: DroppedInvalid,
      unreadable: Unreadable,
    }),
    async handle({ context, query }) {
      const [at, host, key] = decodeCursor(query.cursor, SortKey) ?? [];
      const stores = await readStores(context, query.host ?? null);
      const entries = await readEntries(stores.items, at, `${host} ${key}`, query.limit);
      const { items, next } = paginate(entries.items, query, (one) => [one.at, one.host, one.key]);
      return {
        items: (await summarizeEntries(stores.items, items)).filter((one) => one !== undefined),
        next,
        ...(await readDroppedInvalid(stores.items)),
        unreadable: [...new Set([...entries.unreadable, ...stores.unreadable])],
      };
    },
  }),
  route({
    id: 'getDeadLetter',
    method: 'GET',
    path: '/dead-letters/:host/:key',
    summary: 'Read a dead letter with its message and its attempts',
    role: 'viewer',
    params,
    query: Start,
    response: LetterDetail,
    async handle({ context, query, params: { host, key } }) {
      const { store, letter } = await findLetter(context, host, key);
      const { data } = parseMessage(letter);
      const history = letter.history.map(({ at, reason, detail }) => ({
        at: iso(at),
        reason,
        detail,
      }));
      const retry = await planRetryOrReject({ store, letter }, retryStart(query));
      const about = { ...(letter.error && { error: letter.error }), ...(retry && { retry }) };
      return {
        ...summarizeLetter(store, letter),
        history,
        ...about,
        ...(data === undefined ? {} : { data: await store.load(data) }),
      };
    },
  }),
  settleRoute(
    'retry',
    'Deliver a dead letter again, through the same policy and halt checks; a message of a fleet continues at its failed step',
  ),
  settleRoute('drop', 'Delete a dead letter, and record that in the ledger'),
];

/**
 * The route that retries or drops one dead letter. In its response, `handed-in` means that the
 * message was delivered again. `DEAD_LETTERS.change` clears the cached counts afterwards.
 */
function settleRoute(action: 'retry' | 'drop', summary: string): Route {
  return route({
    id: `${action}DeadLetter`,
    method: 'POST',
    path: `/dead-letters/:host/:key/${action}`,
    summary,
    role: 'operator',
    params,
    query: action === 'retry' ? Start : (Type.Object({}) as unknown as typeof Start),
    response: Type.Object({
      host: Host,
      key: Text,
      done: Type.Enum(['handed-in', 'dropped', 'noted'], {
        description: '`noted`: the host is stopped, and retries it when it opens',
      }),
    }),
    handle: ({ context, person, query, params: { host, key } }) =>
      DEAD_LETTERS.change(context, async () => {
        const { store, letter } = await findLetter(context, host, key);
        const from = action === 'retry' ? retryStart(query) : undefined;
        // Planning only validates `from` here, before anything is changed.
        if (from !== undefined) await planRetryOrReject({ store, letter }, from);
        return {
          host,
          key,
          done: unwrap((await store.settle([key], action, { person: person.name, from }))[0]!),
        };
      }),
  });
}

/**
 * The name of the first step to repeat. An empty string repeats all steps, and undefined continues
 * at the failed step.
 */
function retryStart({ restart, from }: Static<typeof Start>): string | undefined {
  if (restart === true && from !== undefined) {
    throw new ApiError(422, 'invalid-request', 'pass either restart or from');
  }
  return restart === true ? '' : from;
}

/** Plans a retry from the step `from`, and turns a refusal of that plan into a 422. */
function planRetryOrReject(
  found: FoundLetter,
  from: string | undefined,
): ReturnType<typeof planRetry> {
  return planRetry(found, from).catch((error: unknown) => {
    throw error instanceof ProblemError
      ? new ApiError(422, 'invalid-request', error.message)
      : error;
  });
}

/**
 * Parses the envelope that a dead letter stores as text. Returns an empty object if there is none.
 */
function parseMessage({ bytes }: own.DeadLetter): {
  readonly correlation?: string;
  readonly data?: Json;
} {
  return parseJson(bytes ?? '') ?? {};
}

function summarizeLetter({ host, fleet }: LetterStore, letter: own.DeadLetter): LetterSummary {
  const { key, type, source, audience, reason, detail, triesTotal: attempts } = letter;
  const more = {
    correlation: parseMessage(letter).correlation ?? null,
    at: iso(letter.at),
    retryPending: letter.retry === true,
  };
  const retry = {
    resumes: own.resumes(letter),
    ...(letter.resume?.from === undefined ? {} : { needsFrom: letter.resume.from }),
  };
  return { host, key, fleet, type, source, audience, reason, detail, attempts, ...retry, ...more };
}

/**
 * Reads the candidates for one page: from each store, one more than `limit`. The previous page
 * ended with the letter of the time `since` and the `id` `<host> <key>`. Without a valid time, this
 * is the first page.
 */
export async function readEntries(
  stores: readonly LetterStore[],
  since: string | number | undefined,
  id: string,
  limit: number = PAGE_SIZE,
): Promise<ReadResult<LetterEntry>> {
  const reading = new ReadResult<LetterEntry>();
  const time = Date.parse(String(since));
  const startIn = (prefix: string): { readonly at: number; readonly key: string } => {
    if (Number.isNaN(time)) return { at: 0, key: '' };
    return id.startsWith(prefix)
      ? { at: time, key: id.slice(prefix.length) }
      : { at: time + Number(prefix < id), key: '' };
  };
  const read = async (store: LetterStore): Promise<LetterEntry[]> =>
    (await store.oldest(startIn(`${store.host} `), limit + 1)).map(({ key, at }) => ({
      host: store.host,
      key,
      at: iso(at),
    }));
  await Promise.all(
    stores.map((store) => reading.add(`the dead letters of ${store.host}`, () => read(store))),
  );
  return reading;
}

/**
 * Reads the letters of one page. The result has undefined for a letter that is gone, or whose store
 * is not among `stores`.
 */
export async function summarizeEntries(
  stores: readonly LetterStore[],
  entries: readonly Pick<LetterEntry, 'host' | 'key'>[],
): Promise<(LetterSummary | undefined)[]> {
  const summaries = new Map<string, LetterSummary>();
  const read = async (store: LetterStore): Promise<void> => {
    const keys = entries.filter(({ host }) => host === store.host).map(({ key }) => key);
    for (const letter of keys.length === 0 ? [] : await getLetters(store, keys)) {
      summaries.set(`${store.host} ${letter.key}`, summarizeLetter(store, letter));
    }
  };
  await Promise.all(stores.map(read));
  return entries.map(({ host, key }) => summaries.get(`${host} ${key}`));
}

async function findLetter(context: ApiContext, host: string, key: string): Promise<FoundLetter> {
  const reading = await readStores(context, host);
  const [store] = reading.items;
  const [letter] = store === undefined ? [] : await getLetters(store, [key]);
  if (letter !== undefined) return { store: store!, letter };
  throw reading.missing(
    404,
    'not-found',
    'there is no such dead letter: it may already have been retried or dropped',
  );
}

/**
 * Reads the dead letters of the host `only`, or of all hosts if it is null. A `LetterStore` has
 * those of one host.
 */
export async function readStores(
  context: ApiContext,
  only: string | null,
): Promise<ReadResult<LetterStore>> {
  const reading = new ReadResult<LetterStore>();
  await reading.addAll(context, async (deployment) => {
    // `isWord: false` means that `host` is an exact name, not user input that must be resolved.
    const { hosts, unreadable } = await deployment.deadLetters({ host: only, isWord: false });
    reading.unreadable.push(...unreadable);
    return hosts;
  });
  return reading;
}
