/** Wraps the tools of one run, so that each call is authorized and then runs as a step. */
import type {
  FunctionTool,
  RunContext,
  RunState,
  RunToolApprovalItem,
  Shell,
  ShellResult,
  ShellTool,
  Tool,
} from '@openai/agents';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import { asFinal } from '../../engine/failures.ts';
import { hasMarker } from '../../engine/execution/run-log.ts';
import { type Decision, operationsAhead } from '../../engine/execution/run-log.ts';
import { hasRefusedOperation, runningStep } from '../../engine/operations/step-runner.ts';
import type { DurableCalls, ToolCall } from '../durable-calls.ts';
import type { GuardrailRefusal } from '../refusal.ts';
import { defaultReason, notRun } from '../stored-decisions.ts';
import { CALLS_AGENT } from '../sub-agents.ts';
import { UnknownOutcomeError } from '../tool-repeats.ts';
import { hasSentWrite } from '../tool-requests.ts';
import { refuseInToolStep } from '../tool-step.ts';
import {
  hasUnknownField,
  invokeStored,
  isStandIn,
  standInsFor,
  TOOL_FAILED,
  unknownFieldMarker,
} from './changed-tools.ts';
import { askGuardrail, guardrailStep } from './guardrails.ts';
import type { HookChanges } from './hooks.ts';
import type { AnyAgent, RunScope } from './scope.ts';
import { sdk } from './sdk.ts';

const INVALID = Symbol('invalid');
const INVALID_ARGUMENTS = {
  allowed: false,
  reason: 'An error occurred while parsing tool arguments. Please try again with valid JSON.',
} as const;

type Details = Parameters<FunctionTool['invoke']>[2];

/** What is known about a tool call that has not run yet. */
interface OpenCall {
  /** What the tool's own `needsApproval` returned. */
  readonly needsApproval: boolean;
  /** Whether an earlier run has stored the request or the decision. */
  readonly isStored?: boolean;
  readonly verdict?: Decision;
}

/** Only tools from `asTool()` have an `on` method. */
export function isAgentTool(tool: Tool): boolean {
  return 'on' in tool;
}

export class DurableTools {
  readonly #scope: RunScope;
  readonly #hooks: HookChanges;
  readonly #open = new Map<string, OpenCall>();
  /**
   * The ids of the calls that a person was asked about. They appear in the stream even if a
   * sub-agent makes them.
   */
  readonly #asked = new Set<string>();
  /** Outputs that may become the run's answer, and wait for the agent's output guardrails. */
  readonly #held: (() => void)[] = [];
  /** Each authorized shell call, by its action, which is all that the shell gets. */
  readonly #shellCalls = new WeakMap<
    object,
    { readonly id: string; readonly isApproved: boolean }
  >();
  #unaskedShellCalls = 0;

  constructor(scope: RunScope, hooks: HookChanges) {
    this.#scope = scope;
    this.#hooks = hooks;
  }

  /**
   * The tools of an agent, and stand-ins for those that it has lost since their calls were stored.
   */
  withStandIns(tools: readonly Tool[]): Tool[] {
    return [
      ...tools,
      ...standInsFor(
        this.#scope,
        tools.map((tool) => (tool.type === 'function' ? qualifiedName(tool) : tool.name)),
      ),
    ];
  }

