/** The points at which a chat's turn takes part in the model and tool calls of its run. */
import type { ChatPrompt } from '../prompt-log.ts';
import type { UiChunk } from './ui-chunks.ts';

/**
 * The key of the hooks in an adapter's options. It is a symbol, because they are not a public
 * option.
 */
export const TURN_HOOKS: unique symbol = Symbol('turn hooks');

export interface TurnHooks {
  /** Set if no text may be written before the guardrails have passed the answer. */
  readonly holdsText?: true;
  /** Returns what to write to the stream in place of a chunk. */
  readonly rewrite: (chunk: string | UiChunk) => readonly (string | UiChunk)[];
  /**
   * Is called for each tool call that is about to run, also on a replay. It may return a function
   * to run in place of the tool.
   */
  readonly startTool: (call: {
    readonly id: string;
    readonly name: string;
  }) => (() => unknown) | undefined;
  /**
   * Calls the model through `send`, with a prompt that may be compacted. It calls again if the
   * prompt was still too long.
   */
  readonly callModel: <Item, R>(prompt: Item[], send: (prompt: Item[]) => Promise<R>) => Promise<R>;
  /** Describes the prompt that is being sent, for its record in the journal. */
  readonly describePrompt: () => ChatPrompt | undefined;
}

export interface WithTurnHooks {
  readonly [TURN_HOOKS]?: TurnHooks;
}

/** Adds the hooks of `source` to options that were copied from it by their names. */
export function withHooksOf<O extends object>(source: object, options: O): O {
  return { ...options, [TURN_HOOKS]: (source as WithTurnHooks)[TURN_HOOKS] };
}
