/**
 * Maps the requests of an external worker process (`step`, `sleep`, `call`, ...) to methods of the
 * handler's context, which validate the arguments.
 */
import type { Contract } from '../../../core/protocol/index.ts';
import type { AgentContext } from '../engine/index.ts';
import { DELIVERY_NAMES } from '../engine/client/send-options.ts';
import { requireContract } from './answer.ts';
import { WorkerCallbacks } from './worker-callbacks.ts';
import { type Line, pickFields } from './worker-line.ts';
import type { WorkerSteps } from './worker-steps.ts';

/** Resolves with the value of the reply. Throws if the request is invalid. */
export type StartRequest = (line: Line) => Promise<unknown>;

/** Returns the request handlers of one attempt, by line type. */
export function requestTable(
  label: string,
  ctx: AgentContext,
  calls: readonly Contract[],
  steps: WorkerSteps,
): ReadonlyMap<string, StartRequest> {
  const callee = ({ contract }: Line): Contract =>
    requireContract(calls, contract, `${label} called`, 'the option "calls" of worker()');
  const callbacks = new WorkerCallbacks(label, ctx);
  let publishCount = 0;
  // Builds the handler of a request that publishes a value while the message runs: a stream chunk,
  // a status or attributes. A value that is published inside a step is attributed to that step.
  const publish =
    (act: (value: never) => unknown): StartRequest =>
    (line) => {
      const stepRun = steps.find(line);
      const apply = (): Promise<unknown> => Promise.resolve(act((line['value'] ?? null) as never));
      // The step that published it has ended, so drop the value.
      if (stepRun === undefined) return Promise.resolve();
      if (stepRun !== null) return stepRun.within(apply);
      // To avoid publishing a value twice, a replay identifies it by the last result that the
      // handler had received before it. That is reliable only if the worker had no other request
      // open (`alone`). Otherwise the value is published in a step of its own.
      return line['alone'] === true ? apply() : ctx.step(`${line.type} ${++publishCount}`, apply);
    };
  const table: Record<string, StartRequest> = {
    step: (line) => steps.start(line),
    sleep: ({ ms, until }) =>
      ctx.sleep(typeof until === 'number' ? new Date(until) : (ms as number)),
    time: () => ctx.currentTime(),
    signal: (line) => ctx.waitForSignal(line['name'] as string, pickFields(line, 'timeoutMs')),
    call: (line) => ctx.call(callee(line), line['data']),
    'call-all': (line) =>
      ctx.callAll(callee(line), line['data'] as unknown[], pickFields(line, 'concurrency')),
    start: (line) => ctx.start(callee(line), line['data'], pickFields(line, ...DELIVERY_NAMES)),
    callback: (line) => callbacks.create(line),
    'callback-result': (line) => callbacks.result(line),
    authorize: (line) =>
      ctx.authorize(line['tool'] as string, line['input'], pickFields(line, 'approval')),
    write: publish(ctx.write),
    status: publish(ctx.setStatus),
    attributes: publish(ctx.setAttributes),
    flag: (line) => ctx.flag(line['name'] as string, pickFields(line, 'key')),
    recall: ({ query }) => ctx.recall(query as string),
    revise: ({ memory, change }) => ctx.revise(memory as string, change as string),
    forget: ({ memory }) => ctx.forget(memory as string),
    verify: ({ memory, holds, check }) =>
      ctx.verify(memory as string, holds as boolean, check as string),
    patched: ({ name }) => Promise.resolve(ctx.patched(name as string)),
  };
  return new Map(Object.entries(table));
}
