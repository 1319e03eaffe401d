/**
 * Intercepts the runs that a tool or a guardrail starts with the SDK's own `run` or `asTool`. The
 * SDK has no hook for them, so `Runner.prototype.run` is wrapped. Anywhere else, the wrapper only
 * calls the original.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type {
  AgentInputItem,
  IndividualRunOptions,
  Runner,
  RunResult,
  RunState,
  RunStreamEvent,
  StreamedRunResult,
} from '@openai/agents';
import type { AnyAgent } from './scope.ts';
import { sdk } from './sdk.ts';

export type RunInput = string | AgentInputItem[] | RunState<unknown, AnyAgent>;
export type OnEvent = (event: RunStreamEvent) => unknown;
export type RunOptions = IndividualRunOptions<unknown> & { readonly onEvent?: OnEvent };
export type AnyResult = RunResult<unknown, AnyAgent> | StreamedRunResult<unknown, AnyAgent>;
export type StartRun = (
  runner: Runner,
  agent: AnyAgent,
  input: RunInput,
  options?: RunOptions,
) => Promise<AnyResult>;

type RunMethod = (
  this: Runner,
  agent: AnyAgent,
  input: RunInput,
  options?: RunOptions,
) => Promise<AnyResult>;

const interceptors = new AsyncLocalStorage<{ start: StartRun | null }>();
let original: RunMethod | undefined;

/** Calls `run`, and passes the SDK runs that it starts before it ends to `start`. */
export async function interceptRuns<T>(start: StartRun, run: () => Promise<T>): Promise<T> {
  install();
  const interceptor: { start: StartRun | null } = { start };
  try {
    return await interceptors.run(interceptor, run);
  } finally {
    interceptor.start = null;
  }
}

/** Starts a run that is not intercepted. */
export const plainRun: StartRun = (runner, ...args) => install().apply(runner, args);

function install(): RunMethod {
  if (original !== undefined) return original;
  const prototype = sdk().Runner.prototype as unknown as { run: RunMethod };
  original = prototype.run;
  prototype.run = function run(...args) {
    return (interceptors.getStore()?.start ?? plainRun)(this, ...args);
  };
  return original;
}
