/** One list of everything that needs a person, most urgent first. */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../../core/protocol/index.ts';
import type { ApiContext } from '../context.ts';
import { Page, PAGE, paginate } from '../pagination.ts';
import { type Route, route } from '../route.ts';
import { Approval, APPROVAL_ROUTES, APPROVALS } from './approvals.ts';
import { DEAD_LETTER_ROUTES, DEAD_LETTERS, LetterSummary } from './dead-letters.ts';
import { Halt, HALTS } from './halts-state.ts';
import { HALT_ROUTES } from './halts.ts';
import { Alert, ALERTS } from './inbox-alerts.ts';
import { Conflict, CONFLICT_ROUTES, CONFLICTS } from './inbox-conflicts.ts';
import { Source } from './inbox-sources.ts';
import { readerOf } from './runs-data.ts';
import { HeldChange, heldChanges } from './runs-held.ts';
import { Question } from './runs-schemas.ts';

/** By urgency, except that an alert of the severity `ticket` comes last. */
const KINDS = ['unreadable', 'alert', 'halt', 'approval', 'question', 'change', 'dead-letter', 'conflict'] as const;

function itemOf<K extends (typeof KINDS)[number], T extends TSchema>(kind: K, item: T) {
  const since = Type.Union([Type.String(), Type.Null()]);
  return Type.Object({ kind: Type.Literal(kind), id: Type.String({ description: 'Unique within its kind' }), since, item });
}

const InboxItem = Type.Union([
  itemOf('unreadable', Type.Object({ detail: Type.String() })),
  itemOf('alert', Alert),
  itemOf('halt', Halt),
  itemOf('approval', Approval),
  itemOf('question', Question),
  itemOf('change', HeldChange),
  itemOf('dead-letter', LetterSummary),
  itemOf('conflict', Conflict),
]);
type InboxItem = Static<typeof InboxItem>;

const CHANGES = new Source<HeldChange>('the runs', 1000, async (context, reading) => {
  await reading.add('the runs', () => heldChanges(context));
  const reader = await readerOf(context);
  for (const { row } of reader === null ? [] : await reader.digests(await reader.numbers()))
    if (row.phase === 'unreadable') reading.unreadable.push(`run ${row.run} could not be read: ${row.reason}`);
});

/** What cannot be read is reported with the held changes. */
async function readQuestions(context: ApiContext): Promise<Question[]> {
  const reader = await readerOf(context);
  return reader === null ? [] : (await reader.digests(await reader.numbers())).flatMap(({ questions }) => questions);
}

export const INBOX_ROUTES: readonly Route[] = [
  route({
    id: 'listInbox',
    method: 'GET',
    path: '/inbox',
    summary: 'List what needs a person, most urgent first',
    role: 'viewer',
    live: 1000,
    query: Type.Object({
      ...PAGE,
      kind: Type.Optional(Type.Enum([...KINDS], { description: 'Unreadable sources are always listed' })),
    }),
    response: Type.Object({
      ...Page(InboxItem).properties,
      total: Type.Integer({ description: 'Of all kinds' }),
      counts: Type.Object(Object.fromEntries(KINDS.map((kind) => [kind, Type.Integer()]))),
    }),
    async handle({ context, query }) {
      const all = await readInbox(context);
      const counts: Record<string, number> = Object.fromEntries(KINDS.map((kind) => [kind, 0]));
      for (const { kind } of all) counts[kind]! += 1;
      const chosen = all.filter(({ kind }) => kind === 'unreadable' || kind === (query.kind ?? kind));
      return { ...paginate(chosen, query, (one) => [rankOf(one), one.since ?? '', one.id]), total: all.length, counts };
    },
  }),
  ...APPROVAL_ROUTES,
  ...DEAD_LETTER_ROUTES,
  ...CONFLICT_ROUTES,
  ...HALT_ROUTES,
];

function rankOf(one: InboxItem): number {
  return one.kind === 'alert' && one.item.severity === 'ticket' ? KINDS.length : KINDS.indexOf(one.kind);
}

async function readInbox(context: ApiContext): Promise<InboxItem[]> {
  const readings = await Promise.all([
    ALERTS.read(context),
    HALTS.read(context),
    APPROVALS.read(context),
    CHANGES.read(context),
    DEAD_LETTERS.read(context),
    CONFLICTS.read(context),
  ]);
  const [alerts, halts, approvals, changes, letters, conflicts] = readings;
  const questions = await readQuestions(context).catch(() => []);
  const unreadable = new Set(readings.flatMap((one) => one.unreadable));
  return [
    ...[...unreadable].map((detail): InboxItem => ({ kind: 'unreadable', id: detail, since: null, item: { detail } })),
    ...alerts.items.map((item): InboxItem => ({ kind: 'alert', id: `${item.subject} ${item.detail}`, since: null, item })),
    ...halts.items.map((item): InboxItem => ({
      kind: 'halt',
      id: item.cluster ? `cluster ${item.id}` : item.id,
      since: item.at,
      item,
    })),
    ...approvals.items.map((item): InboxItem => ({ kind: 'approval', id: item.id, since: item.requestedAt, item })),
    ...questions.map((item): InboxItem => ({ kind: 'question', id: `${item.run} ${item.task}`, since: item.since, item })),
    ...changes.items.map((item): InboxItem => ({ kind: 'change', id: `${item.run} ${item.task}`, since: item.since, item })),
    ...letters.items.map((item): InboxItem => ({ kind: 'dead-letter', id: `${item.host} ${item.key}`, since: item.at, item })),
    ...conflicts.items.map((item): InboxItem => ({
      kind: 'conflict',
      id: `${item.memory} ${item.id}`,
      since: item.sides[0]!.at,
      item,
    })),
  ];
}
