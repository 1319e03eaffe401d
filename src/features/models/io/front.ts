/**
 * One address for several model servers that speak as OpenAI's do. Requests and answers are passed on as they are, streams piece by piece;
 * which server gets which request is decided by whoever is handed in. An answer that did not begin may come from another server; one that
 * began is never told twice. Keys go to the server and nowhere else. Cannot hold more than its bounds, whoever asks.
 *
 *   caller ──▶ body read ──▶ routing ──▶ server ──▶ first byte ──▶ caller        Whoever goes away takes the other side with him.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { inference } from '../contracts/index.ts';
import { answerHealth, type HealthServer, listen } from '../../../runtime/embedded/health-server.ts';
import { createGuardedServer, type GuardOptions } from '../../../runtime/embedded/http-guard.ts';
import { exposition, type Metrics } from '../../../runtime/embedded/metrics.ts';
import { retryAfterMs } from '../../../runtime/embedded/retry-after.ts';
import { type Budgeted, KvAdmission, type KvOptions } from './kv-admission.ts';
import { askModels, mergeModels, pickModel, toHeaders } from './models.ts';
import { bidOf, PATHS, promptOf } from './prompt.ts';
import { routeOf, serverNames } from './server-url.ts';
import { count, emptyTally, serverSamples, type Tally } from './tally.ts';
import { UsageReader } from './usage.ts';

/** One request, until it is answered. */
export interface Call extends inference.Ask {
  readonly path: string;
  readonly headers: Readonly<Record<string, string | string[]>>;
  readonly body: Buffer;
  readonly response: ServerResponse;
  readonly at: number;
  /** False where only the tokenizer runs, so that the tokens in the response are no usage. */
  readonly usesModel: boolean;
  /** Ends what its server has of it. */
  cut: (why: string) => void;
}

/** Decides; sends nothing itself. */
export interface Routing extends Budgeted {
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
  /** null: requests are admitted without regard to the KV cache. */
  readonly kv: KvOptions | null;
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
  /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|host|content-length|expect|accept-encoding|x-skein-(client|bid))$/;

export interface ModelFront extends HealthServer {
  /** In the order of the servers, as are the tallies. */
  readonly names: readonly string[];
  readonly tallies: readonly Readonly<Tally>[];
  /** Requests that no server had. */
  refused(): number;
  /** Takes nothing new; ends when all that it has is answered. */
  drain(): Promise<void>;
}

