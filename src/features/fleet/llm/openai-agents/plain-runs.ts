/**
 * Counts the runs that a tool or a guardrail starts with the SDK's own `run`. They keep the
 * application's agents, because a `RunState` identifies agents by reference. Outside a step, each
 * model call becomes one, because a replay would pay for it again.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Model, ModelRequest } from '@openai/agents';
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import type { Step } from '../../engine/definition/context.ts';
import { asFinal } from '../../engine/failures.ts';
import { runningStep } from '../../engine/operations/step-runner.ts';
import { DurableCalls, type DurableContext } from '../durable-calls.ts';
import { reachableAgents, wrapConfigured, type WrapModel, wrapRunner } from './agents.ts';
import { errorClasses } from './error-classes.ts';
import { countedModel, durableModel, isCounted } from './model.ts';
import { type AnyResult, plainRun, type StartRun } from './nested-runs.ts';
import type { RunScope } from './scope.ts';

/** In a counted run: the wrapper of each `Model` object that its agents have. */
const modelWrappers = new AsyncLocalStorage<Map<Model, Model>>();
const redirects = new WeakSet<object>();
const NO_STEP: Step = { idempotencyKey: '', attempt: 1, signal: new AbortController().signal };

export async function runCounted(
  scope: RunScope,
  ...[runner, agent, ...rest]: Parameters<StartRun>
): Promise<AnyResult> {
  // New steps would shift the stored ones of such a message, so its calls are charged in each
  // replay.
  const step = runningStep()?.step ?? (scope.predatesGuardrailSteps ? NO_STEP : undefined);
  const own = step === undefined ? nestedScope(scope) : scope;
  const wrap: WrapModel = (named) =>
    step === undefined ? durableModel(own, named, () => undefined) : countedModel(own, named, step);
  // A model that is given by name comes from the runner.
  const wrappers = new Map<Model, Model>();
  for (const { model, name } of reachableAgents(agent)) {
    if (typeof model === 'string') continue;
    if (!redirect(model)) {
      const problem = `a run() of the agent ${name} cannot be counted, because its model is frozen: do not freeze it, or use agentTool`;
      throw asFinal(new InvalidOptionError(problem));
    }
    wrappers.set(model, wrapConfigured(own, model, name, wrap) as Model);
  }
  return await modelWrappers.run(
    wrappers,
    plainRun,
    wrapRunner(own, runner, agent, wrap),
    agent,
    ...rest,
  );
}

/**
 * Makes the model pass its calls to its wrapper during a counted run. Returns false if the model
 * cannot be changed.
 */
function redirect(model: Model): boolean {
  return (['getResponse', 'getStreamedResponse'] as const).every((key) => {
    const original = Reflect.get(model, key) as ((request: ModelRequest) => unknown) | undefined;
    if (original === undefined || redirects.has(original)) return true;
    function value(this: Model, request: ModelRequest): unknown {
      const wrapper = modelWrappers.getStore()?.get(this);
      return wrapper === undefined || isCounted(request)
        ? original!.call(this, request)
        : wrapper[key](request);
    }
    redirects.add(value);
    return Reflect.defineProperty(model, key, { value, writable: true, configurable: true });
  });
}

/**
 * Its steps have their own name, so that a replay that skips them cannot give their results to the
 * outer run.
 */
function nestedScope(scope: RunScope): RunScope {
  const { ctx, options } = scope;
  const step: DurableContext['step'] = (name, ...rest) => ctx.step(`nested ${name}`, ...rest);
  const own = Object.create(ctx, { step: { value: step } }) as DurableContext;
  return {
    ...scope,
    calls: new DurableCalls('durableRun', own, { ...options, stream: false }, errorClasses()),
  };
}
