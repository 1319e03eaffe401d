/**
 * The HTTP server through which a browser reaches a preview. It listens on loopback, and answers only under a random host name
 * below `.localhost` (RFC 6761). Cookies ignore ports, so under `localhost` or `127.0.0.1` unreviewed code would receive and
 * overwrite those of the console and of every other local application.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type ClientRequest, createServer, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { type Duplex, pipeline } from 'node:stream';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { refuseInJson, refuseUpgrade } from '../../../runtime/embedded/http-guard.ts';

export interface ProxyOptions {
  readonly connect: () => Promise<Socket>;
  /** Called for each HTTP request that is passed on. */
  readonly onRequest: () => void;
  /** Tells the application that its host is `localhost`, for one that accepts only listed host names. */
  readonly asLocalhost: boolean;
}

export interface PreviewProxy {
  readonly url: string;
  close(): void;
}

export async function openProxy({ connect, onRequest, asLocalhost }: ProxyOptions): Promise<PreviewProxy> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const host = `preview-${randomBytes(12).toString('hex')}.localhost:${port}`;
  const innerHost = asLocalhost ? `localhost:${port}` : host;
  const open = new Set<Duplex>();
  server.on('connection', (socket) => open.add(socket.on('close', () => open.delete(socket))));

  const findRefusal = ({ headers }: IncomingMessage): readonly [number, string] | null => {
    if (headers.host?.toLowerCase() !== host) return [421, 'a preview answers only under the host name in its URL'];
    // A form on a page with `Referrer-Policy: no-referrer` sends the origin `null`.
    const isOwn = [undefined, `http://${host}`].includes(headers.origin) || headers['sec-fetch-site'] === 'same-origin';
    return isOwn ? null : [403, 'requests from the pages of other sites are not allowed'];
  };
  const forward = async ({ method, url, headers }: IncomingMessage): Promise<ClientRequest> => {
    const socket = await connect();
    try {
      const renamed = withHost(headers, ['host', 'origin', 'referer'], host, innerHost);
      return request({ method, path: url, headers: renamed, createConnection: () => socket });
    } catch (error) {
      socket.destroy();
      throw error;
    }
  };

  server.on('request', (incoming, response) => {
    const refusal = findRefusal(incoming);
    if (refusal !== null) return refuseInJson(response, ...refusal);
    onRequest();

    const fail = (error: unknown): void => {
      if (response.headersSent) response.destroy();
      else refuseInJson(response, 502, `the application did not answer: ${errorMessage(error)}`);
    };
    const reply = (answer: IncomingMessage): void => {
      const { connection: _connection, 'keep-alive': _keepAlive, 'transfer-encoding': _encoding, ...headers } = answer.headers;
      // A browser enforces each of several policies, so the application's own can only restrict the page further.
      const policies = [...(answer.headersDistinct['content-security-policy'] ?? []), pagePolicy(host)].join(', ');
      try {
        response.writeHead(answer.statusCode!, {
          ...withHost(headers, ['location'], innerHost, host),
          'content-security-policy': policies,
        });
      } catch (error) {
        return fail(error);
      }
      response.flushHeaders();
      pipeline(answer, response, () => {});
    };

    forward(incoming).then((outgoing) => {
      outgoing.on('error', fail).on('response', reply);
      if (response.destroyed) outgoing.destroy();
      response.on('close', () => outgoing.destroy());
      incoming.pipe(outgoing);
    }, fail);
  });

  // A WebSocket does not count as use, because a forgotten tab keeps reconnecting that of a development server.
  server.on('upgrade', (incoming: IncomingMessage, near: Duplex, head: Buffer) => {
    near.on('error', () => near.destroy());
    const refusal = findRefusal(incoming);
    if (refusal !== null) return refuseUpgrade(near, ...refusal);
    const fail = (): void => refuseUpgrade(near, 502, 'the application did not accept the upgrade');
    const join = ({ rawHeaders }: IncomingMessage, far: Duplex, farHead: Buffer): void => {
      const headers = rawHeaders.map((text, index) => (index % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join('');
      near.write(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n`, 'latin1');
      near.write(farHead);
      far.write(head);
      pipeline(near, far, near, () => far.destroy());
    };
    forward(incoming).then((outgoing) => {
      near.on('close', () => outgoing.destroy());
      outgoing.on('error', fail).on('response', fail).on('upgrade', join).end();
    }, fail);
  });

  return {
    url: `http://${host}/`,
    close() {
      server.close();
      for (const socket of open) socket.destroy();
    },
  };
}

/** Keeps a page's requests and forms away from the machine's other HTTP servers. Files from a CDN still load. */
function pagePolicy(host: string): string {
  return `default-src 'self' ws://${host} https: data: blob: 'unsafe-inline' 'unsafe-eval'; form-action 'self'`;
}

function withHost(headers: IncomingHttpHeaders, names: readonly string[], from: string, to: string): IncomingHttpHeaders {
  const renamed = { ...headers };
  for (const name of names) {
    const value = headers[name];
    if (typeof value === 'string') renamed[name] = value === from ? to : value.replace(`http://${from}`, `http://${to}`);
  }
  return renamed;
}
