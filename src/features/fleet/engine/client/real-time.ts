/**
 * The parts of a flow's client that need a real clock. A flow and the router of a cluster share
 * them.
 */
import { randomUUID } from 'node:crypto';
import {
  checkOptions,
  type Id,
  is,
  type OptionRule,
  TimeoutError,
  TIMER_MS_MAX,
} from '../../../../core/kernel/index.ts';
import type { FlowClient } from './client.ts';
import type { ResultOptions } from '../flow.ts';

export const aTimeout: OptionRule = is.rule(
  'a number of milliseconds or Infinity',
  (value) => typeof value === 'number' && value >= 0,
);

/** Calls `client.result` with a timeout and an abort signal. */
export async function resultWithin(
  client: Pick<FlowClient, 'result'>,
  id: string,
  options: ResultOptions = {},
): Promise<unknown> {
  checkOptions<ResultOptions>('result', options, {
    timeoutMs: aTimeout,
    signal: is.rule('an AbortSignal', (one) => one instanceof AbortSignal),
  });
  const { timeoutMs = Infinity, signal } = options;
  if (timeoutMs > TIMER_MS_MAX) return client.result(id, signal);
  const timeout = new AbortController();
  const timer = setTimeout(
    () => timeout.abort(new TimeoutError(`message ${id} did not finish within ${timeoutMs} ms`)),
    timeoutMs,
  );
  try {
    return await client.result(
      id,
      signal === undefined ? timeout.signal : AbortSignal.any([signal, timeout.signal]),
    );
  } finally {
    clearTimeout(timer);
  }
}

/**
 * A new message id. It starts with the time, so that the records and index entries of new messages
 * are appended instead of scattered.
 */
export function newId(): Id {
  const random = randomUUID();
  return (Date.now().toString(16).padStart(12, '0') + random.slice(0, 8) + random.slice(24)) as Id;
}
