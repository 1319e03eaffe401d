/**
 * One user's chat with a chat agent, as the HTTP handler sees it from outside the fleet. Each turn (a user's message and its
 * answer) is one message of the fleet. A chat's turns are found by the attribute `chat`, a hash of the agent's contract, the user
 * and the chat id. The turn's stream has the user's files, then their text as a chunk of type `user`, and then the answer.
 * `messageId` is the id that the browser gave the user's message.
 * A turn is open until it has completed, failed or been cancelled.
 */
import { randomUUID } from 'node:crypto';
import { sha256Hex } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { CHAT_USER_PERSON } from '../../flow/core/approvals.ts';
import type { Flow } from '../../flow/open.ts';
import { isToolApprovalRequest } from '../durable-calls.ts';
import { fromPieces, omittedFile } from './attachments.ts';
import type { ClientResult } from './client-tools.ts';
import type { ChatMessage, UnfinishedTurn } from './message.ts';
import { withoutUnjudged } from './refused-turn.ts';
import {
  type EndState,
  buildMetadata,
  buildUiParts,
  type UiChunk,
  UiChunks,
  type UiPart,
  withoutRetracted,
  REFUSAL_PART,
} from './ui-chunks.ts';

const PERSON_CHARS_MAX = 100;
const PAGE_TURNS = 32;
const PROMPT_WAIT_MS = 500;

/** An open fleet, or a client from `connectFleet`. */
export type ChatFleet = Pick<Flow, 'stream' | 'describe' | 'find' | 'cancel' | 'approvals' | 'approve' | 'reject'> & {
  send(contract: Contract<ChatMessage, string>, data: ChatMessage, options: object): Promise<{ readonly id: string }>;
  /** Needed for tools that run in the browser. */
  signal?(id: string, signal: string, data: unknown, key: string): Promise<boolean>;
};

export type TurnInfo = Awaited<ReturnType<Flow['describe']>>;

export interface UiMessage {
  readonly id: string;
  readonly role: 'user' | 'assistant';
  readonly parts: readonly UiPart[];
  readonly metadata?: unknown;
}

/** What the user has posted. */
export type Question = Pick<ChatMessage, 'text' | 'files' | 'body' | 'metadata'>;

export class Conversation {
  readonly fleet: ChatFleet;
  readonly #contract: Contract<ChatMessage, string>;
  readonly #user: string;
  readonly #key: string;

  constructor(fleet: ChatFleet, contract: Contract<ChatMessage, string>, user: string, chatId: string) {
    this.fleet = fleet;
    this.#contract = contract;
    this.#user = user;
    this.#key = sha256Hex(JSON.stringify([contract.type, user, chatId])).slice(0, 40);
  }

