/**
 * The small memory API for one end user, which `forUser` returns. This part runs in the caller's
 * process, validates its input and calls its model. `user-store.ts` runs in the process that has
 * the memory open.
 */
import { randomUUID } from 'node:crypto';
import { memory, memoryMetadata } from '../../../core/contracts/index.ts';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRule,
  SkeinError,
} from '../../../core/kernel/index.ts';
import type { UserStore } from './user-store.ts';
import type {
  AddMemoryOptions,
  ConversationMessage,
  ListMemoryOptions,
  MemoryItem,
  SearchMemoryOptions,
  UserMemory,
} from './user-types.ts';

const KNOWN_MAX = 20;
const QUERY_CHARS_MAX = 4000;

/** Calls a method of the user's `UserStore`, in whichever process has the memory open. */
export type UserCall = (method: keyof UserStore, args: readonly unknown[]) => Promise<unknown>;

const aText: OptionRule = (value, name) => {
  if (typeof value !== 'string' || value.trim() === '') {
    return `"${name}" must be a text that is not blank`;
  }
  if (value.length > memory.TEXT_CHARS_MAX) {
    return `"${name}" has ${value.length} characters; the limit is ${memory.TEXT_CHARS_MAX}`;
  }
  return value.isWellFormed() ? null : `"${name}" contains half of a surrogate pair`;
};
const aModel = is.rule(
  'a language model of the AI SDK',
  (value) =>
    (typeof value === 'string' && value !== '') ||
    typeof Reflect.get(Object(value), 'doGenerate') === 'function',
);
const aMessage = is.rule(
  'a message with a "role", and a "content" that is a text or a list of parts',
  (value) => {
    const { role, content } = Object(value) as ConversationMessage;
    return (
      typeof role === 'string' &&
      (typeof content === 'string' || Array.isArray(content) || content == null)
    );
  },
);
const aCursor = is.matching(
  /^[0-9a-z]{22} [0-9a-f]{16}\.[0-9a-z]{1,7}$/,
  'the "next" of an earlier page',
);
const { metadataProblem, filterProblem } = memoryMetadata;

export function createUserMemory(user: string, send: UserCall): UserMemory {
  checkArgument('forUser', 'id', user, is.text);
  // The copy keeps later changes by the caller out of a call that is under way.
  const call = <M extends keyof UserStore>(
    method: M,
    ...args: Parameters<UserStore[M]>
  ): ReturnType<UserStore[M]> => send(method, structuredClone(args)) as ReturnType<UserStore[M]>;

  const extract = async (
    conversation: string,
    options: AddMemoryOptions,
  ): Promise<readonly memory.LearnRequest[]> => {
    const known = await call(
      'prepareExtraction',
      conversation.slice(-QUERY_CHARS_MAX).toWellFormed(),
      KNOWN_MAX,
    );
    const { extractFacts } = await import('../../../platform/llm/extract-facts.ts');
    const { model, instructions, signal } = options;
    const settings = { model: model as never, ...(signal && { abortSignal: signal }) };
    const { facts, forget, rejected } = await extractFacts({
      settings,
      conversation,
      known,
      now: Date.now(),
      instructions,
    });
    if (rejected.length > 0) {
      const problem = `one of the model's facts cannot be stored, because ${rejected[0]}`;
      throw new SkeinError(
        'invalid-data',
        `add changed nothing: ${problem}. Call it again, or use another model`,
        {
          retryable: true,
        },
      );
    }
    if (forget !== null) await call('forget', forget);
    // The metadata of these memories is the caller's alone.
    return facts.map(({ metadata: _metadata, ...fact }) => fact);
  };

  return {
    async add(input, options = {}) {
      checkArgument(
        'add',
        'input',
        input,
        typeof input === 'string' ? is.text : is.listOf(aMessage),
      );
      const signal = is.rule('an AbortSignal', (value) => value instanceof AbortSignal);
      checkOptions<AddMemoryOptions>('add', options, {
        metadata: metadataProblem,
        model: aModel,
        instructions: is.text,
        signal,
      });
      if (options.model === undefined && options.instructions !== undefined) {
        throw new InvalidOptionError('add: "instructions" needs a "model"');
      }
      const metadata = structuredClone(options.metadata);
      const texts = typeof input === 'string' ? [input] : input.flatMap(messageLine);
      if (texts.length === 0 && input.length > 0) {
        throw new InvalidOptionError(
          'add: the conversation has no text with the role "user" or "assistant"',
        );
      }
      if (options.model === undefined) {
        for (const text of texts) checkArgument('add', 'text', text, aText);
      }
      const requests =
        options.model === undefined
          ? texts.map((text) => ({ text }))
          : await extract(texts.join('\n'), options);
      return call(
        'add',
        requests.map((request) => (metadata === undefined ? request : { ...request, metadata })),
        randomUUID(),
      );
    },
    async search(query, options = {}) {
      checkArgument('search', 'query', query, is.string);
      checkOptions<SearchMemoryOptions>('search', options, {
        filter: filterProblem,
        limit: is.integer(1, 100),
      });
      return call('search', query.toWellFormed(), options);
    },
    async get(id) {
      checkArgument('get', 'id', id, is.string);
      return call('get', id);
    },
    async list(options = {}) {
      const rules = {
        filter: filterProblem,
        limit: is.integer(1),
        cursor: is.nullable(aCursor),
        all: is.boolean,
      };
      checkOptions<ListMemoryOptions>('list', options, rules);
      return call('list', options);
    },
    async update(id, given) {
      checkArgument('update', 'id', id, is.string);
      const change = typeof given === 'string' ? { text: given } : given;
      checkOptions('update', change, { text: aText, metadata: metadataProblem });
      const { text, metadata } = change as Partial<MemoryItem>;
      if (text === undefined && metadata === undefined) {
        throw new InvalidOptionError('update: pass "text", "metadata" or both');
      }
      return call(
        'update',
        id,
        { ...(text !== undefined && { text }), ...(metadata && { metadata }) },
        randomUUID(),
      );
    },
    async delete(id) {
      checkArgument('delete', 'id', id, is.string);
      await call('delete', id);
    },
    async deleteAll(...args: unknown[]) {
      if (args.length > 0) {
        throw new InvalidOptionError(
          "deleteAll: it takes no filter, and erases all of the user's memories",
        );
      }
      return call('deleteAll');
    },
    async history(id) {
      checkArgument('history', 'id', id, is.string);
      return call('history', id);
    },
  };
}

/**
 * Returns the message as `role: text`, or nothing if it has no text from the user or the assistant.
 */
function messageLine({ role, content }: ConversationMessage): string[] {
  const parts =
    typeof content === 'string'
      ? [content]
      : (content ?? []).map((part) => (part?.type === 'text' ? part.text : ''));
  const text = parts.filter(Boolean).join('\n');
  return (role === 'user' || role === 'assistant') && text.trim() !== ''
    ? [`${role}: ${text}`]
    : [];
}
