/**
 * Tracks the callbacks (`ctx.callback`) of one attempt in an external worker process. The worker
 * creates a callback with one request, and waits for its result with another.
 */
import { describeValue, errorMessage } from '../../../core/kernel/index.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/index.ts';
import { type Line, pickFields } from './worker-line.ts';

export class WorkerCallbacks {
  readonly #label: string;
  readonly #ctx: AgentContext;
  /** The pending results, by callback token. */
  readonly #results = new Map<unknown, Promise<unknown>>();

  constructor(label: string, ctx: AgentContext) {
    this.#label = label;
    this.#ctx = ctx;
  }

  async create(line: Line): Promise<object> {
    const callback = await this.#ctx.callback(pickFields(line, 'timeoutMs'));
    const { token } = callback;
    this.#results.set(token, callback.result);
    try {
      return { token, url: callback.url };
    } catch (error) {
      // No public URL is configured; the token suffices if the application serves its own route.
      return { token, url: null, urlProblem: errorMessage(error) };
    }
  }

  result({ token }: Line): Promise<unknown> {
    const result = this.#results.get(token);
    if (result !== undefined) return result;
    throw new NonRetryableError(
      `${this.#label} waits for the callback ${describeValue(token)}, which this attempt has not made`,
    );
  }
}
