/**
 * Coordinates the erasure or export of one user's data across a fleet.
 * - A *holder* is a partition or a node that stores some of the data. It is sent tasks such as
 *   `{ do: 'erase' }`. A holder that fails does not stop the others.
 * - A *backlog* holds messages that were sent while the fleet was down.
 * - The `Subject` is the hash of the user's id, together with the ids of their messages and agent
 *   states.
 * - In results, `unreached` lists notes about data that could not be erased or exported.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Id,
  type Json,
  errorMessage,
  type AnswerTo,
  type QuestionOf,
} from '../../../core/kernel/index.ts';
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import { dispatchRequest } from '../../../platform/ask.ts';
import { CALL_AGENT, withUser } from '../engine/core/index.ts';
import type { Backlog, BacklogRow, QueuedMessage } from '../backlog/table.ts';
import { eraseInCalledFleets, NOT_CALLED } from './called-fleets.ts';
import { learnedIds } from '../../../migrations/features/fleet/users/learned.ts';
import { buildReport } from './report.ts';
import { withoutStaff } from './staff-fields.ts';
import { mergeTraces } from './signals.ts';
import type {
  ErasureNote,
  ErasureNotes,
  ExportedRecord,
  FleetTask,
  Holder,
  Holders,
  Links,
  RepeatOptions,
  Subject,
  Traces,
  UserErasure,
  UserExport,
  FleetTasks,
} from './types.ts';
import { deleteThread, findUndeletedChats, repeatDeletions } from './delete-thread.ts';
import { amendMemory, listMemories } from './memories.ts';

const STOP_MS = 10_000;
const POLL_MS = 50;
const OUT_OF_REACH = [
  'backups, exports and proofs that were made earlier, and state directories that a restore has set aside',
  'logs, traces, and whatever subscribers, tools and model providers were sent',
];
const DATABASE_OUT_OF_REACH =
  "PostgreSQL's write-ahead log and dead rows, until it recycles and vacuums them, and the directories of former nodes and of a migrated fleet";

const CALLED_ELSEWHERE = 'their messages called another fleet or shard, which keeps its own copy';

type TracedSubject = Subject & { readonly traces: Traces };

export interface EraseOptions extends RepeatOptions {
  /** Who requested the erasure, for the ledger. */
  readonly by: string;
  /**
   * Set if it follows from another erasure, which is repeated or came from a calling fleet: the
   * fleets that it has reached.
   */
  readonly via?: readonly string[];
}

/**
 * Erases a user in four phases:
 * 1. Records the request on every node, so that it survives a crash.
 * 2. Withdraws the user's waiting sends, and stops their unfinished messages.
 * 3. Erases the data, here and in the fleets that their messages called.
 * 4. Records the outcome: `open` if the erasure must be repeated, `left` if some data remains, and
 *    otherwise `erased`.
 */
export async function eraseUser(
  holders: Holders,
  erasure: ErasureNote,
  options: EraseOptions,
): Promise<UserErasure> {
  try {
    return await runPhases(holders, erasure, options);
  } finally {
    await new HolderRequests().all(holders.nodes, { do: 'note', erasure, phase: 'end' });
  }
}

