/**
 * The route for the inbox: one list of everything that needs a person's attention, most urgent
 * first.
 */
import type { Static, TSchema } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import type { LetterStore } from '../../../../operations/index.ts';
import { fleetTaskLabel } from '../../../shared/task-evidence.ts';
import { iso } from '../../../shared/iso-time.ts';
import type { ApiContext } from '../../context.ts';
import { decodeCursor, Page, PAGE, paginate, SortKey } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { Approval, APPROVAL_ROUTES, APPROVALS } from './approvals.ts';
import {
  DEAD_LETTER_ROUTES,
  DEAD_LETTERS,
  type LetterEntry,
  LetterSummary,
  readEntries,
  readStores,
  summarizeEntries,
} from '../fleets/dead-letters.ts';
import { readAllTasks } from '../fleets/fleet-tasks-data.ts';
import { Halt, HALTS } from '../halts-state.ts';
import { HALT_ROUTES } from '../halts.ts';
import { Alert, ALERTS } from './inbox-alerts.ts';
import { Conflict, CONFLICT_ROUTES, CONFLICTS } from './inbox-conflicts.ts';
import { CachedSource } from './inbox-sources.ts';
import { MemberQuestion, QUESTION_ROUTES, QUESTIONS } from './questions.ts';
import { heldChange, taskList } from '../runs/runs-data.ts';
import { HeldChange, Question, WaitingTask } from '../runs/runs-schemas.ts';

/**
 * The kinds of item, in order of urgency.
 * - `unreadable` reports a source that could not be read.
 * - `request` is a question, task or broadcast for a member that is a person.
 * - `question` comes from a coding agent.
 * - `change` is a code change that awaits review.
 * - `failed` is a task that is not done, and `ready` a finished change that nobody has landed.
 * - `conflict` is a contradiction in a memory.
 *
 * As an exception, alerts of the low severity `ticket` are sorted last.
 */
const KINDS = [
  'unreadable',
  'alert',
  'halt',
  'approval',
  'request',
  'question',
  'change',
  'failed',
  'dead-letter',
  'ready',
  'conflict',
] as const;
const LETTER_RANK = KINDS.indexOf('dead-letter');

function itemSchema<K extends (typeof KINDS)[number], T extends TSchema>(kind: K, item: T) {
  const since = Type.Union([Type.String(), Type.Null()]);
  return Type.Object({
    kind: Type.Literal(kind),
    id: Type.String({ description: 'Unique within its kind' }),
    since,
    item,
  });
}

const InboxItem = Type.Union(
  [
    itemSchema('unreadable', Type.Object({ detail: Type.String() })),
    itemSchema('alert', Alert),
    itemSchema('halt', Halt),
    itemSchema('approval', Approval),
    itemSchema('request', MemberQuestion),
    itemSchema('question', Question),
    itemSchema('change', HeldChange),
    itemSchema('failed', WaitingTask),
    itemSchema('ready', WaitingTask),
    itemSchema('dead-letter', LetterSummary),
    itemSchema('conflict', Conflict),
  ],
  { title: 'InboxItem' },
);
type InboxItem = Static<typeof InboxItem>;
/** An item before its page is chosen. A dead letter is read only if it is on the page. */
type ListedItem =
  | Exclude<InboxItem, { kind: 'dead-letter' }>
  | {
      readonly kind: 'dead-letter';
      readonly id: string;
      readonly since: string | null;
      readonly item: LetterEntry;
    };

/**
 * The cached coding tasks that need a person, both those of runs and those of fleets (`ofFleets`).
 */
