/** Stands between a client and a service on loopback, to record requests and to fail them. */
import { listen, type LocalServer } from './local-server.ts';

export interface CannedResponse {
  readonly status: number;
  readonly headers?: Record<string, string | number>;
  readonly body?: string;
}

export interface Proxy extends LocalServer {
  readonly requests: {
    readonly url: string;
    readonly authorization: string | undefined;
    readonly isWrite: boolean;
  }[];
  /** The number of requests that change something. */
  writes(): number;
  /** Answers in place of the service. `drop` closes the connection, and `hang` never answers. */
  fault: CannedResponse | 'drop' | 'hang' | null;
  /** The next write reaches the service, but its response is lost. */
  losesNextWrite: boolean;
  /** Runs once, before the next write is passed on. */
  beforeNextWrite: (() => Promise<unknown>) | null;
}

export async function startProxy(target: string): Promise<Proxy> {
  const proxy: Proxy = {
    requests: [],
    writes: () => proxy.requests.filter(({ isWrite }) => isWrite).length,
    fault: null,
    losesNextWrite: false,
    beforeNextWrite: null,
    ...(await listen(async ({ method, url = '', headers }, body, response) => {
      const isWrite = url.endsWith('/graphql')
        ? JSON.parse(body).query.startsWith('mutation')
        : method !== 'GET';
      proxy.requests.push({ url, authorization: headers.authorization, isWrite });
      const { fault, beforeNextWrite } = proxy;
      if (fault === 'hang') return;
      if (fault === 'drop') return response.destroy();
      if (fault !== null) return response.writeHead(fault.status, fault.headers).end(fault.body);
      if (isWrite) proxy.beforeNextWrite = null;
      if (isWrite) await beforeNextWrite?.();
      const forwarded = Object.entries(headers).filter(([name]) =>
        /^(authorization|accept|content-type|user-agent)$/.test(name),
      );
      const answer = await fetch(target + url, {
        method,
        headers: forwarded,
        redirect: 'manual',
        ...(body !== '' && { body }),
      });
      const bytes = Buffer.from(await answer.arrayBuffer());
      if (!isWrite || !proxy.losesNextWrite) {
        return response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(bytes);
      }
      proxy.losesNextWrite = false;
      response.destroy();
    })),
  };
  return proxy;
}
