/**
 * The handler of a chat agent: it appends the user's message to the history, lets the SDK answer,
 * and stores the new history.
 */
import { InvalidDataError, type OptionRule } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../../engine/definition/context.ts';
import { privateKey } from '../../engine/core/threads.ts';
import { endUser } from '../../engine/core/users.ts';
import { asFinal } from '../../engine/failures.ts';
import { markKeptTurns } from '../../../../migrations/features/fleet/llm/state-only-turns.ts';
import type { DurableOptions } from '../durable-calls.ts';
import { findRefusal } from '../refusal.ts';
import { toPieces } from './attachments.ts';
import { ClientTools } from './client-tools.ts';
import { Compaction, type CompactionOptions } from './compaction.ts';
import { adoptTurns, applyChange, type StoredMessage } from './earlier-turns.ts';
import { type FinishedMessage, FinishedMessages } from './finished-messages.ts';
import { type ChatMemoryOptions, type Extractor, TurnMemory } from './memory.ts';
import type { ChatMessage } from './message.ts';
import { publishRefusal, refusalNote, REFUSED_TEXT } from './refused-turn.ts';
import { RejectedTrials } from './rejected-trials.ts';
import { readSharedChat } from './shared-chats.ts';
import type { TurnHooks } from './turn-hooks.ts';
import { runState } from '../run-state.ts';
import { type ItemFactory, type Turn, userTag } from './model-view.ts';
import { questionId } from './turn-stream.ts';

/**
 * A turn that compaction has emptied keeps its ids, so that the user can still edit it. Only the
 * newest ones are kept.
 */
const EMPTY_TURNS_MAX = 1_000;

/** A turn that the model has answered. */
export interface AnsweredTurn {
  /** The user's message. */
  readonly message: ChatMessage;
  /** The text of the last model call. */
  readonly text: string;
  /** The tokens of all model calls of the turn, as the SDK reports them. */
  readonly usage: Readonly<
    Record<'inputTokens' | 'outputTokens' | 'totalTokens', number | undefined>
  >;
}

/**
 * The options of a chat agent that both SDKs share. `Item` is an entry of the SDK's history, and
 * `Model` its type of model.
 */
