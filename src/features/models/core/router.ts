/**
 * Decides which model server gets each request (`ask`), and when. It picks the server with the
 * lowest predicted time to first token. The prediction uses the server's backlog of prefill (prompt
 * processing), and the part of the prompt that the server has not cached. Routing by longest cached
 * prefix alone would overload one server, because most prompts begin alike. NVIDIA Dynamo's router
 * uses the same rule; bench/routing.bench.ts compares it with others.
 *
 *   request ──▶ fair queue ──next──▶ send ──▶ begun ──▶ ended
 *                  ▲                   └── failed or busy before the first token: retry on another server
 *
 * A server may have a *budget* of tokens in its KV cache, and then takes a request only if the
 * request's tokens fit. With budgets, `KvMarket` does two things. It decides what share of the
 * tokens each waiting caller gets, and it runs auctions in which a request can pay credits to skip
 * the queue.
 *
 * Each server has a circuit breaker, whose state `closed` means that the server is up.
 *
 * This is a plain state machine, not an actor: its state concerns connections that end with the
 * process, so nothing is stored. It has no I/O or clock, and so also runs on recorded traffic. The
 * HTTP layer performs the steps that `next` returns.
 */
import type { inference } from '../contracts/index.ts';
import type { Admission } from '../../../core/structures/index.ts';
import { FairQueue } from './fair-queue.ts';
import { KvMarket } from './kv-market.ts';
import { type Prefill, Server, FAILED_CHECKS_MAX } from './server.ts';

type Ask = inference.InferenceRequest;
type End = inference.End;
type Step<A> = inference.Step<A>;

export interface RouterOptions {
  readonly servers: number;
  /** The maximum number of concurrent requests per server. */
  readonly atOnce: number;
  /** The size of one server's prompt cache, in blocks. */
  readonly cacheBlocks: number;
  /** The maximum number of queued requests. */
  readonly waitingMax: number;
}

interface RequestState {
  /**
   * The fair queue has several lines, and this is the key of the request's line. All requests in a
   * line have the same caller and can go to the same servers, so the first one does not block
   * others that could be sent.
   */
  line: string;
  /** The servers that have failed or rejected it. */
  readonly tried: Set<number>;
  failures: number;
  sent: Dispatch | null;
  /**
   * By server: the fraction of the prompt that is cached there. `#marketShare` computes it once, on
   * first use.
   */
  cached?: readonly number[];
}

/**
 * A request in progress at a server. `admission` is the permit of the server's circuit breaker, and
 * `reading` tracks the prefill.
 */
interface Dispatch {
  readonly server: number;
  readonly admission: Admission;
  readonly reading: Prefill;
  /** The KV-cache tokens reserved on that server. */
  readonly tokens: number;
  isBegun: boolean;
}

// The most server failures for one request. It tolerates two bad servers, but stops a request that
// crashes servers from reaching all of them.
const FAILURES_MAX = 3;

export class Router<A extends Ask> {
  readonly #servers: readonly Server[];
  readonly #atOnce: number;
  readonly #queue: FairQueue<A>;
  readonly #market = new KvMarket<A>();
  readonly #requests = new Map<A, RequestState>();
  /** Steps that are already decided. `next` returns them first. */
  readonly #pendingSteps: Step<A>[] = [];

  constructor({ servers, atOnce, cacheBlocks, waitingMax }: RouterOptions) {
    this.#servers = Array.from({ length: servers }, () => new Server(cacheBlocks));
    this.#atOnce = atOnce;
    this.#queue = new FairQueue(waitingMax);
  }

  get waiting(): number {
    return this.#queue.size;
  }

  /** Sets a server's KV-cache budget. Requests in progress keep what they have reserved. */
  setBudget(server: number, tokens: number): void {
    this.#servers[server]!.kv.capacity = tokens;
  }

