/**
 * The HTTP servers through which a browser reaches a preview, one for each of the preview's ports.
 * They listen on loopback, and answer only under a random host name below `.localhost` (RFC 6761).
 * Cookies ignore ports, so under `localhost` or `127.0.0.1` unreviewed code would receive and
 * overwrite those of the console and of every other local application. For the same reason, a
 * preview's servers share their cookies as they do on `localhost`.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  type ClientRequest,
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request,
  type Server,
  type ServerResponse,
} from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { type Duplex, pipeline } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { errorMessage } from '../../../core/kernel/errors.ts';
import { refuseInJson, refuseUpgrade } from '../../../runtime/embedded/http-guard.ts';
import { addingPageScript, Addresses, SCRIPT_PATH } from './addresses.ts';

export interface ProxyOptions {
  readonly connect: (port: number) => Promise<Socket>;
  /** Called for each HTTP request that is passed on. */
  readonly onRequest: () => void;
  /**
   * Whether the server on this port is told that it is `localhost`, for one that accepts only
   * listed hosts or origins.
   */
  readonly isLocalhost: (port: number) => boolean;
}

const TRANSLATED_RESPONSE =
  /^(?:text\/(?:html|css|javascript|event-stream)|application\/(?:javascript|(?:[\w.-]+\+)?json))\b/i;
const TRANSLATED_REQUEST = /^application\/(?:json|x-www-form-urlencoded)\b/i;
/** A request's body is translated in memory, because many servers need its length in advance. */
const TRANSLATED_BYTES_MAX = 1024 * 1024;
const PROBE_MS_MAX = 10_000;

export class PreviewProxy {
  readonly #options: ProxyOptions;
  readonly #addresses = new Addresses(`preview-${randomBytes(12).toString('hex')}.localhost`);
  readonly #servers: Server[] = [];
  readonly #open = new Set<Duplex>();
  readonly #hostNames = new Map<number, Promise<string>>();

  constructor(options: ProxyOptions) {
    this.#options = options;
  }

