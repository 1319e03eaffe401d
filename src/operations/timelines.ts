/**
 * Reads the timeline of a message with the reasons why it is waiting, its model calls, and a
 * fleet's time series.
 */
import { SkeinError } from '../core/kernel/index.ts';
import type { Conversation, EarlierMessages } from '../features/fleet/inspect/conversation.ts';
import type { TimelineEvent } from '../features/fleet/inspect/events.ts';
import type { FleetSeries, SeriesRange } from '../features/fleet/inspect/series.ts';
import type { MessageHistory } from '../features/fleet/inspect/timeline.ts';
import type { Wait } from '../features/fleet/inspect/waits.ts';
import { ProblemError } from '../platform/problem.ts';
import type { Deployment } from './deployment.ts';
import { readTimeline, requireFleet } from './history.ts';
import { searchMessages } from './message-search.ts';
import type { Explained } from './types.ts';
import { unlinkedCallNotes } from '../migrations/features/fleet/inspect/unlinked-calls.ts';

const CANDIDATES_MAX = 200;
/** How many earlier messages are read for one prompt. */
const EARLIER_MESSAGES_MAX = 500;
const INDEX_WAIT_MS = 10_000;
/** The search index may date the end of a message slightly after the start of the next. */
const INDEX_SKEW_MS = 1000;

export interface ExplainedTimeline {
  readonly history: MessageHistory;
  /** The fleet's encrypted fields. */
  readonly encrypted: readonly string[];
  readonly waits: readonly Wait[];
  /** Notes on what could not be determined about the waits. */
  readonly notes: readonly string[];
}

/**
 * Reads the timeline of the message `id` in the fleet `name`. The timeline includes the messages
 * that it caused. For each unfinished one, `waits` explains why it is not running.
 */
export async function explainTimeline(
  deployment: Deployment,
  name: string,
  id: string,
): Promise<ExplainedTimeline> {
  const timeline = await readTimeline(deployment, name, id).catch(async (error: unknown) => {
    const backlogExplanation =
      error instanceof SkeinError && error.code === 'not-found'
        ? await findBacklogged(deployment, name, id)
        : null;
    throw backlogExplanation === null ? error : new SkeinError('not-found', backlogExplanation);
  });
  if (timeline.history.open.length === 0) return { ...timeline, waits: [], notes: [] };
  const { explainWaits } = await import('../features/fleet/inspect/waits.ts');
  const fleet = await requireFleet(deployment, name);
  const [overview, halts] = await Promise.all([fleet.overview(), deployment.halts.active()]);
  const conditions = {
    source: fleet.source,
    outline: fleet.outline,
    overview,
    halts,
    now: Date.now(),
  };
  return { ...timeline, ...(await explainWaits(timeline.history, conditions)) };
}

/**
 * Explains a task, a halt or a message. For an unfinished message, it adds a line for each thing
 * that it waits for. With `user`, the subject is an id or key of that end user.
 */
export async function explainSubject(
  deployment: Deployment,
  subject: string,
  run: string | null,
  user: string | null = null,
): Promise<Explained> {
  if (user !== null) {
    return explainSubject(deployment, await findMessageOfUser(deployment, subject, user), run);
  }
  if (run !== null || subject.startsWith('halt/')) return deployment.explain(subject, run);
  const explained = await deployment.explain(subject, run).catch(async (error: unknown) => {
    if (!(error instanceof ProblemError) || error.problem.kind !== 'missing') throw error;
    // The subject may be a message that no agent has received yet, so search the fleets' backlogs.
    // If the fleets cannot be listed, keep the first error, which is more useful.
    const { flows } = await deployment.flows().catch(() => ({ flows: [] }));
    const what = (
      await Promise.all(flows.map(({ name }) => findBacklogged(deployment, name, subject)))
    ).find(Boolean);
    throw what == null
      ? error
      : new ProblemError({ kind: 'missing', what, details: [], next: 'skein status' });
  });
  if (explained.run !== null) return explained;
  const line = (kind: string, who: string, what: string, plain: string | undefined) => ({
    ...explained.lines.at(-1)!,
    entry: null,
    kind,
    who,
    what,
    plain,
  });
  const noteLine = (note: string) => line('incomplete', 'explain', note, note);
  // If the waits cannot be read, still show the history, with a note.
  const unreadableWaits = (error: unknown): Explained['lines'] => {
    if (!(error instanceof SkeinError || error instanceof ProblemError)) throw error;
    return 'code' in error && error.code === 'not-found'
      ? []
      : [noteLine(`waits cannot be read: ${error.message}`)];
  };
  const waitsIn = async (fleet: string): Promise<Explained['lines']> => {
    const { waits, notes } = await explainTimeline(deployment, fleet, subject);
    return [
      ...waits.map((wait) =>
        line(
          'waiting',
          `agent ${wait.agent}`,
          `${formatWait(wait)} (message ${wait.message})`,
          plainWait(wait),
        ),
      ),
      ...notes.map(noteLine),
    ];
  };
  const added = await deployment
    .flows()
    .then(
      ({ flows }) =>
        Promise.all(
          flows
            .filter(({ status }) => status.open > 0)
            .map(({ name }) => waitsIn(name).catch(unreadableWaits)),
        ),
      unreadableWaits,
    );
  return { ...explained, lines: [...explained.lines, ...added.flat()] };
}

/**
 * Reads the conversation of a model call. `event` is the call's id in the timeline of the message
 * `id`. With `isWhole`, it includes the part of the prompt that earlier messages have recorded.
 */
