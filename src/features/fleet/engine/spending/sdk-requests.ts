/**
 * Finds the endpoint of a model call, which tells a local model from a hosted one. The SDKs do not
 * report it, but their providers name themselves in each request, and Node's `fetch` publishes its
 * requests.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';

interface FetchEvent {
  /** `headers` has names and values in turn. */
  readonly request: {
    readonly method: string;
    readonly origin: unknown;
    readonly headers: unknown;
  };
}

const PROVIDER_AGENT = /\bai-sdk[-/]provider-utils\//;
const OPENAI_AGENTS_AGENT = /^Agents\/JavaScript /;

const endpoints = new AsyncLocalStorage<{ baseUrl?: string | null | undefined }>();

/**
 * Makes a model call, and sets `endpoint.baseUrl` to the origin of its last POST request. Some
 * models do not reveal theirs.
 */
export function findingEndpoint<T>(
  endpoint: { baseUrl?: string | null | undefined },
  call: () => T,
): T {
  return endpoint.baseUrl == null ? endpoints.run(endpoint, call) : endpoints.exit(call);
}

/** Calls `onRequest` in the asynchronous context of each provider's POST request. */
export function watchSdkRequests(onRequest: (origin: string) => void): void {
  subscribe('undici:request:create', (event) => {
    const { request } = event as FetchEvent;
    const headers: readonly unknown[] =
      request.method === 'POST' && Array.isArray(request.headers) ? request.headers : [];
    const endpoint = endpoints.getStore();
    if (endpoint !== undefined && request.method === 'POST') {
      endpoint.baseUrl = String(request.origin);
    }

    const at = headers.findIndex(
      (name, index) => index % 2 === 0 && String(name).toLowerCase() === 'user-agent',
    );
    const agent = at < 0 ? '' : String(headers[at + 1]);
    if (PROVIDER_AGENT.test(agent) || OPENAI_AGENTS_AGENT.test(agent)) {
      onRequest(String(request.origin));
    }
  });
}
