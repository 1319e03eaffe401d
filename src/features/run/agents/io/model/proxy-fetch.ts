/** A `fetch` that honours the proxy variables, for versions of Node before 22.21, which ignore `NODE_USE_ENV_PROXY`. */
import { once } from 'node:events';
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { isIP, type Socket } from 'node:net';
import { Readable } from 'node:stream';
import { connect } from 'node:tls';

type Env = Readonly<Record<string, string | undefined>>;

const WITHOUT_BODY: ReadonlySet<number> = new Set([204, 205, 304]);

export function proxyFetch(env: Env, direct: typeof fetch): typeof fetch {
  return async (input, init) => {
    const url = new URL(input instanceof Request ? input.url : input);
    const proxy = proxyFor(url, env);
    if (proxy === null) return direct(input, init);
    const request = new Request(input, init);
    const signal = init?.signal ?? request.signal;
    try {
      const body = Buffer.from(await request.arrayBuffer());
      const socket = await tunnel(proxy, url, signal);
      const headers = { ...Object.fromEntries(request.headers), host: url.host };
      const options = { method: request.method, path: url.pathname + url.search, headers, signal };
      const [response] = (await once(httpRequest({ ...options, createConnection: () => socket }).end(body), 'response')) as [
        IncomingMessage,
      ];
      const status = response.statusCode!;
      return new Response(WITHOUT_BODY.has(status) ? null : (Readable.toWeb(response) as ReadableStream), {
        status,
        headers: Object.entries(response.headers).map(([name, value]): [string, string] => [name, String(value)]),
      });
    } catch (cause) {
      // The shape that the AI SDK expects of a network error.
      throw signal.aborted ? cause : new TypeError('fetch failed', { cause });
    }
  };
}

function proxyFor(url: URL, env: Env): URL | null {
  const variable = (name: string): string => env[name] || env[name.toUpperCase()] || '';
  const proxy = (url.protocol === 'https:' ? variable('https_proxy') : '') || variable('http_proxy');
  const isExempt = variable('no_proxy')
    .toLowerCase()
    .split(/[\s,]+/)
    .some((entry) => {
      const name = entry.replace(/^\*?\./, '');
      return (
        entry === '*' ||
        (name !== '' && [url.hostname, hostAndPort(url)].some((host) => host === name || host.endsWith(`.${name}`)))
      );
    });
  return proxy === '' || isExempt ? null : new URL(proxy.includes('://') ? proxy : `http://${proxy}`);
}

function hostAndPort(url: URL): string {
  return `${url.hostname}:${url.port || (url.protocol === 'https:' ? 443 : 80)}`;
}

/** Opens a tunnel through the proxy with HTTP CONNECT (RFC 9110, section 9.3.6). */
async function tunnel(proxy: URL, url: URL, signal: AbortSignal): Promise<Socket> {
  const path = hostAndPort(url);
  const login = Buffer.from(decodeURIComponent(`${proxy.username}:${proxy.password}`)).toString('base64');
  const headers = { host: path, ...(proxy.username === '' ? {} : { 'proxy-authorization': `Basic ${login}` }) };
  const request = (proxy.protocol === 'https:' ? httpsRequest : httpRequest)(proxy.origin, {
    method: 'CONNECT',
    path,
    headers,
    signal,
  });
  const [response, socket] = (await once(request.end(), 'connect')) as [IncomingMessage, Socket];
  if (response.statusCode !== 200) {
    socket.destroy();
    throw new Error(`the proxy ${proxy.host} answered ${response.statusCode}`);
  }
  const host = url.hostname.replaceAll(/[[\]]/g, '');
  return url.protocol === 'https:' ? connect({ socket, host, ...(isIP(host) === 0 ? { servername: host } : {}) }) : socket;
}
