/**
 * The worker entry point of a `PureThread`. It loads only the module with the pure functions, to
 * keep each run's startup fast.
 */
import { parentPort, workerData } from 'node:worker_threads';
import type { PureResponse, PureRequest } from './pure.ts';

const functions = (await import(workerData as string)) as Readonly<
  Record<string, (payload: unknown) => unknown>
>;

parentPort!.on('message', (request: PureRequest) => void respond(request));

async function respond({ id, name, payload }: PureRequest): Promise<void> {
  let answer: PureResponse;
  try {
    answer = Object.hasOwn(functions, name)
      ? { id, ok: true, value: await functions[name]!(payload) }
      : { id, ok: false, detail: `unknown pure function "${name}"` };
  } catch (error) {
    answer = { id, ok: false, detail: error instanceof Error ? error.message : String(error) };
  }
  parentPort!.postMessage(answer);
}
