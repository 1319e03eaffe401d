/**
 * Reconstructs the conversation around one model call in a message's timeline, including the
 * earlier calls of its tool loop. An answer that is still being generated is read from the
 * message's stream.
 *
 * Each call records only the end of its prompt, and `prompt-chain.ts` finds the rest.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { readUnlinkedLoop } from '../../../migrations/features/fleet/inspect/unlinked-calls.ts';
import { CHUNK_TABLE, type StreamEntry } from '../engine/core/index.ts';
import { type ModelMessage, type ModelPart, modelParts } from '../engine/streams/model-messages.ts';
import type { TimelineEvent } from './events.ts';
import { joinPrompt, type PromptMessage } from './prompt-chain.ts';
import { readTable } from './read-table.ts';
import type { PartitionReader } from './source.ts';
import { loadValue } from './values.ts';

export interface Conversation {
  readonly model: string;
  readonly streaming: boolean;
  /** The number of earlier messages that the model received and that are not in `messages`. */
  readonly earlier: number;
  readonly messages: readonly PromptMessage[];
  readonly notes: readonly string[];
}

/** The messages that came before that of a model call. */
export interface EarlierMessages {
  /** Yields the events of each, newest first. */
  readonly events: AsyncIterator<readonly TimelineEvent[]>;
  /** Why they lack a part of the prompt, once all were read. */
  explainGap(): string;
}

/**
 * `call` must be one of `events` and have a `model`. `partition` is the partition that recorded it,
 * and `encrypted` lists the fields to mask. With `earlier`, the prompt is completed from the calls
 * of other messages.
 */
export async function readConversation(
  partition: PartitionReader,
  events: readonly TimelineEvent[],
  call: TimelineEvent,
  encrypted: readonly string[],
  earlier?: EarlierMessages,
): Promise<Conversation> {
  const notes = new Set<string>();
  const load = async (value: TimelineEvent['value'] | undefined): Promise<unknown> => {
    const shown = value == null ? null : await loadValue(value, encrypted);
    if (shown?.state === 'missing') {
      notes.add(`A part of the conversation is missing: ${shown.reason}.`);
    }
    return shown?.state === 'shown' ? shown.json : undefined;
  };
  const streamed = async ({ agent, message, position }: TimelineEvent): Promise<ModelPart[]> => {
    // Show nothing if there are encrypted fields, because they cannot be masked in incomplete JSON
    // text.
    if (encrypted.length > 0) return [];
    const batches = await readTable<Json>(partition, CHUNK_TABLE, `${agent}/${message}/`);
    const loaded = await Promise.all(
      Array.from(batches.values(), (stored) =>
        load({ stored, blobs: partition.blobs, isText: true }),
      ),
    );
    return streamedParts(
      loaded.flatMap((batch) => (batch ?? []) as StreamEntry[]),
      position!,
    );
  };
  const answer = async (one: TimelineEvent): Promise<PromptMessage> => {
    const { content, output } = Object(await load(one.value)) as Readonly<Record<string, unknown>>;
    const parts = one.status === 'running' ? await streamed(one) : modelParts(content ?? output);
    return { role: 'assistant', parts, ...(one.cost && { cost: one.cost }) };
  };
  const recorded = async (one: TimelineEvent): Promise<readonly ModelMessage[]> => {
    const prompt = await load(one.input);
    if (Array.isArray(prompt)) return prompt as ModelMessage[];
    notes.add(
      `The prompt is not recorded${encrypted.length > 0 ? ', because it may quote encrypted fields' : ''}.`,
    );
    return [];
  };
  const head = { model: call.model!.name, streaming: call.status === 'running' };
  if (call.model!.link === undefined) {
    const exchange = async (one: TimelineEvent): Promise<PromptMessage[]> => [
      ...(await recorded(one)),
      await answer(one),
    ];
    const loop = await readUnlinkedLoop(
      events,
      call,
      exchange,
      earlier === undefined ? null : notes,
    );
    return { ...head, ...loop, notes: [...notes] };
  }

  const prompt = await joinPrompt(
    call,
    events,
    earlier?.events ?? null,
    recorded,
    async (one) => (await answer(one)).parts,
  );
  const messages = [...prompt.messages, await answer(call)];
  if (prompt.earlier > 0 && earlier !== undefined) notes.add(earlier.explainGap());
  if (!prompt.hasContext) {
    notes.add('The instructions are missing: the call that recorded them was not found.');
  }
  return { ...head, earlier: prompt.earlier, messages, notes: [...notes] };
}

/**
 * Joins the stream chunks of the step at `position` in its handler. Each entry pairs the position
 * of the step that wrote it (null outside steps) with a chunk. A string chunk is answer text, and
 * an object's `delta` is reasoning. An entry without a chunk resets the text, as when the step is
 * retried.
 */
function streamedParts(entries: readonly StreamEntry[], position: number): ModelPart[] {
  const parts: { readonly type: 'text' | 'reasoning'; text: string }[] = [];
  for (const [part, chunk] of entries) {
    if (part !== null && part !== position) continue;
    if (chunk === undefined) parts.length = 0;
    const [type, text] =
      typeof chunk === 'string'
        ? (['text', chunk] as const)
        : (['reasoning', Object(chunk).delta as unknown] as const);
    if (typeof text !== 'string') continue;
    if (parts.at(-1)?.type === type) parts.at(-1)!.text += text;
    else parts.push({ type, text });
  }
  return parts;
}
