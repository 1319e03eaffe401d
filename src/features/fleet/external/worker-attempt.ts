/**
 * Drives one attempt at a message in a worker, an external process that speaks a JSON-lines
 * protocol. It processes the worker's lines in order. A line is either a notification (`emit`,
 * `done`, ...) or a request (`step`, `sleep`, `call`, ...). A request starts the corresponding
 * *operation* on the handler's context, and is answered with a `reply` line.
 *
 * The flow engine *suspends* an attempt that is only waiting, and later replays it. A replay must
 * match each operation with its stored result, either by its position in the handler or by its
 * name. The worker marks a request as `sequential` to choose matching by position.
 *
 * A *concurrent* worker keeps running other branches of its handler while it has unanswered
 * requests.
 */
import { describeValue, NonDeterminismError } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { runServices } from '../engine/execution/context-services.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import type { AgentContext } from '../engine/index.ts';
import {
  checkResult,
  emitOutput,
  withNonRetryableValidation,
  attemptMetadata,
  parseAnswer,
  requestSignature,
  type SignatureRequest,
} from './answer.ts';
import {
  describeError,
  type Line,
  pickFields,
  PROTOCOL_REVISION,
  PROTOCOL_VERSION,
  reportedError,
  type Send,
} from './worker-line.ts';
import { type StartRequest, requestTable } from './worker-requests.ts';
import { WorkerSteps } from './worker-steps.ts';

const REQUESTS_MAX = 10_000; // the most unanswered requests of one attempt
/** The line types that still apply after the attempt has ended. */
const ACCEPTED_AFTER_END: ReadonlySet<string> = new Set([
  'spend',
  'step-done',
  'step-error',
  'timeout-verdict',
]);

export class WorkerAttempt {
  readonly #label: string;
  readonly #ctx: AgentContext;
  readonly #send: Send;
  readonly #steps: WorkerSteps;
  readonly #requests: ReadonlyMap<string, StartRequest>;
  readonly #inbox: Line[] = [];
  /** The sequential requests of a concurrent worker, which start together at its next `flush`. */
  readonly #unflushed: Line[] = [];
  readonly #unanswered = new Set<unknown>();
  /** The errors that requests were answered with, by request number. */
  readonly #errors = new Map<unknown, unknown>();
  #outcome: { readonly result: unknown } | { readonly error: unknown } | null = null;
  #signed: Parameters<SignatureRequest['accept']>[1] = null;
  #wake: (() => void) | null = null;
  /**
   * Whether the worker has declared itself concurrent. Such a worker sends `idle` once all its
   * branches are blocked on replies.
   */
  #isConcurrent = false;
  #repliesSent = 0;
  /** Allows the attempt to be suspended again. Null unless `#preventSuspension` is in effect. */
  #allowSuspension: (() => void) | null = null;

  constructor(label: string, ctx: AgentContext, calls: readonly Contract[], send: Send) {
    this.#label = label;
    this.#ctx = ctx;
    this.#send = send;
    this.#steps = new WorkerSteps(label, ctx, send);
    this.#requests = requestTable(label, ctx, calls, this.#steps);
  }

  /**
   * Whether a step that has timed out is still running in the worker, and may yet report its cost.
   */
  get hasAbortedSteps(): boolean {
    return this.#steps.hasAborted;
  }

