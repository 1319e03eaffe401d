/**
 * Keeps one approval from having two effects. Each attempt at an approved tool is marked in the step log before it starts, and
 * another one starts only if further markers show that this is safe. The markers are those of `ctx.patched`, which take no position
 * in the log.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import { errorMessage, sha256Hex, SkeinError, TimeoutError } from '../../core/kernel/index.ts';
import type { AgentContext, Step, StepOptions } from '../fleet/engine/definition/context.ts';
import type { Execution } from '../fleet/engine/execution/execution.ts';
import { warnOnce } from '../fleet/engine/execution/replay-check.ts';
import { runningStep } from '../fleet/engine/operations/step-runner.ts';
import { hasNotConnected, isResponseLost, isToolRetryable } from './retries.ts';
import { runServices } from '../fleet/engine/execution/context-services.ts';
import { hasUnmarkedAttempt } from '../../migrations/features/llm/unmarked-attempts.ts';

/** `unsent`: the attempt has sent nothing. `failed`: it threw an ordinary error. `keyed`: the tool reads its idempotency key. */
type Marker = `${'began' | 'unsent' | 'failed'} ${number}` | 'keyed';

interface GuardedCall {
  readonly name: string;
  readonly isApproved?: boolean;
}

/** Where the markers of a call are stored. */
interface Guard {
  readonly execution: Execution;
  readonly prefix: string;
}

/** Whether the call does not run again while the outcome of an attempt is unknown. */
export function runsOnce(
  ctx: Pick<AgentContext, 'message'>,
  call: GuardedCall,
  options: StepOptions,
  idempotencyKey: string,
): boolean {
  const guard = findGuard(ctx, call, options, idempotencyKey);
  return guard !== undefined && !guard.execution.log.patches.has(`${guard.prefix}keyed`);
}

/** It has no `cause`, from which it would count as an outage. */
export class UnknownOutcomeError extends SkeinError {
  override readonly name: string = 'UnknownOutcomeError';

  constructor(tool: string, problem: string) {
    super(
      'outcome-unknown',
      `The outcome of the tool ${tool} is unknown (${problem}). It may have taken effect, so check that before calling it again.`,
    );
  }
}

/** One attempt at a tool call. Create it inside the call's step. */
export class ToolAttempt {
  /** The step as the tool gets it. */
  readonly step: Step;
  readonly #ctx: Pick<AgentContext, 'message' | 'runtime'>;
  readonly #tool: string;
  readonly #hasOwnRetries: boolean;
  /** Set if the call must not run twice. */
  readonly #guard: Guard | undefined;
  #hasReadKey = false;

