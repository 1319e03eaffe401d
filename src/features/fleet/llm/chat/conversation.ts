/**
 * One user's chat with a chat agent, as the HTTP handler sees it from outside the fleet. Each turn
 * (a user's message and its answer) is one message of the fleet. The chat's key is a hash of the
 * agent's contract, the user and the chat id, and a page's turns have it as the attribute `chat`.
 * The user's turns under the plain chat id belong to the conversation too. `messageId` is the id
 * that the browser gave the user's message.
 * A turn is open until it has completed, failed or been cancelled.
 */
import { randomUUID } from 'node:crypto';
import {
  getField,
  is,
  type Json,
  type OptionRule,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import type { Contract } from '../../../../core/protocol/index.ts';
import { CHAT_USER_PERSON } from '../../engine/core/staff-text.ts';
import { userKey } from '../../../../core/protocol/user-key.ts';
import type { StreamEntry } from '../../engine/core/index.ts';
import { privateKey } from '../../engine/core/threads.ts';
import type {
  ReadThreads,
  Thread,
  ThreadDeletion,
  ThreadMessage,
  ThreadSelection,
} from '../../engine/storage/thread-queries.ts';
import type { Flow } from '../../engine/flow.ts';
import { mayBeTurnOf } from '../../../../migrations/features/fleet/llm/state-only-turns.ts';
import { isToolApprovalRequest } from '../durable-calls.ts';
import { omittedFile } from './attachments.ts';
import type { ClientResult } from './client-tools.ts';
import type { StoredMessage } from './earlier-turns.ts';
import { rejectingApprovals } from './ending-turn.ts';
import { chatContract, type ChatMessage, type UnfinishedTurn } from './message.ts';
import { ownTurns, type Turn, userTag } from './model-view.ts';
import { messagesInOrder, type OwnThread, readHistory } from './page-history.ts';
import { isSubAgentText } from './sub-agent-chunks.ts';
import {
  decodeTurn,
  findQuestion,
  isPrompt,
  type Question,
  type TurnContent,
  type UiMessage,
} from './turn-stream.ts';
import type { ChatAgent } from './turns.ts';
import { type EndState, buildUiParts, type UiPart } from './ui-chunks.ts';

const PERSON_CHARS_MAX = 100;
const PAGE_TURNS = 32;
const PROMPT_WAIT_MS = 500;
const NO_CONTENT: TurnContent = { question: undefined, chunks: [], earlier: [] };

/** An open fleet, or a client from `connectFleet`. */
export type ChatFleet = Pick<
  Flow,
  'stream' | 'describe' | 'find' | 'cancel' | 'approvals' | 'approve' | 'reject'
> & {
  send(
    contract: Contract<ChatMessage, string>,
    data: ChatMessage,
    options: object,
  ): Promise<{ readonly id: string }>;
  /** Needed for tools that run in the browser. */
  signal?(id: string, signal: string, data: unknown, key: string): Promise<boolean>;
  /** @internal */
  readonly readThreads?: ReadThreads;
  /** @internal */
  deleteThread?(deletion: ThreadDeletion): Promise<unknown>;
};

export type TurnInfo = Awaited<ReturnType<Flow['describe']>>;

export type ServedChat = Pick<ChatAgent, 'contract' | 'mayHaveSummary'>;

export const aFleet: OptionRule = is.rule(
  'an open fleet or the result of connectFleet()',
  (value) => typeof (value as Partial<ChatFleet> | null)?.stream === 'function',
);
export const aChatAgent: OptionRule = is.rule(
  'the result of chatAgent(), or its name',
  (value) =>
    typeof value === 'string' || (value as Partial<ChatAgent> | null)?.contract !== undefined,
);

export function toServedChat(agent: ChatAgent | string): ServedChat {
  return typeof agent === 'string' ? { contract: chatContract(agent) } : agent;
}

export class Conversation {
  readonly fleet: ChatFleet;
  readonly key: string;
  readonly #contract: Contract<ChatMessage, string>;
  readonly #mayHaveSummary: boolean;
  readonly #user: string;
  readonly #name: string;

  constructor(
    fleet: ChatFleet,
    { contract, mayHaveSummary = true }: ServedChat,
    user: string,
    chatId: string,
  ) {
    this.fleet = fleet;
    this.key = privateKey(contract.type, user, chatId);
    this.#contract = contract;
    this.#mayHaveSummary = mayHaveSummary;
    this.#user = user;
    this.#name = chatId;
  }

  /** The page's last turn, unless it has ended and a program has added another since. */
  async resumable(): Promise<TurnInfo | undefined> {
    const turn = await this.latest();
    if (turn === undefined || isOpen(turn)) return turn;
    return messagesInOrder(await this.threads({ isLatest: true })).at(-1)?.id === turn.id
      ? turn
      : undefined;
  }

  async latest(): Promise<TurnInfo | undefined> {
    for await (const turn of this.#turns(1)) return turn;
    return undefined;
  }

  /**
   * Cancels the open turn, starts a new one and returns its id. If the same message was already
   * sent, it returns the id of that turn instead. An `edit` or a `regenerate` replaces the earlier
   * turn with this `messageId`, and all later ones.
   */
  async send(
    messageId: string,
    question: Question,
    kind: 'new' | 'edit' | 'regenerate',
  ): Promise<string> {
    const digest = sha256Hex(
      JSON.stringify([this.key, messageId, question.text, ...(question.files ?? [])]),
    ).slice(0, 40);
    const replaces = kind !== 'new';
    const name = `chat-${replaces ? randomUUID() : digest}`;
    // Walk back to the last completed turn. The turns after it were stopped or have failed, and are
    // missing from the agent's history, so their summaries are sent along.
    const unfinished: UnfinishedTurn[] = [];
    for await (const turn of this.#turns(1)) {
      if (kind !== 'regenerate' && unfinished.length === 0 && turn.attributes.digest === digest) {
        return turn.id;
      }
      if (turn.state === 'completed') break;
      if (isOpen(turn)) {
        const earlier = await this.fleet.describe(name).catch(undefinedIfMissing);
        if (earlier !== undefined) return earlier.id;
        await this.fleet.cancel(turn.id);
      }
      const summary = await rejectingApprovals(
        this.fleet,
        turn.id,
        this.#person,
        this.#summarize(turn),
      );
      if (summary === null) break;
      unfinished.unshift(summary);
    }
    // The fleet takes a chosen id for a new message once its result has expired.
    const stored = replaces ? [] : (await this.fleet.find({ attributes: { digest } })).messages;
    const repeated = stored.find((turn) => turn.name === name && turn.user === userKey(this.#user));
    if (repeated !== undefined) return repeated.id;
    const identity = { messageId, ...(replaces && { replaces }) };
    const data = {
      chat: this.key,
      skeinThread: this.#name,
      user: this.#user,
      ...question,
      ...identity,
      ...(unfinished.length > 0 && { unfinished }),
    };
    // The id is a digest of the question, so an earlier message with it is the same turn.
    const options = {
      id: name,
      onConflict: 'first',
      attributes: { chat: this.key, digest, ...identity },
    };
    return (await this.fleet.send(this.#contract, data, options)).id;
  }

  /**
   * Passes the page's result to a client tool's call. Only the first result for a signal counts.
   */
  async deliver(turnId: string, signal: string, result: ClientResult): Promise<void> {
    if (this.fleet.signal === undefined) {
      throw new TypeError('a tool that runs in the browser needs a fleet with the method signal');
    }
    await this.fleet.signal(turnId, signal, result, signal).catch((error: unknown) => {
      if (getField(error, 'code') !== 'idempotency-conflict') throw error;
    });
  }

  async stop(): Promise<boolean> {
    const turn = await this.latest();
    return turn !== undefined && (await this.fleet.cancel(turn.id));
  }

  /**
   * Finds the fleet's open approval request for a tool call of this turn, and returns its id.
   * `approvalId` is the id that the browser knows.
   */
  async requestFor(turnId: string, approvalId: string): Promise<string | undefined> {
    return (await this.fleet.approvals()).find((request) =>
      isToolApprovalRequest(request, turnId, approvalId),
    )?.id;
  }

  /** Approves or rejects a tool call. Returns false if that approval is not open. */
  async decide(
    turnId: string,
    approvalId: string,
    approved: boolean,
    comment: string | undefined,
  ): Promise<boolean> {
    const id = await this.requestFor(turnId, approvalId);
    if (id === undefined) return false;
    const by = this.#person;
    try {
      await this.fleet[approved ? 'approve' : 'reject'](id, {
        by,
        ...(comment !== undefined && { comment }),
      });
      return true;
    } catch (error) {
      // A concurrent request has decided it.
      if ((await this.requestFor(turnId, approvalId)) === undefined) return false;
      throw error;
    }
  }

  /** The user's name in the ledger. */
  get #person(): string {
    const user = this.#user.toWellFormed();
    return (
      CHAT_USER_PERSON +
      (CHAT_USER_PERSON.length + user.length <= PERSON_CHARS_MAX
        ? user
        : `sha256:${sha256Hex(user)}`)
    );
  }

  /** The chat's messages, without the answer of an open turn. */
  async messages(): Promise<UiMessage[]> {
    return (await this.history(await this.threads())).shown.flatMap(({ messages }) => messages);
  }

  /** The user's part of the shared thread with the chat's name, and their own thread. */
  threads(options: ThreadSelection = {}): Promise<OwnThread[]> {
    const user = userKey(this.#user);
    const read = async (key: string): Promise<OwnThread> => {
      const query = { read: 'thread', agent: this.#contract.name, key, user, ...options } as const;
      const thread = (await this.fleet.readThreads?.(query)) as Thread<Turn> | undefined;
      if (thread !== undefined) {
        return {
          ...thread,
          key,
          turns: ownTurns(thread, userTag(key, user), this.#mayHaveSummary),
        };
      }
      // The fleet is an application's wrapper with only the public methods.
      const messages: ThreadMessage[] = [];
      if (key === this.key) {
        for await (const turn of this.#turns(PAGE_TURNS)) messages.unshift({ ...turn, at: 0 });
      }
      return { key, isShared: false, messages, turns: [] };
    };
    // `forUser` has only the shortened form of a long user id.
    const keys = new Set([this.#name, this.key, privateKey(this.#contract.type, user, this.#name)]);
    return Promise.all([...keys].map(read));
  }

  history(threads: readonly OwnThread[]): ReturnType<typeof readHistory> {
    return readHistory(threads, async (turn) => {
      if (isOpen(turn)) {
        return {
          ...NO_CONTENT,
          question: await this.#readQuestion(turn).catch(undefinedIfMissing),
        };
      }
      if (turn.data !== undefined) return { ...NO_CONTENT, question: unbegunQuestion(turn) };
      // One query reads an ended stream, where following it takes six. Either finds nothing if the
      // turn was deleted meanwhile.
      const entries = await this.fleet.readThreads?.({
        read: 'stream',
        agent: this.#contract.name,
        key: turn.key,
        id: turn.id,
      });
      if (entries !== undefined) return decodeTurn(entries, turn.state as EndState);
      return (await this.read(turn.id).catch(undefinedIfMissing)) ?? NO_CONTENT;
    });
  }

  /** Yields the chat's turns, newest first. */
  async *#turns(limit: number): AsyncGenerator<TurnInfo> {
    let cursor: string | undefined;
    do {
      const page = await this.fleet.find({
        attributes: { chat: this.key },
        limit,
        ...(cursor !== undefined && { cursor }),
      });
      // Any sender can set the attribute.
      const own = userKey(this.#user);
      yield* page.messages.filter(
        (turn) => turn.type === this.#contract.type && mayBeTurnOf(turn, own),
      );
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);
  }

  /** The user's message of an open turn, or undefined if the turn has not started. */
  async #readQuestion({ id, state, isHeld }: ThreadMessage): Promise<Question | undefined> {
    if (isHeld === true) return undefined;
    const signal =
      state === 'queued' || state === 'delayed' ? AbortSignal.timeout(PROMPT_WAIT_MS) : undefined;
    const values: unknown[] = [];
    try {
      for await (const event of this.fleet.stream(id, signal && { signal })) {
        if (event.type !== 'chunk') continue;
        values.push(event.data);
        if (isPrompt(event.data)) break;
      }
    } catch (error) {
      if (signal?.aborted !== true) throw error;
    }
    return findQuestion(values);
  }

  /** Waits for the end of a turn, and returns the user's message and the answer's chunks. */
  async read(id: string): Promise<TurnContent & { readonly state: EndState }> {
    const entries: StreamEntry[] = [];
    let state: EndState = 'failed';
    for await (const event of this.fleet.stream(id)) {
      if (event.type === 'end') ({ state } = event);
      else entries.push(event.type === 'chunk' ? [event.part, event.data as Json] : [event.part]);
    }
    return { ...decodeTurn(entries, state), state };
  }

  /**
   * Summarizes a turn that was stopped or has failed, for the model's history. Returns null if it
   * has completed after all.
   */
  async #summarize(turn: TurnInfo): Promise<UnfinishedTurn | null> {
    // Only a turn that has begun has passed the policy, and only such a turn has its question in
    // its stream.
    const { question, chunks, state } = await this.read(turn.id);
    const parts = buildUiParts(chunks).filter((part) => !isSubAgentText(part));
    if (state === 'completed') return null;
    const identity = {
      id: turn.id,
      messageId: String(turn.attributes.messageId),
      replaces: turn.attributes.replaces === true,
    };
    // If a turn failed without calling a tool, leave its text out of the history. The model may
    // have rejected that text, for example as too long, and every later turn would then fail too.
    if (
      question === undefined ||
      (state === 'failed' && !parts.some((part) => 'toolCallId' in part))
    ) {
      return identity;
    }
    const text = [
      ...(question.files ?? []).map(({ filename }) => omittedFile(filename)),
      question.text,
    ].join('\n');
    const ending =
      state === 'failed' ? '[This answer failed here.]' : '[The user stopped this answer here.]';
    return {
      ...identity,
      exchange: { text, answer: [...parts.flatMap(summarizePart), ending].join('\n') },
    };
  }
}

/**
 * For the page only: the user's message of a turn that has ended before it began. An import or a
 * deletion has none.
 */
function unbegunQuestion(turn: ThreadMessage): Question | undefined {
  const message = turn.data as unknown as StoredMessage;
  return message.skeinChange === undefined ? message : undefined;
}

export function isOpen({ state }: { readonly state: string }): boolean {
  return state !== 'completed' && state !== 'failed' && state !== 'cancelled';
}

/** The names of the signals that a turn waits for. */
export function awaitedSignals({ waitsFor }: TurnInfo): Set<unknown> {
  return new Set(waitsFor.filter(({ kind }) => kind === 'signal').map(({ name }) => name));
}

/**
 * Summarizes one part of an answer. A tool's output is left out: it is not the assistant's text,
 * and its size may be why the turn failed.
 */
function summarizePart({
  type,
  text,
  toolName = type.slice('tool-'.length),
  toolCallId,
  input,
  state,
}: UiPart): string[] {
  if (toolCallId === undefined) return type === 'text' ? [text!] : [];
  const outcome =
    { 'output-available': 'has run', 'output-denied': 'was denied' }[state!] ?? 'has not finished';
  return [`[The tool call ${String(toolName)} ${JSON.stringify(input)} ${outcome}.]`];
}

export function undefinedIfMissing(error: unknown): undefined {
  if ((error as { code?: unknown } | null)?.code !== 'not-found') throw error;
}
