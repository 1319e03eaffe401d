/**
 * Runs an agent of the OpenAI Agents SDK durably. Every tool is marked as needing approval, so that the SDK interrupts its run
 * before each tool call. Skein then authorizes the call, and resumes the run with the call approved or rejected. The
 * application's agents are not changed: the run uses wrappers that inherit from them.
 */
import type { Agent, AgentInputItem, FunctionTool, Model, RunConfig, RunResult, RunToolApprovalItem, Tool } from '@openai/agents';
import { checkArgument, checkOptions, InvalidOptionError, is, type OptionRule } from '../../../core/kernel/index.ts';
import { asFinal } from '../../flow/failures.ts';
import { DURABLE_RULES, DurableCalls, type DurableContext, type DurableOptions } from '../durable-calls.ts';
import { durableModel } from './model.ts';
import { sdk } from './sdk.ts';

// oxlint-disable-next-line typescript/no-explicit-any -- the SDK's own bound for an agent with any context and output
export type AnyAgent = Agent<any, any>;

/** The options of `durableRun`. */
export interface DurableRunOptions extends DurableOptions {
  /** The SDK's context for tools, guardrails and instructions. */
  readonly context?: unknown;
  /** The most model calls in one run. Default: the SDK's. */
  readonly maxTurns?: number;
  /** The configuration of the SDK's `Runner`. Its tracing is off unless you turn it on, because a replay would export spans again. */
  readonly runner?: Partial<RunConfig>;
}

export const RUN_RULES: Readonly<Record<keyof DurableRunOptions, OptionRule>> = {
  ...DURABLE_RULES,
  context: is.anything,
  maxTurns: is.integer(1),
  runner: is.rule('the configuration of a Runner', (value) => typeof value === 'object' && value !== null),
};

export const anSdkAgent: OptionRule = is.rule(
  'an Agent of @openai/agents',
  (value) => typeof (value as Partial<AnyAgent> | null)?.getAllTools === 'function',
);

/**
 * Like the SDK's `run`, with each model call and each tool call as a step, also after a handoff. Tokens go to the message's stream and
 * usage to its budgets. A tool call passes the fleet's policy, and waits for Skein's approval if `needsApproval` asks for one.
 *
 * @throws InvalidOptionError if an option is invalid, or a tool cannot be made durable: a computer, a shell, a patch editor or `asTool`.
 * @example
 * const { finalOutput } = await durableRun(ctx, assistant, question, { price });
 */