async function runPhases(
  holders: Holders,
  erasure: ErasureNote,
  options: EraseOptions,
): Promise<UserErasure> {
  const { by, isRunning, via, needsAllHolders } = options;
  const requests = new HolderRequests();
  const { partitions, nodes } = holders;
  await requests.all(nodes, { do: 'note', erasure, phase: 'begin' });
  const queued = await findBackloggedMessages(holders, erasure.user);
  for (const [backlog, rows] of queued) await backlog.erase(rows);
  await withdrawSends(requests, holders, erasure);
  const { subject: stopped, open } = await stopWork(
    requests,
    partitions,
    erasure,
    isRunning ? STOP_MS : 0,
  );
  // A step that is still running must be able to store its result, or its compensation would be
  // lost. So the repeated erasure collects the blobs.
  const collect = { do: 'note', erasure, phase: 'blobs' } as const;
  const recentBlobs = open.length > 0 ? [] : await requests.all(nodes, collect);
  const stoppedAt = Date.now();
  const { subject, gaps } = await addTraces(requests, partitions, stopped);
  // The called fleets come first, because they may still answer this fleet.
  const others = await eraseInCalledFleets(holders, subject, by, via ?? []);
  const { reader, sender, database } = subject.traces;
  // The memory must know what the history shows before that history is erased.
  const learned = learnedIds(
    await requests.all(partitions, { do: 'export', subject, only: 'learned' }),
  );
  if (learned.length > 0) await requests.all(nodes, { do: 'note', erasure, learned });
  const erased = await requests.all(partitions, { do: 'erase', subject });
  const hasUnindexed = erased.some((partition) => partition.hasUnindexed === true);
  const cause = [...subject.cause, ...reader, ...sender];
  const nodeResults = await requests.all(nodes, {
    do: 'erase',
    subject: { ...subject, cause, hasUnindexed },
  });
  const left = [
    ...new Set([...erased, ...nodeResults, others].flatMap(({ unreached }) => unreached)),
    ...gaps,
  ];
  left.push(
    ...database
      .filter((name) => !nodeResults.some(({ databases }) => databases?.includes(name)))
      .map(databaseNote),
  );
  const waiting = open.length === 0 ? [] : [openNote(open, isRunning)];
  const blobs = [
    ...new Set([...recentBlobs.flatMap((one) => one ?? []), ...erased.flatMap((one) => one.blobs)]),
  ];
  const outcome =
    open.length > 0 || requests.hasFailed(partitions)
      ? 'open'
      : left.length + requests.problems.length > 0
        ? 'left'
        : 'erased';
  const finish = { do: 'finish', subject, blobs, stoppedAt, outcome, by } as const;
  if (needsAllHolders === true) requests.throwIfFailed();
  const finished = await requests.all(partitions, finish);
  if (needsAllHolders === true) requests.throwIfFailed();
  left.push(...new Set(finished.flat()));
  const total = (field: 'records' | 'journaled' | 'entries'): number =>
    erased.reduce((sum, one) => sum + one[field], 0);
  return {
    messages: subject.message.length + [...queued.values()].flat().length,
    records: total('records'),
    journaled: total('journaled'),
    entries: total('entries'),
    memories: new Set(nodeResults.flatMap(({ memories }) => memories)).size,
    schedules: erased.flatMap(({ schedules = [] }) => schedules).toSorted(),
    commonMemories: [...new Set(nodeResults.flatMap(({ common }) => common))],
    called: others.called,
    unreached: [
      ...waiting,
      ...requests.problems,
      ...left,
      ...describeErasureGaps(holders, subject, via !== undefined),
    ],
    outOfReach: holders.isCluster ? [...OUT_OF_REACH, DATABASE_OUT_OF_REACH] : OUT_OF_REACH,
  };
}

export async function exportUser(holders: Holders, id: string): Promise<UserExport> {
  const requests = new HolderRequests();
  const user = userHash(userKey(id));
  const linked = await collectSubject(requests, holders.partitions, { user, at: Date.now() }, []);
  const { subject, gaps } = await addTraces(requests, holders.partitions, linked);
  const parts = (await requests.all(holders.partitions, { do: 'export', subject })).filter(
    (part) => 'records' in part,
  );
  const memories = await requests.all(holders.nodes, {
    do: 'export',
    user,
    learned: learnedIds(parts),
  });
  const queued = [...(await findBackloggedMessages(holders, user)).values()].flat();
  const records: Record<string, ExportedRecord[]> = {};
  for (const [table, found] of parts.flatMap((part) => Object.entries(part.records))) {
    records[table] = [...(records[table] ?? []), ...found];
  }
  const stored = withoutStaff({
    messages: distinct(parts.flatMap(({ messages }) => messages)).toSorted(
      (a, b) => a.time - b.time,
    ),
    states: parts.flatMap(({ states }) => states),
    records,
    inputs: parts.flatMap(({ inputs }) => inputs),
    entries: parts.flatMap(({ entries }) => entries),
    memories: distinct(memories.flat()),
    queued: (await Promise.all(queued.map((row) => row.message()))) as unknown as Json[],
  });
  const calls = subject.agent.includes(CALL_AGENT) ? [CALLED_ELSEWHERE] : [];
  return {
    user: id,
    report: buildReport(
      stored,
      parts.flatMap(({ signals }) => signals),
    ),
    ...stored,
    unreached: [
      ...requests.problems,
      ...parts.flatMap(({ unreached }) => unreached),
      ...gaps,
      ...calls,
      ...describeErasureGaps(holders, subject, false),
    ],
  };
}

