/**
 * Runs a tool as a step, which stores its output or error together with its progress and its
 * changes to the run's context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { isDeepStrictEqual } from 'node:util';
import {
  errorMessage,
  getField,
  InvalidOptionError,
  type Json,
  SkeinError,
} from '../../../core/kernel/index.ts';
import type { AgentContext, Step, StepOptions } from '../engine/definition/context.ts';
import { runServices } from '../engine/execution/context-services.ts';
import { isFinal } from '../engine/failures.ts';
import { parseToolValue } from '../engine/streams/model-messages.ts';
import { NonRetryableError } from '../engine/definition/agent.ts';
import { failRunningStep, noteStepInput } from '../engine/operations/step-runner.ts';
import { decodeValue, encodeValue, toStorable } from '../engine/storage/values.ts';
import { failedCall, restoreFailure } from './call-failures.ts';
import { type ContextChanges, ContextTracker, isReference } from './context-changes.ts';
import { isToolRetryable, STEP_DEFAULTS } from './retries.ts';
import { runsOnce, ToolAttempt, UnknownOutcomeError } from './tool-repeats.ts';

/**
 * A stored result with this field holds the changes to the context, or null. Its other fields are
 * `output`, `progress` and `input`.
 */
const CHANGES_FIELD = '$skein:context';
// A step's name combines a tool name and a call id, each cut to this length.
const NAME_CHARS_MAX = 100;
const PROGRESS_CHARS_MAX = 1_000_000;

export interface ToolCall {
  readonly id: string;
  readonly name: string;
  readonly input: unknown;
  /** The arguments as the model wrote them, if a schema has made `input` of them. */
  readonly modelInput?: string | undefined;
  /**
   * Like `modelInput`, but absent if several calls share the id. Keys prefer it to `input`, to
   * which a schema may add a time.
   */
  readonly writtenInput?: string | undefined;
  /** The name with its namespace. */
  readonly qualifiedName?: string;
  /**
   * Whether the tool's types are unknown when the application is compiled, as with the tools of an
   * MCP server.
   */
  readonly isDynamic?: boolean;
  /**
   * The context of the SDK's run. What the tool changes in it is stored with its result, and
   * restored on a replay.
   */
  readonly context?: unknown;
  /**
   * Whether the output may have to pass a guardrail, so that the adapter writes it with
   * `showOutput`.
   */
  readonly isWithheld?: boolean;
  /** Whether the tool runs an agent whose own calls are steps. The tool is then not a step. */
  readonly isAgent?: boolean;
  /**
   * Whether the tool is from `agentTool`, and so no step. `hidesText`: a guardrail of the tool
   * judges the agent's answer.
   */
  readonly subAgent?: { readonly hidesText: boolean } | undefined;
  /** Whether the tool is gone, or no longer accepts the input. */
  readonly isOutdated?: boolean;
  /** Whether a person or the application has approved this call. */
  readonly isApproved?: boolean;
  /**
   * Whether the SDK ends its run at the tool's error, so that the model can learn of an unknown
   * outcome only from an output.
   */
  readonly isErrorFatal?: boolean;
  /** Default: the tool's name and the call's id. */
  readonly stepName?: string;
  /** Receives the tool's preliminary outputs once they are stored. */
  readonly onProgress?: (outputs: readonly unknown[]) => void;
}

/** Calls a tool. It passes each preliminary output to `progress`. */
export type RunTool = (
  signal: AbortSignal | undefined,
  progress: (output: unknown) => void,
) => unknown;

type ToolContext = Pick<AgentContext, 'step' | 'message' | 'runtime'>;

const runningTools = new AsyncLocalStorage<{
  readonly step: Step;
  readonly name: string;
  readonly message: object;
}>();

/**
 * The step of the tool that is running, with an idempotency key that is the same in every attempt
 * at this call. Reading the key says that the service drops duplicates, so a tool that reads it is
 * retried after an outage or a crash.
 *
 * @throws SkeinError with the code `not-in-step` outside a tool that an adapter runs.
 * @example
 * execute: ({ order }) => payments.refund(order, { idempotencyKey: currentStep().idempotencyKey })
 */
export function currentStep(): Step {
  const step = runningTools.getStore()?.step;
  if (step !== undefined) return step;
  throw new SkeinError(
    'not-in-step',
    'currentStep() works only in a tool that runs as a step of a durable agent',
  );
}