  /**
   * A tool that runs at the provider is left as it is. `mayBeJudged`: output guardrails may get the
   * output as the answer.
   */
  wrap(tool: Tool, mayBeJudged: boolean, context: unknown): Tool {
    if (tool.type === 'shell') {
      return tool.shell === undefined ? tool : this.#wrapShell(tool, tool.shell, context);
    }
    if (tool.type === 'hosted_tool' && tool.providerData?.execution !== 'client') return tool;
    if (tool.type !== 'function') {
      throw asFinal(
        new InvalidOptionError(
          `the ${tool.type} tool ${tool.name} cannot run as a step, so a replay would repeat its actions; use a function tool`,
        ),
      );
    }
    const show = (id: string, output: unknown): void => {
      const write = (): void => this.#callsFor(id).showOutput(id, output);
      if (mayBeJudged) this.#held.push(write);
      else write();
    };
    const { inputGuardrails = [], outputGuardrails = [] } = tool;
    // A stand-in only replays verdicts.
    const isStep = (refusal: GuardrailRefusal, id: string): boolean =>
      !isStandIn(tool) ||
      operationsAhead(this.#scope.ctx).some(({ name }) => name === guardrailStep(refusal, id));
    const overrides: Partial<FunctionTool> = {
      needsApproval: (run, input, id = '') => this.#interrupts(tool, run, input, id),
      invoke: async (run, args, details) => {
        const output = await this.#invoke(tool, run, args, details);
        if (outputGuardrails.length === 0) show(details?.toolCall?.callId ?? '', output);
        return output;
      },
      inputGuardrails: inputGuardrails.map((guardrail) => ({
        ...guardrail,
        run: async (args) => {
          const refusal = { stage: 'tool-input', guardrail: guardrail.name } as const;
          const verdict = await (isStep(refusal, args.toolCall.callId)
            ? askGuardrail(this.#scope, this.#hooks, refusal, args, (own) => guardrail.run(own))
            : guardrail.run(args));
          if (verdict.behavior?.type === 'rejectContent') {
            show(args.toolCall.callId, verdict.behavior.message);
          }
          return verdict;
        },
      })),
      outputGuardrails: outputGuardrails.map((guardrail, index) => ({
        ...guardrail,
        run: async (args) => {
          const refusal = { stage: 'tool-output', guardrail: guardrail.name } as const;
          const verdict = await (isStep(refusal, args.toolCall.callId)
            ? askGuardrail(this.#scope, this.#hooks, refusal, args, (own) => guardrail.run(own))
            : guardrail.run(args));
          const behavior = verdict.behavior ?? { type: 'allow' };
          if (behavior.type === 'rejectContent') show(args.toolCall.callId, behavior.message);
          if (behavior.type === 'allow' && index === outputGuardrails.length - 1) {
            show(args.toolCall.callId, args.output);
          }
          return verdict;
        },
      })),
    };
    // The tool's own time limit applies inside the step, so that a replay gets the same outcome.
    return copyWith(tool, { ...overrides, timeoutMs: undefined });
  }

  /**
   * Writes the outputs that were held back. Call when the run continues after them, or its answer
   * has passed.
   */
  showHeld(): void {
    for (const write of this.#held.splice(0)) write();
  }

  /** Approves or rejects a call that has interrupted the SDK's run. */
  async decide(item: RunToolApprovalItem, state: RunState<unknown, AnyAgent>): Promise<void> {
    const call = parseToolCall(item);
    // A person must approve unless the tool's own `needsApproval` returned false. So a call also
    // needs approval if that function was never called, which happens in two cases:
    // - The arguments are not an object, so the SDK skipped it.
    // - The tool runs at the provider, and such a tool interrupts the run only to ask for approval.
    const { needsApproval = true, verdict: known } = this.#open.get(call.id) ?? {};
    const verdict =
      known ??
      (call.input === INVALID ? INVALID_ARGUMENTS : await this.#authorize(call, needsApproval));
    if (verdict.allowed) return state.approve(item);
    this.#open.delete(call.id);
    state.reject(item, { message: verdict.reason });
  }

  /**
   * The SDK is told that every call needs approval, so that each reaches `onApproval`, where the
   * policy is checked too.
   */
  #wrapShell(tool: ShellTool, shell: Shell, context: unknown): ShellTool {
    const { name, onApproval } = tool;
    const { calls } = this.#scope;
    const decide: NonNullable<ShellTool['onApproval']> = async (runContext, item) => {
      const { callId: id, action } = item.rawItem as Extract<
        typeof item.rawItem,
        { type: 'shell_call' }
      >;
      await this.#hooks.settled();
      const needsApproval = await tool.needsApproval(runContext, action, id);
      const own =
        needsApproval && onApproval !== undefined
          ? await calls.step(`approval ${name.slice(0, 100)}`, context, () =>
              onApproval(runContext, item),
            )
          : undefined;
      if (own?.approve === false) return own;
      const verdict = await this.#authorize(
        { id, name, input: action },
        needsApproval && own?.approve !== true,
      );
      this.#open.delete(id);
      if (!verdict.allowed) return { approve: false, reason: verdict.reason };
      this.#shellCalls.set(action, {
        id,
        isApproved: needsApproval || verdict.approved !== undefined,
      });
      return { approve: true };
    };
    const run: Shell['run'] = async (input) => {
      const { id: authorizedId, isApproved = true } = this.#shellCalls.get(input) ?? {};
      const call = {
        id: authorizedId ?? `${name}-${++this.#unaskedShellCalls}`,
        name,
        input,
        context,
        isApproved,
      };
      await this.#hooks.settled();
      // The SDK does not ask about a tool that the given `RunContext` approves for good. The policy
      // still applies.
      const verdict = authorizedId === undefined ? await calls.authorize(call, {}) : undefined;
      if (verdict?.allowed === false) throw new Error(verdict.reason);
      const invoke = (): Promise<ShellResult> => this.#scope.withNestedRuns(() => shell.run(input));
      return (await this.#callsFor(call.id).tool(call, undefined, invoke)) as ShellResult;
    };
    return copyWith(tool, {
      needsApproval: () => Promise.resolve(true),
      onApproval: decide,
      shell: { run },
    });
  }

  /**
   * Whether a call interrupts the SDK's run: to wait for a person, or to be rejected because the
   * policy denies it.
   */
  async #interrupts(
    tool: FunctionTool,
    run: RunContext,
    input: unknown,
    id: string,
  ): Promise<boolean> {
    await this.#hooks.settled();
    const call = { id, name: qualifiedName(tool), input };
    const stored = this.#scope.calls.decisions.find(call);
    // The person is asked about one call at a time. A call without a decision behind a stored
    // request was waiting for its turn.
    const isQueued = [...this.#open.values()].some(
      (open) => open.isStored && open.needsApproval && open.verdict === undefined,
    );
    const isStored = stored !== undefined;
    this.#open.set(id, { needsApproval: stored?.wasAsked === true, isStored });
    if (!isStored && hasUnknownField(input, tool.parameters)) {
      this.#scope.ctx.patched(unknownFieldMarker(id));
    }
    const isNeededNow =
      stored?.isPreceded !== false && (await tool.needsApproval(run, input as never, id));
    const needsApproval = stored?.wasAsked ?? (isQueued || isNeededNow);
    this.#open.set(id, { needsApproval, isStored });
    if (needsApproval || this.#scope.predatesGuardrailSteps) return true;
    return !(await this.#authorize(call, false)).allowed;
  }

  async #authorize(call: ToolCall, isNeededNow: boolean): Promise<Decision> {
    const stored = this.#scope.calls.decisions.find(call);
    const needsApproval = stored?.wasAsked ?? isNeededNow;
    if (needsApproval) this.#asked.add(call.id);
    const approval = needsApproval ? defaultReason(call.name) : undefined;
    const verdict = await this.#callsFor(call.id).authorize(call, { approval }, stored);
    this.#open.set(call.id, { needsApproval, verdict, isStored: stored !== undefined });
    return verdict;
  }

  async #invoke(
    tool: FunctionTool,
    runContext: RunContext,
    input: string,
    details: Details,
  ): Promise<unknown> {
    const { invokeFunctionTool, ToolTimeoutError } = sdk();
    const id = details?.toolCall?.callId ?? '';
    const pending = this.#hooks.settled();
    if (pending !== undefined) await pending;
    // The SDK does not ask about a tool that the given `RunContext` approves for good. The policy
    // still applies.
    const open = this.#open.get(id);
    const verdict =
      open?.verdict ??
      (await this.#authorize(
        { id, name: qualifiedName(tool), input: parseJson(input, INVALID) },
        false,
      ));
    const isStored = this.#open.get(id)?.isStored === true;
    this.#open.delete(id);
    if (!verdict.allowed) return verdict.reason;
    const call = {
      id,
      name: tool.name,
      qualifiedName: qualifiedName(tool),
      input,
      writtenInput: input,
      context: runContext.context,
      isWithheld: true,
      isAgent: isAgentTool(tool),
      subAgent:
        CALLS_AGENT in tool ? { hidesText: (tool.outputGuardrails?.length ?? 0) > 0 } : undefined,
      isOutdated: isStandIn(tool),
      isApproved: open?.needsApproval !== false || verdict.approved !== undefined,
      isErrorFatal: true,
    };
    try {
      return await this.#callsFor(id).tool(call, details?.signal, async (signal) => {
        const dropsApproved = isStored && hasUnknownField(verdict.approved?.input, tool.parameters);
        if (dropsApproved && !hasMarker(this.#scope.ctx, unknownFieldMarker(id))) {
          return notRun(tool.name, 'changed');
        }
        const own = copyWith(details ?? {}, signal ? { signal } : {});
        const invoke = (): Promise<unknown> =>
          invokeFunctionTool({ tool, runContext, input, details: own });
        try {
          const output = await this.#scope.withNestedRuns(
            isStored ? () => invokeStored(tool, own, invoke) : invoke,
            call.isAgent ? tool.name : undefined,
          );
          if (runningStep() !== undefined) {
            throwHiddenFailure(tool, output, call.isApproved || hasSentWrite());
          }
          return output;
        } finally {
          failIfRefused(tool.name);
        }
      });
    } catch (error) {
      // The SDK recognizes this error only if its constructor has made it.
      throw error instanceof ToolTimeoutError ? asFinal(new ToolTimeoutError(error)) : error;
    }
  }

  #callsFor(id: string): DurableCalls {
    return this.#asked.has(id) ? this.#scope.outerCalls : this.#scope.calls;
  }
}

