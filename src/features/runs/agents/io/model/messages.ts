/** The requests and responses between the model agent's loop and its provider. */
import type { ModelMessage } from 'ai';
import type { Tool } from './tools.ts';

export type { ModelMessage } from 'ai';

export interface ModelToolCall {
  readonly id: string;
  readonly tool: string;
  readonly input: unknown;
  /**
   * The validation error that the SDK has already reported to the model, or null if the call is
   * valid.
   */
  readonly wrong: string | null;
}

export interface TokenCounts {
  /** All input tokens, including those read from or written to a cache. */
  readonly input: number;
  readonly output: number;
  readonly cacheRead?: number;
  readonly cacheWrite?: number;
}

export type ModelResponse =
  | {
      readonly ok: true;
      readonly text: string;
      readonly reasoning?: string | undefined;
      readonly calls: readonly ModelToolCall[];
      /**
       * The finish reason: `stop`, `tool-calls`, `length`, `content-filter`, `error`, or `window`
       * if the context window is full.
       */
      readonly finish: string;
      readonly messages: readonly ModelMessage[];
      /** Null if the endpoint reported no usage. */
      readonly tokens: TokenCounts | null;
    }
  | {
      readonly ok: false;
      readonly what: string;
      readonly retryable: boolean;
      /** The HTTP status, if the endpoint rejected the request. */
      readonly status?: number;
      /** The retry delay that the endpoint requested. */
      readonly retryAfterMs: number | null;
      /**
       * Whether generation may have started and incurred unreported cost. False if the endpoint
       * rejected the request or was unreachable.
       */
      readonly begun: boolean;
    };

export interface ModelRequest {
  readonly instructions: string;
  readonly messages: readonly ModelMessage[];
  readonly tools: Readonly<Record<string, Pick<Tool, 'says' | 'input'>>>;
  readonly outputTokensMax?: number | undefined;
  /**
   * The request times out if its reply pauses for this long. Only `signal` limits the wait for the
   * first token.
   */
  readonly idleMs: number;
  readonly signal: AbortSignal;
}

export type AskModel = (request: ModelRequest) => Promise<ModelResponse>;
