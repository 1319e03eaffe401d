/**
 * The HTTP reverse proxy in front of several OpenAI-compatible model servers. Requests and
 * responses pass through unchanged, streams chunk by chunk, and the injected `Routing` picks the
 * server. A request is retried on another server only before the first byte of its response. API
 * keys go only to the model servers, and buffered request bodies are bounded.
 *
 *   caller ──▶ body read ──▶ routing ──▶ server ──▶ first byte ──▶ caller        If one side disconnects, the other is closed.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { inference } from '../contracts/index.ts';
import {
  handleHealthRequest,
  type HealthServer,
  listen,
} from '../../../runtime/embedded/health-server.ts';
import { createGuardedServer, type GuardOptions } from '../../../runtime/embedded/http-guard.ts';
import { formatPrometheus, type Metrics } from '../../../runtime/embedded/metrics.ts';
import { createProxyAgent } from '../../../runtime/embedded/proxy/clients.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';
import { commonFacts, probeServer } from '../../../platform/llm/server-probe.ts';
import { type BudgetedRouting, KvAdmission, type KvOptions } from './kv-admission.ts';
import { fetchModels, mergeModels, pickModel, toHeaders } from './models.ts';
import { parseBid, PATHS, parsePrompt } from './prompt.ts';
import { routeUrl, serverNames } from './server-url.ts';
import { recordUsage, emptyTally, serverSamples, type Tally } from './tally.ts';
import { UsageReader } from './usage.ts';

/** A request in progress. */
export interface Call extends inference.InferenceRequest {
  readonly path: string;
  readonly headers: Readonly<Record<string, string | string[]>>;
  readonly body: Buffer;
  readonly response: ServerResponse;
  readonly at: number;
  /** False for a route that only runs the tokenizer, whose token counts are not usage. */
  readonly usesModel: boolean;
  /**
   * Aborts the request. While it is queued, this removes it from the queue. While it is at a
   * server, it is replaced by a function that closes that connection.
   */
  cut: (why: string) => void;
}

/**
 * The routing decisions, without I/O. `Router` in ../core/router.ts implements and documents these
 * methods. In the steps that `next` returns, `ask` is the request.
 */
export interface Routing extends BudgetedRouting {
  enqueue(call: Call): void;
  next(now: number): inference.Step<Call> | null;
  begun(call: Call, now: number): void;
  ended(call: Call, end: inference.End, now: number, retryDelayMs?: number): boolean;
  recordHealthCheck(
    server: number,
    answered: boolean,
    models: readonly string[] | null,
    now: number,
  ): void;
  snapshot(now: number): inference.ServerSnapshot[];
  readonly waiting: number;
}

export interface ProxyOptions {
  /** The servers' base URLs, without `/v1`. */
  readonly servers: readonly URL[];
  readonly routing: Routing;
  /**
   * Splits a prompt into blocks and hashes them, so that the routing can tell which server has the
   * prompt's beginning cached.
   */
  readonly blocksOf: (parts: readonly string[]) => readonly number[];
  readonly metrics: Metrics;
  readonly port: number;
  readonly host: string;
  /** The interval and the timeout of health checks, in milliseconds. */
  readonly lookMs: number;
  /**
   * KV-cache admission control, or null to turn it off. With it, each server has a budget of
   * tokens, and a request waits until its tokens fit. A client can bid credits in an auction to
   * skip that wait.
   */
  readonly kv: KvOptions | null;
}

const BODY_BYTES_MAX = 16 * 2 ** 20; // a million tokens, or a dozen images
// For all request bodies together; each body is buffered until its request is answered.
const BUFFERED_BYTES_MAX = 512 * 2 ** 20;
const REQUESTS_PER_SECOND = 2_000;
const ARRIVAL_MS_MAX = 60_000; // the time limit for receiving a whole request
// The time limit for the first byte. It is long because an unstreamed response arrives only when it
// is complete. Health checks find dead servers sooner.
const FIRST_BYTE_MS_MAX = 600_000;
const PAUSE_MS_MAX = 120_000; // the longest pause within a response
const RETRY_AFTER_MS = 1_000; // the wait after a busy response without Retry-After
const RETRY_AFTER_MS_MAX = 30_000;
const MINUTE_MS = 60_000; // the window of the latency quantiles
// How often routing runs without an event, for example to notice that a wait has ended.
const DISPATCH_INTERVAL_MS = 250;
/** Error codes that mean that the server is unreachable and nothing was sent. */
const UNREACHABLE_CODES: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EHOSTDOWN',
]);
/**
 * Headers that are not forwarded: hop-by-hop ones, those that the sender sets, and the proxy's own.
 * Without `accept-encoding`, responses are uncompressed, so their token counts can be read.
 */
