/**
 * A tracker for `skein watch` that presents the open tasks of a task file or folder as tickets. The
 * file is only read. The state directory has the ids of the merged tasks, and the last valid
 * version of each ticket, which stands in while it is unreadable.
 */
import { appendFile, mkdir, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseJson } from '../../core/kernel/parse-json.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import { sha256Hex } from '../../core/kernel/index.ts';
import type { Tracker } from '../../features/runs/forges/index.ts';
import { type ListedTasks, listTasks, type ReadingOptions } from '../../features/runs/index.ts';
import { writeAtomic } from '../../runtime/embedded/index.ts';
import type { TaskTicket } from './observation.ts';
import { withTicketIds } from './task-ticket-ids.ts';

/**
 * The author name of these tickets. It is trusted, because only someone with write access can
 * change the file. The space in the name keeps it distinct from any account on a forge such as
 * GitHub.
 */
export const FILE_AUTHOR = 'task file';
/**
 * How long a changed list must stay the same before it counts. An editor or git may be in the
 * middle of writing it.
 */
const SETTLE_MS = 2_000;

export interface TaskFileOptions extends ReadingOptions {
  /** The path as messages show it. */
  readonly shown?: string;
  /** Called once for each note, and for each problem that no ticket shows. */
  readonly onNote?: (note: string) => void;
  /** Waits between the two reads of a changed list. */
  readonly settle?: () => Promise<void>;
}

interface KnownTicket extends Pick<
  TaskTicket,
  'id' | 'title' | 'text' | 'blockers' | 'closedBlockers' | 'attributes' | 'plan' | 'problem'
> {
  /** Its file in a folder of tasks, and otherwise ''. */
  readonly file: string;
  /**
   * A hash of what was unreadable in that file when the ticket was last seen. Those parts cannot be
   * hiding it. Null if the ticket has never been valid, so that it has no work to keep.
   */
  readonly misread: string | null;
}

type KnownTickets = ReadonlyMap<string, KnownTicket>;

/** `doneFile` has the ids of the merged tasks, one per line. */
export function taskFileTracker(
  path: string,
  doneFile: string,
  options: TaskFileOptions = {},
): Tracker {
  const { shown = path, onNote, settle = () => sleep(SETTLE_MS), ...reading } = options;
  const ticketsFile = `${doneFile}.tickets.json`;
  let known: KnownTickets | null = null;
  let accepted: ListedTasks | null = null;
  const done = new Set<string>();
  let reported = new Set<string>();
  /**
   * False until the list has been read whole, if the file of tickets is missing: the fleet may have
   * started some.
   */
  let knowsAll = true;

  const refresh = async (): Promise<KnownTickets> => {
    for (const id of (await readFile(doneFile, 'utf8').catch(orEmpty)).split('\n')) {
      if (id !== '') done.add(id);
    }
    const list = (): Promise<ListedTasks> => listTasks(path, shown, [...done], reading);
    let latest = await list();
    while (!isSame(latest, accepted)) {
      await settle();
      const previous = latest;
      if (isSame((latest = await list()), previous)) return accept(latest);
      if (known !== null) break; // still changing, so leave it to the next poll
    }
    return known!;
  };
  const accept = async (list: ListedTasks): Promise<KnownTickets> => {
    const stored = known ?? (await readStored(ticketsFile));
    knowsAll = (knowsAll && stored !== null) || list.misread.length === 0;
    const tickets = reconcile(
      stored ?? new Map(),
      await withTicketIds(list, `${doneFile}.ids.json`, done),
    );
    await mkdir(dirname(ticketsFile), { recursive: true });
    if (knowsAll || tickets.size > 0) {
      await writeAtomic(ticketsFile, JSON.stringify([...tickets.values()]));
    }
    const notes = new Set([
      ...list.notes,
      ...list.tasks.flatMap(({ spec, problem }) => (done.has(spec.id) ? (problem ?? []) : [])),
    ]);
    for (const note of notes) if (!reported.has(note)) onNote?.(note);
    known = tickets;
    accepted = list;
    reported = notes;
    return tickets;
  };
  let refreshing: Promise<KnownTickets> | null = null;
  const reload = (): Promise<KnownTickets> =>
    (refreshing ??= refresh().finally(() => (refreshing = null)));

  const toTicket = ({ file: _file, misread: _misread, ...ticket }: KnownTicket): TaskTicket => ({
    ...ticket,
    url: path,
    authors: [FILE_AUTHOR],
    labelledBy: FILE_AUTHOR,
    isActive: true,
    blockers: ticket.blockers.filter((id) => !done.has(id)),
    ...(ticket.blockers.some((id) => done.has(id)) && {
      closedBlockers: [
        ...(ticket.closedBlockers ?? []),
        ...ticket.blockers.filter((id) => done.has(id)),
      ],
    }),
    comments: [],
    reference: '',
  });
  return {
    versions: async () => {
      const open = [...(await reload()).values()].filter(({ id }) => !done.has(id));
      return new Map(
        open.map((ticket) => [ticket.id, sha256Hex(JSON.stringify(toTicket(ticket)))]),
      );
    },
    read: async (id) => {
      let ticket = (known ?? (await reload())).get(id);
      if (done.has(id)) return null;
      if (ticket === undefined && !knowsAll) {
        ticket = {
          id,
          title: id,
          text: '',
          blockers: [],
          problem: accepted!.misread[0]!.problem,
          file: '',
          misread: '',
        };
        known = new Map(known).set(id, ticket);
      }
      return ticket === undefined ? null : toTicket(ticket);
    },
    comment: async () => {}, // a file has no comments; the status is in the log of `skein watch`
    complete: async (id) => {
      await mkdir(dirname(doneFile), { recursive: true });
      await appendFile(doneFile, `\n${id}\n`, { flush: true });
      done.add(id);
    },
  };
}

