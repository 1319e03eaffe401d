/**
 * Uses a model to extract the lasting facts from a conversation, and stores them in the fleet's
 * memory.
 */
import type { LanguageModel, ModelMessage } from 'ai';
import type { memory } from '../../../../core/contracts/index.ts';
import { checkArgument, is } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import type { DurableContext, DurableOptions } from '../durable-calls.ts';
import { durable } from './durable.ts';
import {
  extractFacts,
  type KnownFact,
  toTranscript,
} from '../../../../platform/llm/extract-facts.ts';
import { knownToUser, storeFacts } from './store-facts.ts';

const RELATED_MAX = 20;
const NEWEST_MAX = 100;
const QUERY_CHARS_MAX = 4000;

/** The options of `learnFacts`. */
export interface LearnFactsOptions extends Pick<DurableOptions, 'price' | 'modelStep'> {
  /** A model that supports structured output. */
  readonly model: LanguageModel;
  /**
   * Replaces the description of what to extract, and must explain the fields `text`, `subject`,
   * `value` and `since`.
   */
  readonly instructions?: string;
  /**
   * Whether the journal keeps the prompt, which quotes the user's private memories and which
   * viewers can read. Default: false.
   */
  readonly recordPrompts?: boolean;
}

/**
 * Extracts facts with one model call, and passes each new fact to `ctx.learn`. The call is a step
 * and counts against the budgets. A new value for a subject, such as a new employer, ends the
 * earlier value, and so does a fact for which the model names the one that it replaces. If it
 * leaves out an invalid fact, the message gets the attributes `memory: 'partly-learned'` and
 * `memoryReason`. What the message's user asks to forget is erased from their own memories. Returns
 * the facts that it has learned.
 *
 * @example
 * await learnFacts(ctx, `user: ${question}\nassistant: ${answer}`, { model, price });
 */
export async function learnFacts(
  ctx: DurableContext & Pick<AgentContext, 'recall' | 'learn' | 'setAttributes'>,
  conversation: string | readonly ModelMessage[],
  options: LearnFactsOptions,
): Promise<readonly memory.LearnRequest[]> {
  checkArgument(
    'learnFacts',
    'conversation',
    conversation,
    typeof conversation === 'string' ? is.string : is.listOf(is.object),
  );
  checkArgument('learnFacts', 'options', options, is.object);
  const { model, instructions, recordPrompts = false, ...durableOptions } = options;
  const transcript = toTranscript(conversation);
  if (transcript.trim() === '') return [];
  const { time, user } = ctx.message;
  // Show the model what is already known. Recall once by similarity and once without a query,
  // because a new value of a fact often shares no word with the old value.
  const related = await ctx.recall({
    text: transcript.slice(-QUERY_CHARS_MAX).toWellFormed(),
    limit: RELATED_MAX,
  });
  const recalled = new Map(
    [...related, ...(await ctx.recall({ limit: NEWEST_MAX }))].map((one) => [one.id, one]),
  );
  const extracted = await extractFacts({
    settings: durable(ctx, { model }, { ...durableOptions, recordPrompts, stream: false }),
    conversation: transcript,
    known: Array.from(recalled.values(), user === undefined ? knownWithoutUser : knownToUser),
    now: time,
    instructions,
  });
  return storeFacts(ctx, extracted);
}

/** Tags may mark a fact as someone else's, so it gets no id. */
function knownWithoutUser({ id, tags, text, subject, relation }: memory.EngramRecord): KnownFact {
  return { ...(tags.length === 0 && { id }), text, subject, relation };
}
