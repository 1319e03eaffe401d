/** The requests of a worker. Each is a call of the agent's context, which validates the arguments. */
import type { Contract } from '../../../core/protocol/index.ts';
import { type AgentContext, keepAwaited } from '../../flow/index.ts';
import { contractAmong } from './answer.ts';
import { type Line, pickFields } from './worker-line.ts';
import type { WorkerSteps } from './worker-steps.ts';

/** Resolves with the value of the reply. Throws if the request is invalid. */
export type StartRequest = (line: Line) => Promise<unknown>;

/** By the type of the line, for one attempt. */
export function requestTable(
  who: string,
  ctx: AgentContext,
  calls: readonly Contract[],
  steps: WorkerSteps,
): ReadonlyMap<string, StartRequest> {
  const callee = ({ contract }: Line): Contract =>
    contractAmong(calls, contract, `${who} called`, 'the option "calls" of worker()');
  const table: Record<string, StartRequest> = {
    step: (line) => steps.start(line),
    sleep: ({ ms, until }) => ctx.sleep(typeof until === 'number' ? new Date(until) : (ms as number)),
    time: () => ctx.currentTime(),
    signal: (line) => keepAwaited(ctx.waitForSignal(line['name'] as string, pickFields(line, 'timeoutMs'))),
    call: (line) => ctx.call(callee(line), line['data']),
    'call-all': (line) => ctx.callAll(callee(line), line['data'] as unknown[], pickFields(line, 'concurrency')),
    flag: (line) => ctx.flag(line['name'] as string, pickFields(line, 'key')),
    recall: ({ query }) => ctx.recall(query as string),
    patched: ({ name }) => Promise.resolve(ctx.patched(name as string)),
  };
  return new Map(Object.entries(table));
}