  async latest(): Promise<TurnInfo | undefined> {
    for await (const turn of this.#turns(1)) return turn;
    return undefined;
  }

  /**
   * Cancels the open turn, starts a new one and returns its id. If the same message was already sent, it returns the id of that
   * turn instead. An `edit` or a `regenerate` replaces the earlier turn with this `messageId`, and all later ones.
   */
  async send(messageId: string, question: Question, kind: 'new' | 'edit' | 'regenerate'): Promise<string> {
    const digest = sha256Hex(JSON.stringify([this.#key, messageId, question.text, ...(question.files ?? [])])).slice(0, 40);
    const replaces = kind !== 'new';
    const name = `chat-${replaces ? randomUUID() : digest}`;
    // Walk back to the last completed turn. The turns after it were stopped or have failed, and are missing from the agent's
    // history, so their summaries are sent along.
    const unfinished: UnfinishedTurn[] = [];
    for await (const turn of this.#turns(1)) {
      if (kind !== 'regenerate' && unfinished.length === 0 && turn.attributes.digest === digest) return turn.id;
      if (turn.state === 'completed') break;
      if (isOpen(turn)) {
        const earlier = await this.fleet.describe(name).catch(undefinedIfMissing);
        if (earlier !== undefined) return earlier.id;
        await this.fleet.cancel(turn.id);
      }
      const summary = await this.#summarize(turn);
      if (summary === null) break;
      unfinished.unshift(summary);
    }
    const identity = { messageId, ...(replaces && { replaces }) };
    const data = { chat: this.#key, user: this.#user, ...question, ...identity, ...(unfinished.length > 0 && { unfinished }) };
    return (await this.fleet.send(this.#contract, data, { id: name, attributes: { chat: this.#key, digest, ...identity } })).id;
  }

  /** Passes the page's result to a client tool's call. Only the first result for a signal counts. */
  async deliver(turnId: string, signal: string, result: ClientResult): Promise<void> {
    if (this.fleet.signal === undefined)
      throw new TypeError('a tool that runs in the browser needs a fleet with the method signal');
    await this.fleet.signal(turnId, signal, result, signal);
  }

  async stop(): Promise<boolean> {
    const turn = await this.latest();
    return turn !== undefined && (await this.fleet.cancel(turn.id));
  }

  /**
   * Finds the fleet's open approval request for a tool call of this turn, and returns its id. `approvalId` is the id that the
   * browser knows.
   */
  async requestFor(turnId: string, approvalId: string): Promise<string | undefined> {
    return (await this.fleet.approvals()).find((request) => isToolApprovalRequest(request, turnId, approvalId))?.id;
  }

  /** Approves or rejects a tool call. Returns false if that approval is not open. */
  async decide(turnId: string, approvalId: string, approved: boolean, comment: string | undefined): Promise<boolean> {
    const id = await this.requestFor(turnId, approvalId);
    if (id === undefined) return false;
    const user = this.#user.toWellFormed();
    const by =
      CHAT_USER_PERSON + (CHAT_USER_PERSON.length + user.length <= PERSON_CHARS_MAX ? user : `sha256:${sha256Hex(user)}`);
    try {
      await this.fleet[approved ? 'approve' : 'reject'](id, { by, ...(comment !== undefined && { comment }) });
      return true;
    } catch (error) {
      if ((await this.requestFor(turnId, approvalId)) === undefined) return false; // a concurrent request has decided it
      throw error;
    }
  }

  /** The messages of the turns that the fleet still keeps, without the answer of an open turn. */
  async messages(): Promise<UiMessage[]> {
    const [all, turns]: [TurnInfo[], TurnInfo[]] = [[], []];
    for await (const turn of this.#turns(PAGE_TURNS)) all.unshift(turn);
    for (const turn of all) {
      const { messageId, replaces } = turn.attributes;
      const from = replaces === true ? turns.findIndex(({ attributes }) => attributes.messageId === messageId) : -1;
      if (from >= 0) turns.length = from;
      turns.push(turn);
    }
    const messages: UiMessage[] = [];
    for (let start = 0; start < turns.length; start += PAGE_TURNS) {
      const page = turns.slice(start, start + PAGE_TURNS).map((turn) => this.#turnMessages(turn));
      // oxlint-disable-next-line no-await-in-loop -- a bounded number of streams at a time
      messages.push(...(await Promise.all(page)).flat());
    }
    return messages;
  }

  /** Yields the chat's turns, newest first. */
  async *#turns(limit: number): AsyncGenerator<TurnInfo> {
    let cursor: string | undefined;
    do {
      // oxlint-disable-next-line no-await-in-loop -- page by page
      const page = await this.fleet.find({ attributes: { chat: this.#key }, limit, ...(cursor !== undefined && { cursor }) });
      yield* page.messages.filter(({ type }) => type === this.#contract.type);
      cursor = page.next ?? undefined;
    } while (cursor !== undefined);
  }

  async #turnMessages(turn: TurnInfo): Promise<UiMessage[]> {
    const { question, chunks } = isOpen(turn)
      ? { question: await this.#readQuestion(turn), chunks: [] }
      : await this.read(turn.id);
    const messages: UiMessage[] = [];
    if (question !== undefined) {
      const { text, files = [], metadata } = question;
      const parts = [...files.map((file) => ({ type: 'file', ...file })), ...(text === '' ? [] : [{ type: 'text', text }])];
      messages.push({ id: String(turn.attributes.messageId), role: 'user', parts, metadata });
    }
    const parts = buildUiParts(chunks);
    if (parts.length > 0) messages.push({ id: turn.id, role: 'assistant', parts, metadata: buildMetadata(chunks) });
    return messages;
  }

  /** The user's message of an open turn, or undefined if the turn has not started. */
  async #readQuestion({ id, state }: TurnInfo): Promise<Question | undefined> {
    const signal = state === 'queued' ? AbortSignal.timeout(PROMPT_WAIT_MS) : undefined;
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
  async read(id: string): Promise<{ question: Question | undefined; chunks: UiChunk[]; state: EndState }> {
    let chunkEvents: { readonly part: number; readonly data: unknown }[] = [];
    let beforeDiscard: typeof chunkEvents | undefined;
    let state: EndState = 'failed';
    for await (const event of this.fleet.stream(id))
      if (event.type === 'chunk') {
        // A refusal retracts the last model step by itself, with the chunks that other parts have added to it. The discard that
        // has withdrawn a part of that step is undone, or the step before it would be retracted.
        if (beforeDiscard !== undefined && (event.data as UiChunk | null)?.type === REFUSAL_PART) chunkEvents = beforeDiscard;
        beforeDiscard = undefined;
        chunkEvents.push(event);
      } else if (event.type === 'discard') {
        beforeDiscard = chunkEvents;
        chunkEvents = chunkEvents.filter(({ part }) => part !== (event.part ?? part));
      } else ({ state } = event);
    if (state !== 'completed') chunkEvents = withoutUnjudged(chunkEvents);
    const ui = new UiChunks();
    const chunks = withoutRetracted([...chunkEvents.flatMap(({ data, part }) => ui.chunk(data, part)), ...ui.end(state)]);
    return { question: findQuestion(chunkEvents.map(({ data }) => data)), chunks, state };
  }

  /** Summarizes a turn that was stopped or has failed, for the model's history. Returns null if it has completed after all. */
  async #summarize(turn: TurnInfo): Promise<UnfinishedTurn | null> {
    const { question, chunks, state } = await this.read(turn.id);
    const parts = buildUiParts(chunks);
    if (state === 'completed') return null;
    const identity = { id: turn.id, messageId: String(turn.attributes.messageId), replaces: turn.attributes.replaces === true };
    // If a turn failed without calling a tool, leave its text out of the history. The model may have rejected that text, for
    // example as too long, and every later turn would then fail too.
    if (question === undefined || (state === 'failed' && !parts.some((part) => 'toolCallId' in part))) return identity;
    const text = [...(question.files ?? []).map(({ filename }) => omittedFile(filename)), question.text].join('\n');
    const ending = state === 'failed' ? '[This answer failed here.]' : '[The user stopped this answer here.]';
    return { ...identity, exchange: { text, answer: [...parts.flatMap(summarizePart), ending].join('\n') } };
  }
}

export function isOpen({ state }: TurnInfo): boolean {
  return state !== 'completed' && state !== 'failed' && state !== 'cancelled';
}

/** The names of the signals that a turn waits for. */
export function awaitedSignals({ waitsFor }: TurnInfo): Set<unknown> {
  return new Set(waitsFor.filter(({ kind }) => kind === 'signal').map(({ name }) => name));
}

function findQuestion(values: readonly unknown[]): Question | undefined {
  const prompt = values.find(isPrompt) as UiChunk | undefined;
  return prompt && { text: prompt.text!, files: fromPieces(values), metadata: prompt.metadata };
}

function isPrompt(data: unknown): boolean {
  return (data as UiChunk | null)?.type === 'user';
}

/**
 * Summarizes one part of an answer. A tool's output is left out: it is not the assistant's text, and its size may be why the turn
 * failed.
 */
function summarizePart({ type, text, toolName = type.slice('tool-'.length), toolCallId, input, state }: UiPart): string[] {
  if (toolCallId === undefined) return type === 'text' ? [text!] : [];
  const outcome = { 'output-available': 'has run', 'output-denied': 'was denied' }[state!] ?? 'has not finished';
  return [`[The tool call ${String(toolName)} ${JSON.stringify(input)} ${outcome}.]`];
}

export function undefinedIfMissing(error: unknown): undefined {
  if ((error as { code?: unknown } | null)?.code !== 'not-found') throw error;
}
