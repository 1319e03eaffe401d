/** What passes between the connections to model servers and whoever decides which request goes where. No messages: all of it is in one process. */

export interface Ask {
  /** Callers take turns. */
  readonly caller: string;
  readonly model: string;
  /** Hashes of the prompt's blocks, each covering all before it. */
  readonly blocks: readonly number[];
  /** Answered word by word, not as a whole. */
  readonly isStream: boolean;
  /** KV-cache tokens to reserve for the prompt and the response. Default: 0. */
  readonly tokens?: number;
  /** Tokens that the prompt alone needs. A server with a smaller budget cannot take it. Default: 0. */
  readonly tokensMin?: number;
  /** The caller's weight in the KV-cache market. Default: 1. */
  readonly weight?: number;
  /** Credits that the caller offers for going first. Default: 0. */
  readonly bid?: number;
}

export type Step<A> =
  /** `held`: blocks that should be cached there. `price`: credits paid, if it won an auction. */
  | { readonly kind: 'send'; readonly ask: A; readonly server: number; readonly held: number; readonly price?: number }
  /** `full`: too many wait, and most of them are this caller's. `down`: nobody is left who could answer. */
  | { readonly kind: 'refuse'; readonly ask: A; readonly why: 'full' | 'down' }
  /** Its prompt exceeds `budget`, the largest KV-cache budget of the servers that have its model. */
  | { readonly kind: 'refuse'; readonly ask: A; readonly why: 'too-large'; readonly budget: number }
  /** This server is silent: end the request there, and say `failed`. */
  | { readonly kind: 'cut'; readonly ask: A; readonly server: number };

/**
 * `failed`: by an error of the server, or in the middle. `gone`: nobody is there. `busy`: the server refused it for now. `left`: the caller
 * went away.
 */
export type End = 'done' | 'failed' | 'gone' | 'busy' | 'left';

export interface ServerPicture {
  readonly state: 'up' | 'busy' | 'down';
  /** Requests in progress. */
  readonly running: number;
  /** Measured time to process one block of a prompt, in milliseconds. */
  readonly blockMs: number;
  /** Its KV-cache budget in tokens. Absent if it has none. */
  readonly kvBudget?: number;
  /** Tokens of that budget that requests in progress have reserved. */
  readonly kvReserved?: number;
}