/**
 * By default the SDK hides a tool's error, and tells the model to try again, although the call may
 * have taken effect.
 */
function throwHiddenFailure(
  { name, timeoutMs }: FunctionTool,
  output: unknown,
  mayHaveEffect: boolean,
): void {
  if (output === TOOL_FAILED && mayHaveEffect) {
    throw new UnknownOutcomeError(name, 'it ended with an error');
  }
  if (output === `Tool '${name}' timed out after ${timeoutMs}ms.`) {
    throw new UnknownOutcomeError(name, 'it timed out');
  }
}

/**
 * Ends the message if the tool has tried to use `ctx` in its step. The SDK would only pass that
 * error to the model.
 */
function failIfRefused(name: string): void {
  const step = runningStep()?.step;
  if (step === undefined || !hasRefusedOperation(step)) return;
  refuseInToolStep(name, 'a step cannot use ctx or durableRun');
}

/** A copy that keeps the fields that are not enumerable, in which the SDK has its own data. */
function copyWith<T extends object>(original: T, fields: object): T {
  const descriptors = {
    ...Object.getOwnPropertyDescriptors(original),
    ...Object.getOwnPropertyDescriptors(fields),
  };
  return Object.create(Object.getPrototypeOf(original) as object | null, descriptors) as T;
}

/** The tool's name after that of its namespace, as the SDK puts it into an approval item. */
function qualifiedName(tool: FunctionTool): string {
  const key = Object.getOwnPropertySymbols(tool).find(({ description }) =>
    description?.endsWith('functionToolNamespace'),
  );
  const namespace: unknown = key && Reflect.get(tool, key);
  return typeof namespace === 'string' ? `${namespace}.${tool.name}` : tool.name;
}

function parseToolCall({ rawItem, name = '', arguments: text }: RunToolApprovalItem): ToolCall {
  return {
    id: 'callId' in rawItem ? rawItem.callId : (rawItem.id ?? ''),
    name,
    input: parseJson(text ?? '{}', INVALID),
  };
}
