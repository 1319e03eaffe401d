/**
 * Runs an agent of the SDK with wrappers whose model calls, tool calls and guardrails are steps. A
 * tool call that waits for a person or is denied interrupts the SDK's run, which is then resumed
 * with the decision.
 */
import type { RunContext, Runner, RunState } from '@openai/agents';
import { InvalidOptionError, SkeinError } from '../../../../core/kernel/index.ts';
import { asFinal, isFinal } from '../../engine/failures.ts';
import { Withdrawal } from '../../engine/streams/publisher.ts';
import { operationsAhead } from '../../engine/execution/run-log.ts';
import { runningStep } from '../../engine/operations/step-runner.ts';
import { DurableCalls, type DurableContext, type DurableOptions } from '../durable-calls.ts';
import { asRefusal } from '../refusal.ts';
import { agentWrapper, unwrapState, type WrapModel, wrapRunner } from './agents.ts';
import { errorClasses } from './error-classes.ts';
import { durableGuardrails } from './guardrails.ts';
import { guardrailMayBlock } from './held-text.ts';
import { HookChanges } from './hooks.ts';
import { listTools } from './mcp-tools.ts';
import { durableModel } from './model.ts';
import {
  type AnyResult,
  interceptRuns,
  plainRun,
  type RunInput,
  type RunOptions,
  type StartRun,
} from './nested-runs.ts';
import { runCounted } from './plain-runs.ts';
import { type AnyAgent, type RunScope, unwrap } from './scope.ts';
import { sdk } from './sdk.ts';
import { durableSession } from './session.ts';
import { RunEvents } from './streamed-result.ts';
import { ToolNameCheck } from './tool-names.ts';
import { DurableTools } from './tools.ts';
import { predates } from '../../../../migrations/features/fleet/llm/step-log-markers.ts';

/** The run in one of whose tools or guardrails a nested run starts. */
interface Parent {
  readonly scope: RunScope;
  readonly names: ToolNameCheck;
  readonly toolName: string | undefined;
}

/** Returns a function that runs an agent durably in the handler of `ctx`. */
export function durableRunner(
  ctx: DurableContext,
  options: DurableOptions,
  parent?: Parent,
): StartRun {
  const calls = new DurableCalls('durableRun', ctx, options, errorClasses());
  const names = parent?.names ?? new ToolNameCheck();
  const scope: RunScope = {
    ctx,
    options,
    calls,
    outerCalls: parent?.scope.outerCalls ?? calls,
    predatesGuardrailSteps: predates(ctx, 'guardrailSteps'),
    async withNestedRuns(run, toolName) {
      let failure: SkeinError | undefined;
      const start: StartRun = async (...args) => {
        try {
          if (toolName === undefined || runningStep() !== undefined) {
            return await runCounted(scope, ...args);
          }
          return await durableRunner(
            ctx,
            { ...options, stream: false },
            { scope, names, toolName },
          )(...args);
        } catch (error) {
          if (
            error instanceof SkeinError &&
            (error instanceof InvalidOptionError || error.code === 'non-retryable')
          ) {
            failure ??= error;
          }
          throw error;
        }
      };
      const result = await interceptRuns(start, run);
      // The SDK turns a tool's error into text for the model, which cannot correct a missing price
      // or an unsupported tool.
      if (failure !== undefined) throw failure;
      return result;
    },
  };
  return async (runner, agent, input, runOptions = {}) => {
    const { RunContext, RunState } = sdk();
    if (input instanceof RunState) {
      throw asFinal(
        new InvalidOptionError(
          'durableRun cannot resume a RunState: it waits for approvals and retries by itself',
        ),
      );
    }
    const { context: given } = runOptions;
    const context = given instanceof RunContext ? given : new RunContext(given);
    if (!scope.predatesGuardrailSteps) {
      await names.add(scope, unwrap(agent), context, parent?.toolName);
    }
    const hooks = new HookChanges(scope, given === undefined ? undefined : context.context);
    return await runDurably(scope, hooks, runner, agent, input, { ...runOptions, context });
  };
}