export async function durableRun<A extends AnyAgent>(
  ctx: DurableContext,
  agent: A,
  input: string | AgentInputItem[],
  options: DurableRunOptions = {},
): Promise<RunResult<unknown, A>> {
  checkArgument('durableRun', 'agent', agent, anSdkAgent);
  checkOptions<DurableRunOptions>('durableRun', options, RUN_RULES);
  const { context, maxTurns, runner: config = {}, ...others } = options;
  const calls = new DurableCalls('durableRun', ctx, others, sdk);
  const agents = new Map<AnyAgent, AnyAgent>();
  /** What the tool's own `needsApproval` returned, by call id. */
  const needsApproval = new Map<string, boolean>();

  const wrapModel = (model: string | Model, name: string): string | Model =>
    typeof model === 'string' ? model : durableModel(calls, model, name);

  // Makes a function tool interrupt the run and execute as a step. A tool that runs at the provider is left as it is.
  const wrapTool = (tool: Tool): Tool => {
    if (tool.type === 'hosted_tool' && tool.providerData?.execution !== 'client') return tool;
    // Only tools from `asTool()` have an `on` method. `asFinal` marks the error as not retryable.
    if (tool.type !== 'function' || 'on' in tool) throw asFinal(new InvalidOptionError(whyUnsupported(tool)));
    const overrides: Pick<FunctionTool, 'needsApproval' | 'invoke'> = {
      async needsApproval(run, args, id = '') {
        needsApproval.set(id, await tool.needsApproval(run, args, id));
        return true;
      },
      invoke: async (run, args, details) =>
        await calls.tool(
          { id: details?.toolCall?.callId ?? '', name: tool.name, input: args, context: run.context },
          details?.signal,
          (signal) => tool.invoke(run, args, Object.assign(Object.create(details ?? null) as object, signal && { signal })),
        ),
    };
    return { ...tool, ...overrides };
  };

  // Wraps an agent's model and tools, and the agents that it hands off to.
  const wrapAgent = (original: AnyAgent): AnyAgent => {
    const known = agents.get(original);
    if (known !== undefined) return known;
    if ('capabilities' in original)
      throw asFinal(new InvalidOptionError(`the tools of the sandbox agent ${original.name} cannot run as steps; use an Agent`));
    const wrapped = Object.create(original) as AnyAgent;
    agents.set(original, wrapped);
    wrapped.model = wrapModel(original.model, original.name);
    wrapped.getAllTools = async (...args) => (await original.getAllTools(...args)).map(wrapTool);
    wrapped.getEnabledHandoffs = async (run) =>
      (await original.getEnabledHandoffs(run)).map((handoff) =>
        handoff.clone({
          agent: wrapAgent(handoff.agent),
          agentName: handoff.agentName,
          onInvokeHandoff: async (...args) => wrapAgent(await handoff.onInvokeHandoff(...args)),
        }),
      );
    return wrapped;
  };

  const { Runner } = sdk();
  const { modelProvider } = new Runner(config).config;
  const runner = new Runner({
    tracingDisabled: true,
    ...config,
    ...(config.model !== undefined && { model: wrapModel(config.model, agent.name) }),
    modelProvider: { getModel: async (name) => durableModel(calls, await modelProvider.getModel(name), name || agent.name) },
  });
  const root = wrapAgent(agent) as A;
  const limits = maxTurns === undefined ? {} : { maxTurns };
  let result: RunResult<unknown, A> = await runner.run(root, input, { context, ...limits });
  /* oxlint-disable no-await-in-loop -- one decision at a time, in the same order in every run of the handler */
  while (result.interruptions.length > 0) {
    for (const item of result.interruptions) {
      const call = parseToolCall(item);
      // A person must approve unless the tool's own `needsApproval` returned false. So a call also needs approval if that
      // function was never called, which happens in two cases:
      // - The arguments are not an object, so the SDK skipped it.
      // - The tool runs at the provider, and such a tool interrupts the run only to ask for approval.
      const approval = needsApproval.get(call.id) === false ? undefined : `The tool ${call.name} needs approval`;
      needsApproval.delete(call.id);
      const verdict = call.input === INVALID ? INVALID_ARGUMENTS : await calls.authorize(call, { approval });
      if (verdict.allowed) result.state.approve(item);
      else result.state.reject(item, { message: verdict.reason });
    }
    result = await runner.run(root, result.state, limits);
  }
  /* oxlint-enable no-await-in-loop */
  return result;
}

const INVALID = Symbol('invalid');
const INVALID_ARGUMENTS = { allowed: false, reason: 'The arguments are not valid JSON. Call the tool again.' } as const;

function parseToolCall({ rawItem, name = '', arguments: text }: RunToolApprovalItem): {
  id: string;
  name: string;
  input: unknown;
} {
  const id = 'callId' in rawItem ? rawItem.callId : (rawItem.id ?? '');
  try {
    return { id, name, input: JSON.parse(text ?? '{}') };
  } catch {
    return { id, name, input: INVALID };
  }
}

function whyUnsupported({ type, name }: Tool): string {
  return type === 'function'
    ? `the tool ${name} comes from asTool(), so its model and tools would bypass budgets and policy; use a handoff, or call durableRun in a tool with toolSteps: { ${name}: false }`
    : `the ${type} tool ${name} cannot run as a step, so a replay would repeat its actions; use a function tool`;
}