export async function performFleetTask<Name extends keyof FleetTasks>(
  holders: Holders,
  task: FleetTask<Name>,
  isRunning: boolean,
): Promise<AnswerTo<FleetTasks, Name>> {
  return dispatchRequest<FleetTasks, Name>(task.do, task, {
    'signal-contract': ({ type, field }) =>
      holders.partitions[0]!.ask({ do: 'signal-contract', type, field }),
    memories: ({ user, ids }) => listMemories(holders, user, ids),
    amend: (amendment) => amendMemory(holders, amendment),
    'delete-thread': ({ deletion }) => deleteThread(holders, deletion),
    repeat: (notes) => repeatErasures(holders, notes, { isRunning }),
    follow: ({ erasure, by, via }) => followErasure(holders, erasure, { by, isRunning, via }),
  });
}

async function followErasure(
  holders: Holders,
  erasure: ErasureNote,
  options: EraseOptions,
): Promise<AnswerTo<FleetTasks, 'follow'>> {
  const complete = await completeErasures(holders.partitions);
  // The caller may be repeating an old erasure after a restore, which must not erase what the user
  // has done here since.
  if (complete.some(({ user, at }) => user === erasure.user && at >= erasure.at)) return [];
  // A call between embedded fleets carries a long id in this form.
  const alias = userHash(`user-${erasure.user}`);
  const aliased = await collectSubject(
    new HolderRequests(),
    holders.partitions,
    { ...erasure, user: alias },
    [],
  );
  const results: UserErasure[] = [];
  for (const user of aliased.message.length === 0 ? [erasure.user] : [alias, erasure.user]) {
    if (!(await mayBeOtherPerson(holders, { ...erasure, user }))) {
      results.push(await eraseUser(holders, { ...erasure, user }, options));
    }
  }
  return results.length === 0 ? NOT_CALLED : results;
}

/**
 * Whether the fleet has data under the user's id, but no sign that a call from another fleet came
 * under that id.
 */
async function mayBeOtherPerson(holders: Holders, erasure: ErasureNote): Promise<boolean> {
  const requests = new HolderRequests();
  const { user } = erasure;
  const isCalled = ({ traces }: TracedSubject): boolean => traces.caller.length > 0;
  const linked = await collectSubject(requests, holders.partitions, erasure, []);
  // The index may lack a call that the history shows.
  if (
    isCalled(linked) ||
    isCalled((await addTraces(requests, holders.partitions, linked)).subject)
  ) {
    return false;
  }
  if (requests.hasFailed(holders.partitions)) throw new Error(requests.problems[0]);
  const memories = await requests.all(holders.nodes, { do: 'export', user });
  const queued = [...(await findBackloggedMessages(holders, user)).values()];
  return linked.message.length + memories.flat().length + queued.flat().length > 0;
}

/**
 * Repeats the erasures that a crash has interrupted, or that a restore has undone. Returns notes
 * about the data that remains.
 */
export async function repeatErasures(
  holders: Holders,
  { erasures, chats = [] }: ErasureNotes,
  options: RepeatOptions,
): Promise<string[]> {
  const unreached: string[] = [];
  // Skip an erasure if a later one of the same user is complete. Repeating it would erase what the
  // user has done since.
  const latest = await latestErasures(holders.partitions);
  for (const erasure of erasures.toSorted((a, b) => b.at - a.at)) {
    if (erasure.at <= (latest.get(erasure.user) ?? 0)) continue;
    unreached.push(
      ...(await eraseUser(holders, erasure, { ...options, by: 'an earlier request', via: [] }))
        .unreached,
    );
    latest.set(erasure.user, erasure.at);
  }
  return [...unreached, ...(await repeatDeletions(holders, chats, options))];
}

/** Whether `repeatErasures` still has something to do for these notes. */
export async function hasUnfinished(
  partitions: Holders['partitions'],
  { erasures, chats = [] }: ErasureNotes,
): Promise<boolean> {
  const latest = await latestErasures(partitions);
  if (erasures.some(({ user, at }) => at > (latest.get(user) ?? 0))) return true;
  return (await findUndeletedChats(partitions, chats)).length > 0;
}

