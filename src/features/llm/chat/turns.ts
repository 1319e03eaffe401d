/**
 * Defines a chat agent, independently of the model SDK. Each message is one turn, and the history is the agent's state for the
 * chat's ordering key.
 */
import { Type } from 'typebox';
import { checkArgument, checkOptions, InvalidOptionError, is, type OptionRule } from '../../../core/kernel/index.ts';
import { type Contract, defineContract } from '../../../core/protocol/index.ts';
import type { AgentContext } from '../../flow/context.ts';
import { type Agent, agent, type AgentOptions } from '../../flow/open.ts';
import type { DurableOptions } from '../durable-calls.ts';
import { findRefusal } from '../refusal.ts';
import { publishRefusal, refusalNote, REFUSED_TEXT } from './refused-turn.ts';
import { TURN_HOOKS, type TurnHooks } from './turn-hooks.ts';

// High defaults, because a turn mostly waits for its model. `waitingMax` limits the queued and running turns together.
const LIMITS = { concurrency: 1_024, waitingMax: 4_096 };

/** One message to a chat agent. */
export interface ChatMessage {
  /** The conversation, which is the ordering key. */
  readonly chat: string;
  /** What the user says. */
  readonly text: string;
  /** The id of the user, whose memory the turn uses. `chatHandler` sets it to what its `user` function returned. */
  readonly user?: string;
  /** @internal The page's id of the user's message. */
  readonly messageId?: string;
  /**
   * @internal Set when the user edits or regenerates a message. This turn then replaces the earlier turn with the same
   * `messageId`, and all turns after that.
   */
  readonly replaces?: boolean;
  /** @internal Earlier turns that were stopped or have failed. They committed no state, so this turn adds them to the history. */
  readonly unfinished?: readonly UnfinishedTurn[];
}

export interface UnfinishedTurn extends Pick<ChatMessage, 'messageId' | 'replaces'> {
  readonly id: string;
  /** The user's text and a summary of the answer. Absent if the turn is left out of the model's history. */
  readonly exchange?: { readonly text: string; readonly answer: string };
}

/** An agent that holds conversations. */
export interface ChatAgent extends Agent {
  /** The contract that it offers. The result is the text of its last model call. */
  readonly contract: Contract<ChatMessage, string>;
}

const AGENT_OPTIONS = [
  'budget',
  'concurrency',
  'rateLimit',
  'perKey',
  'waitingMax',
  'breaker',
  'scopes',
  'placement',
  'slo',
] as const;

/** The options of `agent` that a chat agent takes. `concurrency` defaults to 1,024, and `waitingMax` to 4,096. */
export type ChatLimits = Pick<
  AgentOptions<[], null>,
  'budget' | 'concurrency' | 'rateLimit' | 'perKey' | 'waitingMax' | 'breaker' | 'scopes' | 'placement' | 'slo'
>;

/** A value, or a function that makes it for each run of a turn's handler. */
export type PerTurn<T> = T | ((message: ChatMessage, ctx: AgentContext) => T | Promise<T>);

/** What differs between SDKs. `Item` is an entry of the SDK's history, and `O` are the adapter's options. */
export interface ChatSdk<Item, O> {
  /** The validation rules of the adapter's own options. */
  readonly rules: Readonly<Record<string, OptionRule>>;
  item(role: 'user' | 'assistant', text: string): Item;
  /** Runs the model on the history. Returns the final text, and the items to append to the history. */
  answer(history: Item[], message: ChatMessage, ctx: AgentContext, options: O): Promise<{ text: string; items: Item[] }>;
}

interface Turn<Item> extends Pick<ChatMessage, 'messageId'> {
  readonly id: string;
  readonly items: readonly Item[];
}

