/**
 * The route for the console's task board, which shows tasks as cards, in columns by state. It
 * covers the tasks of all runs and of all fleets' coding agents, with their tickets and pull
 * requests. A ticket is an issue in a tracker such as GitHub, for which `skein watch` starts a
 * task.
 */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import type { FleetTask } from '../../../../operations/index.ts';
import type { TaskOutline } from '../../../../operations/repo/index.ts';
import { iso } from '../../../shared/iso-time.ts';
import { fleetTaskLabel } from '../../../shared/task-evidence.ts';
import type { ApiContext } from '../../context.ts';
import { Page, PAGE, paginate } from '../../pagination.ts';
import { type Route, route } from '../../route.ts';
import { type AllTasks, readAllTasks } from '../fleets/fleet-tasks-data.ts';
import { Unreadable } from '../inbox/inbox-sources.ts';
import { type RunDigest, findRun, RUN_PARAMS, runReader, taskList } from './runs-data.ts';
import { fleetTaskPlace, readPlaces, type RunPlaces } from './runs-places.ts';
import {
  ColumnCounts,
  COLUMNS,
  LABELLED,
  orNull,
  Place,
  Text,
  Ticket,
  GROUPED,
} from './runs-schemas.ts';
import { READY, RUNNABLE } from '../../../../features/runs/contracts/stored-names.ts';

type Column = (typeof COLUMNS)[number];

/**
 * The states of tasks and tickets that belong to each column. Any other state is in the column
 * `working`.
 */
const STATES: Readonly<Partial<Record<Column, readonly string[]>>> = {
  queued: ['waiting', RUNNABLE, 'blocked'],
  'needs-you': ['needs-input', 'held', 'needs-description', 'paused', 'in-review'],
  'not-done': [
    'open',
    'not-done',
    'failed',
    'unusable',
    'cancelled',
    'declined',
    'stopped',
    'interrupted',
  ],
  done: [READY, 'merged'],
};
/**
 * Ticket states that are merely copied from a result of the ticket's task. For these, the board
 * shows the task's own state, which may have changed since.
 */
const STATES_COPIED_FROM_TASK: ReadonlySet<string> = new Set(['needs-input', 'held', 'not-done']);

const Card = Type.Object(
  {
    column: Type.Enum([...COLUMNS]),
    state: Type.String({ description: 'Of the task, or of its ticket' }),
    run: orNull(Type.String({ description: 'Null for the task of a fleet' })),
    fleet: orNull(Text),
    agent: Text,
    task: orNull(Type.String({ description: 'Null for a ticket that has not started' })),
    title: Text,
    detail: Text,
    note: Type.String({
      description:
        'The label of a finished task, such as `confirmed`, or what is being done for its evidence',
    }),
    since: Text,
    ticket: orNull(Ticket),
    pullRequest: orNull(Text),
    landedOn: orNull(
      Type.String({ description: "The branch that is checked out, if it has the task's commit" }),
    ),
    ...LABELLED,
    place: orNull(Place),
  },
  { title: 'BoardCard' },
);

/**
 * A card before `withDeliveries` completes it. `at` is the time of its last change, in epoch
 * milliseconds.
 *
 * `of` is set only for the task of a run. `work` is set only for the task of a fleet.
 */
type Entry = Omit<Static<typeof Card>, 'since' | 'place'> & {
  readonly at: number;
  readonly of?: {
    readonly digest: RunDigest;
    readonly original: string;
    readonly isGrouped: boolean;
  };
  readonly work?: FleetTask['work'];
};

export const BOARD_ROUTES: readonly Route[] = [
  route({
    id: 'getBoard',
    method: 'GET',
    path: '/board',
    summary: "List the tasks of runs and of fleets' coding agents by state, the most recent first",
    role: 'viewer',
    live: 1000,
    query: Type.Object({
      ...PAGE,
      ...GROUPED,
      column: Type.Optional(
        Type.Enum([...COLUMNS], {
          description: 'Pages through one column. Otherwise `limit` applies to each',
        }),
      ),
      run: Type.Optional(RUN_PARAMS.run),
      search: Type.Optional(
        Type.String({ description: 'Part of the id or title of a task, or of the id of a ticket' }),
      ),
    }),
    response: Type.Object(
      {
        ...Page(Card).properties,
        counts: ColumnCounts,
        unreadable: Unreadable,
      },
      { title: 'Board' },
    ),
    async handle({ context, query }) {
      const { runs, ofFleets, unreadable } = await (query.run === undefined
        ? readAllTasks(context)
        : readRun(context, query.run));
      const search = query.search?.toLowerCase() ?? '';
      const columnOf = await taskColumns(context, query.run);
      const matching = [
        ...runs.flatMap((digest) => runEntries(digest, columnOf, query.grouped)),
        ...ofFleets.map(fleetTaskEntry),
      ].filter(({ task, title, ticket }) =>
        `${task ?? ''} ${title} ${ticket?.id ?? ''}`.toLowerCase().includes(search),
      );
      const columns = Object.groupBy(matching, ({ column }) => column);
      const pages = (query.column === undefined ? COLUMNS : [query.column]).map((column) =>
        paginate(columns[column] ?? [], query, ({ at, run, fleet, agent, task, ticket }) => [
          -at,
          run ?? `${fleet}/${agent}`,
          task ?? ticket!.id,
        ]),
      );
      return {
        items: await withDeliveries(
          context,
          pages.flatMap(({ items }) => items),
        ),
        // There is a cursor only when a single column is requested.
        next: query.column === undefined ? null : pages[0]!.next,
        counts: countColumns(matching.map(({ column }) => column)),
        unreadable,
      };
    },
  }),
];

