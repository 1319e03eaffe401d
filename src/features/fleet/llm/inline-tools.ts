/**
 * Runs the tools that are no steps, because they start operations of their own: sub-agents, and
 * those that are `false` in `toolSteps`. A replay runs such a tool again, since it may emit
 * messages or register compensations. If the tool is gone or refuses the input, the replay skips
 * the operations in the call's scope, and takes its stored result.
 */
import type { AgentContext } from '../engine/index.ts';
import { errorMessage, PAYLOAD_BYTES_MAX, sha256Hex } from '../../../core/kernel/index.ts';
import type { LoggedOperation } from '../engine/core/index.ts';
import { skeinPartRoot } from '../engine/execution/call-sites.ts';
import { skipStored, startAnywhere } from '../engine/execution/execution-skips.ts';
import type { Execution } from '../engine/execution/execution.ts';
import { operationsAhead } from '../engine/execution/run-log.ts';
import { encodeValue } from '../engine/storage/values.ts';
import { isDecision, isNotRun, StoredDecisions } from './stored-decisions.ts';
import { type ToolCall, toolStepName, storableOutput } from './tool-step.ts';
import { contextItem } from '../engine/execution/context-services.ts';
import { contextState } from './run-state.ts';
import { predates } from '../../../migrations/features/fleet/llm/step-log-markers.ts';
import { unscopedOperations } from '../../../migrations/features/fleet/llm/unscoped-operations.ts';

/** A result is stored as text inside JSON, which can double its size. */
const RESULT_BYTES_MAX = PAYLOAD_BYTES_MAX / 4;

/**
 * Create one for every tool call, since a tool that is a step now may have been none in an earlier
 * run.
 */
export class InlineCall {
  /**
   * Set if the call has ended in an earlier run without a stored result. The stream has its real
   * output.
   */
  isResultLost = false;
  readonly #ctx: Pick<AgentContext, 'step' | 'patched' | 'message'>;
  readonly #execution: Execution;
  readonly #call: ToolCall;
  readonly #scope: string;
  /** The names of the step that ends the call. */
  readonly #endings: Readonly<Record<'result' | 'stopped', string>>;

  constructor(
    ctx: Pick<AgentContext, 'step' | 'patched' | 'message'>,
    execution: Execution,
    call: ToolCall,
  ) {
    this.#ctx = ctx;
    this.#execution = execution;
    this.#call = call;
    const outer = execution.scope ?? '';
    const identity = JSON.stringify([outer, call.name, call.id]);
    const { occurrences: counts } = contextState(ctx);
    counts.set(identity, (counts.get(identity) ?? 0) + 1);
    const key = sha256Hex(identity + counts.get(identity)).slice(0, 12);
    this.#scope = outer + key;
    const label = `${call.name.slice(0, 100)} #${key}`;
    this.#endings = { result: `result of ${label}`, stopped: `stopped ${label}` };
  }

  /** Whether an earlier run has run the call, and not as a step. */
  get wasInline(): boolean {
    if (this.#storedEnding() !== undefined || this.#inScope().length > 0) return true;
    if (this.#call.isOutdated !== true || this.#isAhead(toolStepName(this.#call))) return false;
    return this.#hasMovedOn() || this.#unscoped().length > 0;
  }

  async run(tool: () => unknown): Promise<unknown> {
    // A stopped call stays so, even if its tool returns with the next deploy.
    if (
      this.#isAhead(this.#endings.stopped) ||
      (this.#call.isOutdated === true && this.wasInline)
    ) {
      return await this.#skip();
    }
    const [first] = this.#inScope();
    const hasNotBegun = (): boolean =>
      first !== undefined && !this.#execution.started.has(first.at);
    let output: unknown;
    try {
      output = await this.#execution.inScope(this.#scope, () => skeinPartRoot(tool));
    } catch (error) {
      if (isNotRun(errorMessage(error), this.#call.name)) {
        return await this.#skip(errorMessage(error));
      }
      if (hasNotBegun() || this.#storedEnding() !== undefined) return await this.#skip();
      throw error;
    }
    if (isNotRun(output, this.#call.name)) return await this.#skip(output);
    if (hasNotBegun()) return await this.#skip();
    const { result } = this.#endings;
    if (
      this.#isAhead(result) ||
      (!predates(this.#ctx, 'storedToolResults') && !this.#hasMovedOn())
    ) {
      await this.#end(result, () =>
        canStore(output) ? storableOutput(output) : this.#lostResult(),
      );
    }
    return output;
  }

  /** `refusal` is what the model is told if the call has not begun in an earlier run either. */
  async #skip(refusal?: unknown): Promise<unknown> {
    const decisions = new StoredDecisions(this.#ctx);
    const begun = [...this.#unscoped(), ...this.#inScope()];
    for (const logged of begun) {
      skipStored(this.#execution, logged, contextItem(this.#ctx));
      if (isDecision(logged)) decisions.nextTag();
    }
    const ending = this.#storedEnding();
    this.isResultLost = ending === undefined && this.#hasMovedOn();
    if (this.isResultLost) return this.#lostResult();
    const stopped = `The tool ${this.#call.name} did not finish, because it has changed or is gone. It may have done part of its work.`;
    return await this.#end(ending ?? this.#endings.stopped, () =>
      begun.length === 0 ? refusal : stopped,
    );
  }

  #end(name: string, result: () => unknown): Promise<unknown> {
    return startAnywhere(this.#execution, contextItem(this.#ctx), () =>
      this.#ctx.step(name, result, { identify: () => '' }),
    );
  }

  #lostResult(): string {
    return `The tool ${this.#call.name} has run, but its result is no longer available.`;
  }

  #storedEnding(): string | undefined {
    return Object.values(this.#endings).find((name) => this.#isAhead(name));
  }

  #isAhead(name: string): boolean {
    return operationsAhead(this.#ctx).some((logged) => logged.name === name);
  }

  /** Whether an earlier run has called the model again. */
  #hasMovedOn(): boolean {
    return operationsAhead(this.#ctx).some(
      ({ name, scope }) => name === 'model' && scope === this.#execution.scope,
    );
  }

  #inScope(): LoggedOperation[] {
    return operationsAhead(this.#ctx, true).filter(({ scope }) => scope?.startsWith(this.#scope));
  }

  #unscoped(): LoggedOperation[] {
    return unscopedOperations(this.#ctx, Object.values(this.#endings));
  }
}

function canStore(output: unknown): boolean {
  try {
    return (
      Buffer.byteLength(
        JSON.stringify(encodeValue(storableOutput(output ?? null), 'the output')),
      ) <= RESULT_BYTES_MAX
    );
  } catch {
    return false;
  }
}