const UNFORWARDED_HEADERS =
  /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|host|content-length|expect|accept-encoding|x-skein-(client|bid))$/;

export interface ModelProxy extends HealthServer {
  /**
   * The servers' display names. They and `tallies`, the counters of each server, are in the order
   * of `ProxyOptions.servers`.
   */
  readonly names: readonly string[];
  readonly tallies: readonly Readonly<Tally>[];
  /** The number of requests that were rejected without being served. */
  refused(): number;
  /** Stops accepting requests, and resolves when the accepted ones have finished. */
  drain(): Promise<void>;
}

export async function serveModels(options: ProxyOptions): Promise<ModelProxy> {
  const proxy = new ProxyServer(options);
  await proxy.checkHealth();
  const [serverWithoutBudget] = proxy.serversWithoutBudget();
  if (serverWithoutBudget !== undefined) {
    const message = `the model server ${serverWithoutBudget} does not report the size of its KV cache; give its budget in tokens`;
    throw Object.assign(new Error(message), { missingOption: 'kvBudget' });
  }
  const guard: GuardOptions = {
    host: options.host,
    bodyBytesMax: BODY_BYTES_MAX,
    requestMsMax: ARRIVAL_MS_MAX,
    requestsPerSecond: REQUESTS_PER_SECOND,
    credentialOf: () => undefined, // the model servers check API keys
    // The guard answers 421 for a wrong Host header, which is sent as 403.
    refuse: (response, status, message) => refuse(response, status === 421 ? 403 : status, message),
  };
  const server = createGuardedServer(guard, (request, response) => proxy.answer(request, response));
  const listener = await listen(server, options.port, options.host);
  const timers = [
    setInterval(() => void proxy.checkHealth(), options.lookMs),
    setInterval(() => {
      proxy.dispatch();
      if (proxy.isDraining) server.closeIdleConnections();
    }, DISPATCH_INTERVAL_MS),
    setInterval(() => options.metrics.turn(), MINUTE_MS),
  ];
  return {
    address: listener.address,
    names: proxy.names,
    tallies: proxy.tallies,
    refused: () => proxy.refused,
    drain: () => {
      proxy.isDraining = true;
      return new Promise((resolve) => server.close(() => resolve()));
    },
    close: () => {
      for (const timer of timers) clearInterval(timer);
      return listener.close();
    },
  };
}

class ProxyServer {
  readonly #options: ProxyOptions;
  readonly #routing: Routing;
  readonly #metrics: Metrics;
  readonly #kv: KvAdmission | null;
  readonly names: readonly string[];
  readonly tallies: readonly Tally[];
  refused = 0;
  isDraining = false;
  #bufferedBytes = 0;
  #auctions = 0;
  #credits = 0;

  constructor(options: ProxyOptions) {
    this.#options = options;
    this.#routing = options.routing;
    this.#metrics = options.metrics;
    this.names = serverNames(options.servers);
    this.tallies = options.servers.map(emptyTally);
    this.#kv =
      options.kv === null ? null : new KvAdmission(options.servers, options.kv, options.routing);
    this.#metrics.gauges(() => this.#gauges());
  }

