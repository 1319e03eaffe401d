/**
 * Runs the SDK's four kinds of guardrails as steps, so that each is asked once and its verdict
 * holds in every replay.
 */
import type {
  GuardrailFunctionOutput,
  InputGuardrail,
  OutputGuardrail,
  RunContext,
  ToolGuardrailFunctionOutput,
} from '@openai/agents';
import { hasRefusedOperation } from '../../engine/operations/step-runner.ts';
import { currentStep } from '../durable-calls.ts';
import type { GuardrailRefusal } from '../refusal.ts';
import type { HookChanges } from './hooks.ts';
import { type AnyAgent, type RunScope, unwrap } from './scope.ts';

const NAME_CHARS_MAX = 100;

type Verdict = Partial<GuardrailFunctionOutput & ToolGuardrailFunctionOutput>;

interface GuardrailArguments {
  readonly agent: AnyAgent;
  readonly context: RunContext;
  readonly toolCall?: {
    readonly callId: string;
    readonly name: string;
    readonly namespace?: string | undefined;
    readonly arguments: string;
  };
}

/** Wraps the input or output guardrails of an agent or a runner. */
export function durableGuardrails<G extends InputGuardrail | OutputGuardrail>(
  scope: RunScope,
  hooks: HookChanges,
  stage: 'input' | 'output',
  guardrails: readonly G[] = [],
): G[] {
  return guardrails.map((guardrail) => ({
    ...guardrail,
    name: guardrail.name,
    execute: (args: GuardrailArguments) =>
      askGuardrail(scope, hooks, { stage, guardrail: guardrail.name }, args, (own) =>
        guardrail.execute(own as never),
      ),
  }));
}

/**
 * Returns the guardrail's stored verdict, or asks for it. A trip is noted in `scope`; the SDK then
 * throws its own error.
 */
export async function askGuardrail<A extends GuardrailArguments, V extends Verdict>(
  scope: RunScope,
  hooks: HookChanges,
  refusal: GuardrailRefusal,
  args: A,
  execute: (args: A) => Promise<V>,
): Promise<V> {
  await hooks.settled();
  const own = { ...args, agent: unwrap(args.agent) };
  const ask = (): Promise<V> => askOnce(scope, refusal, own, () => execute(own));
  const verdict = await (scope.predatesGuardrailSteps
    ? execute(own)
    : withKeysOfCall(scope, refusal, args, ask));
  if (verdict.tripwireTriggered || verdict.behavior?.type === 'throwException') {
    scope.refusal ??= refusal;
  }
  return verdict;
}

/** The name of the step that stores a verdict. */
export function guardrailStep(
  { stage, guardrail }: GuardrailRefusal,
  callId: string | undefined,
): string {
  const label = `${stage} guardrail ${(guardrail || 'without a name').slice(0, NAME_CHARS_MAX)}`;
  return callId === undefined ? label : `${label} ${callId.slice(-NAME_CHARS_MAX / 2)}`;
}

/** A tool's guardrail takes its idempotency keys from the call that it judges. */
function withKeysOfCall<T>(
  scope: RunScope,
  refusal: GuardrailRefusal,
  { toolCall }: GuardrailArguments,
  run: () => T,
): T {
  if (toolCall === undefined) return run();
  const { callId: id, namespace = '', arguments: writtenInput } = toolCall;
  const name = guardrailStep(refusal, undefined);
  const qualifiedName = `${name} ${namespace}.${toolCall.name}`;
  return scope.calls.withKeys(
    { id, name, qualifiedName, stepName: guardrailStep(refusal, id), input: null, writtenInput },
    run,
  );
}

async function askOnce<V extends Verdict>(
  scope: RunScope,
  refusal: GuardrailRefusal,
  { context, toolCall }: GuardrailArguments,
  execute: () => Promise<V>,
): Promise<V> {
  const name = guardrailStep(refusal, toolCall?.callId);
  const ask = async (): Promise<V> => storable(await scope.withNestedRuns(execute));
  const stored = await scope.calls.step(name, context.context, async () => {
    const [result] = await Promise.allSettled([ask()]);
    if (hasRefusedOperation(currentStep())) return null;
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  });
  if (stored !== null) return stored;
  // The guardrail uses `ctx` to run a step or call an agent, which a step cannot do. So only its
  // verdict is a step.
  const verdict = await ask();
  return await scope.calls.step(name, undefined, () => verdict);
}

/** `outputInfo` may be anything. If it has no JSON form, the verdict is stored without it. */
function storable<V extends Verdict>(verdict: V): V {
  try {
    JSON.stringify(verdict, (_, field: unknown) => (typeof field === 'bigint' ? null : field));
    return verdict;
  } catch {
    return { ...verdict, outputInfo: undefined };
  }
}
