/** The points at which a chat's turn takes part in the model and tool calls of its run. */
import type { UiChunk } from './ui-chunks.ts';

/** The key of the hooks in an adapter's options. It is a symbol, because they are not a public option. */
export const TURN_HOOKS: unique symbol = Symbol('turn hooks');

export interface TurnHooks {
  /** Returns what to write to the stream in place of a chunk. */
  rewrite(chunk: string | UiChunk): readonly (string | UiChunk)[];
  /** Is told the name of each tool that is about to run, also on a replay. */
  onToolCall(name: string): void;
}

export interface WithTurnHooks {
  readonly [TURN_HOOKS]?: TurnHooks;
}