/**
 * Returns the tickets after a new reading of the list. A ticket with a problem keeps its last valid
 * content. So does one that is missing from a file in which something has become unreadable,
 * because that may be the ticket.
 */
function reconcile(before: KnownTickets, { tasks, inactive, misread }: ListedTasks): KnownTickets {
  type Unreadable = { readonly hash: string; readonly problem: string | undefined };
  const byFile = new Map<string, Unreadable>();
  const misreadIn = (file: string): Unreadable => {
    if (!byFile.has(file)) {
      const parts = misread.filter(
        (part) => file === '' || part.file === '' || `${file}/`.startsWith(`${part.file}/`),
      );
      const hash = sha256Hex(JSON.stringify(parts.map(({ cause }) => cause).toSorted())).slice(
        0,
        16,
      );
      byFile.set(file, { hash, problem: parts[0]?.problem });
    }
    return byFile.get(file)!;
  };
  const tickets = new Map<string, KnownTicket>();
  for (const { spec, file, problem, origin } of tasks) {
    const hasBeenValid = problem === null || (before.get(spec.id)?.misread ?? null) !== null;
    const place = { file, misread: hasBeenValid ? misreadIn(file).hash : null };
    const content = {
      ...taskContent(spec),
      ...(origin.doneNeeds && { closedBlockers: origin.doneNeeds }),
    };
    tickets.set(
      spec.id,
      problem === null
        ? { ...content, ...place }
        : { ...(before.get(spec.id) ?? content), ...place, problem },
    );
  }
  const inactiveIds = new Set(inactive.map(({ id }) => id));
  const inactiveTitles = new Set(inactive.flatMap(({ id, title }) => (id === null ? title : [])));
  for (const ticket of before.values()) {
    if (tickets.has(ticket.id) || inactiveIds.has(ticket.id) || inactiveTitles.has(ticket.title)) {
      continue;
    }
    const { hash, problem } = misreadIn(ticket.file);
    if (problem !== undefined && ticket.misread !== null && hash !== ticket.misread) {
      tickets.set(ticket.id, { ...ticket, problem });
    }
  }
  // The link to a blocker may have stood in the blocker's own entry, so keep it while that entry
  // cannot be read.
  const problems = new Set(misread.map(({ problem }) => problem));
  const isMisread = (id: string): boolean =>
    problems.has(tickets.get(id)?.problem?.split('\n', 1)[0] ?? '');
  for (const ticket of tickets.values()) {
    const kept = (before.get(ticket.id)?.blockers ?? []).filter(isMisread);
    tickets.set(ticket.id, { ...ticket, blockers: [...new Set([...ticket.blockers, ...kept])] });
  }
  return tickets;
}

function taskContent(task: work.TaskSpec): Omit<KnownTicket, 'file' | 'misread'> {
  const {
    id,
    title,
    text,
    needs,
    claims,
    checks,
    agent,
    allow,
    capabilities,
    directory,
    mends,
    plan,
  } = task;
  const given = Object.entries({ claims, checks, agent, allow, capabilities, directory, mends });
  const attributes = Object.fromEntries(
    given.filter(([, value]) => value != null && value.length > 0),
  );
  return { id, title, text, blockers: needs, attributes, ...(plan === undefined ? {} : { plan }) };
}

async function readStored(file: string): Promise<KnownTickets | null> {
  const text = await readFile(file, 'utf8').catch(orEmpty);
  const tickets = parseJson(text) as KnownTicket[] | undefined;
  return tickets === undefined ? null : new Map(tickets.map((ticket) => [ticket.id, ticket]));
}

function isSame(a: ListedTasks, b: ListedTasks | null): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

function orEmpty(error: NodeJS.ErrnoException): string {
  if (error.code === 'ENOENT') return '';
  throw error;
}
