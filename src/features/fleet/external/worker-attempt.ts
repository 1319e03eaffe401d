/** One attempt at a message in a worker process: turns the worker's lines into calls of the agent's context, and answers them. */
import { describeValue, messageOf, NonDeterminismError, SkeinError } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { type AgentContext, keepAwaited, NonRetryableError, type SpendReport } from '../../flow/index.ts';
import { checkResult, contractAmong, emitFor, excerpt, finalIfInvalid, metadataOf, traceFor } from './answer.ts';

export const PROTOCOL_VERSION = 1;
const REQUESTS_MAX = 10_000; // unanswered, for one attempt

/** A line of the protocol. Only `type` and `id` have been checked. */
export type Line = Readonly<Record<string, unknown>> & { readonly type: string; readonly id: string };

export type Send = (type: string, fields: object) => void;

export class WorkerAttempt {
  /** Settles with what the handler returns or throws. */
  readonly outcome: PromiseWithResolvers<unknown> = Promise.withResolvers();
  readonly #who: string;
  readonly #ctx: AgentContext;
  readonly #calls: readonly Contract[];
  readonly #send: Send;
  readonly #unanswered = new Set<unknown>();
  /** The steps that the worker is running, by request. */
  readonly #steps = new Map<unknown, PromiseWithResolvers<unknown>>();
  /** The errors that requests were answered with. */
  readonly #errors = new Map<unknown, unknown>();
  #hasFailed = false;

  constructor(who: string, ctx: AgentContext, calls: readonly Contract[], send: Send) {
    this.#who = who;
    this.#ctx = ctx;
    this.#calls = calls;
    this.#send = send;
  }

  begin(data: unknown): void {
    const { now, state } = this.#ctx;
    this.#send('message', { protocol: PROTOCOL_VERSION, ...metadataOf(this.#ctx), now, state, data });
  }

  /** Throws if the line is invalid, which fails the attempt. */
  take(line: Line): void {
    if (this.#hasFailed && line.type !== 'spend') return;
    const ctx = this.#ctx;
    const { type, request } = line;
    if (type === 'done') this.outcome.resolve(checkResult(this.#who, line['result'], ctx));
    else if (type === 'error') this.outcome.reject(this.#errorOf(line));
    else if (type === 'emit') emitFor(this.#who, line['contract'], line['data'], ctx);
    else if (type === 'state') finalIfInvalid(() => ctx.setState(line['value'] ?? null));
    else if (type === 'spend') finalIfInvalid(() => ctx.spend(spendIn(line)));
    else if (type === 'learn') finalIfInvalid(() => ctx.learn(line['memory'] as string));
    else if (type === 'step-done') this.#endStep(request).resolve(line['value'] ?? null);
    else if (type === 'step-error') this.#endStep(request).reject(this.#errorOf({ ...line, request: undefined }));
    else this.#answer(line);
  }

  /** Fails the attempt and the steps that the worker has not finished. */
  fail(error: unknown): void {
    this.#hasFailed = true;
    this.outcome.reject(error);
    for (const step of this.#steps.values()) step.reject(error);
    this.#steps.clear();
  }

  #answer(line: Line): void {
    const { request } = line;
    const operation = this.#operationOf(line);
    if (!Number.isSafeInteger(request) || this.#unanswered.has(request))
      throw new NonRetryableError(`${this.#who} sent "${line.type}" without an unused integer in "request"`);
    if (this.#unanswered.add(request).size > REQUESTS_MAX)
      throw new NonRetryableError(`${this.#who} has more than ${REQUESTS_MAX} unanswered requests for one message`);
    const reply = (fields: object): void => {
      this.#unanswered.delete(request);
      this.#send('reply', { request, ...fields });
    };
    finalIfInvalid(operation).then(
      (value) => reply({ value: value ?? null }),
      (error: unknown) => {
        if (error instanceof NonDeterminismError) return this.fail(error);
        this.#errors.set(request, error);
        return reply({ error: { message: messageOf(error), code: error instanceof SkeinError ? error.code : 'error' } });
      },
    );
  }

  /** The context validates the arguments. */
  #operationOf({ type, request, name, ms, timeoutMs, contract, data, query, key }: Line): () => Promise<unknown> {
    const ctx = this.#ctx;
    switch (type) {
      case 'step':
        return () => ctx.step(name as string, ({ idempotencyKey }) => this.#runStep(request, idempotencyKey));
      case 'sleep':
        return () => ctx.sleep(ms as number);
      case 'signal':
        return () => keepAwaited(ctx.waitForSignal(name as string, timeoutMs == null ? {} : { timeoutMs: timeoutMs as number }));
      case 'call':
        return () =>
          ctx.call(contractAmong(this.#calls, contract, `${this.#who} called`, 'the option "calls" of worker()'), data);
      case 'flag':
        return () => ctx.flag(name as string, key == null ? {} : { key: key as string });
      case 'recall':
        return () => ctx.recall(query as string);
      default:
        throw new NonRetryableError(`${this.#who} sent a line of the unknown type ${describeValue(type)}`);
    }
  }

  #runStep(request: unknown, idempotencyKey: string): Promise<unknown> {
    const step = Promise.withResolvers<unknown>();
    this.#steps.set(request, step);
    this.#send('run', { request, idempotencyKey, ...traceFor(this.#ctx.message) });
    return step.promise;
  }

  #endStep(request: unknown): PromiseWithResolvers<unknown> {
    const step = this.#steps.get(request);
    if (step === undefined)
      throw new NonRetryableError(`${this.#who} ended request ${describeValue(request)}, which is no running step`);
    this.#steps.delete(request);
    return step;
  }

  /** A worker that passes on the error of a request fails with that very error, as a function would. */
  #errorOf({ request, message, retryable }: Line): unknown {
    if (this.#errors.has(request)) return this.#errors.get(request);
    const text = typeof message === 'string' && message !== '' ? excerpt(message) : `${this.#who} reported an error`;
    return retryable === false ? new NonRetryableError(text) : new Error(text);
  }
}

/** The context validates the values. */
function spendIn(line: Line): SpendReport {
  const fields = ['tokens', 'usd', 'inputTokens', 'outputTokens', 'model', 'provider'];
  return Object.fromEntries(fields.map((name) => [name, line[name] ?? undefined]));
}