/** The tool of this handler in whose step the caller runs. */
export function enclosingTool({
  message,
}: ToolContext): { readonly step: Step; readonly name: string } | undefined {
  const running = runningTools.getStore();
  return running?.message === message ? running : undefined;
}

/**
 * Makes the message a dead letter, because a tool needs operations of its own. The SDK would pass
 * an error to the model.
 */
export function refuseInToolStep(name: string, problem: string): Error {
  const error = new NonRetryableError(
    `${problem}; the tool ${name} runs as one step, unless you pass toolSteps: { ${name}: false }`,
  );
  failRunningStep(error);
  return error;
}

export class ToolSteps {
  /**
   * Set if a context could not be restored. The run must end at its next call, because the SDK
   * passes a tool's error on.
   */
  failure: Error | undefined;
  readonly #ctx: ToolContext;
  readonly #sdk: () => object;
  readonly #trackers = new WeakMap<object, ContextTracker>();

  constructor(ctx: ToolContext, sdk: () => object) {
    this.#ctx = ctx;
    this.#sdk = sdk;
  }

  /** `show` receives each preliminary output while the tool runs. */
  async run(
    call: ToolCall,
    options: StepOptions | undefined,
    callerSignal: AbortSignal | undefined,
    run: RunTool,
    show: (output: unknown) => void,
  ): Promise<unknown> {
    const name = toolStepName(call);
    const attempt = (step: Step): Promise<unknown> =>
      this.#attempt(call, step, callerSignal, this.#guard(call, options ?? {}, step, run), show);
    let stored: unknown;
    try {
      // The name of a tool's step has the id of its call.
      const identity = call.stepName === undefined && {
        identify: (): string => call.writtenInput ?? '',
      };
      const onlyReports = (key: string): boolean =>
        call.stepName === undefined && runsOnce(this.#ctx, options ?? {}, key);
      stored = await this.#ctx.step(name, attempt, {
        ...STEP_DEFAULTS,
        ...options,
        ...identity,
        onlyReports,
      });
    } catch (error) {
      const { thrown, changes } = restoreFailure(error, this.#sdk());
      this.#restore(call, changes);
      throw thrown;
    }
    const changes = getField(stored, CHANGES_FIELD) as ContextChanges | null | undefined;
    if (changes === undefined) return stored;
    this.#restore(call, changes ?? undefined);
    call.onProgress?.((getField(stored, 'progress') as unknown[] | undefined) ?? []);
    return getField(stored, 'output');
  }

  /** Returns the tool as a function that runs with its step, and only if the call may run again. */
  #guard(call: ToolCall, options: StepOptions, step: Step, run: RunTool): RunTool {
    const { name } = call;
    const { message } = this.#ctx;
    // A step with its own name is other code, such as a guardrail.
    if (call.stepName !== undefined) {
      return (...args) => runningTools.run({ step, name, message }, run, ...args);
    }
    const attempt = new ToolAttempt(this.#ctx, call, options, step);
    return async (signal, progress) => {
      try {
        return await attempt.run(() =>
          runningTools.run({ step: attempt.step, name, message }, run, signal, progress),
        );
      } catch (error) {
        if (!(error instanceof UnknownOutcomeError) || step.signal.aborted) throw error;
        const problem = `the outcome of the tool ${name} in message ${message.id} is unknown, and it is not repeated`;
        process.emitWarning(`${problem}: check whether it took effect`, 'SkeinWarning');
        if (call.isErrorFatal !== true || signal?.aborted === true) throw error;
        return error.message;
      }
    };
  }