export async function readModelCall(
  deployment: Deployment,
  fleet: string,
  id: string,
  event: string,
  isWhole = false,
): Promise<Conversation> {
  const { readConversation } = await import('../features/fleet/inspect/conversation.ts');
  const [{ source }, { history, encrypted }] = await Promise.all([
    requireFleet(deployment, fleet),
    readTimeline(deployment, fleet, id),
  ]);
  const call = history.events.find((one) => one.id === event && one.model !== undefined);
  const partition = source.partitions.find(({ ledger }) => ledger === call?.ledger);
  if (call === undefined || partition === undefined) {
    throw new SkeinError('not-found', `message ${id} has no model call "${event}"`);
  }
  const earlier = isWhole ? earlierMessages(deployment, fleet, history, call) : undefined;
  return readConversation(partition, history.events, call, encrypted, earlier);
}

/**
 * The messages that the call's agent handled before, under the same ordering key or for the same
 * user.
 */
function earlierMessages(
  deployment: Deployment,
  fleet: string,
  { key, user }: MessageHistory,
  call: TimelineEvent,
): EarlierMessages {
  // Users may share a key, so the user's own messages with that key come first. A chat may have had
  // another key.
  const filters =
    key === null
      ? user === null
        ? []
        : [{ user }]
      : user === null
        ? [{ key }]
        : [{ key, user }, { key }, { user }];
  const seen = new Set([call.message]);
  const notes = new Set<string>();
  async function* read(): AsyncGenerator<readonly TimelineEvent[]> {
    const { readHistory } = await import('../features/fleet/inspect/timeline.ts');
    const { source, outline } = await requireFleet(deployment, fleet);
    for (const filter of filters) {
      const before = { ...filter, agent: call.agent!, until: call.at + INDEX_SKEW_MS };
      const page = await searchMessages(deployment, fleet, before, {
        limit: EARLIER_MESSAGES_MAX,
        waitMs: INDEX_WAIT_MS,
      });
      for (const note of page.notes) notes.add(note);
      if (page.next !== null) {
        notes.add(`Only the last ${EARLIER_MESSAGES_MAX} messages were read.`);
      }
      for (const { id } of page.items) {
        if (seen.size < seen.add(id).size) {
          const events = (await readHistory(source, outline, id))?.events ?? [];
          for (const note of unlinkedCallNotes(events)) notes.add(note);
          yield events;
        }
      }
    }
  }
  const reason =
    'No recorded call has the earlier messages: they were erased or compacted, or did not come from a call of this conversation.';
  return { events: read(), explainGap: () => (notes.size === 0 ? reason : [...notes].join(' ')) };
}

/** Reads a fleet's time series for one agent, or for all agents together. */
export async function readFleetSeries(
  deployment: Deployment,
  fleet: string,
  range: SeriesRange,
  agent?: string,
): Promise<FleetSeries> {
  const { readSeries } = await import('../features/fleet/inspect/series.ts');
  const { source, outline } = await requireFleet(deployment, fleet);
  if (agent !== undefined && !outline.agents.some(({ name }) => name === agent)) {
    throw new SkeinError('not-found', `${fleet} has no agent "${agent}"`);
  }
  return readSeries(source, range, Date.now(), agent);
}

/** The own id of the user's newest message with this id, chosen id or idempotency key. */
async function findMessageOfUser(
  deployment: Deployment,
  subject: string,
  user: string,
): Promise<string> {
  const { flows } = await deployment.flows();
  const searches = [{ id: subject }, { key: subject }].flatMap((filter) =>
    flows.map(({ name }) =>
      searchMessages(deployment, name, { ...filter, user }, { limit: CANDIDATES_MAX }),
    ),
  );
  const pages = await Promise.all(searches);
  // The filters also match the messages that an input caused, and ordering keys.
  const found = pages
    .flatMap(({ items }) => items)
    .find(({ id, correlation, name, idempotencyKey }) =>
      [id, correlation, name, idempotencyKey].includes(subject),
    );
  if (found !== undefined) return found.correlation === subject ? subject : found.id;
  const what = `no message of the user ${JSON.stringify(user)} was found with the id or key ${subject}`;
  const unread = pages.some(({ next }) => next !== null)
    ? [`Only the newest ${CANDIDATES_MAX} related messages were read.`]
    : [];
  throw new ProblemError({
    kind: 'missing',
    what,
    details: [...new Set(pages.flatMap(({ notes }) => notes)), ...unread],
    next: 'skein messages --user ID',
  });
}

/**
 * If the message `id` still waits in the fleet's backlog, and so has no timeline yet, returns a
 * sentence that says so.
 */
async function findBacklogged(
  deployment: Deployment,
  fleet: string,
  id: string,
): Promise<string | null> {
  const { explainBacklogged } = await import('../features/fleet/inspect/backlogged.ts');
  return explainBacklogged(
    deployment.kind === 'directory' ? deployment.home : await deployment.link(),
    fleet,
    id,
  );
}

/**
 * The waits of Skein's own agents repeat those of the handler that called them, except for an
 * approval.
 */
function plainWait(wait: Wait): string | undefined {
  if (!wait.agent.startsWith('skein-')) return `now, ${wait.agent}: ${formatWait(wait)}`;
  return wait.kind === 'approval' ? `now: ${formatWait(wait)}` : undefined;
}

function formatWait({ kind, reason, until, behind }: Wait): string {
  // A sleep may end beyond the range of `Date`. The raw number is shown then.
  const end =
    until === null
      ? ''
      : `, until ${kind === 'rate-limit' ? 'about ' : ''}${new Date(until).toJSON() ?? until}`;
  return `${reason}${end}${behind.length === 0 ? '' : `: ${behind.join(', ')}`}`;
}
