/**
 * The HTTP proxy of a sandbox. It sends each request the way that the user's own proxy variables
 * would.
 */
import {
  type ClientRequest,
  createServer,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from 'node:http';
import { request as secureRequest } from 'node:https';
import type { Duplex } from 'node:stream';
import { openTunnel } from '../../proxy/tunnel.ts';
import { chooseProxy, socketAddress } from '../../proxy/variables.ts';
import { connectTo, joinSockets, type Reach, RefusedDestinationError } from './destinations.ts';

type Env = Readonly<Record<string, string | undefined>>;

export function createProxy(reach: Reach, env: Env): Server {
  const tunnel = async (
    { url: authority }: IncomingMessage,
    near: Duplex,
    head: Buffer,
  ): Promise<void> => {
    const { host, port } = socketAddress(new URL(`https://${authority}`));
    const proxy = chooseProxy(new URL(`https://${authority}`), env);
    // With `http:`, the tunnel leaves the handshake to the program.
    const far = await (proxy === null
      ? connectTo(host, port, reach)
      : openTunnel(proxy, new URL(`http://${authority}`)));
    near.write('HTTP/1.1 200 Connection established\r\n\r\n');
    far.write(head);
    joinSockets(near, far);
  };

  const pass = async (incoming: IncomingMessage, response: ServerResponse): Promise<void> => {
    const url = new URL(incoming.url!);
    const proxy = chooseProxy(url, env);
    const { 'proxy-connection': _, ...headers } = incoming.headers;
    const options = {
      method: incoming.method,
      headers: { ...headers, ...proxy?.headers, connection: 'close' },
    };
    let outgoing: ClientRequest;
    if (proxy === null) {
      const { host, port } = socketAddress(url);
      const far = await connectTo(host, port, reach);
      outgoing = request({
        ...options,
        path: url.pathname + url.search,
        createConnection: () => far,
      });
    } else {
      outgoing = (proxy.url.protocol === 'https:' ? secureRequest : request)(proxy.url, {
        ...options,
        path: url.href,
        agent: false,
      });
    }

    outgoing.on('error', () => response.destroy());
    outgoing.on('response', (answer) => {
      response.writeHead(answer.statusCode!, answer.rawHeaders).flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    response.on('close', () => outgoing.destroy());
    incoming.pipe(outgoing);
  };

  // A model's answer or an upload may take any time.
  return createServer({ requestTimeout: 0 })
    .on('request', (incoming, response) => {
      pass(incoming, response).catch((error: Error) =>
        response.writeHead(statusFor(error)).end(explain(error)),
      );
    })
    .on('connect', (incoming, near, head) => {
      tunnel(incoming, near, head).catch((error: Error) =>
        near.end(`HTTP/1.1 ${statusFor(error)} Error\r\n\r\n${explain(error)}`),
      );
    });
}

function statusFor(error: Error): number {
  return error instanceof RefusedDestinationError ? 403 : 502;
}

function explain({ message, code }: NodeJS.ErrnoException): string {
  return `skein: ${message || code}\n`;
}
