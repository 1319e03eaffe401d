/**
 * One address for several model servers that speak as OpenAI's do. Requests and answers are passed on as they are, streams piece by piece;
 * which server gets which request is decided by whoever is handed in. An answer that did not begin may come from another server; one that
 * began is never told twice. Keys go to the server and nowhere else. Cannot hold more than its bounds, whoever asks.
 *
 *   caller ──▶ body read ──▶ routing ──▶ server ──▶ first byte ──▶ caller        Whoever goes away takes the other side with him.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { inference } from '../../../contracts/index.ts';
import { answerHealth, type HealthServer, listen } from '../../../runtime/embedded/health-server.ts';
import { createGuardedServer, type GuardOptions } from '../../../runtime/embedded/http-guard.ts';
import { exposition, type Metrics } from '../../../runtime/embedded/metrics.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';
import { askModels, mergeModels } from './models.ts';
import { PATHS, promptOf } from './prompt.ts';
import { UsageReader } from './usage.ts';

/** One request, until it is answered. */
export interface Call extends inference.Ask {
  readonly path: string;
  readonly headers: Readonly<Record<string, string | string[]>>;
  readonly body: Buffer;
  readonly response: ServerResponse;
  readonly at: number;
  /** Ends what its server has of it. */
  cut: (why: string) => void;
}

/** Decides; sends nothing itself. */
export interface Routing {
  ask(call: Call): void;
  next(now: number): inference.Step<Call> | null;
  begun(call: Call, now: number): void;
  ended(call: Call, end: inference.End, now: number, restMs?: number): boolean;
  heard(server: number, answered: boolean, models: readonly string[] | null, now: number): void;
  picture(now: number): inference.ServerPicture[];
  readonly waiting: number;
}

export interface FrontOptions {
  /** Without `/v1`. */
  readonly servers: readonly URL[];
  readonly routing: Routing;
  readonly blocksOf: (parts: readonly string[]) => readonly number[];
  readonly metrics: Metrics;
  readonly port: number;
  readonly host: string;
  /** Each server is asked so often how it is, and has so long to answer. */
  readonly lookMs: number;
}

const BODY_BYTES_MAX = 16 * 2 ** 20; // a million tokens, or a dozen pictures
const HELD_BYTES_MAX = 512 * 2 ** 20; // of all requests together: each is kept until it is answered
const REQUESTS_PER_SECOND = 2_000;
const ARRIVAL_MS_MAX = 60_000; // for a request to come in whole
const BEGIN_MS_MAX = 600_000; // a long answer that comes as a whole; servers that are silent altogether are found by looking
const PAUSE_MS_MAX = 120_000; // in the middle of an answer
const REST_MS = 1_000; // for who is busy and does not say how long
const REST_MS_MAX = 30_000;
const MINUTE_MS = 60_000; // that quantiles cover
const TURN_MS = 250; // what only time changes is looked at so often: a server has rested
/** Nothing was sent: there is nobody. */
const ABSENT: ReadonlySet<string> = new Set(['ECONNREFUSED', 'EHOSTUNREACH', 'ENETUNREACH', 'ENOTFOUND', 'EHOSTDOWN']);
/** Of one connection, or set by whoever sends. Without `accept-encoding` answers come as text, so that their tokens can be counted. */
const OWN_HEADERS =
  /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|host|content-length|expect|accept-encoding)$/;

/** Requests by how they ended at this server, and tokens as it counted them. */
export interface Tally {
  /** Requests that completed. */
  done: number;
  /** Requests that ended with a server error or a broken response. */
  failed: number;
  /** Requests for which the server was unreachable. */
  gone: number;
  /** Requests that the server rejected as overloaded. */
  busy: number;
  /** Requests that the caller abandoned. */
  left: number;
  /** Prompt tokens that the server reported. */
  promptTokens: number;
  /** How many of those it had cached. */
  cachedTokens: number;
  /** Estimated cached tokens, for responses that do not report them. */
  expectedTokens: number;
  /** Responses without token counts. */
  uncounted: number;
}