export interface ChatOptions<Item, Model = unknown> extends CompactionOptions<Item> {
  /**
   * Puts the user's memories into each prompt, and learns the lasting facts of each answered turn
   * with one more model call. Default: false.
   */
  readonly memory?: boolean | ChatMemoryOptions<Model>;
  /**
   * Returns the `metadata` of an answer for the page, as JSON. It runs as a step when the answer is
   * complete. Default: none.
   */
  readonly messageMetadata?: (turn: AnsweredTurn) => unknown;
  /**
   * With true, all users who name the same chat share one history. With false, each has their own.
   * Default: like false, but a stored chat that several users share is refused.
   */
  readonly group?: boolean;
  /**
   * As for a contract: a message that is sent again after a restore gives its tools the same
   * idempotency keys. Default: false.
   */
  readonly stableKeys?: boolean;
  /**
   * Receives each message of a user, and each answer when it has ended, for your own database. A
   * crash or a retry can repeat a call, so write by the message's id. Default: none.
   */
  readonly onMessage?: (finished: FinishedMessage) => unknown;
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

/**
 * What differs between SDKs. `Item` is an entry of the SDK's history, and `O` are the adapter's
 * options.
 */
export interface ChatSdk<Item, O> extends ItemFactory<Item> {
  /** The validation rules of the adapter's own options. */
  readonly rules: Readonly<Record<string, OptionRule>>;
  /** Runs the model on the history. `items` are appended to the history. */
  answer(
    run: TurnRun<Item, O>,
  ): Promise<
    Omit<AnsweredTurn, 'message'> & { readonly items: Item[]; readonly extractor: Extractor }
  >;
}

export async function answerTurn<Item, O extends DurableOptions>(
  sdk: ChatSdk<Item, O>,
  { chat, adapter: options }: { readonly chat: ChatOptions<Item>; readonly adapter: O },
  given: StoredMessage,
  stateCtx: AgentContext<Turn<Item>[]>,
): Promise<string> {
  const ctx = stateCtx as AgentContext;
  runState(ctx).isChatTurn = true;
  const { skeinThread: name, skeinChange: change, ...sent } = given;
  const sender = endUser(ctx.message);
  const user = userTag(given.chat, ctx.message.user);
  // In a group, another user may have used the key of this user's own chat before its first turn.
  const isForeign =
    chat.group === true &&
    name !== undefined &&
    (stateCtx.state.find(({ onlyUser }) => onlyUser)?.onlyUser ?? user) !== user;
  const state = isForeign ? [] : stateCtx.state;
  const last = state.at(-1);
  const isOneUser = last === undefined || last.onlyUser === user;
  const compaction = new Compaction(
    ctx,
    sdk.format,
    chat,
    new RejectedTrials(ctx, given.chat, last?.id),
  );
  // In a group, `forUser` passes on any key and any field. Only the application sends without a
  // user.
  if (chat.group === true && sender !== undefined) {
    const isOwnKey =
      name !== undefined && given.chat === privateKey(ctx.message.type, given.user ?? sender, name);
    const isPrivate =
      last?.isPrivate === true ||
      (last?.messageId !== undefined && /^[\da-f]{40}$/.test(given.chat));
    if (!isOwnKey && ((isPrivate && !isOneUser) || change !== undefined || name !== undefined)) {
      throw asFinal(
        new InvalidDataError(`the chat ${JSON.stringify(given.chat)} is not this user's`),
      );
    }
  }
  if (change !== undefined) {
    const changed = applyChange(ctx, state, given.chat, change, sdk);
    stateCtx.setState(
      withItems(changed, await compaction.forState(changed.map(({ items }) => items))),
    );
    return '';
  }
  const thread = await readSharedChat<Item>(ctx, given, {
    group: chat.group,
    hasTurns: state.length > 0,
  });
  // The application gets the `chat` that was sent, which for a page is the key.
  const named = name === undefined || sent.messageId !== undefined ? sent : { ...sent, chat: name };
  const message: ChatMessage =
    sender === undefined ? named : { ...named, user: named.user || sender };
  // The files come first, so that a reader has the whole message when it reaches the text.
  for (const piece of toPieces(message.files ?? [])) void ctx.write(piece);
  void ctx.write({
    type: 'user',
    text: message.text,
    ...(message.metadata !== undefined && { metadata: message.metadata }),
  });

  const finished = new FinishedMessages(ctx, given, chat.onMessage);
  await finished.begin();
  const copied =
    name === undefined
      ? []
      : await adoptTurns(ctx, state, { name, thread }, sdk, chat.compact !== undefined);
  const stored = [...state, ...copied];
  let turns = withMessage(stored, ctx.message.id, message, sdk);
  const adopted = copied.at(-1)?.id ?? last?.adopted;
  turns.push({
    ...turns.pop()!,
    ...(isOneUser && { onlyUser: user }),
    ...(name !== undefined && { isPrivate: true }),
    ...(adopted !== undefined && { adopted }),
  });

  const memory = await TurnMemory.recall(ctx, chat.memory, message.text);
  const client =
    message.messageId === undefined || options.stream === false ? undefined : new ClientTools(ctx);
  const calledTools: string[] = [];
  const hooks: TurnHooks = {
    rewrite: (chunk) => [typeof chunk === 'string' ? chunk : (client?.rewrite(chunk) ?? chunk)],
    startTool: (tool) => void calledTools.push(tool.name),
    callModel: (prompt, send) =>
      compaction.callModel(prompt as never, (shortened) =>
        send((memory?.withBackground(shortened, sdk.format) ?? shortened) as never),
      ),
    describePrompt: () => ({
      background: memory?.background,
      isOneUser,
      isRewritten:
        compaction.hasCompacted ||
        copied.length > 0 ||
        last?.id.startsWith('import-') === true ||
        (message.unfinished ?? []).length > 0,
    }),
  };
  const uncompacted = turns.map(({ items }) => items);
  let history = await compaction.forPrompt(uncompacted);
  const newest = turns.length - 1;
  let text = REFUSED_TEXT;
  try {
    const { items, extractor, ...answer } = await sdk.answer({
      history: history.flat(),
      message,
      ctx,
      options,
      hooks,
      client,
    });
    // Convert the items to plain JSON, the form in which they are stored. The next turn's state
    // then differs from the stored state only by what that turn appends.
    history = history.with(newest, [
      ...history[newest]!,
      ...(JSON.parse(JSON.stringify(items)) as Item[]),
    ]);
    ({ text } = answer);
    if (options.stream === false && ctx.patched('skein: whole answer')) void ctx.write(text);
    await writeMetadata(ctx, chat, { message, ...answer });
    turns =
      (await memory?.learn(
        `user: ${message.text}\nassistant: ${text}`,
        extractor,
        options,
        turns,
      )) ?? turns;
  } catch (error) {
    const refusal = findRefusal(error);
    if (refusal === undefined) {
      await finished.fail();
      throw error;
    }
    publishRefusal(ctx, refusal);
    // A refused message must not reach the model with the next one, not even in a summary, nor trip
    // the guardrail again. The guardrail may have objected to an unfinished turn, which it had not
    // judged before, so those are left out too.
    const isUnjudged = (i: number): boolean =>
      i === newest || !stored.some(({ id }) => id === turns[i]!.id);
    if (refusal.stage === 'input') {
      history = uncompacted.map((items, i) => (isUnjudged(i) ? [] : items));
    } else {
      history = history.with(newest, [
        ...history[newest]!,
        sdk.format.item('assistant', refusalNote(calledTools)),
      ]);
    }
  }

  const kept = await compaction.forState(history);
  if (compaction.hasCompacted) ctx.setAttributes({ compacted: true });
  const isShortened =
    compaction.hasCompacted ||
    [message, ...(message.unfinished ?? [])].some(({ replaces }) => replaces);
  const mustSave = isShortened && (isOneUser || message.messageId !== undefined);
  const next = markKeptTurns(ctx, { stored, turns, isPrivate: name !== undefined, mustSave });
  await finished.complete();
  stateCtx.setState(withItems(next, kept));
  return text;
}

function withItems<Item>(turns: readonly Turn<Item>[], kept: readonly Item[][]): Turn<Item>[] {
  const firstKept = Math.max(0, kept.findIndex((items) => items.length > 0) - EMPTY_TURNS_MAX);
  return turns.map((turn, i) => ({ ...turn, items: kept[i]! })).slice(firstKept);
}

/**
 * The stored turns, followed by those that were stopped or have failed since, and by the new
 * message.
 */
function withMessage<Item, O>(
  stored: readonly Turn<Item>[],
  turnId: string,
  message: ChatMessage,
  sdk: ChatSdk<Item, O>,
): Turn<Item>[] {
  const turns = [...stored];
  const append = (
    id: string,
    { messageId, replaces }: Pick<ChatMessage, 'messageId' | 'replaces'>,
    items: Item[],
  ): void => {
    // Find the turn to replace, or -1 for none. A retried dead letter replaces nothing: it is
    // already in the history as an unfinished turn, and must not remove the turns that followed it.
    const replacedIndex =
      replaces !== true || turns.some((turn) => turn.id === id)
        ? -1
        : turns.findIndex((turn) => questionId(turn) === messageId);
    if (replacedIndex >= 0) turns.length = replacedIndex;
    turns.push({ id, ...(messageId !== undefined && { messageId }), items });
  };
  for (const { id, exchange, ...identity } of message.unfinished ?? []) {
    if (!turns.some((turn) => turn.id === id)) {
      append(
        id,
        identity,
        exchange
          ? [sdk.format.item('user', exchange.text), sdk.format.item('assistant', exchange.answer)]
          : [],
      );
    }
  }
  append(turnId, message, [sdk.userItem(message)]);
  return turns;
}

async function writeMetadata<Item>(
  ctx: AgentContext,
  { messageMetadata }: ChatOptions<Item>,
  turn: AnsweredTurn,
): Promise<void> {
  if (messageMetadata === undefined) return;
  await ctx.step('metadata', async () => {
    const metadata = JSON.stringify(await messageMetadata(turn)) as string | undefined;
    if (metadata !== undefined) {
      await ctx.write({
        type: 'message-metadata',
        messageMetadata: JSON.parse(metadata) as unknown,
      });
    }
  });
}