async function runDurably(
  scope: RunScope,
  hooks: HookChanges,
  given: Runner,
  agent: AnyAgent,
  input: RunInput,
  { session, onEvent, ...options }: RunOptions & { readonly context: RunContext },
): Promise<AnyResult> {
  const tools = new DurableTools(scope, hooks);
  const model: WrapModel = (named) =>
    durableModel(scope, named, () => {
      tools.showHeld();
      return hooks.settled();
    });
  // After a deploy, a turn may have further calls of a removed tool, or the model may repeat one.
  const isResumedTurn = scope.calls.turn !== undefined && operationsAhead(scope.ctx).length > 0;
  const runner = wrapRunner(scope, given, agent, model, {
    ...(isResumedTurn && { toolNotFoundBehavior: 'return_error_to_model' }),
    inputGuardrails: durableGuardrails(scope, hooks, 'input', given.config.inputGuardrails),
    outputGuardrails: durableGuardrails(scope, hooks, 'output', given.config.outputGuardrails),
  });
  const root = agentWrapper(scope, {
    model,
    handoff: (...call) => hooks.handOff(...call),
    agent(wrapper, original) {
      if ('capabilities' in original) {
        throw asFinal(
          new InvalidOptionError(
            `the tools of the sandbox agent ${original.name} cannot run as steps; use an Agent`,
          ),
        );
      }
      wrapper.inputGuardrails = durableGuardrails(scope, hooks, 'input', original.inputGuardrails);
      wrapper.outputGuardrails = durableGuardrails(
        scope,
        hooks,
        'output',
        original.outputGuardrails,
      );
      const isGuarded =
        wrapper.outputGuardrails.length + runner.config.outputGuardrails!.length > 0;
      const mayBeJudged = isGuarded && original.toolUseBehavior !== 'run_llm_again';
      wrapper.getAllTools = async (...args) =>
        tools
          .withStandIns(await listTools(scope, original, ...args))
          .map((tool) => tools.wrap(tool, mayBeJudged, options.context.context));
      // Instructions may quote what a hook has put into the context.
      wrapper.getSystemPrompt = (run) =>
        hooks.settled()?.then(() => original.getSystemPrompt(run)) ?? original.getSystemPrompt(run);
      hooks.trackEvents(wrapper);
    },
  })(agent);

  const own = {
    ...options,
    ...(session && { session: durableSession(scope, session, options.context) }),
  };
  if (scope.predatesGuardrailSteps) own.stream = false;
  const events = new RunEvents(scope, onEvent, guardrailMayBlock(agent, given.config));
  try {
    for (let next = input; ;) {
      const result = await plainRun(runner, root, next, own as RunOptions);
      if ('completed' in result) {
        for await (const event of result) await events.add(event);
        await result.completed;
        // The SDK ends a streamed run quietly if a call was aborted.
        if (scope.modelFailure !== undefined && options.signal?.aborted !== true) {
          throw scope.modelFailure.error;
        }
      }
      if (result.interruptions.length === 0) {
        await hooks.settled();
        if (options.signal?.aborted !== true) tools.showHeld();
        unwrapState(result.state);
        return 'completed' in result && !result.cancelled ? await events.finish(result) : result;
      }
      for (const item of result.interruptions) await tools.decide(item, result.state);
      next = result.state;
    }
  } catch (error) {
    throw classify(scope, error);
  }
}

/** Marks the error of a run as a refusal, or as final if the SDK has only wrapped a final one. */
function classify({ ctx, calls, refusal, answerPart }: RunScope, error: unknown): unknown {
  const { AgentsError, GuardrailExecutionError, ToolCallError } = sdk();
  if (!(error instanceof Error)) return error;
  if (error instanceof AgentsError && error.state !== undefined) {
    unwrapState(error.state as RunState<unknown, AnyAgent>);
  }
  if (refusal !== undefined) {
    const isAnswerBlocked = refusal.stage === 'input' || refusal.stage === 'output';
    if (isAnswerBlocked && calls.streams && answerPart !== undefined) {
      void ctx.write(new Withdrawal(answerPart));
    }
    return asRefusal(error, refusal);
  }
  if (error instanceof GuardrailExecutionError || error instanceof ToolCallError) {
    return isFinal(error.error) ? asFinal(error) : error;
  }
  return error;
}