export async function serveModels(options: FrontOptions): Promise<ModelFront> {
  const front = new Front(options);
  await front.look();
  const [unsized] = front.unsized();
  if (unsized !== undefined)
    throw new Error(`the model server ${unsized} does not report the size of its KV cache; give its budget in tokens`);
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
    names: front.names,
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
  readonly #kv: KvAdmission | null;
  readonly names: readonly string[];
  readonly tallies: readonly Tally[];
  refused = 0;
  isEnding = false;
  #heldBytes = 0;
  #auctions = 0;
  #credits = 0;

  constructor(options: FrontOptions) {
    this.#options = options;
    this.#routing = options.routing;
    this.#metrics = options.metrics;
    this.names = serverNames(options.servers);
    this.tallies = options.servers.map(emptyTally);
    this.#kv = options.kv === null ? null : new KvAdmission(options.servers, options.kv, options.routing);
    this.#metrics.gauges(() => this.#measured());
  }

  answer(request: IncomingMessage, response: ServerResponse): void {
    if (request.headers.origin !== undefined) return refuse(response, 403, 'requests from browsers are not allowed');
    // The model servers' own name for the readiness check.
    if (request.url === '/health' || request.url === '/v1/health') request.url = '/readyz';
    const metrics = (): string => exposition(this.#metrics.read());
    if (answerHealth(request, response, metrics, () => this.#readiness())) return;
    const path = (request.url ?? '').replace(/\?.*$/, '');
    const listing = request.method === 'GET' ? /^(?:\/v1)?\/models(?:\/(.+))?$/.exec(path) : null;
    if (listing !== null) return void this.#models(request, response, listing[1]);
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
        const isUp = status !== null && status < 500;
        if (isUp) await this.#kv?.refresh(i, this.#options.lookMs);
        this.#routing.heard(i, isUp, models?.map(({ id }) => id) ?? null, performance.now());
      }),
    );
    this.turn();
  }

  /** Servers that are up but have no budget although admission is on. */
  unsized(): string[] {
    const picture = this.#kv === null ? [] : this.#routing.picture(performance.now());
    return picture.flatMap(({ state, kvBudget }, i) => (state !== 'down' && kvBudget === undefined ? this.names[i]! : []));
  }

  /** Does what the routing says is to be done. */
  turn(): void {
    for (let step; (step = this.#routing.next(performance.now())) !== null;) {
      const { ask: call } = step;
      if (step.kind === 'send') {
        this.#auctions += step.price === undefined ? 0 : 1;
        this.#credits += step.price ?? 0;
        this.#send(call, step.server, step.held, step.price);
      } else if (step.kind === 'cut') call.cut('the model server stopped responding');
      else if (step.why === 'too-large') {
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
    const bid = bidOf(request.headers);
    if (bid === null)
      return refuse(
        response,
        400,
        `invalid x-skein-bid "${String(request.headers['x-skein-bid'])}": expected a number of credits, such as 25`,
      );
    const headers = kept(request.headers);
    const need = this.#kv === null ? {} : { bid, ...(await this.#kv.needOf(prompt, toHeaders(headers))) };
    if (response.destroyed) return; // the client left while its tokens were counted
    const { caller, model, isStream, parts } = prompt;
    const usesModel = prompt.kind !== 'counts';
    const call: Call = {
      ...need,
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
        queueMicrotask(() => this.turn()); // a server may have been kept for it
      },
    };
    response.once('close', () => {
      if (!response.writableFinished) call.cut('the client disconnected');
    });
    this.#routing.ask(call);
    this.turn();
  }

  #send(call: Call, index: number, held: number, price?: number): void {
    const { response, body } = call;
    const paid = price === undefined ? {} : { 'x-skein-price': String(Math.round(price * 100) / 100) };
    const server = this.#options.servers[index]!;
    const [name, tally] = [this.names[index]!, this.tallies[index]!];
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
      else refuse(response, 502, `${name} did not respond: ${why}`);
    };
    const { request: send } = process.getBuiltinModule(server.protocol === 'https:' ? 'node:https' : 'node:http');
    const headers = { ...call.headers, 'content-length': String(body.length), 'accept-encoding': 'identity' };
    // A connection of its own: one that the server closes just when it is used again looks like a server that failed.
    const outgoing = send(routeOf(server, call.path), {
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
      // 501 says that the server was started without this route, not that it is failing.
      if (
        (isBusy || (status >= 500 && status !== 501)) &&
        end(isBusy ? 'busy' : 'failed', Math.min(restMs ?? REST_MS, REST_MS_MAX))
      )
        return void outgoing.destroy();
      // Not before the first piece: until then another server can still take over.
      const begin = (): void => {
        if (isBegun) return;
        isBegun = true;
        outgoing.setTimeout(PAUSE_MS_MAX);
        this.#routing.begun(call, performance.now());
        if (call.isStream && state === 'asked')
          this.#metrics.measure('skein_inference_first_word_ms', performance.now() - call.at);
        response.writeHead(status, { ...kept(answered), 'x-skein-server': name, ...paid });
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
        if (call.usesModel) count(tally, usage, held / Math.max(1, call.blocks.length));
      });
    });
    outgoing.end(body);
  }

  async #models(request: IncomingMessage, response: ServerResponse, name?: string): Promise<void> {
    const headers = kept(request.headers);
    const answers = await Promise.all(this.#options.servers.map((server) => askModels(server, headers, this.#options.lookMs)));
    for (const [i, { models }] of answers.entries())
      if (models !== null) this.#routing.heard(i, true, models.map(({ id }) => id), performance.now()); // prettier-ignore
    const { status, body } = name === undefined ? mergeModels(answers) : pickModel(answers, name);
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  }

  *#measured(): Iterable<readonly [string, number]> {
    yield ['skein_inference_waiting', this.#routing.waiting];
    yield ['skein_inference_refused_total', this.refused];
    const picture = this.#routing.picture(performance.now());
    for (const [i, name] of this.names.entries()) yield* serverSamples(name, this.tallies[i]!, picture[i]!);
    if (this.#kv === null) return;
    yield ['skein_inference_auctions_total', this.#auctions];
    yield ['skein_inference_auction_credits_total', this.#credits];
  }

  #readiness(): ReturnType<Parameters<typeof answerHealth>[3]> {
    const down = this.#routing.picture(performance.now()).flatMap(({ state }, i) => (state === 'down' ? [i] : []));
    const reasons = [
      ...down.map((i) => `${this.names[i]!} is not responding`),
      ...this.unsized().map((name) => `${name} does not report the size of its KV cache and has no budget`),
    ];
    return { status: reasons.length === 0 ? 'ready' : down.length < this.names.length ? 'degraded' : 'not-ready', reasons };
  }
}

function kept(headers: IncomingMessage['headers']): Record<string, string | string[]> {
  return Object.fromEntries(
    Object.entries(headers).filter(
      (pair): pair is [string, string | string[]] => pair[1] !== undefined && !OWN_HEADERS.test(pair[0]),
    ),
  );
}

/** As OpenAI's errors are written: clients show `message`. */
function refuse(response: ServerResponse, status: number, message: string, code?: string): void {
  if (response.headersSent || response.destroyed) return;
  const body = {
    error: { message: `skein models: ${message}`, type: status < 500 ? 'invalid_request_error' : 'server_error', code },
  };
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}