/** The time of each user's latest complete erasure. */
async function latestErasures(partitions: Holders['partitions']): Promise<Map<string, number>> {
  const complete = await completeErasures(partitions);
  return new Map(complete.toSorted((a, b) => a.at - b.at).map(({ user, at }) => [user, at]));
}

/**
 * Returns the erasures that every partition has completed. A partition need not have the erasures
 * that are older than its own first one and than its `since`, because it may have been added to the
 * fleet after them.
 */
export async function completeErasures(partitions: Holders['partitions']): Promise<ErasureNote[]> {
  const [first = [], ...others] = await Promise.all(
    partitions.map((one) => one.ask({ do: 'erasures' })),
  );
  const known = others.map((notes, index) => ({
    times: new Set(notes.map(({ at }) => at)),
    since: Math.min(notes[0]?.at ?? Infinity, partitions[index + 1]!.since ?? Infinity),
  }));
  return first.filter(({ at }) => known.every(({ times, since }) => times.has(at) || at < since));
}

/**
 * Cancels the user's sends that wait at a full queue. It must precede `stopWork`, which makes room
 * in the queues. A cluster needs a second round for the sends that were between two nodes during
 * the first.
 */
async function withdrawSends(
  requests: HolderRequests,
  { nodes, isCluster }: Holders,
  erasure: ErasureNote,
): Promise<void> {
  const task = { do: 'note', erasure, phase: 'withdraw' } as const;
  await requests.all(nodes, task);
  if (isCluster) await requests.all(nodes, task);
}

/**
 * Cancels the user's unfinished messages and drops their dead letters. The result's `open` lists
 * the messages that did not stop in time.
 *
 * One round can miss a message that is in transit between partitions. So it ends only after two
 * consecutive quiet rounds, which find nothing to stop and count the same number of messages.
 */
async function stopWork(
  requests: HolderRequests,
  partitions: Holders['partitions'],
  erasure: ErasureNote,
  waitMs: number,
): Promise<{ readonly subject: TracedSubject; readonly open: readonly string[] }> {
  const deadLetterIds = new Set<string>();
  const until = performance.now() + waitMs;
  for (let previousQuietCount = -1; ;) {
    const subject = await collectSubject(requests, partitions, erasure, deadLetterIds);
    const stopped = await requests.all(partitions, { do: 'stop', subject });
    const open = new Set(stopped.flatMap((one) => one.open));
    const dropped = stopped.flatMap((one) => one.letters);
    for (const id of dropped) deadLetterIds.add(id);
    const isQuiet = open.size + dropped.length === 0;
    if (isQuiet && previousQuietCount === subject.message.length) return { subject, open: [] };
    if (open.size > 0 && performance.now() >= until) {
      // The time is up. Leave the open messages and all agent states for the next erasure.
      const message = [...new Set([...subject.message, ...deadLetterIds])].filter(
        (id) => !open.has(id),
      );
      return { subject: { ...subject, message, state: [] }, open: [...open] };
    }
    // A user who keeps sending must not delay the erasure of their earlier data forever.
    if (isQuiet && performance.now() >= until + STOP_MS) return { subject, open: [] };
    previousQuietCount = isQuiet ? subject.message.length : -1;
    if (open.size > 0) await sleep(POLL_MS);
  }
}

/**
 * Merges what the partitions' indexes link to the user. `cause` has the messages that are not the
 * user's but led to theirs. `agent` has the agents that keep copies of the user's data outside the
 * fleet.
 */
async function collectSubject(
  requests: HolderRequests,
  partitions: Holders['partitions'],
  erasure: ErasureNote,
  extraMessageIds: Iterable<string>,
): Promise<TracedSubject> {
  const links = await requests.all(partitions, { do: 'links', user: erasure.user });
  const all = (kind: keyof Links): string[] => [...new Set(links.flatMap((one) => one[kind]))];
  const own = new Set([...all('message'), ...extraMessageIds]);
  return {
    ...erasure,
    message: [...own],
    cause: all('cause').filter((id) => !own.has(id)),
    state: all('state'),
    agent: all('agent'),
    traces: mergeTraces(links.map(({ traces }) => traces)),
  };
}