  /** Serves one more of the preview's ports, and resolves with its URL. */
  async expose(port: number): Promise<string> {
    const server = createServer();
    this.#servers.push(server);
    server.on('connection', (socket) =>
      this.#open.add(socket.on('close', () => this.#open.delete(socket))),
    );
    server.on('request', (incoming, response) => this.#answer(port, incoming, response));
    server.on('upgrade', (incoming: IncomingMessage, near: Duplex, head: Buffer) =>
      this.#upgrade(port, incoming, near, head),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');

    const outer = (server.address() as AddressInfo).port;
    this.#addresses.ports.set(port, outer);
    return `http://${this.#addresses.hostname}:${outer}/`;
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const socket of this.#open) socket.destroy();
  }

  #answer(port: number, incoming: IncomingMessage, response: ServerResponse): void {
    const refusal = this.#findRefusal(incoming);
    if (refusal !== null) return refuseInJson(response, ...refusal);
    this.#options.onRequest();
    if (incoming.url === SCRIPT_PATH) {
      response
        .writeHead(200, { 'content-type': 'text/javascript', 'cache-control': 'no-store' })
        .end(this.#addresses.pageScript);
      return;
    }

    const fail = (error: unknown): void => {
      if (response.headersSent) response.destroy();
      else refuseInJson(response, 502, `the application did not answer: ${errorMessage(error)}`);
    };
    const send = async (): Promise<void> => {
      const body = await this.#translatedBody(port, incoming);
      const outgoing = await this.#forward(
        port,
        incoming,
        body === null ? {} : { 'content-length': String(body.length) },
      );
      outgoing.on('error', fail).on('response', (answer) => {
        try {
          this.#reply(incoming, answer, response);
        } catch (error) {
          fail(error);
        }
      });
      if (response.destroyed) outgoing.destroy();
      response.on('close', () => outgoing.destroy());
      if (body === null) incoming.pipe(outgoing);
      else outgoing.end(body);
    };
    send().catch(fail);
  }

  #reply(incoming: IncomingMessage, answer: IncomingMessage, response: ServerResponse): void {
    const {
      connection: _connection,
      'keep-alive': _keepAlive,
      'transfer-encoding': _encoding,
      ...own
    } = answer.headers;
    const headers = translateHeaders(own, this.#addresses.forBrowser);
    // A browser enforces each of several policies, so the application's own can only restrict the
    // page further.
    headers['content-security-policy'] = [
      headers['content-security-policy'] ?? [],
      pagePolicy(this.#addresses.hosts),
    ]
      .flat()
      .join(', ');
    if (headers['set-cookie'] !== undefined) {
      headers['set-cookie'] = headers['set-cookie'].map((cookie) =>
        cookie.replace(/; *domain=\.?localhost(?=;|$)/i, ''),
      );
    }

    const type = headers['content-type'] ?? '';
    const isWhole =
      headers['content-encoding'] === undefined && headers['content-range'] === undefined;
    const isDownload = headers['content-disposition']?.startsWith('attachment') === true;
    const steps =
      isWhole && !isDownload && TRANSLATED_RESPONSE.test(type)
        ? [this.#addresses.bodyForBrowser()]
        : [];
    const isPage =
      /^(?:document|i?frame)$/.test(incoming.headers['sec-fetch-dest'] ?? '') &&
      /^text\/html/i.test(type);
    if (steps.length > 0 && isPage) steps.push(addingPageScript());
    if (steps.length > 0) delete headers['content-length'];

    response.writeHead(answer.statusCode!, headers).flushHeaders();
    pipeline([answer, ...steps, response], () => {});
  }

  // A WebSocket does not count as use, because a forgotten tab keeps reconnecting that of a
  // development server.
  #upgrade(port: number, incoming: IncomingMessage, near: Duplex, head: Buffer): void {
    near.on('error', () => near.destroy());
    const refusal = this.#findRefusal(incoming);
    if (refusal !== null) return refuseUpgrade(near, ...refusal);
    const fail = (): void => refuseUpgrade(near, 502, 'the application did not accept the upgrade');
    const join = ({ rawHeaders }: IncomingMessage, far: Duplex, farHead: Buffer): void => {
      const headers = rawHeaders
        .map((text, index) => (index % 2 === 0 ? `${text}: ` : `${text}\r\n`))
        .join('');
      near.write(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n`, 'latin1');
      near.write(farHead);
      far.write(head);
      pipeline(near, far, near, () => far.destroy());
    };
    this.#forward(port, incoming, {}).then((outgoing) => {
      near.on('close', () => outgoing.destroy());
      outgoing.on('error', fail).on('response', fail).on('upgrade', join).end();
    }, fail);
  }

  #findRefusal({ headers }: IncomingMessage): readonly [number, string] | null {
    const { hosts } = this.#addresses;
    if (!hosts.includes(headers.host?.toLowerCase() ?? '')) {
      return [421, 'a preview answers only under the host name in its URL'];
    }
    // A form on a page with `Referrer-Policy: no-referrer` sends the origin `null`.
    const isOwn =
      [undefined, ...hosts.map((host) => `http://${host}`)].includes(headers.origin) ||
      headers['sec-fetch-site'] === 'same-origin';
    return isOwn ? null : [403, 'requests from the pages of other sites are not allowed'];
  }

  /**
   * Returns null for a body that passes unchanged. An application may check an address in it, such
   * as that of a redirect.
   */
  async #translatedBody(port: number, incoming: IncomingMessage): Promise<Buffer | null> {
    const {
      'content-type': type = '',
      'content-length': length,
      'content-encoding': encoding,
    } = incoming.headers;
    const isText =
      TRANSLATED_REQUEST.test(type) &&
      encoding === undefined &&
      Number(length) <= TRANSLATED_BYTES_MAX;
    if (!isText || !this.#options.isLocalhost(port)) return null;
    return Buffer.from(
      this.#addresses.forApplication(await readText(incoming.setEncoding('latin1'))),
      'latin1',
    );
  }

  /**
   * An application that lists its hosts, as Django's ALLOWED_HOSTS does, may have only the address
   * and not the name.
   */
  #hostName(port: number): Promise<string> {
    const isRefused = async (name: string): Promise<boolean> => {
      const socket = await this.#options.connect(port);
      const signal = AbortSignal.timeout(PROBE_MS_MAX);
      const probe = request({
        method: 'OPTIONS',
        headers: { host: `${name}:${port}` },
        signal,
        createConnection: () => socket,
      });
      const [{ statusCode }] = (await once(probe.end(), 'response').finally(() =>
        socket.destroy(),
      )) as [IncomingMessage];
      return statusCode === 400;
    };
    const choose = async (): Promise<string> =>
      (await isRefused('localhost')) && !(await isRefused('127.0.0.1')) ? '127.0.0.1' : 'localhost';
    if (!this.#hostNames.has(port)) {
      this.#hostNames.set(
        port,
        choose().catch(() => 'localhost'),
      );
    }
    return this.#hostNames.get(port)!;
  }

  async #forward(
    port: number,
    incoming: IncomingMessage,
    replaced: IncomingHttpHeaders,
  ): Promise<ClientRequest> {
    // A compressed response could not be translated.
    const headers = { ...incoming.headers, 'accept-encoding': 'identity', ...replaced };
    const { method, url: path = '/' } = incoming;
    const { forApplication } = this.#addresses;
    const target = this.#options.isLocalhost(port)
      ? {
          path: forApplication(path),
          headers: {
            ...translateHeaders(headers, forApplication),
            host: `${await this.#hostName(port)}:${port}`,
          },
        }
      : { path, headers };

    const socket = await this.#options.connect(port);
    try {
      return request({ method, ...target, createConnection: () => socket });
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }
}

/**
 * Keeps a page's requests and forms away from the machine's other HTTP servers. Files from a CDN
 * still load.
 */
function pagePolicy(hosts: readonly string[]): string {
  const sources = (scheme: string): string => hosts.map((host) => `${scheme}://${host}`).join(' ');
  return `default-src ${sources('http')} ${sources('ws')} https: data: blob: 'unsafe-inline' 'unsafe-eval'; form-action ${sources('http')}`;
}

/** Cookies may be signed, so they pass unchanged. */
function translateHeaders(
  headers: IncomingHttpHeaders,
  translate: (text: string) => string,
): IncomingHttpHeaders {
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [
      name,
      typeof value === 'string' && name !== 'cookie' ? translate(value) : value,
    ]),
  );
}
