/**
 * Watches the HTTP requests of a running tool, which show whether a failed attempt can have changed
 * anything at a service.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import { classifyOutage } from '../../../core/kernel/outages.ts';
import { endOfMicrotasks } from '../engine/execution/call-sites.ts';
import { hasNotConnected } from './retries.ts';

/** The methods that only read (RFC 9110, section 9.2.1). */
const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);

/**
 * The requests of one attempt. A request counts from its creation, unless it then fails to connect.
 */
export interface Traffic {
  reads: number;
  writes: number;
  /**
   * Whether the request that ended last was lost or met an outage, and so explains the tool's
   * error.
   */
  hasLastFailed: boolean;
  /** Whether the tool has waited for anything yet. */
  hasWaited: boolean;
  /**
   * Whether a request followed a wait, in which the tool may have written to a database or a file.
   */
  hasLateRequest: boolean;
}

interface RequestEvent {
  readonly request: { readonly method: string };
  readonly response?: { readonly statusCode: number };
  readonly error?: unknown;
}

let watched: AsyncLocalStorage<Traffic> | undefined;

export function noTraffic(): Traffic {
  return { reads: 0, writes: 0, hasLastFailed: false, hasWaited: false, hasLateRequest: false };
}

export function watchRequests(traffic: Traffic, tool: () => unknown): unknown {
  void endOfMicrotasks().then(() => (traffic.hasWaited = true));
  watched ??= subscribeToRequests();
  return watched.run(traffic, tool);
}

/** Whether the running tool has sent a request that may change something. */
export function hasSentWrite(): boolean {
  return (watched?.getStore()?.writes ?? 0) > 0;
}

function subscribeToRequests(): AsyncLocalStorage<Traffic> {
  const storage = new AsyncLocalStorage<Traffic>();
  const senders = new WeakMap<object, Traffic>();
  const counter = ({ method }: RequestEvent['request']): 'reads' | 'writes' =>
    SAFE_METHODS.has(method) ? 'reads' : 'writes';
  const on = (channels: readonly string[], listener: (event: RequestEvent) => void): void => {
    for (const channel of channels) subscribe(channel, (event) => listener(event as RequestEvent));
  };

  on(['undici:request:create', 'http.client.request.created'], ({ request }) => {
    const traffic = storage.getStore();
    if (traffic === undefined) return;
    senders.set(request, traffic);
    traffic[counter(request)] += 1;
    traffic.hasLateRequest ||= traffic.hasWaited;
  });
  on(['undici:request:headers', 'http.client.response.finish'], ({ request, response }) => {
    const traffic = senders.get(request);
    if (traffic !== undefined) {
      traffic.hasLastFailed = classifyOutage({ status: response?.statusCode }) !== null;
    }
  });
  on(['undici:request:error', 'http.client.request.error'], ({ request, error }) => {
    const traffic = senders.get(request);
    if (traffic === undefined) return;
    senders.delete(request);
    traffic.hasLastFailed = true;
    if (hasNotConnected(error)) traffic[counter(request)] -= 1;
  });
  return storage;
}