  /**
   * Sends the message to the worker, and settles with what the worker's handler returns or throws.
   *
   * The engine chooses how to match an operation by where it starts. An operation is matched by
   * position if it starts in code that the handler directly awaits, such as this method, and
   * otherwise by name. Sequential requests are therefore started in this method's loop, and all
   * other requests from a callback.
   */
  async run(data: unknown): Promise<unknown> {
    const { now, state } = this.#ctx;
    const services = runServices(this.#ctx);
    if (services !== undefined) services.execution.isRelayed = true;
    const signature = requestSignature(data, this.#ctx, true);
    this.#send('message', {
      protocol: PROTOCOL_VERSION,
      revision: PROTOCOL_REVISION,
      ...attemptMetadata(this.#ctx),
      ...signature?.fields,
      now,
      state,
      data,
    });
    while (this.#outcome === null) {
      const line = this.#inbox.shift();
      let pause: Promise<void> | undefined;
      if (line === undefined) pause = new Promise((resolve) => (this.#wake = resolve));
      else this.#guard(() => this.#apply(line) || (pause = this.#accept(line)));
      if (pause !== undefined) await pause;
    }
    if ('error' in this.#outcome) throw this.#outcome.error;
    await signature?.accept(this.#label, this.#signed);
    return this.#outcome.result;
  }

  receive(line: Line): void {
    if (this.#outcome === null) this.#inbox.push(line);
    else if (ACCEPTED_AFTER_END.has(line.type)) this.#guard(() => this.#apply(line));
    this.#wake?.();
  }

  /** Fails the attempt and the steps that the worker has not finished. */
  fail(error: unknown): void {
    this.#finish({ error });
    this.#steps.fail(error);
  }

  #finish(end: { readonly result: unknown } | { readonly error: unknown }): void {
    this.#outcome ??= end;
    for (const line of this.#inbox.splice(0)) this.receive(line);
    this.#allowSuspension?.();
    this.#wake?.();
  }

  /** Runs `act`, and fails the attempt if it throws, as it does for an invalid line. */
  #guard(act: () => unknown): void {
    try {
      withNonRetryableValidation(act);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Applies a notification. Returns false if the line is a request instead. */
  #apply(line: Line): boolean {
    const ctx = this.#ctx;
    const { type, request } = line;
    if (type === 'done') {
      this.#finish({ result: checkResult(this.#label, this.#readResult(line), ctx) });
    }
    // A worker that rethrows the error of a request fails with that same error, as an in-process
    // handler would.
    else if (type === 'error') {
      this.fail(
        this.#errors.has(request) ? this.#errors.get(request) : reportedError(this.#label, line),
      );
    } else if (type === 'emit') {
      emitOutput(this.#label, line['contract'], line['data'], ctx);
    } else if (type === 'state') {
      ctx.setState(line['value'] ?? null);
    } else if (type === 'spend') {
      this.#spend(line);
    } else if (type === 'learn') {
      ctx.learn(line['memory'] as string);
    } else if (type === 'step-done') {
      this.#steps.end(line).outcome.resolve(line['value'] ?? null);
    } else if (type === 'step-error') {
      this.#steps.end(line).outcome.reject(reportedError(this.#label, line));
    } else if (type === 'timeout-verdict') {
      this.#steps.judge(line);
    } else if (type === 'concurrent') {
      this.#isConcurrent = true;
    } else if (type === 'flush') {
      for (const one of this.#unflushed.splice(0)) this.#startRequest(one);
    } else if (type === 'idle') {
      this.#handleIdle(line['replies']);
    } else {
      return false;
    }
    return true;
  }

  /** A signed result comes as JSON text, because the signature covers exact bytes. */
  #readResult({ result, json, signed }: Line): unknown {
    if (signed == null) return result;
    if (typeof json !== 'string' || !json.isWellFormed()) {
      throw new NonRetryableError(
        `${this.#label} sent "signed" without the result's JSON text in "json"`,
      );
    }
    const value = parseAnswer(this.#label, Buffer.from(json));
    this.#signed = { presented: signed, json, value: value ?? null };
    return value;
  }

  #spend(line: Line): void {
    const spend = (): void =>
      this.#ctx.spend(
        pickFields(line, 'tokens', 'usd', 'inputTokens', 'outputTokens', 'model', 'provider'),
      );
    // If the line belongs to a running step, report the cost in that step's async context, so that
    // it is attributed to the step.
    const run = this.#steps.find(line);
    if (run == null) spend();
    else run.within(spend);
  }

  /**
   * Validates a request and schedules it:
   * - A sequential request of a concurrent worker waits for the next `flush`.
   * - Any other sequential request starts now.
   * - A request that is not sequential starts from a callback. The returned promise resolves once
   *   it has started.
   */
  #accept(line: Line): Promise<void> | undefined {
    const { request } = line;
    if (!this.#requests.has(line.type)) {
      throw new NonRetryableError(
        `${this.#label} sent a line of the unknown type ${describeValue(line.type)}`,
      );
    }
    if (!Number.isSafeInteger(request) || this.#unanswered.has(request)) {
      throw new NonRetryableError(
        `${this.#label} sent "${line.type}" without an unused integer in "request"`,
      );
    }
    if (this.#unanswered.add(request).size > REQUESTS_MAX) {
      throw new NonRetryableError(
        `${this.#label} has more than ${REQUESTS_MAX} unanswered requests for one message`,
      );
    }
    this.#preventSuspension();
    if (line['sequential'] === true && this.#isConcurrent) {
      this.#unflushed.push(line);
    } else if (line['sequential'] === true) {
      this.#startRequest(line);
    } else {
      return new Promise((resolve) => {
        // The engine matches only the first operation in a turn of the event loop by name, so each
        // request of a concurrent worker gets its own turn.
        (this.#isConcurrent ? setImmediate : queueMicrotask)(() => {
          if (this.#outcome === null) this.#guard(() => this.#startRequest(line));
          resolve();
        });
      });
    }
    return undefined;
  }

  #startRequest(line: Line): void {
    const { request } = line;
    const reply = (fields: object): void => {
      this.#unanswered.delete(request);
      this.#repliesSent += 1;
      this.#preventSuspension();
      this.#send('reply', { request, ...fields });
    };
    this.#requests.get(line.type)!(line).then(
      (value) => reply({ value: value ?? null }),
      (error: unknown) => {
        if (error instanceof NonDeterminismError) return this.fail(error);
        this.#errors.set(request, error);
        return reply({ error: describeError(error) });
      },
    );
  }

  /**
   * Keeps the attempt from being suspended until the worker reports `idle`. Otherwise the engine
   * would suspend the attempt as soon as one branch of the worker waits, even though another
   * branch's next request is still in transit.
   */
  #preventSuspension(): void {
    if (this.#isConcurrent && this.#allowSuspension === null && this.#outcome === null) {
      void this.#ctx.busy(new Promise<void>((resolve) => (this.#allowSuspension = resolve)));
    }
  }

  /**
   * Handles `idle` by allowing suspension again. `replies` is the number of replies that the worker
   * had received. If more have been sent, the worker is about to continue, and the line is ignored.
   */
  #handleIdle(replies: unknown): void {
    if (replies !== this.#repliesSent) return;
    this.#allowSuspension?.();
    this.#allowSuspension = null;
  }
}
