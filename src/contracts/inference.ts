/** What passes between the connections to model servers and whoever decides which request goes where. No messages: all of it is in one process. */

export interface Ask {
  /** Callers take turns. */
  readonly caller: string;
  readonly model: string;
  /** Hashes of the prompt's blocks, each covering all before it. */
  readonly blocks: readonly number[];
  /** Answered word by word, not as a whole. */
  readonly isStream: boolean;
}

export type Step<A> =
  /** `held`: blocks that should be cached there. */
  | { readonly kind: 'send'; readonly ask: A; readonly server: number; readonly held: number }
  /** `full`: too many wait, and most of them are this caller's. `down`: nobody is left who could answer. */
  | { readonly kind: 'refuse'; readonly ask: A; readonly why: 'full' | 'down' }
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
}
