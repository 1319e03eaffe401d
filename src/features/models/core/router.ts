/**
 * Which model server gets which request, and when: the one that will have its first word soonest, by what it still has to read and what
 * of this prompt it has not read yet. Longest prefix alone would send everybody to one server, because all prompts begin alike.
 *
 *   ask ──▶ line (callers take turns) ──next──▶ send ──▶ begun ──▶ ended
 *                    ▲                            └── failed, or busy, before its first word: another server
 *
 * A server with a KV-cache budget takes a request only if its tokens fit. `KvMarket` then weighs the callers' turns.
 *
 * A machine and no room: all it knows is about connections that end with the process, so there is nothing to store or to replay. It sends
 * nothing and has no clock; `next` gives what is to be done, until null. The same code runs on recorded traffic.
 * The rule is that of NVIDIA Dynamo's router; bench/routing.bench.ts has it beside others.
 */
import type { inference } from '../contracts/index.ts';
import type { Admission } from '../../../core/structures/index.ts';
import { FairLine } from './fair-line.ts';
import { KvMarket } from './kv-market.ts';
import { type Reading, Server, SILENCES_MAX } from './server.ts';

type Ask = inference.Ask;
type End = inference.End;
type Step<A> = inference.Step<A>;

export interface RouterOptions {
  readonly servers: number;
  /** Requests that one server has at once. */
  readonly atOnce: number;
  /** What the cache of one server holds. */
  readonly cacheBlocks: number;
  /** Requests that wait here. */
  readonly waitingMax: number;
}

interface Place {
  /** Who waits in one line can go to the same servers, so that nobody waits behind somebody whose server is full. */
  line: string;
  /** Servers that failed it or refused it. */
  readonly tried: Set<number>;
  failures: number;
  sent: Sent | null;
  /** The fraction of its prompt that each server had cached when it first entered the market. */
  cached?: readonly number[];
}

interface Sent {
  readonly server: number;
  readonly admission: Admission;
  readonly reading: Reading;
  /** Reserved on that server. */
  readonly tokens: number;
  isBegun: boolean;
}

const FAILURES_MAX = 3; // a request that brings servers down must not meet all of them; fewer, and two bad ones among many fail their callers

export class Router<A extends Ask> {
  readonly #servers: readonly Server[];
  readonly #atOnce: number;
  readonly #line: FairLine<A>;
  readonly #market = new KvMarket<A>();
  readonly #places = new Map<A, Place>();
  readonly #due: Step<A>[] = [];

  constructor({ servers, atOnce, cacheBlocks, waitingMax }: RouterOptions) {
    this.#servers = Array.from({ length: servers }, () => new Server(cacheBlocks));
    this.#atOnce = atOnce;
    this.#line = new FairLine(waitingMax);
  }

  get waiting(): number {
    return this.#line.size;
  }

  /** Sets a server's KV-cache budget. Requests in progress keep what they have reserved. */
  setBudget(server: number, tokens: number): void {
    this.#servers[server]!.kv.capacity = tokens;
  }

