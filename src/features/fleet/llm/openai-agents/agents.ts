/**
 * Makes the wrappers that stand in for the application's agents during a run, and for the runner.
 */
import type { Handoff, Model, RunContext, Runner, RunState } from '@openai/agents';
import type { NamedModel } from './model.ts';
import { type AnyAgent, inherit, type RunScope, standIn, unwrap } from './scope.ts';
import { sdk } from './sdk.ts';

export type WrapModel = (model: NamedModel) => Model;

export interface Wrapping {
  readonly model: WrapModel;
  /** Makes further changes to a new wrapper. */
  readonly agent?: (wrapper: AnyAgent, original: AnyAgent) => void;
  /** Invokes a handoff that may have an `onHandoff` function. */
  readonly handoff?: (handoff: Handoff, run: RunContext, input: string) => Promise<AnyAgent>;
}

/** Returns a function that wraps an agent's model and the agents that it hands off to. */
export function agentWrapper(scope: RunScope, wrapping: Wrapping): (agent: AnyAgent) => AnyAgent {
  const wrappers = new Map<AnyAgent, AnyAgent>();
  const wrap = (given: AnyAgent): AnyAgent => {
    const original = unwrap(given);
    const known = wrappers.get(original);
    if (known !== undefined) return known;
    const wrapper = inherit(original);
    wrappers.set(original, wrapper);
    wrapper.model = wrapConfigured(scope, original.model, original.name, wrapping.model);
    wrapper.getSystemPrompt = (run) => original.getSystemPrompt(run);
    wrapper.getPrompt = (run) => original.getPrompt(run);
    wrapper.emit = (type, ...args) => original.emit(type, ...(args.map(unwrap) as typeof args));
    wrapper.getEnabledHandoffs = async (run) =>
      (await original.getEnabledHandoffs(run)).map((handoff) =>
        handoff.clone({
          agent: wrap(handoff.agent),
          agentName: handoff.agentName,
          async onInvokeHandoff(...args) {
            // A handoff that is given as a plain agent has no `onHandoff`.
            const invoke = original.handoffs.includes(handoff) ? wrapping.handoff : undefined;
            return wrap(await (invoke?.(handoff, ...args) ?? handoff.onInvokeHandoff(...args)));
          },
        }),
      );
    wrapping.agent?.(wrapper, original);
    return wrapper;
  };
  return wrap;
}

/**
 * A runner like `given` whose models are wrapped. `config` replaces fields of its configuration.
 */
export function wrapRunner(
  scope: RunScope,
  given: Runner,
  agent: AnyAgent,
  wrap: WrapModel,
  config: object = {},
): Runner {
  const { getDefaultModel, Runner } = sdk();
  // The runner of `asTool` inherits the wrapped provider and model of the outer run.
  const model = unwrap(given.config.model);
  const provider = unwrap(given.config.modelProvider);
  const getModel = async (name?: string): Promise<Model> => {
    const found = await provider.getModel(name);
    return wrap({
      model: found,
      name: name || nameForPrice(scope, modelId(found) ?? getDefaultModel(), agent.name),
    });
  };
  const runner = new Runner({
    ...given.config,
    ...config,
    ...(model !== undefined && { model: wrapConfigured(scope, model, agent.name, wrap) }),
    modelProvider: standIn({ getModel }, provider),
  });
  runner.emit = (type, ...args) => given.emit(type, ...(args.map(unwrap) as typeof args));
  return runner;
}

/** The agent and all those that it can hand off to. */
export function reachableAgents(agent: AnyAgent): AnyAgent[] {
  const found = new Set([agent]);
  for (const one of found) {
    for (const handoff of one.handoffs) found.add('agent' in handoff ? handoff.agent : handoff);
  }
  return [...found];
}

/**
 * Puts the application's agents back into the state of a run that has ended, so that its result
 * refers to them.
 */
export function unwrapState(state: RunState<unknown, AnyAgent>): void {
  const { _generatedItems: items, _outputGuardrailResults: verdicts } = state;
  for (const holder of [state, ...items, ...verdicts]) unwrapFields(holder);
}

export function unwrapFields(holder: object): void {
  for (const [key, value] of Object.entries(holder)) {
    if (unwrap(value) !== value) Reflect.set(holder, key, unwrap(value));
  }
}

export function wrapConfigured(
  scope: RunScope,
  model: string | Model,
  agentName: string,
  wrap: WrapModel,
): string | Model {
  if (typeof model === 'string') return model;
  return standIn(
    wrap({ model, name: nameForPrice(scope, modelId(model) ?? agentName, agentName) }),
    model,
  );
}

/** The SDK's `Model` has no id, but its model for the Responses API has a field with it. */
function modelId(model: Model): string | undefined {
  const id: unknown = Reflect.get(model, '_model');
  return typeof id === 'string' ? id : undefined;
}

/** The model's id, unless the `price` function knows the model only by the name of its agent. */
function nameForPrice({ options: { price } }: RunScope, id: string, agentName: string): string {
  return typeof price === 'function' && price(id) === undefined && price(agentName) !== undefined
    ? agentName
    : id;
}