  /** Queues a new request. */
  enqueue(ask: A): void {
    if ((ask.tokensMin ?? 0) > this.#largestBudget(ask)) {
      return void this.#pendingSteps.push(this.#refuse(ask));
    }
    const state: RequestState = { line: '', tried: new Set(), failures: 0, sent: null };
    this.#requests.set(ask, state);
    this.#addToQueue(ask, state);
  }

  /**
   * Returns the next step to perform, or null if there is none until a request ends or time passes.
   */
  next(now: number): Step<A> | null {
    // A `cut` (abort) step is skipped if its request has meanwhile ended, moved or begun its
    // response.
    for (let due; (due = this.#pendingSteps.shift()) !== undefined;) {
      if (due.kind !== 'cut' || this.#isWaitingFor(due.ask, due.server)) return due;
    }
    // The servers that are kept free for a request that is earlier in the queue but does not fit
    // yet. Without that, small requests could starve a large one.
    const reservedServers = new Set<number>();
    let best: number | 'none' | null = null;
    const fits = (ask: A): boolean => (best = this.#bestServer(ask, reservedServers, now)) !== null;
    // Try the winner of an auction first, ahead of the fair order. As a side effect, `fits` stores
    // the chosen server in `best`.
    const sale = this.#queue.size > 1 ? this.#market.auction(now) : null;
    if (sale !== null && fits(sale.ask) && best !== null) {
      this.#queue.remove(this.#requests.get(sale.ask)!.line, sale.ask);
      if (best === 'none') return this.#refuse(sale.ask);
      this.#market.settle(sale, now);
      return { ...this.#send(sale.ask, best, now), price: sale.price };
    }
    const ask = this.#queue.take(
      fits,
      this.#hasBudget() ? (each) => this.#marketShare(each, now) : undefined,
    );
    if (ask === null || best === null) return null;
    // Auctions alternate with the fair order. Allow the next auction only if the fair order really
    // had its turn, which means that no earlier request was passed over for lack of tokens.
    if (reservedServers.size === 0) this.#market.reopenAuction();
    return best === 'none' ? this.#refuse(ask) : this.#send(ask, best, now);
  }

  /**
   * Reports that the response has started. The request can no longer be retried on another server.
   */
  begun(ask: A, now: number): void {
    const sent = this.#requests.get(ask)?.sent ?? null;
    if (sent === null || sent.isBegun) return;
    sent.isBegun = true;
    this.#servers[sent.server]!.begun(sent.reading, now);
  }

  /**
   * Reports how a request ended. Returns true if it was queued again for another server. Besides
   * `done` and `failed`, `end` can be `gone` (the server is unreachable), `busy` (it is overloaded
   * for `retryAfterMs`) or `left` (the caller disconnected).
   */
  ended(ask: A, end: End, now: number, retryAfterMs = 0): boolean {
    const state = this.#requests.get(ask);
    if (state === undefined) return false;
    const { sent, tried } = state;
    state.sent = null;
    this.#market.leave(ask);
    if (sent === null) {
      this.#queue.remove(state.line, ask);
    } else {
      const server = this.#servers[sent.server]!;
      server.ended(sent.reading, end === 'done' || sent.isBegun);
      // After a disconnect, the server may still be working on the request, so its tokens are
      // released with a delay.
      if (end === 'left') server.kv.releaseSoon(sent.tokens, now);
      else server.kv.release(sent.tokens);
      if (end === 'busy') server.busyUntil = Math.max(server.busyUntil, now + retryAfterMs);
      if (end === 'gone') this.#markDown(server, now);
      else if (end !== 'left') this.#reportToBreaker(server, sent.admission, end !== 'failed', now);
      tried.add(sent.server);
      state.failures += end === 'failed' ? 1 : 0;
      const isFinal =
        end === 'done' || end === 'left' || sent.isBegun || state.failures === FAILURES_MAX;
      if (!isFinal && this.#eligible(ask, now).length > 0) {
        this.#addToQueue(ask, state);
        return true;
      }
    }
    this.#requests.delete(ask);
    return false;
  }

  /**
   * Reports the result of a health check: whether the server answered, and its models, or null if
   * it listed none.
   */
  recordHealthCheck(
    index: number,
    answered: boolean,
    models: readonly string[] | null,
    now: number,
  ): void {
    const server = this.#servers[index]!;
    if (models !== null) server.models = new Set(models);
    server.failedChecks = answered ? 0 : server.failedChecks + 1;
    // A health check says little about inference. A successful check therefore only counts as the
    // trial request of a half-open circuit breaker.
    if (answered && server.state(now) === 'half-open') {
      this.#reportToBreaker(server, server.breaker.admit(now), true, now);
    }
    if (server.failedChecks < FAILED_CHECKS_MAX) return;
    this.#markDown(server, now);
    for (const [ask, { sent }] of this.#requests) {
      if (sent?.server === index) this.#pendingSteps.push({ kind: 'cut', ask, server: index });
    }
  }

  /** The servers that are up and have the model. */
  serving(model: string, now: number): readonly number[] {
    return this.#serversWithModel({ model }).filter(
      (i) => this.#servers[i]!.state(now) === 'closed',
    );
  }

  snapshot(now: number): inference.ServerSnapshot[] {
    return this.#servers.map((server) => ({
      state: server.state(now) !== 'closed' ? 'down' : server.busyUntil > now ? 'busy' : 'up',
      running: server.running,
      blockMs: server.blockMs,
      ...(server.kv.capacity === Infinity
        ? {}
        : { kvBudget: server.kv.capacity, kvReserved: server.kv.reserved(now) }),
    }));
  }

  #addToQueue(ask: A, state: RequestState): void {
    const { tokens = 0 } = ask;
    // A request that needs no tokens does not wait behind one that does.
    state.line = [ask.caller, ask.model, tokens > 0, ...state.tried].join('\n');
    if (this.#queue.size === 0) this.#market.reopenAuction();
    this.#market.enter(ask);
    // The last argument is the request's cost in the fair queue. If the queue is full, it evicts
    // and returns a request.
    const refused = this.#queue.add(
      state.line,
      ask,
      tokens > 0 ? Math.min(tokens, this.#largestBudget(ask)) : ask.blocks.length + 1,
    );
    if (refused === null) return;
    this.#market.leave(refused);
    this.#requests.delete(refused);
    this.#pendingSteps.push({ kind: 'refuse', ask: refused, why: 'full' });
  }

  #send(ask: A, index: number, now: number): Step<A> & { kind: 'send' } {
    const server = this.#servers[index]!;
    const held = server.cache.cachedPrefixLength(ask.blocks);
    const admission = server.breaker.admit(now);
    const tokens = server.kv.reserve(ask.tokens ?? 0);
    this.#market.leave(ask);
    this.#requests.get(ask)!.sent = {
      server: index,
      admission,
      tokens,
      isBegun: false,
      reading: server.send(ask, now),
    };
    return { kind: 'send', ask, server: index, held };
  }

  /** Rejects a request that no server can take. */
  #refuse(ask: A): Step<A> {
    this.#market.leave(ask);
    this.#requests.delete(ask);
    const budget = this.#largestBudget(ask);
    return (ask.tokensMin ?? 0) > budget
      ? { kind: 'refuse', ask, why: 'too-large', budget }
      : { kind: 'refuse', ask, why: 'down' };
  }

  #largestBudget(ask: A): number {
    return Math.max(...this.#serversWithModel(ask).map((i) => this.#servers[i]!.kv.capacity));
  }

  /**
   * Reports an outcome to the server's circuit breaker. If the breaker opens, the server's cache is
   * assumed to be lost.
   */
  #reportToBreaker(server: Server, admission: Admission, ok: boolean, now: number): void {
    if (admission.ok && server.breaker.report(admission.permit, ok, now) === 'open') {
      server.cache.clear();
    }
  }

  #markDown(server: Server, now: number): void {
    server.breaker.trip(now);
    server.cache.clear(); // a restarted server has an empty cache
  }

  #isWaitingFor(ask: A, server: number): boolean {
    const sent = this.#requests.get(ask)?.sent;
    return sent?.server === server && !sent.isBegun;
  }

  /**
   * The servers that list the model. If none does, all servers, because some accept any model name.
   */
  #serversWithModel({ model }: Pick<Ask, 'model'>): readonly number[] {
    const all = this.#servers.map((_, i) => i);
    const names = [model, `${model}:latest`]; // Ollama lists a model with its tag
    const withModel = all.filter((i) => names.some((name) => this.#servers[i]!.models?.has(name)));
    return withModel.length > 0 ? withModel : all;
  }

  /**
   * Returns the servers that could take the request once they have capacity. They are up, have not
   * been tried, and have a large enough budget. Normally the budget must cover all of `tokens`. If
   * no budget does, the largest one is enough, provided that the prompt alone (`tokensMin`) fits.
   */
  #eligible(ask: A, now: number): readonly number[] {
    const { tried } = this.#requests.get(ask)!;
    const kvCapacity = (i: number): number => this.#servers[i]!.kv.capacity;
    const up = this.serving(ask.model, now).filter((i) => !tried.has(i));
    const needed = Math.max(
      ask.tokensMin ?? 0,
      Math.min(ask.tokens ?? 0, Math.max(0, ...up.map(kvCapacity))),
    );
    return up.filter((i) => kvCapacity(i) >= needed);
  }

  /**
   * Chooses a server for a request. Returns:
   * - the index of the best server that has capacity
   * - `none` if no server is eligible
   * - null if the request has to wait. If it needs tokens, the server with the most free ones is
   *   added to `reservedServers`.
   */
  #bestServer(ask: A, reservedServers: Set<number>, now: number): number | 'none' | null {
    const eligible = this.#eligible(ask, now);
    if (eligible.length === 0) return 'none';
    const { tokens = 0 } = ask;
    let best: number | null = null;
    let emptiest: number | null = null;
    let lowestCost = Infinity;
    let mostFreeTokens = -Infinity;
    for (const i of eligible) {
      const server = this.#servers[i]!;
      if (tokens > 0 && reservedServers.has(i)) continue;
      if (server.kv.free(now) > mostFreeTokens) {
        mostFreeTokens = server.kv.free(now);
        emptiest = i;
      }
      if (
        server.running >= this.#atOnce ||
        server.busyUntil > now ||
        !server.kv.fits(tokens, now)
      ) {
        continue;
      }
      const cost = server.cost(ask.blocks, now);
      if (cost < lowestCost) {
        best = i;
        lowestCost = cost;
      }
    }
    if (best === null && emptiest !== null && tokens > 0) reservedServers.add(emptiest);
    return best;
  }

  #hasBudget(): boolean {
    return this.#servers.some(({ kv }) => kv.capacity < Infinity);
  }

  /**
   * Returns the share of all KV-cache tokens to which this request's line is entitled. The shares
   * come from a market in which the first request of each line is a buyer. To a buyer, a token is
   * worth 1 on an eligible server, and up to 2 if that server has its prompt cached.
   */
  #marketShare(ask: A, now: number): number {
    const demands = this.#queue.heads().flatMap((head) => {
      const eligible = new Set((head.tokens ?? 0) > 0 ? this.#eligible(head, now) : []);
      if (eligible.size === 0) return [];
      const state = this.#requests.get(head)!;
      state.cached ??= this.#servers.map(
        ({ cache }) => cache.cachedPrefixLength(head.blocks) / Math.max(1, head.blocks.length),
      );
      return {
        ask: head,
        values: state.cached.map((share, i) => (eligible.has(i) ? 1 + share : 0)),
      };
    });
    if (!demands.some((demand) => demand.ask === ask)) return 1;
    const capacities = this.#servers.map(({ kv }) => kv.capacity);
    const largest = Math.max(...capacities.filter((tokens) => tokens < Infinity));
    const supply = capacities.map((tokens) => Math.min(tokens, largest));
    return this.#market.equilibriumShare(ask, demands, supply, now);
  }
}