/**
 * Gives the column of a run's task. `original` is the id of the task that it continues, or else its
 * own.
 */
type ColumnOf = (run: string, original: string, state: string) => Column;

/**
 * A finished task needs a person until it has landed. A dismissed one needs nobody, whatever its
 * state.
 */
export async function taskColumns(context: ApiContext, only?: string): Promise<ColumnOf> {
  const { waiting, dismissed, landed } = await taskList(context, only);
  const keys = (tasks: readonly TaskOutline[]): Set<string> =>
    new Set(tasks.map(({ run, original }) => `${run} ${original}`));
  const ready = keys(waiting.filter(({ kind }) => kind === 'ready'));
  const setAside = keys(
    dismissed.filter(({ run, latest }) => landed.get(run)?.has(latest) !== true),
  );
  return (run, original, state) =>
    setAside.has(`${run} ${original}`)
      ? 'not-done'
      : state === READY && ready.has(`${run} ${original}`)
        ? 'needs-you'
        : columnForState(state);
}

export function countColumns(ofTasks: readonly Column[]): Record<string, number> {
  const columns = Object.groupBy(ofTasks, (column) => column);
  return Object.fromEntries(COLUMNS.map((column) => [column, columns[column]?.length ?? 0]));
}

/**
 * The state to show for a task. A task that was in progress when its run stopped gets the run's
 * phase instead.
 */
export function displayedState(phase: string, state: string): string {
  return (phase === 'interrupted' || phase === 'stopped') && columnForState(state) === 'working'
    ? phase
    : state;
}

async function readRun(context: ApiContext, run: string): Promise<AllTasks> {
  await findRun(context, run);
  return { runs: await (await runReader(context))!.digests([run]), ofFleets: [], unreadable: [] };
}

function columnForState(state: string): Column {
  return COLUMNS.find((column) => STATES[column]?.includes(state)) ?? 'working';
}

/** The cards for the tasks of one run. If `isGrouped`, a task and its follow-ups share one. */
function runEntries(digest: RunDigest, columnOf: ColumnOf, isGrouped = false): Entry[] {
  const { row, tasks } = digest;
  const titles = new Map(tasks.map(({ id, title }) => [id, title]));
  return tasks.flatMap(({ id, follows = id, isCurrent, isMerge: _isMerge, ...task }) => {
    if (isGrouped && !isCurrent) return [];
    const state = displayedState(row.phase, task.state);
    const links = { fleet: null, ticket: null, pullRequest: null, landedOn: null };
    return {
      ...task,
      ...links,
      state,
      column: columnOf(row.run, follows, state),
      run: row.run,
      task: id,
      ...(isGrouped && { task: follows, title: titles.get(follows)! }),
      of: { digest, original: follows, isGrouped },
    };
  });
}

/**
 * The board's card for a task of a fleet. It has two sources, and shows the more recent:
 * - `work` is the task, or null if the ticket has not started one.
 * - `ticket.card` is the status that `skein watch` last recorded for the ticket.
 */
function fleetTaskEntry({ fleet, agent, work, ticket }: FleetTask): Entry {
  const card = ticket?.card;
  const isTaskStateNewer =
    work !== null &&
    (card === undefined ||
      STATES_COPIED_FROM_TASK.has(card.state) ||
      (card.state === 'in-review' && work.state !== 'landed'));
  const [state, detail] = isTaskStateNewer
    ? [work.state, work.message]
    : [card!.state, card!.summary];
  return {
    column: columnForState(state),
    state,
    run: null,
    fleet,
    agent,
    task: work?.task ?? null,
    title: card?.title || (work?.title ?? `Ticket ${ticket!.id}`),
    detail,
    note: '',
    at: Math.max(work?.at ?? 0, card?.at ?? 0),
    ticket: ticket && { id: ticket.id, url: card?.url ?? '' },
    pullRequest: ticket?.pull?.url ?? null,
    landedOn: null,
    ...fleetTaskLabel(work),
    work,
  };
}

/**
 * Adds the pull request of each card, and the branch on which it has landed. Reads only the runs of
 * these cards.
 */
async function withDeliveries(
  context: ApiContext,
  entries: readonly Entry[],
): Promise<Static<typeof Card>[]> {
  const runs = new Map<RunDigest, RunPlaces>();
  for (const digest of new Set(entries.flatMap(({ of }) => of?.digest ?? []))) {
    runs.set(digest, await readPlaces(context, digest));
  }
  const cards: Static<typeof Card>[] = [];
  for (const { at, of, work = null, ...card } of entries) {
    if (of === undefined) {
      cards.push({ ...card, since: iso(at), place: await fleetTaskPlace(context, work) });
      continue;
    }
    const places = runs.get(of.digest)!;
    const committed = of.isGrouped ? places.lastCommitted(of.original) : card.task!;
    const place = card.state === READY ? places.placeOf(committed) : null;
    const landedOn = place?.kind === 'user-branch' ? place.branch : null;
    cards.push({
      ...card,
      since: iso(at),
      place,
      landedOn,
      pullRequest: places.pullRequestOf(committed, of.original),
    });
  }
  return cards;
}