  async #attempt(
    { name, input, modelInput, context }: ToolCall,
    step: Step,
    callerSignal: AbortSignal | undefined,
    run: RunTool,
    show: (output: unknown) => void,
  ): Promise<unknown> {
    noteStepInput(() => parseToolValue(toJson(input)));
    const parsed = modelInput === undefined ? undefined : inputToStore(input, modelInput);
    let tracker = this.#trackerFor(context);
    const end = <T>(mayRepeat: boolean, store: (changes: ContextChanges | undefined) => T): T => {
      const ending = tracker;
      tracker = undefined;
      try {
        return store(ending?.end(mayRepeat));
      } catch (cause) {
        const problem = `the tool ${name} changed the run's context in a way that a replay cannot restore: ${errorMessage(cause)}`;
        failRunningStep(new NonRetryableError(problem, { cause }));
        throw cause;
      }
    };
    // A tool that has timed out may never return.
    const abandon = (): void => {
      tracker?.abandon();
      tracker = undefined;
    };
    const progress: unknown[] = [];
    let charsLeft = PROGRESS_CHARS_MAX;
    // A later output replaces the earlier ones, so those beyond the limit can be left out. The tool
    // may change one that it yielded.
    const noteProgress = (output: unknown): void => {
      if (charsLeft < 0 || (charsLeft -= JSON.stringify(toJson(output)).length) < 0) return;
      progress.push(
        output === undefined ? null : toStorable(output, `an output of the tool ${name}`),
      );
      show(output);
    };
    tracker?.begin();
    step.signal.addEventListener('abort', abandon);
    let output: unknown;
    try {
      output = storableOutput(await run(combineSignals(step.signal, callerSignal), noteProgress));
    } catch (error) {
      if (error instanceof InvalidOptionError && isFinal(error)) {
        refuseInToolStep(name, error.message);
      }
      const isRetryable = callerSignal?.aborted !== true && isToolRetryable(error);
      throw end(isRetryable, (changes) => failedCall(error, isRetryable, { changes }));
    } finally {
      step.signal.removeEventListener('abort', abandon);
    }
    return end(false, (changes) =>
      changes === undefined &&
      parsed === undefined &&
      progress.length === 0 &&
      getField(output, CHANGES_FIELD) === undefined
        ? output
        : {
            [CHANGES_FIELD]: changes ?? null,
            output,
            ...parsed,
            ...(progress.length > 0 && { progress }),
          },
    );
  }

  #trackerFor(context: unknown): ContextTracker | undefined {
    if (!isReference(context)) return undefined;
    const tracker =
      this.#trackers.get(context) ?? new ContextTracker(context, this.#ctx.message.id);
    this.#trackers.set(context, tracker);
    return tracker;
  }

  #restore({ name, context }: ToolCall, changes: ContextChanges | undefined): void {
    try {
      if (changes !== undefined) this.#trackerFor(context)?.restore(changes);
    } catch (cause) {
      const problem = `the changes of the tool ${name} to the run's context cannot be restored: ${errorMessage(cause)}`;
      this.failure = new NonRetryableError(problem, { cause });
      runServices(this.#ctx)?.execution.fail(this.failure);
      throw this.failure;
    }
  }
}

export function toolStepName({ stepName, name, id }: ToolCall): string {
  return stepName ?? `${name.slice(0, NAME_CHARS_MAX)} ${id.slice(1 - NAME_CHARS_MAX)}`;
}

/**
 * An input is stored only if the schema has changed the model's arguments. It is null if it cannot
 * be stored.
 */
function inputToStore(input: unknown, modelInput: string): { readonly input: unknown } | undefined {
  if (isDeepStrictEqual(input, parseToolValue(modelInput.trim() || '{}'))) return undefined;
  try {
    return { input: decodeValue(encodeValue(input, 'the input')) };
  } catch {
    return { input: null };
  }
}

/**
 * The input in the logged value of a tool's step, given the model's arguments. Undefined if that
 * value is missing or in a blob.
 */
export function readParsedInput(logged: Json | undefined, modelArguments: unknown): unknown {
  if (typeof logged !== 'string') return undefined;
  const stored = decodeValue(JSON.parse(logged) as Json);
  const input =
    getField(stored, CHANGES_FIELD) === undefined ? undefined : getField(stored, 'input');
  return input === undefined ? modelArguments : (input ?? undefined);
}

export function toJson(value: unknown): Json {
  return JSON.parse(
    JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? String(one) : one)) ??
      'null',
  ) as Json;
}

export function storableOutput(output: unknown): unknown {
  try {
    return output === undefined ? undefined : toStorable(output, 'the output');
  } catch {
    // The step cannot store this, so the message becomes a dead letter; it is not retried, because
    // the tool did run.
    return output;
  }
}

export function combineSignals(signal: AbortSignal, other: AbortSignal | undefined): AbortSignal {
  return other === undefined ? signal : AbortSignal.any([signal, other]);
}
