/**
 * Sends `fetch`, `WebSocket` and chosen clients of `node:http` through the proxy in the
 * environment. Node's own support is missing in some supported versions, proxies loopback, and
 * prints the password of a malformed value.
 */
import type { Agent, ClientRequest, ClientRequestArgs } from 'node:http';
import type { AgentOptions } from 'node:https';
import { isIPv6, type Socket } from 'node:net';
import { setEnvironmentData } from 'node:worker_threads';
import { openTunnel, proxyRefusal } from './tunnel.ts';
import { childProxyVariables, chooseProxy, type ProxyServer, socketAddress } from './variables.ts';

/**
 * Where every copy of undici, including Node's, finds its dispatcher: one symbol for each version
 * of the interface.
 */
const DISPATCHERS = [2, 1].map((version) => Symbol.for(`undici.globalDispatcher.${version}`));

type Handler = Record<string, ((...args: unknown[]) => unknown) | undefined>;
type Connected = (error: Error | null, socket?: Socket) => void;

interface Dispatcher {
  dispatch(
    request: { origin: string | URL; path: string; headers?: object | null; upgrade?: unknown },
    handler: Handler,
  ): boolean;
}

/** The environment as the user set it, once this thread follows a proxy. */
let followed: NodeJS.ProcessEnv | undefined;
let hasWarned = false;

/**
 * Makes `fetch` and `WebSocket` of this thread follow the proxy variables. Only Skein's own entry
 * points call it. A worker thread does so if its environment data has `skein.proxy`.
 */
export function followProxyVariables(): void {
  const { env } = process;
  if (
    followed !== undefined ||
    !(env.https_proxy || env.HTTPS_PROXY || env.http_proxy || env.HTTP_PROXY)
  ) {
    return;
  }
  followed = { ...env };
  setEnvironmentData('skein.proxy', true);
  Object.assign(env, childProxyVariables(env));
  const current = globalDispatcher();
  // Any other class was chosen by a preloaded module, which then decides about proxies.
  if (['Agent', 'EnvHttpProxyAgent'].includes(current.constructor.name)) routeDispatcher(current);
}

/** Like `fetch`, which otherwise gives up after five minutes without a byte. */
export function fetchWithoutTimeouts(
  input: string | URL | Request,
  init?: RequestInit,
): Promise<Response> {
  const timeouts = { headersTimeout: 0, bodyTimeout: 0 };
  const dispatcher: Dispatcher = {
    dispatch: (request, handler) =>
      globalDispatcher().dispatch({ ...request, ...timeouts }, handler),
  };
  return fetch(input, { ...init, dispatcher: dispatcher as never });
}

function globalDispatcher(): Dispatcher {
  void new Headers(); // loads Node's undici, which creates the dispatcher
  return DISPATCHERS.map((key) => Reflect.get(globalThis, key) as Dispatcher | undefined).find(
    Boolean,
  )!;
}

/**
 * An agent for a client of `node:http` or `node:https`. Undefined unless this thread follows a
 * proxy.
 */
export function createProxyAgent(protocol: string, options: AgentOptions = {}): Agent | undefined {
  if (followed === undefined) return undefined;
  const agent = new (process.getBuiltinModule(
    protocol === 'https:' ? 'node:https' : 'node:http',
  ).Agent)(options) as Agent & {
    addRequest(request: ClientRequest, target: ClientRequestArgs): void;
  };
  const addRequest = agent.addRequest.bind(agent);
  const connectDirectly = agent.createConnection.bind(agent);
  const toUrl = ({ host, port, socketPath }: ClientRequestArgs): URL =>
    new URL(
      socketPath
        ? 'http://localhost'
        : `${protocol}//${isIPv6(host!) ? `[${host}]` : host}:${port}`,
    );
  return Object.assign(agent, {
    addRequest(request: ClientRequest, target: ClientRequestArgs): void {
      const url = toUrl(target);
      const proxy = findProxy(url);
      if (!canForward(proxy, url) || request.headersSent) return addRequest(request, target);
      request.path = url.origin + request.path;
      request.setHeaders(new Map(Object.entries(proxy.headers)));
      addRequest(request, { ...target, ...socketAddress(proxy.url) });
    },
    createConnection(target: ClientRequestArgs, done: Connected): unknown {
      const url = toUrl(target);
      return findProxy(url) === null ? connectDirectly(target) : connect(url, done, target);
    },
  });
}

/**
 * Node does not export undici's classes, so the two connection pools are built with the class of
 * its dispatcher.
 */
function routeDispatcher(dispatcher: Dispatcher): void {
  const Pools = dispatcher.constructor as new (options: object) => Dispatcher;
  // Under `NODE_USE_ENV_PROXY`, that class would apply the variables again.
  const direct = new Pools({ httpProxy: '', httpsProxy: '' });
  const tunnels = new Pools({
    httpProxy: '',
    httpsProxy: '',
    connect: ({ protocol, host }: Pick<URL, 'protocol' | 'host'>, done: Connected) =>
      connect(new URL(`${protocol}//${host}`), done),
  });
  dispatcher.dispatch = (request, handler) => {
    const url = new URL(request.origin);
    const proxy = findProxy(url);
    if (proxy === null) return direct.dispatch(request, handler);
    if (!canForward(proxy, url) || request.upgrade || Symbol.iterator in (request.headers ?? {})) {
      return tunnels.dispatch(request, handler);
    }
    explainRefusedLogin(handler, proxy, url);
    const headers = { ...request.headers, host: url.host, ...proxy.headers };
    return direct.dispatch(
      { ...request, origin: proxy.url.origin, path: url.origin + request.path, headers },
      handler,
    );
  };
}

/**
 * `fetch` turns the status 407 into an error without a message. The callback's name depends on the
 * version of undici.
 */
function explainRefusedLogin(handler: Handler, proxy: ProxyServer, url: URL): void {
  for (const name of ['onHeaders', 'onResponseStart']) {
    const original = handler[name]?.bind(handler);
    if (original === undefined) continue;
    handler[name] = (...args) => {
      if (args.includes(407)) throw proxyRefusal(proxy, url, 407);
      return original(...args);
    };
  }
}

/**
 * Plain HTTP is sent to the proxy as a request, because most proxies open tunnels only to port 443.
 */
function canForward(proxy: ProxyServer | Error | null, url: URL): proxy is ProxyServer {
  return url.protocol === 'http:' && !(proxy instanceof Error) && proxy?.url.protocol === 'http:';
}

function connect(url: URL, done: Connected, tlsOptions?: object): void {
  const proxy = findProxy(url)!;
  const opened =
    proxy instanceof Error ? Promise.reject(proxy) : openTunnel(proxy, url, tlsOptions);
  opened.then((socket) => done(null, socket), done);
}

/**
 * A malformed variable fails only the connections that need it, so that commands such as
 * `skein halt` still work.
 */
function findProxy(url: URL): ProxyServer | Error | null {
  try {
    return chooseProxy(url, followed!);
  } catch (error) {
    // Some clients, such as `WebSocket`, hide the cause of a failure.
    if (!hasWarned) process.stderr.write(`skein: ${(error as Error).message}\n`);
    hasWarned = true;
    return error as Error;
  }
}