export function chatContract(name: string): Contract<ChatMessage, string> {
  const identity = { messageId: Type.Optional(Type.String()), replaces: Type.Optional(Type.Boolean()) };
  const exchange = Type.Optional(Type.Object({ text: Type.String(), answer: Type.String() }));
  const schema = Type.Object({
    chat: Type.String({ minLength: 1, maxLength: 200 }),
    text: Type.String({ minLength: 1 }),
    user: Type.Optional(Type.String()),
    ...identity,
    unfinished: Type.Optional(Type.Array(Type.Object({ id: Type.String(), ...identity, exchange }))),
  });
  return defineContract(name, schema, { orderingKey: 'chat', user: 'user', result: Type.String() });
}

/** Defines the agent. Its handler appends the user's message to the history, lets the SDK answer, and stores the new history. */
export function defineChat<Item, O extends DurableOptions>(
  name: string,
  options: O & ChatLimits,
  sdk: ChatSdk<Item, O>,
): ChatAgent {
  checkArgument('chatAgent', 'name', name, is.matching(/^[a-z][a-z0-9-]*$/, 'lower-case letters, digits and hyphens'));
  const owner = `chat agent ${name}`;
  checkOptions(owner, options, { ...sdk.rules, ...Object.fromEntries(AGENT_OPTIONS.map((key) => [key, is.anything])) });
  if ((options.budget?.usd ?? options.perKey?.budget?.usd) !== undefined && options.price === undefined)
    throw new InvalidOptionError(
      `${owner}: a budget in dollars needs "price", such as { inputPerMillion: 3, outputPerMillion: 15 }`,
    );
  // Split the options into those for `agent` and those for the SDK adapter.
  const { limits = [], own: adapterOptions = [] } = Object.groupBy(Object.entries(options), ([key]) =>
    key in sdk.rules ? 'own' : 'limits',
  );
  const contract = chatContract(name);
  const definition = { ...LIMITS, ...Object.fromEntries(limits), offers: [contract], state: [] as Turn<Item>[] };

  const defined = agent(name, definition, async (message, ctx) => {
    const turns = [...ctx.state];
    const appendTurn = (
      id: string,
      { messageId, replaces }: Pick<ChatMessage, 'messageId' | 'replaces'>,
      items: Item[],
    ): void => {
      // Find the turn to replace, or -1 for none. A retried dead letter replaces nothing: it is already in the history as an
      // unfinished turn, and must not remove the turns that followed it.
      const replacedIndex =
        replaces !== true || turns.some((turn) => turn.id === id) ? -1 : turns.findIndex((turn) => turn.messageId === messageId);
      if (replacedIndex >= 0) turns.length = replacedIndex;
      turns.push({ id, ...(messageId !== undefined && { messageId }), items });
    };
    for (const { id, exchange, ...identity } of message.unfinished ?? [])
      if (!turns.some((turn) => turn.id === id))
        appendTurn(id, identity, exchange ? [sdk.item('user', exchange.text), sdk.item('assistant', exchange.answer)] : []);
    const items = [sdk.item('user', message.text)];
    appendTurn(ctx.message.id, message, items);
    void ctx.write({ type: 'user', text: message.text });
    const history = turns.flatMap((turn) => turn.items);
    const calledTools: string[] = [];
    const hooks: TurnHooks = { rewrite: (chunk) => [chunk], onToolCall: (tool) => void calledTools.push(tool) };
    const runOptions = { ...(Object.fromEntries(adapterOptions) as O), [TURN_HOOKS]: hooks };
    let text = REFUSED_TEXT;
    try {
      const answer = await sdk.answer(history, message, ctx as AgentContext, runOptions);
      // Convert the items to plain JSON, the form in which they are stored. The next turn's state then differs from the stored
      // state only by what that turn appends.
      items.push(...(JSON.parse(JSON.stringify(answer.items)) as Item[]));
      ({ text } = answer);
    } catch (error) {
      const refusal = findRefusal(error);
      if (refusal === undefined) throw error;
      publishRefusal(ctx as AgentContext, refusal);
      // A refused message must not reach the model with the next one, nor trip the guardrail in every later turn.
      if (refusal.stage === 'input') items.length = 0;
      else items.push(sdk.item('assistant', refusalNote(calledTools)));
    }
    ctx.setState(turns);
    return text;
  });
  return { ...defined, contract };
}