  ask(ask: A): void {
    if ((ask.tokensMin ?? 0) > this.#largestBudget(ask)) return void this.#due.push(this.#refuse(ask));
    const place: Place = { line: '', tried: new Set(), failures: 0, sent: null };
    this.#places.set(ask, place);
    this.#wait(ask, place);
  }

  /** What is to be done now; null = nothing before something ends or time passes. */
  next(now: number): Step<A> | null {
    for (let due; (due = this.#due.shift()) !== undefined;)
      if (due.kind !== 'cut' || this.#isWaitingFor(due.ask, due.server)) return due;
    // Servers that are kept for an earlier request, so that small requests cannot keep a large one out.
    const kept = new Set<number>();
    let best: number | 'none' | null = null;
    const fits = (ask: A): boolean => (best = this.#bestFor(ask, kept, now)) !== null;
    const sale = this.#line.size > 1 ? this.#market.auction(now) : null;
    if (sale !== null && fits(sale.ask) && best !== null) {
      this.#line.remove(this.#places.get(sale.ask)!.line, sale.ask);
      if (best === 'none') return this.#refuse(sale.ask);
      this.#market.settle(sale, now);
      return { ...this.#send(sale.ask, best, now), price: sale.price };
    }
    const ask = this.#line.take(fits, this.#hasBudget() ? (each) => this.#shareOf(each, now) : undefined);
    if (ask === null || best === null) return null;
    if (kept.size === 0) this.#market.reopenLane();
    return best === 'none' ? this.#refuse(ask) : this.#send(ask, best, now);
  }

  /** Its answer began: no other server may give one. */
  begun(ask: A, now: number): void {
    const sent = this.#places.get(ask)?.sent ?? null;
    if (sent === null || sent.isBegun) return;
    sent.isBegun = true;
    this.#servers[sent.server]!.begun(sent.reading, now);
  }

  /** True: it waits for another server. `restMs`: for so long a busy one wants to hear nothing. */
  ended(ask: A, end: End, now: number, restMs = 0): boolean {
    const place = this.#places.get(ask);
    if (place === undefined) return false;
    const { sent, tried } = place;
    place.sent = null;
    this.#market.leave(ask);
    if (sent === null) this.#line.remove(place.line, ask);
    else {
      const server = this.#servers[sent.server]!;
      server.ended(sent.reading, end === 'done' || sent.isBegun);
      if (end === 'left') server.kv.releaseSoon(sent.tokens, now);
      else server.kv.release(sent.tokens);
      if (end === 'busy') server.restsUntil = Math.max(server.restsUntil, now + restMs);
      if (end === 'gone') this.#giveUp(server, now);
      else if (end !== 'left') this.#report(server, sent.admission, end !== 'failed', now);
      tried.add(sent.server);
      place.failures += end === 'failed' ? 1 : 0;
      const isOver = end === 'done' || end === 'left' || sent.isBegun || place.failures === FAILURES_MAX;
      if (!isOver && this.#eligible(ask, now).length > 0) {
        this.#wait(ask, place);
        return true;
      }
    }
    this.#places.delete(ask);
    return false;
  }

  /** Whether a server answered when it was asked how it is, and which models it said it has; null = it did not say. */
  heard(index: number, answered: boolean, models: readonly string[] | null, now: number): void {
    const server = this.#servers[index]!;
    if (models !== null) server.models = new Set(models);
    server.silences = answered ? 0 : server.silences + 1;
    // That it answers such a question says little about its work: it counts only for who was given up.
    if (answered && server.state(now) === 'half-open') this.#report(server, server.breaker.admit(now), true, now);
    if (server.silences < SILENCES_MAX) return;
    this.#giveUp(server, now);
    for (const [ask, { sent }] of this.#places) if (sent?.server === index) this.#due.push({ kind: 'cut', ask, server: index });
  }

  /** The servers that are up and have the model. */
  serving(model: string, now: number): readonly number[] {
    return this.#having({ model }).filter((i) => this.#servers[i]!.state(now) === 'closed');
  }

  picture(now: number): inference.ServerPicture[] {
    return this.#servers.map((server) => ({
      state: server.state(now) !== 'closed' ? 'down' : server.restsUntil > now ? 'busy' : 'up',
      running: server.running,
      blockMs: server.blockMs,
      ...(server.kv.capacity === Infinity ? {} : { kvBudget: server.kv.capacity, kvReserved: server.kv.reserved(now) }),
    }));
  }

  #wait(ask: A, place: Place): void {
    const { tokens = 0 } = ask;
    // A request that needs no tokens does not wait behind one that does.
    place.line = [ask.caller, ask.model, tokens > 0, ...place.tried].join('\n');
    if (this.#line.size === 0) this.#market.reopenLane();
    this.#market.enter(ask);
    const refused = this.#line.add(
      place.line,
      ask,
      tokens > 0 ? Math.min(tokens, this.#largestBudget(ask)) : ask.blocks.length + 1,
    );
    if (refused === null) return;
    this.#market.leave(refused);
    this.#places.delete(refused);
    this.#due.push({ kind: 'refuse', ask: refused, why: 'full' });
  }

  #send(ask: A, index: number, now: number): Step<A> & { kind: 'send' } {
    const server = this.#servers[index]!;
    const held = server.cache.held(ask.blocks);
    const admission = server.breaker.admit(now);
    const tokens = server.kv.reserve(ask.tokens ?? 0);
    this.#market.leave(ask);
    this.#places.get(ask)!.sent = { server: index, admission, tokens, isBegun: false, reading: server.send(ask, now) };
    return { kind: 'send', ask, server: index, held };
  }

  /** For a request that no server can take. */
  #refuse(ask: A): Step<A> {
    this.#market.leave(ask);
    this.#places.delete(ask);
    const budget = this.#largestBudget(ask);
    return (ask.tokensMin ?? 0) > budget
      ? { kind: 'refuse', ask, why: 'too-large', budget }
      : { kind: 'refuse', ask, why: 'down' };
  }

  #largestBudget(ask: A): number {
    return Math.max(...this.#having(ask).map((i) => this.#servers[i]!.kv.capacity));
  }

  #report(server: Server, admission: Admission, ok: boolean, now: number): void {
    if (admission.ok && server.breaker.report(admission.permit, ok, now) === 'open') server.cache.clear();
  }

  #giveUp(server: Server, now: number): void {
    server.breaker.trip(now);
    server.cache.clear(); // who starts again has forgotten
  }

