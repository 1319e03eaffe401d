/**
 * An end user's conversations. A conversation is what one agent has received from the user under
 * one ordering key, or without any, and each of those messages is a turn.
 */
import { SkeinError } from '../core/kernel/index.ts';
import { truncateAfter } from '../core/kernel/truncate.ts';
import { referencedBlob } from '../core/protocol/index.ts';
import type { SearchOptions } from '../features/fleet/index.ts';
import type { Cost, TimelineEvent } from '../features/fleet/inspect/events.ts';
import type { ListedData } from '../features/fleet/inspect/payloads.ts';
import { isSystemAgent, modelParts } from '../features/fleet/engine/index.ts';
import type { Deployment } from './deployment.ts';
import { readTimeline, requireFleet } from './history.ts';
import { previewData } from './message-data.ts';
import { type FleetMessage, type MessagePage, searchMessages } from './message-search.ts';

const LISTED_MESSAGES_MAX = 2000;
const TEXT_CHARS_MAX = 20_000;
/** Of a larger value, such as a message with a file, only the small fields are read. */
const LOADED_BYTES_MAX = 2 ** 20;

export interface ConversationSummary {
  readonly agent: string;
  readonly key: string | null;
  /** What its `headline` message says. Null if that could not be read. */
  readonly title: string | null;
  readonly turns: number;
  /** The state of the same message. */
  readonly state: FleetMessage['state'];
  /** The time of its newest message. */
  readonly at: number;
}

/** What was said: a text as it was written, or else a summary of the data. */
export interface Said {
  readonly text: string;
  readonly isSummary: boolean;
}

export interface ConversationTurn extends Pick<FleetMessage, 'id' | 'state' | 'at' | 'error'> {
  /** The agent that sent the message for the user, or null for an input. */
  readonly sender: string | null;
  readonly question: Said | null;
  readonly answer: Said | null;
  readonly cost: Cost;
  /**
   * Its model calls, other steps and approvals, in order. `id` is that of the event in the
   * message's timeline.
   */
  readonly steps: readonly (Pick<TimelineEvent, 'id' | 'name' | 'status' | 'detail' | 'cost'> & {
    readonly kind: 'model' | 'step' | 'approval';
    readonly hasPrompt?: boolean;
  })[];
}

/** Lists the conversations among the user's newest messages, the most recent first. */
export async function listConversations(
  deployment: Deployment,
  fleet: string,
  user: string,
  waitMs: number,
): Promise<{ readonly items: readonly ConversationSummary[]; readonly notes: readonly string[] }> {
  const { readMessageData } = await import('../features/fleet/inspect/payloads.ts');
  const { items, next, notes } = await searchMessages(
    deployment,
    fleet,
    { user },
    { limit: LISTED_MESSAGES_MAX, waitMs },
  );
  const own = items.filter(({ agent }) => !isSystemAgent(agent)).map(withoutEmptyKey);
  const groups = [...Map.groupBy(own, ({ agent, key }) => JSON.stringify([agent, key])).values()];
  const { source, outline } = await requireFleet(deployment, fleet);
  const data = await readMessageData(source, outline.encrypted ?? [], groups.map(headline));
  const summarize = (group: readonly FleetMessage[]): ConversationSummary => {
    const shown = headline(group);
    const { agent, key, state } = shown;
    const { at } = group[0]!;
    const found = data.get(shown.id);
    const title = found && (textOf(found.data) ?? previewData(shown, found));
    return {
      agent,
      key,
      title: title === undefined ? null : truncateAfter(title, 200),
      turns: group.length,
      state,
      at,
    };
  };
  const limited =
    next === null
      ? []
      : [`Only the user's newest ${LISTED_MESSAGES_MAX} messages are grouped into conversations.`];
  return { items: groups.map(summarize), notes: [...notes, ...limited] };
}

/**
 * The message that stands for a conversation, whose messages are given newest first. It is the
 * newest dead letter, or else the newest message that is unfinished or is the last and did not
 * complete, or else the first that completed.
 */
function headline(messages: readonly FleetMessage[]): FleetMessage {
  const isUnfinished = ({ state }: FleetMessage): boolean =>
    !['completed', 'failed', 'cancelled'].includes(state);
  return (
    messages.find(({ deadLetter }) => deadLetter !== null) ??
    messages.find(
      (message, i) => isUnfinished(message) || (i === 0 && message.state !== 'completed'),
    ) ??
    messages.findLast(({ state }) => state === 'completed')!
  );
}

