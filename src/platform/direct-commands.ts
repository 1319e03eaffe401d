/**
 * Lets a process call the commands of its own hosts as functions instead of through their sockets.
 * A direct call behaves like one through the socket: both sides get JSON values of their own, and a
 * call that times out or outlives the socket yields the reason.
 */
import { resolve } from 'node:path';
import { setField } from '../core/kernel/copy.ts';
import { errorMessage } from '../core/kernel/errors.ts';
import type { ControlAnswer, ControlRequest } from '../runtime/embedded/index.ts';

/** Returns the host's answer, or a string that completes the sentence "The host ...". */
export type DirectCall = (
  request: ControlRequest,
  timeoutMs: number,
) => Promise<ControlAnswer | string>;

// The table is global, because a fleet's file may load another copy of this package than the CLI
// that serves it.
const HOSTS = Symbol.for('skein.direct-commands.v1');
const hosts = ((globalThis as { [HOSTS]?: Map<string, DirectCall> })[HOSTS] ??= new Map<
  string,
  DirectCall
>());
const users = new Set<object>();

/**
 * Turns direct calls on until the returned function is called. It is for servers, which send a
 * command for every request.
 */
export function callHostsDirectly(): () => void {
  const user = {};
  users.add(user);
  return () => void users.delete(user);
}

/**
 * The call to the host of this store, or undefined if direct calls are off or the host is not open
 * in this process.
 */
export function findDirectCall(store: string): DirectCall | undefined {
  return users.size === 0 ? undefined : (hosts.get(store) ?? hosts.get(resolve(store)));
}

/**
 * Offers the commands of the host of this store. Returns a function that withdraws them and ends
 * the calls in flight.
 */
export function offerDirectCalls(
  store: string,
  handle: (request: ControlRequest) => Promise<ControlAnswer>,
): () => void {
  const key = resolve(store);
  const inFlight = new Set<(answer: string) => void>();
  const answer = async (request: ControlRequest): Promise<ControlAnswer> =>
    copyAsJson(await handle(copyAsJson(request) as ControlRequest)) as ControlAnswer;
  const call: DirectCall = (request, timeoutMs) =>
    new Promise((settle) => {
      const end = (result: ControlAnswer | string): void => {
        clearTimeout(timer);
        inFlight.delete(end);
        settle(result);
      };
      const timer = setTimeout(
        end,
        timeoutMs,
        `is running but did not answer within ${timeoutMs} ms`,
      );
      inFlight.add(end);
      answer(request).then(end, (error: unknown) =>
        end({ ok: false, detail: errorMessage(error) }),
      );
    });
  hosts.set(key, call);
  return () => {
    if (hosts.get(key) === call) hosts.delete(key);
    for (const end of inFlight) end('ended before it answered');
  };
}

/** Equals `JSON.parse(JSON.stringify(given))`, but produces no text and shares the strings. */
function copyAsJson(given: unknown): unknown {
  const toJson = (given as { readonly toJSON?: unknown } | null | undefined)?.toJSON;
  const value: unknown = typeof toJson === 'function' ? toJson.call(given) : given;
  // Adding 0 turns -0 into 0.
  if (typeof value === 'number') return Number.isFinite(value) ? value + 0 : null;
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return Array.from(value, (item) => copyAsJson(item) ?? null);
  const copy: Record<string, unknown> = {};
  for (const name of Object.keys(value)) {
    const copied = copyAsJson((value as Record<string, unknown>)[name]);
    if (copied !== undefined) setField(copy, name, copied);
  }
  return copy;
}
