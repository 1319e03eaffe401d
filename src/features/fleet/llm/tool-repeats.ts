/**
 * Keeps one tool call from having two effects. Each attempt at a tool is marked in the step log
 * before it starts, and another one starts only if further markers show that this is safe. The
 * markers are those of `ctx.patched`, which take no position in the log.
 */
import { errorMessage, sha256Hex, SkeinError } from '../../../core/kernel/index.ts';
import type { AgentContext, Step, StepOptions } from '../engine/definition/context.ts';
import type { Execution } from '../engine/execution/execution.ts';
import { runningStep } from '../engine/operations/step-runner.ts';
import { isResponseLost, isToolRetryable } from './retries.ts';
import { noTraffic, type Traffic, watchRequests } from './tool-requests.ts';
import { runServices } from '../engine/execution/context-services.ts';
import { hasUnmarkedAttempt } from '../../../migrations/features/fleet/llm/unmarked-attempts.ts';

/**
 * `unsent`: the attempt has had no effect. `failed`: it threw an ordinary error. `keyed`: the tool
 * reads its idempotency key.
 */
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
  options: StepOptions,
  idempotencyKey: string,
): boolean {
  const guard = findGuard(ctx, options, idempotencyKey);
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
  readonly #tool: string;
  readonly #isApproved: boolean;
  /** Set if the call must not run twice. */
  readonly #guard: Guard | undefined;
  #hasReadKey = false;

  constructor(
    ctx: Pick<AgentContext, 'message'>,
    call: GuardedCall,
    options: StepOptions,
    { idempotencyKey, attempt, signal }: Step,
  ) {
    this.#tool = call.name;
    this.#isApproved = call.isApproved === true;
    this.#guard = findGuard(ctx, options, idempotencyKey);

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

  /**
   * @throws UnknownOutcomeError if this attempt or an earlier one may have taken effect, and none
   *   may follow.
   */
  async run(tool: () => unknown): Promise<unknown> {
    const traffic = noTraffic();
    if (this.#guard === undefined) return await watchRequests(traffic, tool);
    const { signal } = this.step;
    const number = await this.#begin();
    if (signal.aborted) await this.#mark(`unsent ${number}`);
    signal.throwIfAborted();

    try {
      return await watchRequests(traffic, tool);
    } catch (error) {
      if (signal.aborted || error instanceof UnknownOutcomeError) throw error;
      if ((this.#hasReadKey || this.#has('keyed')) && isToolRetryable(error)) throw error;
      const isUnsent = this.#hasDoneNothing(traffic);
      if (!isUnsent && isResponseLost(error)) {
        throw new UnknownOutcomeError(this.#tool, errorMessage(error));
      }
      await this.#mark(`${isUnsent ? 'unsent' : 'failed'} ${number}`);
      throw error;
    }
  }

  /**
   * Returns the number of this attempt. Unlike `step.attempt`, it counts interrupted attempts, and
   * never starts again.
   */
  async #begin(): Promise<number> {
    let last = 0;
    while (this.#has(`began ${last + 1}`)) last += 1;
    if (this.#has('keyed')) return last;

    // Once its error is stored, a step runs again only because a person has retried the dead
    // letter.
    const hasStoredError =
      this.#guard!.execution.log.operations.get(runningStep()!.at)?.endedWith === 'error';
    const isSafe =
      last === 0 || this.#has(`unsent ${last}`) || (this.#has(`failed ${last}`) && hasStoredError);
    if (!isSafe) throw new UnknownOutcomeError(this.#tool, 'it timed out or was interrupted');
    if (hasUnmarkedAttempt(this.step, last)) {
      throw new UnknownOutcomeError(this.#tool, 'its request failed');
    }

    await this.#mark(`began ${last + 1}`);
    if (!this.#has(`began ${last + 1}`)) {
      throw new Error(`The tool ${this.#tool} did not run, because its handler was stopped.`);
    }
    return last + 1;
  }

  /** Whether the attempt has failed at its first requests, which only read or never connected. */
  #hasDoneNothing({ reads, writes, hasLastFailed, hasLateRequest }: Traffic): boolean {
    // An approval says that the tool has an effect, whatever its method.
    const mayHaveEffect = writes > 0 || (this.#isApproved && reads > 0);
    return hasLastFailed && !hasLateRequest && !mayHaveEffect;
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
  options: StepOptions,
  idempotencyKey: string,
): Guard | undefined {
  const execution = runServices(ctx)?.execution;
  if (execution === undefined || (hasOwnRetries(options) && options.maxAttempts !== 1)) {
    return undefined;
  }
  return { execution, prefix: `skein: tool ${sha256Hex(idempotencyKey).slice(0, 16)} ` };
}

function hasOwnRetries({ maxAttempts, backoff, shouldRetry }: StepOptions): boolean {
  return (maxAttempts ?? backoff ?? shouldRetry) !== undefined;
}