  #isWaitingFor(ask: A, server: number): boolean {
    const sent = this.#places.get(ask)?.sent;
    return sent?.server === server && !sent.isBegun;
  }

  /** Those that say they have the model; where nobody says so all of them, because some take any name. */
  #having({ model }: Pick<Ask, 'model'>): readonly number[] {
    const all = this.#servers.map((_, i) => i);
    const having = all.filter((i) => this.#servers[i]!.models?.has(model) === true);
    return having.length > 0 ? having : all;
  }

  /** The servers that could take it once they have room. */
  #eligible(ask: A, now: number): readonly number[] {
    const { tried } = this.#places.get(ask)!;
    const capacityOf = (i: number): number => this.#servers[i]!.kv.capacity;
    const up = this.serving(ask.model, now).filter((i) => !tried.has(i));
    const needed = Math.max(ask.tokensMin ?? 0, Math.min(ask.tokens ?? 0, Math.max(0, ...up.map(capacityOf))));
    return up.filter((i) => capacityOf(i) >= needed);
  }

  /** null: it has to wait, and the server that is closest to having room for it is added to `kept`. */
  #bestFor(ask: A, kept: Set<number>, now: number): number | 'none' | null {
    const eligible = this.#eligible(ask, now);
    if (eligible.length === 0) return 'none';
    const { tokens = 0 } = ask;
    let best: number | null = null;
    let emptiest: number | null = null;
    let [least, most] = [Infinity, -Infinity];
    for (const i of eligible) {
      const server = this.#servers[i]!;
      if (tokens > 0 && kept.has(i)) continue;
      if (server.kv.free(now) > most) [emptiest, most] = [i, server.kv.free(now)];
      if (server.running >= this.#atOnce || server.restsUntil > now || !server.kv.fits(tokens, now)) continue;
      const cost = server.cost(ask.blocks, now);
      if (cost < least) [best, least] = [i, cost];
    }
    if (best === null && emptiest !== null && tokens > 0) kept.add(emptiest);
    return best;
  }

  #hasBudget(): boolean {
    return this.#servers.some(({ kv }) => kv.capacity < Infinity);
  }

  /** A token is worth up to twice as much on a server that has the prompt cached. */
  #shareOf(ask: A, now: number): number {
    const demands = this.#line.heads().flatMap((head) => {
      const eligible = new Set((head.tokens ?? 0) > 0 ? this.#eligible(head, now) : []);
      if (eligible.size === 0) return [];
      const place = this.#places.get(head)!;
      place.cached ??= this.#servers.map(({ cache }) => cache.held(head.blocks) / Math.max(1, head.blocks.length));
      return { ask: head, values: place.cached.map((share, i) => (eligible.has(i) ? 1 + share : 0)) };
    });
    if (!demands.some((demand) => demand.ask === ask)) return 1;
    const capacities = this.#servers.map(({ kv }) => kv.capacity);
    const largest = Math.max(...capacities.filter((tokens) => tokens < Infinity));
    const supply = capacities.map((tokens) => Math.min(tokens, largest));
    return this.#market.shareOf(ask, demands, supply, now);
  }
}
