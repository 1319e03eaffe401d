/** The handler of a chat agent: it appends the user's message to the history, lets the SDK answer, and stores the new history. */
import { type OptionRule, sha256Hex } from '../../../core/kernel/index.ts';
import type { AgentContext } from '../../flow/context.ts';
import type { DurableOptions } from '../durable-calls.ts';
import { findRefusal } from '../refusal.ts';
import { toPieces } from './attachments.ts';
import { ClientTools } from './client-tools.ts';
import { Compaction, type CompactionOptions } from './compaction.ts';
import type { HistoryFormat } from './compaction-rule.ts';
import { type ChatMemoryOptions, type Extractor, TurnMemory } from './memory.ts';
import type { ChatMessage } from './message.ts';
import { publishRefusal, refusalNote, REFUSED_TEXT } from './refused-turn.ts';
import { type TurnHooks, turnMessages } from './turn-hooks.ts';

/** A turn that compaction has emptied keeps its ids, so that the user can still edit it. Only the newest ones are kept. */
const EMPTY_TURNS_MAX = 1_000;

/** A turn that the model has answered. */
export interface AnsweredTurn {
  /** The user's message. */
  readonly message: ChatMessage;
  /** The text of the last model call. */
  readonly text: string;
  /** The tokens of all model calls of the turn, as the SDK reports them. */
  readonly usage: Readonly<Record<'inputTokens' | 'outputTokens' | 'totalTokens', number | undefined>>;
}

/** The options of a chat agent that both SDKs share. `Item` is an entry of the SDK's history, and `Model` its type of model. */
export interface ChatOptions<Item, Model = unknown> extends CompactionOptions<Item> {
  /**
   * Puts the user's memories into each prompt, and learns the lasting facts of each answered turn with one more model call.
   * Default: false.
   */
  readonly memory?: boolean | ChatMemoryOptions<Model>;
  /** Returns the `metadata` of an answer for the page, as JSON. It runs as a step when the answer is complete. Default: none. */
  readonly messageMetadata?: (turn: AnsweredTurn) => unknown;
}

/** What an adapter needs in order to answer a turn. */
export interface TurnRun<Item, O> {
  readonly history: Item[];
  readonly message: ChatMessage;
  readonly ctx: AgentContext;
  readonly options: O;
  readonly hooks: TurnHooks;
  /** Undefined if no page follows the turn, so that nothing could answer a client tool. */
  readonly client: ClientTools | undefined;
}

/** What differs between SDKs. `Item` is an entry of the SDK's history, and `O` are the adapter's options. */
export interface ChatSdk<Item, O> {
  /** The validation rules of the adapter's own options. */
  readonly rules: Readonly<Record<string, OptionRule>>;
  readonly format: HistoryFormat<Item>;
  userItem(message: ChatMessage): Item;
  /** Runs the model on the history. `items` are appended to the history. */
  answer(
    run: TurnRun<Item, O>,
  ): Promise<Omit<AnsweredTurn, 'message'> & { readonly items: Item[]; readonly extractor: Extractor }>;
}

export interface Turn<Item> extends Pick<ChatMessage, 'messageId'> {
  readonly id: string;
  readonly items: Item[];
  /** A hash of the turn's user, if all earlier turns of the chat were theirs too. */
  readonly onlyUser?: string;
}

