/**
 * The types that the model proxy's HTTP layer and its router exchange. Both run in one process, so
 * these are not message contracts.
 */

/** An inference request, as the router sees it. */
export interface InferenceRequest {
  /** Identifies the client for fair queueing. */
  readonly caller: string;
  readonly model: string;
  /**
   * The hashes of the fixed-size blocks into which the prompt is split. Each hash also covers all
   * earlier blocks.
   */
  readonly blocks: readonly number[];
  /** Whether the response is streamed. */
  readonly isStream: boolean;
  /**
   * Tokens to reserve for the prompt and the response in the server's KV cache, the memory that its
   * running requests share. Default: 0.
   */
  readonly tokens?: number;
  /**
   * Tokens that the prompt alone needs. A server with a smaller budget cannot take it. Default: 0.
   */
  readonly tokensMin?: number;
  /** The caller's weight when scarce KV cache is divided among waiting callers. Default: 1. */
  readonly weight?: number;
  /**
   * Credits that the caller offers in an auction for skipping the queue. Every caller has a
   * refilling allowance of credits. Default: 0.
   */
  readonly bid?: number;
}

/** An action that the router tells the HTTP layer to take for the request `ask`. */
export type Step<A> =
  /**
   * Forward it. `held`: the number of blocks probably cached on that server. `price`: the credits
   * paid, if it won an auction.
   */
  | {
      readonly kind: 'send';
      readonly ask: A;
      readonly server: number;
      readonly held: number;
      readonly price?: number;
    }
  /**
   * Reject it. `full`: the queue is full, and this caller has the most requests in it. `down`: no
   * server is left to try.
   */
  | { readonly kind: 'refuse'; readonly ask: A; readonly why: 'full' | 'down' }
  /**
   * Reject it: its prompt exceeds `budget`, the largest KV-cache budget of the servers that have
   * its model.
   */
  | { readonly kind: 'refuse'; readonly ask: A; readonly why: 'too-large'; readonly budget: number }
  /** The server has stopped responding. Abort the request there, and report it as `failed`. */
  | { readonly kind: 'cut'; readonly ask: A; readonly server: number };

/**
 * How a request ended at a server. `failed`: a server error or a broken response. `gone`: the
 * server is unreachable. `busy`: the server is overloaded. `left`: the caller disconnected.
 */
export type End = 'done' | 'failed' | 'gone' | 'busy' | 'left';

/** The current state of one model server. */
export interface ServerSnapshot {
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