  constructor(
    ctx: Pick<AgentContext, 'message' | 'runtime'>,
    call: GuardedCall,
    options: StepOptions,
    { idempotencyKey, attempt, signal }: Step,
  ) {
    this.#ctx = ctx;
    this.#tool = call.name;
    this.#hasOwnRetries = hasOwnRetries(options);
    this.#guard = findGuard(ctx, call, options, idempotencyKey);

    const readKey = (): string => {
      if (!this.#hasReadKey && !this.#has('keyed')) void this.#mark('keyed');
      this.#hasReadKey = true;
      return idempotencyKey;
    };
    this.step = {
      get idempotencyKey() {
        return readKey();
      },
      attempt,
      signal,
    };
  }

  /** @throws UnknownOutcomeError if this attempt or an earlier one may have taken effect, and none may follow. */
  async run(tool: () => unknown): Promise<unknown> {
    if (this.#guard === undefined) return await this.#runUnguarded(tool);
    const { signal } = this.step;
    const number = await this.#begin();
    if (signal.aborted) await this.#mark(`unsent ${number}`);
    signal.throwIfAborted();

    const traffic = { hasSent: false };
    try {
      return await watchRequests(traffic, tool);
    } catch (error) {
      if (signal.aborted || error instanceof UnknownOutcomeError) throw error;
      if ((this.#hasReadKey || this.#has('keyed')) && isToolRetryable(error)) throw error;
      const isUnsent = hasNotConnected(error) && !traffic.hasSent;
      if (!isUnsent && isResponseLost(error)) throw new UnknownOutcomeError(this.#tool, errorMessage(error));
      await this.#mark(`${isUnsent ? 'unsent' : 'failed'} ${number}`);
      throw error;
    }
  }

  /** Returns the number of this attempt. Unlike `step.attempt`, it counts interrupted attempts, and never starts again. */
  async #begin(): Promise<number> {
    let last = 0;
    while (this.#has(`began ${last + 1}`)) last += 1;
    if (this.#has('keyed')) return last;

    // Once its error is stored, a step runs again only because a person has retried the dead letter.
    const hasStoredError = this.#guard!.execution.log.operations.get(runningStep()!.at)?.endedWith === 'error';
    const isSafe = last === 0 || this.#has(`unsent ${last}`) || (this.#has(`failed ${last}`) && hasStoredError);
    if (!isSafe) throw new UnknownOutcomeError(this.#tool, 'it timed out or was interrupted');
    if (hasUnmarkedAttempt(this.step, last)) throw new UnknownOutcomeError(this.#tool, 'its request failed');

    await this.#mark(`began ${last + 1}`);
    if (!this.#has(`began ${last + 1}`)) throw new Error(`The tool ${this.#tool} did not run, because its handler was stopped.`);
    return last + 1;
  }

  async #runUnguarded(tool: () => unknown): Promise<unknown> {
    const { signal } = this.step;
    const onAbort = (): void => {
      if (signal.reason instanceof TimeoutError) this.#warnOfRepeat();
    };
    signal.addEventListener('abort', onAbort);
    try {
      return await tool();
    } catch (error) {
      if (!signal.aborted && isToolRetryable(error)) this.#warnOfRepeat();
      throw error;
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }

  #warnOfRepeat(): void {
    if (this.#hasReadKey || this.#hasOwnRetries) return;
    warnOnce(
      this.#ctx.runtime,
      `the tool ${this.#tool} is retried without an idempotency key, so its effect may repeat: send currentStep().idempotencyKey ` +
        `with its request, or choose its attempts, as in toolSteps: { ${this.#tool}: { maxAttempts: 1 } }`,
    );
  }

  #has(marker: Marker): boolean {
    return this.#guard?.execution.log.patches.has(this.#guard.prefix + marker) === true;
  }

  async #mark(marker: Marker): Promise<void> {
    await this.#guard?.execution.send({ do: 'patch', name: this.#guard.prefix + marker });
  }
}

function findGuard(
  ctx: Pick<AgentContext, 'message'>,
  call: GuardedCall,
  options: StepOptions,
  idempotencyKey: string,
): Guard | undefined {
  const execution = runServices(ctx)?.execution;
  if (execution === undefined || call.isApproved !== true || (hasOwnRetries(options) && options.maxAttempts !== 1)) {
    return undefined;
  }
  return { execution, prefix: `skein: tool ${sha256Hex(idempotencyKey).slice(0, 16)} ` };
}

function hasOwnRetries({ maxAttempts, backoff, shouldRetry }: StepOptions): boolean {
  return (maxAttempts ?? backoff ?? shouldRetry) !== undefined;
}

interface Traffic {
  hasSent: boolean;
}

let watched: AsyncLocalStorage<Traffic> | undefined;

/** Notes whether the tool gets an HTTP request through, because the connection that is refused may not be its first. */
function watchRequests(traffic: Traffic, tool: () => unknown): unknown {
  if (watched === undefined) {
    watched = new AsyncLocalStorage();
    const senders = new WeakMap<object, Traffic | undefined>();
    for (const channel of ['undici:request:create', 'http.client.request.created']) {
      subscribe(channel, (event) => senders.set((event as { request: object }).request, watched!.getStore()));
    }
    for (const channel of ['undici:client:sendHeaders', 'http.client.response.finish']) {
      subscribe(channel, (event) => {
        const sender = senders.get((event as { request: object }).request);
        if (sender !== undefined) sender.hasSent = true;
      });
    }
  }
  return watched.run(traffic, tool);
}
