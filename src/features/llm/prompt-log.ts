/**
 * Chooses what the journal keeps of each prompt to a model: only what is new since the model's last answer, so that the record
 * does not grow with the length of a chat.
 */
import { type ModelMessage, type ModelNote, type ModelPart, modelParts, messageRole } from '../flow/model-messages.ts';

const PART_CHARS_MAX = 16_000;
const PROMPT_CHARS_MAX = 48_000;

/**
 * By `ctx.message`, which the items of `ctx.map` share with their handler: the number of prompt logs created in that run. Each log
 * takes the next number as its `thread`, which identifies its conversation in the journal.
 */
const threads = new WeakMap<object, number>();

export class PromptLog {
  readonly #thread: number;
  #instructions = '';

  constructor(ctx: { readonly message?: object }) {
    const run = ctx.message ?? ctx;
    this.#thread = (threads.get(run) ?? 0) + 1;
    threads.set(run, this.#thread);
  }

  /**
   * Returns what to record for the next model call: the messages after the model's last answer, and the system instructions if
   * they are new or have changed. `earlier` counts the messages that are not recorded again. Call this method for every model
   * call, including replayed ones. `prompt` has messages of the AI SDK or items of the OpenAI Agents SDK.
   */
  next(name: string, prompt: readonly unknown[]): { readonly model: ModelNote; readonly messages: () => ModelMessage[] } {
    const system = prompt.filter(isSystem);
    const start = prompt.findLastIndex((item) => messageRole(item) === 'assistant') + 1;
    const latest = prompt.slice(start).filter((item) => !isSystem(item));
    const earlier = prompt.length - system.length - latest.length;
    const instructions = JSON.stringify(modelParts(system));
    const newItems = [...(earlier > 0 && instructions === this.#instructions ? [] : system), ...latest];
    this.#instructions = instructions;
    return { model: { name, thread: this.#thread, earlier }, messages: () => limitMessages(newItems) };
  }
}

function isSystem(item: unknown): boolean {
  return (item as { readonly role?: unknown } | null | undefined)?.role === 'system';
}

/** Limits the recorded messages to `PROMPT_CHARS_MAX`. It prefers the newest, and notes what it leaves out. */
function limitMessages(items: readonly unknown[]): ModelMessage[] {
  const messages: ModelMessage[] = [];
  let charsLeft = PROMPT_CHARS_MAX;
  for (const [done, item] of items.toReversed().entries()) {
    const message = { role: messageRole(item), parts: modelParts(item).flatMap(truncatePart) };
    if ((charsLeft -= JSON.stringify(message).length) < 0)
      return [{ role: message.role, parts: [omissionNotice(`${items.length - done} of the messages`)] }, ...messages];
    if (message.parts.length > 0) messages.unshift(message);
  }
  return messages;
}

function truncatePart(part: ModelPart): ModelPart[] {
  const { length } = 'text' in part ? part.text : JSON.stringify(part.value);
  if (length <= PART_CHARS_MAX) return [part];
  if (!('text' in part)) return [omissionNotice(`${length} characters from ${part.name}`)];
  return [{ ...part, text: part.text.slice(0, PART_CHARS_MAX) }, omissionNotice(`${length - PART_CHARS_MAX} more characters`)];
}

function omissionNotice(what: string): ModelPart {
  return { type: 'omitted', text: `Sent to the model, but too long to record: ${what}.` };
}