/** Reads one page of a conversation, the newest turn first. */
export async function readTurns(
  deployment: Deployment,
  fleet: string,
  conversation: { readonly user: string; readonly agent: string; readonly key?: string },
  options: SearchOptions,
): Promise<Omit<MessagePage, 'items'> & { readonly items: readonly ConversationTurn[] }> {
  const page = await searchMessages(deployment, fleet, conversation, options);
  const items: ConversationTurn[] = [];
  for (const message of page.items
    .map(withoutEmptyKey)
    .filter(({ key }) => key === (conversation.key ?? null))) {
    items.push(await readTurn(deployment, message));
  }
  return { ...page, items };
}

async function readTurn(deployment: Deployment, message: FleetMessage): Promise<ConversationTurn> {
  const { loadValue } = await import('../features/fleet/inspect/values.ts');
  const { inlineData } = await import('../features/fleet/inspect/payloads.ts');
  const { fleet, id, agent, state, at, error } = message;
  const timeline = await readTimeline(deployment, fleet, id).catch((cause: unknown) => {
    if (cause instanceof SkeinError && cause.code === 'not-found') return null;
    throw cause;
  });
  const events = timeline?.history.events ?? [];
  const load = async (event: TimelineEvent | undefined): Promise<ListedData> => {
    if (event?.value == null) return { data: undefined, isLarge: false };
    const { stored } = event.value;
    if ((referencedBlob(stored)?.bytes ?? 0) > LOADED_BYTES_MAX) {
      return inlineData(stored, timeline!.encrypted);
    }
    const shown = await loadValue(event.value, timeline!.encrypted);
    return { data: shown.state === 'shown' ? shown.json : undefined, isLarge: false };
  };
  const own = events.filter((one) => one.message === id && one.agent === agent);
  const input = events.find((one) => one.id === id);
  const [data, result] = await Promise.all([
    load(input),
    load(own.findLast(({ kind }) => kind === 'attempt')),
  ]);
  // A handler without a result may have streamed its answer, which is then that of its last model
  // call.
  const lastCall =
    state === 'completed' && result.data == null
      ? own.findLast(({ model }) => model !== undefined)
      : undefined;
  const { content, output } = Object((await load(lastCall)).data) as Readonly<
    Record<string, unknown>
  >;
  const streamed = modelParts(content ?? output).flatMap((part) =>
    part.type === 'text' ? [part.text] : [],
  );
  // A tool's approval belongs to the message with which the handler asked for it.
  const calls = new Set(own.map((one) => one.id));
  const asked = new Set(
    events.flatMap((one) =>
      calls.has(one.parent ?? '') && one.kind === 'message' ? [one.id] : [],
    ),
  );
  const isShown = (one: TimelineEvent): boolean =>
    one.kind === 'approval'
      ? one.status !== 'decided' && (one.message === id || asked.has(one.message))
      : one.kind === 'step' && calls.has(one.id) && one.name !== '';
  const costs = own.flatMap(({ kind, cost }) =>
    kind === 'attempt' && cost !== undefined ? [cost] : [],
  );
  const total = (field: 'tokens' | 'usd'): number =>
    costs.reduce((sum, cost) => sum + cost[field], 0);
  return {
    id,
    state,
    at: input?.at ?? at,
    error,
    sender: input?.agent ?? null,
    question: toSaid(message, data),
    answer: toSaid(
      message,
      streamed.length === 0 ? result : { data: streamed.join(''), isLarge: false },
    ),
    cost: { tokens: total('tokens'), usd: Math.round(total('usd') * 1e9) / 1e9 },
    steps: events
      .filter(isShown)
      .map(({ id: event, kind, name, status, detail, cost, model, input: prompt }) => ({
        id: event,
        kind: kind === 'approval' ? kind : model === undefined ? 'step' : 'model',
        name: model?.name ?? name,
        status,
        detail,
        ...(cost && { cost }),
        ...(model && { hasPrompt: prompt !== undefined }),
      })),
  };
}

/** A URL cannot tell an empty key from none. */
function withoutEmptyKey(message: FleetMessage): FleetMessage {
  return message.key === '' ? { ...message, key: null } : message;
}

function toSaid(message: FleetMessage, found: ListedData): Said | null {
  const text = textOf(found.data);
  if (text !== undefined) return { text: truncateAfter(text, TEXT_CHARS_MAX), isSummary: false };
  return found.data == null ? null : { text: previewData(message, found), isSummary: true };
}

/** The value if it is a text, or else its field `text`. */
function textOf(value: unknown): string | undefined {
  const text =
    typeof value === 'string' ? value : (Object(value) as { readonly text?: unknown }).text;
  return typeof text === 'string' && text !== '' ? text : undefined;
}
