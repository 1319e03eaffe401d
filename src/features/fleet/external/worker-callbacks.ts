/** The callbacks of one attempt in a worker, which asks for their address and their result in separate requests. */
import { describeValue, messageOf } from '../../../core/kernel/index.ts';
import { keepAwaited } from '../../flow/promise-graph.ts';
import { NonRetryableError } from '../../flow/open.ts';
import type { AgentContext } from '../../flow/index.ts';
import { type Line, pickFields } from './worker-line.ts';

export class WorkerCallbacks {
  readonly #who: string;
  readonly #ctx: AgentContext;
  /** By token. */
  readonly #results = new Map<unknown, Promise<unknown>>();

  constructor(who: string, ctx: AgentContext) {
    this.#who = who;
    this.#ctx = ctx;
  }

  async create(line: Line): Promise<object> {
    const made = await this.#ctx.callback(pickFields(line, 'timeoutMs'));
    const { token } = made;
    this.#results.set(token, keepAwaited(made.result));
    try {
      return { token, url: made.url };
    } catch (error) {
      return { token, url: null, urlProblem: messageOf(error) }; // the token is enough for an application's own route
    }
  }

  result({ token }: Line): Promise<unknown> {
    const result = this.#results.get(token);
    if (result !== undefined) return result;
    throw new NonRetryableError(`${this.#who} waits for the callback ${describeValue(token)}, which this attempt has not made`);
  }
}