export interface ModelFront extends HealthServer {
  /** In the order of the servers. */
  readonly tallies: readonly Readonly<Tally>[];
  /** Requests that no server had. */
  refused(): number;
  /** Takes nothing new; ends when all that it has is answered. */
  drain(): Promise<void>;
}

export async function serveModels(options: FrontOptions): Promise<ModelFront> {
  const front = new Front(options);
  await front.look();
  const guard: GuardOptions = {
    host: options.host,
    bodyBytesMax: BODY_BYTES_MAX,
    requestMsMax: ARRIVAL_MS_MAX,
    requestsPerSecond: REQUESTS_PER_SECOND,
    credentialOf: () => undefined, // keys are for the model servers to check
    refuse: (response, status, message) => refuse(response, status === 421 ? 403 : status, message),
  };
  const server = createGuardedServer(guard, (request, response) => front.answer(request, response));
  const open = await listen(server, options.port, options.host);
  const timers = [
    setInterval(() => void front.look(), options.lookMs),
    setInterval(() => {
      front.turn();
      if (front.isEnding) server.closeIdleConnections();
    }, TURN_MS),
    setInterval(() => options.metrics.turn(), MINUTE_MS),
  ];
  return {
    address: open.address,
    tallies: front.tallies,
    refused: () => front.refused,
    drain: () => {
      front.isEnding = true;
      return new Promise((resolve) => server.close(() => resolve()));
    },
    close: () => {
      for (const timer of timers) clearInterval(timer);
      return open.close();
    },
  };
}

class Front {
  readonly #options: FrontOptions;
  readonly #routing: Routing;
  readonly #metrics: Metrics;
  readonly tallies: readonly Tally[];
  refused = 0;
  isEnding = false;
  #heldBytes = 0;

  constructor(options: FrontOptions) {
    this.#options = options;
    this.#routing = options.routing;
    this.#metrics = options.metrics;
    this.tallies = options.servers.map(() => ({
      done: 0,
      failed: 0,
      gone: 0,
      busy: 0,
      left: 0,
      promptTokens: 0,
      cachedTokens: 0,
      expectedTokens: 0,
      uncounted: 0,
    }));
    this.#metrics.gauges(() => this.#measured());
  }

