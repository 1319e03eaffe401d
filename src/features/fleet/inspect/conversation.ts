/**
 * Reconstructs the conversation around one model call in a message's timeline, including the earlier calls of its tool loop. An
 * answer that is still being generated is read from the message's stream.
 *
 * Each call records only the prompt messages that are new. Its `model.earlier` counts the messages before those, and
 * `model.thread` identifies its tool loop.
 */
import type { Json } from '../../../core/kernel/index.ts';
import { CHUNK_TABLE, type StreamEntry } from '../../flow/core/index.ts';
import { type ModelMessage, type ModelPart, modelParts } from '../../flow/model-messages.ts';
import type { Cost, TimelineEvent } from './events.ts';
import { readTable } from './read-table.ts';
import type { PartitionReader } from './source.ts';
import { loadValue } from './values.ts';

export interface Conversation {
  readonly model: string;
  readonly streaming: boolean;
  /** The number of earlier messages that the model received and that are not in `messages`. */
  readonly earlier: number;
  readonly messages: readonly (ModelMessage & { readonly cost?: Cost })[];
  readonly notes: readonly string[];
}

/**
 * `call` must be one of `events` and have a `model`. `partition` is the partition that recorded it, and `encrypted` lists the
 * fields to mask.
 */
export async function readConversation(
  partition: PartitionReader,
  events: readonly TimelineEvent[],
  call: TimelineEvent,
  encrypted: readonly string[],
): Promise<Conversation> {
  const calls = [call];
  for (const one of events.slice(0, events.indexOf(call)).toReversed()) {
    const isSameLoop = one.message === call.message && one.agent === call.agent && one.model?.thread === call.model!.thread;
    if (isSameLoop && one.status === 'completed' && one.model!.earlier < calls[0]!.model!.earlier) calls.unshift(one);
  }
  const notes = new Set<string>();
  const load = async (value: TimelineEvent['value'] | undefined): Promise<unknown> => {
    const shown = value == null ? null : await loadValue(value, encrypted);
    if (shown?.state === 'missing') notes.add(`A part of the conversation is missing: ${shown.reason}.`);
    return shown?.state === 'shown' ? shown.json : undefined;
  };
  const streamed = async ({ agent, message, position }: TimelineEvent): Promise<ModelPart[]> => {
    // Show nothing if there are encrypted fields, because they cannot be masked in incomplete JSON text.
    if (encrypted.length > 0) return [];
    const batches = await readTable<Json>(partition, CHUNK_TABLE, `${agent}/${message}/`);
    const loaded = await Promise.all(
      Array.from(batches.values(), (stored) => load({ stored, blobs: partition.blobs, isText: true })),
    );
    return streamedParts(
      loaded.flatMap((batch) => (batch ?? []) as StreamEntry[]),
      position!,
    );
  };
  const exchanges = await Promise.all(
    calls.map(async (one): Promise<Conversation['messages']> => {
      const prompt = (await load(one.input)) as ModelMessage[] | undefined;
      if (prompt === undefined)
        notes.add(`The prompt is not recorded${encrypted.length > 0 ? ', because it may quote encrypted fields' : ''}.`);
      const { content, output } = Object(await load(one.value)) as Readonly<Record<string, unknown>>;
      const parts = one.status === 'running' ? await streamed(one) : modelParts(content ?? output);
      return [...(prompt ?? []), { role: 'assistant', parts, ...(one.cost && { cost: one.cost }) }];
    }),
  );
  return {
    model: call.model!.name,
    streaming: call.status === 'running',
    earlier: calls[0]!.model!.earlier,
    messages: exchanges.flat(),
    notes: [...notes],
  };
}

/**
 * Joins the stream chunks of the step at `position` in its handler. Each entry pairs the position of the step that wrote it (null
 * outside steps) with a chunk. A string chunk is answer text, and an object's `delta` is reasoning. An entry without a chunk
 * resets the text, as when the step is retried.
 */
function streamedParts(entries: readonly StreamEntry[], position: number): ModelPart[] {
  const parts: { readonly type: 'text' | 'reasoning'; text: string }[] = [];
  for (const [part, chunk] of entries) {
    if (part !== null && part !== position) continue;
    if (chunk === undefined) parts.length = 0;
    const [type, text] =
      typeof chunk === 'string' ? (['text', chunk] as const) : (['reasoning', Object(chunk).delta as unknown] as const);
    if (typeof text !== 'string') continue;
    if (parts.at(-1)?.type === type) parts.at(-1)!.text += text;
    else parts.push({ type, text });
  }
  return parts;
}