export async function answerTurn<Item, O extends DurableOptions>(
  sdk: ChatSdk<Item, O>,
  { chat, adapter: options }: { readonly chat: ChatOptions<Item>; readonly adapter: O },
  message: ChatMessage,
  stateCtx: AgentContext<Turn<Item>[]>,
): Promise<string> {
  const ctx = stateCtx as AgentContext;
  turnMessages.add(ctx.message);
  const turns = withMessage(stateCtx.state, ctx.message.id, message, sdk);
  const user = sha256Hex(JSON.stringify([message.chat, ctx.message.user ?? null])).slice(0, 16);
  const isOneUser = stateCtx.state.length === 0 || stateCtx.state.at(-1)!.onlyUser === user;
  if (isOneUser) turns.push({ ...turns.pop()!, onlyUser: user });
  // The files come first, so that a reader has the whole message when it reaches the text.
  for (const piece of toPieces(message.files ?? [])) void ctx.write(piece);
  void ctx.write({ type: 'user', text: message.text, ...(message.metadata !== undefined && { metadata: message.metadata }) });

  const memory = await TurnMemory.recall(ctx, chat.memory, message);
  const compaction = new Compaction(ctx, sdk.format, chat);
  const client = message.messageId === undefined || options.stream === false ? undefined : new ClientTools(ctx);
  const calledTools: string[] = [];
  const hooks: TurnHooks = {
    rewrite: (chunk) => [typeof chunk === 'string' ? chunk : (client?.rewrite(chunk) ?? chunk)],
    startTool: ({ name }) => void calledTools.push(name),
    callModel: (prompt, send) =>
      compaction.callModel(prompt as never, (sent) => send((memory?.withBackground(sent, sdk.format) ?? sent) as never)),
    describePrompt: () => ({
      background: memory?.background,
      isOneUser,
      isRewritten: compaction.hasCompacted || (message.unfinished ?? []).length > 0,
    }),
  };
  const uncompacted = turns.map(({ items }) => items);
  let history = await compaction.forPrompt(uncompacted);
  const newest = turns.length - 1;
  let text = REFUSED_TEXT;
  try {
    const { items, extractor, ...answer } = await sdk.answer({ history: history.flat(), message, ctx, options, hooks, client });
    // Convert the items to plain JSON, the form in which they are stored. The next turn's state then differs from the stored
    // state only by what that turn appends.
    history = history.with(newest, [...history[newest]!, ...(JSON.parse(JSON.stringify(items)) as Item[])]);
    ({ text } = answer);
    await writeMetadata(ctx, chat, { message, ...answer });
    await memory?.learn(`user: ${message.text}\nassistant: ${text}`, extractor, options);
  } catch (error) {
    const refusal = findRefusal(error);
    if (refusal === undefined) throw error;
    publishRefusal(ctx, refusal);
    // A refused message must not reach the model with the next one, not even in a summary, nor trip the guardrail again.
    // The guardrail may have objected to an unfinished turn, which it had not judged before, so those are left out too.
    const isUnjudged = (i: number): boolean => i === newest || !stateCtx.state.some(({ id }) => id === turns[i]!.id);
    if (refusal.stage === 'input') history = uncompacted.map((items, i) => (isUnjudged(i) ? [] : items));
    else history = history.with(newest, [...history[newest]!, sdk.format.item('assistant', refusalNote(calledTools))]);
  }

  const kept = await compaction.forState(history);
  if (compaction.hasCompacted) ctx.setAttributes({ compacted: true });
  const firstKept = Math.max(0, kept.findIndex((items) => items.length > 0) - EMPTY_TURNS_MAX);
  stateCtx.setState(turns.map((turn, i) => ({ ...turn, items: kept[i]! })).slice(firstKept));
  return text;
}

/** The stored turns, followed by those that were stopped or have failed since, and by the new message. */
function withMessage<Item, O>(
  stored: readonly Turn<Item>[],
  turnId: string,
  message: ChatMessage,
  sdk: ChatSdk<Item, O>,
): Turn<Item>[] {
  const turns = [...stored];
  const append = (id: string, { messageId, replaces }: Pick<ChatMessage, 'messageId' | 'replaces'>, items: Item[]): void => {
    // Find the turn to replace, or -1 for none. A retried dead letter replaces nothing: it is already in the history as an
    // unfinished turn, and must not remove the turns that followed it.
    const replacedIndex =
      replaces !== true || turns.some((turn) => turn.id === id) ? -1 : turns.findIndex((turn) => turn.messageId === messageId);
    if (replacedIndex >= 0) turns.length = replacedIndex;
    turns.push({ id, ...(messageId !== undefined && { messageId }), items });
  };
  for (const { id, exchange, ...identity } of message.unfinished ?? [])
    if (!turns.some((turn) => turn.id === id))
      append(
        id,
        identity,
        exchange ? [sdk.format.item('user', exchange.text), sdk.format.item('assistant', exchange.answer)] : [],
      );
  append(turnId, message, [sdk.userItem(message)]);
  return turns;
}

async function writeMetadata<Item>(ctx: AgentContext, { messageMetadata }: ChatOptions<Item>, turn: AnsweredTurn): Promise<void> {
  if (messageMetadata === undefined) return;
  await ctx.step('metadata', async () => {
    const metadata = JSON.stringify(await messageMetadata(turn)) as string | undefined;
    if (metadata !== undefined) await ctx.write({ type: 'message-metadata', messageMetadata: JSON.parse(metadata) as unknown });
  });
}