export const TASKS = new CachedSource<InboxItem>('the runs', 500, async (context, reading) => {
  const { runs, ofFleets, unreadable } = await readAllTasks(context);
  reading.unreadable.push(...unreadable);
  const questions: Question[] = [];
  const changes: HeldChange[] = [];
  const listed = new Set(runs.map(({ row }) => row.run));
  const list = await taskList(context);
  // `readAllTasks` has reported the runs whose records cannot be read.
  reading.unreadable.push(
    ...list.unreadable.filter((line) => !unreadable.some((known) => known.includes(line))),
  );
  for (const waiting of list.waiting.filter(({ run }) => listed.has(run))) {
    const { kind, run, task, latest, title, agent, detail, label, unchecked, filesTotal } = waiting;
    const about = { run, task, title, agent, since: iso(waiting.since) };
    if (kind === 'question') {
      questions.push({ ...about, question: detail });
    } else if (kind === 'change') {
      changes.push(heldChange(waiting));
    } else {
      reading.items.push({
        kind,
        id: `${run} ${task}`,
        since: about.since,
        item: { ...about, latest, detail, label, unchecked, filesTotal },
      });
    }
  }
  for (const { fleet, agent, work, ticket } of ofFleets) {
    // Skip a ticket that has no task (`work`) yet, and a task whose ticket is closed or merged.
    if (work === null || ticket?.isOpen === false) continue;
    const about = {
      fleet,
      agent,
      run: work.run,
      task: work.task,
      title: work.title,
      since: iso(work.at),
    };
    if (work.state === 'needs-input') questions.push({ ...about, question: work.message });
    if (work.state === 'held' && work.change !== null) {
      const { commit, reasons, ...rest } = work.change;
      changes.push({
        ...about,
        ...rest,
        ...fleetTaskLabel(work),
        change: commit,
        reasons: [...reasons],
      });
    }
  }
  const itemId = ({ fleet, agent, run, task }: Question | HeldChange): string =>
    `${fleet === undefined ? run : `${fleet}/${agent}`} ${task}`;
  for (const item of questions) {
    reading.items.push({ kind: 'question', id: itemId(item), since: item.since, item });
  }
  for (const item of changes) {
    reading.items.push({ kind: 'change', id: itemId(item), since: item.since, item });
  }
});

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
      kind: Type.Optional(
        Type.Enum([...KINDS], { description: 'Unreadable sources are always listed' }),
      ),
      without: Type.Optional(
        Type.Enum([...KINDS], { description: 'A kind that is counted, but not listed' }),
      ),
    }),
    response: Type.Object(
      {
        ...Page(InboxItem).properties,
        total: Type.Integer({ description: 'Of all kinds' }),
        counts: Type.Object(Object.fromEntries(KINDS.map((kind) => [kind, Type.Integer()]))),
      },
      { title: 'Inbox' },
    ),
    async handle({ context, query }) {
      const isListed = (kind: string): boolean =>
        kind === (query.kind ?? kind) && kind !== query.without;
      const [rank = 0, since, id] = decodeCursor(query.cursor, SortKey) ?? [];
      const { others, letterCount, unreadable } = await readInbox(context);
      const needsLetters =
        letterCount > 0 && isListed('dead-letter') && Number(rank) <= LETTER_RANK;
      const stores = needsLetters ? await readStores(context, null) : { items: [], unreadable: [] };
      const letters = await readEntries(
        stores.items,
        rank === LETTER_RANK ? since : undefined,
        String(id),
        query.limit,
      );
      const problems = [...new Set([...unreadable, ...stores.unreadable, ...letters.unreadable])];
      const all = [
        ...problems.map((detail): ListedItem => ({
          kind: 'unreadable',
          id: detail,
          since: null,
          item: { detail },
        })),
        ...others,
      ];
      const counts: Record<string, number> = Object.fromEntries(KINDS.map((kind) => [kind, 0]));
      for (const { kind } of all) counts[kind]! += 1;
      counts['dead-letter'] = letterCount;
      const chosen = [
        ...all.filter(({ kind }) => kind === 'unreadable' || isListed(kind)),
        ...letters.items.map((item): ListedItem => ({
          kind: 'dead-letter',
          id: `${item.host} ${item.key}`,
          since: item.at,
          item,
        })),
      ];
      const { items, next } = paginate(chosen, query, (one) => [
        urgencyRank(one),
        one.since ?? '',
        one.id,
      ]);
      return {
        items: await withLetters(stores.items, items),
        next,
        total: all.length + letterCount,
        counts,
      };
    },
  }),
  ...APPROVAL_ROUTES,
  ...QUESTION_ROUTES,
  ...DEAD_LETTER_ROUTES,
  ...CONFLICT_ROUTES,
  ...HALT_ROUTES,
];

async function withLetters(
  stores: readonly LetterStore[],
  page: readonly ListedItem[],
): Promise<InboxItem[]> {
  const entries = page.flatMap((one) => (one.kind === 'dead-letter' ? [one.item] : []));
  const summaries = await summarizeEntries(stores, entries);
  return page.flatMap((one): InboxItem[] => {
    if (one.kind !== 'dead-letter') return [one];
    const item = summaries[entries.indexOf(one.item)];
    return item === undefined ? [] : [{ ...one, since: item.at, item }];
  });
}

function urgencyRank(one: ListedItem): number {
  return one.kind === 'alert' && one.item.severity === 'ticket'
    ? KINDS.length
    : KINDS.indexOf(one.kind);
}

async function readInbox(
  context: ApiContext,
): Promise<{ others: ListedItem[]; letterCount: number; unreadable: string[] }> {
  const readings = await Promise.all([
    ALERTS.read(context),
    HALTS.read(context),
    APPROVALS.read(context),
    QUESTIONS.read(context),
    TASKS.read(context),
    DEAD_LETTERS.read(context),
    CONFLICTS.read(context),
  ]);
  const [alerts, halts, approvals, requests, tasks, letters, conflicts] = readings;
  const others: ListedItem[] = [
    ...alerts.items.map((item): InboxItem => ({
      kind: 'alert',
      id: `${item.subject} ${item.detail}`,
      since: null,
      item,
    })),
    ...halts.items.map((item): InboxItem => ({
      kind: 'halt',
      id: item.cluster ? `cluster ${item.id}` : item.id,
      since: item.at,
      item,
    })),
    ...approvals.items.map((item): InboxItem => ({
      kind: 'approval',
      id: item.id,
      since: item.requestedAt,
      item,
    })),
    ...requests.items.map((item): InboxItem => ({
      kind: 'request',
      id: `${item.fleet} ${item.member} ${item.id}`,
      since: item.askedAt,
      item,
    })),
    ...tasks.items,
    ...conflicts.items.map((item): InboxItem => ({
      kind: 'conflict',
      id: `${item.memory} ${item.id}`,
      since: item.sides[0]!.at,
      item,
    })),
  ];
  const letterCount = letters.items.reduce((sum, count) => sum + count, 0);
  return { others, letterCount, unreadable: readings.flatMap((one) => one.unreadable) };
}