  answer(request: IncomingMessage, response: ServerResponse): void {
    if (request.headers.origin !== undefined) return refuse(response, 403, 'requests from browsers are not allowed');
    const metrics = (): string => exposition(this.#metrics.read());
    if (answerHealth(request, response, metrics, () => this.#readiness())) return;
    const path = (request.url ?? '').replace(/\?.*$/, '');
    if (request.method === 'GET' && path === '/v1/models') return void this.#models(request, response);
    if (request.method !== 'POST' || !PATHS.includes(path))
      return refuse(response, 404, `unknown route ${request.method} ${path}; use GET /v1/models or POST ${PATHS.join(', ')}`);
    if (this.isEnding) return refuse(response, 503, 'the proxy is shutting down');
    void this.#take(path, request, response);
  }

  /** Asks each server how it is, without a key. */
  async look(): Promise<void> {
    await Promise.all(
      this.#options.servers.map(async (server, i) => {
        const { status, models } = await askModels(server, {}, this.#options.lookMs);
        this.#routing.heard(i, status !== null && status < 500, models?.map(({ id }) => id) ?? null, performance.now());
      }),
    );
    this.turn();
  }

  /** Does what the routing says is to be done. */
  turn(): void {
    for (let step; (step = this.#routing.next(performance.now())) !== null;) {
      const { ask: call } = step;
      if (step.kind === 'send') this.#send(call, step.server, step.held);
      else if (step.kind === 'cut') call.cut('the model server stopped responding');
      else {
        const full = step.why === 'full';
        this.refused += 1;
        call.response.setHeader('retry-after', '5');
        refuse(call.response, full ? 429 : 503, full ? 'too many requests are queued' : 'no model server is available');
      }
    }
  }

  async #take(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const at = performance.now();
    const chunks: Buffer[] = [];
    let bytes = 0;
    response.once('close', () => (this.#heldBytes -= bytes));
    try {
      // What is refused before it is read is still read: else the caller hears of a broken connection, not of the refusal.
      for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        this.#heldBytes += chunk.length;
        if (bytes > BODY_BYTES_MAX) return refuse(response, 413, `the request body exceeds ${BODY_BYTES_MAX} bytes`);
        if (this.#heldBytes > HELD_BYTES_MAX) return refuse(response, 503, 'pending requests exceed the memory limit; try again');
        chunks.push(chunk);
      }
    } catch {
      return; // whoever asked went away
    } finally {
      request.resume();
    }
    const body = Buffer.concat(chunks);
    const prompt = promptOf(path, request.headers, body);
    if (prompt === null) return refuse(response, 400, 'the request body is not a JSON object');
    const { parts, ...asked } = prompt;
    const call: Call = {
      ...asked,
      blocks: this.#options.blocksOf(parts),
      path: request.url!,
      headers: kept(request.headers),
      body,
      response,
      at,
      cut: () => void this.#routing.ended(call, 'left', performance.now()),
    };
    response.once('close', () => {
      if (!response.writableFinished) call.cut('the client disconnected');
    });
    this.#routing.ask(call);
    this.turn();
  }

  #send(call: Call, index: number, held: number): void {
    const { response, body } = call;
    const server = this.#options.servers[index]!;
    const tally = this.tallies[index]!;
    const usage = new UsageReader();
    const waiting = call.cut;
    let isBegun = false;
    let state: 'asked' | 'told' | 'moved' = 'asked';
    /** True: the request waits for another server, and this one has no more to do with it. */
    const end = (how: inference.End, restMs?: number): boolean => {
      tally[how] += 1;
      state = this.#routing.ended(call, how, performance.now(), restMs) ? 'moved' : 'told';
      if (state === 'moved') call.cut = waiting;
      queueMicrotask(() => this.turn());
      return state === 'moved';
    };
    const broken = (why: string, how: inference.End = 'failed'): void => {
      if (state === 'moved' || (state === 'asked' && end(response.destroyed ? 'left' : how))) return;
      if (isBegun) response.destroy(); // a clean end would pass for a whole answer
      else refuse(response, 502, `${server.host} did not respond: ${why}`);
    };
    const { request: send } = process.getBuiltinModule(server.protocol === 'https:' ? 'node:https' : 'node:http');
    const headers = { ...call.headers, 'content-length': String(body.length), 'accept-encoding': 'identity' };
    // A connection of its own: one that the server closes just when it is used again looks like a server that failed.
    const outgoing = send(new URL(server.pathname.replace(/\/$/, '') + call.path, server), {
      method: 'POST',
      headers,
      agent: false,
    });
    call.cut = (why) => void outgoing.destroy(new Error(why));
    outgoing.on('error', (error: NodeJS.ErrnoException) =>
      broken(error.message, ABSENT.has(error.code ?? '') ? 'gone' : 'failed'),
    );
    outgoing.setTimeout(BEGIN_MS_MAX, () => call.cut(`no data for ${(isBegun ? PAUSE_MS_MAX : BEGIN_MS_MAX) / 1000} s`));
    outgoing.on('response', (incoming) => {
      incoming.on('error', () => {}); // `close` comes too
      const { statusCode: status = 502, headers: answered } = incoming;
      const restMs = retryAfterMs(answered);
      const isBusy = status === 429 || (status === 503 && restMs !== null);
      if ((isBusy || status >= 500) && end(isBusy ? 'busy' : 'failed', Math.min(restMs ?? REST_MS, REST_MS_MAX)))
        return void outgoing.destroy();
      // Not before the first piece: until then another server can still take over.
      const begin = (): void => {
        if (isBegun) return;
        isBegun = true;
        outgoing.setTimeout(PAUSE_MS_MAX);
        this.#routing.begun(call, performance.now());
        if (call.isStream && state === 'asked')
          this.#metrics.measure('skein_inference_first_word_ms', performance.now() - call.at);
        response.writeHead(status, { ...kept(answered), 'x-skein-server': server.host });
      };
      incoming.on('data', (chunk: Buffer) => {
        begin();
        usage.read(chunk);
        if (response.write(chunk)) return;
        incoming.pause();
        response.once('drain', () => incoming.resume());
      });
      incoming.once('close', () => {
        if (!incoming.complete) return broken('the connection closed early');
        begin();
        response.end();
        if (state !== 'asked') return; // an error that was passed on
        end('done');
        count(tally, usage, held / Math.max(1, call.blocks.length));
      });
    });
    outgoing.end(body);
  }

  async #models(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const headers = kept(request.headers);
    const answers = await Promise.all(this.#options.servers.map((server) => askModels(server, headers, this.#options.lookMs)));
    for (const [i, { models }] of answers.entries())
      if (models !== null) this.#routing.heard(i, true, models.map(({ id }) => id), performance.now()); // prettier-ignore
    const { status, body } = mergeModels(answers);
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  }

  *#measured(): Iterable<readonly [string, number]> {
    yield ['skein_inference_waiting', this.#routing.waiting];
    yield ['skein_inference_refused_total', this.refused];
    const picture = this.#routing.picture(performance.now());
    for (const [i, { host }] of this.#options.servers.entries()) {
      const [tally, { state, running }] = [this.tallies[i]!, picture[i]!];
      const labels = `server="${host}"`;
      yield [`skein_inference_up{${labels}}`, state === 'down' ? 0 : 1];
      yield [`skein_inference_running{${labels}}`, running];
      for (const outcome of ['done', 'failed', 'gone', 'busy', 'left'] as const)
        yield [`skein_inference_requests_total{${labels},outcome="${outcome}"}`, tally[outcome]];
      yield [`skein_inference_prompt_tokens_total{${labels}}`, tally.promptTokens];
      yield [`skein_inference_cached_tokens_total{${labels}}`, tally.cachedTokens];
      yield [`skein_inference_expected_cached_tokens_total{${labels}}`, tally.expectedTokens];
      yield [`skein_inference_uncounted_answers_total{${labels}}`, tally.uncounted];
    }
  }

  #readiness(): ReturnType<Parameters<typeof answerHealth>[3]> {
    const down = this.#routing.picture(performance.now()).flatMap(({ state }, i) => (state === 'down' ? [i] : []));
    const { servers } = this.#options;
    const status = down.length === 0 ? 'ready' : down.length < servers.length ? 'degraded' : 'not-ready';
    return { status, reasons: down.map((i) => `${servers[i]!.host} is not responding`) };
  }
}

/** `expected`: the share of the prompt that should have been cached. */
function count(tally: Tally, reader: UsageReader, expected: number): void {
  const usage = reader.usage();
  if (usage === null) {
    tally.uncounted += 1;
    return;
  }
  tally.promptTokens += usage.prompt;
  if (usage.cached === null) tally.expectedTokens += Math.round(usage.prompt * expected);
  else tally.cachedTokens += usage.cached;
}

function kept(headers: IncomingMessage['headers']): Record<string, string | string[]> {
  return Object.fromEntries(
    Object.entries(headers).filter(
      (pair): pair is [string, string | string[]] => pair[1] !== undefined && !OWN_HEADERS.test(pair[0]),
    ),
  );
}

/** As OpenAI's errors are written: clients show `message`. */
function refuse(response: ServerResponse, status: number, message: string): void {
  if (response.headersSent || response.destroyed) return;
  const body = { error: { message: `skein models: ${message}`, type: status < 500 ? 'invalid_request_error' : 'server_error' } };
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}