/**
 * Searches the history for the user's signals and calls. `gaps` are notes on what cannot be
 * attributed.
 */
async function addTraces(
  requests: HolderRequests,
  partitions: Holders['partitions'],
  subject: TracedSubject,
): Promise<{ readonly subject: TracedSubject; readonly gaps: readonly string[] }> {
  const found = await requests.all(partitions, { do: 'links', user: subject.user, subject });
  const traces = mergeTraces([subject.traces, ...found.map((one) => one.traces)]);
  const gaps = traces.unclear.map(
    (id) =>
      `a signal or callback for message ${id} has their id, but no known contract says that it is theirs`,
  );
  return { subject: { ...subject, traces }, gaps };
}

/**
 * Finds the user's messages in each backlog. `fields` maps a contract type to the field that names
 * the user. A queued message may name its contract by the short name, which is the third part of
 * the type.
 */
async function findBackloggedMessages(
  { backlogs, fields }: Holders,
  user: string,
): Promise<Map<Backlog, BacklogRow[]>> {
  const isOwn = ({ id, type, data, user: sender }: QueuedMessage): boolean =>
    (sender !== undefined && userHash(sender) === user) ||
    Object.entries(fields).some(([known, field]) => {
      const named =
        known === type || known.split('.')[2] === type
          ? withUser({ data: data as Json, correlation: id as Id }, { user: field })
          : null;
      return named !== null && userHash(named.user!) === user;
    });
  return new Map(
    await Promise.all(
      backlogs.map(async (backlog) => [backlog, await backlog.filter(isOwn)] as const),
    ),
  );
}

function openNote(open: readonly string[], isRunning: boolean): string {
  const what = `${open.length === 1 ? 'the message' : `${open.length} messages, such as`} ${open[0]}`;
  return isRunning
    ? `${what} did not stop in time, which a halt or a compensation can cause: erase the user once more`
    : `${what} cannot be cancelled while the fleet is down: its next start finishes the erasure`;
}

/**
 * A fleet that is only called needs no contract that names users, so an erasure that follows from
 * another expects none.
 */
function describeErasureGaps(
  { fields }: Holders,
  { agent, message, traces }: TracedSubject,
  isFollowUp: boolean,
): string[] {
  if (
    isFollowUp ||
    Object.keys(fields).length + message.length > 0 ||
    traces.field.some((one) => !one.endsWith('/'))
  ) {
    return agent.filter((name) => name !== CALL_AGENT).map(agentNote);
  }
  return [
    'no contract of this fleet has the option "user", so it cannot tell which messages are theirs',
  ];
}

function databaseNote(database: string): string {
  return `skein_steps.transactions in the database ${database} was not reached: the fleet's next ctx.transaction there deletes their rows, and an erasure while it runs confirms that`;
}

function agentNote(agent: string): string {
  return `the coding agent ${agent} worked on their messages, and its runs keep their own copy: skein runs`;
}

function distinct<T extends { readonly id: string }>(all: readonly T[]): T[] {
  return [...new Map(all.map((one) => [one.id, one])).values()];
}

/**
 * Sends a task to several holders and records their failures. A holder that has failed once is
 * skipped afterwards.
 */
class HolderRequests {
  readonly #failures = new Map<object, string>();

  get problems(): string[] {
    return [...this.#failures.values()];
  }

  throwIfFailed(): void {
    if (this.#failures.size > 0) throw new Error(this.problems[0]);
  }

  hasFailed(holders: readonly object[]): boolean {
    return holders.some((holder) => this.#failures.has(holder));
  }

  async all<Tasks, Name extends keyof Tasks>(
    holders: readonly Holder<Tasks>[],
    task: QuestionOf<Tasks, Name, 'do'>,
  ): Promise<AnswerTo<Tasks, Name>[]> {
    const answers = holders.map(async (holder): Promise<AnswerTo<Tasks, Name>[]> => {
      try {
        return this.#failures.has(holder) ? [] : [await holder.ask<Name>(task)];
      } catch (error) {
        this.#failures.set(holder, `${holder.name} was not reached: ${errorMessage(error)}`);
        return [];
      }
    });
    return (await Promise.all(answers)).flat();
  }
}
