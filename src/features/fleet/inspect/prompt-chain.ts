/**
 * Joins the recorded parts of a prompt. A model call records the end of its prompt, and the hash of
 * the messages before that (see `ModelNote.link`). Only a call whose whole prompt has this hash
 * supplies those messages, so nothing is guessed.
 */
import {
  answerHash,
  type ModelMessage,
  type ModelNote,
  type ModelPart,
} from '../engine/streams/model-messages.ts';
import type { Cost, TimelineEvent } from './events.ts';

export type PromptMessage = Omit<ModelMessage, 'at' | 'answerHash'> & { readonly cost?: Cost };

const ANSWER_NOT_FOUND: ModelPart = {
  type: 'omitted',
  text: "An earlier answer. It was not copied, because it may be another user's, and the call that gave it was not found.",
};

export interface JoinedPrompt {
  /** The number of messages at the start of the history that were not found. */
  readonly earlier: number;
  readonly messages: readonly PromptMessage[];
  /** False if the instructions were recorded by a call that was not found. */
  readonly hasContext: boolean;
}

/**
 * `call` must have a link. `events` are those of its timeline, and `more` yields the events of
 * earlier messages, which are read only while a part is missing. `load` returns what a call has
 * recorded, and `loadAnswer` what it has answered.
 */
export async function joinPrompt(
  call: TimelineEvent,
  events: readonly TimelineEvent[],
  more: AsyncIterator<readonly TimelineEvent[]> | null,
  load: (call: TimelineEvent) => Promise<readonly ModelMessage[]>,
  loadAnswer: (call: TimelineEvent) => Promise<readonly ModelPart[]>,
): Promise<JoinedPrompt> {
  const byHash = new Map<string, TimelineEvent>();
  const add = (found: readonly TimelineEvent[]): void => {
    // Of the attempts with the same prompt, prefer the one that answered.
    const calls = found.filter((one) => one.model?.link !== undefined && one.input !== undefined);
    for (const one of calls
      .toReversed()
      .toSorted((a, b) => Number(b.status === 'completed') - Number(a.status === 'completed'))) {
      if (!byHash.has(linkOf(one).after)) byHash.set(linkOf(one).after, one);
    }
  };
  const findParent = async ({ from, before }: Link): Promise<TimelineEvent | undefined> => {
    if (from === 0) return undefined;
    while (!byHash.has(before)) {
      const next = await more?.next();
      if (next === undefined || next.done === true) break;
      add(next.value);
    }
    return byHash.get(before);
  };
  const earlierEvents = events.slice(0, events.indexOf(call));
  add(earlierEvents);

  const segments: PromptMessage[][] = [];
  const starts: number[] = [];
  let earlier = 0;
  for (let one: TimelineEvent | undefined = call; one !== undefined;) {
    const link: Link = linkOf(one);
    const [recorded, parent]: [readonly ModelMessage[], TimelineEvent | undefined] =
      await Promise.all([load(one), findParent(link)]);
    const history = recorded.filter(({ at }) => at === undefined);
    const own: PromptMessage[] = [...history];
    const hash = history[0]?.answerHash;
    if (hash !== undefined) {
      const parts = parent?.status === 'completed' ? await loadAnswer(parent) : null;
      own[0] = {
        role: 'assistant',
        parts: parts !== null && answerHash(parts) === hash ? parts : [ANSWER_NOT_FOUND],
      };
    }
    if (own[0]?.role === 'assistant' && parent?.status === 'completed' && parent.cost) {
      own[0] = { ...own[0], cost: parent.cost };
    }
    segments.unshift(own);
    // Only the first message of a segment can stand for several, so the others are counted from its
    // end.
    starts.unshift(link.count - own.length);
    earlier = link.from;
    one = parent;
  }

  const context = await findContext(
    [call, ...earlierEvents.toReversed()],
    linkOf(call).context,
    load,
  );
  const placed = [
    ...(context ?? []).map(({ at = 0, ...message }) => ({ at, message })),
    ...segments.flatMap((own, i) =>
      own.map((message, offset) => ({ at: starts[i]! + offset, message })),
    ),
  ];
  return {
    earlier,
    messages: placed.toSorted((a, b) => a.at - b.at).map(({ message }) => message),
    hasContext: context !== null,
  };
}

type Link = NonNullable<ModelNote['link']>;

function linkOf({ model }: TimelineEvent): Link {
  return model!.link!;
}

async function findContext(
  events: readonly TimelineEvent[],
  hash: string | undefined,
  load: (call: TimelineEvent) => Promise<readonly ModelMessage[]>,
): Promise<readonly ModelMessage[] | null> {
  if (hash === undefined) return [];
  for (const one of events.filter(({ model }) => model?.link?.context === hash)) {
    const context = (await load(one)).filter(({ at }) => at !== undefined);
    if (context.length > 0) return context;
  }
  return null;
}