  answer(request: IncomingMessage, response: ServerResponse): void {
    if (request.headers.origin !== undefined) {
      return refuse(response, 403, 'requests from browsers are not allowed');
    }
    // Model servers offer their readiness check under these paths, so the proxy accepts them too.
    if (request.url === '/health' || request.url === '/v1/health') request.url = '/readyz';
    const metrics = (): string => formatPrometheus(this.#metrics.read());
    if (handleHealthRequest(request, response, metrics, () => this.#readiness())) return;
    const path = (request.url ?? '').replace(/\?.*$/, '');
    const listing = request.method === 'GET' ? /^(?:\/v1)?\/models(?:\/(.+))?$/.exec(path) : null;
    if (listing !== null) return void this.#listModels(request, response, listing[1]);
    if (request.method === 'GET' && path === '/props') {
      return void this.#probeServers(request, response);
    }
    if (request.method !== 'POST' || !PATHS.includes(path)) {
      return refuse(
        response,
        404,
        `unknown route ${request.method} ${path}; use GET /v1/models or POST ${PATHS.join(', ')}`,
      );
    }
    if (this.isDraining) return refuse(response, 503, 'the proxy is shutting down');
    void this.#acceptRequest(path, request, response);
  }

  /** Tells a model agent what holds for all the servers that may get its requests. */
  async #probeServers(
    { url = '', headers }: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const model = new URLSearchParams(url.slice('/props'.length)).get('model') ?? '';
    const servers = this.#routing
      .serving(model, performance.now())
      .map((i) => this.#options.servers[i]!);
    const facts = await Promise.all(
      servers.map(({ href }) => probeServer(href, model, headers.authorization)),
    );
    response
      .writeHead(200, { 'content-type': 'application/json' })
      .end(JSON.stringify({ skein: commonFacts(facts) }));
  }

  /** Checks the health and the models of each server, without an API key. */
  async checkHealth(): Promise<void> {
    await Promise.all(
      this.#options.servers.map(async (server, i) => {
        const { status, models } = await fetchModels(server, {}, this.#options.lookMs);
        const isUp = status !== null && status < 500;
        if (isUp) await this.#kv?.refresh(i, this.#options.lookMs);
        this.#routing.recordHealthCheck(
          i,
          isUp,
          models?.map(({ id }) => id) ?? null,
          performance.now(),
        );
      }),
    );
    this.dispatch();
  }

  /** Servers that are up but have no budget although admission is on. */
  serversWithoutBudget(): string[] {
    const snapshots = this.#kv === null ? [] : this.#routing.snapshot(performance.now());
    return snapshots.flatMap(({ state, kvBudget }, i) =>
      state !== 'down' && kvBudget === undefined ? this.names[i]! : [],
    );
  }

  /** Performs all steps that the routing has ready. */
  dispatch(): void {
    for (let step; (step = this.#routing.next(performance.now())) !== null;) {
      const { ask: call } = step;
      if (step.kind === 'send') {
        this.#auctions += step.price === undefined ? 0 : 1;
        this.#credits += step.price ?? 0;
        this.#send(call, step.server, step.held, step.price);
      } else if (step.kind === 'cut') {
        call.cut('the model server stopped responding');
      } else if (step.why === 'too-large') {
        this.refused += 1;
        const sizes = `about ${call.tokensMin} tokens, but the largest KV-cache budget of a server for this model is ${step.budget}`;
        refuse(
          call.response,
          400,
          `the prompt is too long: it has ${sizes}; shorten it or raise the budget`,
          'context_length_exceeded',
        );
      } else {
        const full = step.why === 'full';
        this.refused += 1;
        call.response.setHeader('retry-after', '5');
        refuse(
          call.response,
          full ? 429 : 503,
          full ? 'too many requests are queued' : 'no model server is available',
        );
      }
    }
  }

  /**
   * Reads and validates a request's body, counts its tokens if admission control is on, and queues
   * it.
   */
  async #acceptRequest(
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const at = performance.now();
    const chunks: Buffer[] = [];
    let bytes = 0;
    response.once('close', () => (this.#bufferedBytes -= bytes));
    try {
      // The stream is not destroyed on an early return, and `resume` below discards the rest of a
      // rejected body. Otherwise the client would see a broken connection instead of the error
      // response.
      for await (const chunk of request.iterator({
        destroyOnReturn: false,
      }) as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        this.#bufferedBytes += chunk.length;
        if (bytes > BODY_BYTES_MAX) {
          return refuse(response, 413, `the request body exceeds ${BODY_BYTES_MAX} bytes`);
        }
        if (this.#bufferedBytes > BUFFERED_BYTES_MAX) {
          return refuse(response, 503, 'pending requests exceed the memory limit; try again');
        }
        chunks.push(chunk);
      }
    } catch {
      return; // the client disconnected
    } finally {
      request.resume();
    }
    const body = Buffer.concat(chunks);
    const prompt = parsePrompt(path, request.headers, body);
    if (prompt === null) return refuse(response, 400, 'the request body is not a JSON object');
    const bid = parseBid(request.headers);
    if (bid === null) {
      return refuse(
        response,
        400,
        `invalid x-skein-bid "${String(request.headers['x-skein-bid'])}": expected a number of credits, such as 25`,
      );
    }
    const headers = forwardedHeaders(request.headers);
    const admissionFields =
      this.#kv === null
        ? {}
        : { bid, ...(await this.#kv.measureRequest(prompt, toHeaders(headers))) };
    if (response.destroyed) return; // the client left while its tokens were counted
    const { caller, model, isStream, parts } = prompt;
    const usesModel = prompt.kind !== 'counts';
    const call: Call = {
      ...admissionFields,
      caller,
      model,
      isStream,
      usesModel,
      blocks: usesModel ? this.#options.blocksOf([model, ...parts]) : [],
      path: request.url!,
      headers,
      body,
      response,
      at,
      cut: () => {
        this.#routing.ended(call, 'left', performance.now());
        // The routing may have kept a server free for this request, which others can now use.
        queueMicrotask(() => this.dispatch());
      },
    };
    response.once('close', () => {
      if (!response.writableFinished) call.cut('the client disconnected');
    });
    this.#routing.enqueue(call);
    this.dispatch();
  }

  /**
   * Forwards a request to the server at `index`, and relays the response. `cachedBlocks` is the
   * number of prompt blocks that the server probably has cached. `price` is the credits paid, if
   * the request won an auction.
   */
  #send(call: Call, index: number, cachedBlocks: number, price?: number): void {
    const { response, body } = call;
    const priceHeader =
      price === undefined ? {} : { 'x-skein-price': String(Math.round(price * 100) / 100) };
    const server = this.#options.servers[index]!;
    const name = this.names[index]!;
    const tally = this.tallies[index]!;
    const usage = new UsageReader();
    const cancelQueued = call.cut;
    let isBegun = false;
    // The request's state at this server:
    // - `asked`: it is in progress.
    // - `told`: it has ended, and the routing has been told.
    // - `moved`: it has ended here, and is queued for another server.
    let state: 'asked' | 'told' | 'moved' = 'asked';
    /**
     * Reports to the routing how the request ended at this server. `left` means that the client
     * disconnected, and `gone` that the server is unreachable. Returns true if the request was
     * queued again for another server.
     */
    const reportEnd = (how: inference.End, retryDelayMs?: number): boolean => {
      tally[how] += 1;
      state = this.#routing.ended(call, how, performance.now(), retryDelayMs) ? 'moved' : 'told';
      if (state === 'moved') call.cut = cancelQueued;
      queueMicrotask(() => this.dispatch());
      return state === 'moved';
    };
    // Handles a failed connection to the server. The client gets an error unless another server
    // takes over.
    const onBroken = (why: string, how: inference.End = 'failed'): void => {
      if (
        state === 'moved' ||
        (state === 'asked' && reportEnd(response.destroyed ? 'left' : how))
      ) {
        return;
      }
      if (isBegun) response.destroy(); // a clean end would look like a complete response
      else refuse(response, 502, `${name} did not respond: ${why}`);
    };
    const { request: send } = process.getBuiltinModule(
      server.protocol === 'https:' ? 'node:https' : 'node:http',
    );
    const headers = {
      ...call.headers,
      'content-length': String(body.length),
      'accept-encoding': 'identity',
    };
    // Use a new connection for each request. If the server closed a kept-alive connection just as
    // it was reused, that would look like a server failure.
    const outgoing = send(routeUrl(server, call.path), {
      method: 'POST',
      headers,
      agent: createProxyAgent(server.protocol) ?? false,
    });
    call.cut = (why) => void outgoing.destroy(new Error(why));
    outgoing.on('error', (error: NodeJS.ErrnoException) =>
      onBroken(error.message, UNREACHABLE_CODES.has(error.code ?? '') ? 'gone' : 'failed'),
    );
    outgoing.setTimeout(FIRST_BYTE_MS_MAX, () =>
      call.cut(`no data for ${(isBegun ? PAUSE_MS_MAX : FIRST_BYTE_MS_MAX) / 1000} s`),
    );
    outgoing.on('response', (incoming) => {
      incoming.on('error', () => {}); // handled by `close`, which follows
      const { statusCode: status = 502, headers: responseHeaders } = incoming;
      const retryDelayMs = retryAfterMs(responseHeaders);
      const isBusy = status === 429 || (status === 503 && retryDelayMs !== null);
      // If the server is overloaded or failing, retry on another server. If none is left, the error
      // response is forwarded below. A 501 is not a failure: it means that the server was started
      // without this route.
      if (
        (isBusy || (status >= 500 && status !== 501)) &&
        reportEnd(
          isBusy ? 'busy' : 'failed',
          Math.min(retryDelayMs ?? RETRY_AFTER_MS, RETRY_AFTER_MS_MAX),
        )
      ) {
        return void outgoing.destroy();
      }
      // Send the headers only with the first chunk. Until then another server can still take over.
      const beginResponse = (): void => {
        if (isBegun) return;
        isBegun = true;
        outgoing.setTimeout(PAUSE_MS_MAX);
        this.#routing.begun(call, performance.now());
        if (call.isStream && state === 'asked') {
          this.#metrics.measure('skein_inference_first_word_ms', performance.now() - call.at);
        }
        response.writeHead(status, {
          ...forwardedHeaders(responseHeaders),
          'x-skein-server': name,
          ...priceHeader,
        });
      };
      incoming.on('data', (chunk: Buffer) => {
        beginResponse();
        usage.read(chunk);
        if (response.write(chunk)) return;
        incoming.pause();
        response.once('drain', () => incoming.resume());
      });
      incoming.once('close', () => {
        if (!incoming.complete) return onBroken('the connection closed early');
        beginResponse();
        response.end();
        // An error response that was forwarded, and is already counted.
        if (state !== 'asked') return;
        reportEnd('done');
        if (call.usesModel) {
          recordUsage(tally, usage, cachedBlocks / Math.max(1, call.blocks.length));
        }
      });
    });
    outgoing.end(body);
  }

  async #listModels(
    request: IncomingMessage,
    response: ServerResponse,
    name?: string,
  ): Promise<void> {
    const headers = forwardedHeaders(request.headers);
    const answers = await Promise.all(
      this.#options.servers.map((server) => fetchModels(server, headers, this.#options.lookMs)),
    );
    for (const [i, { models }] of answers.entries())
      {if (models !== null) this.#routing.recordHealthCheck(i, true, models.map(({ id }) => id), performance.now());} // prettier-ignore
    const { status, body } = name === undefined ? mergeModels(answers) : pickModel(answers, name);
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  }

  *#gauges(): Iterable<readonly [string, number]> {
    yield ['skein_inference_waiting', this.#routing.waiting];
    yield ['skein_inference_refused_total', this.refused];
    const snapshots = this.#routing.snapshot(performance.now());
    for (const [i, name] of this.names.entries()) {
      yield* serverSamples(name, this.tallies[i]!, snapshots[i]!);
    }
    if (this.#kv === null) return;
    yield ['skein_inference_auctions_total', this.#auctions];
    yield ['skein_inference_auction_credits_total', this.#credits];
  }

  #readiness(): ReturnType<Parameters<typeof handleHealthRequest>[3]> {
    const down = this.#routing
      .snapshot(performance.now())
      .flatMap(({ state }, i) => (state === 'down' ? [i] : []));
    const reasons = [
      ...down.map((i) => `${this.names[i]!} is not responding`),
      ...this.serversWithoutBudget().map(
        (name) => `${name} does not report the size of its KV cache and has no budget`,
      ),
    ];
    return {
      status:
        reasons.length === 0 ? 'ready' : down.length < this.names.length ? 'degraded' : 'not-ready',
      reasons,
    };
  }
}

function forwardedHeaders(headers: IncomingMessage['headers']): Record<string, string | string[]> {
  return Object.fromEntries(
    Object.entries(headers).filter(
      (pair): pair is [string, string | string[]] =>
        pair[1] !== undefined && !UNFORWARDED_HEADERS.test(pair[0]),
    ),
  );
}

/** Sends an error in OpenAI's format, whose `message` clients display. */
function refuse(response: ServerResponse, status: number, message: string, code?: string): void {
  if (response.headersSent || response.destroyed) return;
  const body = {
    error: {
      message: `skein models: ${message}`,
      type: status < 500 ? 'invalid_request_error' : 'server_error',
      code,
    },
  };
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}
