/**
 * Chooses what the journal keeps of each prompt to a model. A call records only the end of its
 * prompt, with a hash of the messages before that, so the record does not grow with the length of a
 * chat. A reader finds those messages in the earlier call whose whole prompt has that hash.
 *
 * A record is erased with the user of its own message. So it only refers to recalled memories, and
 * to earlier messages that may be another user's.
 */
import { createHash } from 'node:crypto';
import { isPlainObject } from '../../../core/kernel/index.ts';
import {
  answerHash,
  type ModelMessage,
  type ModelNote,
  type ModelPart,
  modelParts,
  messageRole,
  type RecalledMemories,
} from '../engine/streams/model-messages.ts';
import type { AgentContext } from '../engine/definition/context.ts';
import { runState } from './run-state.ts';

const PART_CHARS_MAX = 16_000;
const PROMPT_CHARS_MAX = 48_000;
const CONTEXT_CHARS_MAX = 28_000;

/** What the turn of a chat knows about its prompt. */
export interface ChatPrompt {
  /** The message with the recalled memories, which is not a part of the history. */
  readonly background: { readonly text: string; readonly recalled: RecalledMemories } | undefined;
  /** Whether all turns of the history are known to be of this turn's user. */
  readonly isOneUser: boolean;
  /** Whether the history is not simply that of the last turn, as after a compaction. */
  readonly isRewritten: boolean;
}

export interface PromptRecord {
  readonly model: ModelNote;
  /** Undefined if the prompt is not recorded. */
  readonly messages?: readonly ModelMessage[];
}

interface Prompt {
  readonly items: readonly unknown[];
  readonly chat: ChatPrompt | undefined;
  /** Set once the prompt is recorded, for the next call to compare with. */
  split?: SplitPrompt;
}

/**
 * `context` has the instructions and the recalled memories, which change or move while `history`
 * only grows.
 */
interface SplitPrompt {
  readonly context: readonly ModelMessage[];
  readonly history: readonly ModelMessage[];
  /** Each message of `history` as `plainJson`, and as `sortedJson`. */
  readonly plain: readonly string[];
  readonly sorted: readonly string[];
}

export class PromptLog {
  readonly #thread: number;
  #last: Prompt | undefined;

  constructor(ctx: Pick<AgentContext, 'message'>) {
    this.#thread = runState(ctx).promptLogs += 1;
  }

  /**
   * Call this method for every model call, including replayed ones. It returns a function that
   * makes the call's record, with or without the prompt. `items` are messages of the AI SDK or
   * items of the OpenAI Agents SDK.
   */
  next(
    name: string,
    items: readonly unknown[],
    chat?: ChatPrompt,
  ): (withPrompt: boolean) => PromptRecord {
    const previous = this.#last;
    const prompt = { items: [...items], chat };
    this.#last = prompt;
    const earlier = items
      .filter((item) => messageRole(item) !== 'system')
      .findLastIndex((one) => messageRole(one) === 'assistant');
    const model = { name, thread: this.#thread, earlier: earlier + 1 };
    return (withPrompt) => {
      if (!withPrompt) return { model };
      try {
        const { messages, link } = recordPrompt(prompt, previous);
        return { model: { ...model, link }, messages };
      } catch {
        return { model }; // a value that is not JSON must not fail the call
      }
    };
  }
}

function recordPrompt(
  prompt: Prompt,
  previous: Prompt | undefined,
): { messages: ModelMessage[]; link: Required<ModelNote>['link'] } {
  const last = previous && (previous.split ?? split(previous));
  const current = (prompt.split = split(prompt, last));
  const { context, history, sorted } = current;
  const { from, recorded } = endToRecord(current, last, prompt.chat);
  const contextHash = new ListHash().add(context.map(sortedJson));
  const isKnown =
    last !== undefined &&
    from > 0 &&
    new ListHash().add(last.context.map(sortedJson)) === contextHash;
  const hash = new ListHash();
  const hashes = { before: hash.add(sorted.slice(0, from)), after: hash.add(sorted.slice(from)) };
  return {
    messages: limitPrompt(isKnown ? [] : context, recorded),
    link: {
      from,
      count: history.length,
      ...hashes,
      ...(context.length > 0 && { context: contextHash }),
    },
  };
}

/**
 * Sorting keys is slow, so it is skipped for the messages that have only text, and for those that
 * `last` has too.
 */
function split({ items, chat }: Prompt, last?: SplitPrompt): SplitPrompt {
  const context: ModelMessage[] = [];
  const history: ModelMessage[] = [];
  for (const item of items) {
    const role = messageRole(item);
    const parts = modelParts(item);
    const [first] = parts;
    if (first === undefined) continue;
    const background =
      parts.length === 1 && first.type === 'text' && first.text === chat?.background?.text
        ? chat.background
        : undefined;
    if (background) {
      context.push({ role, parts: [], at: history.length, recalled: background.recalled });
    } else if (role === 'system') {
      context.push({ role, parts, at: history.length });
    } else {
      history.push({ role, parts });
    }
  }
  const plain = history.map(plainJson);
  const sorted = history.map((message, i) => {
    if (message.parts.every((part) => 'text' in part)) return plain[i]!;
    return last !== undefined && last.plain[i] === plain[i] ? last.sorted[i]! : sortedJson(message);
  });
  return { context, history, plain, sorted };
}

/** Equals `sortedJson` for a message of the history that has only text. */
function plainJson({ role, parts }: ModelMessage): string {
  return JSON.stringify({
    parts: parts.map((part) => ('text' in part ? { text: part.text, type: part.type } : part)),
    role,
  });
}

/**
 * `last` is the prompt of the log's previous call. The call that gave the last answer got
 * everything before that answer.
 */
function endToRecord(
  { history, sorted }: SplitPrompt,
  last: SplitPrompt | undefined,
  chat: ChatPrompt | undefined,
): { readonly from: number; readonly recorded: readonly ModelMessage[] } {
  const copy = (from: number) => ({ from, recorded: history.slice(from) });
  const answerEnd = history.findLastIndex(({ role }) => role === 'assistant') + 1;
  let answerStart = answerEnd;
  while (history[answerStart - 1]?.role === 'assistant') answerStart -= 1;
  const continued = last === undefined ? 0 : continuedLength(sorted, last.sorted);
  if (chat?.isOneUser === true) {
    return copy(last !== undefined || chat.isRewritten ? continued : answerStart);
  }
  const isOwnAnswer =
    continued > 0 && history.slice(continued, answerEnd).every(({ role }) => role !== 'user');
  if (isOwnAnswer || answerEnd === 0) return copy(continued);
  const hash = answerHash(history.slice(answerStart, answerEnd).flatMap(({ parts }) => parts));
  const reference: ModelMessage = { role: 'assistant', parts: [], answerHash: hash };
  return { from: answerStart, recorded: [reference, ...history.slice(answerEnd)] };
}

/** The length of `last` if `history` adds to it, and otherwise 0. */
function continuedLength(history: readonly string[], last: readonly string[]): number {
  return last.length < history.length && last.every((text, i) => text === history[i])
    ? last.length
    : 0;
}

/** Keys are sorted, because a stored history may have them in another order. */
function sortedJson(message: ModelMessage): string {
  const sorted = (_: string, value: unknown): unknown =>
    isPlainObject(value)
      ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  return JSON.stringify(message, sorted);
}

/**
 * Hashes the JSON of a growing list, and reads each element once, because the list is as long as
 * the chat.
 */
class ListHash {
  readonly #hash = createHash('sha256').update('[');
  #separator = '';

  /** Appends elements as JSON, and returns the hash of the list so far. */
  add(elements: readonly string[]): string {
    for (const element of elements) {
      this.#hash.update(this.#separator + element);
      this.#separator = ',';
    }
    return this.#hash.copy().update(']').digest('base64url').slice(0, 22);
  }
}

/** Texts are cut only if the messages exceed `PROMPT_CHARS_MAX` together. */
function limitPrompt(
  context: readonly ModelMessage[],
  history: readonly ModelMessage[],
): ModelMessage[] {
  const all = [...context, ...history];
  if (JSON.stringify(all).length <= PROMPT_CHARS_MAX) return all;
  const kept = limitMessages(context, CONTEXT_CHARS_MAX).map((one) => ({ at: 0, ...one }));
  return [...kept, ...limitMessages(history, PROMPT_CHARS_MAX - JSON.stringify(kept).length)];
}

/**
 * Limits the recorded messages to `charsMax`. It prefers the newest, and notes what it leaves out.
 */
function limitMessages(all: readonly ModelMessage[], charsMax: number): ModelMessage[] {
  const messages: ModelMessage[] = [];
  let charsLeft = charsMax;
  for (const [done, one] of all.toReversed().entries()) {
    const message = { ...one, parts: one.parts.flatMap(truncatePart) };
    if ((charsLeft -= JSON.stringify(message).length) < 0) {
      return [
        { role: message.role, parts: [omissionNotice(`${all.length - done} of the messages`)] },
        ...messages,
      ];
    }
    messages.unshift(message);
  }
  return messages;
}

function truncatePart(part: ModelPart): ModelPart[] {
  const { length } = 'text' in part ? part.text : JSON.stringify(part.value);
  if (length <= PART_CHARS_MAX) return [part];
  if (!('text' in part)) return [omissionNotice(`${length} characters from ${part.name}`)];
  return [
    { ...part, text: part.text.slice(0, PART_CHARS_MAX) },
    omissionNotice(`${length - PART_CHARS_MAX} more characters`),
  ];
}

function omissionNotice(what: string): ModelPart {
  return { type: 'omitted', text: `Sent to the model, but too long to record: ${what}.` };
}
